//! The `/attesters` and `/attesters/NAME` pages: the track records of the attesters in the roster.

use maud::{Markup, html};
use node::machine::Standing;
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output::count,
};
use trust::audit::ClaimStatus;

use crate::dashboard::{
    page::{self, Plain},
    plot,
    survey::{Record, Survey, Tally},
};

/// Returns the name of a status.
pub(super) fn status_name(status: ClaimStatus) -> &'static str {
    match status {
        ClaimStatus::Agreed => "agreed",
        ClaimStatus::Alone => "unconfirmed",
        ClaimStatus::Disputed => "disputed",
        ClaimStatus::Copied => "copied",
        ClaimStatus::Refuted => "refuted",
        ClaimStatus::Void => "withdrawn",
    }
}

/// The explanation of each status, in the order of [`ClaimStatus::ALL`].
const EXPLANATIONS: [&str; ClaimStatus::ALL.len()] = [
    "this machine or another trusted builder got the same result, and nobody got a different one",
    "no other trusted builder has a result yet, and this machine has not executed the action",
    "another trusted builder got a different result, and this machine has not executed the action",
    "the result was copied: an execution on this machine shows that the execution proof is wrong",
    "an execution on this machine gave a different result",
    "the builder retracted the statement, or its key no longer counts",
];

const HEADS: [&str; 2] = ["Attestations", "Execution proofs"];

/// Renders the cells for [`HEADS`].
fn numbers(tally: &Tally) -> Markup {
    let counts: Vec<_> = (tally.status_counts.into_iter().zip(ClaimStatus::ALL))
        .filter(|(count, _)| *count > 0)
        .map(|(count, status)| format!("{count} {}", status_name(status)))
        .collect();
    html! {
        td { @if counts.is_empty() { "no attestations" } @else { (counts.join(", ")) } }
        td { (count(tally.verified as usize, "proof")) " verified, " (tally.unproven) " missing" }
    }
}

/// Says what the executions on this machine have shown about an attester.
fn standing(tally: &Tally) -> Markup {
    let [_, _, _, copied, refuted, _] = tally.status_counts;
    html! {
        @match (copied + refuted, tally.verified) {
            (0, 0) => "This machine has not verified any of its builds yet.",
            (0, verified) => { "This machine has " span.good { "verified " (verified) } " of its builds, and found none wrong." },
            (wrong, _) => { "This machine has proved " span.error { (wrong) " of its builds wrong" } "." },
        }
    }
}

/// Renders the list of attesters.
pub(in crate::dashboard) fn list(survey: &Survey, group: Option<&Standing>) -> Markup {
    let row = |(name, months): (&Name, &Record)| {
        let sum = Tally::sum(months.values());
        html! {
            td { a href={ "/attesters/" (name.as_str()) } { (Plain(name.as_str())) } }
            td { (standing(&sum)) }
            (numbers(&sum))
        }
    };
    let rows: Vec<_> = survey.records.iter().map(row).collect();
    html! {
        p.lead { "These are the builders whose votes you count, and how their results have held up." }
        @if rows.is_empty() {
            p { "The roster is empty, so only builds of this machine count. To trust someone else, run " code { "assize join LINK" } " or " code { "assize trust add NAME TICKET" } "." }
        } @else {
            (page::table("Builders", &["Name", "Standing", HEADS[0], HEADS[1]], &rows))
        }
        @if let Some(standing) = group {
            details { summary { "The group that they belong to" } (page::lines(&report::group::describe(standing, survey.judgement.policy()))) }
        }
        h2 { "Terms" }
        dl.card {
            @for (status, meaning) in ClaimStatus::ALL.into_iter().zip(EXPLANATIONS) {
                dt { strong { (status_name(status)) } }
                dd.sentence { (meaning) "." }
            }
        }
    }
}

/// Renders the page for one attester.
pub(in crate::dashboard) fn show(
    survey: &Survey,
    name: &str,
) -> Result<(String, Markup), CliError> {
    let found = survey.records.iter().find(|(known, _)| known.as_str() == name);
    let Some((name, months)) = found else {
        return Err(CliError::new(Code::NotFound, "unknown builder")
            .hint("choose one from the list of builders"));
    };
    let bars: Vec<_> = months
        .iter()
        .map(|(month, tally)| plot::Bar { name: month.clone(), parts: tally.status_counts.into() })
        .collect();
    let rows: Vec<_> = months
        .iter()
        .rev()
        .map(|(month, tally)| html! { td { (month) } (numbers(tally)) })
        .collect();
    let body = html! {
        p.lead { "You count the votes of this builder. " (standing(&Tally::sum(months.values()))) }
        @if let Some(attester) = survey.judgement.roster().get(name) {
            dl.card {
                dt { "Key" } dd { code { (attester.key) } }
                @if let Some(operator) = &attester.operator { dt { "Run by" } dd { (Plain(operator.as_str())) } }
                @if !attester.groups.is_empty() { dt { "Groups" } }
                @for group in &attester.groups { dd { (Plain(group.as_str())) } }
                @if let Some(note) = &attester.note { dt { "Note" } dd { (Plain(note)) } }
            }
        }
        p { a href={ "/disagreements?attester=" (name.as_str()) } { "Disagreements that involve this builder" } }
        h2 { "Record" }
        @if bars.is_empty() {
            p { "No statements by this builder are known." }
        } @else {
            (plot::bars("Attestations by month and status", &ClaimStatus::ALL.map(status_name), &bars))
            (page::table("Record by month", &["Month", HEADS[0], HEADS[1]], &rows))
        }
        p { "To stop trusting this builder, run " code { "assize trust remove " (name.as_str()) } "." }
    };
    Ok((name.as_str().to_owned(), body))
}
