//! Collects the facts for `upkeep.rs`: the archives of the group's packages, and those in the store.
//! Each archive that is found gets its marks in the [`Stock`], which garbage collection respects.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use eval::{Evaluation, Mode};
use local::tree::Tree;
use protocol::{
    id::{ActionId, NarHash, bare},
    name::Name,
    output::Output,
    statement::{Body, Signed},
};
use store::{
    GetError, LookupError, Store,
    stock::{Role, Stock},
};
use tracing::{debug, warn};
use trust::{
    group::{Document, PackageSet, catalogue::Offer},
    policy::Policy,
    resolve::{NodeState, OutputSource, Resolution},
};

use super::{
    tables::{Memory, Signed as Tabled, Tables},
    upkeep::{Age, Package, Set, Stored},
};
use crate::lag::SETS_BEHIND_MAX;
use crate::machine::{
    Call, Error, Project, ProjectError, Result,
    project::read_outputs::ROUNDS_MAX,
    release::publishing::add_tree,
    results::{catalogues, catalogues::RECENT_SETS},
};

/// Times after which a package of a live set, or of another one, is evaluated and judged again.
const LIVE_LIFETIME: Duration = Duration::from_hours(1);
const PAST_LIFETIME: Duration = Duration::from_hours(24);

/// The list with the sets and the sources that a seed keeps for old pins.
const ALL_SOURCES: &str = "sources";

/// Examines packages by the votes that the store has now.
pub(super) struct Examiner<'s> {
    onlooker: Call,
    store: &'s Arc<Store>,
    group: Document,
    trust: TrustState,
}

#[derive(Default)]
pub(super) struct Examined {
    pub(super) package: Package,
    /// The next actions with unknown outputs, with the names by which the policy knows them.
    unknown: BTreeMap<ActionId, Name>,
    /// The actions that this machine has executed, and that lack the votes of others.
    unconfirmed: BTreeMap<ActionId, Name>,
    /// `None` if the examination is incomplete, for example because it waits for a download.
    judged_at: Option<Instant>,
}

/// The last examinations, by their set and their attribute.
#[derive(Default)]
pub(super) struct Survey {
    examined: BTreeMap<(NarHash, String), Examined>,
    tables: Memory,
    /// `true` if some packages were not evaluated, for lack of time or because pages are on their way.
    pub(super) is_partial: bool,
    /// `true` if the time was the reason.
    pub(super) has_more: bool,
}

/// The terms of a survey by a running node, which repeats it.
pub(super) struct Haste {
    /// The time after which no further package is evaluated, if its set has tables.
    pub(super) end: Instant,
    /// The archives whose download has failed. Any other missing page is expected soon.
    pub(super) failed: BTreeSet<NarHash>,
}

/// One survey in progress.
struct Surveyor<'s> {
    examiner: &'s Examiner<'s>,
    tables: Tables,
    haste: Option<Haste>,
    earlier: BTreeMap<(NarHash, String), Examined>,
    survey: Survey,
}

/// Returns the current set, and the waiting one if there is one.
pub(super) fn live_sets(group: &Document) -> impl Iterator<Item = &PackageSet> {
    let current = group.packages(attest::now());
    group.terms().packages.iter().skip_while(move |set| *set != current)
}

/// Returns the store's archives, newest first.
pub(super) fn stored(store: &Store, group: &Document) -> Result<Vec<Stored>, LookupError> {
    let stock = Stock::new(store.home());
    let roles = stock.roles()?;
    let mut fixed = store.roots()?;
    // These stay even while a dissent or a failed evaluation hides them from the survey.
    for set in live_sets(group) {
        fixed.extend(stock.list(&bare(&set.nar))?);
    }
    let mut archives = store.archives()?;
    archives.sort_by_key(|archive| Reverse(archive.added_at));

    // A lying quorum could name the hash of a private archive.
    let may_go = |nar| !fixed.contains(&nar) && store.is_shared_nar(&nar);
    let stored = archives.into_iter().map(|archive| Stored {
        archive: Output { nar: archive.hash, size: archive.size },
        role: roles.get(&archive.hash).copied().filter(|_| may_go(archive.hash)),
    });
    Ok(stored.collect())
}

