//! The `/` page of a group's machine: who agrees on which package, and what the group waits for.

use maud::{Markup, html};
use node::{
    machine::votes::{
        packages::Status,
        summaries::{Row, Summary},
    },
    running::Running,
};
use protocol::name::Name;
use report::{
    agreement::Awaited,
    output::{self, Style},
    packages::{ago, builders},
    standings::BuilderStanding,
};
use trust::{date::Day, group::Document, roster::SELF};

use super::{ROWS_MAX, View, outcome, packages};
use crate::dashboard::{
    inventory::LastStep,
    live::Activity,
    page::{self, Plain},
};

/// Maximum number of entries in each list beside the picture.
const ENTRIES_MAX: usize = 6;

/// The facts of the page that no scan has.
pub(in crate::dashboard) struct Present<'p> {
    pub(in crate::dashboard) problems: &'p [String],
    pub(in crate::dashboard) awaited: &'p [Awaited],
    /// `None` if no node is running.
    pub(in crate::dashboard) activity: Option<&'p Activity>,
    pub(in crate::dashboard) running: &'p [Running],
}

/// The part that a member has in a package.
#[derive(Clone, Copy)]
enum Cell {
    Agrees,
    Missing,
    Dissents,
}

impl Cell {
    const ALL: [Self; 3] = [Self::Agrees, Self::Missing, Self::Dissents];

    fn new(summary: &Summary, voter: &Name) -> Self {
        if summary.dissenters.contains(voter) {
            Self::Dissents
        } else if summary.builders.contains(voter) {
            Self::Agrees
        } else {
            Self::Missing
        }
    }

    /// Each has its own shape, so the picture needs no colours.
    fn sign(self) -> &'static str {
        match self {
            Self::Agrees => "✔",
            Self::Missing => "○",
            Self::Dissents => "✘",
        }
    }

    fn class(self) -> &'static str {
        match self {
            Self::Agrees => "agrees",
            Self::Missing => "missing",
            Self::Dissents => "dissents",
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::Agrees => "agrees",
            Self::Missing => "has not voted",
            Self::Dissents => "got other bytes",
        }
    }
}

struct Member<'m> {
    name: &'m Name,
    /// The name in verdicts, where this machine is `self`.
    voter: Name,
}

fn members<'m>(view: &View<'_>, group: &'m Document) -> Vec<Member<'m>> {
    let roster = view.board.judgement.roster();
    let own = Name::new(SELF).expect("the name is valid");
    let members = group.members().iter();
    members
        .map(|(name, member)| Member {
            name,
            voter: roster.name_of(&member.key).unwrap_or(&own).clone(),
        })
        .collect()
}

/// Returns a lower number for a package that needs more attention.
fn urgency(row: &Row) -> u8 {
    match row.summary.as_ref().map(|summary| summary.status) {
        Some(Status::Disputed) => 0,
        Some(Status::Dissent) => 1,
        Some(Status::Pending) => 2,
        Some(Status::Untrusted) => 3,
        Some(Status::Unknown) | None => 4,
        Some(Status::Accepted | Status::BuiltHere) => 5,
    }
}

pub(in crate::dashboard) fn group(
    view: &View<'_>,
    group: &Document,
    present: &Present<'_>,
) -> Markup {
    let members = members(view, group);
    let programs = &view.board.programs;
    html! {
        p.lead { (summary(view, &members)) }
        (page::problems(present.problems))
        div.group {
            section {
                h2 { "Who agrees" }
                @match view.catalogue {
                    Some(Ok(catalogue)) => (picture(&catalogue.current, &members)),
                    Some(Err(error)) => (page::failed(error)),
                    None => p role="status" { "The group's packages are being judged." },
                }
                @if !programs.is_empty() { h2 { "Your programs" } (packages::table("Your programs", programs)) }
            }
            div.beside {
                section { h2 { "Members" } ul.card { @for member in &members { li { (member_line(view, member)) } } } }
                (waiting(view, group, present.awaited))
                (commits(view))
                (own_builds(present))
            }
        }
    }
}

fn summary(view: &View<'_>, members: &[Member<'_>]) -> Markup {
    let rows = view.group_rows();
    let accepted = rows.iter().filter(|row| packages::has_outcome(row, "accepted")).count();
    let disagreements = view.board.disagreements();
    html! {
        "The group has " (output::count(members.len(), "member")) ". "
        @if !rows.is_empty() && rows.iter().all(|row| row.summary.is_some()) {
            "Their votes suffice for " (accepted) " of " (output::count(rows.len(), "package")) ". "
        }
        @if disagreements > 0 {
            "Please look at " a href="/disagreements" { (output::count(disagreements, "disagreement")) } "."
        } @else if view.board.is_partial { "Older votes are still being downloaded." } @else { "No members disagree." }
    }
}

