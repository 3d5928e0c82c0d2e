//! The statements of a feed that a client remembers beside its last tail (SPEC §26.4).
//!
//! A tail cannot be checked against the entries before it, so the holder of a key can sign one that
//! leaves out the key's past. Only the client's own memory prevents that.

use std::collections::BTreeMap;

use protocol::{
    evidence::Equivocation,
    feed::Head,
    key::AttesterKey,
    statement::{Body, Signed},
};

/// Maximum number of claims that are remembered of one key. The key's holder could push a dissent
/// out with later claims, but could just as well retract it.
pub const CLAIMS_MAX: usize = 1024;

/// Maximum number of retractions that are remembered of one key. A report repeats all others.
const RETRACTIONS_MAX: usize = 4096;

/// The verified successions, retractions and claims of one key that the client's copy of its feed lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownEntries {
    claims: BTreeMap<u64, Signed>,
    retractions: BTreeMap<u64, Signed>,
    /// At most two, by their position. They lead to different keys if any two known ones do.
    successions: Vec<Signed>,
}

impl KnownEntries {
    /// Adds a statement of the key. Returns the proof if it contradicts a known one.
    pub fn add(&mut self, signed: &Signed) -> Option<Equivocation> {
        let seq = signed.statement().seq;
        let is_succession = Head::after(signed).has_ended();
        if !is_succession && self.end().is_some_and(|end| seq >= end) {
            return None;
        }

        let fork = self.contradiction(signed);
        match signed.statement().body {
            _ if is_succession => self.add_succession(signed),
            _ if signed.is_unknown() => {}
            Body::Built(_) | Body::Failed(_) => insert(&mut self.claims, signed, CLAIMS_MAX),
            Body::Retract { .. } => insert(&mut self.retractions, signed, RETRACTIONS_MAX),
            Body::Release(_) | Body::Succeed { .. } => {}
        }
        fork
    }

    /// Returns all statements.
    pub fn statements(&self) -> impl Iterator<Item = &Signed> {
        self.successions.iter().chain(self.retractions.values()).chain(self.claims.values())
    }

    /// Returns the number of entries up to the first known succession, with which the feed ends.
    pub fn end(&self) -> Option<u64> {
        self.successions.first().map(|signed| Head::after(signed).len())
    }

    /// Returns the number of entries that the feed is known to have.
    pub fn proven_len(&self) -> u64 {
        self.statements().map(|signed| Head::after(signed).len()).max().unwrap_or(0)
    }

    /// Returns the successions.
    pub fn successions(&self) -> &[Signed] {
        &self.successions
    }

    /// Returns `true` if there are two successions. Only the whole feed shows which is the owner's.
    pub fn has_rivals(&self) -> bool {
        self.successions.len() > 1
    }

    /// Returns `true` if a tail or an index with this end may be used.
    pub fn admits(&self, end: &Head) -> bool {
        self.successions.iter().all(|succession| succession.id() == end.last())
    }

    /// Returns the statements that go beyond a whole copy of the feed, which decides about all others.
    #[must_use]
    pub fn beyond(&self, copy: &Head) -> Self {
        let mut later = Self::default();
        for signed in self.statements() {
            if !copy.has_ended() && signed.statement().seq >= copy.len() {
                later.add(signed);
            }
        }
        later
    }

    fn add_succession(&mut self, signed: &Signed) {
        // A thief's two successions to one key must not crowd out the owner's.
        if let [first, second] = &self.successions[..]
            && successor(first) == successor(second)
            && successor(first) != successor(signed)
        {
            self.successions.pop();
        }

        if self.successions.len() < 2 && !self.successions.contains(signed) {
            self.successions.push(signed.clone());
            self.successions.sort_by_key(|succession| succession.statement().seq);
        }

        // A rival may be a thief's, so it must not make the client forget the entries after it.
        if let [only] = &self.successions[..] {
            self.claims.split_off(&only.statement().seq);
            self.retractions.split_off(&only.statement().seq);
        }
    }

    /// Only entries at the same or at adjacent positions can contradict each other.
    fn contradiction(&self, signed: &Signed) -> Option<Equivocation> {
        let seq = signed.statement().seq;
        let near = seq.saturating_sub(1)..=seq.saturating_add(1);
        let entries = self.claims.range(near.clone()).chain(self.retractions.range(near));
        let mut known = entries.map(|(_, known)| known).chain(&self.successions);
        known.find_map(|known| Equivocation::new(known.clone(), signed.clone()).ok())
    }
}

fn successor(signed: &Signed) -> Option<AttesterKey> {
    match signed.statement().body {
        Body::Succeed { successor, .. } => Some(successor),
        _ => None,
    }
}

fn insert(entries: &mut BTreeMap<u64, Signed>, signed: &Signed, max: usize) {
    entries.entry(signed.statement().seq).or_insert_with(|| signed.clone());
    if entries.len() > max {
        entries.pop_first();
    }
}
