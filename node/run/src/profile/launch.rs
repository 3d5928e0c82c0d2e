//! Prepares to launch an installed program without evaluating Jsonnet or opening the store.

use std::{
    env,
    ffi::OsString,
    fs,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use access::{Meaning, Permission, expand};
use exec::{Limits, ModuleError, Modules, Tier};
use local::cache::Cache;
use platform::paths::{NOWHERE, Real as _, from_program, is_local, respell_argument, to_program};
use protocol::id::NarHash;
use store::{Archive, roots};

use super::{Installed, Profile, commands::Commands, variables};
use crate::{
    Ambiguous, Event, Grants, Rule, RunError, View, program,
    script::Script,
    signals::Signals,
    unit::Fact,
    view::{
        INCOMPLETE,
        notices::{Effect, Notice},
        questions::Asker,
    },
};

/// The reason why an installed program cannot start.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    #[error("its archive {0} is missing or corrupted")]
    Archive(NarHash),
    #[error("cannot find the current directory")]
    Directory(#[source] io::Error),
    #[error("cannot unpack its files")]
    Unpack(#[source] io::Error),
    #[error(transparent)]
    Module(#[from] ModuleError),
    #[error(transparent)]
    Ambiguous(#[from] Ambiguous),
}

/// One run of an installed program.
#[derive(Debug)]
pub struct Launch {
    pub view: Arc<View>,
    /// The variables that are set and that the program's script reads, but that it does not get.
    pub withheld: Vec<String>,
    grants: Grants,
    args: Vec<OsString>,
    commands: Option<Arc<Commands>>,
}

impl Launch {
    /// Lets the program start others. This process must run no other threads, because it will fork.
    #[doc(hidden)]
    pub fn allow(&mut self, commands: Commands) {
        self.commands = Some(commands.into());
    }

    /// Like [`crate::run`], but the program also gets the signals of this process, and can die of one.
    /// The exit code 0 becomes 74 if a refusal may have cost data.
    pub async fn run(
        self,
        compiled: &Path,
        on_event: impl Fn(Event) + Send + Sync + 'static,
    ) -> Result<i32, RunError> {
        let signals = Arc::new(Signals::default());
        signals.watch(self.view.clone()).map_err(|error| RunError::Start(error.to_string()))?;
        let ended = crate::run_with(
            compiled,
            self.grants,
            self.args,
            signals.clone(),
            self.commands,
            Box::new(on_event),
        )
        .await;
        let view = self.view;
        let is_stopped = view.unit.holds(Fact::Stopped);
        let leaves_others = !is_stopped && !view.unit.wait_for_others();
        signals.claim_end();
        if leaves_others {
            view.unit.establish(Fact::Loss);
            view.tell_with_effect(Notice::Leftovers, Effect::Loss);
        }
        view.unit.leave();
        if ended.is_ok() {
            view.finish();
        }
        view.leave();
        signals.release_end();
        ended.map(|code| if is_stopped { INCOMPLETE } else { view.exit_code(code) })
    }
}

impl Profile {
    /// Like [`Profile::code`], but never compiles.
    pub fn cached_code(&self, cache: &Cache, program: &Installed) -> Option<PathBuf> {
        Modules::new(cache, &self.executable).cached(&program.module)
    }

    /// Returns the path to a program's machine code. Recompiles the program if the code is missing
    /// or was built by a different engine version. `compiling` receives the progress as a
    /// percentage.
    pub async fn code(
        &self,
        cache: &Cache,
        program: &Installed,
        compiling: impl FnMut(u8),
    ) -> Result<PathBuf, LaunchError> {
        let modules = Modules::new(cache, &self.executable);
        if let Some(code) = modules.cached(&program.module) {
            return Ok(code);
        }
        // Baseline code exists only if the configuration, which is not read here, has allowed it.
        let has_baseline =
            modules.path(&program.module, Tier::Baseline).is_ok_and(|path| path.exists());
        let modules = modules.with_baseline(has_baseline);
        let archive = self.archive(program).ok();
        let (wasm, _) = archive
            .as_ref()
            .and_then(|archive| program::resolve(archive, &program.path).ok())
            .filter(|(wasm, _)| Modules::hash(wasm) == program.module)
            .ok_or(LaunchError::Archive(program.nar))?;
        let limits = Limits { memory: program.memory, ..Limits::default() };
        Ok(modules.compiled(wasm, limits.process_memory(), limits.code(), compiling).await?)
    }

    pub(super) fn archive(&self, program: &Installed) -> io::Result<Archive> {
        Archive::open(&roots::archive_path(&self.home, &program.nar)).map_err(io::Error::other)
    }

    /// Returns the grants for a single run with the given arguments. The program cannot use the
    /// directories in `hidden`, even if it is started in one of them.
    pub fn grants(
        &self,
        cache: &Cache,
        program: &Installed,
        args: Vec<String>,
        hidden: &[PathBuf],
    ) -> Result<Grants, LaunchError> {
        let launch =
            self.launch(cache, program, args.into_iter().map(Into::into).collect(), hidden)?;
        match launch.view.ambiguous() {
            Some(ambiguous) => Err(ambiguous.into()),
            None => Ok(launch.grants),
        }
    }

    /// Like [`Profile::grants`], for arguments of any bytes.
    pub fn launch(
        &self,
        cache: &Cache,
        program: &Installed,
        args: Vec<OsString>,
        hidden: &[PathBuf],
    ) -> Result<Launch, LaunchError> {
        self.launch_asking(cache, program, args, hidden, None)
    }

    /// Like [`Profile::launch`]. The run lets `asker` decide on the files and variables that it lacks.
    #[doc(hidden)]
    pub fn launch_asking(
        &self,
        cache: &Cache,
        program: &Installed,
        mut args: Vec<OsString>,
        hidden: &[PathBuf],
        asker: Option<Box<dyn Asker>>,
    ) -> Result<Launch, LaunchError> {
        let current = current_directory()?;
        let user_home = env::home_dir().filter(|home| home.is_absolute());
        let mut view = View::new(
            &current,
            user_home.as_deref(),
            &[hidden, &[self.executable_link()]].concat(),
        );
        asker.into_iter().for_each(|asker| view.ask_with(asker));
        view.record_links_in(self.directory.join("links"));
        view.record_outputs_in(cache.clone(), program.module.to_string());
        let is_trusted = program.access.contains(&Permission::everything());
        let all = variables::from_environment();
        let preset =
            program.wrapper.as_ref().map(|wrapper| wrapper.env.clone()).unwrap_or_default();
        let mut chosen = variables::select(&all, &preset, &args, is_trusted);
        if is_trusted {
            view.add_everything();
        } else if let Some(directory) = view.add_temporary() {
            chosen.insert("TMPDIR".into(), to_program(&directory).to_string_lossy().into());
        }
        let mut grants = Grants { memory: program.memory, ..Grants::default() };
        for permission in &program.access {
            match permission.meaning() {
                Meaning::Read(path) => grant(&mut view, path, false, user_home.as_deref()),
                Meaning::Write(path) => grant(&mut view, path, true, user_home.as_deref()),
                Meaning::Settings(pattern) => view.add_settings(pattern),
                Meaning::Without(_) | Meaning::Everything => {}
                // The caller's own `PWD` may be missing, or out of date.
                Meaning::CurrentDirectory => {
                    chosen.insert("PWD".into(), to_program(&current).to_string_lossy().into());
                    view.expect_absolute_paths();
                }
                Meaning::Variable(name) => {
                    chosen.extend(all.get(name).map(|value| (name.into(), value.clone())))
                }
                Meaning::AllVariables => variables::add_rest(&mut chosen, &all, &preset),
                Meaning::Listen(address) => grants.network.push(Rule::Tcp(address)),
                Meaning::Connect(to) => grants.network.push(Rule::Connect(to.clone())),
            }
        }
        if chosen.contains_key("HOME") {
            view.show_home();
        }
        // Otherwise, the user's keys may be meant for another program of a pipeline.
        if io::stdin().is_terminal() {
            view.add_terminal();
        }
        view.add_any_arguments(&args);
        let withheld = all
            .into_keys()
            .filter(|name| !chosen.contains_key(name) && variables::can_be_granted(name));
        view.add_script(Script::new(&args, withheld.collect()));
        chosen.extend(view.take_first_variables(&args));
        let withheld = view.missed().variables.into_iter().collect();
        grants.env = chosen.into_iter().collect();
        args.iter_mut().skip(1).for_each(respell_argument);
        grants.args = args.iter().map(|arg| arg.to_string_lossy().into()).collect();
        if let Some(wrapper) = &program.wrapper {
            let mounts = crate::mounts(cache, wrapper, &program.nar, || self.archive(program));
            grants.mounts = mounts.map_err(LaunchError::Unpack)?;
            grants.mounts.iter().for_each(|mount| view.mount(mount));
            grants.apply(wrapper);
            let leading = grants.args[..=wrapper.args.len()].iter().map(Into::into);
            args = leading.chain(args.into_iter().skip(1)).collect();
        }
        let view = Arc::new(view);
        grants.view = Some(view.clone());
        Ok(Launch { view, withheld, grants, args, commands: None })
    }
}

/// Returns the real path of the directory in which a program starts.
fn current_directory() -> Result<PathBuf, LaunchError> {
    // A deleted directory has no path. A program that only filters its input must still start.
    let current = env::current_dir().unwrap_or_else(|_| Path::new(NOWHERE).join("deleted"));
    let current = current.real().unwrap_or(current);
    if !is_local(&current) {
        return Err(LaunchError::Directory(io::Error::other("programs cannot use network drives")));
    }
    Ok(current)
}

/// Grants the path of a permission.
fn grant(view: &mut View, path: &str, writable: bool, user_home: Option<&Path>) {
    // Another separator could hide a `..` from the checks of a permission.
    let plain =
        from_program(path.as_bytes()).filter(|parsed| to_program(parsed).as_os_str() == path);
    let Some(path) = plain.and_then(|plain| expand(plain.to_str()?, user_home)) else { return };
    if let Some(parent) = path.parent().filter(|_| writable) {
        // If this fails, the program gets an error when it uses the path.
        let _ = fs::create_dir_all(parent);
    }
    view.add_path(&path, writable);
}
