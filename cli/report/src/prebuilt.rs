//! Names the binaries that no vote covers.

use node::machine::prebuilt::{InSet, Prebuilt};
use protocol::plain::escape_line;

use crate::output::{count, list};

/// Returns the origin of some files, followed by their names.
pub fn describe(Prebuilt { origin, files }: &Prebuilt) -> String {
    let origin = origin.as_deref().unwrap_or("Programs whose origin is not declared");
    escape_line(&format!("{origin} ({})", list(files)))
}

/// Returns a line for each origin.
pub fn lines(all: &[Prebuilt]) -> Vec<String> {
    all.iter().map(|prebuilt| format!("prebuilt: {}", describe(prebuilt))).collect()
}

/// Returns one line for all origins, in which Assize's own tools are only counted.
pub(crate) fn summary(all: &[Prebuilt]) -> Vec<String> {
    let is_own = |prebuilt: &&Prebuilt| {
        prebuilt.origin.as_ref().is_some_and(|origin| origin.contains("by the Assize project"))
    };
    let (own, others): (Vec<_>, Vec<_>) = all.iter().partition(is_own);

    let mut parts = Vec::from_iter(others.iter().flat_map(|prebuilt| prebuilt.files.clone()));
    if let own @ 1.. = own.iter().map(|prebuilt| prebuilt.files.len()).sum::<usize>() {
        parts.push(format!("{own} of Assize's own"));
    }
    let line =
        format!("prebuilt tools: {}; `assize who-can-fool-me` names their makers", list(&parts));
    Vec::from_iter((!parts.is_empty()).then(|| escape_line(&line)))
}

/// Names the prebuilt files, with a reminder of what that means.
pub fn explained(all: &[Prebuilt]) -> Vec<String> {
    let mut lines = summary(all);
    lines.extend(
        all.first().map(|_| "Votes do not prove that these files match their sources.".into()),
    );
    lines
}

/// Describes the prebuilt files of a group's set.
pub fn in_set(InSet { files, unexamined }: &InSet) -> Vec<String> {
    let mut lines = summary(files);
    if *unexamined > 0 {
        lines.push(format!(
            "prebuilt tools: not known yet for {}; run `assize who-can-fool-me NAME` for one of them",
            count(*unexamined, "package")
        ));
    }
    lines
}
