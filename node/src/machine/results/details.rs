//! Converts between an evaluated package and the details of its entry, and notes the packages that a
//! member has finished until its next report has them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bom::bill::Bill;
use eval::{About, Evaluation, Mode, Root};
use protocol::{
    action::Action,
    derivation::Kind,
    format::Format,
    id::{DerivationId, NarHash},
    name::Name,
    output::Outputs,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use store::Store;
use tracing::warn;
use trust::{
    group::PackageSet,
    results::{Details, Package, Step},
};

use super::catalogues::permissions;
use crate::machine::{Call, PackageOrigin, Result, project::evaluation::inputs_first};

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

/// Returns the details of an evaluation's only package, or `None` if `outputs` does not know a step.
pub(super) fn from_evaluation(
    evaluation: &Evaluation,
    mut outputs: impl FnMut(&Action, &Name) -> Result<Option<Outputs>>,
) -> Result<Option<Details>> {
    let order = inputs_first(evaluation)?;
    let [root] = &evaluation.roots[..] else { return Ok(None) };
    if evaluation.is_incomplete || order.last() != Some(&root.derivation) {
        return Ok(None);
    }

    let reads = BTreeSet::from_iter(
        evaluation.derivations.reads.outputs.iter().map(|read| read.derivation),
    );
    let mut known = BTreeMap::<DerivationId, Outputs>::new();
    let mut steps = Vec::new();
    for id in order {
        let derivation = &evaluation.derivations[&id];
        let Ok(action) =
            derivation.resolve(|input, output| Some(known.get(input)?.get(output)?.nar))
        else {
            return Ok(None);
        };
        let Some(outputs) = outputs(&action, derivation.name())? else { return Ok(None) };

        known.insert(id, outputs.clone());
        steps.push(Step {
            name: derivation.name().clone(),
            action: action.id(),
            outputs,
            is_fetch: matches!(derivation.kind(), Kind::Fetch(_)),
            is_read: reads.contains(&id),
        });
    }

    let package = Package {
        derivation: root.derivation,
        output: root.output.clone(),
        main: root.main.clone(),
        version: root.version.clone(),
        description: root.description.clone(),
        access: permissions(&root.access),
    };
    Ok(Some(Details { package, steps, bill: json!(Bill::new(&evaluation.derivations, root)) }))
}

/// Returns the root that the evaluation of an entry's package would have, unless its fields are invalid.
pub(crate) fn to_root(details: &Details, attribute: &str) -> Option<Root> {
    let Package { derivation, output, main, version, description, access } =
        details.package.clone();
    Some(Root {
        attribute: attribute.into(),
        derivation,
        name: details.steps.last()?.name.clone(),
        output,
        main,
        access: serde_json::from_value(access.into()).ok()?,
        description,
        version,
        about: About::default(),
        question: None,
    })
}

impl Call {
    /// Notes each package in an attribute of a set whose steps are all known. The call must
    /// count only the votes of one member.
    pub(crate) fn note_results(
        &self,
        store: &Arc<Store>,
        set: &PackageSet,
        attribute: &str,
    ) -> Result<()> {
        let reader = self.without_builds();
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
}
