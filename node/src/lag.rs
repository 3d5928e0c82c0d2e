//! Decides whether a user gets an earlier version of a package whose current one is not accepted
//! (SPEC §24.7). `machine/project/last_accepted.rs` collects the facts.

use protocol::name::Name;
use trust::verdict::Verdict;

/// Maximum number of replaced sets in which an accepted version is sought.
pub(crate) const SETS_BEHIND_MAX: usize = 16;

/// A package that is accepted only in an earlier set.
pub struct Lag {
    pub attribute: String,
    /// The version in the earlier set.
    pub version: Option<String>,
    pub blocker: Blocker,
    /// The reason why the earlier version may lack a fix, if there is one.
    pub urgency: Option<Urgency>,
}

/// The reason why a package is not accepted.
pub enum Blocker {
    /// Too few members have signed a result. Only the full graph would show which step they lack.
    Results,
    /// A step lacks votes, or is disputed.
    Votes { step: String, verdict: Box<Verdict> },
    /// These members, who are a quorum, have signed that a step fails.
    Failure(Vec<Name>),
    /// Too few members have acknowledged the package's set (SPEC §24.8).
    Acknowledgements,
    /// The package cannot be evaluated.
    Evaluation(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    /// The admins have skipped or shortened the delay of a later set.
    Hurried,
    /// A later set has been due for longer than the policy's `fresh`.
    Overdue,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decision {
    Earlier,
    /// Use the current set, which means a local build.
    Current,
    Refuse,
}

impl Lag {
    /// Returns `true` if a local build of the current version would fail too, or is not allowed.
    pub fn is_broken(&self) -> bool {
        matches!(
            self.blocker,
            Blocker::Failure(_) | Blocker::Evaluation(_) | Blocker::Acknowledgements
        )
    }
}

pub(crate) fn decide(
    is_urgent: bool,
    is_broken: bool,
    consents: impl FnOnce() -> bool,
) -> Decision {
    if !is_urgent || consents() {
        Decision::Earlier
    } else if is_broken {
        Decision::Refuse
    } else {
        Decision::Current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn possible_fix_is_skipped_only_with_consent() {
        for (is_urgent, is_broken, consents, expected) in [
            (false, false, false, Decision::Earlier),
            (false, true, false, Decision::Earlier),
            (true, false, false, Decision::Current),
            (true, true, false, Decision::Refuse),
            (true, true, true, Decision::Earlier),
        ] {
            assert_eq!(decide(is_urgent, is_broken, || consents), expected);
        }
    }
}
