//! The texts of a machine's notices.

use std::time::Duration;

use node::lag::{Blocker, Lag, Urgency};
use node::machine::{
    error::extra::ExtraError,
    notice::{BuildReason, HiddenCommand, Notice, Omission},
};
use protocol::{id::ActionId, name::Name};

use crate::{output, packages, setups};

/// A line for the user. It may contain texts of other people, so it must be escaped.
pub struct Message {
    pub weight: Weight,
    pub text: String,
}

pub enum Weight {
    Note,
    Warning,
    /// The user may get another program than they expect, so `--quiet` does not hide this.
    Risk,
    /// The output of this action may be the wrong one.
    Doubt(ActionId),
}

fn note(text: impl Into<String>) -> Message {
    Message { weight: Weight::Note, text: text.into() }
}

fn warning(text: impl Into<String>) -> Message {
    Message { weight: Weight::Warning, text: text.into() }
}

fn risk(text: String) -> Message {
    Message { weight: Weight::Risk, text }
}

fn dispute(action: &ActionId, fact: &str) -> Message {
    let text = format!("{fact}; run `assize audit show {action}`");
    Message { weight: Weight::Doubt(*action), text }
}

fn step(name: &Name, package: Option<&Name>) -> String {
    match package {
        Some(package) => format!("`{package}`'s step `{name}`"),
        None => format!("`{name}`"),
    }
}

