//! Downloads outputs that enough attesters agree on, instead of building them.
//!
//! ```text
//! action ─▶ TrustState: accepted outputs ─▶ NodeClient: download from peers ─▶ store
//! ```
//!
//! Only statements determine which outputs are accepted. It does not matter which peer sends the
//! archives, because each archive is checked against the accepted hashes.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
};

use attest::judgement::TrustState;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use net::{
    control::{ControlError, NodeClient},
    driver::DownloadState,
};
use protocol::{
    action::{Action, FetchAction},
    id::NarHash,
    limits::PIECE_BYTES,
    name::Name,
    output::Outputs,
    sri::Sri,
};
use replication::DownloadError;
use store::{LookupError, Store};
use tokio::task::spawn_blocking;
use trust::verdict::Verdict;

/// Maximum number of concurrent downloads in one call to [`download`].
const CONCURRENT_DOWNLOADS_MAX: usize = 8;

/// An error that can occur while downloading from peers.
#[derive(Debug, thiserror::Error)]
pub enum SubstituteError {
    #[error(transparent)]
    Node(#[from] ControlError),
    #[error("no node is running, so there are no peers to ask")]
    NoNode,
    #[error("cannot download {nar}: {}", describe(*why))]
    DownloadFailed { nar: NarHash, why: DownloadError },
    #[error("other attesters agree on {nar}, which is not the file with the hash {wanted}")]
    Other {
        /// The archive that other attesters agree on.
        nar: NarHash,
        /// The expected hash of the file, from the derivation.
        wanted: Sri,
    },
    #[error(transparent)]
    Read(#[from] store::GetError),
}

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

fn describe(why: DownloadError) -> &'static str {
    match why {
        DownloadError::NotFound => "no reachable peer has it",
        DownloadError::Disk => "the disk is full or has failed",
        DownloadError::Corrupt => {
            "the received data is not a valid archive, or was corrupted on disk"
        }
        DownloadError::TooMany => "the node is already downloading too many archives",
    }
}

/// Finds and downloads outputs that enough attesters agree on.
pub struct Substituter {
    judgement: TrustState,
    node: Option<NodeClient>,
    pub(crate) accepts_builds: bool,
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
        Self { judgement, node, accepts_builds: true }
    }

    /// Returns a substituter that downloads only files whose hashes are known in advance.
    #[must_use]
    pub fn only_for_fetches(&self) -> Self {
        Self { judgement: self.judgement.clone(), node: self.node.clone(), accepts_builds: false }
    }

    pub fn node(&self) -> Option<&NodeClient> {
        self.node.as_ref()
    }

    /// Returns `true` if outputs can be downloaded.
    pub fn can_download(&self) -> bool {
        self.node.is_some()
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
        match spawn_blocking(move || verify(&store, &fetch, &outputs)).await {
            Ok(verified) => verified,
            Err(panic) => std::panic::resume_unwind(panic.into_panic()),
        }
    }

    /// Downloads archives of the given sizes. See [`download`].
    pub async fn download(
        &self,
        missing: &BTreeMap<NarHash, u64>,
        progress: impl Fn(u64, u64),
    ) -> Result<(), SubstituteError> {
        download(self.node.as_ref(), missing, progress).await
    }
}

/// Returns the sum of the sizes, or `u64::MAX` if it overflows. Attesters can claim any size.
pub fn total(sizes: &BTreeMap<NarHash, u64>) -> u64 {
    sizes.values().fold(0, |sum, size| sum.saturating_add(*size))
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
    if missing.is_empty() {
        return Ok(());
    }
    let node = node.ok_or(SubstituteError::NoNode)?;
    let all = total(missing);
    let received: Mutex<BTreeMap<NarHash, u64>> = Mutex::default();
    let report = |nar: NarHash, bytes: u64| {
        let mut received = received.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        received.insert(nar, bytes);
        progress(total(&received), all);
    };
    let fetch = |(nar, size): (&NarHash, &u64)| {
        let (nar, size, report_received) = (*nar, *size, &report);
        async move {
            let step = |state| {
                if let DownloadState::Running { received: pieces, .. } = state {
                    report_received(nar, pieces.saturating_mul(PIECE_BYTES).min(size));
                }
            };
            match node.download(nar, size, step).await? {
                DownloadState::Failed { reason: why } => {
                    Err(SubstituteError::DownloadFailed { nar, why })
                }
                DownloadState::Done | DownloadState::Running { .. } => {
                    report_received(nar, size);
                    Ok(())
                }
            }
        }
    };
    stream::iter(missing)
        .map(fetch)
        .buffer_unordered(CONCURRENT_DOWNLOADS_MAX)
        .try_collect::<()>()
        .await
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
