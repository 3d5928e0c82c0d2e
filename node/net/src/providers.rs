//! The records of the DHT. libp2p's own store keeps expired records, and once it is full, it refuses
//! all new ones.

use std::{
    borrow::Cow,
    collections::HashMap,
    iter,
    time::{Duration, Instant},
};

use libp2p::{
    PeerId,
    kad::{
        K_VALUE, ProviderRecord, Record, RecordKey,
        store::{Error, RecordStore, Result},
    },
};
use protocol::limits::TICKET_ADDRESSES_MAX;

use crate::classes::{Class, Classes, PerClass};

/// Number of peers that it takes to use up the budget of their class.
const SHARES: usize = 4;

/// The memory that a record takes, and one of its addresses, beside the bytes of that address.
const RECORD_BYTES: usize = 384;
const ADDRESS_BYTES: usize = 64;

/// Minimum interval between two searches for expired records.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Providers {
    local: PeerId,
    classes: Classes,
    /// The driver limits these. Peers cannot take their room.
    own: HashMap<RecordKey, ProviderRecord>,
    /// The providers of each key, with the latest announcement last.
    foreign: HashMap<RecordKey, Vec<Foreign>>,
    usage: Usage,
    next_sweep: Instant,
}

/// A peer's record, with the class that pays for it.
struct Foreign {
    record: ProviderRecord,
    class: Class,
}

impl Foreign {
    fn bytes(&self) -> usize {
        let addresses = self.record.addresses.iter();
        RECORD_BYTES + addresses.map(|address| ADDRESS_BYTES + address.len()).sum::<usize>()
    }
}

/// The memory that foreign records take, in bytes.
#[derive(Default)]
struct Usage {
    by_class: PerClass<usize>,
    by_peer: HashMap<PeerId, usize>,
}

impl Usage {
    /// Returns `false`, and changes nothing, if a record exceeds `budget` or its peer's share of that.
    fn charge(&mut self, foreign: &Foreign, budget: usize) -> bool {
        let (peer, bytes) = (foreign.record.provider, foreign.bytes());
        let of_peer = self.by_peer.get(&peer).copied().unwrap_or(0) + bytes;
        if self.by_class[foreign.class] + bytes > budget || of_peer > budget / SHARES {
            return false;
        }
        self.by_class[foreign.class] += bytes;
        self.by_peer.insert(peer, of_peer);
        true
    }

    /// Removes the records that match, and frees their memory.
    fn release(&mut self, records: &mut Vec<Foreign>, matches: impl Fn(&ProviderRecord) -> bool) {
        for foreign in records.extract_if(.., |foreign| matches(&foreign.record)) {
            let (peer, bytes) = (foreign.record.provider, foreign.bytes());
            self.by_class[foreign.class] -= bytes;
            if let Some(left) = self.by_peer.remove(&peer).filter(|used| *used > bytes) {
                self.by_peer.insert(peer, left - bytes);
            }
        }
    }
}

impl Providers {
    pub(crate) fn new(local: PeerId, classes: Classes) -> Self {
        Self {
            local,
            classes,
            own: HashMap::new(),
            foreign: HashMap::new(),
            usage: Usage::default(),
            next_sweep: Instant::now(),
        }
    }

    fn add_foreign(&mut self, record: ProviderRecord, now: Instant) -> Result<()> {
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            for records in self.foreign.values_mut() {
                self.usage.release(records, |known| known.is_expired(now));
            }
            self.foreign.retain(|_, records| !records.is_empty());
        }

        let (key, provider) = (record.key.clone(), record.provider);
        self.remove_provider(&key, &provider);
        // A truncated list would keep its memory.
        let addresses = record.addresses.iter().take(TICKET_ADDRESSES_MAX).cloned().collect();
        let class = self.classes.class(&provider);
        let new = Foreign { record: ProviderRecord { addresses, ..record }, class };
        if !self.usage.charge(&new, self.classes.budget(&provider).table_bytes) {
            return Err(Error::MaxProvidedKeys);
        }

        let records = self.foreign.entry(key).or_default();
        records.reserve_exact(1);
        records.push(new);
        if records.len() > K_VALUE.get() {
            // Outsiders go first. The older half stays, so new identities cannot push out everyone.
            let outsiders = records.iter().filter(|known| known.class == Class::Outsider);
            let outsiders = Vec::from_iter(outsiders);
            let middle = &records[records.len() / 2];
            let loser = outsiders.get(outsiders.len() / 2).unwrap_or(&middle).record.provider;
            self.usage.release(records, |known| known.provider == loser);
        }
        Ok(())
    }
}

