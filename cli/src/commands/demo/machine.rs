//! A simulated machine for `assize demo`, with its own store. Its commands run as real
//! processes.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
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
        std::fs::write(home.join("config.jsonnet"), "{}\n")?;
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
            .env("no_proxy", "127.0.0.1")
            .env("NO_PROXY", "127.0.0.1")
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

    /// Updates this machine's mirror, and returns the link to the group.
    pub(super) fn push(&self) -> Result<String, CliError> {
        let printed = self.ok(&["--json", "push", &format!("../mirrors/{}", self.name)])?;
        let response: Value = serde_json::from_str(&printed).unwrap_or_default();
        Ok(response["data"]["link"].as_str().unwrap_or_default().into())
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

    pub(super) fn secret(&self) -> Result<KeyFile, CliError> {
        Ok(Keys::new(&self.home).load_or_create()?.0)
    }

    pub(super) fn key(&self) -> Result<AttesterKey, CliError> {
        Ok(self.secret()?.attester())
    }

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
