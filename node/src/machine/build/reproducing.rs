//! Prepares one step of a package for a rebuild, so that no peer has to describe it.

use std::{collections::BTreeMap, sync::Arc};

use eval::{Evaluation, Root};
use protocol::id::DerivationId;
use store::Store;

use crate::{
    machine::{BuildOptions, Call, PackageError, Result, votes::packages::JudgedPackage},
    rebuild::Subject,
};

/// Downloads the inputs of a step if they are accepted, and builds the others. If this machine gets
/// other inputs than the builders, the result is another action than that of the step.
pub fn prepare(
    call: &Call,
    store: &Arc<Store>,
    package: &JudgedPackage,
    step: &DerivationId,
    options: &BuildOptions,
) -> Result<Subject> {
    let derivation = package.derivation(step);
    call.machine.add_sources(store, &package.evaluation)?;
    let as_root = |input: DerivationId| Root {
        attribute: String::new(),
        derivation: input,
        name: package.derivation(&input).name().clone(),
        output: None,
        ..package.evaluation.roots[0].clone()
    };
    let roots = Vec::from_iter(derivation.dependencies().into_iter().map(as_root));
    let mut inputs = BTreeMap::new();
    if !roots.is_empty() {
        let evaluation = Evaluation { roots, ..package.evaluation.clone() };
        inputs = call.build_from(store, &package.origin, &evaluation, options)?.roots;
    }
    let action = derivation
        .resolve(|input, output| {
            let (_, outputs) = inputs.get(input)?;
            Some(outputs.get(output)?.nar)
        })
        .map_err(|_| PackageError::InputsUnknown(package.name.clone()))?;
    Ok(Subject::evaluated(action, derivation.name().clone()))
}