fn picture(rows: &[Row], members: &[Member<'_>]) -> Markup {
    let mut sorted = Vec::from_iter(rows);
    sorted.sort_by_key(|row| urgency(row));
    html! {
        div.scroll.picture role="region" aria-label="Votes of each member for each package" tabindex="0" {
            table {
                thead { tr {
                    th scope="col" { "Package" }
                    @for member in members { th.member scope="col" { (Plain(member.name.as_str())) } }
                } }
                tbody { @for row in sorted.iter().take(ROWS_MAX) { tr { (cells(row, members)) } } }
            }
        }
        ul.legend { @for cell in Cell::ALL { li { span.cell.(cell.class()) { (cell.sign()) } " " (cell.words()) } } }
        @if rows.len() > ROWS_MAX {
            p { a href="/packages" { (output::count(rows.len() - ROWS_MAX, "further package")) } " need no more attention than these." }
        }
    }
}

fn cells(Row { listing, summary, .. }: &Row, members: &[Member<'_>]) -> Markup {
    let package = output::plain(listing.name.trim_matches('"'));
    let address = packages::address(listing);
    let cell = |summary, member: &Member<'_>| {
        let cell = Cell::new(summary, &member.voter);
        let label = format!("{package}: {} {}", member.name, cell.words());
        let query = url::form_urlencoded::byte_serialize(member.voter.as_str().as_bytes());
        let evidence = format!("{address}&member={}", String::from_iter(query));
        html! { a.cell.(cell.class()) href=(evidence) title=(label) aria-label=(label) { (cell.sign()) } }
    };

    html! {
        th scope="row" {
            a href=(address) { (package) }
            @if let Some(summary) = summary {
                " " span.dim { (Plain(summary.version.as_deref().unwrap_or_default())) }
                " " small { (packages::status(summary.status)) }
            } @else { " " small.dim { "being judged" } }
        }
        @for member in members { td { @if let Some(summary) = summary { (cell(summary, member)) } } }
    }
}

fn member_line(view: &View<'_>, Member { name, voter }: &Member<'_>) -> Markup {
    if voter.as_str() == SELF {
        return html! { strong { (Plain(name.as_str())) } " is this machine" };
    }

    let doubt = view.board.standings.get(voter).and_then(BuilderStanding::doubt);
    let last_signature = view.board.last_signatures.get(voter).copied().flatten();
    html! {
        a href={ "/attesters/" (voter) } { strong { (Plain(name.as_str())) } } " "
        @match (doubt, last_signature) {
            (_, None) => "has not voted yet",
            (Some(doubt), _) => (page::line(&doubt)),
            (None, Some(time)) => { "was last heard of " (ago(time)) }
        }
    }
}

/// Renders the next set of packages, and the approvals that are missing.
fn waiting(view: &View<'_>, group: &Document, awaited: &[Awaited]) -> Markup {
    let next = view.catalogue.into_iter().flatten().flat_map(|catalogue| &catalogue.waiting);
    let next = Vec::from_iter(next);
    let accepted = next.iter().filter(|row| packages::has_outcome(row, "accepted")).count();
    let lacks_approvals = awaited.is_empty() && view.board.judgement.agreed().is_some();

    html! {
        section {
            h2 { "Waiting" }
            ul.card {
                @if !next.is_empty() {
                    li {
                        "Users get " a href="/packages" { "new packages" } " from " time { (Day::from_time(group.packages(u64::MAX).from)) }
                        ". The votes suffice for " (accepted) " of " (next.len()) "."
                    }
                }
                @for Awaited { fact, remedy, .. } in awaited { li.sentence { (page::prose(&format!("{fact}; {remedy}."))) } }
                @if lacks_approvals { li { "Too few members have approved the admins' last change, so the earlier rule applies too." } }
                @if next.is_empty() && awaited.is_empty() && !lacks_approvals { li.dim { "No new packages, and no change that needs approval." } }
            }
        }
    }
}

/// Renders the newest builds that belong to none of the group's packages. A vote names no commit.
fn commits(view: &View<'_>) -> Markup {
    let steps = view.catalogue.into_iter().flatten().find_map(|catalogue| catalogue.steps.as_ref());
    let Some((inventory, steps)) = view.inventory.zip(steps) else { return html! {} };

    let is_commit = |step: &&LastStep| {
        !steps.contains(&step.action)
            && view.rows().all(|row| row.listing.name != step.name.as_str())
    };
    let commits = Vec::from_iter(inventory.last_steps.iter().filter(is_commit).take(ENTRIES_MAX));
    html! {
        @if !commits.is_empty() {
            section {
                h2 { "Recent commits" }
                ul.card {
                    @for commit in commits {
                        li {
                            a href={ "/packages/" (commit.action) } { (page::package(&commit.name)) } " " (outcome(&commit.outcome))
                            br; span.dim { (ago(commit.time)) ", built by " (Plain(builders(&commit.voters))) }
                        }
                    }
                }
            }
        }
    }
}

fn own_builds(Present { activity, running, .. }: &Present<'_>) -> Markup {
    let events = activity.iter().flat_map(|activity| &activity.events).take(ENTRIES_MAX);
    let events = Vec::from_iter(events);
    html! {
        section {
            h2 { a href="/builds" { "Builds of this node" } }
            ul.card {
                @for build in running.iter().take(ENTRIES_MAX) { li { (page::styled(Style::Busy, "building")) " " (Plain(&build.name)) } }
                @for (time, line) in &events { li { (page::line(line)) " " span.dim { (ago(*time)) } } }
                @if activity.is_none() { li.dim { "No node is running on this machine." } }
                @else if running.is_empty() && events.is_empty() { li.dim { "None since the node was started." } }
            }
        }
    }
}
