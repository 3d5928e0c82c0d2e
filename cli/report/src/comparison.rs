//! Compares the outputs that attesters claim for an action.

use std::collections::BTreeMap;

use difference::Difference;
use node::supplier::Suppliers;
use protocol::{id::NarHash, name::Name, output::Output};
use store::Store;
use trust::audit::{ActionResult, Dispute};

use crate::exit::{CliError, Code};

/// An output with two archives to compare, one from each of two results.
pub struct Pair<'d> {
    pub output: Name,
    /// The first archive, and the result that contains it.
    pub left: (Output, &'d ActionResult),
    /// The second archive, and the result that contains it.
    pub right: (Output, &'d ActionResult),
}

impl<'d> Pair<'d> {
    /// Selects the output named `output`, or the first one that differs if `output` is `None`.
    /// Compares the two results in `between`, or the two with the most attesters if `between` is
    /// `None`.
    pub fn select(
        dispute: &'d Dispute,
        between: Option<(&'d ActionResult, &'d ActionResult)>,
        output: Option<Name>,
    ) -> Result<Self, CliError> {
        let mut built = dispute
            .sides
            .iter()
            .map(|side| &side.result)
            .filter(|found| matches!(found, ActionResult::Built(_)));
        let Some((one, other)) = between.or_else(|| built.next().zip(built.next())) else {
            return Err(CliError::new(Code::NotFound, "there are no different outputs to compare")
                .hint("run `assize audit show` to see all results"));
        };
        let name = output.or_else(|| dispute.output(one, other));
        let output_in = |found: &ActionResult| match (found, &name) {
            (ActionResult::Built(outputs), Some(name)) => outputs.get(name).copied(),
            _ => None,
        };
        match (name.clone(), output_in(one), output_in(other)) {
            (Some(output), Some(left), Some(right)) => {
                Ok(Self { output, left: (left, one), right: (right, other) })
            }
            _ => Err(CliError::new(
                Code::NotFound,
                "the output is missing from at least one of the two results",
            )
            .hint("run `assize audit show` to see all results")),
        }
    }

    fn outputs(&self) -> [Output; 2] {
        [self.left, self.right].map(|(output, _)| output)
    }

    /// Returns the archives that are missing from the store, with their sizes.
    pub fn missing(&self, store: &Store) -> BTreeMap<NarHash, u64> {
        let missing = self.outputs().into_iter().filter(|output| !store.contains(&output.nar));
        missing.map(|output| (output.nar, output.size)).collect()
    }

    /// Compares the two archives, which must be in the store.
    pub fn compare(&self, store: &Store) -> Result<Difference, CliError> {
        let [left, right] = self.outputs();
        let left = store.open_nar(&left.nar)?;
        let right = store.open_nar(&right.nar)?;
        difference::compare(left.bytes(), right.bytes())
            .map_err(|error| CliError::from_error(Code::Failed, &error))
    }
}

/// Downloads archives. Downloaded archives do not count as accepted.
pub async fn download(
    suppliers: Suppliers,
    missing: &BTreeMap<NarHash, u64>,
) -> Result<(), CliError> {
    suppliers.download( missing, |_, _| ()).await.map_err(|error| {
        CliError::from_error(Code::Unreachable, &error).hint(
            "ask the builders to push or to run their nodes; `assize audit reproduce` makes the right output here",
        )
    })
}
