//! Pins the tools of a project, and makes their generation. Between the plan and its application, the
//! user approves what is new. A generation then needs neither votes nor a network.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, io,
    path::{Path, PathBuf},
};

use access::Access;
use eval::BUILD_FILE;
use platform::paths::Real as _;
use protocol::name::Name;
use run::profile::{CURRENT, Installed, Programs};

use super::setbacks::Setbacks;
use crate::{
    machine::{
        BuildOptions, Call, InstallPlan, Machine, Project, Result,
        error::extra::ExtraError,
        install::{
            consent::{Consent, Route, access_question, approvals},
            pin_changes,
            tool_sets::ToolSets,
        },
        notice::Notice,
        package_name::PackageName,
        votes::{
            listings::{Listing, Place},
            programs,
        },
    },
    set_updates::{ChangeKind, PackageChange, Versions, compare_versions},
    tools::{FILE, Fault, Source, Stored, Tool, Tools, declared, files, nearest, worktrees},
};

/// The changes to the pins that the user has asked for.
#[derive(Default)]
pub struct Changes {
    /// The tools, each as `NAME` or as `NAME@VERSION`.
    pub add: Vec<String>,
    pub remove: Vec<String>,
    /// `true` to take the tools in `add` from the current set. If none of them is pinned yet, all
    /// tools move there.
    pub update: bool,
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        self.add.is_empty() && self.remove.is_empty() && !self.update
    }

    /// Returns `true` if the user has asked to remove or move this tool.
    pub fn covers(&self, attribute: &str, is_removed: bool) -> bool {
        match is_removed {
            true => self.remove.iter().any(|name| name == attribute),
            false => self.update || self.named().contains_key(attribute),
        }
    }

    /// Returns the version that the user has asked for, if any, for each tool in `add`.
    fn named(&self) -> BTreeMap<&str, Option<&str>> {
        let split = self.add.iter().map(|text| match text.rsplit_once('@') {
            // A quoted attribute may contain that character.
            Some((name, version)) if !name.is_empty() && !version.contains('"') => {
                (name, Some(version))
            }
            _ => (text.as_str(), None),
        });
        split.collect()
    }
}

/// The new pins with their packages, before anything is downloaded or written.
pub struct Plan {
    /// The requests that the user has not approved yet, each as a line.
    pub requests: BTreeSet<String>,
    old: Option<Stored>,
    /// The pins that stay.
    tools: Tools,
    /// The source of each tool, including those whose builds are not known yet.
    sources: BTreeMap<String, Source>,
    /// The programs that an earlier generation of the project has.
    kept: Programs,
    install: InstallPlan,
    consent: Consent,
}

/// The result of [`apply`].
#[non_exhaustive]
pub struct Applied {
    pub tools: Tools,
    /// The tools that have another version or build than before.
    pub moved: Vec<PackageChange>,
    /// The paths that belong into the next commit.
    pub written: Vec<PathBuf>,
}

/// Returns the current Git checkout, unless it contains the user's home directory.
fn own_checkout() -> Option<PathBuf> {
    nearest(".git").filter(|top| env::home_dir().is_none_or(|home| !home.starts_with(top)))
}

/// Returns the pins to change. A checkout gets its own, even if a directory above it has some.
pub fn find(changes: &Changes) -> io::Result<Option<Stored>> {
    let checkout = own_checkout().filter(|_| !changes.add.is_empty());
    let is_own = |old: &Stored| checkout.is_none_or(|top| old.tools.directory.starts_with(top));
    Ok(Stored::find()?.filter(is_own))
}

