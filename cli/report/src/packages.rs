//! Describes the verdicts on whole packages.

use node::machine::votes::{
    listings::Label,
    packages::{JudgedPackage, Status, Step},
};
use node::trails::{Fault, FaultKind};
use protocol::name::Name;
use trust::{policy::Dissent, resolve::OutputSource, roster::SELF, verdict::Outcome};

use crate::{
    exit::{CliError, Code},
    output::{self, Style},
};

/// Returns the colour and the word for a status.
pub fn mark(status: Status) -> (Style, &'static str) {
    match status {
        Status::Disputed => (Style::Error, "disputed"),
        Status::Dissent => (Style::Busy, "accepted, with dissent"),
        Status::Untrusted => (Style::Busy, "without votes"),
        Status::Pending => (Style::Busy, "pending"),
        Status::BuiltHere => (Style::Good, "built here"),
        Status::Unknown => (Style::Dim, "not judged"),
        Status::Accepted => (Style::Good, "accepted"),
    }
}

/// Returns a name such as `jq 1.8.1`, or `jq 1.8.1 (step lexer.o)`.
pub fn title(Label { package, version, step }: &Label) -> String {
    let version = version.as_ref().map(|version| format!(" {version}"));
    let step = step.as_ref().map(|step| format!(" (step {step})"));
    format!("{package}{}{}", version.unwrap_or_default(), step.unwrap_or_default())
}

/// Joins the names of builders for a sentence: `alice, bob and this machine`.
pub fn builders<'n>(names: impl IntoIterator<Item = &'n Name>) -> String {
    let shown = |name: &'n Name| if name.as_str() == SELF { "this machine" } else { name.as_str() };
    match Vec::from_iter(names.into_iter().map(shown)).as_slice() {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        single => single.concat(),
    }
}

/// Gives the reason for the verdict on one step of a package, in one sentence.
pub fn reason(package: &JudgedPackage, step: &Step) -> String {
    let subject = title(&Label::new(package, &step.action));
    let agreement = match Vec::from_iter(step.voters())[..] {
        [] if step.source == Some(OutputSource::Local) => "this machine has built it".into(),
        [] => "no builder that you trust has built it".into(),
        [only] => format!("{} has built it", builders([only])),
        ref several => format!("{} got the same bytes", builders(several.iter().copied())),
    };
    let dissenters = builders(step.dissenters());
    let is_accepted = |step: &Step| step.verdict.accepted().is_some();
    let is_last = package.last_step().is_some_and(|last| last.action == step.action);
    let is_held = step.verdict.outcome == Outcome::Disputed
        && step.verdict.reasoning.dissent == Dissent::Hold
        && step.verdict.reasoning.rule.met
        && !dissenters.is_empty();
    let rest = match package.total {
        _ if is_last && package.is_overruled() => {
            ", but the installed program has other bytes".into()
        }
        _ if is_held => {
            format!(", but {dissenters} got other bytes, and under your policy a dissent stops it")
        }
        _ if !dissenters.is_empty() => format!(", but {dissenters} got other bytes"),
        _ if step.outputs.is_none() => String::new(),
        _ if !is_accepted(step) => ", which is not enough for your policy".into(),
        total @ 2.. if is_last && package.steps.iter().all(is_accepted) => {
            format!(", and all {total} steps from its sources are accepted")
        }
        _ => String::new(),
    };
    format!("{subject}: {agreement}{rest}")
}

/// Says what is wrong with an installed or pinned program.
pub fn fault(Fault { command, kind, dissenters, .. }: &Fault) -> String {
    match kind {
        FaultKind::False => {
            format!(
                "the installed `{command}` is false: its source gives other bytes on this machine"
            )
        }
        FaultKind::Overruled => format!(
            "the installed `{command}` is disputed: other bytes are accepted now, from {}",
            builders(dissenters)
        ),
        // A member's report does not say who is on which side.
        FaultKind::Disputed if dissenters.is_empty() => {
            format!("`{command}` is disputed: a member reports different outputs")
        }
        FaultKind::Disputed => {
            format!("`{command}` is disputed: {} got other outputs", builders(dissenters))
        }
        FaultKind::Unaccepted => {
            format!(
                "the installed `{command}` is not accepted any more: too few of its votes still count"
            )
        }
    }
}

/// Names the command that replaces the bytes of a program.
pub fn cure(fault: &Fault) -> String {
    let name = node::shell::quote(&fault.command);
    let command = match &fault.pinned_attribute {
        Some(attribute) => format!("use --update {}", node::shell::quote(attribute)),
        None => format!("upgrade {name}"),
    };
    match fault.kind {
        FaultKind::Disputed => {
            format!("run `assize why {name}`, or `assize {command}` to rely on a build of your own")
        }
        _ => format!("run `assize {command}`"),
    }
}

pub fn warning(found: &Fault) -> String {
    format!("{}; {}", fault(found), cure(found))
}

/// Returns the error of a program that does not start, because this machine has proved it false.
pub fn refusal(command: &str) -> CliError {
    let message =
        format!("`{command}` was not started, because this machine has proved its bytes false");
    CliError::new(Code::Disputed, message).hint(format!(
        "run `assize upgrade {command}`, or `assize use --update` for a pinned tool; to start it all the same, set {}=1",
        node::profile::refuted::INSIST
    ))
}

/// Describes a time in the past, such as `3 hours ago`.
pub fn ago(time: u64) -> String {
    match node::attest::now().saturating_sub(time) / 60 {
        0 => "a moment ago".into(),
        minutes @ ..120 => format!("{} ago", output::count(minutes, "minute")),
        minutes @ ..2880 => format!("{} hours ago", minutes / 60),
        minutes => format!("{} days ago", minutes / 1440),
    }
}
