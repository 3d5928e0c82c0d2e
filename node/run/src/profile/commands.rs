//! Finds the programs that an installed one starts, and ends its children.

use std::{
    ffi::OsString,
    fmt,
    io::Read as _,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use access::Meaning;
use exec::{Limits, Modules};
use local::cache::Cache;
use platform::{
    posix::{
        fs::{self, Access, Mode, OFlags},
        io::{Errno, Result, into_file},
    },
    shell::{find_command, search_path},
};
use protocol::name::Name;
use sandbox::module::MODULE_BYTES_MAX;

use super::{CURRENT, Installed, Profile, extras::entries, projects};
use crate::{
    Grants, RunError, View,
    program::resolve,
    resolve::{last_name, open_exactly},
    view::{Target, Use, notices::Notice},
};

/// A program finds every command in each of these directories, and in those of the launchers.
pub(crate) const DIRECTORIES: [&str; 3] = ["/usr/local/bin", "/usr/bin", "/bin"];

/// The directory of a package with the commands that only its children get.
const BUNDLED: &str = "libexec/commands";

/// The installed package whose bundled commands all programs get.
const SHELL: &str = "busybox";

/// The commands with which Makefiles compile. Only builds have them.
pub const COMPILERS: [&str; 6] = ["c++", "cc", "clang", "clang++", "g++", "gcc"];

/// The interval at which a waiting program checks whether a compilation has ended.
const COMPILATION_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Tells the user how a child has ended, and returns its exit code.
pub type Reporter = fn(&str, std::result::Result<i32, RunError>) -> u8;

/// The commands of one run.
pub struct Commands {
    profile: Profile,
    cache: Cache,
    generation: String,
    memory: u64,
    /// The installed programs that have led to the running one, newest first.
    lineage: Mutex<Vec<Installed>>,
    report: Reporter,
    /// The withheld commands that the user lets pass for absent ones.
    absent: Vec<String>,
}

impl fmt::Debug for Commands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Commands").field("generation", &self.generation).finish_non_exhaustive()
    }
}

/// A program that is ready to start.
pub(crate) struct Loaded {
    pub(crate) code: PathBuf,
    pub(crate) grants: Grants,
    /// The arguments and the variables, which need not be UTF-8.
    pub(crate) args: Vec<OsString>,
    pub(crate) env: Vec<OsString>,
    installed: Option<Installed>,
}

impl Commands {
    pub fn new(
        profile: Profile,
        cache: &Cache,
        generation: &str,
        program: Installed,
        report: Reporter,
    ) -> Self {
        Self {
            profile,
            cache: cache.clone(),
            generation: generation.into(),
            memory: program.memory,
            absent: program
                .access
                .iter()
                .filter_map(|permission| match permission.meaning() {
                    Meaning::Without(command) => Some(command.into()),
                    _ => None,
                })
                .collect(),
            lineage: Mutex::new(vec![program]),
            report,
        }
    }

    fn lineage(&self) -> MutexGuard<'_, Vec<Installed>> {
        self.lineage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the command that an absolute path stands for, whether that exists or not.
    fn name_at(&self, path: &Path) -> Option<Name> {
        let directory = path.parent()?;
        let has_launchers = directory.starts_with(&self.profile.home) && directory.ends_with("bin");
        let has_commands = has_launchers || DIRECTORIES.iter().any(|usual| directory == *usual);
        Name::new(path.file_name().filter(|_| has_commands)?.to_str()?).ok()
    }

    fn is_pinned(&self) -> bool {
        projects::owner(&self.generation).is_some()
    }

    fn within(&self, generation: &str, name: &Name) -> Option<Installed> {
        self.profile.command(generation, name).ok().map(|(_, program)| program)
    }

    /// Returns the command that a native program would find among those of Assize. A pinned tool
    /// finds only those of its project, so that it works alike for every colleague.
    fn installed(&self, name: &Name) -> Option<Installed> {
        if self.is_pinned() {
            return self.within(&self.generation, name);
        }
        let on_path = self.profile.generations_on_path();
        let mut generations = on_path.iter().map(String::as_str).chain([&self.generation, CURRENT]);
        generations.find_map(|generation| self.within(generation, name))
    }

    /// Returns a command in a directory of the archive of `owner`, with the access of `owner`.
    fn packaged(&self, owner: &Installed, directory: &str, name: &Name) -> Option<Installed> {
        let archive = self.profile.archive(owner).ok()?;
        // A wrapper sorts before its module.
        let is_wanted = |file: &Name| file.as_str().trim_end_matches(".wasm") == name.as_str();
        let (_, path) =
            entries(&archive, directory).into_iter().find(|(file, _)| is_wanted(file))?;
        let (module, wrapper) =
            resolve(&archive, &path).ok().filter(|(module, _)| is_module(module))?;
        Some(Installed { module: Modules::hash(module), path, wrapper, ..owner.clone() })
    }

