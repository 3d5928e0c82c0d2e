//! Checks the components of programs and packages against OSV's data.

use std::{collections::BTreeSet, path::PathBuf};

use bom::internal::{
    bill::{Bill, Component},
    osv::{self, Advisory, Answers, Query},
};
use serde::Serialize;

use crate::{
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
    pub ignored: Vec<String>,
    /// `true` to include the tools of builds, and advisories that Debian calls unimportant.
    pub all: bool,
}

#[derive(Default, Serialize)]
pub struct Report {
    pub packages: Vec<Checked>,
    /// The reasons why there may be further advisories.
    pub incomplete: Vec<String>,
}

/// The result for one package.
#[derive(Default, Serialize)]
pub struct Checked {
    pub name: String,
    pub version: Option<String>,
    /// The number of components with current data.
    pub checked: usize,
    pub advisories: Vec<Finding>,
    pub patched: BTreeSet<String>,
    pub ignored: BTreeSet<String>,
    pub unimportant: BTreeSet<String>,
    /// The components that OSV cannot know.
    pub uncovered: BTreeSet<String>,
    pub gaps: BTreeSet<String>,
    #[serde(rename = "pinned")]
    pub is_pinned: bool,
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
    /// `None` if the package is not installed, or if its current version cannot be checked.
    pub upgrade_helps: Option<bool>,
}

pub fn check(call: &Call, request: &Request) -> Result<Report> {
    let mut report = Report::default();
    let subjects = subjects(call, request, &mut report.incomplete)?;
    let answers =
        request.ask(call, subjects.iter().map(|subject| &subject.bill), request.download)?;
    report.incomplete.extend(
        answers
            .doubts
            .values()
            .map(|doubt| format!("{doubt}; renew it with `--data DIRECTORY --download`")),
    );
    report.packages = subjects.iter().map(|subject| request.judge(subject, &answers)).collect();

    check_upgrades(call, request, &subjects, &mut report.packages)?;
    Ok(report)
}

/// Records for each finding in an installed program whether an upgrade would remove it.
fn check_upgrades(
    call: &Call,
    request: &Request,
    subjects: &[Subject],
    results: &mut [Checked],
) -> Result<()> {
    let mut upgrades = Vec::new();
    for (subject, checked) in subjects.iter().zip(results) {
        let Some(program) = &subject.installed else { continue };
        if let PackageName::ReleaseFile(_) = PackageName::from_installed(program)? {
            continue;
        }
        checked.is_pinned =
            program.from.file.as_ref().is_some_and(|file| call.machine.cache().has_tree_with(file));
        if checked.advisories.is_empty() {
            continue;
        }
        let project =
            if checked.is_pinned { Project::builtin() } else { Project::from(&program.from) };
        match bills::packages(call, &project, Some(&program.from.attribute))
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
        let after = request.judge(&new, &answers);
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
    fn components<'b>(&self, bill: &'b Bill) -> impl Iterator<Item = &'b Component> {
        bill.contains.iter().chain(bill.tools.iter().filter(|_| self.all))
    }

    fn ask<'b>(
        &self,
        call: &Call,
        bills: impl Iterator<Item = &'b Bill>,
        download: bool,
    ) -> Result<Answers> {
        let queries = BTreeSet::from_iter(
            bills.flat_map(|bill| self.components(bill)).filter_map(Query::new),
        );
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

    fn judge(&self, Subject { name, bill, .. }: &Subject, answers: &Answers) -> Checked {
        let version = bill.package.version.clone();
        let mut checked = Checked {
            name: name.clone(),
            version,
            gaps: bill.contents().gaps,
            ..Checked::default()
        };
        for component in self.components(bill) {
            match Query::new(component) {
                Some(query) => {
                    checked.checked += usize::from(!answers.doubts.contains_key(&query.ecosystem))
                }
                None => _ = checked.uncovered.insert(component.name.clone()),
            }
            for advisory in answers.about(component) {
                if advisory.is_patched {
                    checked.patched.insert(advisory.id);
                } else if advisory.names().any(|name| {
                    self.ignored.iter().any(|ignored| ignored.eq_ignore_ascii_case(name))
                }) {
                    checked.ignored.insert(advisory.id);
                } else if advisory.is_unimportant() && !self.all {
                    checked.unimportant.insert(advisory.id);
                } else {
                    let Component { name, version, purl, .. } = component.clone();
                    checked.advisories.push(Finding {
                        advisory,
                        component: name,
                        version,
                        purl,
                        upgrade_helps: None,
                    });
                }
            }
        }
        checked
    }
}
