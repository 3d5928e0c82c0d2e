//! Filters for the list of disagreements.

use std::sync::Arc;

use node::judgement::TrustState;
use protocol::{glob::Glob, key::AttesterKey, name::Name};
use report::{
    compat,
    disputes::{Equivocator, equivocations},
    exit::CliError,
    findings::{self, Finding},
};
use serde::Serialize;
use store::Store;
use trust::{audit::Severity, date::Day};

use crate::context::Context;

/// The options that filter the list of disagreements.
#[derive(clap::Args, Debug)]
pub(crate) struct Filter {
    /// Only packages that match a pattern, such as `lua*`
    #[arg(long, value_name = "PATTERN", value_parser = crate::args::parse_pattern)]
    package: Option<Glob>,
    /// Only disagreements that involve this builder: a name from `assize trust list`, `self`, or a
    /// key
    #[arg(long, value_name = "NAME|key:…")]
    attester: Option<String>,
    /// Only disagreements with a statement from this day or later
    #[arg(long, value_name = "YYYY-MM-DD", value_parser = day)]
    since: Option<Day>,
    /// Only disagreements of this severity or worse
    #[arg(long, value_name = "SEVERITY")]
    severity: Option<SeverityArg>,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

fn day(text: &str) -> Result<Day, String> {
    Day::parse(text).ok_or_else(|| format!("`{text}` is not a date such as 2027-01-31"))
}

/// The values of `--severity`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum SeverityArg {
    /// A key signed two contradictory statements, and has lost all its votes
    Equivocation,
    /// Trusted builders disagree about the outputs
    Dissent,
    /// A trusted builder signed two different results
    Contradiction,
    /// A trusted builder copied a result: the execution proof is wrong
    #[value(alias = compat::WITNESS)]
    WrongProof,
    /// A trusted builder reports that the build fails
    Failure,
    /// Unknown keys report different results
    #[value(alias = compat::STRANGERS)]
    UnknownKeys,
}

impl From<Severity> for SeverityArg {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Dissent => Self::Dissent,
            Severity::Contradiction => Self::Contradiction,
            Severity::WrongProof => Self::WrongProof,
            Severity::Failure => Self::Failure,
            Severity::UnknownKeys => Self::UnknownKeys,
        }
    }
}

/// All findings, most serious first.
#[derive(Serialize)]
pub(super) struct Findings {
    pub(super) equivocations: Vec<Equivocator>,
    pub(super) disputes: Vec<Finding>,
}

impl Filter {
    /// Returns the findings in the store that match these options.
    pub(super) fn find_matching(
        &self,
        context: &Context,
        store: &Arc<Store>,
    ) -> Result<Findings, CliError> {
        let call = context.call();
        let judgement = call.judgement(store, None)?;
        let mut disputes = findings::all(store, &judgement)?;
        findings::add_labels(&call, store, &judgement, &mut disputes)?;
        let mut found = Findings { equivocations: equivocations(&judgement, store)?, disputes };
        let attester = self.attester.as_deref().map(|text| call.find_attester(text)).transpose()?;
        self.retain_matching(&judgement, attester, &mut found);
        Ok(found)
    }

    /// Removes the findings that do not match.
    fn retain_matching(
        &self,
        judgement: &TrustState,
        attester: Option<AttesterKey>,
        found: &mut Findings,
    ) {
        let name = attester.and_then(|key| judgement.voters().name_of(&key));
        let is_meant = |voter: Option<&Name>, key: Option<AttesterKey>| match name {
            _ if attester.is_none() => true,
            Some(name) => voter == Some(name),
            None => key == attester,
        };
        let is_severe =
            |severity: SeverityArg| self.severity.is_none_or(|minimum| severity <= minimum);
        found.equivocations.retain(|equivocator| {
            is_severe(SeverityArg::Equivocation)
                && is_meant(equivocator.who.as_ref(), Some(equivocator.key))
        });
        found.disputes.retain(|finding| {
            let dispute = finding.dispute();
            let whole = finding.part_of.as_ref().map(|label| label.package.as_str());
            let mut names = whole.into_iter().chain([finding.disagreement.package.as_str()]);
            is_severe(dispute.severity().into())
                && self.since.is_none_or(|since| Day::from_time(dispute.last) >= since)
                && self
                    .package
                    .as_ref()
                    .is_none_or(|glob| names.any(|name| glob.matches(name.as_bytes())))
                && dispute
                    .claimants()
                    .any(|(claimant, _)| is_meant(claimant.voter.as_ref(), claimant.key))
        });
    }
}
