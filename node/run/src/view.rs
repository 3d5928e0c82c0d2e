//! Decides which host files an installed program can use (docs/guides/use.md).
//!
//! WASI can grant only whole directories. The program therefore gets a single directory, `/`, and
//! this module resolves each path that the program uses. `net/paths.rs` or `files.rs` then performs
//! the call.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::{self, Metadata},
    os::{
        fd::OwnedFd,
        unix::fs::{FileTypeExt as _, MetadataExt as _},
    },
    path::{Component, Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use component::{Lookup, Purpose};
use rustix::stdio::{stderr, stdin, stdout};

use super::paths_in;
use sandbox::errno::Errno;

/// Maximum number of symlinks in one path, as on Linux.
const SYMLINKS_MAX: usize = 40;

/// Maximum length of a path in bytes, as on Linux.
pub(super) const PATH_BYTES_MAX: usize = 4096;

/// The paths that refer to descriptors 0, 1 and 2.
const STDIO: [&str; 3] = ["/dev/stdin", "/dev/stdout", "/dev/stderr"];

/// The files that a program can use. Unless noted otherwise, paths are absolute and contain no
/// symlinks before their last component.
#[derive(Debug, Default)]
pub struct View {
    current: PathBuf,
    /// `true` if the program knows `current`, and passes only absolute paths.
    is_absolute: bool,
    user_home: Option<PathBuf>,
    /// The granted files and directories, each with an index into `bases`.
    granted: BTreeMap<PathBuf, usize>,
    bases: Vec<Base>,
    /// The directories and symlinks on the way to granted files.
    passages: BTreeSet<PathBuf>,
    /// Directories that no grant applies to.
    hidden: Vec<PathBuf>,
    /// The directories and symlinks on the way to hidden files. Moving any of them would expose the
    /// hidden files.
    fixed: BTreeSet<PathBuf>,
    /// The paths that are granted in every run, plus the directories and symlinks that lead to
    /// them.
    lasting: BTreeSet<PathBuf>,
    /// User-supplied paths, in the form in which the program passes them to WASI. The value is
    /// `true` if the original path was absolute.
    named: BTreeMap<PathBuf, bool>,
    /// The directories on the way to the absolute paths in `named`, in the same form.
    leading: BTreeSet<PathBuf>,
    /// Pipes and devices. Their paths may contain symlinks.
    streams: BTreeMap<PathBuf, Metadata>,
    /// The mounted directories of the program's own package, each with an index into `bases`.
    mounts: Vec<usize>,
    refused: Mutex<Option<PathBuf>>,
}

/// A directory that contains granted files. It is opened at startup.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Base {
    pub(super) path: PathBuf,
    pub(super) writable: bool,
}

/// The object that a path resolves to.
#[derive(Debug)]
pub(super) enum Target<'v> {
    /// A granted path. `base` is the index of the base directory that contains it.
    File { base: usize, path: PathBuf },
    /// A directory on the way to a granted file. The program can see only that the directory
    /// exists.
    Passage(PathBuf),
    /// This process's descriptor 0, 1 or 2.
    Stdio(usize),
    /// A pipe or device, with the metadata that it had when the program started.
    Stream(&'v Path, &'v Metadata),
}

impl Target<'_> {
    /// Opens a pipe or a device, unless it has been replaced since it was granted.
    pub(super) fn open_stream(&self, reads: bool, writes: bool) -> Result<OwnedFd, Errno> {
        let identity = |m: &Metadata| (m.dev(), m.ino(), m.file_type());
        match self {
            Self::Stdio(number) => [stdin(), stdout(), stderr()][*number]
                .try_clone_to_owned()
                .map_err(|_| Errno::Mfile),
            Self::Stream(path, granted) => {
                let file = fs::File::options().read(reads).append(writes).open(path).ok();
                let is_same = |file: &fs::File| {
                    file.metadata().is_ok_and(|it| identity(&it) == identity(granted))
                };
                file.filter(is_same).map(Into::into).ok_or(Errno::Perm)
            }
            Self::File { .. } | Self::Passage(_) => Err(Errno::Perm),
        }
    }
}

/// An error returned when a program could not tell two path arguments apart.
#[derive(Debug, thiserror::Error)]
#[error("the program cannot tell `{0}` from `/{0}`; use absolute paths for both")]
pub struct Ambiguous(PathBuf);

