//! `assize audit diff`: shows where the outputs of two attesters differ.

use std::{path::PathBuf, sync::Arc};

use node::{
    judgement::TrustState,
    machine::{Reach, inspect::namesakes::Search},
    substitute,
};
use protocol::name::Name;
use report::{
    comparison::{Pair, download},
    disputes::list_attesters,
    exit::{CliError, Code},
    namesakes,
    output::{self, Line},
};
use serde_json::json;
use store::Store;
use trust::{
    audit::{ActionResult, Claimant, Dispute},
    roster::SELF,
};
use web::dashboard::page;

use super::target::{Target, TargetArgs, among_builders};
use crate::context::Context;

/// Maximum size of a source that is downloaded to explain a difference, in bytes.
const DOWNLOAD_BYTES_MAX: u64 = 1 << 30;

/// Show where the outputs or the inputs of two builds differ
///
/// If builders disagree, compares their outputs. Otherwise, compares the package's inputs with those
/// of another build of its name: that of a builder, of the group, or an earlier one on this machine.
/// Missing archives are downloaded, which does not mean accepting them.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit diff lua", "assize audit diff lua --html differences.html"))]
pub(crate) struct Diff {
    #[command(flatten)]
    target: TargetArgs,
    /// Two builders to compare: names from `assize trust list`, `self`, or keys [default: the two
    /// results with the most builders]
    #[arg(long, value_name = "NAME", num_args = 2)]
    between: Vec<String>,
    /// Output to compare [default: the first that differs]
    #[arg(long, value_name = "NAME")]
    output: Option<Name>,
    /// Write a side-by-side comparison to an HTML file
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Diff {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let target = self.target.find(context, &store)?;
        let is_about_outputs = |dispute: Dispute| {
            dispute.sides.len() > 1
                && (self.target.is_action() || among_builders(&dispute).is_some())
        };
        let dispute = target.action.map(|action| target.trust.dispute(&action)).transpose()?;
        if !dispute.is_some_and(is_about_outputs)
            && self.between.is_empty()
            && self.html.is_none()
            && compare_inputs(context, &store, &target)?
        {
            return Ok(());
        }
        let finding = target.finding(&store)?;
        let (action, dispute, judgement) = (finding.action, finding.dispute(), &target.trust);
        let between = match &self.between[..] {
            [one, other] => Some((
                claimed_result(context, judgement, dispute, one)?,
                claimed_result(context, judgement, dispute, other)?,
            )),
            _ => None,
        };
        let pair = Pair::select(dispute, between, self.output)?;
        let missing = pair.missing(&store);
        if !missing.is_empty() {
            let (node, _local) = call.node(&store, Reach::LocalNetwork)?;
            let bytes = output::bytes(substitute::total(&missing));
            context.tell(&format!("downloading {bytes} to compare"));
            call.block_on(download(call.suppliers(&store, node.as_ref())?, &missing))??;
        }
        let difference = pair.compare(&store)?;
        let [left, right] = [pair.left, pair.right].map(|(_, result)| {
            let side = dispute.sides.iter().find(|side| side.result == *result);
            let attesters = side.map_or_else(String::new, |side| list_attesters(&side.claimants));
            format!("{} ({attesters})", pair.output)
        });
        if let Some(file) = &self.html {
            let body = page::side_by_side(&left, &right, &difference.rows());
            let page = page::standalone(&format!("Differences: {action}"), &body).into_string();
            context.write_file(file, |to| Ok(to.write_all(page.as_bytes())?))?;
        } else if context.json {
            let data = json!({ "action": action.to_string(), "output": pair.output, "difference": difference });
            output::json("difference", &data)?;
        } else {
            context.tell(&output::plain(&format!("comparing the results of {}", finding.title())));
            output::say(&format!("--- {left}"))?;
            output::say(&format!("+++ {right}"))?;
            difference.to_string().lines().try_for_each(output::say)?;
        }
        Ok(())
    }
}

/// Prints how a package differs from a namesake. Returns `false` if it has none.
fn compare_inputs(
    context: &Context,
    store: &Arc<Store>,
    target: &Target,
) -> Result<bool, CliError> {
    let Some(package) = &target.package else { return Ok(false) };
    let call = &context.call();
    let (node, _local) = call.node(store, Reach::Peers)?;
    let trust = &call.judgement(store, None)?;
    let search =
        Search { call, store, trust, node: node.as_ref(), download_max: DOWNLOAD_BYTES_MAX };
    let mut places = [Search::voted, Search::earlier, Search::in_group].into_iter();
    let namesake = places.find_map(|find| find(&search, package).transpose()).transpose()?;
    let Some(namesake) = namesake else { return Ok(false) };
    match context.json {
        true => output::json("namesake", &namesake)?,
        false => namesakes::whole(&namesake)
            .into_iter()
            .try_for_each(|line| Line::new(line).print_data())?,
    }
    Ok(true)
}

/// Returns the result that an attester claims for the action.
fn claimed_result<'d>(
    context: &Context,
    judgement: &TrustState,
    dispute: &'d Dispute,
    attester: &str,
) -> Result<&'d ActionResult, CliError> {
    let key = match attester {
        SELF => None,
        attester => Some(context.call().find_attester(attester)?),
    };
    let name = key.and_then(|key| judgement.voters().name_of(&key));
    let is_selected = |claimant: &Claimant| match (key, name) {
        (None, _) => claimant.voter.as_ref().is_some_and(|voter| voter.as_str() == SELF),
        (Some(_), Some(name)) => claimant.voter.as_ref() == Some(name),
        (Some(key), None) => claimant.key == Some(key),
    };
    let found = dispute
        .claimants()
        .filter(|(claimant, _)| is_selected(claimant))
        .map(|(_, found)| found)
        .last();
    found.ok_or_else(|| {
        CliError::new(Code::NotFound, format!("`{attester}` has no result for this action"))
            .hint("run `assize audit show` to see all results")
    })
}
