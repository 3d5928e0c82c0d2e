//! Data that all stores of a user share, and that can be created again.
//!
//! ```text
//! modules/        machine code (`exec/src/modules.rs`)
//! evaluations/    results of evaluations, the actions of their roots, and passed checks
//! answers/        the parts of outputs that evaluations read (`eval/src/contents.rs`)
//! trees/          the files of package sets and releases (`tree.rs`)
//! ```
//!
//! Nothing here is synced. Each entry is checked before it is used.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use platform::locks::{self, Access};
use store::Area;

/// Default time after which an unused entry is removed. Compiling a module again can take minutes.
const UNUSED_AGE: Duration = Duration::from_hours(30 * 24);

/// Minimum time for which an unused entry is kept. A command in another store may still need it.
pub(crate) const IN_USE_AGE: Duration = Duration::from_hours(1);

/// A cache directory.
#[derive(Debug, Clone)]
pub struct Cache(PathBuf);

impl Cache {
    /// Returns the cache in `directory`. The caller must check that no other user can change it.
    pub fn new(directory: &Path) -> Self {
        Self(directory.into())
    }

    pub fn directory(&self) -> &Path {
        &self.0
    }

    pub fn modules(&self) -> PathBuf {
        self.0.join("modules")
    }

    pub fn trees(&self) -> PathBuf {
        self.0.join("trees")
    }

    /// Returns `true` if a path is inside an unpacked package set or release.
    pub fn has_tree_with(&self, path: &Path) -> bool {
        path.starts_with(self.trees())
    }

    /// Returns the directory of answers that may rest on votes. Its user must check them.
    pub fn answers(&self) -> PathBuf {
        self.0.join("answers")
    }

    /// Returns the directory of answers that rest on no votes.
    pub fn outlines(&self) -> PathBuf {
        self.0.join("outlines")
    }

    pub(crate) fn originals(&self) -> PathBuf {
        self.0.join("originals")
    }

    fn evaluations(&self) -> PathBuf {
        self.0.join("evaluations")
    }

    fn entry(&self, key: &[u8]) -> PathBuf {
        self.evaluations().join(blake3::hash(key).to_hex().as_str())
    }

    /// Returns the value that was last stored for `key`, unless it is damaged.
    pub fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        let path = self.entry(key);
        let mut value = fs::read(&path).ok()?;
        let checksum = value.split_off(value.len().checked_sub(blake3::OUT_LEN)?);
        set_used(&path);
        (blake3::hash(&value) == checksum[..]).then_some(value)
    }

    /// Stores a value, if possible.
    pub fn put(&self, key: &[u8], value: &[u8]) {
        let write = || -> io::Result<File> {
            fs::create_dir_all(self.evaluations())?;
            let mut file = tempfile::NamedTempFile::new_in(self.evaluations())?;
            file.write_all(value)?;
            file.write_all(blake3::hash(value).as_bytes())?;
            platform::files::replace(file, self.entry(key))
        };
        let _ = write();
    }

    /// Counts the files, and adds up their lengths.
    pub fn usage(&self) -> Area {
        let mut area = Area::default();
        self.entries().for_each(|entry| measure(&entry, &mut area));
        area
    }

    /// Removes the entries that have not been used for the given time. Returns their size.
    pub fn sweep(&self, age: Option<Duration>, dry_run: bool) -> io::Result<Area> {
        let age = age.unwrap_or(UNUSED_AGE).max(IN_USE_AGE);
        let mut area = Area::default();
        for entry in self.entries().filter(|entry| is_unused_for(entry, age)) {
            let lock = locks::try_hold(&entry);
            if lock.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
                continue;
            }
            let before = area;
            measure(&entry, &mut area);
            match if dry_run { Ok(()) } else { remove(&entry) } {
                Err(error) if platform::files::is_busy(&error) => area = before,
                result => result?,
            }
        }
        Ok(area)
    }

    fn entries(&self) -> impl Iterator<Item = PathBuf> {
        [
            self.modules(),
            self.evaluations(),
            self.answers(),
            self.outlines(),
            self.originals(),
            self.trees(),
        ]
        .into_iter()
        .flat_map(children)
    }
}

fn children(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn measure(path: &Path, area: &mut Area) {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => {
            children(path.into()).for_each(|child| measure(&child, area))
        }
        Ok(found) => area.add(found.len()),
        Err(_) => {}
    }
}

/// Removes a file or a directory, if it exists.
pub fn remove(path: &Path) -> io::Result<()> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Protects an entry from [`Cache::sweep`] until this process ends, if the entry exists.
pub fn hold(path: &Path) {
    static HELD: Mutex<BTreeMap<PathBuf, File>> = Mutex::new(BTreeMap::new());
    if let Ok(file) = platform::files::open_for_lock(path)
        && locks::lock(&file, Access::Shared).is_ok()
    {
        HELD.lock().unwrap_or_else(PoisonError::into_inner).insert(path.into(), file);
    }
}

/// Records that an entry is being used, if possible.
pub fn set_used(path: &Path) {
    // Each change of a timestamp makes running builds check the entry again.
    if is_unused_for(path, IN_USE_AGE / 6) {
        let _ = platform::files::open_for_times(path)
            .and_then(|file| file.set_modified(SystemTime::now()));
    }
}

pub fn is_unused_for(path: &Path, age: Duration) -> bool {
    let used = path.symlink_metadata().and_then(|found| found.modified());
    used.is_ok_and(|used| used.elapsed().is_ok_and(|passed| passed >= age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_and_unused_entries_are_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let cache = Cache::new(directory.path());
        for key in [b"a", b"b"] {
            cache.put(key, b"value");
            let file = File::open(cache.entry(key)).unwrap();
            file.set_modified(SystemTime::now() - UNUSED_AGE).unwrap();
        }
        assert_eq!(cache.get(b"a").unwrap(), b"value");
        assert_eq!((cache.sweep(None, true).unwrap().files, cache.usage().files), (1, 2));
        assert_eq!((cache.sweep(None, false).unwrap().files, cache.get(b"b")), (1, None));
        let intact = fs::read(cache.entry(b"a")).unwrap();
        fs::write(cache.entry(b"a"), &intact[1..]).unwrap();
        assert_eq!(cache.get(b"a"), None);
    }
}
