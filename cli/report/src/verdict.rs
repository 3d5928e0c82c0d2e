//! Explains verdicts: the votes, the rules, and the next step.

use std::{path::PathBuf, process::ExitCode};

use node::{
    ignored::differences::{Cause, Difference},
    machine::own_vote::needs_own_vote,
};
use protocol::{
    id::ActionId,
    name::Name,
    output::{Output, Outputs},
};
use trust::{
    date::Day,
    key_status::Invalidation,
    ledger::{ExclusionReason, Ineligible, ProofStatus},
    policy::RuleSource,
    roster::SELF,
    verdict::{Outcome, Reasoning, RuleDetails, RuleStatus, Side, Verdict, Vote, VoterStatus},
};

use crate::{
    checkout,
    exit::Code,
    output::{self, Line, Style},
    packages::{ago, builders},
    statements::describe_invalidation,
};

/// Maximum number of verdicts to show.
pub const VERDICTS_SHOWN_MAX: usize = 8;

/// Returns the exit code for a verdict.
pub fn exit_code(outcome: &Outcome) -> ExitCode {
    match outcome {
        Outcome::Accepted { .. } => ExitCode::SUCCESS,
        Outcome::Pending | Outcome::Untrusted => Code::Pending.into(),
        Outcome::Disputed => Code::Disputed.into(),
    }
}

/// Returns the colour, the symbol and the word for a verdict.
pub fn mark(outcome: &Outcome) -> (Style, &'static str, &'static str) {
    match outcome {
        Outcome::Accepted { .. } => (Style::Good, "✔", "accepted"),
        Outcome::Pending => (Style::Busy, "·", "pending"),
        Outcome::Untrusted => (Style::Busy, "·", "untrusted"),
        Outcome::Disputed => (Style::Error, "✘", "disputed"),
    }
}

/// Describes a verdict in one line. Returns the symbol's style, the symbol itself and the rest of
/// the line.
pub fn summary(name: &str, verdict: &Verdict) -> (Style, &'static str, String) {
    let (style, sign, _) = mark(&verdict.outcome);
    (style, sign, format!(" {name}: {}", describe(verdict)))
}

/// Describes a verdict by the builders who must still agree, or else by its rule.
#[doc(hidden)]
pub fn describe(verdict: &Verdict) -> String {
    missing_votes(verdict).unwrap_or_else(|| verdict.to_string())
}

/// Says who must still agree, unless the rule needs more than a number of votes to explain.
fn missing_votes(verdict: &Verdict) -> Option<String> {
    let Reasoning { sides, missing, rule, .. } = &verdict.reasoning;
    let RuleDetails::AtLeast { have, need, distinct, of } = &rule.is else { return None };
    let voters = match &sides[..] {
        [] => Vec::new(),
        [side] => Vec::from_iter(side.votes.iter().map(|vote| &vote.voter)),
        _ => return None,
    };
    let missing = &Vec::from_iter(
        missing.iter().filter(|name| of.iter().any(|part| part.rule == name.as_str())).cloned(),
    );
    let lacking =
        need.checked_sub(*have).filter(|lacking| (1..=missing.len()).contains(lacking))?;

    let is_plain = of.iter().all(|part| {
        matches!(
            part.is,
            RuleDetails::Voter { status: VoterStatus::Agrees | VoterStatus::Nothing, .. }
        )
    });
    // A remark in brackets says that this is not the group's current rule.
    let has_remark = rule.rule.ends_with(')');
    if !matches!(verdict.outcome, Outcome::Pending | Outcome::Untrusted)
        || !is_plain
        || has_remark
        || !distinct.is_empty()
        || of.len() > VERDICTS_SHOWN_MAX
    {
        return None;
    }

    Some(progress(&voters, &Vec::from_iter(missing), lacking))
}

/// Says who has built something, and that `lacking` of the `missing` builders must still do so.
fn progress(voters: &[&Name], missing: &[&Name], lacking: usize) -> String {
    let built = match voters {
        [] => "nobody has built it yet".into(),
        [_] => format!("{} has built it", builders(voters.iter().copied())),
        _ => format!("{} have built it", builders(voters.iter().copied())),
    };
    let awaited = if lacking >= missing.len() {
        builders(missing.iter().copied())
    } else if lacking == 1 {
        Vec::from_iter(missing.iter().map(|name| builders([*name]))).join(" or ")
    } else {
        format!("{lacking} of {}", output::list(missing))
    };
    format!("{built}; waiting for {awaited}")
}

/// Describes the step of a package that has the fewest votes, if all its `steps` only lack votes.
#[doc(hidden)]
pub fn slowest_step<'v>(steps: impl IntoIterator<Item = &'v Verdict>) -> Option<String> {
    let with_votes = |verdict: &Verdict| {
        let votes = verdict.reasoning.sides.first().map_or(0, |side| side.votes.len());
        Some((votes, missing_votes(verdict)?))
    };
    let all: Option<Vec<_>> = steps.into_iter().map(with_votes).collect();
    all?.into_iter().min().map(|(_, text)| text)
}

