//! Says who has built an action with which result, and what follows from that.

use maud::{Markup, html};
use report::{
    disputes::describe_result,
    output,
    packages::builders,
    standings::{BuilderStanding, Standings},
    statements::describe_invalidation,
    verdict::mark,
};
use trust::{
    audit::{ActionResult, Claimant, Dispute, Severity, Side},
    date::Day,
    ledger::ProofStatus,
    verdict::{Outcome, Verdict},
};

use super::page::{self, Plain};

/// Returns the word for an outcome, such as `accepted`.
pub(super) fn outcome_name(outcome: &Outcome) -> &'static str {
    let (_, _, name) = mark(outcome);
    name
}

/// Returns the reasons for a verdict as whole sentences.
pub(super) fn reasons(Verdict { outcome, reasoning }: &Verdict) -> String {
    let mut sentences = Vec::new();
    for side in &reasoning.sides {
        let who = builders(side.votes.iter().map(|vote| &vote.voter));
        sentences.push(match (sentences.is_empty(), side.votes.len()) {
            (true, 1) => format!("It was built by {who}."),
            (true, _) => format!("The same bytes came from {who}."),
            (false, _) => format!("A different result came from {who}."),
        });
    }
    let votes = reasoning.sides.iter().flat_map(|side| &side.votes);
    let ignored = builders(votes.filter(|vote| !vote.counts).map(|vote| &vote.voter));
    if !ignored.is_empty() {
        sentences.push(format!(
            "Your policy needs an execution proof or a recent signature from {ignored}."
        ));
    }
    match outcome {
        Outcome::Untrusted => sentences.push("No builder that your policy names has voted.".into()),
        Outcome::Pending if !reasoning.missing.is_empty() => {
            sentences.push(format!("A vote can still come from {}.", builders(&reasoning.missing)));
        }
        _ => {}
    }
    sentences.join(" ")
}

/// Says what the executions on this machine show about a disagreement.
pub(super) fn finding(dispute: &Dispute) -> String {
    let is_ours = |side: &Side| side.claimants.iter().any(|claimant| claimant.key.is_none());
    let reported = output::count(dispute.sides.len(), "result");
    let here = match dispute.sides.iter().position(is_ours) {
        Some(index) => format!("This machine has built them too, and got result {}.", index + 1),
        None => "A build on this machine would show who is right.".into(),
    };
    match dispute.severities.contains(&Severity::WrongProof) && dispute.sides.len() == 1 {
        true => "All builders report the same result, but an execution on this machine shows that it was copied.".into(),
        false => format!("Builders have reported {reported} for the same inputs. {here}"),
    }
}

/// Renders a card for each result, with the builders that claim it.
pub(super) fn cards(dispute: &Dispute, standings: &Standings) -> Markup {
    html! {
        div.results {
            @for (index, side) in dispute.sides.iter().enumerate() {
                section.card {
                    h3 { "Result " (index + 1) }
                    (result(&side.result))
                    dl { @for claimant in distinct(side) { (claim(claimant, standings)) } }
                }
            }
        }
    }
}

/// Leaves out this machine's execution if its signed statement says the same.
fn distinct(side: &Side) -> impl Iterator<Item = &Claimant> {
    let is_signed = |own: &Claimant| {
        (side.claimants.iter()).any(|other| {
            other.voter == own.voter && other.key.is_some() && other.invalidated_by.is_none()
        })
    };
    side.claimants.iter().filter(move |claimant| claimant.key.is_some() || !is_signed(claimant))
}

fn result(result: &ActionResult) -> Markup {
    html! {
        @if let ActionResult::Built(outputs) = result {
            @for (name, output) in outputs {
                p.dim {
                    @if outputs.len() > 1 { (Plain(name.as_str())) ": " }
                    (output::bytes(output.size)) ", with the hash " (page::prose(&output.nar.to_string()))
                }
            }
        } @else {
            p.error { "The build " (describe_result(result).concat()) "." }
        }
    }
}

fn claim(claimant: &Claimant, standings: &Standings) -> Markup {
    let standing = claimant.voter.as_ref().and_then(|name| standings.get(name));
    html! {
        dt {
            @if let Some(name) = &claimant.voter { (Plain(builders([name]))) } @else {
                "an unknown key " @if let Some(key) = claimant.key { (page::prose(&key.to_string())) }
            }
        }
        @if let Some(doubt) = standing.and_then(BuilderStanding::doubt) { dd { (page::line(&doubt)) } }
        dd {
            @match claimant.execution_proof {
                ProofStatus::Absent => "It gives no execution proof.",
                ProofStatus::Unchecked | ProofStatus::Known => "Its execution proof is not checked yet.",
                ProofStatus::Verified => span.good { "Its execution proof is correct." },
                ProofStatus::Wrong => span.error { "Its execution proof is wrong, so it has copied the result." },
            }
            @if let Some(cause) = claimant.invalidated_by {
                " " span.busy { "This does not count: " (describe_invalidation(cause)) "." }
            }
        }
        dd.dim {
            @if let Some(platform) = &claimant.platform { (Plain(format!("It used {} on {} {}. ", platform.engine, platform.arch, platform.os))) }
            @if let (Some(time), Some(entry)) = (claimant.time, claimant.seq) {
                "It signed on " time { (Day::from_time(time)) } ", as entry " (entry) "."
            }
        }
    }
}
