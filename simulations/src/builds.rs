//! Simulated builds: a graph of actions, and the results of executing them on machines with and
//! without a fault.
//!
//! As in a real build, the result of a simulated execution depends only on its action. A fault
//! changes the result of one action. The actions that depend on that result then have different
//! inputs, so they are different actions. For this reason, a builder with a fault no longer attests
//! the same actions as the others.

use std::collections::BTreeMap;

use protocol::{
    action::{Action, FetchAction},
    execution_proof::TranscriptHash,
    id::{ActionId, NarHash},
    limits::PIECE_BYTES,
    name::Name,
    output::{Output, Outputs},
    sri::{Algorithm, Sri},
};
use trust::agreement;

use crate::seed::Seed;

/// Maximum number of pieces in a simulated archive.
const PIECES_MAX: u64 = 3;

/// A graph of actions. Each action is represented by the indices of its inputs, which precede it in
/// the list.
#[derive(Debug, Clone)]
pub struct Graph(Vec<Vec<usize>>);

/// An action that was executed, and the result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    pub action: ActionId,
    /// The definition of the action, as nodes send it. It is always a fetch, because the kind of
    /// action does not matter here.
    pub definition: Action,
    /// The outputs of this execution.
    pub outputs: Outputs,
    /// The outputs that a machine without a fault would produce.
    pub truth: Outputs,
}

impl Execution {
    /// Returns the hash of the transcript. Only builders that execute the action can know this
    /// hash.
    pub fn transcript(&self) -> TranscriptHash {
        let text = [self.action.as_bytes().as_slice(), b" was executed"].concat();
        TranscriptHash::from_bytes(*NarHash::from_archive(&text).as_bytes())
    }
}

impl Graph {
    /// Creates a random graph of `n` actions, each with up to three inputs.
    pub fn random(n: usize, seed: &mut Seed) -> Self {
        let inputs = |index: usize, seed: &mut Seed| {
            let count = if index == 0 { 0 } else { seed.below(4) };
            (0..count).map(|_| seed.below(index)).collect()
        };
        Self((0..n).map(|index| inputs(index, seed)).collect())
    }

    /// Returns the number of actions.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if there are no actions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `true` if the output of action `place` depends on action `on`.
    pub fn depends(&self, place: usize, on: usize) -> bool {
        place == on || self.0[place].iter().any(|input| self.depends(*input, on))
    }

    /// Returns the results of a builder that executes all actions. `fault` is the index of the
    /// action that the builder miscompiles, if any.
    pub fn execute(&self, fault: Option<usize>) -> Vec<Execution> {
        let mut executions: Vec<Execution> = Vec::new();
        for (index, inputs) in self.0.iter().enumerate() {
            let mut text = format!("action {index}");
            for input in inputs {
                text.push_str(&archive(&executions[*input].outputs).to_string());
            }
            let digest = NarHash::from_archive(text.as_bytes()).as_bytes().to_vec();
            let sri = Sri::new(Algorithm::Blake3, digest).expect("the digest has the right length");
            let definition = Action::Fetch(FetchAction { sri, executable: false });
            let action = definition.id();
            let truth = outputs(&action, "");
            let outputs = if fault == Some(index) {
                outputs(&action, " and a wrong instruction")
            } else {
                truth.clone()
            };
            executions.push(Execution { action, definition, outputs, truth });
        }
        executions
    }
}

/// Returns outputs for an action. Different values of `more` give different outputs.
pub fn outputs(action: &ActionId, more: &str) -> Outputs {
    let nar = NarHash::from_archive(&[action.as_bytes(), more.as_bytes()].concat());
    let pieces = 1 + u64::from(nar.as_bytes()[0]) % PIECES_MAX;
    Outputs::from([(Name::out(), Output { nar, size: pieces * PIECE_BYTES })])
}

/// Returns the single archive that a simulated action produces.
pub(crate) fn archive(outputs: &Outputs) -> NarHash {
    outputs.values().next().expect("simulated actions have one output").nar
}

/// Returns the groups of builders that agree on an action, largest first. `faults[n]` is the fault
/// injected into builder `n`.
pub fn sides(graph: &Graph, faults: &[Option<usize>], index: usize) -> Vec<Vec<usize>> {
    let result = |fault: &Option<usize>| {
        let archive = archive(&graph.execute(*fault)[index].outputs);
        BTreeMap::from([(Name::out(), archive)])
    };
    let executions = faults.iter().enumerate().map(|(builder, fault)| (builder, result(fault)));
    agreement::sides(executions).into_iter().map(|(_, builders)| builders).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Honest builders agree on everything. A builder with a fault disagrees with them on exactly
    /// the actions that depend on the faulty one. Builders with different faults never agree with
    /// each other.
    #[test]
    fn faults_affect_only_dependent_actions() {
        for seed in 0..200 {
            let mut seed = Seed(seed);
            let graph = Graph::random(2 + seed.below(12), &mut seed);
            let (one, other) = (seed.below(graph.len()), seed.below(graph.len()));
            let faults = [None, None, None, Some(one), Some(other)];
            for index in 0..graph.len() {
                let sides = sides(&graph, &faults, index);
                let (wrong_one, wrong_other) =
                    (graph.depends(index, one), graph.depends(index, other));
                let mut honest = vec![0, 1, 2];
                honest.extend((!wrong_one).then_some(3));
                honest.extend((!wrong_other).then_some(4));
                assert_eq!(sides[0], honest, "honest builders are the largest group");
                let faulty = usize::from(wrong_one) + usize::from(wrong_other);
                let same_fault = wrong_one && wrong_other && one == other;
                assert_eq!(sides.len() - 1, faulty - usize::from(same_fault));
            }
        }
    }

    /// Checks that a fault corrupts only one output. The actions that depend on this output become
    /// different actions with correct results.
    #[test]
    fn fault_makes_one_output_wrong() {
        let graph = Graph::random(20, &mut Seed(7));
        let right = graph.execute(None);
        for fault in 0..graph.len() {
            for (index, execution) in graph.execute(Some(fault)).iter().enumerate() {
                assert_eq!(execution.outputs != execution.truth, index == fault);
                let same = index == fault || !graph.depends(index, fault);
                assert_eq!(execution.action == right[index].action, same);
            }
        }
    }
}
