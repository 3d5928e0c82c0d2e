//! Keeps only the last report of each long feed, for a user who needs no old votes (SPEC §26.4).

use std::{collections::BTreeSet, sync::Arc};

use attest::{
    agreement::Agreement,
    feed_checkpoint::{FeedCheckpoint, Tail},
    group::Membership,
    judgement::Excerpts,
};
use mirror::LightFeeds;
use protocol::{
    evidence::{Evidence, KeyProofs},
    feed::Head,
    id::ActionId,
    key::AttesterKey,
    statement::Signed,
};
use store::Store;
use tracing::warn;
use trust::ledger::ActionClaim;

use crate::{Event, GroupClient, Result};

/// The extent to which a machine knows the feeds that its sources have announced.
pub(crate) enum Coverage {
    WholeFeeds,
    Checkpoints,
    /// A feed checkpoint names a key whose feed has not been requested yet.
    NewSuccessor,
    /// A feed has no usable report, so its old entries are needed.
    Insufficient,
}

/// The meaning of the entries that lie between a stored feed and its feed checkpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gaps {
    /// The skipped entries may contain a dissent about any action.
    Doubted,
    /// The caller learns of any dissent from the reports instead.
    Reported,
}

/// The excerpts and the feed checkpoints that go beyond the feeds in a store.
struct CheckpointedFeeds {
    light: Arc<LightFeeds>,
    checkpoints: Vec<FeedCheckpoint>,
    /// The voters whose claims count as unavailable.
    doubted: Vec<AttesterKey>,
    on_missing: Box<dyn Fn(&AttesterKey) + Send + Sync>,
    gaps: Gaps,
}

impl Excerpts for CheckpointedFeeds {
    fn feeds(&self) -> Vec<(Head, &[Signed])> {
        let checkpointed =
            self.checkpoints.iter().map(|checkpoint| (checkpoint.head(), &checkpoint.others[..]));
        checkpointed.chain(self.light.feeds()).collect()
    }

    fn claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        if self.gaps == Gaps::Reported {
            return self.available_claims(action);
        }

        for key in &self.doubted {
            (self.on_missing)(key);
        }
        let claims = self.light.claims(action);
        if self.doubted.is_empty() { claims } else { None }
    }

    fn available_claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        let mut claims = self.light.available_claims(action).unwrap_or_default();
        for signed in self.checkpoints.iter().flat_map(|checkpoint| &checkpoint.tail) {
            if ActionClaim::from_statement(signed).is_some_and(|claim| claim.action == *action) {
                claims.push(signed.clone());
            }
        }
        Some(claims)
    }
}

impl GroupClient {
    /// Returns the feed checkpoints of some keys and their successors, unless the store has all
    /// their entries.
    pub(crate) fn checkpoints(
        &self,
        store: &Store,
        keys: Vec<AttesterKey>,
    ) -> Result<Vec<FeedCheckpoint>> {
        let mut ahead = Vec::new();
        for checkpoint in FeedCheckpoint::load_all(&self.files.directory, keys, |key| {
            stored_successor(store, key)
        }) {
            let key = checkpoint.head().attester();
            if checkpoint.head().len() > store.head(&key)?.len() && is_sound(store, &key)? {
                ahead.push(checkpoint);
            }
        }
        Ok(ahead)
    }

    /// Returns all that this machine knows of feeds beyond the store, or `None` without a group or a link.
    pub(crate) fn excerpts(
        &self,
        group: Option<&Membership>,
        store: &Store,
        gaps: Gaps,
    ) -> Result<Option<Arc<dyn Excerpts>>> {
        let Some(mut light) = self.light_feeds_in(group, store)? else { return Ok(None) };
        let Some(group) = group else { return Ok(Some(light)) };
        if gaps == Gaps::Reported {
            // The reports tell of any dissent in the blocks that this machine lacks.
            light = self.muted().load_light_feeds(store, None)?;
        }

        let roster = self.roster_in(Some(group))?;
        let mut checkpoints =
            self.checkpoints(store, roster.iter().map(|(_, voter)| voter.key).collect())?;
        let indexed = Vec::from_iter(light.feeds().into_iter().map(|(head, _)| head));
        checkpoints.retain(|checkpoint| {
            let own = checkpoint.head();
            !indexed.iter().any(|head| head.attester() == own.attester() && head.len() >= own.len())
        });
        let doubted = checkpoints.iter().map(|checkpoint| checkpoint.head().attester()).collect();

        // A former member may have approved its own removal.
        let former =
            Agreement::read(&self.files.directory, &group.chain)?.awaited_members(&group.chain);
        checkpoints.extend(self.checkpoints(store, former.into_iter().collect())?);

        let observer = self.observer.clone();
        let on_missing = Box::new(move |key: &AttesterKey| {
            observer.notify(Event::VotesUnavailable { key, name: roster.name_of(key) });
        });
        Ok(Some(Arc::new(CheckpointedFeeds { light, checkpoints, doubted, on_missing, gaps })))
    }

    /// Saves the longest valid one of each feed's tails, with its report.
    pub(crate) fn keep_checkpoints(&self, store: &Arc<Store>, tails: &[Tail]) -> Result<Coverage> {
        let mut verified = Vec::from_iter(tails.iter().filter_map(Tail::verify));
        verified.sort_by_key(|tail| std::cmp::Reverse(tail.head().len()));
        // Requesting all reports together takes only one round trip.
        self.pages(store)
            .load(&Vec::from_iter(BTreeSet::from_iter(verified.iter().map(|tail| tail.page()))));

        let mut has_new_successor = false;
        for tail in verified {
            let key = tail.head().attester();
            let known = FeedCheckpoint::load(&self.files.directory, &key);
            if let Some(fork) = known.as_ref().and_then(|known| tail.contradiction(&known.tail)) {
                store.ingest([Evidence::Equivocation(fork)])?;
            }
            if known.is_some_and(|known| known.head().len() >= tail.head().len()) {
                continue;
            }

            let page = self.offline().pages(store).load(&[tail.page()]).pop().flatten();
            if let Some(checkpoint) = page.and_then(|archive| tail.complete(&archive)) {
                checkpoint.save(&self.files.directory)?;
                if checkpoint.successor().is_some() {
                    has_new_successor = true;
                }
            }
        }
        if has_new_successor {
            return Ok(Coverage::NewSuccessor);
        }

        let mut coverage = Coverage::WholeFeeds;
        for Tail { key, len, .. } in tails {
            if store.head(key)?.len() >= *len {
                continue;
            }
            let checkpointed = FeedCheckpoint::load(&self.files.directory, key)
                .map_or(0, |checkpoint| checkpoint.head().len());
            if checkpointed < *len || !is_sound(store, key)? {
                return Ok(Coverage::Insufficient);
            }
            coverage = Coverage::Checkpoints;
        }
        Ok(coverage)
    }
}

/// Returns `false` if a thief may have signed a key's report, which could then invent early entries.
fn is_sound(store: &Store, key: &AttesterKey) -> Result<bool> {
    let proofs = KeyProofs::from_iter(&store.key_evidence(key)?);
    Ok(proofs.revoked_since.is_none() && !proofs.has_equivocated)
}

/// Returns the successor that a key's stored feed names.
fn stored_successor(store: &Store, key: &AttesterKey) -> Option<AttesterKey> {
    match attest::key_status(store, key) {
        Ok(status) => status.successor(),
        // The key's feed checkpoint may still name the successor.
        Err(error) => {
            warn!(%key, %error, "cannot read the status of a key");
            None
        }
    }
}
