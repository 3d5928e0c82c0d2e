//! Finds the modules of an action that can be compiled before it starts.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque, btree_map::Entry},
    sync::Arc,
};

use protocol::{
    action::BuildAction,
    id::NarHash,
    name::{GuestPath, Name},
    nar::{Node, NodeId},
    wrapper::Wrapper,
};
use sandbox::{execution::wrapped_path, module::spawns};
use store::{Archive, Store};

use super::BuildError;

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
    pub(crate) spawns: bool,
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

fn open(store: &Store, input: &Name, hash: &NarHash) -> Result<Archive, BuildError> {
    store.open_nar(hash).map_err(|source| BuildError::Input { input: input.clone(), source })
}

/// Returns each module once. All inputs must be in the store.
pub fn programs(store: &Store, build: &BuildAction) -> Result<Vec<Program>, BuildError> {
    let mut programs = Vec::new();
    let mut seen = BTreeSet::new();
    let mut archives = BTreeMap::new();
    // The modules that steps may load come last, and have no step.
    let steps = build.recipe.steps.iter().enumerate();
    let mut queue: VecDeque<_> = steps.map(|(n, step)| (Some(n + 1), step.run.clone())).collect();
    let mut has_further = false;
    while let Some((step, run)) = queue.pop_front() {
        let Some((input, path)) = run.in_input() else { continue };
        if seen.contains(&run) {
            continue;
        }
        let Some((name, hash)) = build.inputs.iter().find(|(n, _)| n.as_str() == input) else {
            continue;
        };
        let archive = match archives.entry(hash) {
            Entry::Occupied(it) => Arc::clone(it.get()),
            Entry::Vacant(it) => it.insert(Arc::new(open(store, name, hash)?)).clone(),
        };
        // Paths that contain symlinks are left to the worker, which sees the whole file system.
        let Some(wasm) = content(&archive, path) else {
            continue;
        };
        // The worker reports invalid wrappers. Only the file at a step's `run` can be one.
        if let Some(wrapper) = Wrapper::parse(wasm).transpose() {
            if let Ok(wrapper) = wrapper
                && step.is_some_and(|n| build.recipe.steps[n - 1].run == run)
                && let Ok(module) = GuestPath::new(wrapped_path(&run, &wrapper.module))
                && module != run
            {
                queue.push_front((step, module));
            }
            continue;
        }
        let spawns = spawns(wasm);
        if spawns && !std::mem::replace(&mut has_further, true) {
            queue.extend(further_modules(store, build)?.into_iter().map(|path| (None, path)));
        }
        seen.insert(run.clone());
        programs.push(Program { step, nar: *hash, path: path.into(), run, spawns, archive });
    }
    Ok(programs)
}

/// Returns the files `/in/*/*.wasm`, which are compiled in advance so that their code is
/// cached.
fn further_modules(store: &Store, build: &BuildAction) -> Result<Vec<GuestPath>, BuildError> {
    let mut paths = Vec::new();
    for (input, hash) in &build.inputs {
        let archive = open(store, input, hash)?;
        let index = archive.index();
        let Node::Directory(top) = index.node_of(NodeId::ROOT) else { continue };
        let names = index
            .children(top)
            .iter()
            .flat_map(|id| str::from_utf8(index.name(*id, archive.bytes())));
        let names =
            names.filter(|name| name.ends_with(".wasm")).take(FURTHER_MODULES_MAX - paths.len());
        paths.extend(names.flat_map(|name| GuestPath::new(format!("/in/{input}/{name}"))));
    }
    Ok(paths)
}
