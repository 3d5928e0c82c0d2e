//! Finds the modules of an action that can be compiled before it starts.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

use protocol::{
    action::BuildAction,
    id::NarHash,
    name::{GuestPath, Name},
    nar::Node,
    wrapper::Wrapper,
};
use sandbox::{
    execution::wrapped_path,
    module::{spawn_imports, spawns},
};
use store::{Archive, Store};

use super::{BuildError, Tier};

/// Maximum number of modules that are compiled because a step might load them.
const FURTHER_MODULES_MAX: usize = 256;

/// A module in an input.
pub struct Program {
    /// The first step that runs the module, or `None` if the build may never load it.
    pub step: Option<usize>,
    pub run: GuestPath,
    pub nar: NarHash,
    /// The path in the archive.
    pub path: String,
    /// The lowest compiler that suits the module.
    pub(crate) lowest: Tier,
    archive: Arc<Archive>,
}

impl Program {
    pub fn wasm(&self) -> &[u8] {
        content(&self.archive, &self.path).unwrap_or_default()
    }
}

pub(crate) fn content<'a>(archive: &'a Archive, path: &str) -> Option<&'a [u8]> {
    let id = archive.index().lookup(path.as_bytes(), archive.bytes())?;
    archive.index().content(id, archive.bytes())
}

/// Returns each module once. All inputs must be in the store.
pub fn programs(store: &Store, build: &BuildAction) -> Result<Vec<Program>, BuildError> {
    let mut search = Search { store, build, archives: BTreeMap::new(), found: Vec::new() };
    for (n, step) in build.recipe.steps.iter().enumerate() {
        search.add(Some(n + 1), &step.run, Tier::Baseline)?;
    }
    let imports = search.found.iter().flat_map(|program| spawn_imports(program.wasm()));
    let imports = BTreeSet::from_iter(imports.map(String::from));
    if imports.is_empty() {
        return Ok(search.found);
    }
    // A program and its plugins must come from the same compiler.
    let lowest = if imports.contains("plugin_load") { Tier::Optimized } else { Tier::Baseline };
    let starts_commands = imports.contains("process_spawn") || imports.contains("requests_enable");
    let end = search.found.len() + FURTHER_MODULES_MAX;
    for name in build.inputs.keys() {
        let archive = search.archive(name)?;
        let mut paths = entries(&archive, "");
        paths.retain(|path| path.ends_with(".wasm"));
        if starts_commands {
            paths.extend(entries(&archive, "/bin").into_iter().chain([String::new()]));
        }
        for run in paths.iter().flat_map(|path| GuestPath::new(format!("/in/{name}{path}"))) {
            if search.found.len() < end {
                search.add(None, &run, lowest)?;
            }
        }
    }
    Ok(search.found)
}

/// Returns the paths of a directory's entries. All paths except the empty one begin with `/`.
fn entries(archive: &Archive, directory: &str) -> Vec<String> {
    let index = archive.index();
    let found = index.lookup(directory.trim_start_matches('/').as_bytes(), archive.bytes());
    let Some(Node::Directory(children)) = found.map(|id| index.node_of(id)) else {
        return Vec::new();
    };
    let names = index.children(children).iter().map(|id| index.name(*id, archive.bytes()));
    names.flat_map(str::from_utf8).map(|name| format!("{directory}/{name}")).collect()
}

/// The modules that have been found so far, and the archives that have been opened for that.
struct Search<'s> {
    store: &'s Store,
    build: &'s BuildAction,
    archives: BTreeMap<NarHash, Arc<Archive>>,
    found: Vec<Program>,
}

impl Search<'_> {
    fn archive(&mut self, input: &Name) -> Result<Arc<Archive>, BuildError> {
        Ok(match self.archives.entry(self.build.inputs[input]) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => {
                let opened = self.store.open_nar(new.key());
                let opened =
                    opened.map_err(|source| BuildError::Input { input: input.clone(), source })?;
                new.insert(Arc::new(opened)).clone()
            }
        })
    }

    /// Adds the module at `run`, or that of the wrapper there. Symlinks and invalid wrappers are
    /// left to the worker, which sees the whole file system.
    fn add(
        &mut self,
        step: Option<usize>,
        run: &GuestPath,
        lowest: Tier,
    ) -> Result<(), BuildError> {
        let Some((input, path)) = run.in_input() else { return Ok(()) };
        let Some((name, nar)) =
            Name::new(input).ok().and_then(|name| self.build.inputs.get_key_value(&name))
        else {
            return Ok(());
        };
        let archive = self.archive(name)?;
        let (run, path) = match content(&archive, path).map(Wrapper::parse) {
            Some(Ok(None)) => (run.clone(), path.into()),
            Some(Ok(Some(wrapper)))
                if let Ok(module) = GuestPath::new(wrapped_path(run, &wrapper.module)) =>
            {
                (module, wrapper.module)
            }
            _ => return Ok(()),
        };
        let is_wanted =
            |file: &&[u8]| file.starts_with(b"\0asm") || step.is_some() && !file.starts_with(b"{");
        if let Some(wasm) = content(&archive, &path).filter(is_wanted)
            && self.found.iter().all(|program| program.run != run)
        {
            let lowest = if spawns(wasm) { Tier::Optimized } else { lowest };
            self.found.push(Program { step, run, nar: *nar, path, lowest, archive });
        }
        Ok(())
    }
}
