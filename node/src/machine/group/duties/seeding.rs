//! Keeps the group's sets, accepted outputs and sources, so that users get them while their
//! builders are away.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use eval::Mode;
use futures::future::join_all;
use local::tree::Tree;
use protocol::{
    id::{ActionId, GroupId, NarHash},
    name::Name,
    output::Output,
    statement::Body,
};
use store::{GcOptions, LookupError, Store};
use trust::{
    group::{Chain, PackageSet},
    resolve::{NodeState, ResolvedNode},
};

use super::{
    Duties, FREE_BYTES_MIN, Retry,
    shelf::{self, Stored},
};
use crate::machine::{Call, Error, Project, ProjectError, Result};

/// Maximum number of sets whose packages are downloaded. Projects may have pinned the earlier ones.
const SETS_MAX: usize = 4;

/// Maximum number of downloads in one step. A new package thus never waits for all sources.
const DOWNLOADS_MAX: usize = 32;

/// Interval at which the store is reviewed although no vote has arrived.
const REVIEW_INTERVAL: Duration = Duration::from_mins(10);

/// Time after which a package is evaluated and judged again.
const VERDICT_LIFETIME: Duration = Duration::from_hours(1);

/// Maximum time to wait until no command uses the store, and the interval between the attempts.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(5);
const EVICTION_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Default)]
pub struct Seeder {
    /// The accepted parts of the packages, by their set and their attribute.
    accepted: BTreeMap<(NarHash, String), Needs>,
    failed: BTreeMap<NarHash, Retry>,
    /// The circumstances of the last step, and the time at which another one is due anyway.
    last: Option<(Circumstances, Instant)>,
}

#[derive(PartialEq)]
struct Circumstances {
    version: GroupId,
    revision: Option<[u8; 32]>,
    seed_bytes: u64,
    /// The connected nodes of the group. A new one may have what could not be downloaded.
    nodes: BTreeSet<String>,
}

/// The accepted archives of one package.
#[derive(Clone, Default)]
struct Needs {
    /// The archives that users need.
    outputs: Vec<Output>,
    /// The fetched files, which builders need.
    sources: Vec<Output>,
    /// The next actions that lack votes, with the names by which the policy knows them.
    awaited: BTreeMap<ActionId, Name>,
    /// The time of the verdicts, which a dissent or a new policy can change later. `None` if the
    /// evaluation waits for a download.
    judged_at: Option<Instant>,
}

impl Needs {
    /// Returns `false` if another evaluation is due. Votes arrive for hours while the members build
    /// a set, and each of them concerns only a few packages.
    fn is_current(&self, trust: &TrustState) -> bool {
        let lacks_votes =
            |(action, name)| matches!(trust.outputs(action, None, name), Ok((None, _)));
        self.judged_at.is_some_and(|time| time.elapsed() < VERDICT_LIFETIME)
            && (self.awaited.is_empty() || self.awaited.iter().any(lacks_votes))
    }
}

/// The numbers of archives that one step has handled.
pub struct Seeded {
    pub downloaded: usize,
    pub evicted: usize,
    /// Archives of the group for which there is no room.
    pub left_out: usize,
}