pub fn plan(call: &Call, old: Option<Stored>, changes: &Changes) -> Result<Plan> {
    for text in &changes.add {
        if let Ok(PackageName::Release(_) | PackageName::Link(_)) = PackageName::parse(text, None) {
            return Err(ExtraError::PinnedRelease(text.clone()).into());
        }
    }

    let pinned = old.iter().flat_map(Stored::all).map(|tool| tool.source.clone());
    let sets = ToolSets::new(call, pinned.collect())?;
    let mut tools = match &old {
        Some(old) => old.tools.clone(),
        None => Tools {
            directory: own_checkout().map_or_else(env::current_dir, Ok)?.real()?,
            tools: BTreeMap::new(),
            access: BTreeMap::new(),
        },
    };
    let sources = choose_sources(call, &sets, old.as_ref(), changes, &mut tools)?;
    let kept = kept_programs(call, &sets, &tools)?;

    let mut foreign_sets = Vec::new();
    let mut install = InstallPlan::default();
    let mut missing = Vec::from_iter(
        sources
            .iter()
            .filter(|(name, _)| kept.values().all(|program| program.from.attribute != **name)),
    );
    while let Some(&(_, source)) = missing.first() {
        let names = missing.extract_if(.., |(_, other)| other.set.nar == source.set.nar);
        let root = sets.directory(source)?;
        let request = sets.request(&source.set)?;
        let names = names.map(|(name, _)| name);
        call.plan_tools(&mut install, &root, names, request.is_none(), &kept)?;
        foreign_sets.extend(request);
    }

    let named = changes.named();
    let is_typed = |attribute: &str| named.contains_key(attribute);
    let route = Route::Pins(&tools.directory);
    let mut consent = Consent::new(&call.machine, route, &install, is_typed)?;
    foreign_sets.into_iter().for_each(|request| consent.add(&tools.directory, request));
    for (command, access) in &tools.access {
        if !kept.contains_key(command) && install.commands().all(|(name, _)| name != command) {
            call.machine.tell(Notice::AccessWithoutTool(command));
            continue;
        }
        for permission in access {
            consent.add(&tools.directory, access_question(command, permission));
        }
    }

    let requests = consent.questions(&call.machine)?;
    Ok(Plan { requests, old, tools, sources, kept, install, consent })
}

/// Returns the source of each tool that the project will pin. Leaves in `tools` those that stay.
fn choose_sources(
    call: &Call,
    sets: &ToolSets<'_>,
    old: Option<&Stored>,
    changes: &Changes,
    tools: &mut Tools,
) -> Result<BTreeMap<String, Source>> {
    let conflicts = old.map(|old| old.conflicts.clone()).unwrap_or_default();
    let named = changes.named();
    let mut names = BTreeSet::from_iter(tools.tools.keys().chain(conflicts.keys()).cloned());
    let moves_all = changes.update && named.keys().all(|name| !names.contains(*name));
    names.extend(named.keys().map(ToString::to_string));
    if let Some(name) = changes.remove.iter().find(|name| !names.remove(*name)) {
        return Err(ExtraError::NotPinned(name.clone()).into());
    }
    tools.tools.retain(|name, _| names.contains(name));
    let mut sources = BTreeMap::new();
    for name in names {
        let source = match (named.get(name.as_str()), tools.tools.get_mut(&name)) {
            (Some(Some(version)), _) => sets.with_version(&name, version)?,
            (Some(None), _) if changes.update => sets.current()?,
            (None, Some(tool)) if moves_all && !sets.has(&sets.current()?, &name)? => {
                call.machine.tell(Notice::DroppedTool(&name));
                tool.source = sets.with_current_link(&tool.source)?;
                sources.insert(name, tool.source.clone());
                continue;
            }
            _ if moves_all => sets.current()?,
            (_, Some(tool)) => {
                sources.insert(name, tool.source.clone());
                continue;
            }
            // The error lists all conflicts, because one command must settle them together.
            _ if conflicts.contains_key(&name) => {
                return Err(io::Error::from(Fault::Conflicts(conflicts)).into());
            }
            _ => sets.for_new_tool(&name)?,
        };
        tools.tools.remove(&name);
        sources.insert(name, source);
    }
    Ok(sources)
}

