//! Decides which host files an installed program can use (docs/guides/access.md).
//!
//! WASI can grant only whole directories. The program therefore gets a single directory, `/`, and
//! this module resolves each path that the program uses. `system.rs` or `files.rs` then performs
//! the call.

mod arguments;
mod child;
mod identities;
mod links;
pub mod notices;
mod projects;
pub mod questions;
mod refusals;
mod scratch;
mod spellings;
mod target;

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use platform::{
    paths::{self, IGNORES_CASE, folded},
    posix::io::{Errno, Result},
};

use crate::{
    Grant, pins,
    resolve::{literally, resolve, trace},
    script::Script,
    unit::Unit,
};
pub(crate) use arguments::paths_in;
pub use notices::Refusal;
pub(crate) use refusals::INCOMPLETE;
pub use refusals::Missed;
pub use spellings::Ambiguous;
pub(crate) use target::{Stream, Target, Use};

/// The paths that refer to descriptors 0, 1 and 2.
const STDIO: [&str; 6] =
    ["/dev/stdin", "/dev/stdout", "/dev/stderr", "/dev/fd/0", "/dev/fd/1", "/dev/fd/2"];

/// Devices that reveal nothing.
const DEVICES: [&str; 4] = ["/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

/// The files that describe the system and not its user, which every program may read.
const PUBLIC: [&str; 12] = [
    "/etc/alpine-release",
    "/etc/arch-release",
    "/etc/debian_version",
    "/etc/fedora-release",
    "/etc/localtime",
    "/etc/lsb-release",
    "/etc/os-release",
    "/etc/redhat-release",
    "/etc/shells",
    "/etc/timezone",
    "/usr/lib/os-release",
    "/usr/share/zoneinfo",
];

/// A database is corrupted by a program that sees it without the files that have these suffixes.
const JOURNALS: [&str; 4] = ["-journal", "-shm", "-wal", ".wal"];

/// The access that a grant gives to a path. `Write` includes `Read`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Read,
    Write,
}

impl Level {
    fn new(writable: bool) -> Self {
        if writable { Self::Write } else { Self::Read }
    }
}

/// The files that a program can use. Unless noted otherwise, paths are absolute and contain no
/// symlinks before their last component.
#[derive(Debug, Default)]
pub struct View {
    current: PathBuf,
    /// The working directory of a child. Unlike `current`, it grants nothing.
    working: Option<PathBuf>,
    /// `true` if the program knows `current`, and passes only absolute paths.
    is_absolute: AtomicBool,
    spellings: spellings::Spellings,
    user_home: Option<PathBuf>,
    /// The granted files and directories.
    granted: BTreeMap<PathBuf, Level>,
    /// The directories and symlinks on the way to granted files.
    passages: BTreeSet<PathBuf>,
    /// The directories of named files, in which the program may create others.
    beside: BTreeSet<PathBuf>,
    /// The named files, without their extensions.
    stems: BTreeSet<PathBuf>,
    /// The directories in which the program may read the files in `settings`.
    above: BTreeSet<PathBuf>,
    /// The names of the declared files with settings. A name that ends in `*` is a prefix.
    settings: Vec<String>,
    /// The program's arguments, joined by spaces.
    command_line: String,
    pub(crate) script: Script,
    /// `true` if make or the shell is among the ancestors of the program.
    is_below_script: bool,
    /// The directory in which an interpreter may read the modules of its script.
    modules: Option<PathBuf>,
    /// The granted paths in `/proc`, whose symlinks are not resolved.
    about_machine: Vec<PathBuf>,
    /// `true` after an argument such as `..` or `../*`, which may grant nothing.
    names_ancestor: bool,
    /// `true` if the user has granted all files.
    has_everything: bool,
    /// Directories that no grant applies to.
    hidden: Vec<PathBuf>,
    /// The directories and symlinks on the way to hidden files. Moving any of them would expose the
    /// hidden files.
    fixed: BTreeSet<PathBuf>,
    /// The paths that are granted in every run, plus the directories and symlinks that lead to
    /// them.
    lasting: BTreeSet<PathBuf>,
    /// The granted pipes and devices, by their unresolved paths.
    streams: BTreeMap<PathBuf, Stream>,
    /// The mounted directories of the program's own package.
    mounts: Vec<Grant>,
    identities: identities::Identities,
    output_records: Option<scratch::Records>,
    /// The directory that records the symlinks that programs have made.
    link_records: Option<PathBuf>,
    temporary: Option<Arc<scratch::Temporary>>,
    /// The claims that the current call may have left without a file.
    unsettled: Mutex<BTreeSet<PathBuf>>,
    /// The paths at or below which the user has asked for changes, even if a wider grant covers them.
    named: BTreeSet<PathBuf>,
    linked_pins: OnceLock<pins::Linked>,
    pub(crate) unit: Arc<Unit>,
    audience: Arc<notices::Audience>,
    refusals: Arc<Mutex<refusals::Refusals>>,
}

