//! Fetches `go:` locations by running `go`, so that its configuration applies.
//!
//! `go.sum` has no hash of a module's zip file, only one of the files in it. The output of the
//! fetch is therefore a directory (SPEC §5.3).

use std::{
    fs,
    io::{self, Seek as _},
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use data_encoding::HEXLOWER;
use protocol::{
    nar::{Node, NodeId},
    sri::{Algorithm, Sri},
};
use sha2::{Digest as _, Sha256};
use store::Archive;

use super::{
    Config,
    client::Client,
    error::{FetchError, GO},
    partial::disk_error,
};

/// Maximum total length of the paths in a module, in bytes.
const PATHS_BYTES_MAX: usize = 64 << 20;

/// Downloads a module into `scratch`. Returns the archive of its files, and their hash.
pub(super) fn download(
    module: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<(PathBuf, Sri), FetchError> {
    let location = format!("go:{module}");
    let run = |env: &[(&str, &str)], args: &[&str]| {
        let env = [&[("GOTOOLCHAIN", "local"), ("GOWORK", "off")], env].concat();
        let (location, timeout) = (&location, config.client_timeout);
        Client { name: GO, programs: &[&[GO]], dir: scratch, env: &env, location, timeout }
            .run(args, cancel)
    };
    // With `direct`, a build file could make `go` contact any host. Those in GOPRIVATE are the user's.
    let list = run(&[], &["env", "GOPROXY"])?;
    let entries = list.trim().split_inclusive([',', '|']);
    let proxies =
        String::from_iter(entries.filter(|it| it.trim_end_matches([',', '|']).trim() != "direct"));
    let proxies = proxies.trim_end_matches([',', '|']);
    let cache = scratch.join("cache");
    let env = [
        ("GOPROXY", if proxies.is_empty() { "off" } else { proxies }),
        ("GOSUMDB", "off"),
        ("GOFLAGS", "-modcacherw"),
        ("GOMODCACHE", &cache.to_string_lossy()),
    ];
    run(&env, &["mod", "download", module])?;

    // The cache writes `!a` for `A`.
    let escape =
        |c: char| c.is_ascii_uppercase().then_some('!').into_iter().chain(c.to_lowercase());
    let files = cache.join(module.chars().flat_map(escape).collect::<String>());
    let (tree, path) = (scratch.join("tree"), scratch.join("module.nar"));
    let pack = || -> io::Result<Archive> {
        let to = tree.join(module);
        fs::create_dir_all(to.parent().unwrap_or(&tree))?;
        platform::files::rename(files, to)?;
        let mut file = fs::File::create(&path)?;
        store::pack(&tree, &[], &mut file).map_err(io::Error::other)?;
        if file.stream_position()? > config.limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Archive::open(&path).map_err(io::Error::other)
    };
    let found = hash(&pack().map_err(disk_error(scratch))?);
    Ok((path, found.ok_or(FetchError::MissingResult { client: GO, missing: "module" })?))
}

/// Returns the hash of the files in an archive. Returns `None` if the archive contains anything
/// that the hash does not cover.
pub(super) fn hash(archive: &Archive) -> Option<Sri> {
    let (index, bytes) = (archive.index(), archive.bytes());
    let mut files = Vec::new();
    let mut room = PATHS_BYTES_MAX;
    let mut pending = vec![(Vec::new(), NodeId::ROOT)];
    while let Some((path, id)) = pending.pop() {
        match index.node_of(id) {
            Node::Directory(children) if !index.children(children).is_empty() => {
                for child in index.children(children) {
                    let path = [&path[..], b"/", index.name(*child, bytes)].concat();
                    room = room.checked_sub(path.len())?;
                    pending.push((path, *child));
                }
            }
            Node::File { executable: false, .. } if !path.contains(&b'\n') => {
                files.push((path, index.content(id, bytes)?));
            }
            _ => return None,
        }
    }
    files.sort_unstable();
    let mut list = Sha256::new();
    for (path, content) in files {
        let digest = HEXLOWER.encode(&Sha256::digest(content));
        list.update([digest.as_bytes(), b"  ", path.get(1..)?, b"\n"].concat());
    }
    Sri::new(Algorithm::GoModule, list.finalize().to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    /// Returns the hash of a directory with the file `a`, after `change`.
    fn hash_after(change: impl FnOnce(&Path) -> io::Result<()>) -> Option<Sri> {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("a"), "text").unwrap();
        change(directory.path()).unwrap();
        let mut file = tempfile::NamedTempFile::new().unwrap();
        store::pack(directory.path(), &[], &mut file).unwrap();
        hash(&Archive::open(file.path()).unwrap())
    }

    /// A peer could otherwise send several different outputs for one hash (SPEC §5.3).
    #[test]
    fn archive_with_unhashed_parts_has_no_hash() {
        assert!(hash_after(|_| Ok(())).is_some());
        assert_eq!(hash_after(|at| fs::create_dir(at.join("b"))), None);
        assert_eq!(hash_after(|at| symlink("a", at.join("b"))), None);
        assert_eq!(hash_after(|at| fs::write(at.join("b\nc"), "")), None);
        let executable = fs::Permissions::from_mode(0o755);
        assert_eq!(hash_after(|at| fs::set_permissions(at.join("a"), executable)), None);
    }
}
