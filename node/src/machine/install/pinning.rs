//! Pins the tools of a project, and makes their generation. Between the plan and its application, the
//! user approves what is new. A generation then needs neither votes nor a network.

use std::{collections::BTreeSet, env, io, path::PathBuf};

use eval::Mode;
use platform::{paths::Real as _, shell::find_command};
use run::profile::{CURRENT, Installed, Programs};

use crate::{
    machine::{
        BuildOptions, Call, InstallPlan, Machine, Project, Result, error::extra::ExtraError,
        group::links, notice::Notice, project::evaluation::roots,
    },
    release::PROJECT,
    sets::{self, Origin, Pin},
    tools::{Tool, Tools, nearest},
};

/// The changes to the pins that the user has asked for.
#[derive(Default)]
pub struct Changes {
    pub add: Vec<String>,
    pub remove: Vec<String>,
    /// `true` to take the newest set.
    pub update: bool,
}

/// The new pins with their packages, before anything is downloaded or written.
pub struct Plan {
    /// The requests that the user has not approved yet, each as a line.
    pub requests: BTreeSet<String>,
    old: Option<Tools>,
    /// The pins that stay.
    tools: Tools,
    /// The programs that an earlier generation of the project has.
    kept: Programs,
    install: InstallPlan,
    /// The requests, and the commands that the user has typed.
    approved: BTreeSet<String>,
}

/// Returns the current Git checkout, unless it contains the user's home directory.
fn own_checkout() -> Option<PathBuf> {
    nearest(".git").filter(|top| env::home_dir().is_none_or(|home| !home.starts_with(top)))
}

/// Returns the tools to change. A checkout gets its own file, even if a directory above it has one.
pub fn find(changes: &Changes) -> io::Result<Option<Tools>> {
    let checkout = own_checkout().filter(|_| !changes.add.is_empty());
    Ok(Tools::find()?.filter(|tools| checkout.is_none_or(|top| tools.directory.starts_with(top))))
}

pub fn plan(call: &Call, old: Option<Tools>, changes: &Changes) -> Result<Plan> {
    let mut wanted =
        BTreeSet::from_iter(old.iter().flat_map(|old| old.tools.keys()).chain(&changes.add));
    if let Some(name) = changes.remove.iter().find(|name| !wanted.remove(name)) {
        return Err(ExtraError::NotPinned(name.clone()).into());
    }
    let mut tools = match &old {
        Some(old) if !changes.update => old.clone(),
        old => newest(call, old.as_ref())?,
    };
    tools.tools.retain(|name, _| wanted.contains(name));
    let tree = match call.pinned_set(&set_name(), &tools.set) {
        Err(_) if is_of_other_group(&call.machine, &tools)? => {
            return Err(ExtraError::OtherGroup.into());
        }
        tree => tree?.path,
    };
    let set = if sets::is_source_tree(&tree) { tree.join(PROJECT) } else { tree };
    let profile = call.machine.profile()?;
    let mut kept = profile.earlier_programs(&tools.directory, &set)?;
    kept.retain(|_, program| {
        tools.tools.get(&program.from.attribute) == Some(&pin(program))
            && wanted.remove(&program.from.attribute)
    });
    let is_known = is_known(&call.machine, &tools.set)?;
    let install = call.plan_tools(&set, wanted, is_known, &kept)?;

    let mut requests = BTreeSet::new();
    let mut approved = BTreeSet::new();
    requests.extend((!is_known).then(|| unknown_set_request(&tools.set)));
    for ((name, access), from) in install.commands().zip(install.selections()) {
        let is_typed = changes.add.contains(&from.attribute)
            && (from.attribute == name.as_str() || find_command(name.as_str()).is_none());
        let command = format!("`{name}` becomes a command, from the package {:?}", from.attribute);
        if is_typed {
            approved.insert(command);
        } else {
            requests.insert(command);
        }
        requests.extend(access.iter().map(|permission| format!("`{name}` may {permission}")));
    }
    let requests = &requests - &profile.approved(&tools.directory)?;
    Ok(Plan { approved: &approved | &requests, requests, old, tools, kept, install })
}

