//! A simulated machine for `assize demo`, with its own store. Its commands run as real
//! processes.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::mpsc::{self, RecvTimeoutError},
    time::{Duration, Instant},
};

use node::{
    attest,
    control::NodeClient,
    key::{KeyFile, Keys},
};
use protocol::{
    id::{ActionId, IdError, NarHash},
    key::AttesterKey,
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body},
};
use report::{
    exit::{CliError, Code},
    output::{self, Style},
};
use serde_json::{Value, json};
use store::Store;

use crate::commands::node::tasks::is_failed_build;

/// Maximum time for which the demonstration waits for a node.
const WAIT_MAX: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Interval between two lines about a build that takes long.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

const LOG: &str = "node.log";

/// A running node, which stops when it is dropped.
pub(super) struct Node(Child);

pub(super) struct Machine {
    pub(super) name: &'static str,
    home: PathBuf,
    project: PathBuf,
    cache: PathBuf,
}

/// The result of a command.
pub(super) struct Ran {
    pub(super) status: ExitStatus,
    pub(super) out: String,
    err: String,
}

impl Ran {
    pub(super) fn text(self) -> String {
        self.err + &self.out
    }
}

impl Machine {
    /// Creates a machine whose store is beside `project`.
    pub(super) fn new(name: &'static str, project: &Path, cache: &Path) -> Result<Self, CliError> {
        let home = project.with_file_name(name);
        fs::create_dir_all(&home)?;

        let machine = Self { name, home, project: project.into(), cache: cache.into() };
        machine.configure(json!({}))?;
        Ok(machine)
    }