impl View {
    /// Creates a view of the directory `current`, whose path must be canonical. Dotfiles in
    /// `user_home` must be granted explicitly. The paths in `hidden` can never be granted.
    pub fn new(current: &Path, user_home: Option<&Path>, hidden: &[PathBuf]) -> Self {
        let mut view = Self::default();
        view.granted.insert(current.into(), Level::Write);
        view.current = current.into();
        let mut fix = |path: &Path| {
            let (resolved, visited) = trace(&current.join(path))?;
            view.fixed.extend(visited);
            Some(resolved)
        };
        // `/proc/self/mem` would give the program control of this process.
        let hidden = hidden.iter().map(PathBuf::as_path).chain([Path::new("/proc")]);
        view.hidden = hidden.filter_map(&mut fix).collect();
        view.user_home = user_home.and_then(fix);
        if let Some(home) = &view.user_home {
            for settings in paths::SETTINGS_IN_HOME {
                view.fixed.extend(home.join(settings).ancestors().map(Path::to_owned));
            }
        }
        view.above.extend(current.ancestors().map(Path::to_owned));
        view.passages =
            view.above.iter().cloned().chain(["/", "/dev", "/tmp"].map(Into::into)).collect();
        view.passages.extend(trace("/tmp".as_ref()).into_iter().flat_map(|(_, visited)| visited));
        for device in DEVICES.map(Path::new) {
            if let Some(stream) = Stream::at(device) {
                view.streams.insert(device.into(), stream);
            }
        }
        for device in STDIO.into_iter().chain(DEVICES) {
            view.spellings.add_exactly(device.as_ref());
        }
        for (path, visited) in PUBLIC.iter().filter_map(|path| trace(path.as_ref())) {
            view.grant(&path, visited, false);
        }
        view.about_machine.extend(paths::MACHINE_DESCRIPTIONS.map(Into::into));
        view
    }

    /// Lets a program that knows the home directory look for its declared settings there.
    pub(crate) fn show_home(&mut self) {
        if let Some(home) = &self.user_home {
            self.passages.extend(home.ancestors().map(Path::to_owned));
            self.above.insert(home.clone());
        }
    }

    /// Grants `/dev/tty`.
    pub(crate) fn add_terminal(&mut self) {
        let path = Path::new("/dev/tty");
        self.spellings.add_exactly(path);
        if let Some(stream) = Stream::at(path) {
            self.streams.insert(path.into(), stream);
        }
    }

    /// Grants every file that is not hidden.
    pub(crate) fn add_everything(&mut self) {
        let roots = self
            .user_home
            .iter()
            .chain([&self.current])
            .filter_map(|directory| directory.ancestors().last());
        self.granted.extend(roots.map(|root| (root.into(), Level::Write)));
        self.about_machine.push("/proc".into());
        self.user_home = None;
        self.has_everything = true;
    }

    /// Notes the variables that a file reads, if the program may run it. Python only looks at the
    /// attributes of a module that has bytecode.
    pub(crate) fn note_module(&self, path: &Path) {
        if self.script.is_module(path) && !self.is_mounted(path) {
            self.refuse_variables(self.script.in_file(path));
        }
    }

    /// Treats all paths that the program passes as absolute. Call this before
    /// [`View::add_arguments`].
    pub fn expect_absolute_paths(&mut self) {
        self.know_directory();
    }

    /// Notes that the program has learned its directory, and now passes only absolute paths.
    pub(crate) fn know_directory(&self) {
        self.is_absolute.store(true, Ordering::Relaxed);
    }

