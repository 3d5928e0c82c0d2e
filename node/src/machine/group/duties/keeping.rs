//! Downloads and evicts archives as `upkeep.rs` plans, so that users get the group's packages while
//! their builders are away.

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

use super::{Duties, FREE_BYTES_MIN, Retry};
use crate::machine::{
    Call, Result,
    group::{
        survey::{self, Haste, Survey},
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

/// An eviction frees an eighth of the archives' size beyond the minimum of the disk, within these
/// bounds. Otherwise, each build on a disk that is full of old sets would fall below that minimum.
const HEADROOM_DIVISOR: u64 = 8;
const HEADROOM_BYTES_MIN: u64 = 1 << 20;
const HEADROOM_BYTES_MAX: u64 = 4 << 30;

/// Maximum time to wait until no command uses the store, and the interval between the attempts.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(5);
const EVICTION_INTERVAL: Duration = Duration::from_millis(10);

/// Times for which a blocked eviction holds up the downloads that users need, and stays unreported.
const HOLD_UP_MAX: Duration = Duration::from_mins(1);
const BLOCKED_MAX: Duration = Duration::from_hours(2);

#[derive(Default)]
pub struct Keeper {
    survey: Survey,
    /// The archives that users need.
    needed: BTreeSet<NarHash>,
    /// The pages of catalogues and reports. Without them, users only take the long way.
    pages: BTreeSet<NarHash>,
    failed: BTreeMap<NarHash, Retry>,
    /// The time since which an eviction waits until the store is no longer in use.
    blocked_since: Option<Instant>,
    /// The circumstances of the last step, and the time at which another one is due anyway.
    last: Option<(Circumstances, Instant)>,
}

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
pub struct Kept {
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
}

impl Keeper {
    /// Returns `None` if nothing was decided. `store` must be that of the running node.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<Kept>> {
        let Some(duties) =
            Duties::read(call)?.filter(|duties| duties.seeds || duties.member.is_some())
        else {
            *self = Self::default();
            return Ok(Some(Kept::default()));
        };
        let now = self.circumstances(call, store, &duties)?;
        if let Some((then, due)) = &self.last {
            if *then == now && Instant::now() < *due {
                return Ok(None);
            }
            if then.version != now.version {
                self.survey = Survey::default();
            }
            if then.version != now.version || !now.nodes.is_subset(&then.nodes) {
                self.failed
                    .retain(|nar, _| !self.needed.contains(nar) && !self.pages.contains(nar));
            }
        }

        let haste = Haste {
            end: Instant::now() + EVALUATION_TIME_MAX,
            failed: self.failed.keys().copied().collect(),
        };
        let sets = self.survey.take(call, store, &duties.group, Some(haste))?;
        self.pages = sets.iter().flat_map(|set| &set.pages).map(|page| page.nar).collect();
        self.needed = upkeep::for_users(&sets).iter().map(|archive| archive.nar).collect();
        self.failed.retain(|nar, _| !store.contains(nar));
        // A disk without room for marks must still be freed.
        let has_marked = survey::mark_old_set(call, store, &duties.group).unwrap_or(false);
        let stored = survey::stored(store, &duties.group)?;
        let postponed =
            self.failed.iter().filter(|(_, retry)| !retry.is_due()).map(|(nar, _)| *nar);
        let mut plan =
            upkeep::plan(&sets, &stored, &postponed.collect(), limits(store, &duties, &stored));

        // Until all old sets are marked, their archives look like the owner's, and displace newer ones.
        if has_marked && !plan.evict.is_empty() {
            plan = Plan::default();
        }
        self.make_room(call, store, &mut plan, now.is_disk_short)?;
        let batch = &plan.download[..plan.download.len().min(DOWNLOADS_MAX)];
        let downloaded = self.download(call, store, batch)?;
        if duties.seeds {
            offer(call, store, &sets)?;
        }
        survey::release_old_sets(store, &sets, duties.keeps_history(store)?)?;

        let is_overdue = now.is_overdue && !self.survey.is_partial;
        let overdue = sets[0].packages.iter().filter(|package| is_overdue && !package.is_accepted);
        let kept = Kept {
            downloaded,
            evicted: plan.evict.len(),
            lacks_room: plan.lacks_room && duties.seeds,
            is_blocked: self.blocked_since.is_some_and(|since| since.elapsed() > BLOCKED_MAX),
            unavailable: self.failed.keys().filter(|nar| self.needed.contains(nar)).count(),
            has_more: self.survey.has_more,
            overdue: overdue.map(|package| package.attribute.clone()).collect(),
        };

        // A download can reveal further needs.
        let is_done = batch.is_empty()
            && !has_marked
            && !self.survey.has_more
            && self.blocked_since.is_none();
        let review = Instant::now() + if is_done { REVIEW_INTERVAL } else { Duration::ZERO };
        let retries = self.failed.values().filter(|retry| !retry.is_due()).map(|retry| retry.at);
        self.last = Some((now, retries.fold(review, Instant::min)));
        Ok(Some(kept))
    }

    /// Evicts archives. If the store is in use, removes from the plan what must wait for that.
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

    fn circumstances(&self, call: &Call, store: &Store, duties: &Duties) -> Result<Circumstances> {
        let current = duties.group.packages(attest::now());
        Ok(Circumstances {
            version: duties.group.id(),
            current_set: current.nar,
            is_overdue: attest::now().saturating_sub(current.from) > OVERDUE_AFTER.as_secs(),
            revision: store.revision()?,
            seed_bytes: duties.seeds.then_some(duties.seed_bytes),
            is_disk_short: free_space(store.home()).is_some_and(|free| free < FREE_BYTES_MIN),
            present: self
                .needed
                .iter()
                .chain(&self.pages)
                .filter(|nar| store.contains(nar))
                .count(),
            nodes: BTreeSet::from_iter(call.block_on(call.machine.handle().company())?.nodes),
        })
    }

    /// Returns the number of archives that have arrived.
    fn download(&mut self, call: &Call, store: &Arc<Store>, archives: &[Output]) -> Result<usize> {
        let suppliers = call.suppliers(store, call.machine.client().as_ref())?;
        let one = async |archive: &Output| {
            suppliers.download(&[(archive.nar, archive.size)].into(), |_, _| {}).await
        };
        let results = call.block_on(join_all(archives.iter().map(one)))?;

        for (Output { nar, .. }, result) in archives.iter().zip(&results) {
            let mut retry = Retry::after(self.failed.remove(nar));
            // A member that builds a lost archive again has nothing to sign, so no news arrives.
            if self.needed.contains(nar) || self.pages.contains(nar) {
                retry.at = retry.at.min(Instant::now() + REVIEW_INTERVAL);
            }
            if result.is_err() {
                self.failed.insert(*nar, retry);
            }
        }
        Ok(results.iter().flatten().count())
    }
}

/// Returns the archives that a garbage collection must leave to the group. The marks alone would
/// not do on a full disk, or directly after an upgrade from a release that wrote no marks.
pub fn owed_archives(call: &Call, store: &Arc<Store>) -> Result<BTreeSet<NarHash>> {
    let Some(duties) = Duties::read(call)? else { return Ok(BTreeSet::new()) };
    let call = call.within_store();
    let is_seed = duties.keeps_history(store)?;
    let mut sets = Vec::new();
    if is_seed || duties.member.is_some() {
        sets = Survey::default().take(&call, store, &duties.group, None)?;
    }

    // A collection must also work while the disk has no room for marks.
    while is_seed && survey::mark_old_set(&call, store, &duties.group).unwrap_or(false) {}
    let _ = survey::release_old_sets(store, &sets, is_seed);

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

/// Lets pushes write the sets and their outputs.
fn offer(call: &Call, store: &Store, sets: &[Set]) -> Result<()> {
    let outputs = sets.iter().flat_map(|set| &set.packages).flat_map(|package| &package.outputs);
    let archives = outputs.chain(sets.iter().map(|set| &set.archive));
    call.machine.offer_archives(store, archives.map(|archive| archive.nar))
}

fn limits(store: &Store, duties: &Duties, stored: &[Stored]) -> Limits {
    let used: u64 = stored.iter().map(|one| one.archive.size).sum();
    let free = free_space(store.home()).unwrap_or(u64::MAX);
    let disk = used.saturating_add(free).saturating_sub(FREE_BYTES_MIN);
    let wanted_free = (used / HEADROOM_DIVISOR).clamp(HEADROOM_BYTES_MIN, HEADROOM_BYTES_MAX);

    let served_bytes = if duties.seeds { duties.seed_bytes } else { u64::MAX };
    // A member's steps exceed the default size, and the next set needs most of them again.
    let bytes = if duties.is_size_stated { disk.min(served_bytes) } else { disk };
    let headroom = wanted_free.saturating_sub(disk - bytes);
    Limits { seeds: duties.seeds, bytes, served_bytes, headroom }
}

/// Returns `false` if the store has stayed in use.
fn evict(store: &Store, nars: &[NarHash]) -> Result<bool> {
    let begun = Instant::now();
    while !nars.is_empty() && begun.elapsed() < EVICTION_TIMEOUT {
        match store.evict(nars) {
            Err(LookupError::InUse) => std::thread::sleep(EVICTION_INTERVAL),
            evicted => return Ok(evicted.map(|()| true)?),
        }
    }
    Ok(nars.is_empty())
}
