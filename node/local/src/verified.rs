//! Remembers that files in the cache have passed a check, so that each start need not hash them.

use std::{
    fs, io,
    path::Path,
    time::{Duration, SystemTime},
};

use platform::files::{ChangeStamp, change_stamp, entry_stamp};

use crate::cache::Cache;

/// Minimum age of a file whose stamp is reliable. Two changes within one tick get the same time.
const SETTLED_AGE: Duration = Duration::from_secs(2);

/// Maximum depth of a directory whose check is remembered.
const DEPTH_MAX: usize = 64;

/// Returns the result of `check` for a file or a directory. A success is reused until an entry
/// changes. Only a process that knows `key` can record one.
///
/// A restart of the machine also ends it, because a crash can lose data without changing a stamp.
pub fn check(
    cache: &Cache,
    key: &[u8; 32],
    path: &Path,
    check: impl FnOnce() -> Option<u64>,
) -> Option<u64> {
    let name = [b"verified\0", path.as_os_str().as_encoded_bytes()].concat();
    let Some(stamps) = digest(key, path) else { return check() };
    let known = cache.get(&name).and_then(|record| record.strip_prefix(&stamps)?.try_into().ok());
    known.map(u64::from_le_bytes).or_else(|| {
        check().inspect(|result| cache.put(&name, &[&stamps[..], &result.to_le_bytes()].concat()))
    })
}

fn digest(key: &[u8; 32], path: &Path) -> Option<[u8; 32]> {
    let settled = SystemTime::UNIX_EPOCH.elapsed().ok()?.checked_sub(SETTLED_AGE)?.as_secs();
    let mut stamps = vec![change_stamp(path).ok()?];
    let kind = path.symlink_metadata().ok()?.file_type();
    if kind.is_dir() {
        collect(path, DEPTH_MAX, &mut stamps).ok()?;
    }
    if kind.is_symlink() || stamps.iter().any(|stamp| stamp.time.0 >= settled.cast_signed()) {
        return None;
    }
    let mut bytes = format!("{:?}{path:?}", platform::host::boot_id()?).into_bytes();
    bytes.extend(stamps.iter().flat_map(ChangeStamp::to_bytes));
    Some(blake3::keyed_hash(key, &bytes).into())
}

/// The stamp of a directory covers its names and its symlinks.
fn collect(directory: &Path, depth: usize, stamps: &mut Vec<ChangeStamp>) -> io::Result<()> {
    let depth = depth.checked_sub(1).ok_or(io::ErrorKind::InvalidData)?;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        stamps.push(entry_stamp(&entry)?);
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), depth, stamps)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn success_lasts_until_a_change() {
        let home = tempfile::tempdir().unwrap();
        let cache = Cache::new(home.path());
        let settle = || std::thread::sleep(SETTLED_AGE + Duration::from_secs(1));
        let at = |name: &str| home.path().join(name);
        let ask = |name, result| check(&cache, &[0; 32], &at(name), || result);
        let trees = ["same", "edited", "added", "removed", "deepest"];
        for tree in trees {
            fs::create_dir_all(at(tree).join("a")).unwrap();
            fs::write(at(tree).join("a/b"), "1").unwrap();
        }
        fs::create_dir_all(at("deepest").join("a/".repeat(DEPTH_MAX - 1))).unwrap();
        fs::create_dir_all(at("deeper").join("a/".repeat(DEPTH_MAX))).unwrap();
        settle();
        assert_eq!([ask("deeper", Some(7)), ask("deeper", None)], [Some(7), None]);
        for tree in trees {
            assert_eq!(
                [None, Some(7), None].map(|result| ask(tree, result)),
                [None, Some(7), Some(7)]
            );
        }
        assert_eq!(check(&cache, &[1; 32], &at("same"), || None), None);

        let modified = at("edited/a/b").metadata().unwrap().modified().unwrap();
        fs::write(at("edited/a/b"), "2").unwrap();
        platform::files::open_for_times(&at("edited/a/b")).unwrap().set_modified(modified).unwrap();
        fs::write(at("added/a/c"), "").unwrap();
        fs::remove_file(at("removed/a/b")).unwrap();
        settle();
        assert_eq!(trees.map(|tree| ask(tree, None)), [Some(7), None, None, None, Some(7)]);
    }
}
