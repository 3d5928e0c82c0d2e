//! An interactive shell among the files of a build.
//!
//! ```text
//! Session ── Input ──▶ worker: the steps, and then BusyBox's shell with `commands.sh`
//!         ◀── Event ──
//! ```
//!
//! The worker is confined like that of a build. It packs no outputs, so nothing can be stored or
//! signed.

mod console;
mod files;
pub mod messages;
pub mod steps;
pub mod worker;

use std::{
    io::BufReader,
    process::{Child, ChildStdin, ChildStdout, Stdio},
    sync::{Arc, Mutex, PoisonError},
};

use platform::process;
use protocol::{action::BuildAction, id::NarHash};
use store::Store;

use self::messages::{Event, Input, ShellJob};
use crate::{BuildError, Builder, Limits, Progress, io, limits::TimeLeft};

/// The build in which a shell opens.
pub struct Opening {
    pub name: String,
    pub build: BuildAction,
    /// The output of `packages.sh.inputs.shell`.
    pub shell: NarHash,
    /// The number of steps that run first, unless one fails.
    pub steps: usize,
    pub limits: Limits,
}

/// A running worker, which ends when this is dropped.
pub struct Session {
    worker: Child,
    events: Mutex<BufReader<ChildStdout>>,
    keyboard: Keyboard,
    _scratch: tempfile::TempDir,
    /// The scratch directory is safe only while the store is open.
    _store: Arc<Store>,
}

/// The way to the worker, for any thread.
#[derive(Clone)]
pub struct Keyboard(Arc<Mutex<ChildStdin>>);

impl Keyboard {
    /// A failure means that the worker has ended, which the next event shows.
    pub fn send(&self, input: &Input) {
        let _ = messages::send(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner), input);
    }
}

impl Session {
    /// Starts the worker. It ends with the calling thread. All inputs must be in the store.
    pub async fn open(
        builder: &Builder,
        opening: Opening,
        progress: &(dyn Fn(Progress<'_>) + Send + Sync),
    ) -> Result<Self, BuildError> {
        let Opening { name, build, shell, steps, limits } = opening;
        let scratch = builder.scratch()?;
        let mut time_left = TimeLeft::new(limits.seconds);
        let job = builder.job(&build, limits, scratch.path(), &mut time_left, progress).await?;
        let mut with_shell = build;
        with_shell.inputs.insert(steps::shell_input(), shell);
        with_shell.recipe.steps.push(steps::script(""));
        let modules = builder.compile(&with_shell, limits, &mut time_left, progress).await?;
        let job = ShellJob { job, name, shell: builder.store.nar_path(&shell), modules, steps };

        let mut command = process::worker(&builder.executable, "shell");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        // Ctrl-C must stop a command, and not the worker that has the files.
        let mut worker =
            process::spawn_apart(&mut command).map_err(io("start a worker process"))?;
        let mut input = worker.stdin.take().expect("stdin is piped");
        let events = BufReader::new(worker.stdout.take().expect("stdout is piped")).into();
        let sent = messages::send(&mut input, &job);
        let session = Self {
            worker,
            events,
            keyboard: Keyboard(Arc::new(input.into())),
            _scratch: scratch,
            _store: builder.store.clone(),
        };
        sent.map(|()| session).map_err(io("start a worker process"))
    }

    pub fn keyboard(&self) -> &Keyboard {
        &self.keyboard
    }

    /// Waits for the worker. It runs foreign code, so all that it sends is untrusted.
    pub fn next_event(&self) -> std::io::Result<Event> {
        let mut events = self.events.lock().unwrap_or_else(PoisonError::into_inner);
        messages::receive(&mut *events)?
            .ok_or_else(|| std::io::Error::other("the shell's worker process has ended"))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = process::kill_tree(&mut self.worker);
    }
}