impl View {
    /// Creates a view of the directory `current`, whose path must be canonical. Dotfiles in
    /// `user_home` must be granted explicitly. The paths in `hidden` can never be granted.
    pub fn new(current: &Path, user_home: Option<&Path>, hidden: &[PathBuf]) -> Self {
        let mut view = Self { current: current.into(), ..Self::default() };
        let mut fix = |path: &Path| {
            let (resolved, visited) = trace(&current.join(path))?;
            view.fixed.extend(visited);
            Some(resolved)
        };
        // `/proc/self/mem` would give the program control of this process.
        let hidden = hidden.iter().map(PathBuf::as_path).chain([Path::new("/proc")]);
        view.hidden = hidden.filter_map(&mut fix).collect();
        view.user_home = user_home.and_then(fix);
        view.passages.extend(current.ancestors().map(Path::to_owned));
        view.grant(current, current, true);
        view.streams.extend(fs::metadata("/dev/null").map(|null| ("/dev/null".into(), null)));
        for device in STDIO.into_iter().chain(["/dev/null"]) {
            view.named.insert(as_passed(Path::new(device)), true);
        }
        view
    }

    /// Treats all paths that the program passes as absolute. Call this before
    /// [`View::add_arguments`].
    pub fn expect_absolute_paths(&mut self) {
        self.is_absolute = true;
    }

    /// Grants access to the file or directory at an absolute path. Used for paths that are granted
    /// on every run.
    pub fn add_path(&mut self, path: &Path, writable: bool) {
        self.name(path);
        if let Some((resolved, visited)) = trace(path) {
            self.lasting.extend(visited.iter().cloned());
            // The user agreed to the path, not to the target of a symlink in some checkout.
            let in_home =
                |at: &Path| self.user_home.as_ref().is_some_and(|home| at.starts_with(home));
            let is_redirected = visited.iter().any(|at| in_home(at) && self.is_untrusted_link(at));
            if !is_redirected && !self.links_to_dotfile(&visited) {
                self.grant_resolved(&resolved, visited, writable);
            }
        }
    }

    /// Grants read access to a directory of the program's own package, although it is hidden. The
    /// program can reach it only through its descriptor.
    pub fn add_mount(&mut self, directory: &Path) {
        self.mounts.push(self.bases.len());
        self.bases.push(Base { path: directory.into(), writable: false });
    }

    pub(super) fn mount_count(&self) -> usize {
        self.mounts.len()
    }

    /// Returns the base of the mount that contains `path`.
    fn mount_of(&self, path: &Path) -> Option<usize> {
        self.mounts.iter().copied().find(|base| path.starts_with(&self.bases[*base].path))
    }

