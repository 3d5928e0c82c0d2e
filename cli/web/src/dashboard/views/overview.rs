//! The `/` and `/peers` pages: the status of this node.

use std::{collections::BTreeMap, path::Path};

use maud::{Markup, html};
use node::driver::{NodeStatus, Reachable};
use platform::files::free_space;
use report::{
    file::DISK_FREE_MIN,
    output::{self, Line, Style},
};
use trust::{audit::ClaimStatus, roster::SELF};

use super::attesters;
use crate::dashboard::{
    live::Activity,
    page::{self, Plain},
    plot,
    results::outcome_name,
    survey::{Survey, Tally},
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

/// Renders the overview.
pub(in crate::dashboard) fn overview(
    survey: &Survey,
    home: &Path,
    status: &NodeStatus,
    activity: &Activity,
    problems: &[String],
) -> Markup {
    let mut outcomes = BTreeMap::<&str, u64>::new();
    for package in &survey.packages {
        *outcomes.entry(outcome_name(&package.outcome)).or_default() += 1;
    }
    let count = |word: &str| outcomes.get(word).copied().unwrap_or(0);
    let free = free_space(home);
    let disagreements = survey.disputes.len() + survey.equivocations.len();
    let rebuilds = activity.executions.len() + activity.waiting;
    let size =
        survey.usage.as_ref().map_or_else(|| "?".into(), |usage| output::bytes(usage.bytes()));
    let facts = [
        Fact::linked("accepted", count("accepted"), "/packages?outcome=accepted"),
        Fact::linked("pending", count("pending"), "/packages?outcome=pending"),
        Fact::linked("disputed", count("disputed"), "/packages?outcome=disputed"),
        Fact::linked("disagreements", disagreements, "/disagreements"),
        Fact::linked("peers", status.peers.len(), "/peers"),
        Fact::linked("statements", status.feeds.statements, "/attesters"),
        Fact::linked("rebuilds to do", rebuilds, "/builds"),
        Fact { label: "store size", value: size, link: None },
    ];
    let mut months = BTreeMap::<&str, Vec<&Tally>>::new();
    for (month, tally) in survey.records.values().flatten() {
        months.entry(month).or_default().push(tally);
    }
    let bars: Vec<_> = months
        .into_iter()
        .map(|(month, all)| plot::Bar {
            name: month.into(),
            parts: Tally::sum(all).status_counts.into(),
        })
        .collect();
    html! {
        p.lead { (summary(survey, count("accepted"), problems)) }
        ul.facts {
            @for Fact { label, value, link } in &facts {
                li {
                    strong { (Plain(value)) }
                    @match link { Some(link) => a href=(link) { (label) }, None => (label) }
                }
            }
        }
        h2 { "Health" }
        (page::lines(&health(survey, status, free, problems)))
        h2 { "Attestations by month" }
        @if bars.is_empty() {
            p { "There are no attestations from trusted builders yet. To trust someone, run " code { "assize trust add NAME TICKET" } "." }
        } @else {
            (plot::bars("Attestations of trusted builders, by month and status", &ClaimStatus::ALL.map(attesters::status_name), &bars))
        }
        p.dim {
            "Version " (status.version) ", running for " (output::duration(std::time::Duration::from_secs(status.uptime)))
            ". The last scan of the store took " (survey.took.as_millis()) " ms."
            @if survey.omitted_actions > 0 { " The store contains " (survey.omitted_actions) " more actions, which are not in these lists." }
        }
    }
}

fn summary(survey: &Survey, accepted: u64, problems: &[String]) -> Markup {
    let disagreements = survey.disputes.len() + survey.equivocations.len();
    html! {
        @if !problems.is_empty() { span.error { "This node has " (output::count(problems.len(), "problem")) ", listed below. " } }
        @if disagreements == 0 { "No builders disagree. " } @else {
            "Please look at " a href="/disagreements" { (output::count(disagreements, "disagreement")) } " between builders. "
        }
        "Your policy accepts " (accepted) " of the " (output::count(survey.packages.len(), "build")) " that this node knows."
    }
}

fn health(
    survey: &Survey,
    status: &NodeStatus,
    free: Option<u64>,
    problems: &[String],
) -> Vec<Line> {
    let line = |good: bool, text: String| match good {
        true => Line::styled(Style::Good, "✔").and(format!(" {text}")),
        false => Line::styled(Style::Busy, "!").and(format!(" {text}")),
    };
    let mut lines = vec![
        line(
            status.absent.is_empty(),
            match status.absent.len() {
                0 => "all configured peers are connected".into(),
                n => format!("configured peers that are not connected: {n}"),
            },
        ),
        match &status.reachable {
            Reachable::Unknown => {
                line(true, "no peer has tested yet if this node is reachable".into())
            }
            Reachable::Yes { .. } => line(true, "other nodes can connect directly".into()),
            Reachable::Relayed { .. } => {
                line(true, "other nodes can connect through a relay".into())
            }
            Reachable::No { .. } => line(false, "other nodes cannot connect to this one".into()),
        },
        line(
            status.feeds.missing == 0,
            match status.feeds.missing {
                0 => "all known statements have been received".into(),
                n => format!("missing statements: {n}"),
            },
        ),
        line(
            survey.equivocations.is_empty(),
            match survey.equivocations.len() {
                0 => "no key has signed contradicting statements".into(),
                n => format!("{} signed contradicting statements", output::count(n, "key")),
            },
        ),
    ];
    if let Some(free) = free {
        lines
            .push(line(free >= DISK_FREE_MIN, format!("{} free on the disk", output::bytes(free))));
    }
    lines.extend(missing_votes(survey).map(|text| line(false, text)));
    let problem = |text| Line::styled(Style::Error, "✘").and(format!(" {text}"));
    problems.iter().map(problem).chain(lines).collect()
}

/// Maximum number of voters whose missing votes are listed.
const VOTERS_SHOWN_MAX: usize = 5;

/// Describes the voters that are holding up the largest number of pending packages.
fn missing_votes(survey: &Survey) -> impl Iterator<Item = String> {
    let mut voters: Vec<_> = survey.missing_votes.iter().collect();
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
