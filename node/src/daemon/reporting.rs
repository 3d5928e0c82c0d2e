//! Checks the entries of the other members, and signs this member's own report (SPEC §26.3, §26.6).

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use protocol::id::GroupId;
use store::Store;

use crate::{
    machine::{Call, Result, notice::FalseEntry},
    member::reports::{Reporter, notes::note_files},
};

/// Maximum time for which checks delay this member's own report.
const CHECK_TIME_MAX: Duration = Duration::from_secs(2);

/// Interval at which the entries that could not be checked are tried again.
const REVIEW_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Default)]
pub struct ReportTask {
    /// `None` if the last step has left work undone.
    last: Option<CompleteStep>,
}

struct CompleteStep {
    circumstances: Circumstances,
    at: Instant,
}

/// The facts whose change calls for another step.
#[derive(PartialEq)]
struct Circumstances {
    version: GroupId,
    revision: Option<[u8; 32]>,
    notes: BTreeSet<PathBuf>,
    /// The number of the node's events, among which are the downloads of pages.
    news: u64,
}

/// The result of one step.
pub struct Reported {
    pub false_entries: Vec<FalseEntry>,
    pub has_more: bool,
}

impl ReportTask {
    /// Returns `None` if nothing has changed. The caller must increase `news` whenever the node's
    /// seeder has downloaded pages.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>, news: u64) -> Result<Option<Reported>> {
        let machine = &call.machine;
        let own = machine.keys().attesters()?;
        let Some(reporter) =
            Reporter::open(call, store)?.filter(|reporter| reporter.group.member(&own).is_some())
        else {
            if self.last.take().is_none() {
                return Ok(None);
            }
            // The task has just ended. One empty result clears the earlier findings.
            return Ok(Some(Reported { false_entries: Vec::new(), has_more: false }));
        };

        let now = Circumstances {
            version: reporter.group.id(),
            revision: store.revision()?,
            notes: note_files(store.home()),
            news,
        };
        if let Some(last) = &self.last
            && last.circumstances == now
            && last.at.elapsed() < REVIEW_INTERVAL
        {
            return Ok(None);
        }

        let checked = reporter.within_store().check(&own, CHECK_TIME_MAX)?;

        // The node reports a key that cannot sign separately, so it is no error here.
        if machine.keys().doubt()?.is_none() {
            reporter.sign(|| machine.unlock_silently(machine.key()?))?;
            let step = CompleteStep { circumstances: now, at: Instant::now() };
            self.last = if checked.is_complete { Some(step) } else { None };
        }
        Ok(Some(Reported { false_entries: checked.false_entries, has_more: !checked.is_complete }))
    }
}