    /// Resolves and checks a path that begins in a mount, and must stay in the mounts.
    fn mounted(&self, path: &Path, follow: bool, purpose: Purpose) -> Result<Target<'_>, Errno> {
        let leads_to_mount =
            |at: &Path| self.mounts.iter().any(|it| self.bases[*it].path.starts_with(at));
        let path = resolve(path, follow, |at| leads_to_mount(at) || self.mount_of(at).is_some())?;
        let base = self.mount_of(&path).ok_or(Errno::Noent)?;
        if purpose == Purpose::Read { Ok(Target::File { base, path }) } else { Err(Errno::Rofs) }
    }

    /// Grants access to the files named in a program's arguments. The files need not exist yet.
    pub fn add_arguments(&mut self, args: &[String]) -> Result<(), Ambiguous> {
        for argument in paths_in(args).map(Path::new) {
            let passed = as_passed(argument);
            let meanings = [self.current.join(&passed), Path::new("/").join(&passed)];
            if self.name(argument) == Some(argument.is_relative())
                && !self.is_absolute
                && meanings[0] != meanings[1]
                && meanings.iter().any(|path| path.exists())
            {
                return Err(Ambiguous(passed));
            }
            let path = self.current.join(argument);
            // A bare word such as `.config` is more likely to be a filter expression than a request
            // to grant `~/.config`.
            let is_word = !argument.as_os_str().as_encoded_bytes().contains(&b'/');
            if !(is_word && self.is_dotfile(&path)) {
                self.add_argument(path);
            }
        }
        Ok(())
    }

    fn add_argument(&mut self, path: PathBuf) {
        let Some((resolved, visited)) = trace(&path) else { return };
        // An attacker may have planted a harmless-looking symlink in the current directory.
        let is_local = |path: &PathBuf| path.starts_with(&self.current) && path.is_symlink();
        let is_descriptor =
            ["/dev/fd", "/proc/self/fd"].map(|fds| Some(Path::new(fds))).contains(&path.parent());
        let is_stream = |m: &Metadata| m.file_type().is_fifo() || m.file_type().is_char_device();
        if STDIO.iter().any(|stdio| path == Path::new(stdio)) {
            // The program gets the descriptor, but cannot open the underlying file by name.
            self.passages.insert("/dev".into());
        } else if !is_descriptor && visited.iter().any(is_local) {
            if resolved.is_file() && !resolved.ancestors().any(|at| self.is_dotfile(at)) {
                self.grant_resolved(&resolved, visited, false);
            }
        } else if let Some(metadata) = fs::metadata(&path).ok().filter(is_stream) {
            self.passages.extend(visited.into_iter().filter(|at| at.is_dir()));
            self.streams.insert(path, metadata);
        } else if !is_descriptor && !self.links_to_dotfile(&visited) {
            self.grant_resolved(&resolved, visited, true);
        }
    }

    /// Returns `true` for a symlink that someone other than the user may have created.
    fn is_untrusted_link(&self, path: &Path) -> bool {
        !self.fixed.contains(path) && !self.is_dotfile(path) && path.is_symlink()
    }

    /// Returns `true` if a path enters a dotfile only because of an untrusted symlink.
    fn links_to_dotfile(&self, visited: &[PathBuf]) -> bool {
        let link = visited.iter().position(|at| self.is_untrusted_link(at));
        let (typed, linked) = visited.split_at(link.unwrap_or(visited.len()));
        linked.iter().any(|at| self.is_dotfile(at) && !typed.contains(at))
    }

    /// Records whether a path is absolute or relative. Returns the previous entry in `named`.
    fn name(&mut self, path: &Path) -> Option<bool> {
        let passed = as_passed(path);
        if path.is_absolute() {
            self.leading.extend(passed.ancestors().map(Path::to_owned));
        }
        self.named.insert(passed, path.is_absolute())
    }

    fn grant_resolved(&mut self, path: &Path, visited: Vec<PathBuf>, writable: bool) {
        let base = path.parent().unwrap_or(path);
        if base.is_dir() {
            self.passages.extend(visited);
            if self.base_of(path, writable).is_none() {
                self.grant(path, base, writable);
            }
        }
    }

    fn grant(&mut self, path: &Path, base: &Path, writable: bool) {
        let base = Base { path: base.into(), writable };
        let index = self.bases.iter().rposition(|known| *known == base).unwrap_or_else(|| {
            self.bases.push(base);
            self.bases.len() - 1
        });
        self.granted.insert(path.into(), index);
    }

    /// Returns the last file that the program was denied access to, ignoring files that cannot be
    /// granted.
    pub fn refused(&self) -> Option<PathBuf> {
        self.refused.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records a path for [`View::refused`].
    pub(super) fn refuse(&self, path: &Path) {
        *self.refused.lock().unwrap_or_else(PoisonError::into_inner) = Some(path.into());
    }

    /// Refuses to move a symlink, or a directory that may contain one, to a place where it would
    /// redirect a grant in later runs.
    pub(super) fn check_rename(&self, old: &Target<'_>, new: &Target<'_>) -> Result<(), Errno> {
        match (old, new) {
            (Target::File { path: old, base: from }, Target::File { path: new, base: to })
                if (from != to || self.lasting.contains(new))
                    && (old.is_symlink() || old.is_dir()) =>
            {
                Err(Errno::Perm)
            }
            _ => Ok(()),
        }
    }

    /// Returns the bases. The first one is the current directory.
    pub(super) fn bases(&self) -> &[Base] {
        &self.bases
    }

    /// Resolves and checks a path that a program has passed.
    pub(super) fn look_up(&self, lookup: Lookup<'_>) -> Result<Target<'_>, Errno> {
        let Lookup { from, path: text, follows, purpose } = lookup;
        let path = match from {
            _ if text.is_empty() => return Err(Errno::Noent),
            _ if text.len() > PATH_BYTES_MAX => return Err(Errno::Nametoolong),
            Some(directory) => directory.join(text),
            None => self.absolute(Path::new(text)),
        };
        let is_directory = text.ends_with('/') || text.ends_with("/.");
        let follow = follows || is_directory && purpose == Purpose::Read;
        let target = match from.and_then(|directory| self.mount_of(directory)) {
            Some(_) => self.mounted(&path, follow, purpose)?,
            None => self.target(&path, follow, purpose)?,
        };
        match target {
            Target::File { path, .. } if is_directory && path.is_file() => Err(Errno::Notdir),
            target => Ok(target),
        }
    }

    /// Returns the absolute form of a path that a program has passed relative to its `/` directory.
    ///
    /// wasi-libc turns both `/a/b` and `a/b` into `a/b`, so this function has to guess which was
    /// meant. A wrong guess cannot grant access, because [`View::target`] checks the result.
    fn absolute(&self, path: &Path) -> PathBuf {
        let passed = as_passed(path);
        let exists_in = |dir: &Path, path: &Path| dir.join(path).symlink_metadata().is_ok();
        let root = Path::new("/");
        if self.is_absolute {
            return root.join(path);
        }
        let guess = || match passed.components().next() {
            Some(Component::Normal(_)) if self.leading.contains(&passed) => {
                !exists_in(&self.current, &passed)
            }
            Some(Component::Normal(first)) if passed != first => {
                !exists_in(&self.current, first.as_ref()) && exists_in(root, first.as_ref())
            }
            _ => false,
        };
        let named = passed.ancestors().filter(|at| *at != "").find_map(|at| self.named.get(at));
        if named.copied().unwrap_or_else(guess) { root } else { &self.current }.join(path)
    }

    /// Resolves and checks an absolute path. Files that are not granted appear not to exist.
    fn target(&self, path: &Path, follow: bool, purpose: Purpose) -> Result<Target<'_>, Errno> {
        if let Some(number) = STDIO.iter().position(|stdio| path == Path::new(stdio)) {
            return Ok(Target::Stdio(number));
        }
        if let Some((path, metadata)) = self.streams.get_key_value(path) {
            return Ok(Target::Stream(path, metadata));
        }
        let target = self.file(path, follow, purpose);
        if target.is_err()
            && let Some((path, _)) = trace(path)
            && !self.is_hidden(&path)
            && self.base_of(&path, purpose != Purpose::Read).is_none()
            && (path.is_file() || purpose != Purpose::Read)
        {
            self.refuse(&path);
        }
        target
    }

    fn file(&self, path: &Path, follow: bool, purpose: Purpose) -> Result<Target<'_>, Errno> {
        let is_visible = |at: &Path| {
            !self.is_hidden(at) && (self.passages.contains(at) || self.base_of(at, false).is_some())
        };
        let mut path = resolve(path, follow, is_visible)?;
        if self.base_of(&path, false).is_none() && purpose != Purpose::Move {
            // A symlink on the way to a granted file appears to the program as the symlink's
            // target.
            path = resolve(&path, true, is_visible)?;
        }
        if purpose == Purpose::Move && (self.fixed.contains(&path) || path == self.current) {
            return Err(Errno::Perm);
        }
        match self.base_of(&path, purpose != Purpose::Read) {
            Some(base) => Ok(Target::File { base, path }),
            None if path.is_dir() => Ok(Target::Passage(path)),
            None => Err(Errno::Perm),
        }
    }

    /// Returns the base of a grant that applies to `path`.
    fn base_of(&self, path: &Path, writable: bool) -> Option<usize> {
        for at in path.ancestors() {
            let base = self.granted.get(at).filter(|base| self.bases[**base].writable || !writable);
            if base.is_some() || self.is_dotfile(at) {
                return base.copied();
            }
        }
        None
    }

    /// Returns `true` for paths such as `~/.ssh` and `~/.profile`.
    fn is_dotfile(&self, path: &Path) -> bool {
        let has_dot =
            path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        has_dot && path.parent() == self.user_home.as_deref()
    }

    fn is_hidden(&self, path: &Path) -> bool {
        self.hidden.iter().any(|hidden| path.starts_with(hidden))
    }
}