impl Seeder {
    /// Returns `None` if nothing was decided. `store` must be that of the running node.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<Seeded>> {
        let duties = Duties::read(call)?.filter(|duties| duties.seeds);
        let Some((duties, group)) = duties.zip(call.machine.group_file().read()?) else {
            return Ok(None);
        };
        let now = Circumstances {
            version: duties.group.id(),
            revision: store.revision()?,
            seed_bytes: duties.seed_bytes,
            nodes: BTreeSet::from_iter(call.block_on(call.machine.handle().company())?.nodes),
        };
        match &self.last {
            Some((then, due)) if *then == now && Instant::now() < *due => {
                return Ok(None);
            }
            Some((then, _)) if then.version != now.version => *self = Self::default(),
            Some((then, _)) if !now.nodes.is_subset(&then.nodes) => self.failed.clear(),
            _ => {}
        }
        let mut wanted = self.wanted(&call.onlooker(&duties.group), store, &group.chain)?;
        // Until its next attempt, an unavailable archive leaves its room to others.
        wanted.retain(|archive| {
            store.contains(&archive.nar) || self.failed.get(&archive.nar).is_none_or(Retry::is_due)
        });
        let plan = plan(call, store, &duties, &group.chain, &wanted)?;
        if !evict(store, &plan.evict)? {
            return Ok(None);
        }
        let batch = &plan.download[..plan.download.len().min(DOWNLOADS_MAX)];
        let downloaded = self.download(call, store, batch)?;
        // A download can reveal further needs.
        let review =
            Instant::now() + if batch.is_empty() { REVIEW_INTERVAL } else { Duration::ZERO };
        let retries = self.failed.values().filter(|retry| !retry.is_due()).map(|retry| retry.at);
        self.last = Some((now, retries.fold(review, Instant::min)));
        Ok(Some(Seeded { downloaded, evicted: plan.evict.len(), left_out: plan.left_out }))
    }

    /// Returns the archives to keep, with the most important first.
    fn wanted(
        &mut self,
        onlooker: &Call,
        store: &Arc<Store>,
        chain: &Chain,
    ) -> Result<Vec<Output>> {
        let trust = onlooker.judgement(store, None)?;
        let mut seen = BTreeSet::new();
        let all = [chain.current().packages(attest::now())].into_iter().chain(sets(chain));
        let mut outputs = Vec::new();
        let mut sources = Vec::new();
        for set in all.filter(|set| seen.insert(set.nar)).take(SETS_MAX) {
            outputs.push(set.archive());
            if !store.contains(&set.nar) && Tree::find(onlooker.machine.cache(), &set.nar).is_none()
            {
                continue;
            }
            for attribute in &set.attributes {
                let needs = self.accepted.entry((set.nar, attribute.clone())).or_default();
                if !needs.is_current(&trust) {
                    // The members report a package that cannot be evaluated.
                    *needs =
                        find_needs(onlooker, store, &trust, set, attribute).unwrap_or_default();
                }
                outputs.extend(&needs.outputs);
                sources.extend(
                    needs.sources.iter().filter(|_| chain.current().terms().packages.contains(set)),
                );
            }
        }
        self.accepted.retain(|(set, _), _| seen.contains(set));
        onlooker.machine.offer_archives(store, outputs.iter().map(|archive| archive.nar))?;
        Ok([outputs, sources].concat())
    }

    /// Returns the number of archives that have arrived.
    fn download(&mut self, call: &Call, store: &Arc<Store>, archives: &[Output]) -> Result<usize> {
        let suppliers = call.suppliers(store, call.machine.client().as_ref())?;
        let one = async |archive: &Output| {
            suppliers.download(&[(archive.nar, archive.size)].into(), |_, _| {}).await
        };
        let results = call.block_on(join_all(archives.iter().map(one)))?;
        for (archive, result) in archives.iter().zip(&results) {
            let earlier = self.failed.remove(&archive.nar);
            self.failed.extend(result.is_err().then(|| (archive.nar, Retry::after(earlier))));
        }
        Ok(results.iter().flatten().count())
    }
}

/// Returns the sets of all versions, with the latest first.
fn sets(chain: &Chain) -> impl Iterator<Item = &PackageSet> {
    chain.versions().iter().flat_map(|version| &version.terms().packages).rev()
}

