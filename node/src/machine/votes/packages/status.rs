//! Decides the status of a whole package.

use serde::{Deserialize, Serialize};
use trust::verdict::Outcome;

/// The verdict on a whole package, from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Status {
    Disputed,
    /// The outputs are accepted or built here, but a builder has got other ones.
    Dissent,
    Untrusted,
    Pending,
    /// The policy lacks votes, but this machine has executed the last step.
    BuiltHere,
    /// The recipe reads accepted outputs that this machine has not downloaded.
    Unknown,
    Accepted,
}

impl Status {
    pub fn is_contested(self) -> bool {
        matches!(self, Self::Disputed | Self::Dissent)
    }
}

/// The facts about a package and its deciding step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation<'s> {
    pub(super) outcome: &'s Outcome,
    /// `true` if the step's outputs are accepted or built here.
    pub(super) is_usable: bool,
    /// `true` if the user must hear that a builder has got other outputs in the step.
    pub(super) is_contested: bool,
    /// `true` if this machine would now use another output than the installed one.
    pub(super) is_overruled: bool,
    /// `true` if the evaluation has stopped early, so that the package may have further steps.
    pub(super) is_incomplete: bool,
}

pub(super) fn decide(situation: &Situation<'_>) -> Status {
    let Situation { outcome, is_usable, is_contested, is_overruled, is_incomplete } = *situation;
    if is_overruled || *outcome == Outcome::Disputed {
        return Status::Disputed;
    }
    if is_contested {
        return Status::Dissent;
    }

    if !is_usable {
        return if *outcome == Outcome::Pending { Status::Pending } else { Status::Untrusted };
    }
    if is_incomplete {
        return Status::Unknown;
    }

    if matches!(outcome, Outcome::Accepted { .. }) { Status::Accepted } else { Status::BuiltHere }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_situation_has_its_status() {
        let accepted = Situation {
            outcome: &Outcome::Accepted { outputs: Default::default() },
            is_usable: true,
            is_contested: false,
            is_overruled: false,
            is_incomplete: false,
        };
        let pending = Situation { outcome: &Outcome::Pending, is_usable: false, ..accepted };

        for (situation, expected) in [
            (accepted, Status::Accepted),
            (pending, Status::Pending),
            (Situation { outcome: &Outcome::Untrusted, ..pending }, Status::Untrusted),
            (Situation { is_usable: true, ..pending }, Status::BuiltHere),
            (Situation { is_contested: true, ..accepted }, Status::Dissent),
            (Situation { is_overruled: true, is_contested: true, ..accepted }, Status::Disputed),
            (Situation { outcome: &Outcome::Disputed, ..pending }, Status::Disputed),
            // An incomplete evaluation hides only good news.
            (Situation { is_incomplete: true, ..accepted }, Status::Unknown),
            (Situation { is_incomplete: true, ..pending }, Status::Pending),
        ] {
            assert_eq!(decide(&situation), expected, "{situation:?}");
        }
    }
}
