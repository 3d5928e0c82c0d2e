//! Builds the tools that a release would provide, such as wasm-bindgen and the clang for native
//! targets.
//!
//! A package set pins each tool by its hash, and has the derivation that gives it. Unlike the
//! recipe of a compiler, that derivation runs in the sandbox, so it needs no consent.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{Evaluation, Mode};
use protocol::id::NarHash;
use serde::Deserialize;
use store::{Archive, Assembly, Store};

use crate::{
    machine::{
        BuildOptions, Call, PackageOrigin, Result,
        notice::Notice,
        origin::BuildFile,
        purpose::{Authorship, Purpose},
        requested_outputs,
    },
    schedule::peer_archive,
};

/// The directories of the tools in a package set, which are also the names of their attributes.
const DIRECTORIES: [&str; 2] = ["llvm", "prepared"];

struct PreparedTool {
    name: String,
    /// The attribute of the derivation that gives the tool.
    recipe: String,
    cpu_seconds: u64,
    /// The directory of the set that pins the tool.
    set: PathBuf,
    nar: NarHash,
}

/// A row of `files.json`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    /// The hash and the size of the file's archive.
    archive: String,
    cpu_seconds: u64,
}

/// Returns the tools that an evaluation needs and the store lacks.
fn missing(call: &Call, store: &Store, evaluation: &Evaluation) -> Result<Vec<PreparedTool>> {
    let fetched = evaluation.derivations.values().filter_map(peer_archive);
    let mut wanted = BTreeSet::from_iter(fetched.filter(|nar| !store.contains(nar)));
    let mut tools = Vec::new();
    for set in call.machine.own_sets() {
        if wanted.is_empty() {
            break;
        }
        let set = set?.path;
        for directory in DIRECTORIES {
            for (name, Row { archive, cpu_seconds }) in read_rows(&set.join(directory))? {
                let nar =
                    archive.split('+').next().and_then(|hash| wanted.take(&hash.parse().ok()?));
                if let Some(nar) = nar {
                    let recipe = format!("{directory}.recipes.\"{name}\"");
                    tools.push(PreparedTool { name, recipe, cpu_seconds, set: set.clone(), nar });
                }
            }
        }
    }
    Ok(tools)
}

/// Reads the `files.json` in a directory, which the sets of earlier versions may lack.
fn read_rows(directory: &Path) -> io::Result<BTreeMap<String, Row>> {
    match fs::read(directory.join("files.json")) {
        Ok(table) => Ok(serde_json::from_slice(&table)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    }
}

/// Adds a file in an output to the store, as a fetch would. Fails unless it has the pinned hash.
fn add_file(store: &Store, output: &Archive, name: &str, pinned: NarHash) -> io::Result<()> {
    let file = Assembly::part(output, name.as_bytes()).unwrap_or_default();
    let mut archive = store.temp().map_err(io::Error::other)?;
    file.write(&[], &mut archive)?;
    store.add_archive_file(archive, Some(pinned)).map(drop).map_err(io::Error::other)
}

fn cost(tools: &[PreparedTool]) -> Notice<'_> {
    Notice::MissingTools {
        names: tools.iter().map(|tool| tool.name.as_str()).collect(),
        cpu_seconds: tools.iter().map(|tool| tool.cpu_seconds).sum(),
    }
}

/// Tells what the tools of an evaluation would cost, unless the executable has a release.
pub fn announce(call: &Call, store: &Store, evaluation: &Evaluation) -> Result<()> {
    let tools = missing(call, store, evaluation)?;
    if !tools.is_empty() && fetch::release::address().is_none() {
        call.machine.tell(cost(&tools));
    }
    Ok(())
}

impl Call {
    /// If `failed` is the archive of a tool, tells the cost of all missing tools and builds them.
    /// Returns `false` for any other archive.
    pub(super) fn build_prepared_tools(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        failed: &NarHash,
    ) -> Result<bool> {
        let tools = missing(self, store, evaluation)?;
        if tools.iter().all(|tool| tool.nar != *failed) {
            return Ok(false);
        }
        self.machine.tell(cost(&tools));
        // The derivations are Assize's own, even if a foreign source needs the tools.
        let call =
            self.with_purpose(Purpose::Build).with(|request| request.authorship = Authorship::Own);
        for PreparedTool { name, recipe, set, nar, .. } in &tools {
            let origin = PackageOrigin::Pinned(BuildFile::in_directory(set.clone()));
            let recipe = call.evaluate_in(&origin, Some(recipe), Mode::Build)?;
            let realised = call.build_from(store, &origin, &recipe, &BuildOptions::default())?;
            for output in requested_outputs(&recipe, &realised.roots) {
                add_file(store, &store.open_nar(&output.nar)?, name, *nar)?;
            }
        }
        Ok(true)
    }
}
