//! `assize dashboard`: prints the address of the dashboard.

use std::process::ExitCode;

use node::control::NodeClient;
use report::{
    Context,
    exit::{CliError, Code},
    output,
};

/// Print the address of the running node's dashboard
///
/// The dashboard shows packages, disagreements and peers in a browser on this machine. The address
/// contains a secret token, which is valid until the node stops. Do not share it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize dashboard"))]
pub(crate) struct DashboardCommand {}

impl DashboardCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let node = NodeClient::connect(context.machine.home())?;
        let url = context.call().block_on(async move { node.dashboard().await })??;
        let url = url.ok_or_else(|| {
            CliError::new(Code::NotFound, "the running node has no dashboard")
                .hint("run `assize node stop`, then `assize node start` without `--no-dashboard`")
        })?;
        match context.json {
            true => output::json("dashboard", &serde_json::json!({ "url": url }))?,
            false => output::say(&url)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}
