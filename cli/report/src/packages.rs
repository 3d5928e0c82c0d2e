//! Describes the verdicts on whole packages.

use node::install_records::{Fault, FaultKind};
use node::machine::votes::{
    listings::Label,
    packages::{JudgedPackage, Status, Step},
};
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
    match Vec::from_iter(names.into_iter().map(builder_name)).as_slice() {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        single => single.concat(),
    }
}

fn builder_name(name: &Name) -> &str {
    if name.as_str() == SELF { "this machine" } else { name.as_str() }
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

    format!("{subject}: {agreement}{}", StepFacts::new(package, step).conclusion())
}

/// The facts that decide how the reason for a verdict ends.
#[derive(Debug, Default)]
struct StepFacts {
    /// `true` if the installed program differs from the accepted outputs of this step.
    is_overruled: bool,
    /// The builders who got other outputs, joined for a sentence.
    dissenters: String,
    /// `true` if the step has enough votes, but the policy lets a dissent stop it.
    is_held: bool,
    has_outputs: bool,
    is_accepted: bool,
    /// The number of the package's steps, if this is the last one and all are accepted.
    accepted_steps: Option<usize>,
}

impl StepFacts {
    fn new(package: &JudgedPackage, step: &Step) -> Self {
        let is_last = package.last_step().is_some_and(|last| last.action == step.action);
        let is_complete =
            is_last && package.steps.iter().all(|step| step.verdict.accepted().is_some());
        Self {
            is_overruled: is_last && package.is_overruled(),
            dissenters: builders(step.dissenters()),
            is_held: step.verdict.outcome == Outcome::Disputed
                && step.verdict.reasoning.dissent == Dissent::Hold
                && step.verdict.reasoning.rule.met,
            has_outputs: step.outputs.is_some(),
            is_accepted: step.verdict.accepted().is_some(),
            accepted_steps: if is_complete { Some(package.total) } else { None },
        }
    }

    /// Returns the most serious fact, as the end of a sentence.
    fn conclusion(&self) -> String {
        let dissenters = &self.dissenters;
        if self.is_overruled {
            ", but the installed program has other bytes".into()
        } else if !dissenters.is_empty() && self.is_held {
            format!(", but {dissenters} got other bytes, and under your policy a dissent stops it")
        } else if !dissenters.is_empty() {
            format!(", but {dissenters} got other bytes")
        } else if !self.has_outputs {
            String::new()
        } else if !self.is_accepted {
            ", which is not enough for your policy".into()
        } else if let Some(total @ 2..) = self.accepted_steps {
            format!(", and all {total} steps from its sources are accepted")
        } else {
            String::new()
        }
    }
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
        FaultKind::Failed => format!(
            "`{command}` may not come from its source: the build has failed for {}",
            builders(dissenters)
        ),
        FaultKind::Withdrawn => {
            format!(
                "the installed `{command}` is from a package set that the group's admins have withdrawn"
            )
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
        FaultKind::Failed => format!("run `assize audit reproduce {name}` to build it here"),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_serious_fact_ends_the_reason() {
        for (facts, expected) in [
            (StepFacts::default(), ""),
            (
                StepFacts { is_accepted: false, ..accepted() },
                ", which is not enough for your policy",
            ),
            (StepFacts { accepted_steps: Some(1), ..accepted() }, ""),
            (accepted(), ", and all 2 steps from its sources are accepted"),
            (contested(), ", but bob got other bytes"),
            (
                StepFacts { is_held: true, ..contested() },
                ", but bob got other bytes, and under your policy a dissent stops it",
            ),
            (
                StepFacts { is_overruled: true, ..contested() },
                ", but the installed program has other bytes",
            ),
        ] {
            assert_eq!(facts.conclusion(), expected, "{facts:?}");
        }
    }

    fn accepted() -> StepFacts {
        StepFacts {
            has_outputs: true,
            is_accepted: true,
            accepted_steps: Some(2),
            ..StepFacts::default()
        }
    }

    fn contested() -> StepFacts {
        StepFacts { dissenters: "bob".into(), ..accepted() }
    }
}
