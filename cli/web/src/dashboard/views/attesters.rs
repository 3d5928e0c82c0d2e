//! The `/attesters` and `/attesters/NAME` pages: the track records of the attesters in the roster.

use maud::{Markup, html};
use node::machine::{Call, Standing};
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output::{self, count},
    packages,
    standings::{self, BuilderStanding},
};
use trust::audit::ClaimStatus;

use super::View;
use crate::dashboard::{
    inventory::{Record, Tally},
    page::{self, Plain},
    plot,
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

/// Says how many of a builder's results this machine has confirmed, if it has found no fault.
fn confirmation(standing: &BuilderStanding, tally: &Tally) -> Markup {
    html! {
        @match tally.verified {
            _ if standing.fault().is_some() => {}
            0 => "This machine has not verified any of their builds yet.",
            verified => { "This machine has " span.good { "verified " (verified) } " of their builds, and found none wrong." },
        }
    }
}

fn record<'v>(view: &View<'v>, name: &Name) -> Option<&'v Record> {
    view.inventory?.records.get(name)
}

/// Renders the builders with their standings. `has_numbers` adds their records, once those are known.
pub(super) fn table(view: &View<'_>, has_numbers: bool) -> Markup {
    let has_numbers = has_numbers && view.inventory.is_some();
    let row = |(name, standing): (&Name, &BuilderStanding)| {
        let as_of = view.board.last_signatures.get(name).copied().flatten();
        html! {
            td { a href={ "/attesters/" (name.as_str()) } { (Plain(name.as_str())) } }
            td { (page::line(&standing.line())) }
            td { @match as_of { Some(time) => time datetime=(output::time(time)) { (packages::ago(time)) }, None => "never" } }
            @if has_numbers { (numbers(&Tally::sum(record(view, name).into_iter().flat_map(Record::values)))) }
        }
    };
    let heads = ["Name", "Standing", "Last signature", HEADS[0], HEADS[1]];
    let rows = Vec::from_iter(view.board.standings.iter().map(row));
    html! {
        @if rows.is_empty() {
            p { "The roster is empty, so only builds of this machine count. To trust someone else, run " code { "assize join LINK" } " or " code { "assize trust add NAME TICKET" } "." }
        }
        (page::table("Builders", &heads[..if has_numbers { 5 } else { 3 }], &rows))
    }
}

/// Renders the list of attesters.
pub(in crate::dashboard) fn list(view: &View<'_>, group: Option<&Standing>) -> Markup {
    html! {
        p.lead { "These are the builders in your roster, and how their results have held up." }
        (table(view, true))
        @if let Some(standing) = group {
            details { summary { "The group that they belong to" } (page::lines(&report::group::describe(standing, view.board.judgement.policy()))) }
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
    view: &View<'_>,
    call: &Call,
    name: &str,
) -> Result<(String, Markup), CliError> {
    let Some((name, standing)) = view.board.standings.get_key_value(name) else {
        return Err(CliError::new(Code::NotFound, "unknown builder")
            .hint("choose one from the list of builders"));
    };
    let trust = &view.board.judgement;
    let months = record(view, name).cloned().unwrap_or_default();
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
        p.lead {
            @if let Some(doubt) = standing.doubt() { (page::line(&doubt)) ". " } @else { "You count the votes of this builder. " }
            @if !standing.counts() { "Its votes do not count. " }
            @if view.inventory.is_some() { (confirmation(standing, &Tally::sum(months.values()))) }
        }
        @if let Some(attester) = trust.roster().get(name) {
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
        @if view.inventory.is_none() {
            p role="status" { "The store is being scanned." }
        } @else if bars.is_empty() {
            p { "No statements by this builder are known." }
        } @else {
            @if bars.len() > 1 { (plot::bars("Attestations by month and status", &ClaimStatus::ALL.map(status_name), &bars)) }
            (page::table("Record by month", &["Month", HEADS[0], HEADS[1]], &rows))
        }
        @if standing.ineligible.is_none() { p.sentence { (page::prose(&standings::distrust(call, trust, name)?)) "." } }
    };
    Ok((name.as_str().to_owned(), body))
}