    /// Returns the working directory of this process's program.
    pub(crate) fn current(&self) -> &Path {
        self.working.as_ref().unwrap_or(&self.current)
    }

    /// Returns the error for arguments that the program cannot tell apart, if there are any.
    pub(crate) fn ambiguous(&self) -> Option<Ambiguous> {
        self.spellings.ambiguous.clone().filter(|_| !self.is_absolute.load(Ordering::Relaxed))
    }

    /// Grants read access to a directory of the program's own package, although it is hidden. The
    /// program can reach it only through its descriptor.
    pub fn add_mount(&mut self, directory: &Path) {
        self.mount(&Grant { host: directory.into(), guest: String::new(), read_only: true });
    }

    /// Like [`View::add_mount`], but the directories that lead to the mount then exist too.
    pub(crate) fn mount(&mut self, mount: &Grant) {
        self.mounts.push(mount.clone());
    }

    /// Grants read access to the files of this name above the current directory and the arguments.
    pub(crate) fn add_settings(&mut self, pattern: &str) {
        self.settings.push(pattern.into());
    }

    pub(crate) fn is_mounted(&self, path: &Path) -> bool {
        self.mounts.iter().any(|mount| is_within(path, &mount.host))
    }

    /// Returns the directory in which a path begins. `None` is the program's `/`.
    fn start<'v>(&'v self, from: Option<&'v Path>, text: &Path) -> &'v Path {
        let is_absolute = || {
            self.is_absolute.load(Ordering::Relaxed)
                || self.spellings.is_absolute(text, self.current())
        };
        from.unwrap_or_else(|| if is_absolute() { Path::new("/") } else { self.current() })
    }

    /// Returns the readable file that a path names if it has no symlinks, without asking the system
    /// about it. The caller must not use a file for which [`View::may_be_guarded`] holds.
    pub(crate) fn shortcut(&self, from: Option<&Path>, text: &Path) -> Option<Target> {
        if let Some(mounted) = from.filter(|directory| self.is_mounted(directory)) {
            return Some(Target::File { path: literally(mounted, text, None)?, writable: false });
        }
        let path = literally(self.start(from, text), text, Some(&self.current))?;
        // Another spelling of a hidden path could pass the checks.
        if IGNORES_CASE || self.ambiguous().is_some() {
            return None;
        }
        let level = match path.parent().is_some_and(|parent| self.is_ordinary(parent)) {
            true => Level::Write,
            false if self.is_hidden(&path) || is_within(&path, "/dev".as_ref()) => return None,
            false => self.access(&path)?,
        };
        self.prepare_temporary(&path).ok()?;
        Some(Target::File { path, writable: level == Level::Write })
    }

    /// Returns `true` if all entries of a directory are writable by their names. A walk asks about the same
    /// directory many times.
    fn is_ordinary(&self, directory: &Path) -> bool {
        if locked(&self.identities.last_ordinary).as_os_str() == directory.as_os_str() {
            return true;
        }
        let mut special = self.hidden.iter().map(PathBuf::as_path).chain([Path::new("/dev")]);
        let is_ordinary = paths::SETTINGS_IN_HOME.is_empty()
            && self.user_home.as_deref() != Some(directory)
            && self.usual_name(directory).is_none()
            && self.access(directory) == Some(Level::Write)
            && !special.any(|path| is_within(path, directory) || is_within(directory, path));
        if is_ordinary {
            *locked(&self.identities.last_ordinary) = directory.into();
        }
        is_ordinary
    }