/// Returns the rest of a sentence that begins with the name of a step.
pub(crate) fn predicate(verdict: &Verdict) -> String {
    match missing_votes(verdict) {
        Some(text) => format!("lacks votes: {text}"),
        None => format!("is {verdict}"),
    }
}

/// Names the untracked or changed files of a checkout, if there are any.
pub fn uncommitted(files: &[PathBuf]) -> Option<String> {
    let differences = files.iter().map(|file| Difference::new(file.clone(), Cause::Uncommitted));
    checkout::describe(&Vec::from_iter(differences)).pop().map(|text| format!("note: {text}"))
}

/// Like [`summary`], but formatted for a terminal.
pub fn line(name: &str, verdict: &Verdict) -> String {
    let (style, sign, text) = summary(name, verdict);
    style.paint(sign) + &text
}

/// Explains a verdict, one line for each reason.
pub fn explain(action: &ActionId, package: &Name, verdict: &Verdict) -> Vec<Line> {
    explain_beside_own_build(action, package, verdict, None)
}

/// Like [`explain`], but marks the builders that contradict `own`, which this machine has built.
pub fn explain_beside_own_build(
    action: &ActionId,
    package: &Name,
    verdict: &Verdict,
    own: Option<&Outputs>,
) -> Vec<Line> {
    let Verdict { outcome, reasoning } = verdict;
    let word = match mark(outcome) {
        (Style::Good, _, word) if reasoning.alarm => {
            Line::styled(Style::Busy, format!("{word}, with dissent"))
        }
        (style, ..) if *outcome == Outcome::Untrusted => Line::styled(style, "without votes"),
        (style, _, word) => Line::styled(style, word),
    };
    let mut lines = vec![
        word.and(format!("  {package}  {action}")),
        Line::new(describe_rule_source(reasoning)),
    ];
    add_rule_lines(&reasoning.rule, reasoning, own, 0, &mut lines);
    for side in &reasoning.sides {
        lines.push(describe_side(side));
        lines.extend(side.votes.iter().map(|vote| Line::new(describe_vote(vote)).indented(2)));
    }
    for claim in &reasoning.excluded {
        let place = claim.seq.map_or_else(String::new, |seq| format!(", entry {seq}"));
        let why = match &claim.reason {
            ExclusionReason::Ineligible(ineligible) => describe_ineligibility(ineligible),
            ExclusionReason::Invalidated(invalidation) => describe_invalidation(*invalidation),
            ExclusionReason::Contradiction => {
                "signed two different results and retracted neither".into()
            }
            ExclusionReason::WrongProof => "copied the result: the execution proof is wrong".into(),
            ExclusionReason::OtherOutputs => {
                "its output names do not match those of the action".into()
            }
            ExclusionReason::Failed { step, .. } => format!("the build failed in step {step}"),
        };
        lines.push(Line::new(format!("not counted: {}{place}: {why}", claim.voter)));
    }
    if reasoning.unknown_keys > 0 {
        lines.push(Line::new(format!(
            "not counted: statements from {}",
            output::count(reasoning.unknown_keys, "unknown key")
        )));
    }
    lines
}

fn describe_rule_source(reasoning: &Reasoning) -> String {
    let preset =
        reasoning.preset.map_or_else(|| "the policy".into(), |preset| format!("policy `{preset}`"));
    match &reasoning.source {
        RuleSource::Everything => format!("by {preset}:"),
        RuleSource::Override { package, .. } => {
            format!("by {preset}, as overridden for `{package}`:")
        }
        RuleSource::Exemption { package, until, why } => {
            format!("by the exemption for `{package}` until {until} ({}):", output::plain(why))
        }
    }
}

