//! Finds the files by which a checkout differs from a fresh clone of its commit, which is what the
//! builders vote for.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Seek as _, Write as _},
    path::{Path, PathBuf},
    process::Command,
};

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use super::{
    Gap,
    git::{LFS_POINTER, Listing, command, commit, git},
    line_ends::{self, LineEnds},
};

/// Excludes the files that Git converts in no other way than by their line endings.
const WITHOUT_PLAIN_FILES: &str = ":(exclude,attr:!filter !ident !working-tree-encoding)";

/// Maximum size of a converted file that is compared, in bytes.
const COMPARED_BYTES_MAX: u64 = 256 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    pub path: PathBuf,
    pub cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The file is untracked, changed or removed.
    Uncommitted,
    /// Git calls the file unchanged, but a filter or an attribute gives it other bytes here.
    Converted,
    Absent(Gap),
}

impl Difference {
    pub fn new(path: PathBuf, cause: Cause) -> Self {
        Self { path, cause }
    }
}

/// Returns the differences below a directory, with absolute paths. Returns `None` if Git knows no
/// commit there.
pub fn find(directory: &Path) -> Option<Vec<Difference>> {
    commit(directory, "HEAD")?;
    let listing = Listing::read(directory)?;
    let absent = listing.absent.iter();
    let mut found = Vec::from_iter(
        absent.map(|(path, gap)| Difference::new(path.clone(), Cause::Absent(*gap))),
    );

    found.extend(
        listing.surplus.iter().map(|path| Difference::new(path.clone(), Cause::Uncommitted)),
    );

    let submodules = listing.submodules.iter().map(PathBuf::as_path);
    for directory in [directory].into_iter().chain(submodules) {
        found.extend(in_repository(directory, &listing)?);
    }

    let mut seen = BTreeSet::new();
    found.retain(|difference| seen.insert(difference.path.clone()));
    Some(found)
}

fn in_repository(directory: &Path, listing: &Listing) -> Option<Vec<Difference>> {
    let top = super::repository(directory)?;
    let Compared { equal, unequal } = compare_converted(top, directory, listing)?;

    let options = ["-z", "--no-renames", "--untracked-files=all", "--ignore-submodules=dirty", "."];
    let status = without_filters(directory)?.arg("status").args(options).output().ok()?;
    if !status.status.success() {
        return None;
    }

    let mut found = Vec::new();
    for line in status.stdout.split(|byte| *byte == 0).filter(|line| line.len() > "XY ".len()) {
        let (state, name) = line.split_at("XY ".len());
        let path = top.join(platform::paths::from_bytes(name)?);
        // Without its filter, Git can take a file of LFS for a changed one.
        if state != b" M " || !equal.contains(&path) {
            found.push(Difference::new(path, Cause::Uncommitted));
        }
    }
    found.extend(unequal.into_iter().map(|path| Difference::new(path, Cause::Converted)));
    Some(found)
}

/// The files that Git converts, by the result of comparing them with a fresh clone's.
#[derive(Default)]
struct Compared {
    equal: BTreeSet<PathBuf>,
    unequal: Vec<PathBuf>,
}

fn compare_converted(top: &Path, directory: &Path, listing: &Listing) -> Option<Compared> {
    let listed = git(directory, &["ls-files", "-z", "--", ".", WITHOUT_PLAIN_FILES])?.stdout;
    let names = listed.split(|byte| *byte == 0).filter_map(platform::paths::from_bytes);
    let mut files = BTreeSet::from_iter(names.map(|name| directory.join(name)));

    let unknown = listing.line_ends.iter().filter(|(_, change)| **change == LineEnds::Unknown);
    files.extend(unknown.map(|(path, _)| path.clone()));

    // Git also calls a file unchanged if it has converted that under earlier settings.
    let endings = git(directory, &line_ends::question(true))?.stdout;
    let converted = line_ends::parse(directory, &endings).into_iter().map(|(path, _)| path);
    files.extend(converted.filter(|path| !listing.line_ends.contains_key(path)));

    files.retain(|path| {
        path.symlink_metadata().is_ok_and(|metadata| metadata.is_file())
            && super::repository(path) == Some(top)
    });

    let mut compared = Compared::default();
    if files.is_empty() {
        return Some(compared);
    }

    let fresh = check_out(top, &files)?;
    for path in files {
        let expected = fresh.path().join(path.strip_prefix(top).ok()?);
        match is_equal(&path, &expected, listing.line_ends.get(&path).copied()) {
            Ok(true) => _ = compared.equal.insert(path),
            Ok(false) => compared.unequal.push(path),
            // Git's status is all that is known about this file.
            Err(_) => {}
        }
    }
    Some(compared)
}

/// Writes files as a fresh clone has them, into a temporary directory.
fn check_out(top: &Path, files: &BTreeSet<PathBuf>) -> Option<tempfile::TempDir> {
    let mut list = tempfile::tempfile().ok()?;
    for path in files {
        let name = platform::paths::with_slashes(path.strip_prefix(top).ok()?);
        list.write_all(&[name.as_os_str().as_encoded_bytes(), b"\0"].concat()).ok()?;
    }
    list.rewind().ok()?;

    let directory = tempfile::tempdir().ok()?;
    let mut git = without_filters(top)?;
    git.args(["-c", "core.autocrlf=false", "-c", "core.eol=lf", "-c", "core.attributesFile="]);
    git.args(["-c", "core.ignoreCase=false", "checkout-index", "-z", "--stdin", "--prefix"])
        .arg(directory.path().join(""));
    git.stdin(list).output().ok().map(|_| directory)
}

fn is_equal(own: &Path, expected: &Path, change: Option<LineEnds>) -> io::Result<bool> {
    let read = |path: &Path| match path.metadata()?.len() {
        ..=COMPARED_BYTES_MAX => fs::read(path),
        _ => Err(io::ErrorKind::FileTooLarge.into()),
    };

    let expected = read(expected)?;
    if expected.starts_with(LFS_POINTER) {
        let hash = HEXLOWER.encode(&Sha256::digest(read(own)?));
        return Ok(String::from_utf8_lossy(&expected).contains(&format!("sha256:{hash}")));
    }
    Ok(change.unwrap_or(LineEnds::Unknown).apply(read(own)?) == expected)
}

/// Returns a command for Git that runs no filter, because a foreign repository could name any
/// program as one.
fn without_filters(directory: &Path) -> Option<Command> {
    let keys = git(directory, &["config", "-z", "--name-only", "--get-regexp", r"^filter\."]);
    let keys = String::from_utf8(keys.map(|found| found.stdout).unwrap_or_default()).ok()?;

    let mut git = command(directory, &["--no-optional-locks"]);
    for key in keys.split_terminator('\0') {
        git.arg(format!("--config-env={key}=ASSIZE_NOTHING"));
    }
    git.env("ASSIZE_NOTHING", "");
    Some(git)
}
