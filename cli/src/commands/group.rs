//! `assize group`: shows, changes and leaves a group, and builds its packages.

mod build;
mod change;
mod draft;
mod login;
mod start;
mod workflow;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    admin::{Admin, keys},
    further_groups::long_name,
    machine::{
        MemberError,
        group::{choosing::Group, updates},
        prebuilt,
    },
    member::pushing,
    shell::quote,
};
use platform::paths::Real as _;
use report::{
    agreement::{self, Awaited},
    exit::{CliError, Code},
    file, group,
    output::{self, Line, Style},
    updates::{describe, side_effects},
};
use serde::Serialize;
use serde_json::json;
use trust::group::Document;

use super::join::{self, read_document, review};
use crate::context::Context;

/// Show or leave your group, build for it, or start one
///
/// A group is one signed document with members, a policy, a package set, and nodes or mirrors. Users
/// adopt it with `assize join`.
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize group show"))]
pub(crate) enum GroupCommand {
    /// Show the document, who could deceive you, the state of each member and mirror, and a waiting set
    #[command(after_help = examples!("assize group show", "assize group show --json"))]
    Show {
        /// Group to show [default: your first group, with a list of the others]
        #[arg(value_name = "GROUP")]
        name: Option<String>,
        /// Print only the link, with the secret of a private group
        #[arg(long)]
        link: bool,
        /// Also list the files that a waiting set changes, which downloads both sets
        #[arg(long, conflicts_with = "link")]
        sources: bool,
        /// Run without network access
        #[arg(long)]
        offline: bool,
    },
    /// Leave a group; its programs stay, but get no updates
    #[command(after_help = examples!("assize group leave"))]
    Leave {
        /// Group to leave [default: your first group]
        #[arg(value_name = "GROUP")]
        name: Option<String>,
    },
    Login(login::Login),
    Start(Box<start::Start>),
    Change(Box<change::Change>),
    Draft(Box<draft::Draft>),
    /// Review a draft, and add your signature as an admin
    #[command(after_help = examples!("assize group sign club.group --yes"))]
    Sign {
        /// Document from `assize group draft`, which is changed in place
        file: PathBuf,
        /// Sign without being asked
        #[arg(short, long)]
        yes: bool,
    },
    Build(build::Build),
    Workflow(workflow::Workflow),
}

impl GroupCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let group = match &self {
            Self::Show { name: Some(name), .. } | Self::Leave { name: Some(name) } => {
                context.machine.named_group(name)?
            }
            _ => Group::First,
        };
        if let Self::Leave { .. } = self {
            context.call().leave_any(&group)?;
        }

        let context = &context.in_group(&group);
        match self {
            Self::Show { link: true, .. } if !context.json => {
                context.call().refresh_quietly_for_listing()?;
                let group = context.machine.group()?.ok_or(MemberError::NoGroup)?;
                output::say(&join::link(context, &group)?.to_string())?;
            }
            Self::Show { sources, .. } => {
                // The list must also appear if the first group is left or broken.
                let shown = show(context, sources);
                if !context.json {
                    print_groups(context)?;
                }
                shown?;
            }
            Self::Leave { .. } => context.tell("left the group; installed programs stay"),
            Self::Login(login) => login.run(context)?,
            Self::Start(start) => start.run(context)?,
            Self::Change(change) => change.run(context)?,
            Self::Draft(draft) => draft.run(context)?,
            Self::Sign { file, yes } => sign(context, &file, yes)?,
            Self::Build(build) => return build.run(context),
            Self::Workflow(workflow) => workflow.run(context)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Warns if an attacker who breaks into this machine could sign the group's versions.
fn warn_of_exposed_admin(
    context: &Context,
    group: &Document,
    pushes: bool,
) -> Result<(), CliError> {
    let has_mirror = pushes || pushing::remembered(&context.machine)?.is_some();
    if keys::exposed_admin(&context.machine, group, has_mirror)?.is_some() {
        context.tell(&format!("warning: {}; {}", agreement::EXPOSED_ADMIN, agreement::HAND_OVER));
    }
    Ok(())
}

/// One of the user's groups.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Joined {
    name: String,
    /// `None` if the document is damaged.
    long_name: Option<String>,
    first: bool,
}

/// Returns nothing unless the user has further groups.
fn list_groups(context: &Context) -> Result<Vec<Joined>, CliError> {
    let groups = context.machine.all_groups()?;
    let mut joined = Vec::new();
    for group in groups.iter().filter(|_| groups.len() > 1) {
        // `group show NAME` reports a damaged document.
        let document = context.machine.in_group(group).group().ok().flatten();
        let own_name = document.as_ref().map(|document| document.terms().name.to_string());
        if let Some(name) = group.label().map(Into::into).or(own_name) {
            joined.push(Joined {
                name,
                long_name: document.as_ref().map(long_name),
                first: *group == Group::First,
            });
        }
    }
    Ok(joined)
}

fn print_groups(context: &Context) -> Result<(), CliError> {
    for Joined { name, long_name, first } in list_groups(context)? {
        let other = long_name.filter(|long| *long != name).map(|long| format!(" ({long})"));
        let role = if first {
            "your first group, for bare names and your projects".into()
        } else {
            format!("for `{name}:NAME`; see `assize group show {name}`")
        };
        output::say(&format!("joined    {name}{}, {role}", other.unwrap_or_default()))?;
    }
    Ok(())
}