    /// Resolves and checks a path that a program has passed.
    pub(crate) fn look_up(
        &self,
        from: Option<&Path>,
        text: &Path,
        follows: bool,
        purpose: Use,
    ) -> Result<Target> {
        let follow = purpose.follows(text, follows)?;
        let path = self.start(from, text).join(text);
        if from.is_some_and(|directory| self.is_mounted(directory)) {
            self.mounted(&path, follow, purpose)?.spelled(text)
        } else if let Some(number) = stdio_number(&path) {
            Ok(Target::Stdio(number))
        } else if let Some(stream) = self.streams.get(&path) {
            Ok(Target::Stream(stream.clone()))
        } else if !purpose.changes()
            && self.about_machine.iter().any(|granted| path.starts_with(granted))
            && let Some(stream) = Stream::about_machine(&path)
        {
            Ok(Target::Stream(stream))
        } else {
            let found = self.file(&path, follow, purpose);
            // `realpath` inspects each directory on its way, whether or not the host has it.
            if found.is_err()
                && purpose == Use::Inspect
                && let Some(mount) =
                    self.mounts.iter().find(|mount| Path::new(&mount.guest).starts_with(&path))
            {
                return Ok(Target::Passage(mount.host.clone()));
            }
            if purpose == Use::Move {
                self.identities.forget();
            }
            let target = found.or_else(|error| {
                self.ask_or_refuse(&path, follow, purpose, error)?;
                self.file(&path, follow, purpose)
            })?;
            if purpose.changes()
                && let Target::File { path, .. } = &target
            {
                self.check_project_file(path, purpose)?;
                self.check_change(path, purpose)?;
            }
            target.spelled(text)
        }
    }

    /// Resolves and checks a path that begins in a mount, and must stay in the mounts.
    fn mounted(&self, path: &Path, follow: bool, purpose: Use) -> Result<Target> {
        let leads_to_mount = |at: &Path| self.mounts.iter().any(|mount| is_within(&mount.host, at));
        match resolve(path, follow, |at| leads_to_mount(at) || self.is_mounted(at))? {
            path if !self.is_mounted(&path) => Err(Errno::NOENT),
            _ if purpose.changes() => Err(Errno::ROFS),
            path => Ok(Target::File { path, writable: false }),
        }
    }

    /// Resolves and checks an absolute path that is neither a stream nor in a mount.
    fn file(&self, path: &Path, follow: bool, purpose: Use) -> Result<Target> {
        let is_visible = |at: &Path| self.is_visible(at);
        let mut path = resolve(path, follow, is_visible)
            .or_else(|error| self.granted_end(path, follow, purpose).ok_or(error))?;
        if self.access(&path).is_none() && purpose != Use::Move {
            // A symlink on the way to a granted file appears to the program as the symlink's
            // target.
            path = resolve(&path, true, is_visible)?;
        }
        if purpose == Use::Move && (self.is_fixed(&path) || path == self.current) {
            return Err(Errno::PERM);
        }
        self.prepare_temporary(&path)?;
        if self.access(&path).is_none() && self.is_free(&path) {
            path = self.disguise(&path).unwrap_or(path);
        }
        if purpose.changes() {
            self.claim(&path, self.access(&path).is_none() && self.is_free(&path));
        }
        match self.access(&path) {
            Some(level) if level >= Level::new(purpose.changes()) => {
                Ok(Target::File { path, writable: level == Level::Write })
            }
            _ if path.is_dir() => Ok(Target::Passage(path)),
            None if purpose.changes() || (path.exists() && !self.is_setting(&path)) => {
                Err(Errno::PERM)
            }
            None if path.is_file() => Ok(Target::File { path, writable: false }),
            None => Err(Errno::NOENT),
            Some(_) => Err(Errno::PERM),
        }
    }

    fn is_visible(&self, path: &Path) -> bool {
        let is_known = self.passages.contains(path)
            || self.access(path).is_some()
            || self.is_setting(path)
            || self.leads_to_answer(path);
        !self.is_hidden(path) && (is_known || self.is_free(path) || self.reclaim(path))
    }

    /// Returns the invisible directories that a path enters and leaves again, like `a` in `a/../b`.
    fn invisible_detours(&self, path: &Path) -> Vec<PathBuf> {
        let left = path.ancestors().filter(|start| start.ends_with("..")).filter_map(Path::parent);
        let real = left.flat_map(|directory| resolve(directory, true, |_| true));
        real.filter(|directory| !self.is_visible(directory)).collect()
    }

    /// Returns the granted file to which a path leads through symlinks that the program cannot see. A
    /// user who allows `/etc/os-release` allows its target, but scripts keep using the link.
    fn granted_end(&self, path: &Path, follow: bool, purpose: Use) -> Option<PathBuf> {
        let follow = follow || !purpose.changes();
        let end = resolve(path, follow, |at| !self.is_hidden(at)).ok()?;
        self.access(&end)?;
        self.invisible_detours(path).is_empty().then_some(end)
    }

