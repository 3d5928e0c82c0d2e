//! The `/peers` page, and the `/` page of a machine without a group.

use std::collections::BTreeMap;

use maud::{Markup, html};
use node::driver::{NodeStatus, Reachable};
use platform::files::free_space;
use report::{
    file::DISK_FREE_MIN,
    output::{self, Line, Style},
};
use trust::{audit::ClaimStatus, roster::SELF};

use super::{View, attesters, packages};
use crate::dashboard::{
    board::Board,
    inventory::{Inventory, Tally},
    live::Activity,
    page::{self, Plain},
    plot,
    results::outcome_name,
};

/// A figure at the top of the overview.
struct Fact {
    label: &'static str,
    value: String,
    /// The page with the details.
    link: Option<&'static str>,
}

impl Fact {
    fn linked(label: &'static str, value: impl ToString, link: &'static str) -> Self {
        Self { label, value: value.to_string(), link: Some(link) }
    }
}

/// The number of known builds.
struct Counts {
    all: usize,
    accepted: usize,
}

impl Counts {
    /// Returns `None` until the store has been read.
    fn new(view: &View<'_>) -> Option<Self> {
        let builds = &view.inventory?.builds;
        let accepted = builds.iter().filter(|build| outcome_name(&build.outcome) == "accepted");
        Some(Self { all: builds.len(), accepted: accepted.count() })
    }
}

/// Renders the overview. `status` is that of the node, if one is running.
pub(in crate::dashboard) fn overview(
    view: &View<'_>,
    status: Option<&NodeStatus>,
    activity: &Activity,
    problems: &[String],
) -> Markup {
    let View { board, inventory, .. } = *view;
    let counts = Counts::new(view);
    let unknown = || "…".to_owned();
    let accepted = counts
        .as_ref()
        .map_or_else(unknown, |counts| format!("{} of {}", counts.accepted, counts.all));
    let voting = board.standings.values().filter(|standing| standing.counts()).count();
    let usage = inventory.and_then(|inventory| inventory.usage.as_ref());
    let mut facts = vec![
        Fact::linked("accepted", accepted, "/packages"),
        Fact::linked(
            if board.disagreements() == 1 { "disagreement" } else { "disagreements" },
            board.disagreements(),
            "/disagreements",
        ),
        Fact::linked(
            "builders can vote",
            format!("{voting} of {}", board.standings.len()),
            "/attesters",
        ),
    ];
    facts.extend(status.map(|status| Fact::linked("peers", status.peers.len(), "/peers")));
    let rebuilds = activity.executions.len() + activity.waiting;
    facts.extend((rebuilds > 0).then(|| Fact::linked("rebuilds to do", rebuilds, "/builds")));
    let size = usage.map_or_else(unknown, |usage| output::bytes(usage.bytes()));
    facts.push(Fact { label: "store size", value: size, link: None });
    html! {
        p.lead { (summary(board, counts.as_ref())) }
        (page::problems(problems))
        ul.facts {
            @for Fact { label, value, link } in &facts {
                li {
                    strong { (Plain(value)) }
                    @match link { Some(link) => a href=(link) { (label) }, None => (label) }
                }
            }
        }
        @if !board.programs.is_empty() { h2 { "Your programs" } (packages::table("Your programs", &board.programs)) }
        h2 { "Builders" }
        (attesters::table(view, false))
        h2 { "Details" }
        (page::lines(&details(view, status)))
        @if let Some(inventory) = inventory { (history(inventory)) }
        p.dim {
            "Version " (env!("CARGO_PKG_VERSION"))
            @if let Some(status) = status { ", running for " (output::duration(std::time::Duration::from_secs(status.uptime))) }
            "."
            @if let Some(inventory) = inventory {
                " The last scan of the store took " (inventory.took.as_millis()) " ms."
                @if inventory.omitted_statements > 0 { " It leaves out " (inventory.omitted_statements) " old statements, unless they are disputed." }
            }
        }
    }
}

/// Renders the chart, once it has more than one bar.
fn history(inventory: &Inventory) -> Markup {
    let mut months = BTreeMap::<&str, Vec<&Tally>>::new();
    for (month, tally) in inventory.records.values().flatten() {
        months.entry(month).or_default().push(tally);
    }
    let bar = |(month, all): (&str, Vec<&Tally>)| plot::Bar {
        name: month.into(),
        parts: Tally::sum(all).status_counts.into(),
    };
    let bars = Vec::from_iter(months.into_iter().map(bar));
    html! {
        @if bars.len() > 1 {
            h2 { "Attestations by month" }
            (plot::bars("Attestations of trusted builders, by month and status", &ClaimStatus::ALL.map(attesters::status_name), &bars))
        }
    }
}

