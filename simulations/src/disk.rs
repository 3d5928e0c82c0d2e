//! The store of a simulated node, which exists only in memory.
//!
//! All data here is durable. A write is applied only when it completes, so a node that is killed
//! during a write loses the whole write.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    evidence::{Equivocation, Evidence, KeyProofs},
    feed::{FeedError, Head},
    id::{ActionId, NarHash},
    key::AttesterKey,
    limits,
    message::{FeedHead, ProofsDigest, Response, count_fitting},
};
use replication::{IngestResult, Serve};

use crate::notary::{VerifiedEvidence, VerifiedStatement};

/// The durable data of a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk {
    feeds: BTreeMap<AttesterKey, Feed>,
    proofs: BTreeMap<AttesterKey, Vec<Arc<Evidence>>>,
    /// The statements in all feeds, indexed by action.
    by_action: BTreeMap<ActionId, Vec<Arc<VerifiedStatement>>>,
    pub(crate) nars: BTreeSet<NarHash>,
}

#[derive(Debug, Clone)]
struct Feed {
    head: Head,
    entries: Vec<Arc<VerifiedStatement>>,
    /// Sequence number of the first entry that cannot be read.
    damaged_from: Option<usize>,
}

impl Disk {
    /// Returns the attesters with a feed or a proof on this disk.
    pub(crate) fn attesters(&self) -> BTreeSet<AttesterKey> {
        self.feeds.keys().chain(self.proofs.keys()).copied().collect()
    }

    /// Returns the entries of an attester's feed.
    pub(crate) fn entries(&self, attester: &AttesterKey) -> &[Arc<VerifiedStatement>] {
        self.feeds.get(attester).map_or(&[], |feed| &feed.entries)
    }

