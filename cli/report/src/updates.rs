//! Describes what a new version of a group means: the versions of its packages, and its side effects.

use node::{
    set_updates::{ChangeKind, PackageChange, SetUpdate, SourceChanges},
    shell::quote_path,
};
use protocol::{name::Name, plain::escape_line};
use trust::{
    coalition::{Exposure, who_can_fool},
    group::Document,
    ledger::Ineligible,
    policy::Policy,
};

use crate::{
    group::plain::{clause, enumeration},
    output::{self, count, list},
};

/// Maximum number of changed files that are named.
const FILES_MAX: usize = 20;

/// Describes the step between two versions, such as `1.7 → 1.8`.
pub fn step(before: Option<&str>, after: Option<&str>) -> String {
    escape_line(&match (before, after) {
        (Some(old), Some(new)) if old != new => format!("{old} → {new}"),
        (_, Some(new)) => format!("{new}, another build"),
        (Some(old), None) => format!("{old} → a build without a version"),
        (None, None) => "another build".into(),
    })
}

/// Describes the change of a package, such as `jq 1.7 → 1.8`.
pub fn package(PackageChange { name, change, before, after, .. }: &PackageChange) -> String {
    let with_version = |version: &Option<String>| {
        escape_line(&version.as_ref().map_or(name.clone(), |version| format!("{name} {version}")))
    };
    match change {
        ChangeKind::Added => format!("{} is added", with_version(after)),
        ChangeKind::Removed => format!("{} is removed", with_version(before)),
        _ if before.is_none() && after.is_none() => format!("{}, another build", escape_line(name)),
        _ => format!("{} {}", escape_line(name), step(before.as_deref(), after.as_deref())),
    }
}

/// Returns a heading, and an indented line for each change.
pub fn describe(update: &SetUpdate) -> Vec<String> {
    let heading = match update.waits_until {
        Some(time) => format!("a new package set is waiting until {}:", output::time(time)),
        None => "a new package set is due:".into(),
    };
    let mut lines = Vec::from_iter(update.packages.iter().map(package));
    match &update.fault {
        Some(fault) => lines.push(format!("its versions are unknown: {}", escape_line(fault))),
        None if lines.is_empty() => lines.push("the versions stay, but the sources change".into()),
        None => {}
    }
    lines.extend(update.sources.iter().flat_map(sources));
    [heading].into_iter().chain(lines.iter().map(|line| format!("  {line}"))).collect()
}

/// Returns the clauses that tell a user about an update, such as `lua and xz are new`.
#[doc(hidden)]
pub fn clauses(update: &SetUpdate) -> Vec<String> {
    let with =
        |kind: ChangeKind| update.packages.iter().filter(move |package| package.change == kind);
    let names = |kind| Vec::from_iter(with(kind).map(|package| package.name.as_str()));

    let mut clauses = Vec::new();
    clauses.extend(clause(&names(ChangeKind::Added), ["is new", "are new"]));
    clauses.extend(clause(&names(ChangeKind::Removed), ["is dropped", "are dropped"]));
    if with(ChangeKind::Changed).next().is_some() {
        clauses.push(enumeration(with(ChangeKind::Changed).map(package)));
    }
    if let Some(fault) = &update.fault {
        clauses.push(format!("new packages have unknown versions: {}", escape_line(fault)));
    } else if clauses.is_empty() {
        clauses.push("the packages get new sources".into());
    }

    if let Some(time) = update.waits_until {
        clauses[0].insert_str(0, &format!("from {}, ", output::time(time)));
    }
    clauses
}

fn sources(SourceChanges { before, after, files, .. }: &SourceChanges) -> [String; 2] {
    // The built-in set lacks its manuals, so a copy of it differs in all of those.
    let mut files = Vec::from_iter(files);
    files.sort_by_key(|file| file.ends_with(".md"));

    let mut names = list(files.iter().take(FILES_MAX));
    if files.len() > FILES_MAX {
        names += &format!(", and {} more", files.len() - FILES_MAX);
    }
    let command = format!("diff -ru {} {}", quote_path(before), quote_path(after));
    [
        format!("{}: {names}", count(files.len(), "changed file")),
        format!("to read the changes, run `{command}`"),
    ]
    .map(|line| escape_line(&line))
}

/// Returns the effects of a change of members that an admin may not expect.
pub fn side_effects(old: &Document, new: &Document) -> Vec<String> {
    let notes = [missing_quorum(old, new), remaining_mirrors(old, new)];
    let notes = notes.into_iter().flatten().map(|note| escape_line(&note));
    notes.chain(crate::agreement::notes(old, new)).collect()
}

/// Returns the members of `this` whose keys `other` lacks.
fn members_only_in<'d>(this: &'d Document, other: &Document) -> Vec<&'d Name> {
    let own = this.members().iter().filter(|(_, member)| other.member(&[member.key]).is_none());
    own.map(|(name, _)| name).collect()
}

fn missing_quorum(old: &Document, new: &Document) -> Option<String> {
    let newcomers = members_only_in(new, old);
    let policy = Policy::compile(&new.terms().policy, new.members(), 0).ok()?;
    let absent = newcomers.iter().map(|&name| (name.clone(), Ineligible::Expired { until: 0 }));
    let absent = absent.collect();
    // Without a coalition of the remaining members, no votes of theirs are enough.
    let is_stopped = policy.package_policies().any(|part| {
        who_can_fool(&part, &absent) == Exposure::Nobody
            && who_can_fool(&part, &[].into()) != Exposure::Nobody
    });
    is_stopped.then(|| {
        format!(
            "warning: the packages have no quorum without the builds of {}; until those are \
             published, new users and CI jobs get nothing. To avoid that, add a member first, and \
             keep the rule and the other members until the new one has built",
            list(&newcomers)
        )
    })
}

/// A document does not say whose a mirror is, but its address often does.
fn remaining_mirrors(old: &Document, new: &Document) -> Option<String> {
    let mut former = members_only_in(old, new);
    former.retain(|name| new.members().get(name).is_none());
    let [before, after] = [old, new].map(|version| &version.terms().mirrors);
    let kept = Vec::from_iter(before.iter().filter(|url| after.contains(url)));
    let is_theirs = |url: &&&String| {
        let mut words = url.split(['/', '.', ':']);
        words.any(|word| former.iter().any(|name| name.as_str().eq_ignore_ascii_case(word)))
    };
    let mut suspects = Vec::from_iter(kept.iter().filter(is_theirs));
    if suspects.is_empty() && kept.len() == before.len() && after.len() > 1 {
        suspects.extend(&kept);
    }
    (!former.is_empty() && !suspects.is_empty()).then(|| {
        format!(
            "note: the group keeps the mirrors of former members; if {} has run {}, remove it with \
             `--remove URL`",
            Vec::from_iter(former.iter().map(|name| name.as_str())).join(" or "),
            Vec::from_iter(suspects.iter().map(|url| url.as_str())).join(" or "),
        )
    })
}
