//! Converts between an evaluated package and the details of its signed result.

use std::collections::{BTreeMap, BTreeSet};

use bom::bill::Bill;
use eval::{About, Evaluation, Root};
use protocol::{action::Action, derivation::Kind, id::DerivationId, name::Name, output::Outputs};
use serde_json::json;
use trust::results::{Details, Package, Step};

use super::catalogues::permissions;
use crate::machine::{Result, project::evaluation::inputs_first};

/// Returns the details of an evaluation's only package, or `None` if `outputs` does not know a step.
pub(crate) fn from_evaluation(
    evaluation: &Evaluation,
    mut outputs: impl FnMut(&Action, &Name) -> Result<Option<Outputs>>,
) -> Result<Option<Details>> {
    let order = inputs_first(evaluation)?;
    let [root] = &evaluation.roots[..] else { return Ok(None) };
    if evaluation.is_incomplete || order.last() != Some(&root.derivation) {
        return Ok(None);
    }

    let reads = BTreeSet::from_iter(
        evaluation.derivations.reads.outputs.iter().map(|read| read.derivation),
    );
    let mut known = BTreeMap::<DerivationId, Outputs>::new();
    let mut steps = Vec::new();
    for id in order {
        let derivation = &evaluation.derivations[&id];
        let Ok(action) =
            derivation.resolve(|input, output| Some(known.get(input)?.get(output)?.nar))
        else {
            return Ok(None);
        };
        let Some(outputs) = outputs(&action, derivation.name())? else { return Ok(None) };

        known.insert(id, outputs.clone());
        steps.push(Step {
            name: derivation.name().clone(),
            action: action.id(),
            outputs,
            is_fetch: matches!(derivation.kind(), Kind::Fetch(_)),
            is_read: reads.contains(&id),
        });
    }

    let package = Package {
        derivation: root.derivation,
        output: root.output.clone(),
        main: root.main.clone(),
        version: root.version.clone(),
        description: root.description.clone(),
        access: permissions(&root.access),
    };
    Ok(Some(Details { package, steps, bill: json!(Bill::new(&evaluation.derivations, root)) }))
}

/// Returns the root that the evaluation of an entry's package would have, unless its fields are invalid.
pub(crate) fn to_root(details: &Details, attribute: &str) -> Option<Root> {
    let Package { derivation, output, main, version, description, access } =
        details.package.clone();
    Some(Root {
        attribute: attribute.into(),
        derivation,
        name: details.steps.last()?.name.clone(),
        output,
        main,
        access: serde_json::from_value(access.into()).ok()?,
        description,
        version,
        about: About::default(),
        question: None,
    })
}