fn show(context: &Context, wants_sources: bool) -> Result<(), CliError> {
    let store = context.machine.store()?;
    let call = match context.call().refresh_for_listing() {
        Ok(call) => call,
        Err(error) => {
            return Err(split_details(context)?.into_iter().fold(error.into(), CliError::detail));
        }
    };

    // Unlike an offline call, the command's own knows the faults of the mirrors.
    let mut standing = context.call().standing(&store)?.ok_or(MemberError::NoGroup)?;
    let waiting = updates::waiting(&call, &standing.document, wants_sources || context.json)?;
    let set = call.offline().current_set()?.ok_or(MemberError::NoGroup)?;
    let prebuilt = prebuilt::in_set(&call, &set)?;
    let awaited = agreement::awaited(&call, &standing)?;

    if context.json {
        let mut group = join::to_json(context)?;
        group["prebuiltFiles"] = json!(prebuilt.files);
        group["waiting"] = json!(waiting);
        group["currentSet"] = json!(set.nar);
        group["awaited"] =
            awaited.iter().map(|one| json!({ "subject": one.subject, "text": one.fact })).collect();
        if let groups @ [_, ..] = &list_groups(context)?[..] {
            group["groups"] = json!(groups);
        }
        return Ok(output::json("group", &group)?);
    }

    let link = join::link(context, &standing.document)?;
    let builders = report::standings::read(&call)?;
    standing.document = call.with_lists(&standing.document);
    let mut lines =
        report::group::describe_with(&standing, &call.compiled_policy()?, &link, &builders);
    for Awaited { fact, remedy, .. } in awaited {
        lines.push(Line::styled(Style::Error, "✘ ").and(format!("{fact}; {remedy}")));
    }
    lines.extend(report::prebuilt::in_set(&prebuilt).into_iter().map(Line::new));
    lines.extend(waiting.iter().flat_map(describe).map(Line::new));
    lines.iter().try_for_each(Line::print_data)?;

    if waiting.is_some_and(|update| update.sources.is_none() && update.fault.is_none()) {
        context
            .tell(&output::hint("add `--sources` to see the files that the waiting set changes"));
    }
    Ok(())
}

/// Lists the differences between the rival versions of a group that has split.
fn split_details(context: &Context) -> Result<Vec<String>, CliError> {
    let Some([one, other]) = context.machine.group_files().split()? else { return Ok(Vec::new()) };

    let mut lines =
        vec![format!("- document  {}", one.id()), format!("+ document  {}", other.id())];
    lines.extend(group::changes(&one, &other));
    Ok(lines)
}

/// Shows an admin what a draft changes, and fails unless they agree to sign it.
fn review_draft(
    context: &Context,
    previous: Option<&Document>,
    document: &Document,
    yes: bool,
) -> Result<(), CliError> {
    let call = context.call();
    let listed = call.with_lists(document);
    let mut lines =
        group::signed_changes(previous.map(|old| call.with_lists(old)).as_ref(), &listed);

    for update in updates::review(&context.call(), previous, document)? {
        lines.extend(describe(&update));
        if update.sources.is_none() {
            lines.push(
            "warning: you cannot see what you sign; the author of the draft can publish its set with \
             `assize push DESTINATION` or `assize node start`"
                .into()
);
        }
    }
    lines.extend(previous.iter().flat_map(|old| side_effects(old, document)));

    if context.machine.group_files().has_signed_rival(document)? {
        // A split affects every user of the group, so even `--quiet` does not hide this warning.
        output::tell(
            false,
            context.json,
            &format!(
                "warning: you have already signed another version {}; if both get out, the group splits",
                document.terms().number
            ),
        );
    }

    review(context, yes, "signing this needs your consent", &lines)
}

fn sign(context: &Context, path: &Path, yes: bool) -> Result<(), CliError> {
    let mut document = read_document(path)?;
    let admin = Admin::open(&context.call())?;
    let previous = admin.predecessor(&document)?;
    review_draft(context, previous.as_ref(), &document, yes)?;

    let reviewed = document.to_string();
    admin.sign(&mut document)?;
    warn_of_exposed_admin(context, &document, false)?;

    if file::is_standard(path) {
        output::raw(document.to_string().as_bytes())?;
    } else {
        let path = path.real()?;
        // Another admin may sign the same file at the same time. Some shared file systems have no
        // locks, so signing continues without one, and relies on the comparison below.
        let _lock = platform::locks::hold(&path.with_file_name(""));
        if read_document(&path)?.to_string() != reviewed {
            return Err(CliError::new(Code::Failed, "the document has changed during your review")
                .hint("run the command again; another admin may have signed it"));
        }
        node::document::write_source(&path, &document.to_string())?;
    }

    context.tell(&match document.check_adoption(previous.as_ref(), node::attest::now()) {
        Ok(()) => format!(
            "signed; run `assize join {}`{}",
            quote(&path.to_string_lossy()),
            join::publishing_step(context, &document)
                .map(|step| format!(", and then {step}"))
                .unwrap_or_default()
        ),
        Err(missing) => format!("signed; {missing}"),
    });
    Ok(())
}
