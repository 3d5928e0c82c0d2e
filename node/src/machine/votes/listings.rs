//! The packages that a user has or can get, and the search for the one that has an action.
//!
//! Statements name no package. The names come from evaluations on this machine, so no builder or
//! peer can choose them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use attest::judgement::{TrustState, displayed_name};
use eval::{Attribute, Mode};
use local::tree::Tree;
use protocol::{id::ActionId, name::Name};
use run::profile::Installed;
use store::Store;
use trust::group::PackageSet;

use super::packages::{JudgedPackage, Status};
use crate::{
    machine::{
        Call, Error, Project, ProjectError, Result, notice::Notice, package_name::PackageName,
        results::catalogues,
    },
    tools::Tools,
    trails::{Basis, Trail},
};

/// Maximum duration of one search. The next search goes on from there, because of the cache.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

/// Time after which a search is announced.
const SEARCH_GRACE: Duration = Duration::from_secs(2);

/// Maximum depth of the objects in which a set's packages are listed one by one.
const NESTING_MAX: usize = 4;

/// A package that has not been evaluated yet.
#[derive(Clone)]
pub struct Listing {
    /// The command, or the attribute.
    pub name: String,
    pub place: Place,
}

#[derive(Clone)]
pub enum Place {
    /// The project in the current directory pins the program.
    Pinned(Installed),
    Installed(Installed),
    /// A set of the group has the package. The set may be current, waiting or replaced.
    Set(PackageSet),
}

impl Listing {
    pub fn program(&self) -> Option<&Installed> {
        match &self.place {
            Place::Pinned(program) | Place::Installed(program) => Some(program),
            Place::Set(_) => None,
        }
    }
}

/// Returns the pinned programs, and then the installed ones.
pub fn programs(call: &Call) -> Result<Vec<Listing>> {
    let profile = call.machine.profile()?;
    // Pins that the user has not approved have no generation.
    let pinned =
        Tools::find().ok().flatten().and_then(|tools| profile.read(&tools.generation()).ok());
    let pinned = pinned.into_iter().flat_map(|generation| generation.programs);
    let listing = |name: Name, place| Listing { name: name.to_string(), place };
    let mut all = Vec::from_iter(pinned.map(|(name, tool)| listing(name, Place::Pinned(tool))));
    let installed = profile.programs()?.into_iter();
    all.extend(installed.map(|(name, program)| listing(name, Place::Installed(program))));
    Ok(all)
}

/// Returns the attributes in the list of a set. One may contain several packages.
pub fn in_set(set: &PackageSet) -> impl Iterator<Item = Listing> {
    let place = Place::Set(PackageSet { attributes: Vec::new(), ..set.clone() });
    set.attributes.iter().map(move |name| Listing { name: name.clone(), place: place.clone() })
}

/// Like [`in_set`], with one listing for each package. Downloads the set if necessary.
pub fn packages_in(call: &Call, set: &PackageSet) -> Result<Vec<Listing>> {
    if let Some(offers) = call.offers(set)? {
        let packages = |attribute: &String| {
            let inner =
                catalogues::within(&offers, attribute).filter(|(_, offer)| offer.is_package);
            let inner = Vec::from_iter(inner.map(|(name, _)| name.clone()));
            if inner.is_empty() { vec![attribute.clone()] } else { inner }
        };
        let attributes = BTreeSet::from_iter(catalogues::built(&offers).flat_map(packages));
        return Ok(
            in_set(&PackageSet { attributes: Vec::from_iter(attributes), ..set.clone() }).collect()
        );
    }

    let key = format!("packages {} {:?}", set.nar, set.attributes);
    let cache = call.machine.cache();
    let cached = cache.get(key.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
    let project = Project::at(call.set_directory(set)?);
    let attributes = match cached {
        Some(attributes) => attributes,
        None => {
            let objects =
                fields(call, &project, "")?.into_iter().filter(|field| field.kind == "object");
            let objects = BTreeSet::from_iter(objects.map(|field| field.path));
            let mut attributes = Vec::new();
            for attribute in &set.attributes {
                let inner = match objects.contains(attribute) {
                    true => packages_below(call, &project, attribute, NESTING_MAX)?,
                    false => Vec::new(),
                };
                attributes.extend(inner.is_empty().then(|| attribute.clone()));
                attributes.extend(inner);
            }
            cache.put(key.as_bytes(), serde_json::json!(attributes).to_string().as_bytes());
            attributes
        }
    };
    Ok(in_set(&PackageSet { attributes, ..set.clone() }).collect())
}

fn packages_below(
    call: &Call,
    project: &Project,
    object: &str,
    depth: usize,
) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for field in fields(call, project, object)? {
        match field.kind.as_str() {
            "derivation" | "output" => found.push(field.path),
            "object" if depth > 1 => {
                found.extend(packages_below(call, project, &field.path, depth - 1)?)
            }
            _ => {}
        }
    }
    Ok(found)
}

