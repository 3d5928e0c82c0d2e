//! Lists the binaries that no vote covers.
//!
//! All builders run the same prebuilt compiler, so their agreement says nothing about it. The field
//! `prebuilt` names the origin of such a file, and everything that is made with the file relies on it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use eval::{Evaluation, Mode};
use local::tree::Packed;
use protocol::{
    derivation::{Build, Fetch, Input, Kind},
    glob::Glob,
    id::{DerivationId, NarHash},
    location::Location,
};
use serde::{Deserialize, Serialize};
use tracing::debug;
use trust::group::PackageSet;

use crate::{
    archives,
    machine::{Call, Error, PackageOrigin, Result},
};

/// Time after which no further package of a set is evaluated. The next call goes on from there.
const SET_TIME_MAX: Duration = Duration::from_secs(2);

/// The first bytes of WebAssembly modules and of Linux programs.
const PROGRAM_MAGICS: [&[u8]; 2] = [b"\0asm", b"\x7fELF"];

/// The files of one origin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prebuilt {
    /// The maker, and the way to check the files. `None` if the build file does not declare them.
    pub origin: Option<String>,
    /// The locations of downloads, and the names of sources.
    pub files: BTreeSet<String>,
}

/// The names of files, by their origin.
#[derive(Default)]
struct Origins(BTreeMap<Option<String>, BTreeSet<String>>);

impl Origins {
    fn add(&mut self, origin: Option<&String>, file: String) {
        self.0.entry(origin.cloned()).or_default().insert(file);
    }

    fn into_list(self) -> Vec<Prebuilt> {
        self.0.into_iter().map(|(origin, files)| Prebuilt { origin, files }).collect()
    }
}

/// Returns the prebuilt files that the derivations of an evaluation run, link or ship.
pub fn find(evaluation: &Evaluation) -> Vec<Prebuilt> {
    let derivations = &evaluation.derivations;
    let mut origins = Origins::default();
    let mut packages = Origins::default();
    let mut programs = BTreeSet::from_iter(
        evaluation.roots.iter().filter(|root| root.main.is_some()).map(|root| root.derivation),
    );

    for (id, derivation) in derivations.iter() {
        let note = derivations.notes.get(id);
        let declared = note.and_then(|note| note.prebuilt.as_ref());
        let build = match derivation.kind() {
            Kind::Build(build) => build,
            Kind::Fetch(fetch) => {
                if declared.is_some() {
                    origins.add(declared, locations(fetch));
                }
                continue;
            }
        };
        if declared.is_some() {
            packages.add(declared, build.name.to_string());
        }

        for (name, input) in &build.inputs {
            let declared = note.and_then(|note| note.prebuilt_sources.get(name));
            let is_run = executed_inputs(build).any(|executed| executed == Some(input));
            match input {
                Input::Nar(nar) if is_run || declared.is_some() => {
                    origins.add(declared, source_name(evaluation, nar))
                }
                Input::Output { derivation, .. } if is_run => _ = programs.insert(*derivation),
                _ => {}
            }
        }
    }

    for download in
        programs.into_iter().flat_map(|program| undeclared_downloads(evaluation, program))
    {
        origins.add(None, download);
    }
    // A package repeats the origin of its download, so that `assize info` can show it.
    for (origin, names) in packages.0 {
        origins.0.entry(origin).or_insert(names);
    }
    origins.into_list()
}

/// Like [`find`], but also names the programs in the sources of other people. A build can ship such
/// a file unchanged, and every builder then gets the same bytes.
pub fn find_in(call: &Call, origin: &PackageOrigin, evaluation: &Evaluation) -> Vec<Prebuilt> {
    let mut origins = Origins::default();
    for Prebuilt { origin, files } in find(evaluation) {
        origins.0.insert(origin, files);
    }
    if origin.project_root().is_some() {
        return origins.into_list();
    }

    let unexamined = undeclared_sources(evaluation);
    for source in evaluation.sources.iter().filter(|source| unexamined.contains(&source.hash)) {
        let name = source_name(evaluation, &source.hash);
        // The evaluation has checked the patterns.
        let exclude =
            Vec::from_iter(source.exclude.iter().flat_map(|text| Glob::new(text.as_str())));
        match Packed::from_path(call.machine.cache(), &source.path, &exclude) {
            Ok(packed) => {
                for (inside, content) in archives::files(&packed.archive) {
                    if PROGRAM_MAGICS.iter().any(|magic| content.starts_with(magic)) {
                        origins.add(
                            None,
                            if inside.is_empty() {
                                name.clone()
                            } else {
                                format!("{name}/{inside}")
                            },
                        );
                    }
                }
            }
            Err(error) => debug!(name, %error, "cannot search a source for programs"),
        }
    }
    origins.into_list()
}

