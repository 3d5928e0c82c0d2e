//! Decides between explaining one step of a package and listing its steps.

/// The facts on which the layout of an explanation rests.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation {
    /// `true` if the user has passed `--all`.
    pub(super) all: bool,
    pub(super) json: bool,
    /// `true` if the package's last step is known, and every other step has usable outputs.
    pub(super) reaches_last_step: bool,
    /// `true` if builders disagree about the step that decides the verdict.
    pub(super) is_contested: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// The policy and the votes for one step.
    OneStep,
    /// One line for each step.
    List,
}

pub(super) fn decide(situation: Situation) -> Layout {
    let Situation { all, json, reaches_last_step, is_contested } = situation;
    if all {
        return Layout::List;
    }

    // A person needs to see who disagrees about a dependency. In JSON, the list includes the votes.
    if reaches_last_step || (is_contested && !json) { Layout::OneStep } else { Layout::List }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_situation_has_its_layout() {
        let blocked =
            Situation { all: false, json: false, reaches_last_step: false, is_contested: false };
        let reached = Situation { reaches_last_step: true, ..blocked };
        let contested = Situation { is_contested: true, ..blocked };
        for (situation, expected) in [
            (blocked, Layout::List),
            (reached, Layout::OneStep),
            (contested, Layout::OneStep),
            (Situation { json: true, ..reached }, Layout::OneStep),
            (Situation { json: true, ..contested }, Layout::List),
            (Situation { all: true, ..reached }, Layout::List),
        ] {
            assert_eq!(decide(situation), expected, "{situation:?}");
        }
    }
}