/// Returns nothing for an object that cannot be evaluated. Its verdict will show that.
fn fields(call: &Call, project: &Project, object: &str) -> Result<Vec<Attribute>> {
    match call.within_store().evaluate(project, Some(object), Mode::List) {
        Ok((_, evaluation)) => Ok(evaluation.attributes),
        Err(Error::Interrupted) => Err(Error::Interrupted),
        Err(_) => Ok(Vec::new()),
    }
}

/// Returns the packages of all [`sets`]. Reports a set that is not available.
pub(crate) fn in_all_sets(call: &Call) -> Result<Vec<Listing>> {
    let mut all = Vec::new();
    for set in sets(call)? {
        match packages_in(&call.unattended(), &set) {
            Ok(listings) => all.extend(listings),
            Err(cause) => call.machine.tell(Notice::SetWithoutNames(&cause)),
        }
    }
    Ok(all)
}

/// Returns the group's current set, the waiting one, and the replaced ones that are still here.
fn sets(call: &Call) -> Result<Vec<PackageSet>> {
    let Some(membership) = call.machine.group_file().read()? else { return Ok(Vec::new()) };
    let latest = membership.chain.current();
    let store = call.machine.store()?;
    let is_here = |set: &&PackageSet| {
        store.contains(&set.nar) || Tree::find(call.machine.cache(), &set.nar).is_some()
    };
    let versions = membership.chain.versions().iter().rev();
    let earlier = versions.flat_map(|version| version.terms().packages.iter().rev());
    let mut seen = BTreeSet::new();
    let all = [latest.packages(attest::now()), latest.packages(u64::MAX)].into_iter();
    Ok(all.chain(earlier.filter(is_here)).filter(|set| seen.insert(set.nar)).cloned().collect())
}

/// Evaluates and judges a package, and builds nothing. Returns `None` for a program that no known
/// recipe gives.
pub fn judge(call: &Call, trust: &TrustState, listing: &Listing) -> Result<Option<JudgedPackage>> {
    let call = &call.without_builds();
    match &listing.place {
        Place::Pinned(program) | Place::Installed(program) => {
            judge_program(call, trust, &listing.name, program)
        }
        Place::Set(set) => {
            let project = Project::at(call.set_directory(set)?);
            let mut package = judge_attribute(call, trust, &project, &listing.name, &listing.name)?;
            package.listed_version =
                call.offer(set, &listing.name)?.and_then(|offer| offer.version);
            remember_actions(
                call,
                listing,
                package.steps.iter().map(|step| step.action),
                package.is_complete(),
            );
            Ok(Some(package))
        }
    }
}

/// Downloads the accepted outputs that the recipe reads. Without them, the evaluation is incomplete.
fn judge_attribute(
    call: &Call,
    trust: &TrustState,
    project: &Project,
    attribute: &str,
    name: &str,
) -> Result<JudgedPackage> {
    let judge = || {
        let (directory, evaluation) = match call.evaluate(project, Some(attribute), Mode::Build) {
            Err(Error::Project(ProjectError::NotFetched(needed))) => {
                (call.project_path(project, false)?, *needed)
            }
            evaluated => evaluated?,
        };
        JudgedPackage::new(trust, name.into(), directory, evaluation)
    };
    let package = judge()?;
    if package.status() != Status::Unknown || call.request.offline {
        return Ok(package);
    }
    // If a download fails, the package merely stays without a verdict.
    match call.fetch_reads(project, attribute) {
        Err(Error::Interrupted) => Err(Error::Interrupted),
        _ => judge(),
    }
}

