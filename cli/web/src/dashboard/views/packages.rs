//! The `/packages` and `/package` pages: the packages with their verdicts and their steps.

use std::sync::Arc;

use maud::{Markup, html};
use node::{
    machine::{
        Call,
        votes::{
            listings::{self, Listing, Place},
            packages::{JudgedPackage, Status, Step},
            summaries::{Row, Summary},
        },
    },
    shell::quote,
};
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output,
    packages::{builders, mark, reason},
};
use serde::Deserialize;
use trust::{date::Day, verdict::Outcome};

use super::{Part, View, actions, outcome, part};
use crate::dashboard::{
    names::PeerNames,
    page::{self, Plain},
};

const OUTCOMES: [&str; 4] = ["accepted", "pending", "disputed", "untrusted"];

/// Query parameters for the package list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::dashboard) struct Wanted {
    /// Part of a package name, or a prefix of an action id.
    q: String,
    /// The verdict to show. If empty, all are shown.
    outcome: String,
    part: usize,
}

/// Query parameters for one package. Several places can have a package of one name.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::dashboard) struct Chosen {
    name: String,
    place: String,
    /// The builder whose votes the reader has asked about.
    member: Option<Name>,
    part: usize,
}

/// Returns `true` if a status belongs to one of the [`OUTCOMES`].
pub(super) fn has_outcome(row: &Row, word: &str) -> bool {
    match row.summary.as_ref().map(|summary| summary.status) {
        Some(Status::Accepted | Status::BuiltHere) => word == "accepted",
        Some(Status::Disputed | Status::Dissent) => word == "disputed",
        Some(Status::Pending) => word == "pending",
        Some(Status::Untrusted) => word == "untrusted",
        Some(Status::Unknown) | None => false,
    }
}

fn place(listing: &Listing) -> String {
    match &listing.place {
        Place::Pinned(_) => "pinned".into(),
        Place::Installed(_) => "installed".into(),
        Place::Set(set) => set.nar.to_string(),
    }
}

pub(super) fn address(listing: &Listing) -> String {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    let query = query.append_pair("name", &listing.name).append_pair("place", &place(listing));
    format!("/package?{}", query.finish())
}

pub(super) fn status(status: Status) -> Markup {
    let (style, word) = mark(status);
    page::styled(style, word)
}

/// Renders a table of packages.
pub(super) fn table<'r>(caption: &str, rows: impl IntoIterator<Item = &'r Row>) -> Markup {
    let row = |Row { listing, summary, .. }: &Row| {
        html! {
            td {
                a href=(address(listing)) { (Plain(listing.name.trim_matches('"'))) }
                @if let Place::Pinned(_) = listing.place { span.dim { " pinned" } }
            }
            @if let Some(Summary { version, status: verdict, builders: agreeing, dissenters, fault, .. }) = summary {
                td { (Plain(version.as_deref().unwrap_or_default())) }
                td { (status(*verdict)) }
                td {
                    (Plain(builders(agreeing)))
                    @if !dissenters.is_empty() { " " span.error { "≠ " (Plain(builders(dissenters))) } }
                    @if let Some(fault) = fault { p { (page::prose(&report::packages::warning(fault))) } }
                }
            } @else {
                td {} td.dim { "being judged" } td {}
            }
        }
    };
    let rows = Vec::from_iter(rows.into_iter().map(row));
    html! { div.packages { (page::table(caption, &["Package", "Version", "Verdict", "Same bytes from"], &rows)) } }
}

/// Renders the list of packages, and then the builds that belong to none of them.
pub(in crate::dashboard) fn list(
    view: &View<'_>,
    names: Option<&Arc<PeerNames>>,
    wanted: &Wanted,
) -> Markup {
    let is_wanted = |row: &&Row| {
        row.listing.name.to_lowercase().contains(&wanted.q.to_lowercase())
            && (wanted.outcome.is_empty() || has_outcome(row, &wanted.outcome))
    };
    let section = |title: &str, all: &[Row]| {
        let rows = Vec::from_iter(all.iter().filter(is_wanted));
        html! { @if !rows.is_empty() { h2 { (title) } (table(title, rows)) } }
    };
    let next = view.board.group.as_ref().map(|group| Day::from_time(group.packages(u64::MAX).from));
    let has_package = view.rows().any(|row| is_wanted(&row));
    html! {
        p.lead { "This is what your policy says about each package. A package is accepted only if every step from its sources is." }
        form method="get" action="/packages" role="search" {
            label { "Name or action" input type="search" name="q" value=(Plain(&wanted.q)) maxlength="128"; }
            label {
                "Verdict"
                select name="outcome" {
                    option value="" { "all" }
                    @for word in OUTCOMES { option value=(word) selected[word == wanted.outcome] { (word) } }
                }
            }
            button { "Show" }
        }
        (section("Your programs", &view.board.programs))
        @match view.catalogue {
            Some(Ok(catalogue)) => {
                (section("Packages of the group", &catalogue.current))
                @if let Some(day) = next { (section(&format!("The next set, from {day}"), &catalogue.waiting)) }
            }
            Some(Err(error)) => (page::failed(error)),
            None => p role="status" { "The group's packages are being judged." },
        }
        (actions::list(view, names, &actions::Filter { text: &wanted.q, outcome: &wanted.outcome, part: wanted.part }, has_package))
    }
}

