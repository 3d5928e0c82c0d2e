//! Builds for the peers in the setting `buildFor`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use attest::Attested;
use net::{
    PeerId,
    control::NodeClient,
    driver::{
        NodeEvent,
        execute::{Answer, Handler},
    },
};
use protocol::id::ActionId;
use store::Store;
use tokio::sync::Semaphore;

use crate::{
    machine::{Call, Result},
    rebuild::{RebuildError, Rebuilder, Rebuilt},
    running,
};

/// Maximum time to wait for the requesting peer's attestation of a fetch. A rebuilder needs an
/// attestation to learn which archive contains the fetched file.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that all requests of peers share.
struct PeerBuilder {
    allowed: Vec<PeerId>,
    rebuilder: Rebuilder,
    /// One permit for each concurrent build.
    slots: Semaphore,
    node: NodeClient,
    log: Box<dyn Fn(NodeEvent) + Send + Sync>,
}

impl Call {
    /// Returns the handler with which a node builds for the peers in `buildFor`, if there are any.
    pub fn builder_for_peers(
        &self,
        store: &Arc<Store>,
        node: NodeClient,
        log: impl Fn(NodeEvent) + Send + Sync + 'static,
    ) -> Result<Option<Handler>> {
        let whole = self.machine.whole_config()?;
        let config = whole.config();
        if whole.build_for().is_empty() {
            return Ok(None);
        }
        let builder = Arc::new(PeerBuilder {
            allowed: whole.build_for(),
            rebuilder: self.rebuilder(store, Some(node.clone()), config.watch.limits)?,
            slots: Semaphore::new(config.watch.jobs.min(Semaphore::MAX_PERMITS)),
            node,
            log: Box::new(log),
        });
        Ok(Some(Arc::new(move |peer, action| Box::pin(builder.clone().answer(peer, action)))))
    }
}

impl PeerBuilder {
    async fn answer(self: Arc<Self>, peer: PeerId, action: ActionId) -> Answer {
        if !self.allowed.contains(&peer) {
            return Answer::Refused;
        }
        let Ok(_slot) = self.slots.try_acquire() else { return Answer::Busy };
        // Another local process has locked the action, and may have asked this same peer to build
        // it. Waiting for the lock could then deadlock.
        if let Ok(Some(other)) = running::find(self.rebuilder.store().home(), &action)
            && other.pid != std::process::id()
        {
            return Answer::Failed;
        }
        let why = match rebuild(&self.rebuilder, action).await {
            Ok(Rebuilt::Built { attested: Attested::Private, .. }) => {
                "the build is private here".into()
            }
            Ok(Rebuilt::Built { .. }) => {
                // A status request makes the node reread the store, and announce the vote at once.
                let _ = self.node.status().await;
                return Answer::Done;
            }
            Ok(Rebuilt::Failed { failure, .. }) => failure.to_string(),
            Err(error) => error.to_string(),
        };
        let message = format!("cannot build {action} for {peer}: {why}");
        (self.log)(NodeEvent::Warning { message });
        Answer::Failed
    }
}

async fn rebuild(rebuilder: &Rebuilder, action: ActionId) -> Result<Rebuilt, RebuildError> {
    let _inputs = running::inhibit_gc(rebuilder.store()).await?;
    let (subject, begun) = (rebuilder.find(action).await?, Instant::now());
    loop {
        match rebuilder.rebuild(subject.clone(), &|_| ()).await {
            Err(RebuildError::NoFile { .. }) if begun.elapsed() < STATEMENT_TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(100)).await
            }
            result => return result,
        }
    }
}
