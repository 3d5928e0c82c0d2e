//! Notes the packages that a member has finished, until its next report has them.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use eval::{Evaluation, Mode};
use protocol::{format::Format, id::NarHash};
use serde::{Deserialize, Serialize};
use tracing::{debug, warn};
use trust::{
    group::{PackageSet, catalogue::Offer},
    results::Details,
};

use crate::machine::{Entry, Error, PackageOrigin, Result, results::details::from_evaluation};
use crate::member::{Member, patches};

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

/// Notes each package in an attribute of a set whose steps all have the member's vote, and its
/// aliases.
pub(crate) fn note_results(member: &Member, set: &PackageSet, attribute: &str) -> Result<()> {
    let reader = member.call.without_builds();
    let trust = reader.judgement(&member.store, None)?;
    let origin = PackageOrigin::Group(set.clone());
    let evaluate = |name: &str| reader.evaluate_in(&origin, Some(name), Mode::Build);

    let note = |name: &str, evaluation: &Evaluation| -> Result<()> {
        let details = from_evaluation(evaluation, |action, package| {
            let (known, _) = trust.outputs(&action.id(), Some(action), package)?;
            Ok(known.map(|(outputs, _)| outputs))
        })?;
        let Some(details) = details else { return Ok(()) };
        match patches::prepare(member, set, name, &details) {
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) => debug!(name, %error, "cannot prepare the patches of a package"),
            Ok(()) => {}
        }

        let note = Note { version: FORMAT.version, set: set.nar, name: name.into(), details };
        Ok(note.save(member.store.home())?)
    };

    let whole = evaluate(attribute)?;
    for name in whole.roots.iter().map(|root| &root.attribute) {
        // The steps of a package must not depend on the others that were evaluated with it.
        let alone = if whole.roots.len() == 1 { &whole } else { &evaluate(name)? };
        note(name, alone)?;

        // The catalogue only names the candidates. The set decides where each one leads.
        for alias in aliases(reader.offer(set, name)?) {
            match evaluate(&alias) {
                Ok(evaluation) => note(&alias, &evaluation)?,
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Err(error) => debug!(alias, %error, "cannot evaluate an alias"),
            }
        }
    }
    Ok(())
}

fn aliases(offer: Option<Offer>) -> Vec<String> {
    let about = offer.and_then(|offer| serde_json::from_value::<Entry>(offer.about?).ok());
    about.map(|entry| entry.aliases).unwrap_or_default()
}
