//! A simulated machine for `assize demo`, with its own store and node. Its commands run as real
//! processes.

use std::{
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::mpsc,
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

/// Timeout for each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// A simulated machine. Dropping it stops its node.
pub(super) struct Machine {
    pub(super) name: &'static str,
    home: PathBuf,
    project: PathBuf,
    node: Option<Child>,
    pub(super) address: String,
}

impl Machine {
    /// Creates a machine with a store in `dir`.
    pub(super) fn new(name: &'static str, dir: &Path, config: &str) -> Result<Self, CliError> {
        let home = dir.join(name);
        std::fs::create_dir_all(&home)?;
        std::fs::write(home.join("config.jsonnet"), config)?;
        Ok(Self { name, home, project: dir.join("project"), node: None, address: String::new() })
    }

    /// Starts the node, which exits when this process does.
    pub(super) fn start(&mut self) -> Result<(), CliError> {
        let mut command =
            self.command(&["--json", "node", "run", "--dies-with-parent", "--no-mdns"]);
        command.args(["--listen", "/ip4/127.0.0.1/tcp/0"]).stdout(Stdio::null());
        let mut node = command.spawn()?;
        let lines = node.stderr.take().map(|log| BufReader::new(log).lines());
        self.node = Some(node);
        let (to, listening) = mpsc::sync_channel(1);
        std::thread::spawn(move || {
            // Keep reading the log, so that the node does not block on a full pipe. Only the first
            // address is used.
            let lines = lines.into_iter().flatten().map_while(Result::ok);
            lines
                .filter_map(|line| listening_address(&line))
                .for_each(|address| _ = to.try_send(address));
        });
        let silent = |_| {
            CliError::new(
                Code::Unreachable,
                format!("the node of {} did not start in time", self.name),
            )
        };
        self.address = listening.recv_timeout(STEP_TIMEOUT).map_err(silent)?;
        Ok(())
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

    /// Builds a package and measures how long it takes.
    pub(super) fn build(&self, package: &str) -> Result<Built, CliError> {
        let begun = Instant::now();
        let response: Value = serde_json::from_str(&self.ok(&[
            "--json",
            "build",
            "--share",
            "--no-substitute",
            package,
        ])?)
        .unwrap_or_default();
        let text = |field: &str| response["data"][0][field].as_str().unwrap_or_default();
        let failed = |e: IdError| CliError::from_error(Code::Failed, &e);
        let action = text("action").parse().map_err(failed)?;
        Ok(Built { action, nar: text("nar").parse().map_err(failed)?, took: begun.elapsed() })
    }

    /// Repeats a command until its output contains `what`. Returns that output.
    pub(super) fn run_until(&self, args: &[&str], what: &str) -> Result<String, CliError> {
        let end = Instant::now() + STEP_TIMEOUT;
        loop {
            let output = self.run(args)?;
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            if text.contains(what) {
                return Ok(text);
            }
            if Instant::now() > end {
                let what = format!(
                    "{}$ assize {}: the output does not contain `{what}`",
                    self.name,
                    args.join(" ")
                );
                return Err(CliError::new(Code::Failed, what).detail(text));
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    pub(super) fn secret(&self) -> Result<KeyFile, CliError> {
        Ok(Keys::new(&self.home).load_or_create()?.0)
    }

    pub(super) fn key(&self) -> Result<AttesterKey, CliError> {
        Ok(self.secret()?.attester())
    }

    /// Opens the store through the running node.
    pub(super) fn store(&self) -> Result<Store, CliError> {
        Store::open(&self.home, |_| true).map_err(|e| CliError::from_error(Code::Failed, &e))
    }
}

/// The result of a build.
pub(super) struct Built {
    pub(super) action: ActionId,
    pub(super) nar: NarHash,
    pub(super) took: Duration,
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Some(mut node) = self.node.take() {
            // The store is deleted as well, so the node need not shut down cleanly.
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// Extracts the node's listening address from a log line, if present.
fn listening_address(line: &str) -> Option<String> {
    let line: Value = serde_json::from_str(line).ok()?;
    let address = line["data"]["address"].as_str().filter(|_| line["data"]["event"] == "listening");
    address.map(str::to_owned)
}