/// Removes `/` and `./` from the beginning of a path, as wasi-libc does.
fn as_passed(path: &Path) -> PathBuf {
    path.components().filter(|c| !matches!(c, Component::RootDir | Component::CurDir)).collect()
}

/// Resolves all symlinks in a path. Also returns all paths that were visited on the way.
fn trace(path: &Path) -> Option<(PathBuf, Vec<PathBuf>)> {
    let mut visited = Vec::new();
    let visit = |at: &Path| {
        visited.push(at.to_owned());
        true
    };
    Some((resolve(path, true, visit).ok()?, visited))
}

/// Resolves `..` and the symlinks in an absolute path, which need not exist. A symlink in the final
/// component is resolved only if `follow` is set. Fails at the first path for which `visit` returns
/// `false`.
fn resolve(
    path: &Path,
    follow: bool,
    mut visit: impl FnMut(&Path) -> bool,
) -> Result<PathBuf, Errno> {
    if path.as_os_str().len() > PATH_BYTES_MAX {
        return Err(Errno::Nametoolong);
    }
    let mut pending: Vec<OsString> = path.iter().rev().map(Into::into).collect();
    let mut at = PathBuf::new();
    let mut symlinks = 0;
    while let Some(name) = pending.pop() {
        if name == ".." {
            if !at.is_dir() {
                return Err(Errno::Noent);
            }
            at.pop();
        } else if name != "." {
            at.push(name);
            if !visit(&at) {
                return Err(Errno::Noent);
            }
            if (follow || !pending.is_empty())
                && let Ok(target) = fs::read_link(&at)
            {
                symlinks += 1;
                if symlinks > SYMLINKS_MAX {
                    return Err(Errno::Loop);
                }
                at.pop();
                pending.extend(target.iter().rev().map(Into::into));
            }
        }
    }
    Ok(at)
}
