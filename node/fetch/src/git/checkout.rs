//! Finds the files of a commit that a fresh clone has in another form than Git stores.
//!
//! Git itself applies the attributes, without any of the user's settings. It therefore knows no filter.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use super::{Entry, Export, LIST_BYTES_MAX, NEVER, OwnClone, Repository, SYMLINK_MODE, missing};
use crate::{FetchError, client::Client, error::GIT, partial::disk_error};

/// The attributes that can change a file.
const ATTRIBUTES: [&str; 4] = ["eol", "ident", "working-tree-encoding", "filter"];

/// The settings that differ between systems. Git writes only temporary files, so any name is safe.
const LIKE_LINUX: [&str; 6] = [
    "core.autocrlf=false",
    "core.eol=lf",
    "core.ignoreCase=false",
    "core.precomposeUnicode=false",
    "core.protectHFS=false",
    "core.protectNTFS=false",
];

/// The empty directory that stands for the checkout, the user's home and Git's settings.
const EMPTY: &str = "empty";

#[derive(Default)]
pub(super) struct Changes {
    /// The new content of files, by their paths.
    pub(super) converted: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(super) pointers: Vec<PathBuf>,
}

pub(super) fn changes(
    export: &mut Export<'_>,
    repository: &Repository<'_>,
    commit: &str,
    files: &[&Entry],
    clone: Option<&OwnClone<'_>>,
) -> Result<Changes, FetchError> {
    let mut changes = Changes::default();
    if !files.iter().any(|file| file.path.ends_with(b".gitattributes")) {
        return Ok(changes);
    }

    let empty = repository.directory.join(EMPTY);
    fs::create_dir(&empty).map_err(disk_error(&empty))?;
    run_isolated(repository, &["read-tree", commit], b"")?;

    let regular = Vec::from_iter(files.iter().filter(|file| file.mode != SYMLINK_MODE));
    let Marked { changed, in_lfs } = marked(repository, regular.iter().map(|file| file.path))?;
    let changed = Vec::from_iter(regular.iter().filter(|file| changed.contains(file.path)));

    let paths = terminated(changed.iter().map(|file| file.path));
    let written = run_isolated(repository, &["checkout-index", "--temp", "-z", "--stdin"], &paths)?;
    let mut lines = written.split(|byte| *byte == 0);

    for file in changed {
        let name = lines.next().and_then(|line| line.split(|byte| *byte == b'\t').next());
        let name =
            name.and_then(|name| str::from_utf8(name).ok()).ok_or_else(|| missing("file"))?;
        export.room += file.size as u64;
        let mut content = export.read(repository, &empty.join(name))?;

        if let Some(hash) = pointer_hash(&content).filter(|_| in_lfs.contains(file.path)) {
            let object = clone.map(|clone| clone.lfs_object(&hash)).filter(|path| path.is_file());
            match object.map(|path| export.read(repository, &path)).transpose()? {
                Some(object) if HEXLOWER.encode(&Sha256::digest(&object)) == hash => {
                    content = object
                }
                _ => changes.pointers.push(file.shown_path()),
            }
        }
        changes.converted.insert(file.path.into(), content);
    }
    Ok(changes)
}

impl Export<'_> {
    /// Reads a file, whose size counts towards the limit.
    fn read(&mut self, repository: &Repository<'_>, path: &Path) -> Result<Vec<u8>, FetchError> {
        let len = path.metadata().map_err(disk_error(path))?.len();
        self.room = self.room.checked_sub(len).ok_or_else(|| repository.too_long(self.limit))?;
        fs::read(path).map_err(disk_error(path))
    }
}

/// The paths with an attribute that matters.
#[derive(Default)]
struct Marked {
    changed: BTreeSet<Vec<u8>>,
    in_lfs: BTreeSet<Vec<u8>>,
}

fn marked<'p>(
    repository: &Repository<'_>,
    paths: impl Iterator<Item = &'p [u8]>,
) -> Result<Marked, FetchError> {
    let args = [&["check-attr", "--cached", "-z", "--stdin"][..], &ATTRIBUTES].concat();
    let answer = run_isolated(repository, &args, &terminated(paths))?;

    let mut marked = Marked::default();
    for [path, name, value] in Vec::from_iter(answer.split(|byte| *byte == 0)).as_chunks().0 {
        match (*name, *value) {
            (_, b"unspecified" | b"unset") | (b"eol", b"lf") => continue,
            (b"filter", b"lfs") => _ = marked.in_lfs.insert(path.to_vec()),
            _ => {}
        }
        marked.changed.insert(path.to_vec());
    }
    Ok(marked)
}

fn terminated<'p>(paths: impl Iterator<Item = &'p [u8]>) -> Vec<u8> {
    paths.flat_map(|path| path.iter().chain(b"\0")).copied().collect()
}

/// Returns the hash in a pointer of Git LFS.
fn pointer_hash(content: &[u8]) -> Option<String> {
    let text =
        str::from_utf8(content).ok().filter(|text| text.starts_with("version https://git-lfs"))?;
    let hash = text.lines().find_map(|line| line.strip_prefix("oid sha256:"))?;
    (hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())).then(|| hash.into())
}

fn run_isolated(
    repository: &Repository<'_>,
    args: &[&str],
    input: &[u8],
) -> Result<Vec<u8>, FetchError> {
    let [top, empty, index, absent] = ["", EMPTY, "index", "absent"]
        .map(|name| repository.directory.join(name).to_string_lossy().into_owned());
    let git_dir = format!("--git-dir={top}");
    let settings = LIKE_LINUX.map(|setting| ["-c", setting]).concat();

    let client = Client {
        programs: &[&[&[GIT, "-C", &empty, &git_dir, "--work-tree=."][..], &settings].concat()],
        env: &[
            ("HOME", &empty),
            ("XDG_CONFIG_HOME", &empty),
            ("GIT_CONFIG_GLOBAL", &absent),
            ("GIT_CONFIG_NOSYSTEM", "1"),
            ("GIT_ATTR_NOSYSTEM", "1"),
            ("GIT_CONFIG_COUNT", "0"),
            ("GIT_CONFIG_PARAMETERS", ""),
            ("GIT_INDEX_FILE", &index),
        ],
        ..repository.client()
    };
    // Each path is repeated for each attribute.
    let limit = 2 * ATTRIBUTES.len() as u64 * LIST_BYTES_MAX;
    client.pipe(args, input, limit, &NEVER)?.ok_or_else(|| repository.too_long(limit))
}
