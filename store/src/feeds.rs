//! Feeds, and proofs against keys. Both are stored permanently, and a feed never has a gap.
//!
//! A statement is durable before it is acknowledged, and therefore before any peer sees it. If two
//! statements contradict each other, the feed keeps the first, and both are stored as a proof
//! against the key. This module does not decide which votes count.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    io,
    sync::{MutexGuard, PoisonError},
};

use protocol::{
    evidence::{Equivocation, Evidence, KeyProofs},
    feed::{FeedError, Head, SignedHead},
    format::Newer,
    id::ActionId,
    key::{AttesterKey, Signer},
    statement::{Body, Signed, Statement},
};

use crate::{
    AppendSignedError, DiskError, IngestError, Kept, LookupError, RecordError, Store,
    backend::{Backend, LocalBackend},
    entries::sign_next,
    fact::Fact,
    index::Index,
    journal::newer,
    signed_heads,
};

/// Maximum number of statements that [`Store::statements`] reads at once.
const STATEMENTS_PER_READ: usize = 1024;

/// New evidence that has not been recorded yet. All feed heads stay locked until the evidence has
/// been recorded.
struct Batch<'s> {
    local: &'s LocalBackend,
    heads: MutexGuard<'s, BTreeMap<AttesterKey, Head>>,
    additions: BTreeMap<AttesterKey, FeedAdditions>,
    /// The combined effect of existing and new proofs, for each key that was looked up.
    proofs: BTreeMap<AttesterKey, KeyProofs>,
    /// The index in `facts` of each key's new unanchored revocation.
    revocations: BTreeMap<AttesterKey, usize>,
    signed_heads: BTreeMap<AttesterKey, SignedHead>,
    facts: Vec<Fact>,
}

/// The new statements in one feed.
struct FeedAdditions {
    head: Head,
    /// Indices of the new statements in `facts`, ordered by sequence number.
    statements: Vec<usize>,
}

