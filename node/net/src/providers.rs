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

/// Maximum number of archives for which this node stores provider records, including its own.
pub(crate) const PROVIDED_MAX: usize = 16_384;

/// Minimum interval between two searches for expired records.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Providers {
    local: PeerId,
    /// The driver limits these. Peers cannot take their room.
    own: HashMap<RecordKey, ProviderRecord>,
    /// The providers of each key, with the latest announcement last.
    foreign: HashMap<RecordKey, Vec<ProviderRecord>>,
    next_sweep: Instant,
}

impl Providers {
    pub(crate) fn new(local: PeerId) -> Self {
        Self { local, own: HashMap::new(), foreign: HashMap::new(), next_sweep: Instant::now() }
    }

    fn add_foreign(&mut self, record: ProviderRecord, now: Instant) -> Result<()> {
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.foreign
                .values_mut()
                .for_each(|records| records.retain(|known| !known.is_expired(now)));
            self.foreign.retain(|_, records| !records.is_empty());
        }
        if self.foreign.len() >= PROVIDED_MAX && !self.foreign.contains_key(&record.key) {
            return Err(Error::MaxProvidedKeys);
        }
        let records = self.foreign.entry(record.key.clone()).or_default();
        records.retain(|known| known.provider != record.provider);
        if records.len() == K_VALUE.get() {
            // The older half stays, so that new identities cannot push out all honest providers.
            records.remove(records.len() / 2);
        }
        records.push(record);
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
            .chain(self.foreign.get(key).into_iter().flatten())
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
            records.retain(|known| known.provider != *provider);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_table_takes_own_keys_new_providers_and_later_keys() {
        let local = PeerId::random();
        let mut store = Providers::new(local);
        let now = Instant::now();
        let later = now + 2 * SWEEP_INTERVAL;
        let record = |key: usize, provider| ProviderRecord {
            key: RecordKey::new(&key.to_le_bytes()),
            provider,
            expires: Some(later),
            addresses: vec![],
        };
        let first = PeerId::random();
        (0..PROVIDED_MAX).for_each(|key| store.add_foreign(record(key, first), now).unwrap());
        assert!(store.add_foreign(record(PROVIDED_MAX, first), now).is_err());
        store.add_provider(record(PROVIDED_MAX, local)).unwrap();
        for _ in 0..50 {
            let new = record(0, PeerId::random());
            store.add_foreign(new.clone(), now).unwrap();
            let records = store.providers(&new.key);
            assert!(
                records.len() <= 20
                    && records.contains(&new)
                    && records.contains(&record(0, first))
            );
        }
        store.add_foreign(record(PROVIDED_MAX, first), later).unwrap();
        assert_eq!((store.foreign.len(), store.provided().count()), (1, 1));
    }
}
