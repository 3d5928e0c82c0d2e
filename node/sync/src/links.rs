//! Gets the document of a link from any of its sources.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use mirror::{Address, Link, invitation::Invitation};
use net::handle::Handle;
use store::Store;
use tokio::time::{sleep, timeout};
use tracing::debug;
use trust::group::Document;

use crate::{Error, Event, GroupClient, JoinPlan, Result, refresh::versions, supplier::on_thread};

/// Time for which only the first mirror of a link is asked.
const HEAD_START: Duration = Duration::from_secs(1);

/// Maximum time for the nodes of a link to connect and to answer.
const NODES_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which those nodes are asked.
const NODES_INTERVAL: Duration = Duration::from_millis(20);

/// The version that a link names, and the mirror that has supplied it.
struct Opened {
    document: Document,
    mirror: Option<Address>,
}

impl GroupClient {
    /// Like [`GroupClient::plan_join`], for the version that a link names.
    pub fn plan_invitation(&self, store: &Arc<Store>, link: &Invitation) -> Result<JoinPlan> {
        if self.settings.offline || self.settings.fetch.offline {
            return Err(Error::Offline);
        }

        let needs_node = !link.nodes.is_empty() && self.peers.client().is_none();
        let _temporary = if needs_node { Some(self.start_node(store, true)?) } else { None };

        let Opened { document, mirror } = self.block_on(open(self, link))??;
        self.plan_join_by(document, mirror.or(link.mirrors.first().cloned()), Some(link))
    }
}

/// Returns the first answer. If there is none, the error is that of the first source.
async fn open(client: &GroupClient, link: &Invitation) -> Result<Opened> {
    let handle = client.peers.handle();
    handle.introduce(&link.nodes).await;

    let mut sources = Vec::new();
    for mirror in &link.mirrors {
        sources.push(from_mirror(client, mirror, link).boxed_local());
    }
    if !link.nodes.is_empty() {
        sources.push(from_nodes(client, &handle, link).boxed_local());
    }

    let mut attempts = FuturesUnordered::from_iter(sources.into_iter().enumerate().map(
        async |(place, attempt)| {
            sleep(if place == 0 { Duration::ZERO } else { HEAD_START }).await;
            (place, attempt.await)
        },
    ));

    let mut first_error = Error::LinkUnanswered;
    while let Some((place, result)) = attempts.next().await {
        match result {
            Ok(opened) => {
                if let Error::Mirror(fault) = &first_error {
                    client.notify(Event::Mirror(fault));
                }
                return Ok(opened);
            }
            Err(error) if place == 0 => first_error = error,
            // The error may contain the link's address, which must stay out of the log.
            Err(_) => debug!(place, "a further source of the link has failed"),
        }
    }
    Err(first_error)
}

async fn from_mirror(client: &GroupClient, address: &Address, link: &Invitation) -> Result<Opened> {
    let mirrors = client.mirror_of_link(address.clone(), link.secret)?.ok_or(Error::Offline)?;
    let single = Link { address: address.clone(), version: link.version };
    let document = on_thread(move || mirrors.pinned(&single)).await?;
    Ok(Opened { document, mirror: Some(address.clone()) })
}

async fn from_nodes(client: &GroupClient, handle: &Handle, link: &Invitation) -> Result<Opened> {
    let ask = async {
        loop {
            let files = handle.versions(link.version.number, link.secret).await;
            // A copy without enough signatures has the same hash, and must not hide a complete one.
            let complete = versions::parse_offers(&files).find(|offer| {
                offer.acknowledgement() == link.version
                    && offer.check_adoption(None, u64::MAX).is_ok()
            });
            match complete {
                Some(document) => return Opened { document, mirror: None },
                None => sleep(NODES_INTERVAL).await,
            }
        }
    };
    if let Ok(opened) = timeout(NODES_TIMEOUT, ask).await {
        return Ok(opened);
    }

    let Some(node) = client.peers.client() else { return Err(Error::LinkUnanswered) };
    let status = node.status().await?;
    let is_own = |ticket: &protocol::ticket::Ticket| {
        net::peers::id_of(&ticket.node).is_some_and(|id| id.to_string() == status.node)
    };
    if link.nodes.iter().all(is_own) {
        return Err(Error::LinkToOwnNode);
    }
    if status.peers.is_empty() {
        return Err(Error::LinkUnreachable(link.addresses()));
    }
    Err(Error::LinkUnanswered)
}