impl Store {
    /// Adds signed evidence in the given order. All items are synced together, and are durable when
    /// this function returns.
    ///
    /// # Errors
    ///
    /// If the disk fails or the process is killed, the first few items may have been added.
    pub fn ingest(
        &self,
        evidence: impl IntoIterator<Item = Evidence>,
    ) -> Result<Vec<Kept>, IngestError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return client.ingest(evidence),
        };
        let mut batch = local.batch();
        let kept = evidence.into_iter().map(|item| batch.add(item)).collect::<Result<_, _>>()?;
        batch.commit()?;
        Ok(kept)
    }

    /// Signs the next statements in the feed of `key` and appends them. They are durable when this
    /// function returns. `time` is in seconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// An error usually means that nothing was appended. If the disk failed or the owner
    /// exited, some statements may have been appended. In that case, read the feed to find out
    /// which.
    pub fn append_signed(
        &self,
        key: &dyn Signer,
        time: u64,
        bodies: impl IntoIterator<Item = Body>,
    ) -> Result<Vec<Signed>, AppendSignedError> {
        self.check_understood(&key.attester()).map_err(IngestError::from)?;
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return client.append_signed(key, time, bodies),
        };
        let attester = key.attester();
        let bodies: Vec<_> = bodies.into_iter().collect();
        // Sign without holding the lock, because ssh-agent may block while prompting the user.
        let mut appended = Vec::new();
        while appended.len() < bodies.len() {
            let head = self.head(&attester).map_err(IngestError::from)?;
            let next = sign_next(key, head, time, &bodies[appended.len()..])?;
            let kept = local.append_if_next(next.clone())?;
            appended.extend(next.into_iter().take(kept as usize));
        }
        Ok(appended)
    }

    /// Fails if a record that this version cannot decode names the key. The record may be an entry
    /// of the key's feed, so a new signature could contradict it.
    pub fn check_understood(&self, key: &AttesterKey) -> Result<(), LookupError> {
        let journal = &self.home.journal;
        if newer::mentioned(journal, &[*key.as_bytes()].into())?.is_empty() {
            return Ok(());
        }
        let cause = io::Error::other(format!("a record about the key {}", Newer::WORDS));
        Err(DiskError::new("continue the feed in", journal, cause).into())
    }

    /// Returns the head of a feed.
    pub fn head(&self, attester: &AttesterKey) -> Result<Head, LookupError> {
        match &self.backend {
            Backend::Local(local) => local.batch().head(attester),
            Backend::Remote(client) => client.head(attester),
        }
    }

    /// Returns the attesters whose feeds or proofs have changed since the last call. A client only
    /// learns about the evidence that it has added itself.
    pub fn take_changed_feeds(&self) -> BTreeSet<AttesterKey> {
        match &self.backend {
            Backend::Local(local) => std::mem::take(
                &mut local.changed_feeds.lock().unwrap_or_else(PoisonError::into_inner),
            ),
            Backend::Remote(client) => std::mem::take(&mut client.changed_feeds()),
        }
    }

    /// Calls `listener`, which must not block, after each change of the facts or the feeds. Returns
    /// `false` if this process is a client, and so cannot know.
    #[doc(hidden)]
    pub fn on_change(&self, listener: impl Fn() + Send + 'static) -> bool {
        let Backend::Local(local) = &self.backend else { return false };
        *local.listener.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(listener));
        true
    }

    /// Returns a value that changes whenever a fact is added or removed, or `None` if there are no
    /// facts. Later lookups see at least the facts of this revision.
    pub fn revision(&self) -> Result<Option<[u8; 32]>, LookupError> {
        match &self.backend {
            Backend::Local(local) => {
                let applied = local.read_index(|index| index.applied())?;
                Ok(applied.map(|position| blake3::hash(format!("{position:?}").as_bytes()).into()))
            }
            Backend::Remote(client) => Ok(client.revision()?),
        }
    }

    /// Returns all known attesters, sorted by key.
    pub fn attesters(&self) -> Result<Vec<AttesterKey>, LookupError> {
        match &self.backend {
            Backend::Local(local) => {
                let mut keys = local.read_index(|index| index.attesters())?;
                // A successor may have a signed head before it has a feed.
                keys.extend(signed_heads::attesters(&local.home)?);
                keys.sort_unstable();
                keys.dedup();
                Ok(keys)
            }
            Backend::Remote(client) => Ok(client.attesters()?),
        }
    }

    /// Returns the statements of a feed, starting at the sequence number `from`.
    pub fn statements(
        &self,
        attester: &AttesterKey,
        from: u64,
    ) -> impl Iterator<Item = Result<Signed, LookupError>> + '_ {
        let found: Box<dyn Iterator<Item = _> + Send + '_> = match &self.backend {
            Backend::Local(local) => Box::new(local.statements(*attester, from)),
            Backend::Remote(client) => Box::new(client.statements(*attester, from)),
        };
        found
    }

    /// Returns the claims about an action: attestations and failures, sorted by attester and
    /// sequence number.
    pub fn claims(&self, action: &ActionId) -> Result<Vec<Signed>, LookupError> {
        match &self.backend {
            Backend::Local(local) => {
                let claims = local.read_index(|index| index.claims(action))?;
                let mut found: Vec<_> = claims
                    .into_iter()
                    .map(|claim| local.statement_at(claim.at))
                    .collect::<Result<_, _>>()?;
                found.sort_by_key(|signed| (signed.statement().attester, signed.statement().seq));
                Ok(found)
            }
            Backend::Remote(client) => client.claims(action),
        }
    }

    /// Returns the actions with at least one claim, sorted by id.
    pub fn attested_actions(&self) -> Result<Vec<ActionId>, LookupError> {
        match &self.backend {
            Backend::Local(local) => Ok(local.read_index(Index::attested_actions)?),
            Backend::Remote(client) => Ok(client.attested_actions()?),
        }
    }

    /// Returns the actions with contradictory claims, sorted by id. Such claims name different
    /// outputs or failures, and can come from one attester or from several. Claims are compared
    /// even if they no longer count. Local results are not compared.
    pub fn disputed_actions(&self) -> Result<Vec<ActionId>, LookupError> {
        match &self.backend {
            Backend::Local(local) => Ok(local.read_index(Index::disputed_actions)?),
            Backend::Remote(client) => Ok(client.disputed_actions()?),
        }
    }

    /// Returns the evidence that affects whether a key's votes count: its revocations,
    /// equivocations, retractions and succession. The oldest comes first. The latest signed head
    /// comes last.
    pub fn key_evidence(&self, attester: &AttesterKey) -> Result<Vec<Evidence>, LookupError> {
        match &self.backend {
            Backend::Local(local) => local.key_evidence(attester),
            Backend::Remote(client) => client.key_evidence(attester),
        }
    }
}

