//! Checks the components of programs and packages against OSV's data.

use std::{collections::BTreeSet, path::PathBuf};

use bom::{
    bill::{Bill, Component},
    osv::{
        self, Advisory, Answers, Kind, Obstacle, Query,
        accepted::{Accepted, Entry},
    },
};
use serde::Serialize;

use crate::{
    compat::origins::Selected,
    machine::{
        Call, Project, Result,
        error::extra::ExtraError,
        inspect::bills::{self, Subject},
        install::pinning,
        notice::Notice,
        package_name::PackageName,
    },
    tools::Tools,
};

pub struct Request {
    pub project: Project,
    pub names: Vec<String>,
    /// A copy of the data, to use instead of the service.
    pub data: Option<PathBuf>,
    pub download: bool,
    pub days_max: u64,
    /// Lists of accepted advisories and components.
    pub ignored: Vec<String>,
    /// Files with further ones. No file is read unless the user names it, because a confined program
    /// could have written it.
    pub ignore_files: Vec<PathBuf>,
    /// `true` to include the tools of builds, and the advisories that are no vulnerabilities.
    pub all: bool,
    /// `true` if an unchecked component makes the check incomplete.
    pub is_strict: bool,
}

#[derive(Default, Serialize)]
pub struct Report {
    pub packages: Vec<Checked>,
    /// The reasons why there may be further advisories.
    pub incomplete: Vec<String>,
    /// The accepted names that match nothing.
    pub unused: BTreeSet<String>,
    pub expired: Vec<Entry>,
}

/// The result for one package.
#[derive(Default, Serialize)]
pub struct Checked {
    pub name: String,
    pub version: Option<String>,
    /// The number of components that an advisory could have matched.
    pub checked: usize,
    /// All other components.
    pub unchecked: Vec<Unchecked>,
    pub advisories: Vec<Finding>,
    pub unmaintained: Vec<Finding>,
    pub patched: BTreeSet<String>,
    pub ignored: BTreeSet<String>,
    /// The accepted names that match something.
    pub accepted: BTreeSet<Entry>,
    pub unimportant: BTreeSet<String>,
    /// The names of the unchecked components that newer data would not change.
    pub uncovered: BTreeSet<String>,
    pub gaps: BTreeSet<String>,
    #[serde(rename = "pinned")]
    pub is_pinned: bool,
}

/// A component whose advisories could have been missed.
#[derive(Serialize)]
pub struct Unchecked {
    pub component: String,
    pub version: Option<String>,
    pub purl: String,
    pub reason: Obstacle,
    #[serde(rename = "accepted")]
    pub is_accepted: bool,
}

/// An advisory that applies to a component.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    #[serde(flatten)]
    pub advisory: Advisory,
    pub component: String,
    pub version: Option<String>,
    pub purl: String,
    /// The version that ends all open advisories of the component.
    pub all_fixed_in: Option<String>,
    /// `None` if the package is not installed, or if its current version cannot be checked.
    pub upgrade_helps: Option<bool>,
}

pub fn check(call: &Call, request: &Request) -> Result<Report> {
    let mut report = Report::default();
    let accepted = request.accepted(&mut report.expired)?;
    let subjects = subjects(call, request, &mut report.incomplete)?;
    let answers =
        request.ask(call, subjects.iter().map(|subject| &subject.bill), request.download)?;
    report.incomplete.extend(
        answers
            .doubts
            .values()
            .map(|doubt| format!("{doubt}; renew it with `--data DIRECTORY --download`")),
    );
    report.packages =
        subjects.iter().map(|subject| request.judge(subject, &answers, &accepted)).collect();
    // An entry may be about the very part that is missing.
    if report.incomplete.is_empty() {
        let used = report.packages.iter().flat_map(|package| &package.accepted);
        report.unused = accepted.unused(&used.collect());
    }
    if request.is_strict {
        report.incomplete.extend(report.packages.iter().filter_map(Checked::shortfall));
    }
    warn(call, &report, &answers);
    check_upgrades(call, request, &accepted, &subjects, &mut report.packages)?;
    Ok(report)
}

