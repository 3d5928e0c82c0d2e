//! Finds what the user asks about in an audit: a package, a command, a file, an output or an action.

use std::{io, path::Path, sync::Arc};

use attest::judgement::TrustState;
use eval::{BUILD_FILE, Mode};
use platform::{paths::Real as _, shell::find_command};
use protocol::id::{ActionId, NarHash};
use run::profile::{CURRENT, Installed};
use store::{PrefixMatch, Store};

use crate::install_records::InstallRecord;
use crate::machine::{
    Call, Error, PackageOrigin, Project, Result,
    error::extra::ExtraError,
    group::choosing::Group,
    install::pinning,
    single_root,
    votes::{
        listings::{self, Listing, Place},
        packages::JudgedPackage,
        producers::{self, Origin, Wanted},
        programs::{self, SignedVerdict},
    },
};

pub enum Subject {
    /// A package of a project or a set, or the one that a command starts.
    Package(JudgedPackage),
    Action {
        id: ActionId,
        /// The output that the user has named, or that contains their file.
        output: Option<Origin>,
        /// A package that has the action as a step, if one is known.
        package: Option<JudgedPackage>,
    },
}

impl Subject {
    pub fn package(&self) -> Option<&JudgedPackage> {
        match self {
            Self::Package(package) => Some(package),
            Self::Action { package, .. } => package.as_ref(),
        }
    }
}

/// Finds the meaning of `text`, and loads the votes that judge it. A name means the first of
/// these: a pinned tool, a package of the project, an installed program, a package of the set, a
/// file, and a command on the `PATH`.
pub fn find(call: &Call, store: &Arc<Store>, project: &Project, text: &str) -> Result<Subject> {
    call.load_votes(store)?;
    let finder = Finder { call, store };
    if text.starts_with("act:") {
        return finder.action(call.find_action(store, project, text)?, None);
    }
    if text.starts_with("nar:") {
        return finder.output(&Wanted::Output(complete_hash(store, text)?), text);
    }
    if call.request.commit.is_some() {
        return finder.attribute(project, text);
    }
    if let Some(pinned) = pinning::pinned(&call.machine, project, text)? {
        return finder.program(text, Place::Pinned(pinned));
    }
    let installed = pinning::started_by(&call.machine, text);
    let has_project = project.is_named() || Path::new(BUILD_FILE).exists();
    // If no vote names the installed output, the package's verdict says whose votes are missing.
    if let Some(program) = installed.clone().filter(|_| !has_project)
        && let found @ (Ok(_) | Err(Error::Interrupted)) =
            finder.program(text, Place::Installed(program))
    {
        return found;
    }
    let path = Path::new(text);
    let is_path = text.contains(['/', '\\', '.']);
    let error = match finder.attribute(project, text) {
        Err(error) if path.is_file() && (is_path || error.is_missing()) => {
            return finder.file(path);
        }
        Err(_) if path.is_dir() && text.contains(['/', '\\']) => {
            let source = io::Error::other("it is a directory; name a file in it");
            return Err(Error::Unreadable { path: path.into(), source });
        }
        Err(error) if error.is_missing() => error,
        found => return found,
    };
    if let Some(program) = installed {
        return finder.program(text, Place::Installed(program));
    }
    if project.is_named() {
        return Err(error);
    }
    if has_project
        && call.machine.group()?.is_some()
        && let Ok(found) = finder.attribute(&Project::builtin(), text)
    {
        return Ok(found);
    }
    find_command(text).filter(|_| !is_path).map_or(Err(error), |command| finder.file(&command))
}

/// Returns the group that [`find`] must ask about `text`, if that is a program or one of its steps.
/// Fails if the user has left the program's group.
pub fn group_of_subject(call: &Call, text: &str) -> Result<Group> {
    let machine = &call.unattended().machine;
    if !machine.has_had_other_groups() {
        return Ok(Group::First);
    }
    if let Ok(action) = text.parse() {
        return group_of_step(call, action);
    }

    // A launcher stands for its command.
    let bin = machine.profile()?.bin().real().ok();
    let path = Path::new(text);
    let is_launcher = bin.is_some() && path.parent().and_then(|parent| parent.real().ok()) == bin;
    let command =
        path.file_stem().filter(|_| is_launcher).and_then(|name| name.to_str()).unwrap_or(text);

    let Some(program) = pinning::started_in_any_group(machine, command) else {
        return Ok(Group::First);
    };
    let is_pinned = pinning::pinned(machine, &Project::default(), text)?.is_some();
    if !is_pinned && call.unattended().defines(&Project::default(), Some(text))? {
        return Ok(Group::First);
    }
    Ok(machine.group_of(&program)?.ok_or_else(|| ExtraError::LeftGroup(command.into()))?)
}

/// Returns the earliest group that has supplied a program with this step, or else the first.
fn group_of_step(call: &Call, action: ActionId) -> Result<Group> {
    for group in call.machine.all_groups()? {
        let call = call.in_group(&group);
        for listing in listings::programs(&call)? {
            let record = listing
                .program()
                .and_then(|program| InstallRecord::read(call.machine.home(), program));
            if record.is_some_and(|record| record.steps.iter().any(|step| step.action == action)) {
                return Ok(group);
            }
        }
    }
    Ok(Group::First)
}

