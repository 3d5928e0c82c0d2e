//! The derivations that one output needs.

use std::collections::BTreeSet;

use eval::Evaluation;
use protocol::{
    derivation::{Build, Fetch, Kind},
    id::DerivationId,
};
use store::{Archive, Store};
use trust::resolve::Resolution;

pub(super) struct Graph<'g> {
    pub(super) store: &'g Store,
    pub(super) evaluation: &'g Evaluation,
    resolution: &'g Resolution,
    pub(super) root: DerivationId,
    /// The root and its dependencies, each after its inputs.
    pub(super) ids: Vec<DerivationId>,
}

impl<'g> Graph<'g> {
    pub(super) fn new(
        store: &'g Store,
        evaluation: &'g Evaluation,
        resolution: &'g Resolution,
        root: DerivationId,
    ) -> Self {
        let mut needed = BTreeSet::from([root]);
        let mut ids = Vec::new();
        for id in resolution.nodes.iter().rev().map(|node| node.derivation) {
            if needed.contains(&id) {
                needed.extend(evaluation.derivations[&id].dependencies());
                ids.push(id);
            }
        }
        ids.reverse();
        Self { store, evaluation, resolution, root, ids }
    }

    pub(super) fn kind(&self, id: &DerivationId) -> &'g Kind {
        self.evaluation.derivations[id].kind()
    }

    pub(super) fn fetches(&self) -> impl Iterator<Item = (DerivationId, &'g Fetch)> {
        self.ids.iter().filter_map(|id| match self.kind(id) {
            Kind::Fetch(fetch) => Some((*id, fetch)),
            Kind::Build(_) => None,
        })
    }

    pub(super) fn builds(&self) -> impl Iterator<Item = &'g Build> {
        self.ids.iter().filter_map(|id| match self.kind(id) {
            Kind::Build(build) => Some(build),
            Kind::Fetch(_) => None,
        })
    }

    /// Returns those outputs of a derivation that are in the store.
    pub(super) fn outputs(&self, id: &DerivationId) -> impl Iterator<Item = Archive> {
        let node = self.resolution.nodes.iter().find(|node| node.derivation == *id);
        let outputs = node.and_then(|node| node.state.outputs()).into_iter().flatten();
        let present = outputs.filter(|(_, output)| self.store.contains(&output.nar));
        present.flat_map(|(_, output)| self.store.open_nar(&output.nar))
    }
}
