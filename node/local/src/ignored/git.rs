//! Asks Git for the files of a checkout. Only Git knows which are tracked in spite of a rule.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use platform::{
    paths::{Real as _, folded},
    trees::HAS_MODES,
};
use store::Conversion;

use super::line_ends::{self, LineEnds};

/// The start of the file that Git LFS leaves in place of one that it has not downloaded.
#[doc(hidden)]
pub const LFS_POINTER: &[u8] = b"version https://git-lfs";

/// Maximum size of that file, in bytes.
const LFS_POINTER_BYTES_MAX: u64 = 1024;

/// The tags with which `git ls-files -t` marks untracked files, and those outside a sparse
/// checkout.
const UNTRACKED_TAG: u8 = b'?';
const SKIPPED_TAG: u8 = b'S';

/// The reason why a checkout lacks a part of its commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gap {
    Submodule,
    Sparse,
    Lfs,
}

impl Gap {
    pub const ALL: [Self; 3] = [Self::Submodule, Self::Sparse, Self::Lfs];
}

/// The absolute paths of the files below a directory that Git does not ignore.
#[derive(Default)]
pub(super) struct Listing {
    tracked: BTreeSet<PathBuf>,
    /// The tracked files again, if Git ignores letter case. It then lists a file by its old name.
    folded: BTreeSet<PathBuf>,
    pub(super) untracked: BTreeSet<PathBuf>,
    /// The inner repositories that Git cannot read. All their files count as untracked.
    unreadable: Vec<PathBuf>,
    /// The changes that give files the form that they have in the index.
    pub(super) conversions: Vec<(PathBuf, Conversion)>,
    pub(super) line_ends: BTreeMap<PathBuf, LineEnds>,
    pub(super) absent: Vec<(PathBuf, Gap)>,
    /// The submodules that are checked out, although a recursive clone leaves them empty.
    pub(super) surplus: BTreeSet<PathBuf>,
    /// The submodules that are checked out, including nested ones.
    pub(super) submodules: Vec<PathBuf>,
}

impl Listing {
    /// Returns `None` if Git is missing, or cannot read the repository.
    pub(super) fn read(directory: &Path) -> Option<Self> {
        let settings = Settings::read(directory);
        let output =
            git(directory, &["ls-files", "-zts", "--cached", "--others", "--exclude-standard"])?;
        let mut listing = Self::default();
        let endings = git(directory, &line_ends::question(settings.converts_all))?;
        listing.line_ends.extend(line_ends::parse(directory, &endings.stdout));

        let skipped = LazyCell::new(|| skipped_submodules(directory));
        for line in output.stdout.split(|byte| *byte == 0) {
            let [tag, b' ', rest @ ..] = line else { continue };
            let is_tracked = *tag != UNTRACKED_TAG;
            // The name is the last column, and may contain tabs.
            let columns = 1 + usize::from(is_tracked);
            let name = rest.splitn(columns, |byte| *byte == b'\t').last()?;
            let facts = String::from_utf8_lossy(&rest[..rest.len() - name.len()]);
            let Some(relative) = platform::paths::from_bytes(name) else { continue };
            let path = directory.join(relative);
            for conversion in settings.conversions(&facts) {
                listing.conversions.push((path.clone(), conversion));
            }
            if *tag == SKIPPED_TAG && path.symlink_metadata().is_err() {
                listing.absent.push((path.clone(), Gap::Sparse));
            } else if facts.starts_with("160000") {
                match (path.join(".git").exists(), skipped.contains(&path)) {
                    (false, false) => listing.absent.push((path.clone(), Gap::Submodule)),
                    (true, true) => _ = listing.surplus.insert(path.clone()),
                    _ => {}
                }
            }
            if is_tracked {
                listing.tracked.insert(path.clone());
                listing.folded.extend(settings.ignores_case.then(|| folded(&path)));
            } else {
                listing.untracked.insert(path.clone());
            }
            let is_inner = |real: PathBuf| real == path && real != directory;
            if path.join(".git").exists() && path.real().is_ok_and(is_inner) {
                listing.submodules.extend(is_tracked.then(|| path.clone()));
                match Self::read(&path) {
                    Some(submodule) => listing.append(submodule),
                    None => listing.unreadable.push(path),
                }
            }
        }
        listing.absent.extend(lfs_pointers(directory).into_iter().map(|path| (path, Gap::Lfs)));
        Some(listing)
    }

    fn append(&mut self, mut inner: Self) {
        self.unreadable.append(&mut inner.unreadable);
        self.folded.append(&mut inner.folded);
        self.tracked.append(&mut inner.tracked);
        self.conversions.append(&mut inner.conversions);
        self.line_ends.append(&mut inner.line_ends);
        self.absent.append(&mut inner.absent);
        self.surplus.append(&mut inner.surplus);
        self.submodules.append(&mut inner.submodules);
        self.untracked.append(&mut inner.untracked);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tracked.is_empty() && self.untracked.is_empty()
    }

    pub(super) fn tracks(&self, path: &Path) -> bool {
        has_below(&self.tracked, path) || has_below(&self.folded, &folded(path))
    }

    pub(super) fn has_untracked(&self, path: &Path) -> bool {
        has_below(&self.untracked, path)
            || self.unreadable.iter().any(|inner| path.starts_with(inner))
    }
}

/// The settings with which a clean checkout differs from its index.
#[derive(Default)]
struct Settings {
    ignores_case: bool,
    lacks_modes: bool,
    lacks_symlinks: bool,
    converts_all: bool,
}