    /// Returns the program for a command. The user's choice comes before the commands that a package
    /// brings along.
    fn find(&self, name: &Name) -> Option<Installed> {
        let lineage = self.lineage();
        let inside =
            |directory| lineage.iter().find_map(|owner| self.packaged(owner, directory, name));
        let shared = || self.packaged(&self.installed(&Name::new(SHELL).ok()?)?, BUNDLED, name);
        inside("bin").or_else(|| self.installed(name)).or_else(|| inside(BUNDLED)).or_else(shared)
    }

    fn counts_as_absent(&self, view: &View, name: &str) -> bool {
        view.does_without(name) || self.absent.iter().any(|absent| absent == name || absent == "*")
    }

    /// Returns the notice for a command that the run lacks, if it exists outside the run.
    fn withheld(&self, view: &View, name: &Name, path: &Path) -> Option<Notice> {
        let in_shell = |shell: &Name| self.packaged(&self.within(CURRENT, shell)?, BUNDLED, name);
        let shell = Name::new(SHELL).ok().filter(|_| self.is_pinned());
        if self.counts_as_absent(view, name.as_str()) {
            if COMPILERS.contains(&name.as_str()) {
                view.miss_compiler();
            }
            None
        } else if self.is_pinned()
            && let Ok((owner, _)) = self.profile.command(CURRENT, name)
        {
            Some(Notice::Unpinned(owner.to_string()))
        } else if shell.is_some_and(|shell| name.as_str() == "sh" || in_shell(&shell).is_some()) {
            Some(Notice::Unpinned(SHELL.into()))
        } else {
            let is_native = path.exists() || find_command(name.as_str()).is_some();
            is_native.then(|| Notice::Native(name.to_string()))
        }
    }

    /// Answers a search of the `PATH`. Returns `None` for an ordinary file.
    pub(crate) fn inspect(&self, view: &View, path: &Path) -> Option<Result<Target>> {
        let name = self.name_at(path)?;
        let is_absent = self.counts_as_absent(view, name.as_str());
        if view.shows(path) && !is_absent {
            return None;
        }
        if self.find(&name).is_some() {
            // Any executable file would do.
            return Some(Ok(Target::File {
                path: self.profile.executable.clone(),
                writable: false,
            }));
        }
        if let Some(notice) = self.withheld(view, &name, path) {
            // Other programs than make and the shell search by habit, which is worth no question.
            if view.script.reports_lookups() && is_waived(view, &notice) {
                return Some(Err(Errno::NOENT));
            }
            view.seek_command(notice);
        }
        (is_absent || path.starts_with(&self.profile.home)).then_some(Err(Errno::NOENT))
    }

    /// Returns the machine code for an absolute path, and the installed program that it belongs to.
    fn code_at(&self, view: &View, path: &Path) -> Result<(PathBuf, Option<Installed>)> {
        let name = self.name_at(path);
        let mut installed = name.as_ref().and_then(|name| self.find(name));
        if let Some(name) = name.filter(|_| installed.is_none() && !view.shows(path)) {
            // A search of the `PATH` goes on after the launchers.
            let withheld =
                self.withheld(view, &name, path).filter(|_| !path.starts_with(&self.profile.home));
            view.refuse_command(
                withheld.filter(|notice| !is_waived(view, notice)).ok_or(Errno::NOENT)?,
            );
            return Err(Errno::ACCESS);
        }
        if installed.is_none() {
            if let Some(code) = self.compile_file(view, path)? {
                return Ok((code, None));
            }
            // A program that has the user's `PATH` can meet a native command before that of the run.
            let is_on_path =
                path.parent().is_some_and(|parent| search_path().contains(&parent.into()));
            let name = last_name(path).to_string_lossy();
            installed =
                Name::new(&*name).ok().filter(|_| is_on_path).and_then(|name| self.find(&name));
            if installed.is_none() && self.counts_as_absent(view, &name) {
                return Err(Errno::NOENT);
            } else if installed.is_none() {
                view.refuse_command(Notice::Native(name.into()));
            }
        }
        let program =
            installed.filter(|program| !self.profile.refuses(program)).ok_or(Errno::ACCESS)?;
        Ok((self.machine_code(&program)?, Some(program)))
    }

