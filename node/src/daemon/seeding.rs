//! Downloads and evicts archives as `upkeep.rs` plans, so that users get the group's packages while
//! their builders are away.

mod room;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::join_all;
use platform::files::free_space;
use protocol::{
    id::{GroupId, NarHash},
    output::Output,
};
use store::{LookupError, Store};
use tracing::warn;
use trust::group::Document;

use self::room::Room;
use super::{
    Backlog,
    retry::Retry,
    roles::{FREE_BYTES_MIN, Roles},
};
use crate::{
    machine::{Call, Result},
    member::{
        inventory::{self, Inventory, ScanLimits},
        upkeep::{self, Age, Limits, Package, Plan, Set, Stored},
    },
};

/// Maximum number of downloads in one step. A new package thus never waits for all sources.
const DOWNLOADS_MAX: usize = 32;

/// Time after which a step evaluates no further package, so that the downloads can begin.
const EVALUATION_TIME_MAX: Duration = Duration::from_secs(3);

/// Interval at which the store is reviewed although no vote has arrived.
const REVIEW_INTERVAL: Duration = Duration::from_mins(10);

/// Time after its due date from which a package without a quorum is reported.
const OVERDUE_AFTER: Duration = Duration::from_hours(1);

/// Maximum time for which an eviction waits until no command uses the store.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between the attempts within that time.
const EVICTION_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum time for which a blocked eviction holds up the downloads that users need.
const HOLD_UP_MAX: Duration = Duration::from_mins(1);

/// Maximum time for which a blocked eviction stays unreported.
const BLOCKED_MAX: Duration = Duration::from_hours(2);

#[derive(Default)]
pub struct Seeder {
    pub backlog: Backlog,
    inventory: Inventory,
    /// The archives that users need.
    needed: BTreeSet<NarHash>,
    /// The pages of catalogues and reports. Without them, users can still install, but must
    /// evaluate each package.
    pages: BTreeSet<NarHash>,
    failed: BTreeMap<NarHash, Retry>,
    /// The time since which an eviction waits until the store is no longer in use.
    blocked_since: Option<Instant>,
    last: Option<LastStep>,
}

struct LastStep {
    circumstances: Circumstances,
    /// The time at which another step is due, even if the circumstances stay the same.
    next_due: Instant,
}

/// The facts whose change calls for a new plan.
#[derive(PartialEq)]
struct Circumstances {
    version: GroupId,
    current_set: NarHash,
    is_overdue: bool,
    revision: Option<[u8; 32]>,
    seed_bytes: Option<u64>,
    is_disk_short: bool,
    /// The number of needed archives that are in the store.
    present: usize,
    /// The connected nodes of the group. A new one may have what could not be downloaded.
    nodes: BTreeSet<String>,
}

/// The result of one step.
#[derive(Default)]
pub struct Seeded {
    pub downloaded: usize,
    pub evicted: usize,
    pub lacks_room: bool,
    /// `true` if commands have kept the node from evicting for longer than a build takes.
    pub is_blocked: bool,
    /// The number of archives that users need, and that no peer has supplied.
    pub unavailable: usize,
    /// The packages of the current set that should have been accepted by now.
    pub overdue: Vec<String>,
    /// `true` if further packages wait for their evaluation.
    pub has_more: bool,
    /// `true` if the [`Backlog`] has grown.
    pub has_new_backlog: bool,
}

impl Seeder {
    /// Returns `None` if nothing was decided. `store` must be that of the running node.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<Seeded>> {
        let Some(roles) = Roles::read(call)?.filter(|roles| roles.seeds || roles.member.is_some())
        else {
            *self = Self::default();
            return Ok(Some(Seeded::default()));
        };

        let now = self.circumstances(call, store, &roles)?;
        if let Some(LastStep { circumstances: then, next_due }) = &self.last {
            if *then == now && Instant::now() < *next_due {
                return Ok(None);
            }
            if then.version != now.version {
                self.inventory = Inventory::default();
            }
            if then.version != now.version || !now.nodes.is_subset(&then.nodes) {
                self.failed
                    .retain(|nar, _| !self.needed.contains(nar) && !self.pages.contains(nar));
            }
        }