fn add_rule_lines(
    node: &RuleStatus,
    reasoning: &Reasoning,
    own: Option<&Outputs>,
    depth: usize,
    lines: &mut Vec<Line>,
) {
    let voted = voted_outputs(&node.rule, &reasoning.sides);
    if own.is_some() && voted.is_some() && voted != own {
        return lines.push(
            Line::styled(Style::Error, format!("✘ {}: refuted here", node.rule)).indented(depth),
        );
    }

    let mark =
        if node.met { Line::styled(Style::Good, "✔") } else { Line::styled(Style::Dim, "·") };
    let line = mark.and(format!(" {}: ", node.rule)).indented(depth);
    match &node.is {
        RuleDetails::Voter { status, as_of } => {
            let line = match status {
                VoterStatus::Agrees => line.and("agrees"),
                VoterStatus::Unproven => {
                    line.and("agrees, but without the required execution proof")
                }
                VoterStatus::Stale => {
                    line.and("agreed, but the policy requires a more recent signature")
                }
                VoterStatus::Differs if own.is_some() => {
                    line.and("got the same outputs as this machine")
                }
                VoterStatus::Differs => line.and_styled(Style::Error, "got different outputs"),
                VoterStatus::Nothing => {
                    match reasoning.excluded.iter().any(|claim| claim.voter.as_str() == node.rule) {
                        true => line.and("no vote that counts"),
                        false => line.and("no vote yet"),
                    }
                }
                VoterStatus::Ineligible(ineligible) => line.and(describe_ineligibility(ineligible)),
            };
            lines.push(match as_of {
                Some(time) => line.and_styled(Style::Dim, format!(", as of {}", ago(*time))),
                None => line,
            });
        }
        RuleDetails::AtLeast { have, need, distinct, of } => {
            let distinct: Vec<_> = distinct
                .iter()
                .map(|(attribute, count)| format!("{count} different {attribute}"))
                .collect();
            let distinct = if distinct.is_empty() {
                String::new()
            } else {
                format!(" ({})", distinct.join(", "))
            };
            lines.push(line.and(format!("has {have}, needs {need}{distinct}")));
            of.iter().for_each(|node| add_rule_lines(node, reasoning, own, depth + 1, lines));
        }
    }
}

fn voted_outputs<'s>(voter: &str, sides: &'s [Side]) -> Option<&'s Outputs> {
    let side =
        sides.iter().find(|side| side.votes.iter().any(|vote| vote.voter.as_str() == voter))?;
    Some(&side.outputs)
}

pub(crate) fn describe_ineligibility(ineligible: &Ineligible) -> String {
    match ineligible {
        Ineligible::Expired { until } => {
            format!("expired after {}", Day::from_time(until.saturating_sub(1)))
        }
        Ineligible::SameAs { other } => {
            format!("has the same key as `{other}`, and votes under that name")
        }
        Ineligible::TooManySuccessors => "its key has been replaced too often".into(),
        Ineligible::Invalidated(invalidation) => describe_invalidation(*invalidation),
    }
}

fn describe_side(side: &Side) -> Line {
    let describe = |(name, output): (&Name, &Output)| match *name == Name::out() {
        true => output.nar.to_string(),
        false => format!("{name} {}", output.nar),
    };
    let outputs: Vec<_> = side.outputs.iter().map(describe).collect();
    let mark =
        if side.met { Line::styled(Style::Good, "✔") } else { Line::styled(Style::Dim, "·") };
    mark.and(format!(" {}", outputs.join(", ")))
}

fn describe_vote(vote: &Vote) -> String {
    let proof = match vote.execution_proof {
        ProofStatus::Absent => "  no execution proof",
        // This is the usual case, because only a build on this machine can check a proof.
        ProofStatus::Unchecked => "",
        ProofStatus::Known => "  earlier execution proofs were correct",
        ProofStatus::Verified => "  execution proof verified",
        ProofStatus::Wrong => "  WRONG execution proof",
    };
    let platform = &vote.platform;
    let place = vote.seq.map_or_else(|| "built here".into(), |seq| format!("entry {seq}"));
    format!("{}  {} {} {}{proof}  {place}", vote.voter, platform.engine, platform.arch, platform.os)
}

/// Returns the best next step for the user, if any.
pub fn next_step(verdict: &Verdict, has_node: bool) -> Option<String> {
    let Verdict { outcome, reasoning } = verdict;
    let is_revoked = |name: &Name| {
        reasoning.excluded.iter().any(|claim| {
            claim.voter == *name
                && matches!(
                    claim.reason,
                    ExclusionReason::Invalidated(Invalidation::Revoked { .. })
                )
        })
    };
    let others = verdict.stale_voters().chain(&reasoning.missing).filter(|name| !is_revoked(name));
    let others = others.map(Name::as_str).filter(|name| *name != SELF);
    let others: Vec<_> = others.take(5).collect();
    match outcome {
        Outcome::Accepted { .. } => None,
        Outcome::Pending | Outcome::Untrusted if needs_own_vote(verdict) => {
            Some("run `assize build` to add the vote of this machine".into())
        }
        Outcome::Pending | Outcome::Untrusted => Some(match (others.is_empty(), reasoning.missing.is_empty()) {
            (true, true) => "run `assize policy show` to see what is required".into(),
            (true, false) => "run `assize build` to add the vote of this machine".into(),
            (false, _) if has_node => format!("ask {} to build and share it, or run `assize build` to build it here", others.join(" or ")),
            (false, _) => {
                let who = others.join(" or ");
                format!("run `assize node start` to receive the vote of {who}, or `assize attest import FILE` to read it from a file")
            }
        }),
        Outcome::Disputed => Some(
            "run `assize audit reproduce` to find out who is right, and `assize audit diff` to see what differs"
                .into(),
        ),
    }
}