/// Returns the programs of `tools` that the project has already got, in any of its worktrees.
fn kept_programs(call: &Call, sets: &ToolSets<'_>, tools: &Tools) -> Result<Programs> {
    let profile = call.machine.profile()?;
    let projects = worktrees::counterparts(&tools.directory);
    let sources = tools.tools.values().map(|tool| (tool.source.set.nar, &tool.source));
    let mut kept = Programs::new();
    for (nar, source) in BTreeMap::from_iter(sources) {
        let root = sets.directory(source)?;
        for project in &projects {
            let earlier = profile.earlier_programs(project, &root)?;
            kept.extend(earlier.into_iter().filter(|(_, program)| {
                tools.tools.get(&program.from.attribute).is_some_and(|tool| {
                    tool.source.set.nar == nar && *tool == pin(program, &tool.source)
                })
            }));
        }
    }
    Ok(kept)
}

/// Gets the programs, grants the requests, and writes the pins if they have changed.
pub fn apply(call: &Call, plan: Plan, options: &BuildOptions) -> Result<Applied> {
    let Plan { old, mut tools, sources, kept, install, consent, .. } = plan;
    let (_store, mut programs) = call.build_programs(install, options, &mut Setbacks::Fatal)?;
    for program in programs.values() {
        let name = &program.from.attribute;
        let found = pin(program, &sources[name]);
        let pinned = tools.tools.entry(name.clone()).or_insert(found.clone());
        if *pinned != found {
            let [pinned, found] = [pinned, &found].map(|tool| match &tool.version {
                Some(version) => format!("{version} ({})", tool.nar),
                None => tool.nar.to_string(),
            });
            return Err(ExtraError::OtherTool { name: name.clone(), pinned, found }.into());
        }
    }
    warn_of_faults(call, &kept);
    programs.extend(kept);
    let profile = call.machine.profile()?;
    let is_stored =
        old.clone().and_then(|old| old.into_tools().ok()).is_some_and(|old| old == tools);
    let before = match &old {
        Some(old) if !is_stored => old.tools.tools.clone(),
        // A colleague has changed the pins, or this is another branch.
        Some(_) if active(&call.machine, &tools).is_none() => {
            let last = profile.last_programs(&tools.directory)?.into_values();
            let pins = last.filter_map(|program| {
                let tool = pin(&program, sources.get(&program.from.attribute)?);
                Some((program.from.attribute, tool))
            });
            pins.collect()
        }
        _ => BTreeMap::new(),
    };
    consent.grant(&call.machine)?;
    profile.keep(&tools.directory, &tools.generation(), programs)?;
    profile.declare(&tools.generation(), &tools.access)?;
    profile.remember_cache(call.machine.cache().directory());
    let written = if is_stored { Vec::new() } else { files::write(&tools, old.as_ref())? };
    Ok(Applied { moved: moved_tools(&before, &tools.tools), tools, written })
}

fn moved_tools(old: &BTreeMap<String, Tool>, new: &BTreeMap<String, Tool>) -> Vec<PackageChange> {
    let [before, after]: [Versions; 2] = [old, new].map(|tools| {
        let versions = tools.values().map(|tool| tool.version.as_ref().map(ToString::to_string));
        tools.keys().cloned().zip(versions).collect()
    });
    let mut changes = compare_versions(&before, &after, |name| old[name].nar != new[name].nar);
    changes.retain(|package| package.change == ChangeKind::Changed);
    changes
}

/// Changes the access that a project declares for one of its active tools. The user has typed the
/// change, so the tools stay active without a question.
pub fn declare(
    call: &Call,
    tools: &Tools,
    command: &Name,
    change: impl Fn(&mut Access),
) -> Result<()> {
    declared::change(&tools.directory, command, &change)?;

    let mut typed = Access::new();
    change(&mut typed);
    let requests = typed.iter().map(|permission| access_question(command, permission));
    call.machine.profile()?.approve(&tools.directory, requests.collect())?;

    let plan = plan(call, Stored::find()?, &Changes::default())?;
    if plan.requests.is_empty() {
        apply(call, plan, &BuildOptions::default())?;
    }
    Ok(())
}

