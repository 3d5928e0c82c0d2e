//! Pins the tools of a project, and makes their generation. Between the plan and its application,
//! the user approves what is new. A generation then needs neither votes nor a network.

mod lookup;
mod sources;
mod typed_names;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, io,
    path::{Path, PathBuf},
};

use access::{Access, Meaning};
use eval::BUILD_FILE;
use platform::paths::Real as _;
use protocol::name::Name;
use run::profile::{Installed, Profile, Programs};
use tracing::debug;

pub(crate) use self::lookup::started_in_any_group;
pub use self::lookup::{active, pinned, started_by};
use super::failures::Failures;
use crate::{
    crates::CrateName,
    machine::{
        BuildOptions, Call, InstallPlan, Machine, Project, Result,
        error::{crates::CrateError, extra::ExtraError},
        group::choosing::{Group, Qualified},
        install::{
            consent::{Consent, Route, access_question, approvals},
            pin_changes,
            tool_groups::ToolGroups,
        },
        notice::Notice,
        package_name::PackageName,
        votes::{listings::Listing, programs},
    },
    set_updates::{ChangeKind, PackageChange, Versions, compare_versions},
    tools::{FILE, Source, Stored, Tool, Tools, declared, files, nearest, worktrees},
};

/// The changes to the pinned tools that the user has asked for.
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
        if is_removed {
            self.remove.iter().any(|name| name == attribute)
        } else {
            self.update || self.named().contains_key(attribute)
        }
    }

    /// Returns the changes with bare names, and the group that the user has named for each tool.
    fn without_groups(&self, machine: &Machine) -> Result<(Self, TypedGroups)> {
        let mut bare = Self { update: self.update, ..Self::default() };
        for text in &self.remove {
            bare.remove.push(machine.in_set_or_file(text, None)?.name.into());
        }

        let mut groups = TypedGroups::new();
        for text in &self.add {
            let Some(Qualified { group, name }) = machine.qualified(text)? else {
                bare.add.push(text.clone());
                continue;
            };
            groups.insert(split_version(name).0.into(), group);
            bare.add.push(name.into());
        }
        Ok((bare, groups))
    }

    /// Returns the version that the user has asked for, if any, for each tool in `add`.
    fn named(&self) -> BTreeMap<&str, Option<&str>> {
        self.add.iter().map(|text| split_version(text)).collect()
    }
}

/// The groups that the user has named before tools, as in `public:jq`.
type TypedGroups = BTreeMap<String, Group>;

fn split_version(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once('@') {
        // A set has an attribute for each version of a crate.
        _ if CrateName::is_meant(text) => (text, None),
        // In a quoted attribute such as `"a@b"`, the `@` does not begin a version.
        Some((name, version)) if !name.is_empty() && !version.contains('"') => {
            (name, Some(version))
        }
        _ => (text, None),
    }
}