impl RecordStore for Providers {
    type RecordsIter<'a> = iter::Empty<Cow<'a, Record>>;
    type ProvidedIter<'a> = Box<dyn Iterator<Item = Cow<'a, ProviderRecord>> + 'a>;

    fn get(&self, _: &RecordKey) -> Option<Cow<'_, Record>> {
        None
    }

    fn put(&mut self, _: Record) -> Result<()> {
        Err(Error::MaxRecords)
    }

    fn remove(&mut self, _: &RecordKey) {}

    fn records(&self) -> Self::RecordsIter<'_> {
        iter::empty()
    }

    fn add_provider(&mut self, record: ProviderRecord) -> Result<()> {
        if record.provider != self.local {
            return self.add_foreign(record, Instant::now());
        }
        self.own.insert(record.key.clone(), record);
        Ok(())
    }

    fn providers(&self, key: &RecordKey) -> Vec<ProviderRecord> {
        self.own
            .get(key)
            .into_iter()
            .chain(self.foreign.get(key).into_iter().flatten().map(|foreign| &foreign.record))
            .cloned()
            .collect()
    }

    fn provided(&self) -> Self::ProvidedIter<'_> {
        Box::new(self.own.values().map(Cow::Borrowed))
    }

    fn remove_provider(&mut self, key: &RecordKey, provider: &PeerId) {
        if *provider == self.local {
            self.own.remove(key);
        } else if let Some(records) = self.foreign.get_mut(key) {
            self.usage.release(records, |known| known.provider == *provider);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::classes::{Budget, Setting};

    fn record(key: usize, provider: PeerId, expires: Instant) -> ProviderRecord {
        let addresses = vec!["/ip4/192.0.2.1/tcp/4720".parse().unwrap(); 50];
        let key = RecordKey::new(&key.to_le_bytes());
        ProviderRecord { key, provider, expires: Some(expires), addresses }
    }

    /// Announces keys until the store refuses one. Returns their number.
    fn fill(store: &mut Providers, peer: PeerId, now: Instant) -> usize {
        let expires = now + 2 * SWEEP_INTERVAL;
        (0..).take_while(|key| store.add_foreign(record(*key, peer, expires), now).is_ok()).count()
    }

    #[test]
    fn outsiders_fill_only_their_own_budget() {
        let (classes, fellow) = (Classes::default(), PeerId::random());
        classes.set_setting(Setting::Public);
        classes.set(fellow, Class::Fellow);
        let mut store = Providers::new(PeerId::random(), classes.clone());
        let now = Instant::now();

        let stored = [(); SHARES + 2].map(|()| fill(&mut store, PeerId::random(), now));
        assert!(stored[0] > 100 && stored[SHARES - 1] == stored[0], "{stored:?}");
        assert_eq!(stored[SHARES + 1], 0);
        let budget = Budget::new(Class::Outsider, Setting::Public).table_bytes;
        assert!(store.usage.by_class[Class::Outsider] <= budget);
        assert_eq!(
            store.providers(&record(0, fellow, now).key)[0].addresses.len(),
            TICKET_ADDRESSES_MAX
        );
        assert!(fill(&mut store, fellow, now) > stored[0]);

        let later = now + 2 * SWEEP_INTERVAL;
        assert_eq!(
            fill(&mut store, PeerId::random(), later),
            stored[0],
            "expired records make room"
        );
        assert_eq!(store.usage.by_peer.len(), 1);
        classes.set_setting(Setting::Private);
        assert_eq!(fill(&mut store, PeerId::random(), later), 0);
    }

    #[test]
    fn new_identities_displace_neither_fellows_nor_the_first_providers() {
        let (classes, fellow, first) = (Classes::default(), PeerId::random(), PeerId::random());
        classes.set(fellow, Class::Fellow);
        let mut store = Providers::new(PeerId::random(), classes);
        let now = Instant::now();
        let later = now + SWEEP_INTERVAL;

        let outsiders = || iter::repeat_with(PeerId::random).take(50);
        for peer in [first].into_iter().chain(outsiders()).chain([fellow]).chain(outsiders()) {
            store.add_foreign(record(0, peer, later), now).unwrap();
        }

        let kept = store.providers(&record(0, first, later).key);
        let kept = Vec::from_iter(kept.iter().map(|record| record.provider));
        assert!(kept.len() == K_VALUE.get() && kept.contains(&first) && kept.contains(&fellow));
    }
}