/// Withdraws the approval of a project in all its worktrees, and removes their commands.
pub fn forget(machine: &Machine, project: &Path) -> Result<()> {
    let all = worktrees::counterparts(project);
    pin_changes::forget(machine, &all)?;
    Ok(machine.profile()?.forget_projects(|directory| all.iter().any(|own| own == directory))?)
}

/// Returns the nearest directory with pins, and that with a build file unless it is further up.
pub fn nearest_projects() -> Vec<PathBuf> {
    let pinned = nearest(FILE);
    let is_inside = |built: &PathBuf| pinned.as_ref().is_none_or(|top| built.starts_with(top));
    Vec::from_iter(nearest(BUILD_FILE).filter(is_inside).into_iter().chain(pinned))
}

/// Returns the directory of the commands, if the user has approved these tools and has them.
pub fn active(machine: &Machine, tools: &Tools) -> Option<PathBuf> {
    let bin = store::roots::directory(machine.home()).join(tools.generation()).join("bin");
    (bin.is_dir() && machine.create_home().is_ok()).then_some(bin)
}

/// Returns the program that a command starts: a pinned one, or else an installed one.
pub fn started_by(machine: &Machine, command: &str) -> Option<Installed> {
    let tools = Tools::find().ok().flatten().filter(|tools| active(machine, tools).is_some());
    let mut generations = tools.map(|tools| tools.generation()).into_iter().chain([CURRENT.into()]);
    let profile = machine.profile().ok()?;
    let command = command.parse().ok()?;
    generations.find_map(|generation| {
        profile.command(&generation, &command).ok().map(|(_, program)| program)
    })
}

/// Returns the program that the current directory pins under this name, if the user has approved it.
pub fn pinned(machine: &Machine, project: &Project, name: &str) -> Result<Option<Installed>> {
    if project.is_named() {
        return Ok(None);
    }
    let tools = Tools::find().inspect_err(|error| machine.tell(Notice::UnreadablePins(error)));
    let Ok(Some(tools)) = tools else { return Ok(None) };
    if active(machine, &tools).is_none() {
        if tools.tools.contains_key(name) {
            machine.tell(Notice::InactivePin { tool: name, file: &tools.path() });
        }
        return Ok(None);
    }
    let mut programs = machine.profile()?.read(&tools.generation())?.programs;
    Ok(programs
        .remove(name)
        .or_else(|| programs.into_values().find(|program| program.from.attribute == name)))
}

/// Warns of the pinned programs whose bytes are not accepted, as far as the store knows.
pub fn warn_of_faults(call: &Call, pinned: &Programs) {
    let listing = |(name, program): (&Name, &Installed)| Listing {
        name: name.to_string(),
        place: Place::Pinned(program.clone()),
    };
    programs::warn(call, pinned.iter().map(listing));
}

/// Returns `true` if the user has approved the project, and its sets may be downloaded and evaluated
/// without a question.
pub fn is_trusted(call: &Call, tools: &Tools) -> Result<bool> {
    let approved = approvals(&call.machine, &tools.directory)?;
    if approved.is_empty() {
        return Ok(false);
    }
    // A colleague may have pinned a set that this store has not heard of yet.
    let _ = call.for_results().latest_group();
    let sets = ToolSets::new(call, Vec::new())?;
    let pinned = tools.tools.values().map(|tool| (tool.source.set.nar, &tool.source.set));
    for set in BTreeMap::from_iter(pinned).into_values() {
        if sets.request(set)?.is_some_and(|request| !approved.contains(&request)) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn pin(program: &Installed, source: &Source) -> Tool {
    Tool { version: program.version.clone(), nar: program.nar, source: source.clone() }
}
