//! Describes the packages in the index of a site.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use node::{
    bom::bill::{Bill, Component},
    eval::{Evaluation, Root},
    machine::{choose_output, label},
    program,
};
use protocol::{
    derivation::{Input, Kind},
    graph::Graph,
    id::DerivationId,
    output::Outputs,
};
use report::exit::{CliError, Code};
use serde::Serialize;
use serde_json::{Value, json};
use store::Store;

use super::sources::TextFiles;

/// Maximum number of a package's files that visitors can edit.
const EDITABLE_FILES_MAX: usize = 32;

/// Maximum number of a package's sources that its page names.
const SHOWN_SOURCES_MAX: usize = 12;

/// A download, or a file or a directory of the project, that a package is made from.
#[derive(Serialize)]
struct Origin {
    name: String,
    /// `None` for a part of the project.
    location: Option<String>,
}

/// Returns the sources of a package. Its own download comes first, then the project's `paths`, and
/// then the downloads of its libraries.
fn origins(evaluation: &Evaluation, root: &Root, paths: BTreeSet<&Path>) -> Vec<Origin> {
    let is_own = |component: &Component| {
        // A command can have another name than its project, as `rg` and ripgrep do.
        let is_at_home = |homepage: &String| homepage.contains(&component.name);
        component.name == root.name.as_str()
            || component.version == root.version && root.about.homepage.iter().any(is_at_home)
    };
    let downloads = |component: Component| {
        let name = format!("{} {}", component.name, component.version.unwrap_or_default());
        let locations = component.downloads.into_keys().map(Some);
        locations.map(move |location| Origin { name: name.trim_end().into(), location })
    };
    let mut local = Vec::from_iter(paths.into_iter().map(|path| Origin {
        name: platform::paths::with_slashes(path).display().to_string(),
        location: None,
    }));
    local.sort_by_key(|origin| !origin.name.contains(root.name.as_str()));
    let (own, others): (Vec<_>, Vec<_>) =
        Bill::new(&evaluation.derivations, root).contains.into_iter().partition(is_own);
    let [own, others] = [own, others].map(|components| components.into_iter().flat_map(downloads));
    own.chain(local).chain(others).collect()
}

/// Returns the entry of a package in the index. `project` is the root of the project.
pub(super) fn index_entry(
    store: &Store,
    evaluation: &Evaluation,
    root: &Root,
    outputs: &BTreeMap<DerivationId, Outputs>,
    project: &Path,
    editable: &TextFiles,
) -> Result<Value, CliError> {
    let outputs = &outputs[&root.derivation];
    let nar = choose_output(outputs, root.output.as_ref())?;
    let archive = store.open_nar(&nar)?;
    let path = root.main.clone().or_else(|| program::guess(&archive, root.name.as_str()));
    let is_program = |path: &String| {
        program::resolve(&archive, path).is_ok_and(|(wasm, _)| node::build::check(wasm).is_ok())
    };
    let graph = Graph::new(&evaluation.derivations, &[root.derivation].into())
        .map_err(|error| CliError::from_error(Code::Failed, &error))?;
    let mut sources = BTreeSet::new();
    for node in graph.nodes() {
        if let Kind::Build(build) = node.derivation.kind() {
            for input in build.inputs.values() {
                if let Input::Nar(nar) = input {
                    sources.insert(nar);
                }
            }
        }
    }
    let mut files: Vec<_> = sources.iter().filter_map(|nar| editable.get(*nar)).flatten().collect();
    // The first file is opened, so it should be the package's main file.
    files.sort_by_key(|file| {
        let name = file.name.as_str();
        let stem = Path::new(name).file_stem().unwrap_or_default();
        let is_related = name.contains(root.name.as_str());
        let is_main = stem == root.name.as_str() || stem == "main";
        (Reverse(is_related), Reverse(is_main), name)
    });
    files.truncate(EDITABLE_FILES_MAX);
    let own = evaluation.sources.iter().filter(|source| sources.contains(&source.hash));
    let paths = own.filter_map(|source| source.path.strip_prefix(project).ok());
    let origins = origins(evaluation, root, paths.collect());
    Ok(json!({
        "name": label(root).trim_matches('"'),
        "version": root.version,
        "description": root.description,
        "license": root.about.license,
        "homepage": root.about.homepage,
        "sources": origins.get(..SHOWN_SOURCES_MAX).unwrap_or(&origins),
        "sourceCount": origins.len(),
        "prebuilt": root.about.prebuilt,
        "derivation": root.derivation,
        "output": outputs.iter().find(|(_, output)| output.nar == nar).map(|(name, _)| name),
        "program": path.filter(is_program),
        "files": files,
    }))
}
