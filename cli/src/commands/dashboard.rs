//! `assize dashboard`: prints the address of the dashboard, and serves one if no node does.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    time::{Duration, Instant},
};

use node::control::NodeClient;
use node::sync::Depth;
use platform::{locks, process};
use report::{
    exit::{CliError, Code},
    output,
};
use web::dashboard::Dashboard;

use crate::context::Context;

/// Maximum time for a new process to write its address.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Print the address of the dashboard
///
/// The dashboard shows your programs, the group's packages, the builders and their disagreements in
/// a browser on this machine. Without a running node, a process in the background serves it, and
/// ends an hour after the last request. The address contains a secret token. Do not share it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize dashboard --stop"))]
pub(crate) struct DashboardCommand {
    /// End the process that serves the dashboard without a node
    #[arg(long)]
    stop: bool,

    /// Be that process
    #[arg(long, hide = true, conflicts_with = "stop")]
    serve: bool,
}

/// The files of a dashboard without a node. It runs for as long as the first has its address.
struct Files {
    address: PathBuf,
    /// The running process holds this lock, so the address of a killed one is not used.
    lock: PathBuf,
}

impl DashboardCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let home = context.machine.home();
        let files = Files::new(home);
        if self.serve {
            return serve(context, &files).map(|()| ExitCode::SUCCESS);
        }
        if self.stop {
            let was_running = files.is_running();
            files.stop()?;
            context.tell(if was_running {
                "stopped"
            } else {
                "there is nothing to stop; a node's dashboard ends with the node"
            });
            return Ok(ExitCode::SUCCESS);
        }
        let url = match NodeClient::connect(home) {
            Ok(node) => address_of_node(context, node)?,
            Err(_) => start(context, &files)?,
        };
        match context.json {
            true => output::json("dashboard", &serde_json::json!({ "url": url }))?,
            false => output::say(&url)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns `true` if a dashboard runs without a node. It has the store open while it is in use.
pub(super) fn may_hold_store(home: &Path) -> bool {
    Files::new(home).is_running()
}

impl Files {
    fn new(home: &Path) -> Self {
        Self { address: home.join("dashboard.url"), lock: home.join("dashboard.lock") }
    }

    fn is_running(&self) -> bool {
        locks::try_hold(&self.lock).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    fn address(&self) -> Option<String> {
        fs::read_to_string(&self.address).ok()
    }

    /// Returns once the process has ended.
    fn stop(&self) -> io::Result<()> {
        if self.address.exists() {
            fs::remove_file(&self.address)?;
        }
        if self.is_running() {
            locks::hold(&self.lock)?;
        }
        Ok(())
    }
}

fn address_of_node(context: &Context, node: NodeClient) -> Result<String, CliError> {
    context.call().block_on(async move { node.dashboard().await })??.ok_or_else(|| {
        CliError::new(Code::NotFound, "the running node has no dashboard")
            .hint("run `assize node stop`, then `assize node start` without `--no-dashboard`")
    })
}

/// Gets the group's latest votes, and returns the address of a process that serves them.
fn start(context: &Context, files: &Files) -> Result<String, CliError> {
    context.machine.create_home()?;
    context.call().refresh(Depth::Reports)?;
    if let Some(url) = files.address().filter(|_| files.is_running()) {
        return Ok(url);
    }
    files.stop()?;
    let mut command = Command::new(&context.machine.paths().executable);
    command.arg("--home").arg(context.machine.home()).args(["dashboard", "--serve"]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = process::spawn_apart(&mut command)?;
    let begun = Instant::now();
    while begun.elapsed() < START_TIMEOUT && child.try_wait()?.is_none() {
        if let Some(url) = files.address() {
            context.tell("no node is running, so the dashboard ends an hour after its last use, or with `assize dashboard --stop`");
            return Ok(url);
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    let _ = child.kill();
    let reason = String::from_utf8_lossy(&child.wait_with_output()?.stderr).into_owned();
    Err(reason
        .lines()
        .fold(CliError::new(Code::Failed, "the dashboard has not started"), CliError::detail))
}

fn serve(context: &Context, files: &Files) -> Result<(), CliError> {
    let _running = locks::create_and_hold(&files.lock)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let served = runtime.block_on(async {
        let dashboard = Dashboard::bind(None).await?;
        // Only the owner can read a temporary file.
        let mut file = tempfile::NamedTempFile::new_in(context.machine.home())?;
        file.write_all(dashboard.url().as_bytes())?;
        platform::files::replace(file, &files.address)?;
        let call = context.call().unattended().with_whole_feeds();
        Ok(dashboard.serve_alone(call, || files.address.exists()).await?)
    });
    runtime.shutdown_background();
    let _ = fs::remove_file(&files.address);
    served
}
