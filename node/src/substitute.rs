//! Downloads outputs that enough attesters agree on, instead of building them.
//!
//! ```text
//! action ─▶ TrustState: accepted outputs ─▶ Suppliers: mirrors, then peers ─▶ store
//! ```
//!
//! Only statements determine which outputs are accepted. It does not matter who sends the
//! archives, because each archive is checked against the accepted hashes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use attest::judgement::TrustState;
use net::control::NodeClient;
use protocol::{
    action::{Action, FetchAction},
    id::{DerivationId, NarHash},
    name::Name,
    output::{Output, Outputs},
};
use store::{LookupError, Store};
use trust::verdict::Verdict;

#[doc(inline)]
pub use crate::supplier::{SubstituteError, total};
use crate::supplier::{Suppliers, on_thread};

/// Checks that the outputs of a fetch contain the file whose hash is given in the derivation
/// (SPEC §16). This check is necessary no matter how many attesters agree. The outputs must be in
/// the store.
pub fn verify(
    store: &Store,
    fetch: &FetchAction,
    outputs: &Outputs,
) -> Result<(), SubstituteError> {
    for output in outputs.values() {
        if !fetch::output_matches(fetch, &store.open_nar(&output.nar)?) {
            return Err(SubstituteError::Other { nar: output.nar, wanted: fetch.sri.clone() });
        }
    }
    Ok(())
}

/// Finds and downloads outputs that enough attesters agree on.
#[derive(Clone)]
pub struct Substituter {
    judgement: TrustState,
    node: Option<NodeClient>,
    suppliers: Suppliers,
    accepts: Accepts,
    /// `true` if a vote must not name a private archive. The voter's build file could read it.
    pub(crate) hides_private: bool,
    /// `true` if the build is a member's work for its group.
    pub(crate) is_for_group: bool,
    pub(crate) needs_download: NeedsDownload,
}

/// Returns `true` if no build may replace the failed download of a derivation.
pub(crate) type NeedsDownload = Arc<dyn Fn(&DerivationId) -> bool + Send + Sync>;

/// The actions for which votes replace an execution.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Accepts {
    All,
    Fetches,
    None,
}

impl fmt::Debug for Substituter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Substitutes").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Substituter {
    /// Creates a substituter that downloads through `node`. Without a node, only outputs that are
    /// already in the store can be used.
    pub fn new(judgement: TrustState, node: Option<NodeClient>) -> Self {
        Self {
            judgement,
            suppliers: node.as_ref().into(),
            node,
            accepts: Accepts::All,
            hides_private: false,
            is_for_group: false,
            needs_download: Arc::new(|_| false),
        }
    }

    /// Replaces the sources of archives.
    #[must_use]
    pub fn with_suppliers(self, suppliers: Suppliers) -> Self {
        Self { suppliers, ..self }
    }

    /// Returns a substituter that serves only `nar:` locations, which need no votes.
    pub(crate) fn without_votes(self) -> Self {
        Self { accepts: Accepts::None, ..self }
    }

    pub(crate) fn accepts(&self, action: &Action) -> bool {
        self.accepts == Accepts::All
            || self.accepts == Accepts::Fetches && matches!(action, Action::Fetch(_))
    }

    pub(crate) fn may_execute_instead(&self, task: &crate::schedule::Task) -> bool {
        matches!(task.action, Action::Fetch(_)) || !(self.needs_download)(&task.derivation)
    }

    /// Returns `true` if a supplier may lack one output, and still have the next.
    pub(crate) fn has_mirrors(&self) -> bool {
        self.suppliers.0.len() > usize::from(self.node.is_some())
    }

    /// Returns a substituter that downloads only files whose hashes are known in advance.
    #[must_use]
    pub fn only_for_fetches(&self) -> Self {
        Self { accepts: Accepts::Fetches, ..self.clone() }
    }

    pub fn node(&self) -> Option<&NodeClient> {
        self.node.as_ref()
    }

    /// Returns `true` if outputs can be downloaded.
    pub fn can_download(&self) -> bool {
        self.accepts != Accepts::None && !self.suppliers.0.is_empty()
    }

    /// Returns the verdict on an action under the policy for `package`.
    pub fn judge(&self, action: &Action, package: &Name) -> Result<Verdict, LookupError> {
        self.judgement.judge(action, package)
    }

    /// Downloads the missing outputs of an action. `progress` receives the number of bytes
    /// downloaded so far and the total size.
    ///
    /// # Errors
    ///
    /// If this returns an error, completed downloads stay in the store.
    pub async fn download_outputs(
        &self,
        store: &Arc<Store>,
        action: &Action,
        outputs: &Outputs,
        progress: impl Fn(u64, u64),
    ) -> Result<(), SubstituteError> {
        let missing = outputs.values().filter(|output| !store.contains(&output.nar));
        let missing: BTreeMap<NarHash, u64> =
            missing.map(|output| (output.nar, output.size)).collect();
        self.download(&missing, progress).await?;
        let Action::Fetch(fetch) = action.clone() else { return Ok(()) };
        let (store, outputs) = (store.clone(), outputs.clone());
        on_thread(move || verify(&store, &fetch, &outputs)).await
    }

    /// Downloads the file of a fetch by the claim of any voter. No quorum is needed, because the file
    /// is checked against the hash in the action.
    pub(crate) async fn claimed_file(
        &self,
        store: &Arc<Store>,
        action: &Action,
        bytes_max: u64,
    ) -> Option<Outputs> {
        let is_usable = |output: &Output| {
            output.size <= bytes_max
                && (store.is_shared_nar(&output.nar) || !store.contains(&output.nar))
        };
        let claims = self.judgement.claims(&action.id()).ok()?;
        let claimed = BTreeSet::from_iter(claims.votes().map(|(_, vote)| vote.outputs.clone()));

        for outputs in claimed {
            if outputs.keys().eq([&Name::out()])
                && outputs.values().all(is_usable)
                && self.download_outputs(store, action, &outputs, |_, _| {}).await.is_ok()
            {
                // The claim may have a false size, which this machine must not sign.
                let has_size = |output: &Output| {
                    store.open_nar(&output.nar).is_ok_and(|archive| archive.size() == output.size)
                };
                if outputs.values().all(has_size) {
                    return Some(outputs);
                }
            }
        }
        None
    }

    /// Downloads archives of the given sizes. See [`download`].
    pub async fn download(
        &self,
        missing: &BTreeMap<NarHash, u64>,
        progress: impl Fn(u64, u64),
    ) -> Result<(), SubstituteError> {
        self.suppliers.download(missing, progress).await
    }
}

/// Downloads archives of the given sizes through `node`. `progress` receives the number of bytes
/// downloaded so far and the total size.
///
/// # Errors
///
/// If this returns an error, completed downloads stay in the store.
pub async fn download(
    node: Option<&NodeClient>,
    missing: &BTreeMap<NarHash, u64>,
    progress: impl Fn(u64, u64),
) -> Result<(), SubstituteError> {
    Suppliers::from(node).download(missing, progress).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overflowing_sum_is_capped() {
        let sizes = [(1, u64::MAX), (2, u64::MAX), (3, 1)]
            .map(|(n, size)| (NarHash::from_bytes([n; 32]), size));
        assert_eq!(total(&sizes.into()), u64::MAX);
    }
}