impl Survey {
    /// Returns all sets of the group, with the current one first.
    pub(super) fn take(
        &mut self,
        call: &Call,
        store: &Arc<Store>,
        group: &Document,
        haste: Option<Haste>,
    ) -> Result<Vec<Set>> {
        let examiner = Examiner::new(call, store, group)?;
        let mut surveyor = Surveyor::new(&examiner, std::mem::take(self), haste)?;

        let mut sets = Vec::new();
        for (set, age) in live_sets(group).zip([Age::Current, Age::Waiting]) {
            sets.push(surveyor.add(set, age)?);
        }
        sets.extend(surveyor.add_past(&sets[0], RECENT_SETS)?);
        sets[0].pages.extend(surveyor.tables.report_pages());

        *self = Self { tables: surveyor.tables.memory, ..surveyor.survey };
        Ok(sets)
    }
}

impl<'s> Surveyor<'s> {
    fn new(examiner: &'s Examiner<'s>, earlier: Survey, haste: Option<Haste>) -> Result<Self> {
        let tables =
            Tables::new(&examiner.onlooker, examiner.store, &examiner.group, earlier.tables)?;
        Ok(Self { examiner, tables, haste, earlier: earlier.examined, survey: Survey::default() })
    }

    /// Returns the replaced sets, newest first. Beyond the `recent` first ones, only the packages
    /// that no later set has accepted are examined.
    fn add_past(&mut self, current: &Set, recent: usize) -> Result<Vec<Set>> {
        let group = &self.examiner.group;
        let mut past = self.examiner.onlooker.known_sets()?;
        past.retain(|set| live_sets(group).all(|live| live.nar != set.nar));

        let mut behind = BTreeSet::from_iter(self.attributes(group.packages(attest::now())));
        for package in current.packages.iter().filter(|package| package.is_accepted) {
            behind.remove(&package.attribute);
        }

        let mut sets = Vec::new();
        for (index, mut set) in past.into_iter().enumerate() {
            let age = if index < recent { Age::Recent } else { Age::Old };
            if age == Age::Old {
                // A server that has come later lacks the catalogue.
                let listed = if set.catalogue().is_some() {
                    behind.iter().cloned().collect()
                } else {
                    set.attributes
                };
                set.attributes = listed
                    .into_iter()
                    .filter(|name| index < SETS_BEHIND_MAX && behind.contains(name))
                    .collect();
            }

            let mut set = self.add(&set, age)?;
            for package in set.packages.iter_mut().filter(|package| package.is_accepted) {
                package.stands_in = behind.remove(&package.attribute);
            }
            sets.push(set);
        }
        Ok(sets)
    }

    /// Returns the attributes that the members build, as far as the store has the set's catalogue.
    fn attributes(&mut self, set: &PackageSet) -> Vec<String> {
        match set.catalogue() {
            Some(first) => {
                catalogues::built(&self.tables.catalogue(first.page()).entries).cloned().collect()
            }
            None => set.attributes.clone(),
        }
    }

