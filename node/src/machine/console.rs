//! The part of a front end that is not promised to other programs.

use super::{
    build::compiler_recipes::Recipe,
    notice::{BuildReason, Notice},
};
use crate::realise::Failed;

/// Gets the notices and the questions that [`super::Frontend`] lacks.
pub trait Console: Send + Sync {
    /// One operation may send the same notice several times.
    fn notice(&self, notice: Notice<'_>);

    /// Shows a failure other than the first one, which becomes the error of the operation.
    fn also_failed(&self, _failed: &Failed) {}

    /// Runs the recipe of a missing compiler, if the user agrees.
    fn offer(&self, _recipe: &Recipe) {}

    /// Returns `false` if the user declines a build with this CPU time, which they have not asked for.
    fn accepts_build(&self, _seconds: f64, _reasons: &[BuildReason]) -> bool {
        true
    }
}