/// Returns the verdict on a pinned or installed program by its signed results, if the call is
/// offline and the store lacks its graph. The skipped votes would otherwise look like missing ones.
pub fn offline_verdict(
    call: &Call,
    store: &Arc<Store>,
    project: &Project,
    text: &str,
) -> Result<Option<SignedVerdict>> {
    if !call.is_offline() || project.is_named() {
        return Ok(None);
    }

    let quiet = call.unattended();
    let place = match pinning::pinned(&quiet.machine, project, text)? {
        Some(pinned) => Place::Pinned(pinned),
        None if quiet.defines(project, Some(text))? => return Ok(None),
        None => match pinning::started_by(&call.machine, text) {
            Some(program) => Place::Installed(program),
            None => return Ok(None),
        },
    };

    let listing = Listing { name: text.into(), place };
    let has_graph = call.offline_client().partial_feed(store)?.is_none()
        && listings::judge(&quiet, &quiet.judgement(store, None)?, &listing)?
            .is_some_and(|package| !package.evaluation.is_incomplete);
    if has_graph {
        return Ok(None);
    }
    programs::signed_verdict(&quiet, store, &listing)
}

struct Finder<'f> {
    call: &'f Call,
    store: &'f Arc<Store>,
}

impl Finder<'_> {
    /// Each use must get the state anew, because an evaluation or a search can bring statements.
    fn trust(&self) -> Result<TrustState> {
        self.call.judgement(self.store, None)
    }

    fn attribute(&self, project: &Project, attribute: &str) -> Result<Subject> {
        // With the set in the store, the choice of an earlier one rests on the full graph too.
        if project.means_set()
            && let Some(set) = self.call.current_set()?
            && self.call.is_offered(&PackageOrigin::Group(set.clone()), attribute)? == Some(true)
        {
            self.call.set_tree(&set)?;
        }

        let (origin, evaluation) =
            self.call.evaluate_name(project, Some(attribute), Mode::Build)?;
        let name = crate::machine::label(single_root(&evaluation, attribute)?);
        Ok(Subject::Package(JudgedPackage::new(
            &self.call.machine,
            &self.trust()?,
            name,
            origin,
            evaluation,
        )?))
    }

    /// The subject is the installed output, which the package may no longer give.
    fn program(&self, command: &str, place: Place) -> Result<Subject> {
        let listing = Listing { name: command.into(), place };
        let program = listing.program().expect("the callers pass programs");
        if let Some(package) = listings::judge(self.call, &self.trust()?, &listing)? {
            return Ok(Subject::Package(package));
        }
        self.claimed_output(&Wanted::Output(program.nar), command)
    }

    fn file(&self, path: &Path) -> Result<Subject> {
        if let Some((command, program)) = self.launched_by(path) {
            return self.program(&command, Place::Installed(program));
        }
        let unreadable = |source| Error::Unreadable { path: path.into(), source };
        let content = producers::read_file(path).map_err(unreadable)?;
        self.output(&Wanted::File(&content), &path.to_string_lossy())
    }

    /// Returns the command and the program of one of this store's launchers.
    fn launched_by(&self, path: &Path) -> Option<(String, Installed)> {
        let profile = self.call.machine.profile().ok()?;
        let path = path.real().ok()?;
        let generations = store::roots::directory(self.call.machine.owner_home()).real().ok()?;
        let generation = match path.parent() == profile.bin().real().ok().as_deref() {
            true => CURRENT,
            false => path.parent()?.strip_prefix(generations).ok()?.parent()?.to_str()?,
        };
        let file = path.file_name()?.to_str()?;
        let command = file.trim_suffix(std::env::consts::EXE_SUFFIX);
        let (_, program) = profile.command(generation, &command.parse().ok()?).ok()?;
        Some((command.into(), program))
    }

    /// Looks at the user's programs first, which spares a search of all statements.
    fn output(&self, wanted: &Wanted<'_>, shown: &str) -> Result<Subject> {
        for listing in listings::programs(self.call)? {
            let nar = listing.program().map(|program| program.nar);
            if let Some(nar) = nar.filter(|nar| wanted.is_in(self.store, nar))
                && let Some(package) = listings::judge(self.call, &self.trust()?, &listing)?
                && let Some(last) = package.last_step()
            {
                let origin = Origin { action: last.action, nar, is_used: last.gives(&nar) };
                let id = last.action;
                return Ok(Subject::Action { id, output: Some(origin), package: Some(package) });
            }
        }
        self.claimed_output(wanted, shown)
    }

    fn claimed_output(&self, wanted: &Wanted<'_>, shown: &str) -> Result<Subject> {
        let origin = producers::find(self.call, self.store, wanted)?;
        let origin = origin.ok_or_else(|| ExtraError::NoProducer(shown.into()))?;
        self.action(origin.action, Some(origin))
    }

    fn action(&self, id: ActionId, output: Option<Origin>) -> Result<Subject> {
        let mut package = None;
        listings::search(self.call, &self.trust()?, [id].into(), |found, _| package = Some(found))?;
        Ok(Subject::Action { id, output, package })
    }
}

/// Parses the hash of an archive, or completes one that this machine has built.
fn complete_hash(store: &Store, text: &str) -> Result<NarHash> {
    match (text.parse(), store.find_prefix(text)?) {
        (Ok(nar), _) | (_, PrefixMatch::Nar(nar)) => Ok(nar),
        (Err(error), _) => Err(ExtraError::PartialHash(error).into()),
    }
}
