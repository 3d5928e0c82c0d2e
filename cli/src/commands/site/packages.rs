//! Describes the packages in the index of a site.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use node::{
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
use serde_json::{Value, json};
use store::Store;

use super::sources::TextFiles;

/// Maximum number of a package's files that visitors can edit.
const EDITABLE_FILES_MAX: usize = 32;

/// Returns the entry of a package in the index.
pub(super) fn index_entry(
    store: &Store,
    evaluation: &Evaluation,
    root: &Root,
    outputs: &BTreeMap<DerivationId, Outputs>,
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
    let mut files: Vec<_> =
        sources.into_iter().filter_map(|nar| editable.get(nar)).flatten().collect();
    // The first file is opened, so it should be the package's main file.
    files.sort_by_key(|file| {
        let name = file.name.as_str();
        let stem = Path::new(name).file_stem().unwrap_or_default();
        let is_related = name.contains(root.name.as_str());
        let is_main = stem == root.name.as_str() || stem == "main";
        (Reverse(is_related), Reverse(is_main), name)
    });
    files.truncate(EDITABLE_FILES_MAX);
    Ok(json!({
        "name": label(root).trim_matches('"'),
        "version": root.version,
        "description": root.description,
        "license": root.about.license,
        "prebuilt": root.about.prebuilt,
        "derivation": root.derivation,
        "output": outputs.iter().find(|(_, output)| output.nar == nar).map(|(name, _)| name),
        "program": path.filter(is_program),
        "files": files,
    }))
}