/// Gets the programs, grants the requests, and writes the pins if they have changed.
pub fn apply(call: &Call, plan: Plan, options: &BuildOptions) -> Result<Tools> {
    let Plan { old, mut tools, kept, install, approved, .. } = plan;
    let (_store, mut programs) = call.build_programs(install, options)?;
    for (name, program) in &programs {
        let found = pin(program);
        let pinned = tools.tools.entry(program.from.attribute.clone()).or_insert(found.clone());
        if *pinned != found {
            let [pinned, found] = [pinned, &found].map(|tool| match &tool.version {
                Some(version) => format!("{version} ({})", tool.nar),
                None => tool.nar.to_string(),
            });
            return Err(ExtraError::OtherTool { name: name.to_string(), pinned, found }.into());
        }
    }
    check_dissent(call, kept.values());
    programs.extend(kept);
    let profile = call.machine.profile()?;
    profile.approve(&tools.directory, approved)?;
    profile.keep(&tools.directory, &tools.generation(), programs)?;
    profile.remember_cache(call.machine.cache().directory());
    if old.as_ref() != Some(&tools) {
        tools.write(old.as_ref())?;
    }
    Ok(tools)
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

/// Reports the dissent that the store knows of. The programs work even if they cannot be evaluated.
pub fn check_dissent<'p>(call: &Call, programs: impl IntoIterator<Item = &'p Installed>) {
    if call.attesters().is_ok_and(|roster| roster.is_empty()) {
        return;
    }
    let Ok(store) = call.machine.store() else { return };
    let reader = call.unattended().within_store();
    for Installed { from, .. } in programs {
        if let Ok((_, evaluation)) =
            reader.evaluate(&from.into(), Some(&from.attribute), Mode::Build)
        {
            call.check_dissent(&store, &evaluation, &roots(&evaluation));
        }
    }
}

/// Returns `true` if the set may be downloaded and evaluated without a question.
pub fn is_trusted(call: &Call, tools: &Tools) -> Result<bool> {
    // A colleague may have pinned a set that this store has not heard of yet.
    let _ = call.latest_group();
    Ok(is_known(&call.machine, &tools.set)?
        || call
            .machine
            .profile()?
            .approved(&tools.directory)?
            .contains(&unknown_set_request(&tools.set)))
}

/// Returns the request to approve a set that the user does not trust yet.
fn unknown_set_request(set: &Pin) -> String {
    format!("the packages are {}, which neither this Assize nor your group lists", set.nar)
}

fn pin(program: &Installed) -> Tool {
    Tool { version: program.version.clone(), nar: program.nar }
}

fn set_name() -> protocol::name::Name {
    "tools".parse().expect("the name is valid")
}

fn is_of_other_group(machine: &Machine, tools: &Tools) -> Result<bool> {
    Ok(tools.group.is_some()
        && !machine.group()?.is_some_and(|group| tools.set.origin.is_of(&group)))
}

/// Returns a file without tools, for the set of the group or else for the built-in one.
fn newest(call: &Call, old: Option<&Tools>) -> Result<Tools> {
    let directory = match old {
        Some(old) if is_of_other_group(&call.machine, old)? => {
            return Err(ExtraError::OtherGroup.into());
        }
        Some(old) => old.directory.clone(),
        None => own_checkout().map_or_else(env::current_dir, Ok)?.real()?,
    };
    let group = call.latest_group()?;
    let set =
        call.pin_newest(&set_name(), &group.as_ref().map_or(Origin::Builtin, Origin::of_group))?;
    Ok(Tools::new(directory, current_link(call)?, set))
}

/// Returns the group's link for a file of pins, which may be more public than the group.
fn current_link(call: &Call) -> Result<Option<String>> {
    let Some(group) = call.machine.group()? else { return Ok(None) };
    Ok(Some(links::link(call, &group, None)?.without_secret().to_string()))
}

/// Returns `true` for a set that the user trusts anyway. A file can claim any origin for a hash.
fn is_known(machine: &Machine, set: &Pin) -> Result<bool> {
    let group = machine.group_file().read()?;
    let mut listed = group
        .iter()
        .flat_map(|membership| membership.chain.versions())
        .flat_map(|version| &version.terms().packages);
    Ok(listed.any(|known| known.nar == set.nar)
        || machine.builtin.released_set(&set.nar).is_some()
        || machine.builtin_set()?.archive.nar == set.nar)
}