    /// Writes the store's own settings, which replace those of the user.
    pub(super) fn configure(&self, mut settings: Value) -> Result<(), CliError> {
        // The demonstration stays off the real network.
        settings["network"] = json!({ "listen": ["/ip4/127.0.0.1/tcp/0"], "mdns": false });
        Ok(fs::write(self.home.join("config.jsonnet"), format!("{settings:#}\n"))?)
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.project).stdin(Stdio::null());
        command.env("ASSIZE_CACHE", &self.cache).env("NO_COLOR", "1");
        command
    }

    fn assize(&self, args: &[&str]) -> Result<Command, CliError> {
        let mut command = self.command(&std::env::current_exe()?);
        command.arg("--home").arg(&self.home).args(args);
        Ok(command)
    }

    /// Runs a command and returns its output, even if the command fails.
    pub(super) fn run(&self, args: &[&str]) -> Result<Ran, CliError> {
        finish(&mut self.assize(args)?)
    }

    /// Runs an installed program.
    pub(super) fn launch(&self, program: &str, args: &[&str]) -> Result<Ran, CliError> {
        finish(self.command(&self.home.join("bin").join(program)).args(args))
    }

    /// Runs a command that must succeed, and returns its output.
    pub(super) fn ok(&self, args: &[&str]) -> Result<Ran, CliError> {
        let ran = self.run(args)?;
        if ran.status.success() {
            return Ok(ran);
        }

        let message = format!("{}$ assize {}: {}", self.name, args.join(" "), ran.status);
        Err(ran.err.lines().fold(CliError::new(Code::Failed, message), CliError::detail))
    }

    /// Runs a command that must succeed, and returns the data of its JSON.
    pub(super) fn json(&self, args: &[&str]) -> Result<Value, CliError> {
        let printed = self.ok(&[&["--json"], args].concat())?.out;
        Ok(serde_json::from_str::<Value>(&printed).unwrap_or_default()["data"].clone())
    }

    /// Starts the node as a child, so that it also ends if the terminal is closed.
    pub(super) fn spawn_node(&self) -> Result<Node, CliError> {
        let mut command = self.assize(&["--json", "node", "run", "--no-dashboard", "--log"])?;
        command.arg(self.home.join(LOG));
        Ok(Node(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?))
    }

    /// Waits until the node has done what `task` describes.
    pub(super) fn wait(
        &self,
        task: &str,
        is_done: impl Fn() -> Result<bool, CliError>,
    ) -> Result<(), CliError> {
        let begun = Instant::now();
        while !is_done()? {
            if begun.elapsed() > WAIT_MAX {
                return Err(CliError::new(
                    Code::Failed,
                    format!("the node of {} does not {task}", self.name),
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Waits until the node has built the group's package by itself, however long that takes.
    pub(super) fn wait_for_build(&self) -> Result<(), CliError> {
        loop {
            let log = fs::read(self.home.join(LOG))?;
            for line in String::from_utf8_lossy(&log).lines() {
                let data = &serde_json::from_str::<Value>(line).unwrap_or_default()["data"];
                if data["event"] == "built" {
                    return Ok(());
                }
                if let Some(message) = data["message"].as_str()
                    && is_failed_build(message)
                {
                    return Err(CliError::new(
                        Code::Failed,
                        format!("the node of {} has failed", self.name),
                    )
                    .detail(message));
                }
            }

            // This fails if the node has died.
            NodeClient::connect(&self.home)?;
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Does some work, and meanwhile says what this machine is building.
    pub(super) fn with_progress<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let (working, ended) = mpsc::channel::<()>();

        std::thread::scope(|scope| {
            // Dropping the sender ends the thread.
            let _working = working;
            scope.spawn(move || {
                while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let running = node::running::list(&self.home).unwrap_or_default();
                    let names = output::list(running.iter().map(|build| &build.name));
                    let task = if names.is_empty() {
                        "reading the recipe".into()
                    } else {
                        format!("working on {names}")
                    };
                    let line = format!(
                        "  {:<6} {task} ({})",
                        self.name,
                        output::duration(begun.elapsed())
                    );
                    output::print_error(&Style::Dim.paint(&output::plain(&line)));
                }
            });
            work()
        })
    }

    pub(super) fn build(&self, package: &str) -> Result<Built, CliError> {
        self.with_progress(|| self.obtain(&["build", "--share", "--no-substitute", package]))
    }

    pub(super) fn fetch(&self, package: &str) -> Result<Built, CliError> {
        self.obtain(&["fetch", package])
    }

    /// Runs a command that prints an output, and measures how long it takes.
    fn obtain(&self, args: &[&str]) -> Result<Built, CliError> {
        let begun = Instant::now();
        let built = self.json(args)?;
        let text = |field: &str| built[0][field].as_str().unwrap_or_default();
        let failed = |error: IdError| CliError::from_error(Code::Failed, &error);
        let action = text("action").parse().map_err(failed)?;
        Ok(Built { action, nar: text("nar").parse().map_err(failed)?, took: begun.elapsed() })
    }

    /// Creates an attestation without an execution proof.
    pub(super) fn attestation(
        &self,
        action: ActionId,
        nar: NarHash,
    ) -> Result<Attestation, CliError> {
        let size = self.store()?.open_nar(&nar)?.size();
        let outputs = Outputs::from([(Name::out(), Output { nar, size })]);
        Ok(Attestation { action, outputs, execution_proof: None, platform: attest::platform() })
    }

    /// Signs that an action gives an archive of this store, without executing the action.
    pub(super) fn sign_falsely(&self, action: ActionId, nar: NarHash) -> Result<(), CliError> {
        let lie = Body::Built(self.attestation(action, nar)?);
        self.store()?.append_signed(&self.secret()?, attest::now(), [lie])?;
        Ok(())
    }

    pub(super) fn secret(&self) -> Result<KeyFile, CliError> {
        let (key, _) = Keys::new(&self.home).load_or_create()?;
        Ok(key)
    }

    pub(super) fn key(&self) -> Result<AttesterKey, CliError> {
        Ok(self.secret()?.attester())
    }

    pub(super) fn store(&self) -> Result<Store, CliError> {
        Store::open(&self.home, |_| true)
            .map_err(|error| CliError::from_error(Code::Failed, &error))
    }
}

fn finish(command: &mut Command) -> Result<Ran, CliError> {
    let output = command.output()?;
    let [out, err] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into());
    Ok(Ran { status: output.status, out, err })
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The result of a build.
pub(super) struct Built {
    pub(super) action: ActionId,
    pub(super) nar: NarHash,
    pub(super) took: Duration,
}
