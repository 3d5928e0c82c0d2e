//! Keeps only the last report of each long feed, for a user who needs no old votes (SPEC §26.4).

use std::{collections::BTreeSet, sync::Arc};

use attest::{
    agreement::Agreement,
    feed_checkpoint::{FeedCheckpoint, Tail, VerifiedTail},
    group::Membership,
    judgement::Excerpts,
    skipped_feed::{self, SkippedFeed, remember},
};
use mirror::LightFeeds;
use protocol::{evidence::Evidence, feed::Head, id::ActionId, key::AttesterKey, statement::Signed};
use store::Store;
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
    /// The statements that this and earlier feed checkpoints have shown.
    remembered: Vec<Signed>,
    /// The voters whose claims count as unavailable.
    doubted: BTreeSet<AttesterKey>,
    /// The keys with a succession that the store's copy does not reach.
    unlinked: BTreeSet<AttesterKey>,
    on_missing: Box<dyn Fn(&AttesterKey) + Send + Sync>,
    gaps: Gaps,
}

fn claims_about<'s>(
    action: &ActionId,
    statements: impl IntoIterator<Item = &'s Signed>,
) -> impl Iterator<Item = &'s Signed> {
    statements.into_iter().filter(|signed| {
        ActionClaim::from_statement(signed).is_some_and(|claim| claim.action == *action)
    })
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

        // A remembered claim may be from a fork, so it gives no vote. It may also be a dissent that
        // an index leaves out.
        let claims = self.light.claims(action);
        let omitted = claims_about(action, &self.remembered)
            .filter(|signed| claims.as_ref().is_some_and(|claims| !claims.contains(signed)));
        let mut doubted = Vec::from_iter(omitted.map(|signed| signed.statement().attester));
        doubted.extend(&self.doubted);

        for key in &doubted {
            (self.on_missing)(key);
        }
        if doubted.is_empty() { claims } else { None }
    }

    fn available_claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        let mut claims = self.light.available_claims(action).unwrap_or_default();
        let tails = self.checkpoints.iter().flat_map(|checkpoint| &checkpoint.tail);
        let remembered = self.remembered.iter().filter(|_| self.gaps == Gaps::Reported);
        claims.extend(claims_about(action, tails.chain(remembered)).cloned());
        Some(claims)
    }

    fn remembered(&self) -> Vec<&Signed> {
        self.remembered.iter().collect()
    }

    fn is_unlinked(&self, key: &AttesterKey) -> bool {
        // Beside reports, stored claims only serve to find a dissent.
        self.gaps == Gaps::Doubted && self.unlinked.contains(key)
    }
}

impl GroupClient {
    /// Returns the keys of the roster, and those of the former members that the agreed version has.
    fn followed_keys(&self, group: &Membership) -> Result<BTreeSet<AttesterKey>> {
        let agreement = Agreement::read(&self.files.directory, &group.chain)?;
        let mut keys = agreement.awaited_members(&group.chain);
        keys.extend(self.roster_in(Some(group))?.iter().map(|(_, voter)| voter.key));
        Ok(keys)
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

        let indexed = Vec::from_iter(light.feeds().into_iter().map(|(head, _)| head));
        let mut checkpoints = Vec::new();
        let mut remembered = Vec::new();
        let mut doubted = BTreeSet::new();
        let mut unlinked = BTreeSet::new();
        for (key, feed) in skipped_feed::load_all(store, self.followed_keys(group)?)? {
            remembered.extend(feed.known.statements().cloned());
            let end = feed.known.end().filter(|_| !feed.stored.has_ended());
            unlinked.extend(end.map(|_| key));

            let len = feed.covered_len().max(end.unwrap_or(0));
            let is_indexed = indexed.iter().any(|head| head.attester() == key && head.len() >= len);
            if !is_indexed && (end.is_some() || feed.checkpoint.is_some()) {
                doubted.insert(key);
                checkpoints.extend(feed.checkpoint);
            }
        }

        let roster = self.roster_in(Some(group))?;
        let observer = self.observer.clone();
        let on_missing = Box::new(move |key: &AttesterKey| {
            observer.notify(Event::VotesUnavailable { key, name: roster.name_of(key) });
        });
        let feeds = CheckpointedFeeds {
            light,
            checkpoints,
            remembered,
            doubted,
            unlinked,
            on_missing,
            gaps,
        };
        Ok(Some(Arc::new(feeds)))
    }