/// Evaluates a package as far as the archives in the store allow.
fn find_needs(
    onlooker: &Call,
    store: &Store,
    trust: &TrustState,
    set: &PackageSet,
    attribute: &str,
) -> Result<Needs> {
    let project = Project::at(onlooker.set_directory(set)?);
    let mut needs = Needs::default();
    for _ in 0..crate::machine::project::read_outputs::ROUNDS_MAX {
        let evaluation = match onlooker.evaluate(&project, Some(attribute), Mode::Build) {
            Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
            evaluated => evaluated?.1,
        };
        let resolution = onlooker.machine.resolve(trust, &evaluation)?;
        let known = |is_wanted: fn(&&ResolvedNode) -> bool| {
            let nodes = resolution.nodes.iter().filter(is_wanted);
            BTreeMap::from_iter(
                nodes.filter_map(|node| Some((node.derivation, node.state.outputs()?))),
            )
        };
        let roots = known(|node| node.root);
        needs.outputs.extend(roots.values().flat_map(|outputs| outputs.values()));
        needs
            .sources
            .extend(known(|node| node.fetch).values().flat_map(|outputs| outputs.values()));
        needs.awaited.extend(resolution.nodes.iter().filter_map(|node| match node.state {
            NodeState::Execute { action, .. } => Some((action, node.name.clone())),
            _ => None,
        }));
        needs.judged_at =
            (!resolution.is_complete() || !evaluation.is_incomplete).then(Instant::now);
        let lacks_archive = || needs.outputs.iter().any(|output| !store.contains(&output.nar));
        if needs.judged_at.is_some() || lacks_archive() {
            break;
        }
        onlooker.machine.save_answers(store, &evaluation, &roots, true)?;
    }
    Ok(needs)
}

fn plan(
    call: &Call,
    store: &Arc<Store>,
    duties: &Duties,
    chain: &Chain,
    wanted: &[Output],
) -> Result<shelf::Plan> {
    let mut archives = store.archives().map_err(LookupError::from)?;
    archives.sort_by_key(|archive| Reverse(archive.added_at));
    let used: u64 = archives.iter().map(|archive| archive.size).sum();
    let free = platform::files::free_space(store.home()).unwrap_or(u64::MAX);
    let bytes_max = duties.seed_bytes.min(used.saturating_add(free.saturating_sub(FREE_BYTES_MIN)));
    let plan_with = |evictable: BTreeSet<NarHash>| {
        let stored = archives.iter().map(|archive| Stored {
            archive: Output { nar: archive.hash, size: archive.size },
            is_evictable: evictable.contains(&archive.hash),
        });
        shelf::plan(wanted, &Vec::from_iter(stored), bytes_max)
    };
    let harmless = plan_with(BTreeSet::new());
    let is_full = harmless.left_out > 0 || used > bytes_max;
    Ok(if is_full && duties.evicts { plan_with(evictable(call, store, chain)?) } else { harmless })
}

/// Returns the archives that are neither installed, pinned nor private, and that do not exist only
/// here. A local build needs the vote of another member, and an admin may be the source of a set.
fn evictable(call: &Call, store: &Arc<Store>, chain: &Chain) -> Result<BTreeSet<NarHash>> {
    let own = call.machine.keys().attesters()?;
    let is_admin = chain.current().terms().admins.iter().any(|admin| own.contains(admin));
    let mut foreign = BTreeSet::from_iter(sets(chain).filter(|_| !is_admin).map(|set| set.nar));
    let trust = call.onlooker(chain.current()).judgement(store, None)?;
    for attester in store.attesters()?.iter().filter(|attester| !own.contains(attester)) {
        let is_voter = trust.voters().name_of(attester).is_some();
        for signed in store.statements(attester, 0) {
            if let Body::Built(built) = &signed?.statement().body
                && (is_voter || store.realisation(&built.action)?.is_none())
            {
                foreign.extend(built.outputs.values().map(|output| output.nar));
            }
        }
    }
    let unused = store.gc(&GcOptions { dry_run: true, keep: [].into(), older_than: None })?.nars;
    let unused = unused.into_iter().map(|archive| archive.hash);
    Ok(unused.filter(|nar| foreign.contains(nar) && store.is_shared_nar(nar)).collect())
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