        if now.is_disk_short {
            store.remove_compressed_copies();
        }

        let scan_limits = ScanLimits {
            end: Instant::now() + EVALUATION_TIME_MAX,
            failed: self.failed.keys().copied().collect(),
        };
        let sets = self.inventory.take(call, store, &roles.group, Some(scan_limits))?;
        self.pages = sets.iter().flat_map(|set| &set.pages).map(|page| page.nar).collect();
        self.needed = upkeep::for_users(&sets).iter().map(|archive| archive.nar).collect();
        self.failed.retain(|nar, _| !store.contains(nar));

        let has_marked = try_mark_old_set(call, store, &roles.group);
        let stored = inventory::stored(store, &roles.group)?;
        let postponed =
            self.failed.iter().filter(|(_, retry)| !retry.is_due()).map(|(nar, _)| *nar);
        let mut plan =
            upkeep::plan(&sets, &stored, &postponed.collect(), limits(store, &roles, &stored));

        // Until all old sets are marked, their archives look like the owner's, and displace newer
        // ones.
        if has_marked && !plan.evict.is_empty() {
            plan = Plan::default();
        }
        self.make_room(call, store, &mut plan, now.is_disk_short)?;

        let batch = &plan.download[..plan.download.len().min(DOWNLOADS_MAX)];
        let downloaded = self.download(call, store, batch)?;

        if roles.seeds {
            offer(call, store, &sets)?;
        }
        inventory::release_old_sets(store, &sets, roles.keeps_history(store)?)?;

        let is_overdue = now.is_overdue && !self.inventory.is_partial;
        let overdue = sets[0].packages.iter().filter(|package| is_overdue && !package.is_accepted);
        let seeded = Seeded {
            downloaded,
            evicted: plan.evict.len(),
            lacks_room: plan.lacks_room && roles.seeds,
            is_blocked: self.blocked_since.is_some_and(|since| since.elapsed() > BLOCKED_MAX),
            unavailable: self.failed.keys().filter(|nar| self.needed.contains(nar)).count(),
            has_more: self.inventory.has_more,
            has_new_backlog: self.backlog.update(store, &sets),
            overdue: overdue.map(|package| package.attribute.clone()).collect(),
        };

        // A download can reveal further needs.
        let is_done = batch.is_empty()
            && !has_marked
            && !self.inventory.has_more
            && self.blocked_since.is_none();
        let review = Instant::now() + if is_done { REVIEW_INTERVAL } else { Duration::ZERO };
        let retries = self.failed.values().filter(|retry| !retry.is_due()).map(|retry| retry.at);
        self.last =
            Some(LastStep { circumstances: now, next_due: retries.fold(review, Instant::min) });
        Ok(Some(seeded))
    }

    /// Evicts archives. If the store is in use, postpones the evictions, and the downloads that
    /// need their room.
    fn make_room(
        &mut self,
        call: &Call,
        store: &Store,
        plan: &mut Plan,
        is_disk_short: bool,
    ) -> Result<()> {
        if !evict(store, &plan.evict)? {
            let since = self.blocked_since.get_or_insert_with(Instant::now);
            let may_exceed = since.elapsed() > HOLD_UP_MAX && !is_disk_short;
            plan.download.retain(|archive| may_exceed && self.needed.contains(&archive.nar));
            plan.evict.clear();
            return Ok(());
        }

        self.blocked_since = None;
        if is_disk_short && !plan.evict.is_empty() {
            call.machine.cache().sweep(None, false)?;
        }
        Ok(())
    }

    fn circumstances(&self, call: &Call, store: &Store, roles: &Roles) -> Result<Circumstances> {
        let current = roles.group.packages(attest::now());
        Ok(Circumstances {
            version: roles.group.id(),
            current_set: current.nar,
            is_overdue: attest::now().saturating_sub(current.from) > OVERDUE_AFTER.as_secs(),
            revision: store.revision()?,
            seed_bytes: roles.seeds.then_some(roles.seed_bytes),
            is_disk_short: free_space(store.home()).is_some_and(|free| free < FREE_BYTES_MIN),
            present: self
                .needed
                .iter()
                .chain(&self.pages)
                .filter(|nar| store.contains(nar))
                .count(),
            nodes: BTreeSet::from_iter(
                call.block_on(call.machine.peers.handle().group_peers())?.nodes,
            ),
        })
    }

    /// Returns the number of archives that have arrived.
    fn download(&mut self, call: &Call, store: &Arc<Store>, archives: &[Output]) -> Result<usize> {
        let suppliers = call.suppliers(store, call.machine.peers.client().as_ref())?;
        let downloads = archives.iter().map(async |archive: &Output| {
            suppliers.download(&[(archive.nar, archive.size)].into(), |_, _| {}).await
        });
        let results = call.block_on(join_all(downloads))?;

        let mut downloaded = 0;
        for (Output { nar, .. }, result) in archives.iter().zip(&results) {
            let earlier = self.failed.remove(nar);
            if result.is_ok() {
                downloaded += 1;
                continue;
            }

            // A member that builds a lost archive again signs nothing new, so only another attempt
            // shows that the archive is back.
            let mut retry = Retry::after(earlier);
            if self.needed.contains(nar) || self.pages.contains(nar) {
                retry.at = retry.at.min(Instant::now() + REVIEW_INTERVAL);
            }
            self.failed.insert(*nar, retry);
        }
        Ok(downloaded)
    }
}