    /// Returns all statements about an action, in order of arrival.
    pub(crate) fn statements_about(&self, action: &ActionId) -> &[Arc<VerifiedStatement>] {
        self.by_action.get(action).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn proofs(&self, attester: &AttesterKey) -> &[Arc<Evidence>] {
        self.proofs.get(attester).map_or(&[], Vec::as_slice)
    }

    /// Returns `true` if the disk contains a proof that a key has equivocated.
    pub(crate) fn has_equivocated(&self, attester: &AttesterKey) -> bool {
        self.proofs(attester).iter().any(|proof| matches!(**proof, Evidence::Equivocation(_)))
    }

    /// Returns the sequence number from which the key's statements no longer count, if the key has
    /// been revoked.
    pub(crate) fn revoked_from(&self, attester: &AttesterKey) -> Option<u64> {
        let since = |proof: &Arc<Evidence>| match &**proof {
            Evidence::Revocation(revocation) => Some(revocation.since()),
            _ => None,
        };
        self.proofs(attester).iter().filter_map(since).min()
    }

    /// Returns the head of a feed.
    pub(crate) fn feed_head(&self, attester: &AttesterKey) -> Head {
        self.feeds.get(attester).map_or(Head::empty(*attester), |feed| feed.head)
    }

    /// Returns the head of a feed as the node announces it to peers.
    pub(crate) fn announced_head(&self, attester: &AttesterKey) -> FeedHead {
        let head = self.feed_head(attester);
        let proofs = self
            .proofs
            .get(attester)
            .map(|proofs| ProofsDigest::from_proofs(proofs.iter().map(|proof| &**proof)));
        FeedHead {
            attester: *attester,
            len: head.len(),
            last: head.last(),
            proofs: proofs.unwrap_or_default(),
        }
    }

    /// Adds verified evidence, as a real store would.
    pub(crate) fn ingest(&mut self, good: VerifiedEvidence) -> IngestResult {
        match good {
            VerifiedEvidence::Proof(proof) => self.ingest_proof(proof),
            VerifiedEvidence::Statement(verified) => self.ingest_statement(verified),
        }
    }

    fn ingest_proof(&mut self, proof: Arc<Evidence>) -> IngestResult {
        let known = self.proofs.entry(proof.attester()).or_default();
        if !KeyProofs::from_iter(known.iter().map(|known| &**known)).add(&proof) {
            return IngestResult::Known;
        }
        known.push(proof);
        IngestResult::New
    }

    fn ingest_statement(&mut self, verified: Arc<VerifiedStatement>) -> IngestResult {
        let statement = verified.signed.statement();
        let (attester, seq) = (statement.attester, statement.seq);
        let empty =
            || Feed { head: Head::empty(attester), entries: Vec::new(), damaged_from: None };
        let feed = self.feeds.entry(attester).or_insert_with(empty);
        let rival = match feed.head.follow(&verified.signed) {
            Ok(head) => {
                feed.head = head;
                feed.entries.push(verified.clone());
                if let Some(record) = &verified.claim {
                    self.by_action.entry(record.action).or_default().push(verified);
                }
                return IngestResult::New;
            }
            Err(FeedError::Gap { .. }) => return IngestResult::Missing { attester, seq },
            Err(FeedError::Taken { seq: index, .. }) => &feed.entries[index as usize],
            Err(FeedError::Fork { seq: index, .. }) => &feed.entries[index as usize - 1],
            Err(FeedError::Attester { .. } | FeedError::Ended { .. }) => {
                return IngestResult::Refused;
            }
        };
        if rival.id == verified.id {
            return IngestResult::Known;
        }
        let Ok(proof) = Equivocation::new(rival.signed.clone(), verified.signed.clone()) else {
            return IngestResult::Refused;
        };
        self.ingest_proof(Arc::new(Evidence::Equivocation(proof.clone())));
        IngestResult::Equivocation(proof)
    }

    /// Returns the number of bytes that an attester's statements take up.
    pub(crate) fn bytes(&self, attester: &AttesterKey) -> u64 {
        self.entries(attester).iter().map(|entry| entry.signed.bytes().len() as u64).sum()
    }

    /// Removes all data about an attester.
    pub(crate) fn forget(&mut self, attester: &AttesterKey) {
        self.proofs.remove(attester);
        for lost in self.feeds.remove(attester).into_iter().flat_map(|feed| feed.entries) {
            self.remove_from_index(&lost);
        }
    }

    fn remove_from_index(&mut self, lost: &VerifiedStatement) {
        let about = lost.claim.as_ref().and_then(|record| self.by_action.get_mut(&record.action));
        about.into_iter().for_each(|about| about.retain(|statement| statement.id != lost.id));
    }

    /// Returns the response to a peer's request.
    pub(crate) fn serve(&self, serve: Serve) -> Response {
        let items: Vec<_> = match serve {
            Serve::Have { nars } => {
                return Response::Have(
                    nars.into_iter().filter(|nar| self.nars.contains(nar)).collect(),
                );
            }
            // Requests for actions are answered by `World::describe_action`, and simulated nodes
            // have no logs.
            Serve::Lookup(_) => return Response::Absent,
            Serve::Statements { attester, from } => {
                let damaged_from = self.feeds.get(&attester).and_then(|feed| feed.damaged_from);
                let entries =
                    self.entries(&attester).iter().take(damaged_from.unwrap_or(usize::MAX));
                entries
                    .skip(from as usize)
                    .take(limits::MESSAGE_ITEMS_MAX)
                    .map(|entry| entry.to_item())
                    .collect()
            }
            Serve::Proofs { attester } => {
                self.proofs(&attester).iter().map(|proof| (**proof).clone().into()).collect()
            }
        };
        let fits = count_fitting(&items, limits::RESPONSE_BYTES_MAX);
        Response::Items(items.into_iter().take(fits).collect())
    }

    /// Corrupts an entry, so that it can no longer be read.
    pub(crate) fn damage(&mut self, attester: &AttesterKey, seq: usize) {
        if let Some(feed) = self.feeds.get_mut(attester) {
            feed.damaged_from = Some(feed.damaged_from.map_or(seq, |other| other.min(seq)));
        }
    }

    /// Returns `true` if any entry is corrupted.
    pub(crate) fn has_damage(&self) -> bool {
        self.feeds.values().any(|feed| feed.damaged_from.is_some())
    }

    /// Truncates each feed before its first corrupted entry, as a real store does when it is
    /// opened.
    pub(crate) fn scrub(&mut self) {
        let mut all_lost = Vec::new();
        for (attester, feed) in &mut self.feeds {
            let Some(seq) = feed.damaged_from.take() else { continue };
            all_lost.extend(feed.entries.drain(seq..));
            feed.head = feed
                .entries
                .last()
                .map_or(Head::empty(*attester), |last| Head::after(&last.signed));
        }
        all_lost.iter().for_each(|lost| self.remove_from_index(lost));
    }
}
