//! The `/disagreements` and `/disagreements/act:…` pages: actions with conflicting results, and the
//! differences between their outputs.

use std::collections::BTreeSet;

use maud::{Markup, html};
use node::{machine::Call, substitute};
use protocol::id::ActionId;
use report::{
    comparison::Pair,
    disputes::{self, list_attesters},
    exit::CliError,
    findings::Finding,
    output::{self, Style},
    standings,
};
use serde::Deserialize;
use trust::{
    audit::{ActionResult, ClaimStatus, Severity},
    date::Day,
};

use super::{Part, View, actions, part};
use crate::dashboard::{
    board::Board,
    page::{self, Plain},
    results,
};

/// The query parameters of the list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::dashboard) struct Wanted {
    /// Show only disagreements that involve this attester. If empty, all are shown.
    attester: String,
    part: usize,
}

/// Renders the list of disagreements.
pub(in crate::dashboard) fn list(board: &Board, wanted: &Wanted) -> Markup {
    let involves_attester = |finding: &&Finding| {
        let mut names =
            finding.dispute().claimants().filter_map(|(claimant, _)| claimant.voter.as_ref());
        wanted.attester.is_empty() || names.any(|name| name.as_str() == wanted.attester)
    };
    let found: Vec<_> = board.disputes.iter().filter(involves_attester).collect();
    let Part { shown, number, total } = part(&found, wanted.part);
    let row = |finding: &&Finding| {
        let (action, dispute) = (&finding.disagreement.action, finding.dispute());
        let severity = dispute.severity();
        let style = if severity == Severity::UnknownKeys { Style::Dim } else { Style::Error };
        let sides: Vec<_> =
            dispute.sides.iter().map(|side| list_attesters(&side.claimants)).collect();
        html! {
            td { (page::styled(style, disputes::severity_name(severity))) }
            td { a href={ "/disagreements/" (action) } { (Plain(finding.title())) } }
            td { (Plain(sides.join(" ≠ "))) }
            td { (Day::from_time(dispute.last).to_string()) }
            td { (page::action(action)) }
        }
    };
    let rows: Vec<_> = shown.iter().map(row).collect();
    let equivocations: Vec<_> = board
        .equivocations
        .iter()
        .filter(|equivocator| {
            wanted.attester.is_empty()
                || equivocator.who.as_ref().is_some_and(|who| who.as_str() == wanted.attester)
        })
        .map(disputes::equivocation)
        .collect();
    html! {
        p.lead {
            @if board.is_partial { "The group's statements are still being downloaded. " }
            @if found.is_empty() && equivocations.is_empty() { "No disagreements are known." } @else {
                "The same inputs must give the same result, so each entry shows a fault or a lie. The most serious come first."
            }
        }
        form method="get" action="/disagreements" {
            label {
                "Involving"
                select name="attester" {
                    option value="" { "anyone" }
                    @for name in board.standings.keys() {
                        option value=(name.as_str()) selected[name.as_str() == wanted.attester] { (Plain(name.as_str())) }
                    }
                }
            }
            button { "Show" }
        }
        @if !equivocations.is_empty() {
            h2 { "Keys that signed contradicting statements" }
            (page::lines(&equivocations))
        }
        @if !found.is_empty() {
            (page::table("Disagreements, most serious first", &["Severity", "Package", "Between", "Last statement", "Action"], &rows))
            (page::parts(&format!("/disagreements?attester={}&part=", wanted.attester), number, total))
        }
    }
}

/// Renders the page for one disagreement.
pub(in crate::dashboard) fn show(
    view: &View<'_>,
    call: &Call,
    action: &ActionId,
) -> Result<(String, Markup), CliError> {
    let store = view.store;
    let (finding, _) = actions::find(view, call, action)?;
    let dispute = finding.dispute();
    let wrong = dispute
        .claim_statuses()
        .filter(|(.., status)| matches!(status, ClaimStatus::Refuted | ClaimStatus::Copied));
    let wrong = BTreeSet::from_iter(wrong.map(|(name, ..)| name));
    let pair = Pair::select(dispute, None, None);
    let difference = match &pair {
        Ok(pair) if pair.missing(store).is_empty() => Some(pair.compare(store)?),
        _ => None,
    };
    let who = |found: &ActionResult| {
        let side = dispute.sides.iter().find(|side| side.result == *found);
        side.map_or_else(String::new, |side| output::plain(&list_attesters(&side.claimants)))
    };
    let body = html! {
        p.lead { (results::finding(dispute)) }
        h2 { "Results" }
        (results::cards(dispute, &view.board.standings))
        p { a href={ "/packages/" (action) } { "Verdict and reasons" } }
        @if pair.is_ok() { h2 { "Differences" } }
        @match (&pair, difference) {
            (Err(_), _) => {}
            (Ok(pair), None) => {
                p { "Some of these outputs are not in the store. If you download them for a comparison, they still do not count as accepted." }
                form method="post" action={ "/disagreements/" (action) "/download" } {
                    button { "Download " (output::bytes(substitute::total(&pair.missing(store)))) " to compare" }
                }
            }
            (Ok(pair), Some(difference)) => {
                @let [left, right] = [pair.left, pair.right].map(|(_, result)| who(result));
                p { "Output " code { (Plain(pair.output.as_str())) } "." }
                (page::side_by_side(&left, &right, &difference.rows()))
            }
        }
        @if wrong.is_empty() {
            h2 { "Find out who is right" }
            p { "Build it on this machine: run " code { "assize audit reproduce " (action) } "." }
        } @else {
            h2 { "Next steps" }
        }
        @for name in wrong {
            p { "Unless " (Plain(name.as_str())) " retracts that result, " (page::prose(&standings::distrust(call, &view.board.judgement, name)?)) "." }
        }
    };
    Ok((format!("Disagreement about {}", page::title(&finding)), body))
}
