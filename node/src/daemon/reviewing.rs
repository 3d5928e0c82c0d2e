//! Examines each new set of the group, if the machine is a member (SPEC §24.8).

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use protocol::id::GroupId;
use store::Store;

use crate::{
    machine::notice::{SetAlert, SetFault},
    machine::{Call, Result},
    member::set_review,
};

/// Interval at which an alert is examined again, because it ends by itself.
const ALERT_INTERVAL: Duration = Duration::from_mins(10);

/// Interval at which an unavailable set is requested again. It may be only on its way.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct SetReviewer {
    version: Option<GroupId>,
    next: Option<Instant>,
    failures: u32,
}

impl SetReviewer {
    /// Returns `None` if nothing has changed.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<Vec<SetAlert>>> {
        let version = call.machine.group()?.map(|group| group.id());
        if version == self.version && self.next.is_none_or(|next| Instant::now() < next) {
            return Ok(None);
        }

        let alerts = set_review::review_own(call, store)?;
        let has_failed = alerts.iter().any(|alert| matches!(alert.fault, SetFault::Unavailable(_)));
        let failures = if has_failed && version == self.version { self.failures + 1 } else { 0 };
        let pause = match has_failed {
            true => ALERT_INTERVAL.min(RETRY_INTERVAL * (1 << failures.min(8))),
            false => ALERT_INTERVAL,
        };
        let next = (!alerts.is_empty()).then(|| Instant::now() + pause);
        *self = Self { version, next, failures };
        Ok(Some(alerts))
    }
}
