//! Gets only the ends of long feeds, for a user who relies on the members' reports (SPEC §26.4).

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use attest::feed_checkpoint::{FeedCheckpoint, GAP_MAX, TAIL_ENTRIES_MAX, Tail};
use futures::future::join_all;
use libp2p::PeerId;
use protocol::{
    evidence::UnverifiedEvidence,
    limits::RESPONSE_BYTES_MAX,
    message::{Request, Response},
    statement::Unverified,
};
use replication::gaps::Skipped;
use tokio::{sync::mpsc, time::timeout};
use trust::results::{self, Encoded};

use super::{
    Driver, Event,
    requests::{ask, round_trip},
};
use crate::node_id;

/// The numbers of last entries that are requested, until they include a report. Usually it is the last.
const TAIL_LENGTHS: [u64; 3] = [4, 160, TAIL_ENTRIES_MAX];

/// Maximum time that a silent peer delays a command.
const TAIL_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of concurrent requests. A peer answers 16.
const REQUESTS_MAX: usize = 8;

impl Driver {
    /// Makes the node skip long feeds while `is_brief` is set.
    #[doc(hidden)]
    #[must_use]
    pub fn with_brevity(mut self, is_brief: Arc<AtomicBool>) -> Self {
        self.is_brief = is_brief;
        self.limit_gaps();
        self
    }

    pub(super) fn limit_gaps(&mut self) {
        let gap_max = self.is_brief.load(Ordering::Relaxed).then_some(GAP_MAX);
        self.replicator.limit_gaps(gap_max, self.now());
    }

    /// Requests the end of each skipped copy, unless the store's feed checkpoint ends there. A shorter
    /// copy may end with a succession that the longer one ignores.
    pub(super) fn request_tails(&self) -> impl Future<Output = Vec<Tail>> + use<> {
        let skipped = self.replicator.skipped();
        let home = self.store.home().to_owned();
        let events = self.sender.clone();

        async move {
            let request = async |copy: Skipped| {
                let known = FeedCheckpoint::load(&home, &copy.attester)
                    .map_or(0, |known| known.head().len());
                let mut entries = None;
                if known != copy.len {
                    entries =
                        timeout(TAIL_TIMEOUT, last_entries(&events, copy)).await.ok().flatten();
                }
                Tail { key: copy.attester, len: copy.len, entries: entries.unwrap_or_default() }
            };

            let mut tails = Vec::new();
            for copies in skipped.chunks(REQUESTS_MAX) {
                let requests = Vec::from_iter(copies.iter().copied().map(&request));
                tails.extend(join_all(requests).await);
            }
            tails
        }
    }
}

async fn last_entries(events: &mpsc::Sender<Event>, copy: Skipped) -> Option<Vec<Encoded>> {
    let peer = node_id::to_peer_id(&copy.node)?;
    for len in TAIL_LENGTHS {
        let request =
            Request::Statements { attester: copy.attester, from: copy.len.saturating_sub(len) };
        let entries = statements(events, peer, request).await?;
        if entries.iter().any(|entry| results::signed_report(&entry.statement().body).is_some()) {
            return Some(entries.iter().map(Encoded::from).collect());
        }
    }
    None
}

async fn statements(
    events: &mpsc::Sender<Event>,
    peer: PeerId,
    request: Request,
) -> Option<Vec<Unverified>> {
    let stream = ask(events, |reply| Event::Open { peer, protocol: crate::QUERY, reply }).await?;
    let bytes = round_trip(stream, request.to_bytes(), RESPONSE_BYTES_MAX).await.ok()?;
    let Ok(Response::Items(items)) = Response::from_bytes(&bytes) else { return None };

    let statement = |item| match item {
        UnverifiedEvidence::Statement(entry) => Some(entry),
        _ => None,
    };
    items.into_iter().map(statement).collect()
}