/// Returns the lines for a notice.
#[allow(clippy::too_many_lines, reason = "one arm for each notice")]
pub fn describe(notice: &Notice<'_>) -> Vec<Message> {
    vec![match notice {
        Notice::FromBuildFile(text) => warning(*text),
        Notice::LeftGroup(command) => warning(format!(
            "`{command}` gets no updates, because you have left its group; \
             join that group again, or run `assize remove {command}`"
        )),
        Notice::FurtherGroupFailed { label, cause } => {
            warning(format!("cannot ask the group `{label}`: {cause}"))
        }
        Notice::Doubt(doubt) => warning(*doubt),
        Notice::PinnedAs(name) => note(format!("this package is pinned already, as `{name}`")),
        Notice::AccessWithoutTool(command) => warning(format!(
            "`assize-tools/access.txt` has lines for `{command}`, which the project does not pin"
        )),
        Notice::UsingProjectAbove { attribute, file } => {
            note(format!("using `{attribute}` from `{}`", file.display()))
        }
        Notice::ShadowsSet { attribute, file } => Message {
            weight: Weight::Risk,
            text: format!(
                "using `{attribute}` from `{}`; for the built-in `{attribute}`, add `--builtin`",
                file.display()
            ),
        },
        Notice::DistantProject(file) => warning(format!(
            "ignoring `{}`, which is in your home directory or outside this checkout; \
             to use it, name it with `-f`",
            file.display()
        )),
        Notice::BrokenProjectAbove { file, cause } => {
            warning(format!("ignoring `{}`: {cause}", file.display()))
        }
        Notice::FetchingCommit { repository, revision } => {
            note(format!("fetching {repository} at {revision}"))
        }
        Notice::IgnoredCargoVariable(name) => {
            warning(format!("the variable `{name}` is ignored; use `.cargo/config.toml`"))
        }
        Notice::IgnoredCargoFile { file, reason } => {
            warning(format!("`{}` is ignored, because {}", file.display(), omission(*reason)))
        }
        Notice::LockedCrates => note("locked the dependencies in `Cargo.lock`"),
        Notice::CratesNotLocked(cause) => warning(format!("cannot write `Cargo.lock`: {cause}")),
        Notice::NoSecurityArchive => warning(
            "Debian's security archive is left out, because `fetch.mirrors.debian` is set; \
             add a mirror of `https://deb.debian.org/debian-security/` to `fetch.mirrors.url`",
        ),
        Notice::MissingCompiler { argument, needs } => note(format!(
            "neither your group nor this version of Assize provides the compiler; `assize bootstrap {argument}` {needs}"
        )),
        Notice::MissingTools { names, cpu_seconds } => note(format!(
            "this version of Assize has no download of {}; building takes about {} of CPU time, once for all projects",
            output::list(names.iter().map(|name| format!("`{name}`"))),
            output::duration(Duration::from_secs(*cpu_seconds)),
        )),
        Notice::UnconfirmedFetch { action, name, cause } => Message {
            weight: Weight::Doubt(**action),
            text: format!(
                "`{name}` has changed but its hash has not, so the old file is used: {cause}"
            ),
        },
        Notice::Disputed { action, name, package, verdict } => {
            dispute(action, &format!("{} is {verdict}", step(name, *package)))
        }
        Notice::Dissent { action, name, package, voters } => {
            let voters = voters.join(", ");
            let fact = format!(
                "{} is disputed: {voters} got other outputs than this machine has built or accepted",
                step(name, *package)
            );
            dispute(action, &fact)
        }
        Notice::CheatInQuorum { name, voters } => {
            let subject =
                if **name == Name::unknown() { "this output".into() } else { format!("`{name}`") };
            risk(format!(
                "{subject} has a quorum only with {}, whose earlier votes this machine has proved wrong; run `assize audit list`",
                packages::builders(voters.iter().copied())
            ))
        }
        Notice::FaultyProgram(fault) => risk(packages::warning(fault)),
        Notice::DissentUnknown(cause) => warning(format!("cannot look for dissent: {cause}")),
        Notice::SearchingSet => {
            note("evaluating the group's packages to find names; later commands are faster")
        }
        Notice::SetWithoutNames(cause) => warning(format!("some builds have no name: {cause}")),
        Notice::SearchUnfinished => {
            note("not all packages of the group were searched; run the command again to go on")
        }
        Notice::HidesCommand(hidden) => return hidden_command(hidden),
        Notice::SecurityGap { program, gap } => {
            warning(format!("`{program}` may lack security fixes for {gap}"))
        }
        Notice::ShadowsInstalled(name) => warning(format!(
            "using the project's `{name}`, which may differ from the installed one"
        )),
        Notice::UnreadablePins(cause) => warning(cause.to_string()),
        Notice::InactivePin { tool, file } => warning(format!(
            "ignoring the `{tool}` in `{}` until you run `assize use`",
            file.display()
        )),
        Notice::DroppedTool(tool) => {
            warning(format!("`{tool}` stays as it is pinned, because the current set lacks it"))
        }
        Notice::AskingForAdvisories(address) => {
            note(format!("sending the names and versions of the components to {address}"))
        }
        Notice::UnusedAcceptance(id) => warning(format!(
            "`{id}` is accepted, but matches no advisory and no unchecked component"
        )),
        Notice::ExpiredAcceptance { id, until } => {
            warning(format!("`{id}` was accepted only until {until}"))
        }
        Notice::UnmatchableRecords { first, count } => warning(format!(
            "skipping {} without a package or a repository in `affected`, such as `{}`",
            crate::output::count(*count, "record"),
            first.display()
        )),
        Notice::UpgradeNotChecked { program, cause } => {
            warning(format!("cannot tell whether an upgrade of `{program}` helps: {cause}"))
        }
        Notice::LfsPointer(file) => warning(format!(
            "`{}` is only a pointer of Git LFS here; if the result differs, verify against a clone",
            file.display()
        )),
        Notice::SharingUnlikeCommit(differences) => warning(format!(
            "this build is not that of the commit: {}",
            crate::checkout::describe(differences).join("; ")
        )),
        Notice::UnknownBuiltinSet(name) => warning(format!(
            "`{name}` is from a newer or unreleased Assize, so this version's packages are used; \
             a difference may be due to that"
        )),
        Notice::ForeignSet(name) => warning(format!(
            "the package set `{name}` is not part of this Assize, \
             so it belongs to the source that you must review"
        )),
        Notice::DerivedBuildFile(setup) => {
            let mut lines = vec![note("the source has no build file, so this one is derived:")];
            lines.extend(setup.text.lines().map(|line| note(format!("  {line}"))));
            lines.extend(setup.remarks.iter().map(|remark| note(setups::line(remark))));
            return lines;
        }
        Notice::NotUnpacked(cause) => warning(format!("the file cannot be unpacked: {cause}")),
        Notice::SourceContainsText => {
            warning("the source contains this text itself, and the build needs that copy")
        }
        Notice::SourceContainsFile => note(
            "the source contains the file itself, so it is built without that copy; \
             `--attribute` can leave out another output that needs it",
        ),
        Notice::WaitingForMirror(mirror) => note(format!("waiting for the mirror {mirror}")),
        Notice::OldKnowledge { answered_at } => {
            let age = answered_at.map_or("an unknown time".into(), crate::packages::ago);
            warning(format!(
                "the group has not answered within a second, so this is its state as of {age}"
            ))
        }
        Notice::NoNodeAnswers => {
            warning("no node of the group answers; if that lasts, join again with its current link")
        }
        Notice::FalseIndex { key, name } => {
            let voter = name.map_or(key.to_string(), ToString::to_string);
            warning(format!("{voter} has signed a false index, so their whole feed is used"))
        }
        Notice::FalseEntry(entry) => risk(crate::conditions::false_entry(entry).text),
        Notice::SetUpdate(update) => note(crate::updates::clauses(update).join("; ")),
        Notice::GroupNews { old, new, updates } => {
            let mut clauses = crate::group::plain::changes(old, new);
            clauses.extend(updates.iter().flat_map(crate::updates::clauses));
            if clauses.is_empty() {
                return Vec::new();
            }
            note(format!("{}: {}", new.terms().name, clauses.join("; ")))
        }
        Notice::Offline { answered_at: None } => warning("you are offline"),
        Notice::Offline { answered_at: Some(time) } => warning(format!(
            "you are offline, so this uses the votes as of {}",
            packages::ago(*time)
        )),
        Notice::HidesCommands { names, is_effective } => {
            let names =
                crate::group::plain::enumeration(names.iter().map(|name| format!("`{name}`")));
            if *is_effective {
                warning(format!(
                    "{names} hide your native commands, also in scripts; in an open shell, run `hash -r`"
                ))
            } else {
                note(format!(
                    "note: you also have {names} as native commands; the first on your PATH runs"
                ))
            }
        }
        Notice::HeldSet(held) => risk(format!(
            "you keep the earlier package set, because {}",
            crate::agreement::unacknowledged(held)
        )),
        Notice::SetAlert(alert) => risk(crate::conditions::set_alert(alert).text),
        Notice::Behind(lag) if lag.urgency.is_some() => risk(behind(lag)),
        Notice::Behind(lag) => warning(behind(lag)),
        Notice::EarlierByConsent(lag) => {
            let version =
                lag.version.as_ref().map(|version| format!(" {version}")).unwrap_or_default();
            warning(format!(
                "the current version of `{}` is not accepted yet; `assize install` builds it, or takes the earlier version{version} with your consent",
                lag.attribute
            ))
        }
        Notice::AwaitsResults(package) => note(format!(
            "the members have not built `{package}` in the current set yet; it has the same version, but its build may still change"
        )),
        Notice::ReportUndelivered => warning(
            "no node of the group has fetched this member's signed results, so users may need the full graph; keep a node running with `assize node start`, or run `assize group build` again",
        ),
        Notice::ChoseCrate { name, version, newer: None, .. } => {
            note(format!("`{name}` is version {version}"))
        }
        Notice::ChoseCrate { name, version, newer: Some(newer), rust } => note(format!(
            "`{name}` is version {version}, because the newest, {newer}, does not support Rust {rust}"
        )),
        Notice::CrateWithoutVotes { name, has_group: false } => {
            warning(format!("no vote covers `{name}`, because you have no group that lists it"))
        }
        Notice::CrateWithoutVotes { name, has_group: true } => {
            warning(format!("no vote covers `{name}`, because your group's set does not list it"))
        }
        Notice::CratesNeedNewMembers => {
            note("members with Assize 0.6.0 or earlier cannot build crates; ask them to upgrade")
        }
        Notice::UselessDelay => {
            warning("the delay has no effect, because no new package set is waiting")
        }
        Notice::OpenMirror(mirror) => warning(ExtraError::OpenMirror((*mirror).into()).to_string()),
        Notice::PushesStopped => warning(
            "the group has become private, so this machine pushes only after you give `--push` again",
        ),
        Notice::DiskNeededForPush => {
            warning("stopped early, because the push needs the rest of the disk")
        }
    }]
}

