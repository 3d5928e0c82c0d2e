//! The `/disagreements` and `/disagreements/act:…` pages: actions with conflicting results, and the
//! differences between their outputs.

use maud::{Markup, html};
use node::{judgement::displayed_name, substitute};
use protocol::id::ActionId;
use report::{
    comparison::Pair,
    disputes::{self, Disagreement, list_attesters},
    exit::CliError,
    output::{self, Style},
};
use serde::Deserialize;
use store::Store;
use trust::{
    audit::{ActionResult, Severity},
    date::Day,
};

use super::{Part, part};
use crate::dashboard::{
    page::{self, Plain},
    results,
    survey::Survey,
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
pub(in crate::dashboard) fn list(survey: &Survey, wanted: &Wanted) -> Markup {
    let involves_attester = |disagreement: &&Disagreement| {
        let mut names =
            disagreement.dispute.claimants().filter_map(|(claimant, _)| claimant.voter.as_ref());
        wanted.attester.is_empty() || names.any(|name| name.as_str() == wanted.attester)
    };
    let found: Vec<_> = survey.disputes.iter().filter(involves_attester).collect();
    let Part { shown, number, total } = part(&found, wanted.part);
    let row = |Disagreement { action, package, dispute }: &&Disagreement| {
        let severity = dispute.severity();
        let style = if severity == Severity::UnknownKeys { Style::Dim } else { Style::Error };
        let sides: Vec<_> =
            dispute.sides.iter().map(|side| list_attesters(&side.claimants)).collect();
        html! {
            td { (page::styled(style, disputes::severity_name(severity))) }
            td { a href={ "/disagreements/" (action) } { (page::package(package)) } }
            td { (Plain(sides.join(" ≠ "))) }
            td { (Day::from_time(dispute.last).to_string()) }
            td { (page::action(action)) }
        }
    };
    let rows: Vec<_> = shown.iter().map(row).collect();
    let equivocations: Vec<_> = survey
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
            @if found.is_empty() && equivocations.is_empty() { "No disagreements are known." } @else {
                "The same inputs must give the same result, so each entry shows a fault or a lie. The most serious come first."
            }
        }
        form method="get" action="/disagreements" {
            label {
                "Involving"
                select name="attester" {
                    option value="" { "anyone" }
                    @for name in survey.records.keys() {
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
    survey: &Survey,
    store: &Store,
    action: &ActionId,
) -> Result<(String, Markup), CliError> {
    let package = displayed_name(store, action)?;
    let dispute = survey.judgement.dispute(action)?;
    let pair = Pair::select(&dispute, None, None);
    let difference = match &pair {
        Ok(pair) if pair.missing(store).is_empty() => Some(pair.compare(store)?),
        _ => None,
    };
    let who = |found: &ActionResult| {
        let side = dispute.sides.iter().find(|side| side.result == *found);
        side.map_or_else(String::new, |side| output::plain(&list_attesters(&side.claimants)))
    };
    let body = html! {
        p.lead { (results::finding(&dispute)) }
        h2 { "Results" }
        (results::cards(&dispute))
        p { a href={ "/packages/" (action) } { "Verdict and reasons" } }
        h2 { "Differences" }
        @match (&pair, difference) {
            (Err(error), _) => (page::failed(error)),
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
        h2 { "Find out who is right" }
        p { "Build it on this machine: run " code { "assize audit reproduce " (action) } "." }
        p { "A builder can withdraw a wrong result with " code { "assize attest retract" } ". To stop trusting a builder, run " code { "assize trust remove NAME" } "." }
    };
    Ok((format!("Disagreement about {}", output::plain(page::title(&package))), body))
}
