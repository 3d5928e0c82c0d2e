//! Tells whether waiting for other builders can help.

use trust::{
    roster::SELF,
    verdict::{RuleDetails, RuleStatus, Verdict, VoterStatus},
};

/// Returns `true` if the votes of all other builders would not be enough for a verdict's rule.
pub fn needs_own_vote(verdict: &Verdict) -> bool {
    fn others_can_meet(rule: &RuleStatus) -> bool {
        if rule.met {
            return true;
        }

        match &rule.is {
            RuleDetails::Voter { status, .. } => {
                rule.rule != SELF && !matches!(status, VoterStatus::Ineligible(_))
            }
            RuleDetails::AtLeast { need, of, .. } => {
                of.iter().filter(|part| others_can_meet(part)).count() >= *need
            }
        }
    }

    let Verdict { reasoning, .. } = verdict;
    reasoning.missing.iter().any(|name| name.as_str() == SELF) && !others_can_meet(&reasoning.rule)
}