    /// Returns the highest access that any grant gives to `path`.
    fn access(&self, path: &Path) -> Option<Level> {
        let has_no_dotfiles =
            self.user_home.as_ref().is_none_or(|home| !is_within(home, &self.current));
        if paths::SETTINGS_IN_HOME.is_empty()
            && has_no_dotfiles
            && is_within(path, &self.current)
            && self.usual_name(path).is_none()
        {
            return Some(Level::Write);
        }
        let is_module = |at: &Path| {
            self.modules.as_deref() == Some(at) && (self.script.is_module(path) || path.is_dir())
        };
        let mut found = None;
        let claims = self.unit.claims.current();
        for at in path.ancestors() {
            found = found
                .max(self.granted.get(at).copied())
                .max(self.answered_level(at))
                .max(is_module(at).then_some(Level::Read))
                .max(
                    claims
                        .texts
                        .contains(at.as_os_str().as_encoded_bytes())
                        .then_some(Level::Write),
                );
            // A grant of the home directory does not extend into its dotfiles.
            if found == Some(Level::Write) || self.is_dotfile(at) {
                break;
            }
        }
        found.or_else(|| self.journal_access(path))
    }

    /// Returns the access to a database if `path` is one of its journals.
    fn journal_access(&self, path: &Path) -> Option<Level> {
        let bytes = path.as_os_str().as_encoded_bytes();
        let database = JOURNALS.iter().find_map(|suffix| bytes.strip_suffix(suffix.as_bytes()))?;
        let database = paths::from_bytes(database)?;
        self.granted
            .get(database)
            .copied()
            .max(self.answered_level(database))
            .filter(|_| !path.is_dir() && !database.is_dir())
    }

    /// Some programs find their settings by listing the directories above. If the user has asked
    /// for such a directory, a partial list would be a wrong result.
    pub(crate) fn lists_settings(&self, directory: &Path) -> bool {
        !self.settings.is_empty() && !self.names_ancestor && self.above.contains(directory)
    }

    /// Returns `true` for a declared file with settings, in a directory where the program may read it.
    pub(crate) fn is_setting(&self, path: &Path) -> bool {
        let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let matches = |pattern: &String| {
            pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
        };
        self.settings.iter().any(matches)
            && path.parent().is_some_and(|parent| self.above.contains(parent))
    }

    /// Returns `true` for paths such as `~/.ssh` and `~/.profile`.
    fn is_dotfile(&self, path: &Path) -> bool {
        self.user_home.as_deref().is_some_and(|home| {
            self.by_any_name(path, |name| {
                (has_dot(name) && name.parent() == Some(home)) || paths::holds_settings(name, home)
            })
        })
    }

    fn is_fixed(&self, path: &Path) -> bool {
        self.by_any_name(path, |name| self.fixed.contains(name))
    }

    fn is_hidden(&self, path: &Path) -> bool {
        self.by_any_name(path, |name| self.has_hidden_name(name))
    }

    fn has_hidden_name(&self, path: &Path) -> bool {
        // The system could load such a file into Assize, or start it instead.
        if paths::is_executable_by_name(path)
            && self
                .hidden
                .contains(&path.with_file_name(platform::shell::executable_name("assize")))
        {
            return true;
        }
        // A path that does not exist yet keeps the program's spelling. Linux has directories
        // that ignore case too.
        let could_become =
            |hidden: &PathBuf| hidden.as_os_str().eq_ignore_ascii_case(path) && !path.exists();
        self.hidden.iter().any(|hidden| {
            is_within(path, hidden)
                || could_become(hidden)
                || (IGNORES_CASE && is_within(&folded(path), &folded(hidden)))
        })
    }
}

fn has_dot(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

/// Like [`Path::starts_with`], but much faster, and only for resolved paths.
fn is_within(path: &Path, top: &Path) -> bool {
    let [path, top] = [path, top].map(|path| path.as_os_str().as_encoded_bytes());
    const SEPARATOR: u8 = std::path::MAIN_SEPARATOR as u8;
    path.strip_prefix(top)
        .is_some_and(|rest| top.ends_with(&[SEPARATOR]) || matches!(rest, [] | [SEPARATOR, ..]))
}

fn stdio_number(path: &Path) -> Option<u32> {
    STDIO.iter().position(|name| path == Path::new(name)).map(|n| n as u32 % 3)
}

fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}