    fn add(&mut self, set: &PackageSet, age: Age) -> Result<Set> {
        let Examiner { store, trust, .. } = self.examiner;
        let catalogue = set.catalogue().map(|first| self.tables.catalogue(first.page()));
        let mut pages = Vec::new();
        if let Some(catalogue) = &catalogue {
            self.examiner.mark_catalogue(set, &catalogue.pages);
            pages.extend(&catalogue.pages);
            pages.extend(self.tables.pages(&set.nar, &catalogue.entries));
        }

        // The tables are about to answer what would take an evaluation now.
        let awaits_pages =
            self.haste.as_ref().filter(|_| catalogue.is_some()).is_some_and(|haste| {
                let mut all = pages.iter().copied().chain(self.tables.report_pages());
                all.any(|page: Output| {
                    !store.contains(&page.nar) && !haste.failed.contains(&page.nar)
                })
            });
        self.survey.is_partial |= awaits_pages;

        let lifetime = if age.is_live() { LIVE_LIFETIME } else { PAST_LIFETIME };
        let attributes = self.attributes(set);
        let has_set = !attributes.is_empty() && self.examiner.has_set(set);
        let mut packages = Vec::new();
        for attribute in attributes.into_iter().filter(|_| has_set) {
            let key = (set.nar, attribute.clone());
            let known = self.earlier.remove(&key).filter(|known| known.is_current(trust, lifetime));
            let examined = match (known, &catalogue) {
                (Some(known), _) => known,
                (None, Some(catalogue)) => self.examine_by_tables(
                    set,
                    &attribute,
                    &catalogue.entries[&attribute],
                    awaits_pages,
                )?,
                (None, None) => self.examiner.examine(set, &attribute)?,
            };
            packages.push(Package { attribute, ..examined.package.clone() });
            self.survey.examined.insert(key, examined);
        }
        Ok(Set { archive: set.archive(), age, packages, pages })
    }

    fn examine_by_tables(
        &mut self,
        set: &PackageSet,
        attribute: &str,
        offer: &Offer,
        awaits_pages: bool,
    ) -> Result<Examined> {
        let is_late = self.haste.as_ref().is_some_and(|haste| haste.end <= Instant::now());
        match self.tables.accepted_package(set, attribute, offer)? {
            Tabled::Known(package) => {
                let package = self.examiner.take_stock(set, package);
                Ok(Examined { package, judged_at: Some(Instant::now()), ..Examined::default() })
            }
            Tabled::Absent => Ok(Examined::default()),
            Tabled::Open if awaits_pages || is_late => {
                self.survey.is_partial = true;
                self.survey.has_more |= !awaits_pages;
                Ok(Examined::default())
            }
            Tabled::Open => self.examiner.examine(set, attribute),
        }
    }
}

/// Marks the archives of one old set that this store has never examined, as after an upgrade from a
/// release without marks. Returns `false` if there is no such set.
pub(super) fn mark_old_set(call: &Call, store: &Arc<Store>, group: &Document) -> Result<bool> {
    let stock = Stock::new(store.home());
    let roles = stock.roles().map_err(LookupError::from)?;
    let mut old = call.known_sets()?.into_iter().skip(1 + RECENT_SETS);
    let Some(set) = old.find(|set| !roles.contains_key(&set.nar) && store.contains(&set.nar))
    else {
        return Ok(false);
    };

    let examiner = Examiner::new(call, store, group)?;
    let listed = call.within_store().with_list(&set).map(|set| set.attributes);
    for attribute in &listed.unwrap_or_default() {
        examiner.examine(&set, attribute)?;
    }
    stock.add(Role::Source, [set.nar])?;
    Ok(true)
}

/// Returns `true` if the store has been a seed. Its node may only be stopped, or briefly unreachable.
pub(super) fn has_seeded(store: &Store) -> Result<bool, LookupError> {
    Ok(!Stock::new(store.home()).list(ALL_SOURCES)?.is_empty())
}

/// Lets garbage collection take the outputs of old sets. A seed goes on sparing their sources.
pub(super) fn release_old_sets(store: &Store, sets: &[Set], is_seed: bool) -> Result<()> {
    let stock = Stock::new(store.home());
    let used = sets.iter().filter(|set| set.age != Age::Old || !set.packages.is_empty());
    let mut lists = BTreeSet::from_iter(used.map(|set| bare(&set.archive.nar)));

    if is_seed {
        let mut sources = stock.roles().map_err(LookupError::from)?;
        sources.retain(|_, role| *role == Role::Source);
        stock.spare(
            ALL_SOURCES,
            sources.into_keys().chain(sets.iter().map(|set| set.archive.nar)),
        )?;
        lists.insert(ALL_SOURCES.into());
    }
    Ok(stock.retain_lists(&lists).map_err(LookupError::from)?)
}