impl Settings {
    fn read(directory: &Path) -> Self {
        let names = r"^core\.(ignorecase|filemode|symlinks|autocrlf)$";
        let found = git(directory, &["config", "--get-regexp", names])
            .map(|output| output.stdout)
            .unwrap_or_default();
        let mut settings = Self::default();
        for line in String::from_utf8_lossy(&found).to_lowercase().lines() {
            let (name, value) = line.split_once(' ').unwrap_or((line, "true"));
            let is_off = ["false", "no", "off", "0", ""].contains(&value);
            match name {
                "core.ignorecase" => settings.ignores_case = !is_off,
                "core.filemode" => settings.lacks_modes = is_off,
                "core.symlinks" => settings.lacks_symlinks = is_off,
                _ => settings.converts_all = !is_off,
            }
        }
        Self { lacks_modes: settings.lacks_modes || !HAS_MODES, ..settings }
    }

    /// `facts` is what `git ls-files` prints before a name.
    fn conversions(&self, facts: &str) -> impl Iterator<Item = Conversion> {
        [
            (self.lacks_modes && facts.starts_with("100755"), Conversion::Executable),
            (self.lacks_modes && facts.starts_with("100644"), Conversion::NotExecutable),
            (self.lacks_symlinks && facts.starts_with("120000"), Conversion::Symlink),
        ]
        .into_iter()
        .filter_map(|(applies, conversion)| applies.then_some(conversion))
    }
}

/// Returns `true` if `files` has `path`, or anything below it.
pub(super) fn has_below(files: &BTreeSet<PathBuf>, path: &Path) -> bool {
    let mut later = files.range::<Path, _>((Bound::Included(path), Bound::Unbounded));
    later.next().is_some_and(|file| file.starts_with(path))
}

/// Returns the submodules with `update = none`.
fn skipped_submodules(directory: &Path) -> Vec<PathBuf> {
    let listed =
        git(directory, &["config", "--no-includes", "-z", "--list", "--blob", ":.gitmodules"]);
    let (Some(listed), Some(top)) = (listed, super::repository(directory)) else {
        return Vec::new();
    };

    let text = String::from_utf8_lossy(&listed.stdout);
    let settings =
        BTreeMap::from_iter(text.split('\0').filter_map(|setting| setting.split_once('\n')));
    let skipped = settings.iter().filter(|(_, value)| **value == "none");
    let sections = skipped.filter_map(|(key, _)| key.strip_suffix(".update"));
    sections
        .filter_map(|section| Some(top.join(settings.get(&*format!("{section}.path"))?)))
        .collect()
}

fn lfs_pointers(directory: &Path) -> Vec<PathBuf> {
    let names = git(directory, &["ls-files", "-z", ":(attr:filter=lfs)"])
        .map(|output| output.stdout)
        .unwrap_or_default();
    let paths = names
        .split(|byte| *byte == 0)
        .filter_map(platform::paths::from_bytes)
        .map(|name| directory.join(name));
    paths
        .filter(|path| {
            path.symlink_metadata()
                .is_ok_and(|metadata| metadata.is_file() && metadata.len() <= LFS_POINTER_BYTES_MAX)
                && std::fs::read(path).is_ok_and(|content| content.starts_with(LFS_POINTER))
        })
        .collect()
}

pub(super) fn ignores(directory: &Path) -> bool {
    git(directory, &["check-ignore", "-q", "."]).is_some()
}

/// Runs Git in `directory`. Returns `None` if it is missing or fails.
pub(super) fn git(directory: &Path, args: &[&str]) -> Option<Output> {
    command(directory, args).output().ok().filter(|output| output.status.success())
}

pub(super) fn command(directory: &Path, args: &[&str]) -> Command {
    let mut git = Command::new("git");
    // A foreign repository could name any command as its monitor. Without one, listing is safe
    // even if another user owns the files, as in a container.
    git.args(["-c", "core.fsmonitor=", "-c", "safe.directory=*", "-c", "protocol.allow=never"]);
    // Any program can write the files of a bare repository, and so choose what is listed.
    git.args(["-c", "safe.bareRepository=explicit"]);
    // On macOS, Git would list another Unicode form of a name than the disk has.
    git.args(["-c", "core.precomposeunicode=false"]).args(args);
    // Git sets these for its hooks.
    for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
        git.env_remove(name);
    }
    git.env("GIT_NO_LAZY_FETCH", "1").current_dir(directory);
    git
}

/// Returns the hash of the commit that a revision such as `HEAD~1` names.
pub fn commit(directory: &Path, revision: &str) -> Option<String> {
    let revision = format!("{revision}^{{commit}}");
    let output = git(directory, &["rev-parse", "--verify", "--end-of-options", &revision])?;
    Some(String::from_utf8(output.stdout).ok()?.trim().into())
}

/// Returns the version in the latest tag, such as `1.2` for `v1.2`, if a directory is a whole repository.
pub fn tagged_version(directory: &Path) -> Option<String> {
    directory.join(".git").metadata().ok()?;
    let tag =
        String::from_utf8(git(directory, &["describe", "--tags", "--abbrev=0"])?.stdout).ok()?;
    let version = tag.trim().trim_start_matches('v');
    let is_plain =
        version.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".+-".contains(&byte));
    (is_plain && version.starts_with(|first: char| first.is_ascii_digit())).then(|| version.into())
}