/// Returns the sources that no build declares as prebuilt, or runs.
fn undeclared_sources(evaluation: &Evaluation) -> BTreeSet<NarHash> {
    let mut sources = BTreeSet::new();
    let mut listed = BTreeSet::new();
    for (id, derivation) in evaluation.derivations.iter() {
        let Kind::Build(build) = derivation.kind() else { continue };
        let note = evaluation.derivations.notes.get(id);
        for (name, input) in &build.inputs {
            let Input::Nar(nar) = input else { continue };
            let is_declared = note.is_some_and(|note| {
                note.prebuilt.is_some() || note.prebuilt_sources.contains_key(name)
            });
            if is_declared || executed_inputs(build).any(|executed| executed == Some(input)) {
                listed.insert(*nar);
            }
            sources.insert(*nar);
        }
    }
    &sources - &listed
}

/// Returns the locations of a download, without logins. A file from peers has only a name.
pub(crate) fn locations(fetch: &Fetch) -> String {
    let shown = |text: &String| match text.parse().ok()? {
        Location::Archive(_) => None,
        Location::Url(_) => Some(fetch::redacted(text)),
        _ => Some(text.clone()),
    };
    let locations = Vec::from_iter(fetch.locations.iter().filter_map(shown));
    if locations.is_empty() { fetch.name.to_string() } else { locations.join(" or ") }
}

/// Returns the input that each step runs, or `None` if an earlier step has written the program.
fn executed_inputs(build: &Build) -> impl Iterator<Item = Option<&Input>> {
    let steps = build.recipe.steps.iter();
    steps.map(|step| step.run.in_input().and_then(|(name, _)| build.inputs.get(name)))
}

fn source_name(evaluation: &Evaluation, nar: &NarHash) -> String {
    let source = evaluation.sources.iter().find(|source| source.hash == *nar);
    let name = source.and_then(|source| source.path.file_name());
    name.map_or_else(|| nar.to_string(), |name| name.to_string_lossy().into_owned())
}

/// Returns the downloads from which a program is only unpacked. No compiler is a source, so a program
/// that nothing but sources has worked on was a binary from the start.
fn undeclared_downloads(evaluation: &Evaluation, program: DerivationId) -> Vec<String> {
    let derivations = &evaluation.derivations;
    let (mut left, mut seen, mut downloads) = (vec![program], BTreeSet::new(), Vec::new());
    while let Some(id) = left.pop() {
        let Some(derivation) = derivations.get(&id).filter(|_| seen.insert(id)) else { continue };
        let is_declared = derivations.notes.get(&id).is_some_and(|note| note.prebuilt.is_some());
        match derivation.kind() {
            _ if is_declared => {}
            Kind::Fetch(fetch) => downloads.push(locations(fetch)),
            Kind::Build(build)
                if executed_inputs(build).all(|input| matches!(input, Some(Input::Nar(_)))) =>
            {
                left.extend(derivation.dependencies())
            }
            Kind::Build(_) => return Vec::new(),
        }
    }
    downloads
}

/// The prebuilt files of a group's packages.
pub struct InSet {
    pub files: Vec<Prebuilt>,
    /// Number of packages that may have further ones, because their sources are not in the store.
    pub unexamined: usize,
}

/// Like [`find`], for all packages that the members build. Downloads nothing.
pub fn in_set(call: &Call, set: &PackageSet) -> Result<InSet> {
    let reader = call.unattended().within_store();
    let (Ok(_), Ok(listed)) = (reader.set_tree(set), reader.with_list(set)) else {
        return Ok(InSet { files: Vec::new(), unexamined: set.count() });
    };
    let (origin, cache, begun) =
        (PackageOrigin::Group(set.clone()), call.machine.cache(), Instant::now());
    let (mut origins, mut unexamined) = (Origins::default(), 0);

    for attribute in &listed.attributes {
        let key = format!("prebuilt 2 {} {attribute}", set.nar);
        let cached = cache.get(key.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
        let evaluate = || match reader.evaluate_in(&origin, Some(attribute), Mode::Build) {
            Ok(evaluation) => Ok(Some(find_in(call, &origin, &evaluation))),
            Err(Error::Interrupted) => Err(Error::Interrupted),
            Err(_) => Ok(None),
        };
        let found =
            if cached.is_some() || begun.elapsed() > SET_TIME_MAX { cached } else { evaluate()? };

        let Some(found) = found else {
            unexamined += 1;
            continue;
        };
        cache.put(key.as_bytes(), serde_json::json!(found).to_string().as_bytes());
        for Prebuilt { origin, files } in found {
            origins.0.entry(origin).or_default().extend(files);
        }
    }
    Ok(InSet { files: origins.into_list(), unexamined })
}
