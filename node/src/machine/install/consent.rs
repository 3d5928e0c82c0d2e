//! Decides what a user must agree to before commands come on their `PATH`, and remembers the
//! answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    path::{Path, PathBuf},
};

use platform::{
    paths::{Real as _, to_program},
    shell::find_command,
};
use protocol::name::Name;
use run::profile::Selection;

use crate::{
    compat::origins::Selected,
    machine::{Call, InstallPlan, Machine, Project, Result},
    tools::worktrees,
};

/// The requests of a plan, by the directory of their project.
pub struct Consent(BTreeMap<PathBuf, Vec<Request>>);

struct Request {
    /// The line for the user. `None` if they have agreed by typing the command.
    question: Option<String>,
    /// The text under which the approval is stored.
    record: String,
}

/// The way in which commands reach the `PATH`. An approval holds for only one route, because a
/// sandboxed program can change the files that a build file imports, but not the pinned tools.
#[derive(Clone, Copy)]
pub(super) enum Route<'r> {
    /// The pinned tools of the project in this directory.
    Pins(&'r Path),
    Shell,
}

impl Route<'_> {
    fn project(self, machine: &Machine, from: &Selection) -> Result<PathBuf> {
        if let Self::Pins(directory) = self {
            return Ok(directory.into());
        }
        // The directory of a set changes with each of its versions, so the approvals for all sets
        // are stored under the directory of the store.
        match machine.selected(from) {
            Selected::Own(project) => Ok(project.real()?),
            Selected::Default | Selected::Set => Ok(machine.home().real()?),
        }
    }

    fn command(self, name: &Name, from: &Selection) -> Request {
        let question = format!("`{name}` becomes a command, from the package {:?}", from.attribute);
        let record = match self {
            Self::Pins(_) => question.clone(),
            Self::Shell => format!("in a shell, {question}"),
        };
        Request { question: Some(question), record }
    }

    fn access(self, name: &Name, from: &Selection, permission: impl Display) -> Request {
        let question = access_question(name, &permission);
        let record = match self {
            Self::Pins(_) => question.clone(),
            Self::Shell => format!("in a shell, {:?} may {permission}", from.attribute),
        };
        Request { question: Some(question), record }
    }
}

pub(super) fn access_question(command: &Name, permission: impl Display) -> String {
    format!("`{command}` may {permission}")
}

impl Consent {
    /// Lists the commands of a plan, and their access. A package that `is_typed` needs no question,
    /// unless its command has another name, and hides one on the `PATH`.
    pub(super) fn new(
        machine: &Machine,
        route: Route<'_>,
        plan: &InstallPlan,
        is_typed: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        let mut consent = Self(BTreeMap::new());
        if let Route::Pins(directory) = route {
            consent.0.insert(directory.into(), Vec::new());
        }

        for ((name, access), from) in plan.commands().zip(plan.selections()) {
            let requests = consent.0.entry(route.project(machine, from)?).or_default();
            let is_expected = is_typed(&from.attribute)
                && (from.attribute == name.as_str() || find_command(name.as_str()).is_none());
            let mut command = route.command(name, from);
            if is_expected {
                command.question = None;
            }

            requests.push(command);
            requests.extend(access.iter().map(|permission| route.access(name, from, permission)));
        }
        Ok(consent)
    }

    /// Lists the requests of a plan for [`Call::lend`]. The user has typed `attributes`.
    pub fn for_shell(
        call: &Call,
        project: &Project,
        plan: &InstallPlan,
        attributes: &[String],
    ) -> Result<Self> {
        let mut typed = BTreeSet::from_iter(attributes.iter().map(String::as_str));

        // A user who types `jq` may mean the set's package, and not know that the project defines
        // `jq` too. If the project's `jq` gives a command with another name, the user is asked.
        for ((name, _), from) in plan.commands().zip(plan.selections()) {
            let is_own = matches!(call.machine.selected(from), Selected::Own(_));
            let is_surprise = is_own
                && !project.is_named()
                && typed.contains(from.attribute.as_str())
                && from.attribute != name.as_str();
            if is_surprise && call.set_has(&from.attribute)? {
                typed.remove(from.attribute.as_str());
            }
        }

        Self::new(&call.machine, Route::Shell, plan, |attribute| typed.contains(attribute))
    }

    pub(super) fn add(&mut self, project: &Path, question: String) {
        self.add_unless_typed(project, question, false);
    }

    /// Like [`Consent::add`]. If the user has typed the request, it is approved without a question.
    pub(super) fn add_unless_typed(&mut self, project: &Path, question: String, is_typed: bool) {
        let request = Request { question: (!is_typed).then(|| question.clone()), record: question };
        self.0.entry(project.into()).or_default().push(request);
    }

    /// Returns the requests that the user has not approved yet, each as a line.
    pub fn questions(&self, machine: &Machine) -> Result<BTreeSet<String>> {
        let mut questions = BTreeSet::new();
        for (project, requests) in &self.0 {
            let approved = approvals(machine, project)?;
            let new = requests.iter().filter(|request| !approved.contains(&request.record));
            questions.extend(new.filter_map(|request| request.question.clone()));
        }
        Ok(questions)
    }

    /// Stores the approval of all requests.
    pub fn grant(self, machine: &Machine) -> Result<()> {
        let profile = machine.profile()?;
        for (project, requests) in self.0 {
            let records = BTreeSet::from_iter(requests.into_iter().map(|request| request.record));
            // A project without requests needs an entry too, by which it can be forgotten.
            if records.is_empty() || !records.is_subset(&profile.approved(&project)?) {
                profile.approve(&project, records)?;
            }
        }
        Ok(())
    }
}

/// Returns the requests that the user has approved for a project, in any of its worktrees.
pub(super) fn approvals(machine: &Machine, project: &Path) -> Result<BTreeSet<String>> {
    let profile = machine.profile()?;
    let mut all = BTreeSet::new();
    for counterpart in worktrees::counterparts(project) {
        let approved = profile.approved(&counterpart)?;
        let tops = worktrees::top(&counterpart).zip(worktrees::top(project));
        all.extend(approved.iter().filter_map(|record| moved(record, tops?)));
        all.extend(approved);
    }
    Ok(all)
}

/// Returns the approval of a path in one worktree as that of the same path in another.
fn moved(record: &str, (from, to): (&Path, &Path)) -> Option<String> {
    let [from, to] = [from, to].map(|top| to_program(top).display().to_string());
    let (request, inside) = record.split_once(&format!(" {from}"))?;
    (inside.is_empty() || inside.starts_with('/')).then(|| format!("{request} {to}{inside}"))
}