impl LocalBackend {
    fn key_evidence(&self, attester: &AttesterKey) -> Result<Vec<Evidence>, LookupError> {
        let locations = self.key_evidence_locations(attester)?;
        let head = signed_heads::read(&self.home, attester).map(Evidence::Head);
        locations.into_iter().map(|at| self.evidence_at(at)).chain(head.map(Ok)).collect()
    }

    /// Appends signed statements, stopping at the first that does not follow its feed's head.
    /// Returns the number of statements accepted. The count includes statements that were already
    /// in the feed, because a previous owner may have appended them and exited before acknowledging
    /// them.
    pub(crate) fn append_if_next(&self, statements: Vec<Signed>) -> Result<u32, IngestError> {
        let mut batch = self.batch();
        let mut kept = 0;
        for signed in statements {
            let Statement { attester, seq, .. } = *signed.statement();
            match batch.head(&attester)?.follow(&signed) {
                Ok(next) => batch.push(signed, next),
                Err(_) if batch.statement(&attester, seq)?.as_ref() == Some(&signed) => {}
                Err(_) => break,
            }
            kept += 1;
        }
        batch.commit()?;
        Ok(kept)
    }

    pub(crate) fn statements(
        &self,
        attester: AttesterKey,
        from: u64,
    ) -> impl Iterator<Item = Result<Signed, LookupError>> + '_ {
        let mut next = Some(from);
        let mut ready = Vec::new().into_iter();
        std::iter::from_fn(move || {
            loop {
                if let Some(at) = ready.next() {
                    return Some(self.statement_at(at));
                }
                let from = next?;
                match self
                    .read_index(|index| index.statements(&attester, from, STATEMENTS_PER_READ))
                {
                    Ok(locations) => {
                        next = (locations.len() == STATEMENTS_PER_READ)
                            .then(|| from + STATEMENTS_PER_READ as u64);
                        ready = locations.into_iter();
                        if ready.len() == 0 {
                            return None;
                        }
                    }
                    Err(error) => {
                        next = None;
                        return Some(Err(error.into()));
                    }
                }
            }
        })
    }

    fn batch(&self) -> Batch<'_> {
        Batch {
            local: self,
            heads: self.heads.lock().unwrap_or_else(PoisonError::into_inner),
            additions: BTreeMap::new(),
            proofs: BTreeMap::new(),
            revocations: BTreeMap::new(),
            signed_heads: BTreeMap::new(),
            facts: Vec::new(),
        }
    }
}

impl FeedAdditions {
    /// Returns the index in `facts` of the statement with the sequence number `seq`, if this batch
    /// adds that statement.
    fn statement(&self, seq: u64) -> Option<usize> {
        let first = self.head.len() - self.statements.len() as u64;
        self.statements.get(usize::try_from(seq.checked_sub(first)?).ok()?).copied()
    }
}

