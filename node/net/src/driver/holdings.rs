//! Asks the group's nodes whether they have fetched some archives.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use libp2p::PeerId;
use protocol::{
    id::NarHash,
    limits::{REQUEST_ARCHIVES_MAX, RESPONSE_BYTES_MAX},
    message::{Request, Response},
};
use tokio::{sync::mpsc, time::timeout};

use super::{
    Driver, Event,
    requests::{ask, round_trip},
};

/// Maximum time for one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl Driver {
    /// Returns those of the archives that a connected node of the group has.
    pub(super) fn request_holdings(
        &self,
        nars: BTreeSet<NarHash>,
    ) -> impl Future<Output = BTreeSet<NarHash>> + use<> {
        let peers =
            Vec::from_iter(self.connected.keys().copied().filter(|peer| self.is_fellow(peer)));
        let events = self.sender.clone();

        async move {
            let mut held = BTreeSet::new();
            for batch in Vec::from_iter(nars).chunks(REQUEST_ARCHIVES_MAX) {
                let requests =
                    peers.iter().map(|peer| timeout(ANSWER_TIMEOUT, have(&events, *peer, batch)));
                held.extend(join_all(requests).await.into_iter().flatten().flatten().flatten());
            }
            held
        }
    }
}

async fn have(
    events: &mpsc::Sender<Event>,
    peer: PeerId,
    nars: &[NarHash],
) -> Option<Vec<NarHash>> {
    let request = Request::Have { nars: nars.into() };
    let stream = ask(events, |reply| Event::Open { peer, protocol: crate::QUERY, reply }).await?;
    let bytes = round_trip(stream, request.to_bytes(), RESPONSE_BYTES_MAX).await.ok()?;

    let Ok(Response::Have(held)) = Response::from_bytes(&bytes) else { return None };
    Some(held)
}
