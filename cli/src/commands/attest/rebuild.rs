//! `assize attest rebuild`: executes actions that others have attested, and signs the results.

use std::{collections::BTreeMap, process::ExitCode};

use node::{
    machine::{Reach, list_sources},
    rebuild::{RebuildError, Rebuilder, Rebuilt, Subject},
};
use protocol::id::ActionId;
use report::{
    exit::{CliError, Code},
    output, provenance,
    rebuild::{describe_result, rebuild_error, to_json},
};
use serde_json::json;
use trust::{audit::Support, provenance::Source};

use crate::context::Context;

/// Execute an action that others have attested, and sign the result
///
/// Also executes everything that the action was built from, down to its sources, and signs these
/// results, too. Actions and sources that are missing from the store are downloaded from connected
/// nodes. Review the sources that the command lists, because a rebuild does not prove that a source
/// is harmless.
///
/// Exits with code 11 if others have signed a different result, and with code 100 if the action
/// fails. In both cases, the result is still signed.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest rebuild \"$(assize show lua | grep -o 'act:.*')\""))]
pub(crate) struct Rebuild {
    /// Actions to execute
    #[arg(value_name = "act:…", required = true)]
    actions: Vec<ActionId>,
    /// Sign the result even if the inputs cannot be rebuilt from their sources
    #[arg(long)]
    unverified_inputs: bool,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Rebuild {
    pub(super) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let (node, _local) = call.node(&store, Reach::LocalNetwork)?;
        let rebuilder = call.rebuilder(&store, node, context.machine.config()?.watch.limits)?;
        let mut code = ExitCode::SUCCESS;
        for action in &self.actions {
            let rebuilt = call.block_on(self.rebuild(context, &rebuilder, action))?;
            let (rebuilt, sources) = rebuilt.map_err(|error| rebuild_error(action, &error))?;
            let judgement = call.judgement(&store, None)?;
            let others =
                judgement.dispute(action)?.compare_claims(rebuilt.action_result().as_ref());
            let sources = list_sources(&judgement, sources)?;
            if context.json {
                let mut data = to_json(action, &rebuilt, &others);
                data["sources"] = json!(sources);
                output::json("rebuilt", &data)?;
            } else {
                describe_result(action, &rebuilt, &others).print_data()?;
                provenance::describe(&sources).iter().for_each(|line| context.tell(line));
            }
            code = match &rebuilt {
                Rebuilt::Failed { .. } => Code::BuildFailed.into(),
                Rebuilt::Built { .. }
                    if others.values().any(|support| *support == Support::Refuted) =>
                {
                    Code::Disputed.into()
                }
                Rebuilt::Built { .. } => code,
            };
        }
        context.tell_if_not_sent();
        Ok(code)
    }

    /// Rebuilds an action and everything it was built from. Also returns the sources.
    async fn rebuild(
        &self,
        context: &Context,
        rebuilder: &Rebuilder,
        action: &ActionId,
    ) -> Result<(Rebuilt, BTreeMap<String, Source>), RebuildError> {
        let on_begin =
            |found: &Subject| context.tell(&format!("executing {} {}", found.name(), found.id()));
        let found = rebuilder.find(*action).await?;
        let may_begin = |input: &Subject| {
            on_begin(input);
            true
        };
        let sources = match rebuilder.rebuild_inputs(&found, &may_begin).await {
            Err(error @ RebuildError::NoOrigin { .. }) if self.unverified_inputs => {
                context.tell(&format!("taking inputs on trust: {error}"));
                BTreeMap::new()
            }
            other => other?,
        };
        on_begin(&found);
        Ok((rebuilder.rebuild(found, &|_| ()).await?, sources))
    }
}