    /// Prepares the program at an absolute path. Fails with [`Errno::NOEXEC`] for a script.
    pub(crate) fn load(
        &self,
        parent: &View,
        path: &Path,
        directory: &Path,
        args: &[OsString],
        mut env: Vec<OsString>,
    ) -> Result<Loaded> {
        let (code, installed) = self.code_at(parent, path)?;
        let mut args = if args.is_empty() { vec![path.into()] } else { args.to_vec() };
        let mut view = parent.for_child(directory, &args, |name| {
            env.iter().any(|entry| sets_variable(entry, name))
        })?;
        if installed
            .iter()
            .flat_map(|program| &program.access)
            .any(|permission| permission.is_current_directory())
        {
            view.expect_absolute_paths();
        } else {
            env.retain(|entry| !sets_variable(entry, "PWD"));
        }
        let mut grants = Grants { memory: self.memory, ..Grants::default() };
        if let Some(program @ Installed { wrapper: Some(wrapper), .. }) = &installed {
            let open = || self.profile.archive(program);
            grants.mounts =
                crate::mounts(&self.cache, wrapper, &program.nar, open).or(Err(Errno::IO))?;
            grants.mounts.iter().for_each(|mount| view.mount(mount));
            args.splice(1..1, wrapper.args.iter().map(Into::into));
            for (name, value) in &wrapper.env {
                env.retain(|entry| !sets_variable(entry, name) || !self.is_preset(entry));
                if !env.iter().any(|entry| sets_variable(entry, name)) {
                    env.push(format!("{name}={value}").into());
                }
            }
        }
        grants.args = args.iter().map(|arg| arg.to_string_lossy().into()).collect();
        let pairs = env.iter().filter_map(|entry| entry.to_str()?.split_once('='));
        grants.env = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        grants.view = Some(view.into());
        Ok(Loaded { code, grants, args, env, installed })
    }

    /// Returns `true` for a variable from the wrapper of an ancestor, which can name its mounts.
    fn is_preset(&self, entry: &OsString) -> bool {
        let lineage = self.lineage();
        let mut presets =
            lineage.iter().flat_map(|program| &program.wrapper).flat_map(|wrapper| &wrapper.env);
        presets.any(|(name, value)| *entry == *format!("{name}={value}"))
    }

    fn machine_code(&self, program: &Installed) -> Result<PathBuf> {
        let compile = || compile(self.profile.code(&self.cache, program, |_| ()));
        self.profile.cached_code(&self.cache, program).map_or_else(compile, Ok)
    }

    /// Returns the machine code for an executable module among the files that a program can read, or
    /// `None` for a native program.
    fn compile_file(&self, view: &View, path: &Path) -> Result<Option<PathBuf>> {
        let Target::File { path: real, .. } = view.look_up(None, path, true, Use::Read)? else {
            return Err(Errno::ACCESS);
        };
        fs::access(&real, Access::EXEC_OK)?;
        let file =
            into_file(open_exactly(&real, OFlags::RDONLY | OFlags::NONBLOCK, Mode::empty())?)?;
        let mut bytes = Vec::new();
        (&file).take(256).read_to_end(&mut bytes).or(Err(Errno::ACCESS))?;
        if !is_module(&bytes) {
            return if bytes.contains(&0) { Ok(None) } else { Err(Errno::NOEXEC) };
        }
        file.take(MODULE_BYTES_MAX).read_to_end(&mut bytes).or(Err(Errno::IO))?;
        let modules = Modules::new(&self.cache, &self.profile.executable);
        let limits = Limits { memory: self.memory, ..Limits::default() };
        let compiling = modules.compiled(&bytes, limits.process_memory(), limits.code(), |_| ());
        modules.cached(&Modules::hash(&bytes)).map_or_else(|| compile(compiling), Ok).map(Some)
    }

    /// Notes that this process now runs a loaded program.
    pub(crate) fn enter(&self, loaded: &mut Loaded) {
        let mut lineage = self.lineage();
        if let Some(program) = loaded.installed.take() {
            lineage.retain(|ancestor| ancestor.nar != program.nar);
            lineage.insert(0, program);
        }
        if let Some(view) = &loaded.grants.view {
            for (name, value) in view.take_first_variables(&loaded.args) {
                loaded.env.push(format!("{name}={value}").into());
                loaded.grants.env.push((name, value));
            }
        }
    }

    /// Ends this process if it is a child, which has no caller.
    pub(crate) fn finish(
        &self,
        command: &str,
        view: &View,
        ended: std::result::Result<i32, RunError>,
    ) -> std::result::Result<i32, RunError> {
        if view.unit.is_first() {
            return ended;
        }
        view.leave();
        let code = (self.report)(command, ended.map(|code| view.exit_code(code)));
        platform::children::exit(code)
    }
}

fn is_module(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\0asm")
}

/// Returns `true` if `entry` has the form `NAME=VALUE` for this name.
fn sets_variable(entry: &OsString, name: &str) -> bool {
    entry.as_encoded_bytes().split(|byte| *byte == b'=').next() == Some(name.as_bytes())
}

/// Runs a compilation. No thread of it remains.
fn compile<E>(compiling: impl Future<Output = std::result::Result<PathBuf, E>>) -> Result<PathBuf> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.or(Err(Errno::NOMEM))?.block_on(async {
        let mut compiling = std::pin::pin!(compiling);
        // The program has taken `SIGCHLD`, through which Tokio may learn that the compiler has ended.
        loop {
            if let Ok(code) = tokio::time::timeout(COMPILATION_POLL_INTERVAL, &mut compiling).await
            {
                return code.or(Err(Errno::NOTSUP));
            }
        }
    })
}

/// Returns `true` if a notice is about a native command, and the user lets the run do without it.
fn is_waived(view: &View, notice: &Notice) -> bool {
    matches!(notice, Notice::Native(command) if view.obtain_absence(command))
}