fn warn(call: &Call, report: &Report, answers: &Answers) {
    if let Some(first) = answers.unmatchable.first() {
        call.machine.tell(Notice::UnmatchableRecords { first, count: answers.unmatchable.len() });
    }
    for Entry { id, until, .. } in &report.expired {
        if let Some(until) = *until {
            call.machine.tell(Notice::ExpiredAcceptance { id, until });
        }
    }
    for id in &report.unused {
        call.machine.tell(Notice::UnusedAcceptance(id));
    }
}

/// Records for each finding in an installed program whether an upgrade would remove it.
fn check_upgrades(
    call: &Call,
    request: &Request,
    accepted: &Accepted,
    subjects: &[Subject],
    results: &mut [Checked],
) -> Result<()> {
    let mut upgrades = Vec::new();
    for (subject, checked) in subjects.iter().zip(results) {
        let Some(program) = &subject.installed else { continue };
        if let PackageName::ReleaseFile(_) = PackageName::from_installed(program)? {
            continue;
        }
        checked.is_pinned = matches!(call.machine.selected(&program.from), Selected::Set);
        if checked.advisories.is_empty() {
            continue;
        }
        let project =
            if checked.is_pinned { Project::builtin() } else { Project::from(&program.from) };
        match call
            .refresh_for_program(&project)
            .and_then(|()| bills::packages(call, &project, Some(&program.from.attribute)))
            .map(|mut found| found.pop())
        {
            Ok(Some(new)) if new.bill != subject.bill => upgrades.push((checked, new)),
            Ok(_) => checked
                .advisories
                .iter_mut()
                .for_each(|finding| finding.upgrade_helps = Some(false)),
            Err(error @ crate::machine::Error::Interrupted) => return Err(error),
            Err(cause) => call
                .machine
                .tell(Notice::UpgradeNotChecked { program: &subject.name, cause: &cause }),
        }
    }
    let answers = request.ask(call, upgrades.iter().map(|(_, new)| &new.bill), false)?;
    for (checked, new) in upgrades {
        let after = request.judge(&new, &answers, accepted);
        // A component that has moved out of OSV's sight is not thereby fixed.
        let is_known = answers.doubts.is_empty() && after.uncovered.is_subset(&checked.uncovered);
        for old in &mut checked.advisories {
            let stays =
                after.advisories.iter().any(|finding| finding.advisory.is_same(&old.advisory));
            old.upgrade_helps = (stays || is_known).then_some(!stays);
        }
    }
    Ok(())
}

fn subjects(
    call: &Call,
    Request { project, names, .. }: &Request,
    incomplete: &mut Vec<String>,
) -> Result<Vec<Subject>> {
    let mut all = Vec::new();
    for name in names {
        all.extend(bills::find(call, project, Some(name))?);
    }
    if !names.is_empty() {
        return Ok(all);
    } else if project.is_named() {
        return bills::find(call, project, None);
    }
    let profile = call.machine.profile()?;
    let mut programs = Vec::from_iter(profile.programs()?);
    match Tools::find()? {
        Some(tools) if pinning::active(&call.machine, &tools).is_some() => {
            programs.extend(profile.read(&tools.generation())?.programs)
        }
        Some(_) => incomplete.push(ExtraError::InactiveTools.to_string()),
        None if programs.is_empty() => return Err(ExtraError::NothingInstalled.into()),
        None => {}
    }
    for (name, program) in programs {
        match bills::installed(call, name.as_str(), program) {
            Ok(subject) => all.push(subject),
            Err(error) => incomplete.push(error.to_string()),
        }
    }
    Ok(all)
}

impl Request {
    /// Returns what the user accepts today.
    fn accepted(&self, expired: &mut Vec<Entry>) -> Result<Accepted> {
        let mut accepted = Accepted::default();
        for list in &self.ignored {
            accepted.add_names(list);
        }
        for file in &self.ignore_files {
            expired.extend(accepted.add_file(file, attest::now()).map_err(ExtraError::from)?);
        }
        Ok(accepted)
    }

