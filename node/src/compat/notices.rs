//! Passes notices to the front ends of released programs, which expect texts.

use crate::machine::{Frontend, notice::Notice};

/// Calls [`Frontend::note`], [`Frontend::warn`] or [`Frontend::doubt`]. The texts name no commands,
/// because the program has its own.
pub(crate) fn send_as_text(frontend: &(impl Frontend + ?Sized), notice: &Notice<'_>) {
    let text = fact(notice);
    match notice {
        Notice::UnconfirmedFetch { action, .. }
        | Notice::Disputed { action, .. }
        | Notice::Dissent { action, .. } => frontend.doubt(action, &text),
        Notice::UsingProjectAbove { .. }
        | Notice::FetchingCommit { .. }
        | Notice::WaitingForMirror(_) => frontend.note(&text),
        Notice::HidesCommand(hidden) if !hidden.is_effective => frontend.note(&text),
        _ if text.is_empty() => {}
        _ => frontend.warn(&text),
    }
}

/// Returns an empty text for the notices that no released operation sends.
fn fact(notice: &Notice<'_>) -> String {
    match notice {
        Notice::FromBuildFile(text) => (*text).into(),
        Notice::UsingProjectAbove { attribute, file } | Notice::ShadowsSet { attribute, file } => {
            format!("using `{attribute}` from `{}`", file.display())
        }
        Notice::DistantProject(file) => format!("ignoring `{}`", file.display()),
        Notice::BrokenProjectAbove { file, cause } => {
            format!("ignoring `{}`: {cause}", file.display())
        }
        Notice::FetchingCommit { repository, revision } => {
            format!("fetching {repository} at {revision}")
        }
        Notice::IgnoredCargoVariable(name) => format!("the variable `{name}` is ignored"),
        Notice::IgnoredCargoFile { file, .. } => format!("`{}` is ignored", file.display()),
        Notice::NoSecurityArchive => "Debian's security archive is left out".into(),
        Notice::UnconfirmedFetch { name, cause, .. } => {
            format!("`{name}` has changed but its hash has not: {cause}")
        }
        Notice::Disputed { name, verdict, .. } => format!("`{name}` is {verdict}"),
        Notice::Dissent { name, voters, .. } => {
            format!("`{name}` is disputed: {} got other outputs", voters.join(", "))
        }
        Notice::DissentUnknown(cause) => format!("cannot look for dissent: {cause}"),
        Notice::HidesCommand(hidden) => {
            format!("`{}` can hide `{}`", hidden.name, hidden.other.display())
        }
        Notice::SecurityGap { program, gap } => {
            format!("`{program}` may lack security fixes for {gap}")
        }
        Notice::WaitingForMirror(mirror) => format!("waiting for the mirror {mirror}"),
        Notice::NoNodeAnswers => "no node of the group answers".into(),
        Notice::FalseIndex { key, .. } => format!("{key} has signed a false index"),
        Notice::OpenMirror(mirror) => {
            format!("the mirror {mirror} would publish the private group")
        }
        Notice::PushesStopped => "the group has become private, so automatic pushes end".into(),
        Notice::DiskNeededForPush => "stopped early, because the disk is nearly full".into(),
        _ => String::new(),
    }
}
