//! A simulated machine for `assize demo`, with its own store. Its commands run as real
//! processes.

use std::{
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    time::{Duration, Instant},
};

use node::key::{KeyFile, Keys};
use protocol::{
    id::{ActionId, IdError, NarHash},
    key::AttesterKey,
};
use report::exit::{CliError, Code};
use serde_json::Value;
use store::Store;

/// Keeps the demonstration off the real network.
const SETTINGS: &str = "{ network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }\n";

/// Maximum time for which the demonstration waits for a node.
const WAIT_MAX: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A running node, which stops when it is dropped.
pub(super) struct Node(Child);

pub(super) struct Machine {
    pub(super) name: &'static str,
    home: PathBuf,
    project: PathBuf,
}

impl Machine {
    /// Creates a machine with a store in `dir`.
    pub(super) fn new(name: &'static str, dir: &Path) -> Result<Self, CliError> {
        let home = dir.join(name);
        std::fs::create_dir_all(&home)?;
        std::fs::write(home.join("config.jsonnet"), SETTINGS)?;
        Ok(Self { name, home, project: dir.join("project") })
    }

    fn command(&self, args: &[&str]) -> Command {
        // Run this executable, wherever it is installed.
        let mut command = Command::new(std::env::current_exe().unwrap_or_else(|_| "assize".into()));
        command.arg("--home").arg(&self.home).args(args).current_dir(&self.project);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .env("ASSIZE_CACHE", self.home.with_file_name("cache"))
            .env("XDG_CONFIG_HOME", &self.home)
            .env("NO_COLOR", "1");
        command
    }

    /// Runs a command and returns its output, even if the command fails.
    pub(super) fn run(&self, args: &[&str]) -> Result<Output, CliError> {
        Ok(self.command(args).output()?)
    }

    /// Runs a command that must succeed, and returns its output.
    pub(super) fn ok(&self, args: &[&str]) -> Result<String, CliError> {
        let output = self.run(args)?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
        if output.status.success() {
            return Ok(text(&output.stdout));
        }
        let mut error = CliError::new(
            Code::Failed,
            format!("{}$ assize {}: {}", self.name, args.join(" "), output.status),
        );
        for line in text(&output.stderr).lines() {
            error = error.detail(line);
        }
        Err(error)
    }

    /// Runs a command that must succeed, and returns the data of its JSON.
    pub(super) fn json(&self, args: &[&str]) -> Result<Value, CliError> {
        let printed = self.ok(&[&["--json"], args].concat())?;
        Ok(serde_json::from_str::<Value>(&printed).unwrap_or_default()["data"].clone())
    }

    /// Starts the node as a child, so that it also ends if the terminal is closed.
    pub(super) fn spawn_node(&self) -> Result<Node, CliError> {
        let mut command = self.command(&["node", "run", "--no-dashboard"]);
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

    /// Builds a package and measures how long it takes.
    pub(super) fn build(&self, package: &str) -> Result<Built, CliError> {
        let begun = Instant::now();
        let built = self.json(&["build", "--share", "--no-substitute", package])?;
        let text = |field: &str| built[0][field].as_str().unwrap_or_default();
        let failed = |error: IdError| CliError::from_error(Code::Failed, &error);
        let action = text("action").parse().map_err(failed)?;
        Ok(Built { action, nar: text("nar").parse().map_err(failed)?, took: begun.elapsed() })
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
