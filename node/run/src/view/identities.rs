//! Recognizes a guarded file under another name: in a second mount, as a hard link, in another
//! letter case or in another Unicode form.

use std::{
    collections::HashMap,
    ffi::OsString,
    path::{Path, PathBuf},
    sync::{Mutex, OnceLock},
};

use platform::posix::fs::{Stat, lstat};

use super::{View, has_dot, locked};

/// Maximum number of paths whose result is remembered.
const PATHS_MAX: usize = 4096;

#[derive(Debug, PartialEq, Eq, Hash)]
struct Identity {
    device: u64,
    inode: u64,
}

#[derive(Debug, Default)]
pub(super) struct Identities {
    /// The usual path of each file that is hidden, fixed or a dotfile.
    guarded: OnceLock<HashMap<Identity, PathBuf>>,
    /// The earlier results of [`View::usual_name`].
    seen: Mutex<HashMap<OsString, Option<PathBuf>>>,
    /// The last directory for which [`View::is_ordinary`] has held.
    pub(super) last_ordinary: Mutex<PathBuf>,
}

impl Identities {
    /// Forgets all results. After a move, a name can stand for another file.
    pub(super) fn forget(&self) {
        locked(&self.seen).clear();
        locked(&self.last_ordinary).clear();
    }
}

fn identity(path: &Path) -> Option<Identity> {
    let stat = lstat(path).ok()?;
    // Some file systems give all their files the number 0.
    (stat.st_ino != 0).then_some(Identity { device: stat.st_dev as _, inode: stat.st_ino })
}

impl View {
    /// Returns the path by which the guards know a resolved path, if that is another one.
    pub(super) fn usual_name(&self, path: &Path) -> Option<PathBuf> {
        if let Some(known) = locked(&self.identities.seen).get(path.as_os_str()) {
            return known.clone();
        }
        let own = identity(path).and_then(|file| match file {
            // Each mount of `/proc` is another device.
            Identity { inode: 1, .. } if path.join("self").is_symlink() => Some("/proc".into()),
            _ => self.identities.guarded.get_or_init(|| self.guarded()).get(&file).cloned(),
        });
        let inherited = || Some(self.usual_name(path.parent()?)?.join(path.file_name()?));
        let found = own.or_else(inherited).filter(|usual| usual != path);
        let mut seen = locked(&self.identities.seen);
        if seen.len() == PATHS_MAX {
            seen.clear();
        }
        seen.insert(path.into(), found.clone());
        found
    }

    /// Returns `true` if the file with these attributes may have another name that the guards know.
    pub(crate) fn may_be_guarded(&self, stat: &Stat) -> bool {
        let file = Identity { device: stat.st_dev as _, inode: stat.st_ino };
        file.inode == 1
            || self.identities.guarded.get_or_init(|| self.guarded()).contains_key(&file)
    }

    /// Returns `true` if a test holds for either name of a path.
    pub(super) fn by_any_name(&self, path: &Path, test: impl Fn(&Path) -> bool) -> bool {
        test(path) || self.usual_name(path).is_some_and(|usual| test(&usual))
    }

    /// Returns the guarded files. Of two names for one file, the later one has the stricter guard.
    fn guarded(&self) -> HashMap<Identity, PathBuf> {
        let in_home = self.user_home.iter().flat_map(|home| home.read_dir()).flatten().flatten();
        // People keep single dotfiles as hard links in a checkout, where they edit them.
        let directories = in_home.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        (self.fixed.iter().chain(&self.user_home).cloned())
            .chain(directories.map(|entry| entry.path()).filter(|path| has_dot(path)))
            .chain(self.hidden.iter().cloned())
            .filter_map(|path| Some((identity(&path)?, path)))
            .collect()
    }
}
