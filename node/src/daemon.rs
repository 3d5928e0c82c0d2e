//! The work that a running node does by itself. Each duty has a method `step`, which the node calls
//! again and again on a thread of its own, and which returns quickly if nothing has changed.
//!
//! * [`Follower`] adopts the group's versions.
//! * `working.rs` builds the group's packages, if the machine is a member.
//! * `reporting.rs` signs a member's results, and checks those of the others.
//! * `keeping.rs` downloads the accepted archives, and evicts old ones.
//! * `lookout.rs` notices disagreements.

mod building;
mod disputes;
mod reporting;
mod seeding;

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use net::driver::Reachable;
use protocol::name::Name;
use store::Store;
use sync::Depth;
use tracing::debug;
use trust::group::Document;

pub use self::{
    building::{Worked, Worker},
    disputes::Lookout,
    reporting::{Reported, Reporter},
    seeding::{Keeper, Kept, owed_archives},
};
use crate::{
    machine::{Call, Result},
    member::{inventory, pushing},
};

/// Interval at which the mirrors are asked. Nodes announce their new versions.
const MIRROR_INTERVAL: Duration = Duration::from_mins(1);

/// Time for which announcements are ignored after one that has brought nothing. Any peer can make
/// one.
const FALSE_ALARM_PAUSE: Duration = Duration::from_secs(20);

/// The disk space that work for others leaves free, in bytes.
pub const FREE_BYTES_MIN: u64 = 1 << 30;

/// The size up to which a node downloads for others unless its owner has stated one.
const SEED_BYTES_DEFAULT: u64 = 10 << 30;

/// The duties of a store's node in its group.
pub struct Duties {
    pub group: Document,
    /// This machine's name, if it is a member.
    pub member: Option<Name>,
    /// `true` for a member whose settings allow it to build and to sign.
    pub builds: bool,
    pub seeds: bool,
    /// Maximum size of the store's archives while the node seeds.
    pub seed_bytes: u64,
    /// `true` if the owner has stated that size. Otherwise, inner steps do not count towards it.
    pub is_size_stated: bool,
    pub mirror: Option<PathBuf>,
}

impl Duties {
    /// Returns `true` if the store keeps the sources of all sets. A former seed node does so until
    /// its owner sets the size to 0.
    fn keeps_history(&self, store: &Store) -> Result<bool> {
        Ok(self.seeds || !self.is_size_stated && inventory::has_seeded(store)?)
    }

    /// Returns `None` if the store has joined no group.
    pub fn read(call: &Call) -> Result<Option<Self>> {
        let machine = &call.machine;
        let Some(group) = machine.group()? else { return Ok(None) };
        let whole = machine.whole_config()?;
        let config = whole.config();
        let member = machine.group_files().member_name()?;
        let stated = whole.node().seed_bytes;

        Ok(Some(Self {
            builds: member.is_some() && config.attests() && config.watch.seconds_per_day != Some(0),
            seeds: match stated {
                Some(bytes) => bytes > 0,
                None => machine.group_files().is_listed()? || is_reachable(call),
            },
            seed_bytes: stated.unwrap_or(SEED_BYTES_DEFAULT),
            is_size_stated: stated.is_some(),
            mirror: pushing::remembered(machine)?,
            group,
            member,
        }))
    }
}

/// Returns `true` if the store's node is running, and knows that others can connect to it.
fn is_reachable(call: &Call) -> bool {
    let Some(node) = call.machine.peers.client() else { return false };

    match call.block_on(node.status()).and_then(|status| Ok(status?)) {
        Ok(status) => matches!(status.reachable, Reachable::Yes { .. }),
        // The node may be stopping, which must not make a command such as `gc` fail.
        Err(error) => {
            debug!(%error, "cannot get the status of the node");
            false
        }
    }
}

/// Gets the group's new versions and votes.
#[derive(Default)]
pub struct Follower {
    asked_at: Option<Instant>,
    announcements: u64,
    /// `true` if the last round followed an announcement, but brought no new version.
    was_false_alarm: bool,
    /// The next attempt to get the versions from before the store has joined.
    history: Option<Retry>,
}

impl Follower {
    pub fn step(&mut self, call: &Call) -> Result<()> {
        let Some(before) = call.machine.group()? else { return Ok(()) };
        let announcements = call.block_on(call.machine.peers.handle().company())?.announcements;
        let is_announced = announcements != self.announcements;
        let pause = if !is_announced {
            MIRROR_INTERVAL
        } else if self.was_false_alarm {
            FALSE_ALARM_PAUSE
        } else {
            Duration::ZERO
        };
        if self.asked_at.is_some_and(|time| time.elapsed() < pause) {
            return Ok(());
        }

        self.asked_at = Some(Instant::now());
        self.announcements = announcements;
        self.was_false_alarm = is_announced;

        debug!(is_announced, "asking for a new version of the group");
        if let Err(error) = call.refresh(Depth::WholeFeeds) {
            // The caller pauses after an error. If the next step then skipped its round, its
            // success would look like a recovery.
            self.asked_at = None;
            return Err(error);
        }
        self.was_false_alarm &= call.machine.group()? == Some(before);

        if self.history.is_none_or(|retry| retry.is_due()) && !call.client()?.complete_history()? {
            self.history = Some(Retry::after(self.history));
        }
        Ok(())
    }
}

/// The time of the next attempt at something that has failed.
#[derive(Clone, Copy)]
struct Retry {
    at: Instant,
    pause: Duration,
}

impl Retry {
    const PAUSE_MIN: Duration = Duration::from_secs(10);
    const PAUSE_MAX: Duration = Duration::from_hours(24);

    fn after(earlier: Option<Self>) -> Self {
        let pause =
            earlier.map_or(Self::PAUSE_MIN, |earlier| (earlier.pause * 4).min(Self::PAUSE_MAX));
        Self { at: Instant::now() + pause, pause }
    }

    fn is_due(&self) -> bool {
        self.at <= Instant::now()
    }
}
