//! Asks peers for this machine's own feed, so that a key never signs one entry of it twice.

use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use attest::FeedSync;
use protocol::key::AttesterKey;
use store::Store;

use crate::machine::{Call, Reach, Result};

/// Maximum time to wait for peers before signing.
const SYNC_TIMEOUT: Duration = Duration::from_secs(35);

/// Minimum interval between queries to peers.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct AskPeers {
    call: Call,
    reach: Reach,
    last_attempt: Mutex<Option<Attempt>>,
}

struct Attempt {
    ended: Instant,
    result: Result<(), String>,
}

impl AskPeers {
    pub(super) fn new(call: Call, reach: Reach) -> Self {
        Self { call, reach, last_attempt: Mutex::default() }
    }

    fn ask(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<()> {
        let (Some(node), _local) = self.call.connect(store, self.reach)? else { return Ok(()) };

        let synced = async {
            loop {
                let status = node.status().await?;
                if status.synced_key == Some(own.to_string()) {
                    // The mirrors may have answered before the node had waited for its peers.
                    let client = self.call.offline_client();
                    let Some(last) = client.state.last() else { return Ok(()) };
                    return Ok(client.confirm_feed(&last, Some(&status))?);
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };

        // `Call::block_on` cannot be used here: the front end would intercept Ctrl-C, and a node
        // has its own handler for that signal.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(async { tokio::time::timeout(SYNC_TIMEOUT, synced).await });
        result.unwrap_or_else(|_| Err(io::Error::other("a peer has not sent them in time").into()))
    }
}

impl FeedSync for AskPeers {
    fn sync(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<(), String> {
        tokio::task::block_in_place(|| {
            let mut last = self.last_attempt.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(attempt) = &*last
                && attempt.ended.elapsed() < SYNC_INTERVAL
            {
                return attempt.result.clone();
            }

            let result = self.ask(store, own).map_err(|error| with_causes(&error));
            *last = Some(Attempt { ended: Instant::now(), result: result.clone() });
            result
        })
    }
}

impl fmt::Debug for AskPeers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AskPeers").field("reach", &self.reach).finish_non_exhaustive()
    }
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let mut texts = Vec::from_iter(chain.map(ToString::to_string));
    texts.dedup_by(|cause, above| above.contains(cause.as_str()));
    texts.join(": ")
}
