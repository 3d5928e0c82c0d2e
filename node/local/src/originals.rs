//! The archives from which the trees in the cache were unpacked. Sources in such a tree are taken
//! from its archive, so that their hashes cannot depend on the file system.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use platform::paths::{Real as _, with_slashes};
use protocol::{glob::Glob, id::NarHash};
use store::{Archive, Assembly, PackError};

use crate::cache::{Cache, set_used};

/// The file of an archive, with its content while that is mapped.
struct Original {
    file: PathBuf,
    archive: Option<Arc<Archive>>,
}

/// Returns the original of each tree that this process uses. Callers know only a path.
fn known() -> MutexGuard<'static, BTreeMap<PathBuf, Original>> {
    static KNOWN: Mutex<BTreeMap<PathBuf, Original>> = Mutex::new(BTreeMap::new());
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Records the archive of `tree`. Calls `write` unless the cache has an intact copy.
pub(crate) fn keep(
    cache: &Cache,
    tree: &Path,
    nar: &NarHash,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let file = cache.originals().join(nar.to_hex());
    let is_intact = || {
        Archive::open(&file)
            .is_ok_and(|archive| store::hash_bytes(archive.bytes()) == *nar.as_bytes())
    };
    set_used(&file);
    if !is_intact() {
        fs::create_dir_all(cache.originals())?;
        let mut new = tempfile::NamedTempFile::new_in(cache.originals())?;
        write(new.as_file_mut())?;
        // Windows refuses this if another command has just written and mapped the file.
        let replaced = platform::files::replace(new, &file).map(drop);
        if !is_intact() {
            return replaced
                .and(Err(io::Error::other(format!("`{}` has changed", tree.display()))));
        }
    }

    // A node meets a new package set each week, and would keep all of them in its memory.
    known().values_mut().for_each(|original| original.archive = None);
    [tree.into(), tree.real()?].into_iter().try_for_each(|tree| open((tree, file.clone())))
}

/// Returns the tree that contains `path` and the file of its archive, for a worker to [`open`].
pub fn find(path: &Path) -> Option<(PathBuf, PathBuf)> {
    path.ancestors().find_map(|tree| Some((tree.into(), known().get(tree)?.file.clone())))
}

pub fn open((tree, file): (PathBuf, PathBuf)) -> io::Result<()> {
    let archive = Archive::open(&file).map_err(io::Error::other)?;
    known().insert(tree, Original { file, archive: Some(archive.into()) });
    Ok(())
}

/// Like [`store::pack`], but reads no unpacked tree.
pub fn pack(path: &Path, exclude: &[Glob], to: impl Write) -> Result<(), PackError> {
    let Some((tree, file)) = find(path) else {
        return store::pack(path, exclude, to).map(drop);
    };
    let inside = path.strip_prefix(&tree).expect("the tree is an ancestor");
    let archive = match &mut known().get_mut(&tree).expect("no tree is forgotten").archive {
        Some(mapped) => mapped.clone(),
        unmapped => {
            let opened =
                Archive::open(&file).map_err(|error| PackError::Sink(io::Error::other(error)))?;
            unmapped.insert(opened.into()).clone()
        }
    };

    let part = Assembly::part(&archive, with_slashes(inside).as_os_str().as_encoded_bytes());
    let part = part.ok_or_else(|| io::Error::other("the path is not in the archive of its tree"));
    part.and_then(|part| part.write(exclude, to)).map(drop).map_err(PackError::Sink)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{source, tree::Tree};

    #[test]
    fn changed_copy_changes_no_hash() {
        let top = tempfile::tempdir().unwrap();
        let cache = Cache::new(top.path());
        let from = top.path().join("from");
        fs::create_dir_all(from.join("a/b")).unwrap();
        ["a/x", "a/b/x", "a/b/y"].iter().for_each(|name| fs::write(from.join(name), name).unwrap());
        let exclude = [Glob::new("b/x").unwrap()];
        let expected = source::hash(&from.join("a"), &exclude).unwrap();
        let tree = Tree::copy(&cache, &from, &[]).unwrap();
        // Released versions kept no archive.
        fs::remove_dir_all(cache.originals()).unwrap();
        assert!(Tree::find(&cache, &tree.archive.nar).is_some());
        fs::write(tree.path.join("a/.DS_Store"), "").unwrap();
        // Another tree takes its place in the memory.
        Tree::copy(&cache, &from.join("a"), &[]).unwrap();
        assert_eq!(source::hash(&tree.path.join("a"), &exclude), Ok(expected));
        assert!(Tree::find(&cache, &tree.archive.nar).is_none());
    }

    #[test]
    fn deepest_path_is_assembled() {
        let mut all = Assembly::default();
        let deepest = "a/".repeat(protocol::limits::NAR_DEPTH_MAX);
        all.add(&deepest, Assembly::file(b"")).unwrap();
        all.write(&[], io::sink()).unwrap();
        assert!(all.add(deepest + "a", Assembly::file(b"")).is_err());
    }
}
