//! Checks the invariants of the journal, the index and the feed heads, for tests.

use std::{collections::BTreeMap, sync::PoisonError};

use protocol::{feed::Head, key::AttesterKey};

use crate::{
    Store,
    backend::{Backend, LocalBackend},
    index_update::IndexUpdate,
    journal::{JournalRecord, recover},
};

impl Store {
    /// Panics if the index does not agree with the journal, or if a statement could get a sequence
    /// number that is already in use.
    ///
    /// Tests call this function after every step. It reads the whole journal, but it does not apply
    /// buffered records, so it has no effect on subsequent steps.
    ///
    /// # Panics
    ///
    /// Also panics if the journal is corrupted, or if this process is not the owner.
    pub fn check(&self) {
        match &self.backend {
            Backend::Local(local) => local.check(),
            Backend::Remote(_) => panic!("a client has no index"),
        }
    }
}

impl LocalBackend {
    fn check(&self) {
        let heads = self.heads.lock().unwrap_or_else(PoisonError::into_inner);
        let journal = self.journal.exclusive();
        // Wait for readers to finish: one of them may have closed a failed index but not yet
        // discarded it.
        let index = self.index.write().unwrap_or_else(PoisonError::into_inner);
        let records = self.acknowledged_records(journal.end());
        if let Some(index) = &*index
            && !index.check(&records)
        {
            let discarded = self.home.discarded_index();
            assert!(discarded.exists(), "the next opening would use a failed index");
        }
        self.check_heads(&heads, &records);
    }

    fn acknowledged_records(&self, end: (u32, u32)) -> Vec<JournalRecord> {
        let dir = self.journal.dir();
        let mut records = Vec::new();
        let segments = recover::segments(dir).expect("the store has opened this directory");
        let survey = recover::survey(dir, &segments, (1, 0), Some(end), |record, _| {
            records.push(record.clone());
        });
        let damage = survey.expect("the store has opened these files").damage(end);
        assert_eq!(damage, [], "the journal is corrupted");
        records
    }

    fn check_heads(&self, heads: &BTreeMap<AttesterKey, Head>, records: &[JournalRecord]) {
        let mut last_statements = BTreeMap::new();
        for record in records {
            if let IndexUpdate::Statement { attester, seq, .. } = record.update {
                let before = last_statements.insert(attester, (seq, record.at));
                assert!(
                    before.is_none_or(|(before, _)| before < seq),
                    "entry {seq} is out of order"
                );
            }
        }
        for (attester, head) in heads {
            let recorded = match last_statements.get(attester) {
                Some((_, at)) => Head::after(&self.statement_at(*at).expect("it was just read")),
                None => Head::empty(*attester),
            };
            // A journal repair may have removed the last statements. Their sequence numbers
            // are not reused.
            assert!(recorded == *head || recorded.len() < head.len(), "{head:?}, not {recorded:?}");
        }
    }
}