impl Batch<'_> {
    fn head(&mut self, attester: &AttesterKey) -> Result<Head, LookupError> {
        let new_head = self.additions.get(attester).map(|additions| &additions.head);
        if let Some(head) = new_head.or_else(|| self.heads.get(attester)) {
            return Ok(*head);
        }
        let head = self
            .local
            .last_statement(attester)?
            .map_or(Head::empty(*attester), |last| Head::after(&last));
        self.heads.insert(*attester, head);
        Ok(head)
    }

    fn statement(&self, attester: &AttesterKey, seq: u64) -> Result<Option<Signed>, LookupError> {
        let fact = self
            .additions
            .get(attester)
            .and_then(|additions| additions.statement(seq))
            .map(|n| &self.facts[n]);
        if let Some(Fact::Evidence(Evidence::Statement(signed))) = fact {
            return Ok(Some(signed.clone()));
        }
        let at = self.local.read_index(|index| index.statement(attester, seq))?;
        at.map(|at| self.local.statement_at(at)).transpose()
    }

    fn push(&mut self, signed: Signed, next: Head) {
        let no_additions = || FeedAdditions { head: next, statements: Vec::new() };
        let additions = self.additions.entry(next.attester()).or_insert_with(no_additions);
        additions.head = next;
        additions.statements.push(self.facts.len());
        self.facts.push(Fact::Evidence(Evidence::Statement(signed)));
    }

    fn add(&mut self, item: Evidence) -> Result<Kept, LookupError> {
        let signed = match item {
            Evidence::Statement(signed) => signed,
            proof => return self.add_proof(proof),
        };
        let head = self.head(&signed.statement().attester)?;
        let refused = match head.follow(&signed) {
            Ok(next) => {
                self.push(signed, next);
                return Ok(Kept::New);
            }
            Err(refused) => refused,
        };
        // A duplicate statement is usually the last one in its feed. Checking for this case first
        // avoids a read from the index.
        if !head.is_empty() && head.last() == signed.id() {
            return Ok(Kept::Known);
        }
        let conflicting_seq = match refused {
            FeedError::Taken { seq, .. } => Some(seq),
            FeedError::Fork { seq, .. } => Some(seq - 1),
            FeedError::Attester { .. } | FeedError::Gap { .. } | FeedError::Ended { .. } => None,
        };
        let known = match conflicting_seq {
            Some(seq) => self.statement(&head.attester(), seq)?,
            None => None,
        };
        match known {
            Some(known) if known.id() == signed.id() => Ok(Kept::Known),
            Some(known) => match Equivocation::new(known, signed) {
                Ok(proof) => {
                    self.add_proof(Evidence::Equivocation(proof.clone()))?;
                    Ok(Kept::Equivocation(proof))
                }
                Err(_) => Ok(Kept::Refused(refused)),
            },
            None => Ok(Kept::Refused(refused)),
        }
    }

    /// Adds a proof or a signed head, unless it has no effect. Without this check, an attacker
    /// could fill the disk with redundant evidence.
    fn add_proof(&mut self, proof: Evidence) -> Result<Kept, LookupError> {
        let attester = proof.attester();
        let known = match self.proofs.entry(attester) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(self.local.key_evidence(&attester)?.iter().collect())
            }
        };
        if !known.add(&proof) {
            return Ok(Kept::Known);
        }
        let index = match &proof {
            Evidence::Head(head) => {
                self.signed_heads.insert(attester, *head);
                return Ok(Kept::New);
            }
            Evidence::Revocation(revocation) if revocation.anchor().is_none() => {
                *self.revocations.entry(attester).or_insert(self.facts.len())
            }
            _ => self.facts.len(),
        };
        match self.facts.get_mut(index) {
            Some(replaced) => *replaced = Fact::Evidence(proof),
            None => self.facts.push(Fact::Evidence(proof)),
        }
        Ok(Kept::New)
    }

    fn commit(mut self) -> Result<(), RecordError> {
        for (attester, head) in &self.signed_heads {
            signed_heads::write(&self.local.home, *head)?;
            self.local
                .changed_feeds
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(*attester);
            self.local.announce_change();
        }
        if self.facts.is_empty() {
            return Ok(());
        }
        let result = self.local.record_all(&self.facts);
        match &result {
            Ok(()) => {
                let attester_of = |fact: &Fact| match fact {
                    Fact::Evidence(evidence) => Some(evidence.attester()),
                    _ => None,
                };
                let mut changed_feeds =
                    self.local.changed_feeds.lock().unwrap_or_else(PoisonError::into_inner);
                changed_feeds.extend(self.facts.iter().filter_map(attester_of));
                self.local.announce_change();
                self.heads.extend(
                    self.additions
                        .into_iter()
                        .map(|(attester, additions)| (attester, additions.head)),
                );
            }
            // Some of the facts may have been recorded, so the heads must be read from the index
            // again.
            Err(_) => self.heads.clear(),
        }
        result
    }
}