impl Examined {
    /// Returns `false` if another evaluation is due. Votes arrive for hours while the members build
    /// a set, and each of them concerns only a few packages.
    fn is_current(&self, trust: &TrustState, lifetime: Duration) -> bool {
        if self.judged_at.is_none_or(|time| time.elapsed() >= lifetime) {
            return false;
        }
        if !self.unknown.is_empty() {
            let is_unknown =
                |(action, name)| matches!(trust.outputs(action, None, name), Ok((None, _)));
            return self.unknown.iter().any(is_unknown);
        }

        let lacks_votes = |(action, name)| {
            trust.verdict(action, name).is_ok_and(|verdict| verdict.accepted().is_none())
        };
        self.unconfirmed.is_empty() || self.unconfirmed.iter().any(lacks_votes)
    }

    fn from_resolution(evaluation: &Evaluation, resolution: &Resolution) -> Self {
        let mut examined = Self::default();
        let Self { package, unknown, unconfirmed, .. } = &mut examined;
        package.steps.extend(evaluation.sources.iter().map(|source| source.hash));

        for node in &resolution.nodes {
            match &node.state {
                NodeState::Execute { action, .. } => _ = unknown.insert(*action, node.name.clone()),
                NodeState::Accepted { action, verdict, .. } if verdict.accepted().is_none() => {
                    unconfirmed.insert(*action, node.name.clone());
                }
                NodeState::Accepted { .. } | NodeState::Blocked { .. } => {}
            }

            let Some(outputs) = node.state.outputs() else { continue };
            if node.root {
                package.outputs.extend(outputs.values());
            }
            if node.fetch {
                package.sources.extend(outputs.values());
            } else if !node.root {
                package.steps.extend(outputs.values().map(|output| output.nar));
            }
        }
        package.is_accepted =
            !evaluation.is_incomplete && unknown.is_empty() && unconfirmed.is_empty();
        examined
    }
}

impl<'s> Examiner<'s> {
    pub(super) fn new(call: &Call, store: &'s Arc<Store>, group: &Document) -> Result<Self> {
        let onlooker = call.onlooker(group);
        // The archives must still be there when the members return from a long holiday.
        let trust = onlooker.judgement(store, None)?.map_policy(Policy::ageless);
        Ok(Self { onlooker, store, group: group.clone(), trust })
    }

    /// Returns the replaced sets, with the packages that users may get instead of those in `current`.
    pub(super) fn past_sets(&self, current: &Set) -> Result<Vec<Set>> {
        Surveyor::new(self, Survey::default(), None)?.add_past(current, 0)
    }

    /// Returns `true` if a set can be evaluated. Restores its archive if only the cache has its files.
    fn has_set(&self, set: &PackageSet) -> bool {
        if self.has_intact(&set.nar) {
            return true;
        }
        let Some(tree) = Tree::find(self.onlooker.machine.cache(), &set.nar) else { return false };

        // After a failure, the plan still lists the archive as missing.
        if self.store.is_shared_nar(&set.nar)
            && let Err(error) = add_tree(self.store, &tree)
        {
            debug!(%error, "cannot restore a package set");
        }
        true
    }

    /// A damaged archive leaves the store, so that it is replaced like a missing one.
    fn has_intact(&self, nar: &NarHash) -> bool {
        let checked = self.store.check_nar(nar);
        if let Err(GetError::Damaged { .. }) = checked {
            let moved = self.store.quarantine_if_damaged(nar);
            warn!(%nar, ?moved, "an archive is damaged");
        }
        checked.is_ok()
    }

    pub(super) fn examine(&self, set: &PackageSet, attribute: &str) -> Result<Examined> {
        let mut examined = match self.evaluate(set, attribute) {
            Ok(examined) => examined,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            // The package counts as neither built nor accepted, and a member's build reports the error.
            Err(error) => {
                debug!(attribute, %error, "cannot examine a package");
                Examined::default()
            }
        };
        examined.package.attribute = attribute.into();
        if !self.check_and_mark(set, &mut examined.package) {
            examined.judged_at = None;
        }
        Ok(examined)
    }