fn summary(board: &Board, counts: Option<&Counts>) -> Markup {
    html! {
        @if board.disagreements() == 0 { "No builders disagree. " } @else {
            "Please look at " a href="/disagreements" { (output::count(board.disagreements(), "disagreement")) } " between builders. "
        }
        @if let Some(Counts { all, accepted }) = counts {
            "Your policy accepts " (accepted) " of the " (output::count(*all, "build")) " that this machine knows."
        }
    }
}

fn check(is_good: bool, text: &str) -> Line {
    match is_good {
        true => Line::styled(Style::Good, "✔").and(format!(" {text}")),
        false => Line::styled(Style::Busy, "!").and(format!(" {text}")),
    }
}

fn remark(text: &str) -> Line {
    Line::styled(Style::Dim, "·").and(format!(" {text}"))
}

fn details(view: &View<'_>, status: Option<&NodeStatus>) -> Vec<Line> {
    let mut lines = status.map_or_else(
        || vec![remark("no node is running, so this machine serves nothing to others")],
        network,
    );
    lines.push(match view.board.equivocations.len() {
        0 => check(true, "no key has signed contradicting statements"),
        keys => {
            check(false, &format!("{} signed contradicting statements", output::count(keys, "key")))
        }
    });
    lines.extend(free_space(view.store.home()).map(|free| {
        check(free >= DISK_FREE_MIN, &format!("{} free on the disk", output::bytes(free)))
    }));
    lines
        .extend(view.inventory.into_iter().flat_map(missing_votes).map(|text| check(false, &text)));
    lines
}

fn network(status: &NodeStatus) -> Vec<Line> {
    vec![
        match status.absent.len() {
            0 => check(true, "all configured peers are connected"),
            absent => check(false, &format!("configured peers that are not connected: {absent}")),
        },
        match &status.reachable {
            Reachable::Unknown => remark("no peer has tested yet if this node is reachable"),
            Reachable::Yes { .. } => check(true, "other nodes can connect directly"),
            Reachable::Relayed { .. } => check(true, "other nodes can connect through a relay"),
            Reachable::No { .. } => check(false, "other nodes cannot connect to this one"),
        },
        match status.feeds.missing {
            0 => check(true, "all known statements have been received"),
            missing => check(false, &format!("missing statements: {missing}")),
        },
    ]
}

/// Maximum number of voters whose missing votes are listed.
const VOTERS_SHOWN_MAX: usize = 5;

/// Describes the voters that are holding up the largest number of pending packages.
fn missing_votes(inventory: &Inventory) -> impl Iterator<Item = String> {
    let mut voters: Vec<_> = inventory.missing_votes.iter().collect();
    voters.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    voters.into_iter().take(VOTERS_SHOWN_MAX).map(|(name, count)| {
        let packages = output::count(*count, "pending package");
        match name.as_str() {
            SELF => format!("this machine has not voted on {packages}; run `assize watch`"),
            _ => format!("{name} has not voted on {packages}; ask them to run `assize watch`"),
        }
    })
}

/// Renders the peers page.
pub(in crate::dashboard) fn peers(status: &NodeStatus, label: impl Fn(&str) -> String) -> Markup {
    let row = |id: &str, address: &str, style, word: &str| {
        html! {
            td { (page::styled(style, word)) }
            td { code { (Plain(label(id))) } }
            td { code { (Plain(address)) } }
        }
    };
    let mut rows = Vec::new();
    for (id, address) in &status.peers {
        rows.push(row(id, &address.to_string(), Style::Good, "✔ connected"));
    }
    for id in &status.absent {
        rows.push(row(id, "", Style::Busy, "! offline"));
    }
    for (id, address) in status.neighbours.iter().filter(|(id, _)| !status.peers.contains_key(*id))
    {
        rows.push(row(id, &address.to_string(), Style::Dim, "· nearby"));
    }
    html! {
        p.lead { "This node is connected to " (output::count(status.peers.len(), "peer")) "." }
        p { "Its id is " code { (Plain(&status.node)) } ". Connecting to a peer does not mean trusting it. Those that you trust are in the list of " a href="/attesters" { "builders" } "." }
        ul { @for address in &status.addresses { li { code { (Plain(address.to_string())) } } } }
        (page::table("Peers", &["State", "Node", "Address"], &rows))
        p { "To invite someone, run " code { "assize peer invite" } "." }
    }
}
