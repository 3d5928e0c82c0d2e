//! `assize node start`: starts a node in the background.

use std::{
    fs::File,
    io::Write as _,
    path::Path,
    process::{Command, ExitCode, Stdio},
    time::{Duration, Instant},
};

use node::{
    control::{ControlError, NodeClient},
    driver::NodeStatus,
};
use platform::process;
use report::{
    exit::{CliError, Code, UNLOCK_HINT},
    output,
};

use super::Run;
use crate::context::Context;

/// Startup timeout for a node, which may have to rebuild its index.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum time to wait for a new node to report a listening address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(30);

impl Run {
    /// Starts the node in another process, and waits until it responds.
    pub(super) fn start(self, context: &Context) -> Result<ExitCode, CliError> {
        let call = context.call();
        if let Some(status) = running_status(context)? {
            context.tell(&format!("{} is already running", status.node));
            if context.json {
                output::json("status", &status)?;
            }
            return Ok(ExitCode::SUCCESS);
        }
        let log = self.log.clone().unwrap_or_else(|| context.machine.home().join("node.log"));
        context.machine.create_home()?;
        let mut roles = node::daemon::Roles::read(&call)?;
        self.check_duties(context)?;
        let is_first = !context.machine.keys().has_node();
        // The log file also receives anything that the process prints before it opens the log, or
        // when it crashes.
        let log_file = File::options().append(true).create(true).open(&log)?;
        let before = log_file.metadata()?.len();
        let mut command = self.command(context, &log)?;
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log_file);
        let mut process = process::spawn_apart(&mut command)?;
        let begun = Instant::now();
        let node = loop {
            match NodeClient::connect(context.machine.home()) {
                Ok(node) => break node,
                Err(_) if begun.elapsed() < START_TIMEOUT => {
                    std::thread::sleep(Duration::from_millis(20))
                }
                Err(error) => return Err(error.into()),
            }
            if process.try_wait()?.is_some() && NodeClient::connect(context.machine.home()).is_err()
            {
                return Err(start_error(&log, before));
            }
        };
        let listens =
            self.network_config(context.machine.config()?.network)?.listen != Some(Vec::new());
        let status = call.block_on(first_status(&node, listens))??;
        if context.json {
            output::json("status", &status)?;
            return Ok(ExitCode::SUCCESS);
        }
        status
            .addresses
            .iter()
            .try_for_each(|address| output::say(&output::plain(&address.to_string())))?;
        if let Some(roles) = &mut roles {
            roles.mirror = self.push.or(roles.mirror.take());
            report::roles::describe(roles).iter().for_each(|line| context.tell(line));
            context.tell(&format!("uploads    {}", report::network::shared(&context.machine)?));
        } else if is_first {
            context.tell(&format!(
                "other nodes can see {}",
                report::network::shared(&context.machine)?
            ));
        }
        context.tell(&format!(
            "the node is running, with its log in `{}`; run `assize node stop` to stop it",
            log.display()
        ));
        Ok(ExitCode::SUCCESS)
    }

    /// Names the duties that end with this start, and fails if the node could not fulfil the others.
    fn check_duties(&self, context: &Context) -> Result<(), CliError> {
        let duties = self.duties(context)?;
        for warning in super::ended_duties(context, &duties) {
            context.tell(&output::plain(&format!("warning: {warning}")));
        }

        // A background process cannot prompt for a passphrase.
        if duties.watch
            && !crate::passphrase::has_passphrase_file()
            && !context.machine.key()?.is_available()
        {
            return Err(CliError::new(
                Code::Key,
                "the node cannot sign, because the key is locked",
            )
            .hint(UNLOCK_HINT));
        }
        Ok(())
    }

    /// Returns the command that runs a node with these options.
    fn command(&self, context: &Context, log: &Path) -> Result<Command, CliError> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--home").arg(context.machine.home()).args(["node", "run", "--log"]).arg(log);
        command.args(self.listen.iter().flat_map(|address| ["--listen", address]));
        command.args(self.peer.iter().flat_map(|address| ["--peer", address]));
        command.args(self.no_mdns.then_some("--no-mdns"));
        command.args(self.watch.then_some("--watch"));
        command.args(self.no_dashboard.then_some("--no-dashboard"));
        for (flag, path) in [("--site", &self.site), ("--push", &self.push)] {
            if let Some(path) = path {
                command.arg(flag).arg(path);
            }
        }
        for (flag, address) in
            [("--dashboard", self.dashboard), ("--metrics", self.metrics), ("--http", self.http)]
        {
            if let Some(address) = address {
                command.arg(flag).arg(address.to_string());
            }
        }
        Ok(command)
    }
}

/// Returns the status of a new node. If the node `listens`, waits for its addresses.
async fn first_status(node: &NodeClient, listens: bool) -> Result<NodeStatus, ControlError> {
    let begun = Instant::now();
    let mut known = 0;
    loop {
        let status = node.status().await?;
        // The system reports its interfaces one by one.
        let is_complete = known > 0 && known == status.addresses.len();
        if !listens || is_complete || begun.elapsed() > ADDRESS_TIMEOUT {
            return Ok(status);
        }
        known = status.addresses.len();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns `None` if no node is running. One that has just been killed can accept a last connection.
fn running_status(context: &Context) -> Result<Option<NodeStatus>, CliError> {
    let home = context.machine.home();
    let Ok(node) = NodeClient::connect(home) else { return Ok(None) };
    match context.call().block_on(node.status())? {
        Err(_) if NodeClient::connect(home).is_err() => Ok(None),
        status => Ok(Some(status?)),
    }
}

/// Returns the error that made a node exit during startup. `before` is the length of the log before
/// the node was started.
fn start_error(log: &Path, before: u64) -> CliError {
    let error = CliError::new(Code::Failed, "the node failed to start");
    let words = std::fs::read(log).unwrap_or_default();
    let words = words.get(usize::try_from(before).unwrap_or(0)..).unwrap_or_default();
    if words.ends_with(b"\n") {
        let error = String::from_utf8_lossy(words).lines().fold(error, CliError::detail);
        return error.hint(format!("see the log in `{}`", log.display()));
    }
    // The node could not write its error to the log. Find out why.
    let written = File::options().append(true).open(log).and_then(|mut log| log.write_all(b"\n"));
    let cause = written.err();
    error
        .caused_by(cause.as_ref().map(|cause| cause as _))
        .hint("run `assize node run` to see the error")
}