/// Returns the archives that a garbage collection must leave to the group. The marks alone would
/// not do on a full disk, or directly after an upgrade from a version of Assize that wrote no
/// marks.
pub fn owed_archives(call: &Call, store: &Arc<Store>) -> Result<BTreeSet<NarHash>> {
    let Some(roles) = Roles::read(call)? else { return Ok(BTreeSet::new()) };
    let call = call.within_store();
    let is_seed = roles.keeps_history(store)?;
    let mut sets = Vec::new();
    if is_seed || roles.member.is_some() {
        sets = Inventory::default().take(&call, store, &roles.group, None)?;
    }

    // A collection must also work while the disk has no room for marks.
    while is_seed && try_mark_old_set(&call, store, &roles.group) {}
    if let Err(error) = inventory::release_old_sets(store, &sets, is_seed) {
        warn!(%error, "cannot update the marks of old sets");
    }

    let mut owed = BTreeSet::new();
    for Set { archive, age, packages, pages } in sets {
        owed.extend(pages.iter().map(|page| page.nar));
        if is_seed || age != Age::Old {
            owed.insert(archive.nar);
        }
        owed.extend(packages.iter().flat_map(Package::archives).map(|archive| archive.nar));
    }
    Ok(owed)
}

/// Like [`inventory::mark_old_set`], but only logs an error, because a disk without room for marks
/// must still be freed.
fn try_mark_old_set(call: &Call, store: &Arc<Store>, group: &Document) -> bool {
    inventory::mark_old_set(call, store, group).unwrap_or_else(|error| {
        warn!(%error, "cannot mark the archives of an old set");
        false
    })
}

/// Lets pushes write the sets and their outputs.
fn offer(call: &Call, store: &Store, sets: &[Set]) -> Result<()> {
    let outputs = sets.iter().flat_map(|set| &set.packages).flat_map(|package| &package.outputs);
    let archives = outputs.chain(sets.iter().map(|set| &set.archive));
    call.machine.offer_archives(store, archives.map(|archive| archive.nar))
}

fn limits(store: &Store, roles: &Roles, stored: &[Stored]) -> Limits {
    room::limits(Room {
        used: stored.iter().map(|entry| entry.archive.size).sum(),
        free: free_space(store.home()),
        seeds: roles.seeds,
        seed_bytes: roles.seed_bytes,
        is_size_stated: roles.is_size_stated,
    })
}

/// Returns `false` if the store has stayed in use.
fn evict(store: &Store, nars: &[NarHash]) -> Result<bool> {
    if nars.is_empty() {
        return Ok(true);
    }

    let begun = Instant::now();
    while begun.elapsed() < EVICTION_TIMEOUT {
        match store.evict(nars) {
            Ok(()) => return Ok(true),
            Err(LookupError::InUse) => std::thread::sleep(EVICTION_INTERVAL),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(false)
}
