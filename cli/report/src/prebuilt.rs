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

/// Returns one line for all files with a declared origin, and the usual one for the others.
pub(crate) fn summary(all: &[Prebuilt]) -> Vec<String> {
    let (declared, undeclared): (Vec<_>, Vec<_>) =
        all.iter().cloned().partition(|prebuilt| prebuilt.origin.is_some());

    let mut summary = lines(&undeclared);
    if !declared.is_empty() {
        let files = list(declared.iter().flat_map(|prebuilt| &prebuilt.files));
        summary.push(escape_line(&format!(
            "prebuilt tools: {files}; `assize who-can-fool-me` names their makers"
        )));
    }
    summary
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
