//! Decides whether a user gets an earlier version of a package whose current one is not accepted
//! (SPEC §24.7). `machine/group/last_accepted.rs` collects the facts.

use protocol::{id::NarHash, name::Name};
use trust::{group::PackageSet, verdict::Verdict};

/// Maximum number of replaced sets in which an accepted version is sought.
pub(crate) const SETS_BEHIND_MAX: usize = 16;

/// A package that is accepted only in an earlier set.
pub struct Lag {
    pub attribute: String,
    /// The version in the earlier set.
    pub version: Option<String>,
    pub hindrance: Hindrance,
    /// The reason why the earlier version may lack a fix, if there is one.
    pub urgency: Option<Urgency>,
}

/// The reason why a package is not accepted.
pub enum Hindrance {
    /// A step lacks votes, or is disputed.
    Votes { step: String, verdict: Box<Verdict> },
    /// These members, who are a quorum, have signed that a step fails.
    Failure(Vec<Name>),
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
    /// Returns `true` if a local build of the current version would fail too.
    pub fn is_broken(&self) -> bool {
        !matches!(self.hindrance, Hindrance::Votes { .. })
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

/// Returns `true` if a version with the sets `after` hurries the set `nar`. The version before it has
/// the sets `before`.
pub fn is_hurried(nar: NarHash, before: &[PackageSet], after: &[PackageSet]) -> bool {
    let announced = before.iter().rfind(|set| set.nar == nar).map(|set| set.from);
    match after {
        [first, ..] if first.nar == nar => announced != Some(first.from),
        [_, waiting] if waiting.nar == nar => announced > Some(waiting.from),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_is_hurried_unless_it_waits_as_announced() {
        let set = |name, from| PackageSet {
            nar: NarHash::from_bytes([name; 32]),
            size: 1,
            from,
            attributes: Vec::new(),
        };
        let old = || set(0, 0);
        for (event, before, after, expected) in [
            ("announced", vec![old()], vec![old(), set(1, 9)], false),
            ("postponed", vec![old(), set(1, 9)], vec![old(), set(1, 20)], false),
            ("come due", vec![old(), set(1, 9)], vec![set(1, 9)], false),
            ("followed", vec![set(1, 9)], vec![set(1, 9), set(2, 20)], false),
            ("replaced", vec![set(1, 9)], vec![set(2, 20)], false),
            ("delivered at once", vec![old()], vec![set(1, 9)], true),
            ("brought forward", vec![old(), set(1, 9)], vec![old(), set(1, 5)], true),
            ("declared urgent", vec![set(1, 9)], vec![set(1, 12)], true),
        ] {
            assert_eq!(is_hurried(set(1, 0).nar, &before, &after), expected, "{event}");
        }
    }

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
