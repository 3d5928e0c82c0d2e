//! Notes the packages that a member has finished, until its next report has them.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use eval::Mode;
use protocol::{format::Format, id::NarHash};
use serde::{Deserialize, Serialize};
use tracing::warn;
use trust::{group::PackageSet, results::Details};

use crate::machine::{PackageOrigin, Result, results::details::from_evaluation};
use crate::member::Member;

const FORMAT: Format = Format { name: "note", version: 1 };

/// A package for which this machine has executed every step, or has its member's votes.
#[derive(Serialize, Deserialize)]
pub(super) struct Note {
    version: u64,
    pub(super) set: NarHash,
    pub(super) name: String,
    pub(super) details: Details,
}

fn directory(home: &Path) -> PathBuf {
    home.join("noted")
}

/// Returns the files of the notes that no report has yet.
pub(crate) fn note_files(home: &Path) -> BTreeSet<PathBuf> {
    // A member must still report disputes and accusations if its notes are unreadable.
    list_notes(home).unwrap_or_else(|error| {
        warn!(%error, "cannot list the finished packages");
        BTreeSet::new()
    })
}

fn list_notes(home: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let entries = match fs::read_dir(directory(home)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        entries => entries?,
    };

    let mut files = BTreeSet::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            files.insert(path);
        }
    }
    Ok(files)
}

impl Note {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let note: Self = serde_json::from_slice(&fs::read(path)?)?;
        FORMAT.check(note.version).map_err(io::Error::other)?;
        Ok(note)
    }

    fn save(&self, home: &Path) -> io::Result<()> {
        let name = blake3::hash(format!("{} {}", self.set, self.name).as_bytes());
        fs::create_dir_all(directory(home))?;
        local::document::write(
            &directory(home).join(format!("{name}.json")),
            &serde_json::to_vec(self)?,
        )
    }
}

/// Notes each package in an attribute of a set whose steps all have the member's vote.
pub(crate) fn note_results(member: &Member, set: &PackageSet, attribute: &str) -> Result<()> {
    let reader = member.call.without_builds();
    let store = &member.store;
    let trust = reader.judgement(store, None)?;
    let origin = PackageOrigin::Group(set.clone());

    let whole = reader.evaluate_in(&origin, Some(attribute), Mode::Build)?;
    for name in whole.roots.iter().map(|root| &root.attribute) {
        // The steps of a package must not depend on the others that were evaluated with it.
        let alone = if whole.roots.len() == 1 {
            &whole
        } else {
            &reader.evaluate_in(&origin, Some(name), Mode::Build)?
        };
        let details = from_evaluation(alone, |action, package| {
            let (known, _) = trust.outputs(&action.id(), Some(action), package)?;
            Ok(known.map(|(outputs, _)| outputs))
        })?;
        if let Some(details) = details {
            Note { version: FORMAT.version, set: set.nar, name: name.clone(), details }
                .save(store.home())?;
        }
    }
    Ok(())
}
