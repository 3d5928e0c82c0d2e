//! The `/attesters` and `/attesters/NAME` pages: the track records of the attesters in the roster.

use std::collections::BTreeMap;

use maud::{Markup, html};
use node::machine::Standing;
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output::{Line, Style},
};
use trust::audit::ClaimStatus;

use crate::dashboard::{
    page::{self, Plain},
    plot,
    survey::{Survey, Tally},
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
    "this machine or another trusted attester got the same result, and nobody got a different one",
    "no other trusted attester has a result yet, and this machine has not executed the action",
    "another trusted attester got a different result, and this machine has not executed the action",
    "the result was copied: an execution on this machine shows that the execution proof is wrong",
    "an execution on this machine gave a different result",
    "the attester retracted the statement, or its key no longer counts",
];

fn numbers(tally: &Tally) -> Markup {
    html! {
        @for count in tally.status_counts { td.number { (count) } }
        td.number { (tally.verified) }
        td.number { (tally.unproven) }
    }
}

fn heads(first: &'static str) -> Vec<&'static str> {
    let words = ClaimStatus::ALL.map(status_name);
    [first].into_iter().chain(words).chain(["proofs verified", "without proof"]).collect()
}

/// Renders the list of attesters.
pub(in crate::dashboard) fn list(survey: &Survey, group: Option<&Standing>) -> Markup {
    let row = |(name, months): (&Name, &BTreeMap<String, Tally>)| {
        html! {
            td { a href={ "/attesters/" (name.as_str()) } { (Plain(name.as_str())) } }
            (numbers(&Tally::sum(months.values())))
        }
    };
    let rows: Vec<_> = survey.records.iter().map(row).collect();
    html! {
        p.lead { "These are the builders whose votes you count, and how their results have held up." }
        @if rows.is_empty() {
            p { "The roster is empty, so only builds of this machine count. To trust someone else, run " code { "assize join LINK" } " or " code { "assize trust add NAME TICKET" } "." }
        } @else {
            (page::table("Attesters", &heads("Name"), &rows))
        }
        @if let Some(standing) = group {
            details { summary { "The group that they belong to" } (page::lines(&report::group::describe(standing, survey.judgement.policy()))) }
        }
        dl.card {
            @for (stand, meaning) in ClaimStatus::ALL.into_iter().zip(EXPLANATIONS) {
                dt { strong { (status_name(stand)) } }
                dd { (meaning) }
            }
        }
    }
}

/// Renders the page for one attester.
pub(in crate::dashboard) fn show(
    survey: &Survey,
    name: &str,
) -> Result<(String, Markup), CliError> {
    let found = survey.records.iter().find(|(one, _)| one.as_str() == name);
    let Some((name, months)) = found else {
        return Err(CliError::new(Code::NotFound, "unknown attester")
            .hint("choose one from the list of attesters"));
    };
    let sum = Tally::sum(months.values());
    let mut about = Vec::new();
    if let Some(attester) = survey.judgement.roster().get(name) {
        about.push(Line::new(attester.key.to_string()));
        if let Some(operator) = &attester.operator {
            about.push(Line::new(format!("run by {operator}")));
        }
        let groups: Vec<_> = attester.groups.iter().map(Name::as_str).collect();
        if !groups.is_empty() {
            about.push(Line::new(format!("groups: {}", groups.join(", "))));
        }
        about.extend(attester.note.as_ref().map(Line::new));
    }
    let wrong = sum.status_counts[3] + sum.status_counts[4];
    about.push(match wrong {
        0 if sum.verified > 0 => Line::styled(Style::Good, "✔")
            .and(format!(" attestations with a verified execution proof: {}", sum.verified)),
        0 => Line::styled(Style::Busy, "·")
            .and(" no attestation has been checked by an execution on this machine"),
        n => Line::styled(Style::Error, "✘")
            .and(format!(" attestations proven wrong by executions on this machine: {n}")),
    });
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
        (page::lines(&about))
        p { a href={ "/disagreements?attester=" (name.as_str()) } { "Disagreements that involve this attester" } }
        h2 { "Record" }
        @if bars.is_empty() {
            p { "No statements by this attester are known." }
        } @else {
            (plot::bars("Attestations by month and status", &ClaimStatus::ALL.map(status_name), &bars))
            (page::table("Record by month", &heads("Month"), &rows))
        }
        p { "To stop trusting this attester, run " code { "assize trust remove " (name.as_str()) } "." }
    };
    Ok((name.as_str().to_owned(), body))
}
