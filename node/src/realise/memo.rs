//! Remembers which actions the roots of a finished build resolve to. Repeating the build then needs
//! one lookup per root instead of one per derivation.
//!
//! The id of a derivation covers its whole graph, and local results change only if they are
//! retracted. A verdict can change with any statement, so results that depend on votes are never
//! remembered.

use std::collections::{BTreeMap, BTreeSet};

use attest::{Attested, Attester};
use protocol::{
    id::{ActionId, DerivationId},
    output::Outputs,
};
use serde::{Deserialize, Serialize};

use super::{Knowledge, Realiser};

pub(super) type Roots = BTreeMap<DerivationId, (ActionId, Outputs)>;

#[derive(Serialize, Deserialize)]
struct Memo {
    /// The action of each root, in the order of the roots.
    actions: Vec<ActionId>,
    /// `true` if the roots and all their dependencies are shared.
    is_shared: bool,
}

impl Realiser {
    fn memo_key(&self, roots: &BTreeSet<DerivationId>) -> Vec<u8> {
        let own = self.options.attester.as_ref().map(Attester::public);
        let mut key = format!("{:?} {own:?} ", self.builder.store().home()).into_bytes();
        key.extend(roots.iter().flat_map(DerivationId::as_bytes));
        key
    }

    /// Records the actions of `roots`, if all of them were built here.
    pub(super) fn remember(&self, roots: &BTreeSet<DerivationId>, built: &Roots, is_shared: bool) {
        let actions = built.values().map(|(action, _)| *action).collect();
        if built.len() == roots.len()
            && self.options.substituter.is_none()
            && matches!(*self.helpers, super::Helpers::None)
            && let Ok(memo) = serde_json::to_vec(&Memo { actions, is_shared })
        {
            self.builder.modules().cache().put(&self.memo_key(roots), &memo);
        }
    }

    /// Returns the results of `roots` if they are remembered and in the store. With `must_publish`,
    /// they must also be shared and signed as the options require.
    pub(super) fn recall(
        &self,
        roots: &BTreeSet<DerivationId>,
        known: &Knowledge<'_>,
        must_publish: bool,
    ) -> Option<Roots> {
        let memo = self.builder.modules().cache().get(&self.memo_key(roots))?;
        let memo: Memo = serde_json::from_slice(&memo).ok()?;
        let store = self.builder.store();
        let result = |(root, action): (&DerivationId, &ActionId)| {
            let built = store.realisation(action).ok()??;
            let is_shared =
                || !self.options.share || memo.is_shared && store.is_shared_action(action);
            let is_signed = |key: &Attester| {
                let status = attest::status(store, &key.public(), &built);
                matches!(status, Ok(Some(Attested::Known | Attested::Private)))
            };
            let is_complete = built.outputs.values().all(|output| store.contains(&output.nar))
                && (!must_publish || is_shared() && self.options.attester.iter().all(is_signed));
            is_complete.then_some((*root, (*action, built.outputs)))
        };
        known
            .retractions
            .is_empty()
            .then(|| roots.iter().zip(&memo.actions).map(result).collect())?
    }
}