/// Finds the recipe of an installed output. The group may have replaced its set since.
fn judge_program(
    call: &Call,
    trust: &TrustState,
    command: &str,
    program: &Installed,
) -> Result<Option<JudgedPackage>> {
    let attempt = |call: &Call, trust: &TrustState, project: &Project, attribute: &str| {
        let mut package = match judge_attribute(call, trust, project, attribute, command) {
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(_) => return Ok(None),
            Ok(package) => package,
        };
        package.installed = Some(program.nar);
        let is_recipe = package.last_step().is_some_and(|last| last.may_give(&program.nar));
        Ok(is_recipe.then_some(package))
    };
    let from = &program.from;
    let name = PackageName::from_installed(program)?;
    if let PackageName::Link(author) = &name {
        let call = call.trusting(author)?;
        let trust = call.judgement(&call.machine.store()?, None)?;
        return attempt(&call, &trust, &from.into(), &author.reference().to_string());
    }
    if let Some(basis) = Trail::read(call.machine.home(), program).and_then(|trail| trail.basis) {
        return judge_signed_program(call, trust, command, program, &basis);
    }

    let found = attempt(call, trust, &from.into(), &from.attribute)?;
    let is_of_project = from.file.as_ref().is_some_and(|file| !call.machine.is_set(file));
    if found.is_some() || is_of_project || !matches!(name, PackageName::Attribute(_)) {
        return Ok(found);
    }
    let earlier = sets(call)?.into_iter().flat_map(|set| call.set_directory(&set));
    for directory in earlier.chain(call.machine.builtin.files.in_cache(call.machine.cache())) {
        if let Some(found) = attempt(call, trust, &Project::at(directory), &from.attribute)? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Judges the recipe of a program from the members' entries. Its set is known, but may never have been
/// downloaded, and neither may the outputs that its evaluation reads.
fn judge_signed_program(
    call: &Call,
    trust: &TrustState,
    command: &str,
    program: &Installed,
    basis: &Basis,
) -> Result<Option<JudgedPackage>> {
    let project = Project::at(call.set_place(&basis.set));
    let mut package = match judge_attribute(call, trust, &project, &basis.name, command) {
        Err(Error::Interrupted) => return Err(Error::Interrupted),
        Err(_) => return Ok(None),
        Ok(package) => package,
    };

    package.installed = Some(program.nar);
    package.listed_version = program.version.as_ref().map(Name::to_string);
    let is_recipe = package.evaluation.is_incomplete
        || package.last_step().is_some_and(|last| last.may_give(&program.nar));
    Ok(is_recipe.then_some(package))
}

/// Passes the packages that have one of the `wanted` actions to `found`, with the user's own first.
/// Each action is found only once.
pub fn search(
    call: &Call,
    trust: &TrustState,
    mut wanted: BTreeSet<ActionId>,
    mut found: impl FnMut(JudgedPackage, Vec<ActionId>),
) -> Result<()> {
    let quiet = call.unattended();
    let mut look_at = |listing: &Listing, wanted: &mut BTreeSet<ActionId>| {
        // One broken package must not hide the names in the others.
        let Ok(Some(package)) = judge(&quiet, trust, listing) else { return };
        let actions = package.steps.iter().map(|step| step.action);
        let here = Vec::from_iter(actions.filter(|action| wanted.remove(action)));
        if !here.is_empty() {
            found(package, here);
        }
    };
    // A damaged generation must not stop an audit.
    for listing in programs(call).unwrap_or_default() {
        if !wanted.is_empty() {
            look_at(&listing, &mut wanted);
        }
    }
    if wanted.is_empty() {
        return Ok(());
    }
    let mut has_told = false;
    let candidates = candidates(call, &wanted)?;
    let begun = Instant::now();
    for listing in candidates {
        if begun.elapsed() > SEARCH_TIMEOUT {
            call.machine.tell(Notice::SearchUnfinished);
            break;
        }
        if begun.elapsed() > SEARCH_GRACE && !std::mem::replace(&mut has_told, true) {
            call.machine.tell(Notice::SearchingSet);
        }
        look_at(&listing, &mut wanted);
        if wanted.is_empty() {
            break;
        }
    }
    Ok(())
}

/// Returns the group's packages that may have one of the actions, with the likeliest first.
fn candidates(call: &Call, wanted: &BTreeSet<ActionId>) -> Result<Vec<Listing>> {
    let (mut certain, mut unknown, mut incomplete) = (Vec::new(), Vec::new(), Vec::new());
    for listing in in_all_sets(call)? {
        match remembered_actions(call, &listing) {
            Some(known) if known.has_any(wanted) => certain.push(listing),
            Some(known) if known.is_complete => {}
            // These are judged in each search, so they must not use up the time.
            Some(_) => incomplete.push(listing),
            None => unknown.push(listing),
        }
    }
    Ok([certain, unknown, incomplete].concat())
}

/// Returns the key of a package's actions in the cache. They depend on this store's votes.
fn cache_key(call: &Call, listing: &Listing) -> Option<String> {
    let Place::Set(set) = &listing.place else { return None };
    Some(format!("actions {:?} {} {}", call.machine.home(), set.nar, listing.name))
}

/// The actions of a package's steps, as of its last verdict.
pub struct Remembered {
    /// `false` if further votes can reveal further actions.
    is_complete: bool,
    ids: Vec<u8>,
}

impl Remembered {
    pub fn actions(&self) -> impl Iterator<Item = ActionId> {
        let (ids, _) = self.ids.as_chunks();
        ids.iter().map(|id| ActionId::from_bytes(*id))
    }

    pub(super) fn has_any(&self, wanted: &BTreeSet<ActionId>) -> bool {
        self.actions().any(|action| wanted.contains(&action))
    }
}

pub fn remembered_actions(call: &Call, listing: &Listing) -> Option<Remembered> {
    let mut ids = call.machine.cache().get(cache_key(call, listing)?.as_bytes())?;
    Some(Remembered { is_complete: ids.pop()? == 1, ids })
}

pub(super) fn remember_actions(
    call: &Call,
    listing: &Listing,
    actions: impl Iterator<Item = ActionId>,
    is_complete: bool,
) {
    if let Some(key) = cache_key(call, listing) {
        let ids = actions.flat_map(|action| *action.as_bytes());
        let value = Vec::from_iter(ids.chain([is_complete.into()]));
        call.machine.cache().put(key.as_bytes(), &value);
    }
}

/// The place of an action in a package.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Label {
    pub package: String,
    pub version: Option<String>,
    /// The name of the derivation, unless that is the package's last one.
    pub step: Option<Name>,
}

impl Label {
    pub fn new(package: &JudgedPackage, action: &ActionId) -> Self {
        let is_last = package.last_step().is_some_and(|last| last.action == *action);
        let step = package.step_with_action(action).filter(|_| !is_last);
        Self {
            package: package.name.trim_matches('"').into(),
            version: package.version().map(Into::into),
            step: step.map(|step| step.name.clone()),
        }
    }
}

/// Names actions after their packages, or else after the builds on this machine. Leaves out those
/// that have no name.
pub fn labels(
    call: &Call,
    store: &Store,
    trust: &TrustState,
    actions: BTreeSet<ActionId>,
) -> Result<BTreeMap<ActionId, Label>> {
    let mut labels = BTreeMap::new();
    for action in &actions {
        let name = displayed_name(store, action)?;
        if name != Name::unknown() {
            labels.insert(*action, Label { package: name.to_string(), version: None, step: None });
        }
    }
    search(call, trust, actions, |package, found| {
        labels.extend(found.iter().map(|action| (*action, Label::new(&package, action))));
    })?;
    Ok(labels)
}