    fn components<'b>(&self, bill: &'b Bill) -> impl Iterator<Item = &'b Component> {
        bill.contains.iter().chain(bill.tools.iter().filter(|_| self.all))
    }

    fn ask<'b>(
        &self,
        call: &Call,
        bills: impl Iterator<Item = &'b Bill>,
        download: bool,
    ) -> Result<Answers> {
        let queries =
            BTreeSet::from_iter(bills.flat_map(|bill| self.components(bill)).flat_map(Query::new));
        let mut config = call.machine.config()?.fetch.clone();
        config.offline |= call.request.offline;
        let answers = match &self.data {
            _ if queries.is_empty() => Ok(Answers::default()),
            None => {
                call.machine.tell(Notice::AskingForAdvisories(osv::api::ADDRESS));
                osv::api::ask(&config, &queries)
            }
            Some(path) => {
                if download {
                    osv::copy::download(&config, path, &queries).map_err(ExtraError::from)?;
                }
                osv::copy::search(path, &queries, attest::now(), self.days_max)
            }
        };
        Ok(answers.map_err(ExtraError::from)?)
    }

    fn judge(&self, subject: &Subject, answers: &Answers, accepted: &Accepted) -> Checked {
        let Subject { name, bill, .. } = subject;
        let mut checked = Checked {
            name: name.clone(),
            version: bill.package.version.clone(),
            gaps: bill.contents().gaps,
            ..Checked::default()
        };
        if self.components(bill).next().is_none() {
            checked.add_unchecked(&bill.package, Obstacle::NoComponents, accepted);
        }
        for component in self.components(bill) {
            match answers.obstacle(component) {
                Some(obstacle) => checked.add_unchecked(component, obstacle, accepted),
                None => checked.checked += 1,
            }
            let assessment = answers.assess(component, accepted);
            checked.accepted.extend(accepted.for_advisories(&assessment));
            checked.patched.extend(assessment.patched);
            checked.ignored.extend(assessment.ignored);
            let mut open = Vec::new();
            for advisory in assessment.open {
                match advisory.kind() {
                    Kind::Unimportant if !self.all => _ = checked.unimportant.insert(advisory.id),
                    Kind::Unmaintained if !self.all => {
                        checked.unmaintained.push(Finding::new(advisory, component, None));
                    }
                    _ => open.push(advisory),
                }
            }
            let fix = Advisory::common_fix(component, &open);
            let finding = |advisory| Finding::new(advisory, component, fix.clone());
            checked.advisories.extend(open.into_iter().map(finding));
        }
        checked
    }
}

impl Finding {
    fn new(advisory: Advisory, component: &Component, all_fixed_in: Option<String>) -> Self {
        let Component { name, version, purl, .. } = component.clone();
        Self { advisory, component: name, version, purl, all_fixed_in, upgrade_helps: None }
    }
}

impl Checked {
    fn add_unchecked(&mut self, component: &Component, reason: Obstacle, accepted: &Accepted) {
        let Component { name, version, purl, .. } = component.clone();
        if !matches!(reason, Obstacle::NoData | Obstacle::NoComponents) {
            self.uncovered.insert(name.clone());
        }
        let entries = accepted.for_component(&purl);
        let is_accepted = !entries.is_empty();
        self.accepted.extend(entries);
        self.unchecked.push(Unchecked { component: name, version, purl, reason, is_accepted });
    }

    /// Returns the reason why a strict check is incomplete. Missing data has its own.
    fn shortfall(&self) -> Option<String> {
        let counts = |part: &&Unchecked| !part.is_accepted && part.reason != Obstacle::NoData;
        let purls = Vec::from_iter(self.unchecked.iter().filter(counts).map(Unchecked::short_purl));
        (!purls.is_empty()).then(|| {
            format!(
                "`{}` has parts that are not checked; accept them with `--ignore '{}'`",
                self.name,
                purls.join(",")
            )
        })
    }
}

impl Unchecked {
    /// Returns the package URL without its qualifiers.
    pub fn short_purl(&self) -> &str {
        self.purl.split('?').next().unwrap_or_default()
    }
}