fn omission(reason: Omission) -> &'static str {
    match reason {
        Omission::OutsideProject => "it is outside the project",
        Omission::Symlink => "it is a symlink",
        Omission::IgnoredByGit => "Git ignores it",
    }
}

fn hidden_command(hidden: &HiddenCommand<'_>) -> Vec<Message> {
    let HiddenCommand { name, other, attribute, description, is_effective } = hidden;
    let other = other.display();
    let about = description.map(|text| format!(" ({text})")).unwrap_or_default();
    let renaming = note("  `--as NAME` chooses another name");
    if !is_effective {
        let text = format!(
            "note: the package `{attribute}`{about} has a command `{name}`, like `{other}`"
        );
        return vec![note(text), note("  the first on your PATH runs, also in scripts"), renaming];
    }
    let text = format!("`{name}` hides `{other}` from you and from other programs");
    let remembered = format!(
        "  a shell that has already run `{name}` keeps the other one, without a sandbox, \
         until you run `hash -r`"
    );
    vec![
        warning(text),
        note(format!("  it comes from the package `{attribute}`{about}")),
        renaming,
        note(remembered),
    ]
}

/// Returns the end of a sentence that begins with "because".
pub fn build_reason(reason: &BuildReason) -> String {
    match reason {
        BuildReason::NoGroup => "you have joined no group that could supply the result".into(),
        BuildReason::Unaccepted { step, verdict } => {
            format!("`{step}` {}", crate::verdict::predicate(verdict))
        }
        BuildReason::Undelivered(cause) => cause.to_string(),
    }
}

/// Says why a package comes from an earlier set.
pub fn behind(Lag { attribute, version, blocker, urgency }: &Lag) -> String {
    let version = version.as_ref().map(|version| format!(" {version}")).unwrap_or_default();
    let reason = match blocker {
        Blocker::Results => "too few members have built it".into(),
        Blocker::Votes { step, verdict } => {
            format!("`{step}` {}", crate::verdict::predicate(verdict))
        }
        Blocker::Failure(members) => {
            format!("its build has failed for {}", output::list(members))
        }
        Blocker::Acknowledgements => "too few members have acknowledged its set".into(),
        Blocker::Evaluation(error) => format!("it cannot be evaluated: {error}"),
    };
    let risk = match urgency {
        None => "",
        Some(Urgency::Hurried) => {
            "; the admins have skipped the usual delay, so you may miss a fix"
        }
        Some(Urgency::Overdue) => "; the new version is long overdue, so you may miss a fix",
    };
    format!(
        "`{attribute}`{version} is from an earlier set, because the current version is not accepted: {reason}{risk}"
    )
}
