//! The archives from which the trees in the cache were unpacked. Sources in such a tree are taken
//! from its archive, so that their hashes cannot depend on the file system.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError},
};

use platform::paths::{Real as _, with_slashes};
use protocol::{glob::Glob, id::NarHash};
use store::{Archive, Assembly, PackError};

use crate::cache::{Cache, set_used};

/// The originals of the trees that this process uses.
#[derive(Default)]
struct Originals {
    /// The file of each tree's archive.
    files: BTreeMap<PathBuf, PathBuf>,
    /// The archives that [`open`] has mapped, by their files. A confined worker cannot open them again.
    opened: BTreeMap<PathBuf, Arc<Archive>>,
    /// The only other archive that stays mapped, with its file. Consecutive sources are usually from
    /// one tree, whereas a node meets a new package set each week, and must not keep them all.
    last_used: Option<(PathBuf, Arc<Archive>)>,
}

impl Originals {
    fn archive(&mut self, file: &Path) -> io::Result<Arc<Archive>> {
        if let Some(archive) = self.opened.get(file) {
            return Ok(archive.clone());
        }
        if let Some((last_file, archive)) = &self.last_used
            && last_file == file
        {
            return Ok(archive.clone());
        }

        let archive = map(file)?;
        self.last_used = Some((file.into(), archive.clone()));
        Ok(archive)
    }
}

/// Callers know only a path, so the whole process shares one table.
fn known() -> MutexGuard<'static, Originals> {
    static KNOWN: LazyLock<Mutex<Originals>> = LazyLock::new(Mutex::default);
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

fn map(file: &Path) -> io::Result<Arc<Archive>> {
    Archive::open(file).map(Arc::new).map_err(io::Error::other)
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

    let names = [tree.into(), tree.real()?];
    let mut known = known();
    known.files.extend(names.map(|name| (name, file.clone())));
    // The mapped archive may be the damaged one that has just been replaced.
    known.last_used = None;
    Ok(())
}

/// Returns the tree that contains `path` and the file of its archive, for a worker to [`open`].
pub fn find(path: &Path) -> Option<(PathBuf, PathBuf)> {
    path.ancestors().find_map(|tree| Some((tree.into(), known().files.get(tree)?.clone())))
}

/// Maps the archive of a tree until the process ends.
pub fn open((tree, file): (PathBuf, PathBuf)) -> io::Result<()> {
    let archive = map(&file)?;
    let mut known = known();
    known.opened.insert(file.clone(), archive);
    known.files.insert(tree, file);
    Ok(())
}

/// Like [`store::pack`], but reads no unpacked tree.
pub fn pack(path: &Path, exclude: &[Glob], to: impl Write) -> Result<(), PackError> {
    let Some((tree, file)) = find(path) else {
        return store::pack(path, exclude, to).map(drop);
    };
    let inside = path.strip_prefix(&tree).expect("the tree is an ancestor");
    let archive = known().archive(&file).map_err(PackError::Sink)?;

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
    fn only_the_last_used_archive_stays_mapped() {
        let top = tempfile::tempdir().unwrap();
        let files = ["a", "b", "c"].map(|name| {
            let file = top.path().join(name);
            Assembly::file(name.as_bytes()).write(&[], File::create(&file).unwrap()).unwrap();
            file
        });

        let mut originals = Originals::default();
        let used = files.each_ref().map(|file| Arc::downgrade(&originals.archive(file).unwrap()));
        assert_eq!(used.each_ref().map(|archive| archive.strong_count()), [0, 0, 1]);

        let again = originals.archive(&files[2]).unwrap();
        assert!(Arc::ptr_eq(&again, &used[2].upgrade().unwrap()));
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