/// Renders the page for one package.
pub(in crate::dashboard) fn show(
    view: &View<'_>,
    call: &Call,
    chosen: &Chosen,
) -> Result<(String, Markup), CliError> {
    let is_chosen =
        |row: &&Row| row.listing.name == chosen.name && place(&row.listing) == chosen.place;
    let Some(Row { listing, .. }) = view.rows().find(is_chosen) else {
        return Err(CliError::new(Code::NotFound, "unknown package")
            .hint("choose one from the list of packages"));
    };
    let name = output::plain(listing.name.trim_matches('"'));
    let command = quote(&listing.name);
    let package = listings::judge(call, &view.board.judgement, listing)?;
    let Some((package, deciding)) =
        package.as_ref().and_then(|package| Some((package, package.deciding_step()?)))
    else {
        let body = html! { p.lead { "No known recipe gives this program. To find its votes, run " code { "assize why " (Plain(command)) } "." } };
        return Ok((name, body));
    };
    let body = html! {
        @if package.status() == Status::Unknown {
            p.lead { "The recipe reads files that this machine has not downloaded. To get them and the verdict, run " code { "assize why " (Plain(&command)) } "." }
        } @else {
            p.lead { "Under your policy, this package is " (status(package.status())) ". " (Plain(reason(package, deciding))) "." }
        }
        @if let Some(member) = &chosen.member { p.card.evidence { (evidence(package, member)) } }
        @if deciding.is_contested() { p { a href={ "/disagreements/" (deciding.action) } { "Compare the outputs, and find out who is right" } } }
        @if let Some(description) = package.root().and_then(|root| root.description.as_ref()) { p.sentence { (Plain(description)) } }
        h2 { "Steps" }
        (steps(package, &format!("{}&part=", address(listing)), chosen.part))
    };
    let version = package.version().map(|version| format!(" {}", output::plain(version)));
    Ok((name + &version.unwrap_or_default(), body))
}

/// Says how a member has voted, with a link to the step that shows it.
fn evidence(package: &JudgedPackage, member: &Name) -> Markup {
    let who = html! { span.sentence { strong { (Plain(builders([member]))) } } };
    let link = |page: &str, step: &Step| html! { a href={ (page) (step.action) } { (Plain(step.name.as_str())) } };
    let agrees = |step: &&Step| step.voters().any(|voter| voter == member);
    let dissent = package.steps.iter().find(|step| step.dissenters().any(|voter| voter == member));
    let gap = package.steps.iter().rev().find(|step| !agrees(step));

    html! {
        @if let Some(step) = dissent {
            (who) " got other bytes in the step " (link("/disagreements/", step)) "."
        } @else if let Some(step) = gap {
            (who) " has voted for " (package.steps.iter().filter(agrees).count()) " of " (output::count(package.total, "step"))
            ". No vote counts for " (link("/packages/", step)) "."
        } @else if let Some(step) = package.steps.last() {
            (who) " has voted for these bytes in every step up to " (link("/packages/", step)) "."
        }
    }
}

/// Lists the steps from the last to the first, with those that are not accepted before the others.
fn steps(package: &JudgedPackage, address: &str, wanted: usize) -> Markup {
    let mut all = Vec::from_iter(package.steps.iter().rev());
    all.sort_by_key(|step| {
        (!step.is_contested(), matches!(step.verdict.outcome, Outcome::Accepted { .. }))
    });
    let Part { shown, number, total } = part(&all, wanted);
    let row = |step: &&Step| {
        html! {
            td { a href={ "/packages/" (step.action) } { (Plain(step.name.as_str())) } }
            td { (outcome(&step.verdict.outcome)) }
            td {
                (Plain(builders(step.voters())))
                @if step.dissenters().next().is_some() { " " span.error { "≠ " (Plain(builders(step.dissenters()))) } }
            }
        }
    };
    let later = package.total - package.steps.len();
    html! {
        (page::table("Steps", &["Step", "Verdict", "Same bytes from"], &Vec::from_iter(shown.iter().map(row))))
        (page::parts(address, number, total))
        @if later > 0 { p.dim { "Nobody has built the inputs of " (output::count(later, "further step")) "." } }
    }
}