    /// Compares the remembered statements with the entries that have reached the store since.
    pub(crate) fn settle_remembered(&self, store: &Store, group: &Membership) -> Result<()> {
        for key in skipped_feed::load_all(store, self.followed_keys(group)?)?.keys() {
            remember(store, key, [])?;
        }
        Ok(())
    }

    /// Saves the valid one of each feed's tails that ends latest, with its report.
    pub(crate) fn keep_checkpoints(&self, store: &Arc<Store>, tails: &[Tail]) -> Result<Coverage> {
        let keys = BTreeSet::from_iter(tails.iter().map(|tail| tail.key));
        let successors = || -> Result<Vec<_>> {
            keys.iter().map(|key| Ok(SkippedFeed::load(store, key)?.successor(store)?)).collect()
        };
        let known_successors = successors()?;
        let has_rival = self.remember_successions(store, tails)?;

        let mut verified = Vec::from_iter(tails.iter().filter_map(Tail::verify));
        verified.sort_by_key(|tail| std::cmp::Reverse(tail.head().len()));
        // Requesting all reports together takes only one round trip.
        self.pages(store)
            .load(&Vec::from_iter(BTreeSet::from_iter(verified.iter().map(|tail| tail.page()))));
        for tail in verified {
            self.keep_checkpoint(store, tail)?;
        }

        if has_rival {
            return Ok(Coverage::Insufficient);
        }
        if successors()? != known_successors {
            return Ok(Coverage::NewSuccessor);
        }

        let mut coverage = Coverage::WholeFeeds;
        for key in keys {
            let feed = SkippedFeed::load(store, &key)?;
            let announced = tails.iter().filter(|tail| tail.key == key).map(|tail| tail.len);
            let len = feed.bounded(announced.fold(feed.known.proven_len(), u64::max));
            if feed.covered_len() < len {
                return Ok(Coverage::Insufficient);
            }
            if feed.stored.len() < len {
                coverage = Coverage::Checkpoints;
            }
        }
        Ok(coverage)
    }

    /// Remembers the successions in the tails and in the indexes of their feeds. Returns `true` if
    /// one differs from that in the store, which may then have a thief's copy.
    fn remember_successions(&self, store: &Store, tails: &[Tail]) -> Result<bool> {
        let mut has_rival = false;
        for tail in tails {
            let Some(succession) = tail.succession() else { continue };
            let stored = store.head(&tail.key)?;
            has_rival |= stored.has_ended() && stored.last() != succession.id();
            remember(store, &tail.key, [&succession])?;
        }

        for (head, others) in self.muted().load_light_feeds(store, None)?.feeds() {
            if tails.iter().any(|tail| tail.key == head.attester()) {
                remember(store, &head.attester(), others)?;
            }
        }
        Ok(has_rival)
    }

    fn keep_checkpoint(&self, store: &Arc<Store>, tail: VerifiedTail) -> Result<()> {
        let key = tail.head().attester();
        let feed = SkippedFeed::load(store, &key)?;
        if let Some(saved) = &feed.checkpoint
            && let Some(fork) = tail.contradiction(&saved.tail)
        {
            store.ingest([Evidence::Equivocation(fork)])?;
        }
        if !feed.is_extended_by(&tail.head()) {
            return Ok(());
        }

        // A dissent in the tail is known, even if the report never arrives.
        remember(store, &key, feed.known.statements().chain(tail.entries()))?;
        let page = self.offline().pages(store).load(&[tail.page()]).pop().flatten();
        let Some(checkpoint) = page.and_then(|archive| tail.complete(&archive)) else {
            return Ok(());
        };

        remember(store, &key, &checkpoint.others)?;
        self.remember_disputes(feed.checkpoint.iter().map(|replaced| &replaced.report))?;
        // The report may have revealed a succession before it.
        if SkippedFeed::load(store, &key)?.is_extended_by(&checkpoint.head()) {
            checkpoint.save(store.home())?;
        }
        Ok(())
    }
}
