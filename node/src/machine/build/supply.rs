//! Decides between downloading a package, building it, asking the user first, and refusing.

/// Minimum CPU time of a long build, in seconds.
const LONG_SECONDS: f64 = 120.0;

/// The facts on which the decision about one package rests.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Situation {
    pub(crate) intent: Intent,
    pub(crate) availability: Availability,
    pub(crate) backing: Backing,
    pub(crate) silence: Silence,
    /// The measured CPU time of the build, in seconds.
    pub(crate) cost: Option<f64>,
    /// The CPU time of the other builds that the same command will run, in seconds.
    pub(crate) planned: f64,
}

/// The extent to which the user expects a build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    /// No build may replace a failed download.
    Download,
    /// The user wants a program, so a long build would surprise them.
    Program,
    /// The user has asked for a build, which downloads may shorten.
    Build,
    /// The user has ruled out downloads.
    FromSource,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Availability {
    /// The policy accepts an output.
    Accepted,
    /// The policy accepts an output, but its download has failed.
    Undelivered,
    /// A step lacks votes, or is disputed.
    Unaccepted,
}

/// The relation between the package and the store's group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backing {
    /// The package is not from the group's set, or another policy applies.
    Independent,
    /// The set has the package, but the members do not build it.
    InSet,
    /// The members build the package.
    Listed,
    /// The set has the package, but the group can accept nothing.
    Lapsed,
}

/// The group's mirrors and nodes that have not answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Silence {
    None,
    Partial,
    Total,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decision {
    Download,
    Build,
    /// Build if the user agrees.
    Ask,
    Refuse(Refusal),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The set may be outdated, with known faults.
    Lapsed,
    /// A silent source may have the votes.
    VotesUnreached,
    /// The download has failed, and a later one may succeed.
    Undelivered,
}

impl Situation {
    /// Returns the situation of a package that has nothing to do with a group, and no measured cost.
    pub(crate) fn new(intent: Intent, availability: Availability) -> Self {
        Self {
            intent,
            availability,
            backing: Backing::Independent,
            silence: Silence::None,
            cost: None,
            planned: 0.0,
        }
    }
}

pub(crate) fn decide(situation: &Situation) -> Decision {
    let Situation { intent, availability, backing, silence, cost, planned } = *situation;
    let may_have_votes = matches!(
        (backing, silence),
        (Backing::Listed, Silence::Partial | Silence::Total) | (Backing::InSet, Silence::Total)
    );
    let is_short = cost.is_some_and(|seconds| seconds < LONG_SECONDS);
    let is_long = planned + cost.unwrap_or(0.0) >= LONG_SECONDS;
    match availability {
        _ if intent == Intent::FromSource => Decision::Build,
        _ if backing == Backing::Lapsed => Decision::Refuse(Refusal::Lapsed),
        Availability::Accepted => Decision::Download,
        Availability::Undelivered if intent == Intent::Download || silence != Silence::None => {
            Decision::Refuse(Refusal::Undelivered)
        }
        Availability::Unaccepted if may_have_votes && !is_short => {
            Decision::Refuse(Refusal::VotesUnreached)
        }
        _ if intent == Intent::Program && is_long => Decision::Ask,
        _ => Decision::Build,
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Availability::{Accepted, Unaccepted, Undelivered},
        Backing::{InSet, Independent, Lapsed, Listed},
        Decision::{Ask, Build, Download, Refuse},
        Intent::{FromSource, Program},
        Silence::{Partial, Total},
        *,
    };

    const SHORT: Option<f64> = Some(119.0);
    const LONG: Option<f64> = Some(120.0);
    const ANSWERED: Silence = Silence::None;

    #[test]
    fn each_situation_has_its_decision() {
        let unreached = Refuse(Refusal::VotesUnreached);
        let undelivered = Refuse(Refusal::Undelivered);
        for (intent, availability, backing, silence, cost, expected) in [
            (Program, Accepted, Listed, ANSWERED, LONG, Download),
            (Program, Accepted, Listed, Total, LONG, Download),
            (FromSource, Accepted, Listed, ANSWERED, LONG, Build),
            // Only a long build that the user has not asked for needs a question.
            (Program, Unaccepted, Independent, ANSWERED, SHORT, Build),
            (Program, Unaccepted, Independent, ANSWERED, LONG, Ask),
            (Program, Unaccepted, Listed, ANSWERED, None, Build),
            (Intent::Build, Unaccepted, Listed, ANSWERED, LONG, Build),
            // Waiting for a source is better than a build, unless that is known to be short.
            (Program, Unaccepted, Listed, Partial, LONG, unreached),
            (Intent::Build, Unaccepted, Listed, Partial, None, unreached),
            (Program, Unaccepted, Listed, Total, SHORT, Build),
            (Program, Unaccepted, InSet, Partial, LONG, Ask),
            (Program, Unaccepted, InSet, Total, LONG, unreached),
            (Intent::Build, Unaccepted, Independent, Total, LONG, Build),
            (FromSource, Unaccepted, Listed, Total, LONG, Build),
            // A group that accepts nothing may no longer deliver fixes.
            (Program, Accepted, Lapsed, ANSWERED, SHORT, Refuse(Refusal::Lapsed)),
            (Intent::Build, Unaccepted, Lapsed, Total, SHORT, Refuse(Refusal::Lapsed)),
            (FromSource, Unaccepted, Lapsed, ANSWERED, LONG, Build),
            // A build replaces an archive only if no source has it.
            (Intent::Build, Undelivered, Independent, ANSWERED, None, Build),
            (Program, Undelivered, Independent, ANSWERED, SHORT, Build),
            (Program, Undelivered, Independent, ANSWERED, LONG, Ask),
            (Intent::Build, Undelivered, Independent, Partial, SHORT, undelivered),
            (Intent::Download, Undelivered, Independent, ANSWERED, SHORT, undelivered),
        ] {
            let situation =
                Situation { backing, silence, cost, ..Situation::new(intent, availability) };
            assert_eq!(decide(&situation), expected, "{situation:?}");
        }
    }

    #[test]
    fn short_builds_add_up_to_a_question() {
        let situation = Situation { cost: Some(60.0), ..Situation::new(Program, Unaccepted) };
        assert_eq!(decide(&Situation { planned: 59.0, ..situation }), Build);
        assert_eq!(decide(&Situation { planned: 60.0, ..situation }), Ask);
    }
}
