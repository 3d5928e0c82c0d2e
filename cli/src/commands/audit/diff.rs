//! `assize audit diff`: shows where the outputs of two attesters differ.

use std::path::PathBuf;

use node::{judgement::TrustState, machine::Reach, substitute};
use protocol::name::Name;
use report::{
    Context,
    comparison::{Pair, download},
    disputes::list_attesters,
    exit::{CliError, Code},
    file, output,
};
use serde_json::json;
use trust::{
    audit::{ActionResult, Claimant, Dispute},
    roster::SELF,
};
use web::dashboard::page;

use crate::args::ProjectArgs;

/// Show where the outputs of two builders differ
///
/// Missing outputs are downloaded from connected nodes. Downloading them for a comparison does not
/// mean accepting them.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit diff lua", "assize audit diff lua --html differences.html"))]
pub(crate) struct Diff {
    /// Attribute of the project, or action (`act:…`)
    #[arg(value_name = "ATTR|act:…")]
    target: String,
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
    #[command(flatten)]
    project: ProjectArgs,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Diff {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let action = call.find_action(&store, &self.project.get(), &self.target)?;
        let judgement = call.judgement(&store, None)?;
        let dispute = judgement.dispute(&action)?;
        let between = match &self.between[..] {
            [one, other] => Some((
                claimed_result(context, &judgement, &dispute, one)?,
                claimed_result(context, &judgement, &dispute, other)?,
            )),
            _ => None,
        };
        let pair = Pair::select(&dispute, between, self.output)?;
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
            file::write(file, |to| Ok(to.write_all(page.as_bytes())?))?;
        } else if context.json {
            let data = json!({ "action": action.to_string(), "output": pair.output, "difference": difference });
            output::json("difference", &data)?;
        } else {
            output::say(&format!("--- {left}"))?;
            output::say(&format!("+++ {right}"))?;
            difference.to_string().lines().try_for_each(output::say)?;
        }
        Ok(())
    }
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
            .hint("run `assize audit show` with the action to see all results")
    })
}
