//! Fetches `go:` locations by running `go`, so that its configuration applies.
//!
//! `go.sum` has no hash of a module's zip file, only one of the files in it. The output of the
//! fetch is therefore a directory (SPEC §5.3).

use std::{
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use data_encoding::HEXLOWER;
use protocol::{
    nar::{Node, NodeId},
    sri::{Algorithm, Sri},
};
use sha2::{Digest as _, Sha256};
use store::{Archive, Assembly};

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
        let timeout = config.client_timeout;
        Client {
            name: GO,
            programs: &[&[GO]],
            dir: scratch,
            env: &env,
            location: &location,
            timeout,
        }
        .run(args, cancel)
    };
    // Otherwise, `go` would obey and change a module in a directory above.
    let module_file = scratch.join("go.mod");
    std::fs::write(&module_file, "module assize-fetch\n").map_err(disk_error(&module_file))?;
    // With `direct`, a build file could make `go` contact any host. Those in GOPRIVATE are the user's.
    let list = run(&[], &["env", "GOPROXY"])?;
    let entries = list.trim().split_inclusive([',', '|']);
    let proxies = String::from_iter(
        entries.filter(|entry| entry.trim_end_matches([',', '|']).trim() != "direct"),
    );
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
    let escape = |letter: char| {
        letter.is_ascii_uppercase().then_some('!').into_iter().chain(letter.to_lowercase())
    };
    let name = String::from_iter(module.chars().flat_map(escape)).replace('@', "/@v/");
    let zip = cache.join(format!("cache/download/{name}.zip"));
    let path = scratch.join("module.nar");
    let found = hash(&convert(&zip, &path, config.limit).map_err(disk_error(scratch))?);
    Ok((path, found.ok_or(FetchError::MissingResult { client: GO, missing: "module" })?))
}

/// Turns a zip file into an archive of at most `limit` bytes. `go` has checked its names and sizes.
fn convert(zip: &Path, to: &Path, limit: u64) -> io::Result<Archive> {
    let check = |size| if size > limit { Err(io::ErrorKind::FileTooLarge) } else { Ok(()) };
    check(zip.metadata()?.len())?;
    let zip = rawzip::ZipArchive::from_slice(fs::read(zip)?).map_err(io::Error::other)?;
    let mut entries = zip.entries();
    let mut files = Vec::new();
    let mut size = 0;
    while let Some(entry) = entries.next_entry().map_err(io::Error::other)? {
        let data = zip.get_entry(entry.wayfinder()).map_err(io::Error::other)?.data();
        let reader: Box<dyn Read> = match entry.compression_method() {
            _ if entry.is_dir() => continue,
            rawzip::CompressionMethod::STORE => Box::new(data),
            _ => Box::new(flate2::bufread::DeflateDecoder::new(data)),
        };
        let mut content = Vec::new();
        size += reader.take((limit - size).saturating_add(1)).read_to_end(&mut content)? as u64;
        check(size)?;
        files.push((entry.file_path().as_bytes(), content));
    }
    let mut all = Assembly::default();
    files.iter().try_for_each(|(path, content)| all.add(path, Assembly::file(content)))?;
    check(all.write(&[], fs::File::create(to)?)?.size)?;
    Archive::open(to).map_err(io::Error::other)
}

/// Returns the hash of the files in an archive. Returns `None` if the archive contains anything
/// that the hash does not cover.
pub(super) fn hash(archive: &Archive) -> Option<Sri> {
    let index = archive.index();
    let bytes = archive.bytes();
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
