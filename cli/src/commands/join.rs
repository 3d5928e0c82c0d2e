//! `assize join`: adopts the members, the policy and the packages of a group.

use std::{path::Path, process::ExitCode};

use node::{
    machine::{Error, JoinPlan, MemberError},
    mirror::{Address, invitation::Invitation},
};
use report::{
    exit::{CliError, Code},
    file, group, output,
};
use trust::{group::Document, limits::GROUP_BYTES_MAX};

use crate::{confirm::confirm, context::Context};

/// Join a group, and download what its members agree on
///
/// Shows who could deceive you, and asks once. The group's packages then replace the built-in ones,
/// and its policy applies unless you have set one. Later versions need no approval, only the
/// signatures of the group's admins. Afterwards, a member runs `assize node start`.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize join club.group --yes"))]
pub(crate) struct Join {
    /// Link such as 'assize://…#7-HASH' or 'https://club.example.org/#7-HASH', or a signed document
    #[arg(value_name = "LINK|FILE")]
    group: String,

    /// Agree without being asked
    #[arg(short, long)]
    yes: bool,
}

impl Join {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let plan = if Address::is_meant(&self.group) {
            if self.group.contains("#key:") {
                return Err(CliError::new(Code::Usage, "this link names a release, not a group")
                    .hint("pass it to `assize info` or `assize install`"));
            }
            plan_link(context, &self.group.parse()?)?
        } else if self.group.starts_with("peer:") {
            return Err(CliError::new(Code::Usage, "this is a ticket, or only a part of a link")
                .hint("copy the whole link, which begins with `assize://`, or pass a ticket to `assize peer add`"));
        } else {
            context.call().plan_join(read_document(self.group.as_ref())?, None)?
        };
        let (old, new) = (context.machine.group()?, plan.document().clone());
        let terms = new.terms();
        apply(context, plan, self.yes)?;
        old.iter().flat_map(|old| group::changes(old, &new)).for_each(|line| context.tell(&line));
        node::machine::group::updates::tell(&context.call(), old.as_ref(), &new)?;
        match context.json {
            true => print_json(context)?,
            false => output::say(&format!("joined {}, version {}", terms.name, terms.number))?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

pub(super) fn plan_link(context: &Context, link: &Invitation) -> Result<JoinPlan, Error> {
    context.call().plan_invitation(link)
}

/// Returns the current link of a group.
pub(super) fn link(context: &Context, group: &Document) -> Result<Invitation, Error> {
    context.call().link(group, None)
}

/// Prints the state of the store's group.
pub(super) fn print_json(context: &Context) -> Result<(), CliError> {
    Ok(output::json("group", &to_json(context)?)?)
}

pub(super) fn to_json(context: &Context) -> Result<serde_json::Value, CliError> {
    let standing =
        context.call().standing(&context.machine.store()?)?.ok_or(MemberError::NoGroup)?;
    let link = link(context, &standing.document)?;
    Ok(report::group::to_json_with(&standing, &link))
}

/// Prints the command with which others join a group.
pub(super) fn print_link(context: &Context, group: &Document) -> Result<(), CliError> {
    match context.json {
        true => print_json(context),
        false => Ok(output::say(&format!(
            "assize join {}",
            node::shell::quote(&link(context, group)?.to_string())
        ))?),
    }
}

/// Joins a group. Only a new group needs consent.
pub(super) fn apply(context: &Context, plan: JoinPlan, yes: bool) -> Result<(), CliError> {
    if plan.is_new() {
        consent(context, &plan, yes)?;
    }
    Ok(context.call().join(plan)?)
}

pub(super) fn consent(context: &Context, plan: &JoinPlan, yes: bool) -> Result<(), CliError> {
    let mut lines = group::facts(plan.document());
    lines.extend(plan.has_own_policy.then(|| "Your own policy replaces that of the group.".into()));
    lines.extend(group::exposure(plan.document(), &plan.policy));
    review(
        context,
        yes,
        &format!("joining `{}` needs your consent", plan.document().terms().name),
        &lines,
    )
}

/// Asks the user to agree to `lines`. With `yes`, only prints them.
pub(super) fn review(
    context: &Context,
    yes: bool,
    request: &str,
    lines: &[String],
) -> Result<(), CliError> {
    if !yes {
        return confirm(context, request, lines);
    }
    lines.iter().for_each(|line| context.tell(line));
    Ok(())
}

pub(super) fn read_document(path: &Path) -> Result<Document, CliError> {
    let parsed = Document::parse(file::read_text(path, GROUP_BYTES_MAX as u64)?.as_bytes());
    parsed.map_err(|error| CliError::from(&error).detail(format!("in `{}`", path.display())))
}