    /// Checks and marks the archives of a package that comes from the members' tables.
    pub(super) fn take_stock(&self, set: &PackageSet, mut package: Package) -> Package {
        self.check_and_mark(set, &mut package);
        package
    }

    /// Returns `false` if the marks could not be written.
    fn check_and_mark(&self, set: &PackageSet, package: &mut Package) -> bool {
        package.steps.retain(|step| self.has_intact(step));
        package.archives().for_each(|archive| _ = self.has_intact(&archive.nar));

        // A full disk must not stop the eviction that would free it.
        let marked = self.mark(set, package);
        marked
            .inspect_err(
                |error| debug!(package.attribute, %error, "cannot mark the archives of a package"),
            )
            .is_ok()
    }

    /// Nobody but the admins can make a catalogue again, so it is kept like a source.
    fn mark_catalogue(&self, set: &PackageSet, pages: &[Output]) {
        let stock = Stock::new(self.store.home());
        let nars = || pages.iter().map(|page| page.nar);
        if let Err(error) =
            stock.spare(&bare(&set.nar), nars()).and_then(|()| stock.add(Role::Source, nars()))
        {
            debug!(%error, "cannot mark the pages of a catalogue");
        }
    }

    fn mark(&self, set: &PackageSet, package: &Package) -> io::Result<()> {
        let stock = Stock::new(self.store.home());
        stock.spare(
            &bare(&set.nar),
            package.archives().map(|archive| archive.nar).chain([set.nar]),
        )?;
        stock.add(Role::Source, package.sources.iter().map(|source| source.nar))?;
        stock.add(Role::Output, package.outputs.iter().map(|output| output.nar))?;
        stock.add(Role::Step, package.steps.iter().copied())
    }

    /// Evaluates a package as far as the archives in the store allow.
    fn evaluate(&self, set: &PackageSet, attribute: &str) -> Result<Examined> {
        let Self { onlooker, store, trust, .. } = self;
        let project = Project::at(onlooker.set_directory(set)?);
        let mut read = Vec::new();

        for _ in 0..ROUNDS_MAX {
            let evaluation = match onlooker.evaluate(&project, Some(attribute), Mode::Build) {
                Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
                evaluated => evaluated?.1,
            };
            let resolution = onlooker.machine.resolve(trust, &evaluation)?;
            let mut examined = Examined::from_resolution(&evaluation, &resolution);
            examined.package.outputs.append(&mut read);

            if !evaluation.is_incomplete || !resolution.is_complete() {
                examined.package.is_voted = self.has_voted(&resolution)?;
                examined.judged_at = Some(Instant::now());
                return Ok(examined);
            }
            if !examined.package.outputs.iter().all(|output| self.has_intact(&output.nar)) {
                return Ok(examined);
            }

            let roots = resolution.nodes.iter().filter(|node| node.root);
            let roots = roots.filter_map(|node| Some((node.derivation, node.state.outputs()?)));
            onlooker.machine.save_answers(store, &evaluation, &roots.collect(), true)?;
            read = examined.package.outputs;
        }
        Err(ProjectError::TooManyRounds(ROUNDS_MAX).into())
    }

    /// Returns `true` if this machine has executed and shared every step, and has a valid vote on it.
    fn has_voted(&self, resolution: &Resolution) -> Result<bool> {
        let own = self.onlooker.machine.keys().attesters()?;
        let statuses = attest::key_statuses(self.store, own.iter().copied())?;
        let is_own_vote = |signed: &Signed| {
            let claim = signed.statement();
            own.contains(&claim.attester)
                && matches!(claim.body, Body::Built(_))
                && statuses
                    .get(&claim.attester)
                    .is_none_or(|key| key.invalidation(claim.seq).is_none())
        };

        for node in &resolution.nodes {
            let NodeState::Accepted { action, by: OutputSource::Local, .. } = &node.state else {
                return Ok(false);
            };
            if !self.store.is_shared_action(action)
                || !self.store.claims(action)?.iter().any(is_own_vote)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
