//! Finds the builds that keep a package from being built.

use std::sync::Arc;

use eval::{Mode, Root};
use protocol::{id::ActionId, name::Name};
use store::{Store, failed};

use crate::machine::{Call, Project, Result, ran_without_outputs, single_root};

/// Returns the failed inputs of a package. If none has failed, returns those that were stopped.
pub fn inputs(
    call: &Call,
    store: &Arc<Store>,
    project: &Project,
    attribute: &str,
) -> Result<Vec<(Name, ActionId)>> {
    let (_, mut evaluation) = call.evaluate(project, Some(attribute), Mode::Build)?;
    // Only the states of roots are reported.
    let root = single_root(&evaluation, attribute)?.clone();
    let as_root = |derivation| Root { derivation, ..root.clone() };
    evaluation.roots = evaluation.derivations.keys().copied().map(as_root).collect();
    let mut unfinished = Vec::new();
    for (derivation, state) in call.known(store, &evaluation)? {
        if let (Some(action), None) = state
            && ran_without_outputs(store, &action)?
        {
            unfinished.push((evaluation.derivations[&derivation].name().clone(), action));
        }
    }
    unfinished.sort();
    let (failed, stopped): (Vec<_>, _) =
        unfinished.into_iter().partition(|(_, action)| failed::is_marked(store, action));
    Ok(if failed.is_empty() { stopped } else { failed })
}
