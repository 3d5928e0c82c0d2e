//! Describes the verdicts on whole packages.

use node::machine::votes::{
    listings::Label,
    packages::{JudgedPackage, Status, Step},
    summaries::Summary,
};
use protocol::name::Name;
use trust::{policy::Dissent, resolve::OutputSource, roster::SELF, verdict::Outcome};

use crate::output::{self, Style};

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

/// Says that an installed or pinned program is disputed.
pub fn warning(command: &str, summary: &Summary) -> String {
    let fact = match builders(&summary.dissenters) {
        nobody if nobody.is_empty() => "other bytes are accepted now".into(),
        dissenters => format!("there is a dissent from {dissenters}"),
    };
    format!("`{command}` is disputed: {fact}")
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
