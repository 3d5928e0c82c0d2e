//! Decides whether a step on which a program relies has a fault today.

use trust::resolve::OutputSource;

use crate::install_records::FaultKind;

/// The facts about one step of a program's install record.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Situation {
    /// The source of the outputs that this machine would use today, if there are any.
    pub(super) source: Option<OutputSource>,
    /// `true` if the program relies on other outputs than today's.
    pub(super) has_other_outputs: bool,
    /// `true` if a builder has got other outputs than the program relies on.
    pub(super) has_dissenters: bool,
    /// `true` if a builder without a vote has signed that the step fails.
    pub(super) has_failure: bool,
    pub(super) has_alarm: bool,
    pub(super) is_disputed: bool,
}

pub(super) fn decide(situation: &Situation) -> Option<FaultKind> {
    let Situation {
        source,
        has_other_outputs,
        has_dissenters,
        has_failure,
        has_alarm,
        is_disputed,
    } = *situation;
    let Some(source) = source else {
        if is_disputed && has_dissenters {
            return Some(FaultKind::Disputed);
        }
        return Some(if has_failure { FaultKind::Failed } else { FaultKind::Unaccepted });
    };

    if has_other_outputs {
        return Some(match source {
            OutputSource::Local => FaultKind::False,
            OutputSource::Quorum => FaultKind::Overruled,
        });
    }
    if has_alarm || (source == OutputSource::Local && has_dissenters) {
        return Some(FaultKind::Disputed);
    }
    (has_failure && source == OutputSource::Quorum).then_some(FaultKind::Failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_situation_has_its_fault() {
        use FaultKind::{Disputed, Failed, False, Overruled, Unaccepted};

        let open = Situation::default();
        let built = Situation { source: Some(OutputSource::Local), ..open };
        let accepted = Situation { source: Some(OutputSource::Quorum), ..open };

        for (situation, expected) in [
            (built, None),
            (accepted, None),
            (open, Some(Unaccepted)),
            (Situation { has_other_outputs: true, has_dissenters: true, ..built }, Some(False)),
            (Situation { has_other_outputs: true, has_alarm: true, ..accepted }, Some(Overruled)),
            (Situation { is_disputed: true, ..open }, Some(Unaccepted)),
            (Situation { is_disputed: true, has_dissenters: true, ..open }, Some(Disputed)),
            // The policy may ignore dissent from a quorum, but not from this machine's own build.
            (Situation { has_dissenters: true, ..accepted }, None),
            (Situation { has_dissenters: true, has_alarm: true, ..accepted }, Some(Disputed)),
            (Situation { has_dissenters: true, ..built }, Some(Disputed)),
            // This machine's own build outweighs a failure elsewhere.
            (Situation { has_failure: true, ..accepted }, Some(Failed)),
            (Situation { has_failure: true, ..open }, Some(Failed)),
            (Situation { has_failure: true, ..built }, None),
        ] {
            assert_eq!(decide(&situation), expected, "{situation:?}");
        }
    }
}
