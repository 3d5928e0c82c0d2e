//! Writes the files with which an editor's usual tools understand a project (docs/packaging/editor.md).

mod compilations;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{BUILD_FILE, Evaluation, Mode, Request, Root};
use local::{staging::Staging, tree::Packed};
use protocol::{derivation::Input, id::NarHash};
use serde::Serialize;
use store::Store;

use self::compilations::{Compilation, OwnSources};
use crate::machine::{BuildOptions, Call, PackageOrigin, Project, Result};

/// The directory in the project. It belongs to Assize, and is replaced as a whole.
const DIRECTORY: &str = ".assize-editor";

#[derive(Serialize)]
#[non_exhaustive]
pub struct EditorFiles {
    pub directory: PathBuf,
    /// The number of C and C++ files whose flags are known.
    pub compilations: usize,
}

/// An entry of `compile_commands.json`.
#[derive(Serialize)]
struct CompileCommand<'c> {
    directory: &'c Path,
    file: &'c Path,
    arguments: Vec<String>,
}

/// Builds the headers that the project's own files include, but none of those files, which need not
/// compile yet.
pub fn write(
    call: &Call,
    project: &Project,
    evaluation: &Evaluation,
    options: &BuildOptions,
) -> Result<EditorFiles> {
    let root = call.own_root(project)?;
    let store = call.machine.store()?;
    call.machine.add_sources(&store, evaluation)?;

    let own = OwnSources::new(evaluation, &root);
    let compilations = own.compilations(&store)?;
    let headers = build_headers(call, &store, evaluation, &compilations, options)?;

    let directory = root.join(DIRECTORY);
    let staging = Staging::beside(&directory)?;
    let new = staging.content();
    fs::create_dir_all(new.join("headers"))?;
    fs::write(new.join(".gitignore"), "*\n")?;
    write_imports(call, &call.request(project, None, None, Mode::List)?, &new)?;

    for nar in BTreeSet::from_iter(headers.values()) {
        store.open_nar(nar)?.unpack(&headers_path(&new, nar)).map_err(io::Error::other)?;
    }
    let commands = Vec::from_iter(compilations.iter().map(|compilation| CompileCommand {
        directory: &root,
        file: &compilation.file,
        arguments: compilation.arguments(|input| headers_path(&directory, &headers[input])),
    }));
    fs::write(
        new.join("compile_commands.json"),
        serde_json::to_vec_pretty(&commands).map_err(io::Error::other)?,
    )?;

    staging.replace(&directory)?;
    Ok(EditorFiles { directory, compilations: commands.len() })
}

fn headers_path(directory: &Path, nar: &NarHash) -> PathBuf {
    directory.join("headers").join(format!("{:.16}", nar.to_hex()))
}

/// Returns the archive of each input that the compilations need from outside the project.
fn build_headers(
    call: &Call,
    store: &Arc<Store>,
    evaluation: &Evaluation,
    compilations: &[Compilation],
    options: &BuildOptions,
) -> Result<BTreeMap<Input, NarHash>> {
    let inputs = BTreeSet::from_iter(compilations.iter().flat_map(Compilation::foreign_inputs));
    let mut needed = Evaluation { roots: Vec::new(), ..evaluation.clone() };
    for input in &inputs {
        if let Input::Output { derivation, .. } = input {
            let name = evaluation.derivations[derivation].name().clone();
            needed.roots.push(Root {
                attribute: String::new(),
                derivation: *derivation,
                name,
                ..evaluation.roots[0].clone()
            });
        }
    }

    let realised = call.build_from(store, &PackageOrigin::Detached, &needed, options)?;
    let archives = inputs.into_iter().map(|input| match input {
        Input::Nar(nar) => (input.clone(), *nar),
        Input::Output { derivation, output } => {
            (input.clone(), realised.roots[derivation].1[output].nar)
        }
    });
    Ok(archives.collect())
}

/// Writes two directories for Jsonnet's search path. `@packages` is a file in one of them and a
/// directory in the other, because build files import both that name and paths below it.
fn write_imports(call: &Call, request: &Request, directory: &Path) -> Result<()> {
    let [imports, sets] = ["imports", "sets"].map(|name| directory.join(name));
    fs::create_dir(&imports)?;
    fs::create_dir(&sets)?;
    fs::write(imports.join("assize.libsonnet"), eval::library_for_other_tools())?;

    // Other keys stand for the sets of sets, which the project cannot import.
    for (key, files) in
        request.sets.iter().filter(|(key, _)| key.len() > 1 && key.rfind('@') == Some(0))
    {
        let packed = Packed::from_path(call.machine.cache(), files, &[])?;
        packed.archive.unpack(&sets.join(key)).map_err(io::Error::other)?;
        fs::write(imports.join(key), format!("import '../sets/{key}/{BUILD_FILE}'\n"))?;
    }
    Ok(())
}