/// The new pinned tools with their packages, before anything is downloaded or written.
pub struct Plan {
    /// The requests that the user has not approved yet, each as a line.
    pub requests: BTreeSet<String>,
    old: Option<Stored>,
    /// The pinned tools that stay.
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

/// Returns the pinned tools to change. A tool that is added inside a Git checkout belongs to that
/// checkout, even if a directory above it has pinned tools too.
pub fn find(changes: &Changes) -> io::Result<Option<Stored>> {
    let Some(old) = Stored::find()? else { return Ok(None) };
    if !changes.add.is_empty()
        && let Some(checkout) = own_checkout()
        && !old.tools.directory.starts_with(checkout)
    {
        return Ok(None);
    }
    Ok(Some(old))
}

pub fn plan(call: &Call, old: Option<Stored>, changes: &Changes) -> Result<Plan> {
    let (changes, typed) = &changes.without_groups(&call.machine)?;
    for text in &changes.add {
        if let Ok(PackageName::Release(_) | PackageName::Link(_)) = PackageName::parse(text, None) {
            return Err(ExtraError::PinnedRelease(text.clone()).into());
        }
        if let Some(name) = call.crate_name(&Project::builtin(), text)?.filter(CrateName::is_native)
        {
            return Err(CrateError::Native(name).into());
        }
    }

    let pinned = old.iter().flat_map(Stored::all).map(|tool| tool.source.clone());
    let sets = ToolGroups::new(call, pinned.collect(), &Vec::from_iter(typed.values()))?;
    let mut tools = match &old {
        Some(old) => old.tools.clone(),
        None => Tools {
            directory: own_checkout().map_or_else(env::current_dir, Ok)?.real()?,
            tools: BTreeMap::new(),
            access: BTreeMap::new(),
            typed: BTreeMap::new(),
        },
    };
    let mut sources = sources::choose(&sets, old.as_ref(), changes, typed, &mut tools)?;
    let kept = kept_programs(call, &sets, &tools)?;

    let namesakes = typed_names::take_namesakes(&sets, old.as_ref(), &mut sources)?;
    for pinned in namesakes.values() {
        call.machine.tell(Notice::PinnedAs(pinned));
    }
    let MissingTools { install, set_requests } = plan_missing_tools(&sets, &sources, &kept)?;

    let planned = install.candidates.iter().map(|(name, candidate)| (name, &candidate.from));
    let commands = planned.chain(kept.iter().map(|(name, program)| (name, &program.from)));
    let commands = commands.map(|(name, from)| (from.attribute.as_str(), name)).collect();
    let new_names = typed_names::update(&mut tools, changes, old.as_ref(), &commands, &namesakes);

    let named = changes.named();
    let route = Route::Pins(&tools.directory);
    let mut consent =
        Consent::new(&call.machine, route, &install, |attribute| named.contains_key(attribute))?;
    for request in set_requests {
        consent.add(&tools.directory, request);
    }
    for (name, owner) in &tools.typed {
        let request = format!("`{name}` becomes a command, which starts `{owner}`");
        consent.add_unless_typed(&tools.directory, request, new_names.contains(name));
    }

    for (command, access) in &tools.access {
        if !kept.contains_key(command) && install.commands().all(|(name, _)| name != command) {
            call.machine.tell(Notice::AccessWithoutTool(command));
            continue;
        }
        for permission in access {
            if let Meaning::Read(path) | Meaning::Write(path) = permission.meaning() {
                let doubt = crate::typed::path_doubt(path.as_ref());
                call.machine
                    .tell_doubts(doubt.map(|doubt| format!("in `{}`, {doubt}", declared::FILE)));
            }
            consent.add(&tools.directory, access_question(command, permission));
        }
    }

    let requests = consent.questions(&call.machine)?;
    Ok(Plan { requests, old, tools, sources, kept, install, consent })
}

/// The tools that no earlier generation of the project has.
struct MissingTools {
    install: InstallPlan,
    /// The requests to approve the sets that the user does not trust anyway.
    set_requests: Vec<String>,
}

/// Evaluates the tools that are not `kept`, one set after another.
fn plan_missing_tools(
    groups: &ToolGroups,
    sources: &BTreeMap<String, Source>,
    kept: &Programs,
) -> Result<MissingTools> {
    let mut set_requests = Vec::new();
    let mut install = InstallPlan::default();
    let mut missing = Vec::from_iter(
        sources
            .iter()
            .filter(|(name, _)| kept.values().all(|program| program.from.attribute != **name)),
    );

    while let Some(&(_, source)) = missing.first() {
        let names = missing.extract_if(.., |(_, other)| other.set.nar == source.set.nar);
        let sets = groups.for_source(source);
        let origin = sets.package_origin(source)?;
        let request = sets.request(&source.set)?;
        let names = names.map(|(name, _)| name);
        sets.call.plan_tools(&mut install, &origin, names, request.is_none(), kept)?;
        set_requests.extend(request);
    }

    Ok(MissingTools { install, set_requests })
}

/// Returns the programs of `tools` that the project has already got, in any of its worktrees.
fn kept_programs(call: &Call, groups: &ToolGroups, tools: &Tools) -> Result<Programs> {
    let profile = call.machine.profile()?;
    let projects = worktrees::counterparts(&tools.directory);
    let sources = tools.tools.values().map(|tool| (tool.source.set.nar, &tool.source));

    let mut kept = Programs::new();
    for (nar, source) in BTreeMap::from_iter(sources) {
        let origin = groups.for_source(source).package_origin(source)?;
        let root = call.machine.root_of(&origin).expect("a set has files");
        for project in &projects {
            let earlier = profile.earlier_programs(project, &root)?;
            kept.extend(earlier.into_iter().filter(|(_, program)| {
                tools.tools.get(&program.from.attribute).is_some_and(|tool| {
                    tool.source.set.nar == nar && *tool == pinned_tool(program, &tool.source)
                })
            }));
        }
    }
    Ok(kept)
}

/// Gets the programs, grants the requests, and writes the pinned tools if they have changed.
pub fn apply(call: &Call, plan: Plan, options: &BuildOptions) -> Result<Applied> {
    let Plan { old, mut tools, sources, kept, install, consent, .. } = plan;
    let (_store, mut programs) = call.build_programs(install, options, &mut Failures::Fatal)?;
    for program in programs.values() {
        let name = &program.from.attribute;
        let found = pinned_tool(program, &sources[name]);
        let pinned = tools.tools.entry(name.clone()).or_insert(found.clone());
        if *pinned != found {
            return Err(ExtraError::OtherTool {
                name: name.clone(),
                pinned: describe_build(pinned),
                found: describe_build(&found),
            }
            .into());
        }
    }

    warn_of_faults(call, &kept);
    programs.extend(kept);

    let profile = call.machine.profile()?.with_typed(tools.typed.clone());
    // `into_tools` fails during an unfinished merge, whose files must be written in any case.
    let is_stored =
        old.clone().and_then(|old| old.into_tools().ok()).is_some_and(|old| old == tools);
    let before = match &old {
        Some(old) if !is_stored => old.tools.tools.clone(),
        // A colleague has changed the pinned tools, or this is another branch.
        Some(_) if active(&call.machine, &tools).is_none() => {
            last_used_tools(&profile, &tools.directory, &sources)?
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

fn describe_build(tool: &Tool) -> String {
    match &tool.version {
        Some(version) => format!("{version} ({})", tool.nar),
        None => tool.nar.to_string(),
    }
}

/// Returns the builds that the project's last generation has for the tools in `sources`.
fn last_used_tools(
    profile: &Profile,
    project: &Path,
    sources: &BTreeMap<String, Source>,
) -> Result<BTreeMap<String, Tool>> {
    let mut tools = BTreeMap::new();
    for program in profile.last_programs(project)?.values() {
        if let Some(source) = sources.get(&program.from.attribute) {
            tools.insert(program.from.attribute.clone(), pinned_tool(program, source));
        }
    }
    Ok(tools)
}

fn moved_tools(old: &BTreeMap<String, Tool>, new: &BTreeMap<String, Tool>) -> Vec<PackageChange> {
    let mut changes =
        compare_versions(&versions(old), &versions(new), |name| old[name].nar != new[name].nar);
    changes.retain(|package| package.change == ChangeKind::Changed);
    changes
}

fn versions(tools: &BTreeMap<String, Tool>) -> Versions {
    let versions = tools.values().map(|tool| tool.version.as_ref().map(ToString::to_string));
    tools.keys().cloned().zip(versions).collect()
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

/// Returns the nearest directory with a build file, and then the nearest one with pinned tools. A
/// build file above the pinned tools belongs to another project, and is left out.
pub fn nearest_projects() -> Vec<PathBuf> {
    let pinned = nearest(FILE);
    let built = nearest(BUILD_FILE)
        .filter(|built| pinned.as_ref().is_none_or(|top| built.starts_with(top)));
    built.into_iter().chain(pinned).collect()
}

/// Warns of the pinned programs whose bytes are not accepted, as far as the store knows.
pub fn warn_of_faults(call: &Call, pinned: &Programs) {
    programs::warn(call, pinned.iter().map(|(name, program)| Listing::pinned(name, program)));
}

/// Returns `true` if the user has approved the project, and its sets may be downloaded and
/// evaluated without a question.
pub fn is_trusted(call: &Call, tools: &Tools) -> Result<bool> {
    let approved = approvals(&call.machine, &tools.directory)?;
    if approved.is_empty() {
        return Ok(false);
    }

    // A colleague may have pinned tools from a set that this store has not heard of yet. If the
    // group cannot be updated, such a set merely needs an approval.
    if let Err(error) = call.refresh_once() {
        debug!(%error, "cannot update the group");
    }

    let sources =
        BTreeMap::from_iter(tools.tools.values().map(|tool| (tool.source.set.nar, &tool.source)));
    let groups = ToolGroups::new(call, sources.values().copied().cloned().collect(), &[])?;
    for source in sources.into_values() {
        if groups
            .for_source(source)
            .request(&source.set)?
            .is_some_and(|request| !approved.contains(&request))
        {
            return Ok(false);
        }
    }
    Ok(true)
}

fn pinned_tool(program: &Installed, source: &Source) -> Tool {
    Tool { version: program.version.clone(), nar: program.nar, source: source.clone() }
}
