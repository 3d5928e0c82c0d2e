//! `assize group`: shows, changes and leaves a group, and builds its packages.

mod change;
mod draft;
mod login;
mod start;
mod workflow;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use node::{
    machine::{
        GroupBuild, MemberError,
        group::{member_builds::GroupWork, pushing, rival_versions, updates},
        prebuilt,
    },
    shell::quote,
};
use platform::paths::Real as _;
use protocol::{name::Name, plain::escape_line};
use report::{
    agreement,
    exit::{CliError, Code},
    file, group,
    output::{self, Line},
    updates::{describe, side_effects},
};
use serde_json::json;
use trust::group::Document;

use super::{
    join::{self, read_document, review},
    push::Push,
};
use crate::{args::parse_duration, context::Context};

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
        /// Print only the link, with the secret of a private group
        #[arg(long)]
        link: bool,
        /// Run without network access
        #[arg(long)]
        offline: bool,
    },
    /// Leave the group; installed programs stay
    #[command(after_help = examples!("assize group leave"))]
    Leave,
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
    /// Build the group's packages that a member has not voted for
    ///
    /// A member's node does this by itself. The member's share comes first, then what lacks votes, and
    /// then the rest. Never uses the result of another member, and continues after a failure. If the
    /// disk gets full, removes the results of this run's steps.
    #[command(after_help = examples!("assize group build", "assize group build --as alice --for 5h"))]
    Build {
        /// Packages to build [default: those that the group builds]
        #[arg(value_name = "ATTR")]
        attributes: Vec<String>,
        /// Member whose key file will sign the builds [default: this machine]
        #[arg(long = "as", value_name = "NAME")]
        member: Option<Name>,
        /// Stop after this time, such as 90m or 5h; the next run continues
        #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
        time: Option<Duration>,
        /// Number of parallel builds [default: number of processors]
        #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
        jobs: Option<u16>,
        /// Push to this directory or s3://BUCKET/PREFIX after the share and at the end, also after a
        /// failure
        #[arg(long, value_name = "DESTINATION", conflicts_with = "member")]
        push: Option<PathBuf>,
        /// Also read from this copy of a mirror, such as a job's checkout
        #[arg(long, value_name = "DIR")]
        from: Option<PathBuf>,
    },
    Workflow(workflow::Workflow),
}

impl GroupCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::Show { link: true, .. } if !context.json => {
                let group =
                    context.call().for_results().latest_group()?.ok_or(MemberError::NoGroup)?;
                output::say(&join::link(context, &group)?.to_string())?;
            }
            Self::Show { .. } => show(context)?,
            Self::Leave => {
                context.call().leave()?;
                context.tell("left the group; installed programs stay");
            }
            Self::Login(login) => login.run(context)?,
            Self::Start(start) => start.run(context)?,
            Self::Change(change) => change.run(context)?,
            Self::Draft(draft) => draft.run(context)?,
            Self::Sign { file, yes } => sign(context, &file, yes)?,
            Self::Build { attributes, member, time, jobs, push, from } => {
                let copy = from.map(std::path::absolute).transpose()?;
                let call = context.call().with_mirror_copy(copy);
                // The last push reports any error.
                let publish = || {
                    if let Some(place) = &push {
                        let _ = Push::to(place.clone()).write(context);
                    }
                };
                let work = GroupWork {
                    member: member.as_ref(),
                    only: &attributes,
                    time,
                    jobs: jobs.map(usize::from),
                    publish: &publish,
                };
                let built = call.work_for_group(&work);
                let code =
                    built.map_err(CliError::from).and_then(|built| report_build(context, built));
                match push {
                    Some(place) if context.machine.group()?.is_some() => {
                        Push::run_and_remember(&place, context)?
                    }
                    _ if code.is_ok() => {
                        if let Some(group) = context.machine.group()? {
                            join::tell_how_to_publish(context, &group);
                        }
                    }
                    _ => {}
                }
                return code;
            }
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
    if context.machine.exposed_admin(group, has_mirror)?.is_some() {
        context.tell(&format!("warning: {}; {}", agreement::EXPOSED_ADMIN, agreement::HAND_OVER));
    }
    Ok(())
}

fn show(context: &Context) -> Result<(), CliError> {
    let store = context.machine.store()?;
    let call = context.call();
    if let Err(error) = call.ask_mirrors(&store) {
        let lines = rival_versions::find(&context.machine)?.into_iter().flat_map(|[one, other]| {
            [format!("- document  {}", one.id()), format!("+ document  {}", other.id())]
                .into_iter()
                .chain(group::changes(&one, &other))
        });
        return Err(lines.fold(error.into(), CliError::detail));
    }
    let mut standing = call.standing(&store)?.ok_or(MemberError::NoGroup)?;
    let waiting = updates::waiting(&call, &standing.document)?;
    let prebuilt = prebuilt::in_set(&call, standing.document.packages(node::attest::now()))?;
    if context.json {
        let mut group = join::to_json(context)?;
        group["prebuiltFiles"] = json!(prebuilt.files);
        group["waiting"] = json!(waiting);
        return Ok(output::json("group", &group)?);
    }
    let link = join::link(context, &standing.document)?;
    let builders = report::standings::read(&call)?;
    standing.document = call.with_lists(&standing.document);
    let mut lines =
        report::group::describe_with(&standing, &call.compiled_policy()?, &link, &builders);
    lines.extend(report::prebuilt::in_set(&prebuilt).into_iter().map(Line::new));
    lines.extend(waiting.iter().flat_map(describe).map(Line::new));
    Ok(lines.iter().try_for_each(Line::print_data)?)
}

fn review_draft(
    context: &Context,
    previous: Option<&Document>,
    document: &Document,
    yes: bool,
) -> Result<(), CliError> {
    let call = context.call();
    let listed = call.with_lists(document);
    let mut lines = match previous {
        Some(old) => group::changes(&call.with_lists(old), &listed),
        None => group::facts(&listed),
    };
    for update in updates::review(&context.call(), previous, document)? {
        lines.extend(describe(&update));
        lines.extend(update.sources.is_none().then(|| {
            "warning: you cannot see what you sign; the author of the draft can publish its set with \
             `assize push DESTINATION` or `assize node start`"
                .into()
        }));
    }
    lines.extend(previous.iter().flat_map(|old| side_effects(old, document)));
    if rival_versions::has_signed_rival(&context.machine, document)? {
        // Even `--quiet` does not hide this.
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
    let call = context.call();
    let previous = call.predecessor(&document)?;
    review_draft(context, previous.as_ref(), &document, yes)?;
    let reviewed = document.to_string();
    call.sign_group(&mut document)?;
    warn_of_exposed_admin(context, &document, false)?;
    if file::is_standard(path) {
        output::raw(document.to_string().as_bytes())?;
    } else {
        let path = path.real()?;
        // Some shared file systems have no locks.
        let _turn = platform::locks::hold(&path.with_file_name(""));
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

fn report_build(
    context: &Context,
    GroupBuild { done, failed, left }: GroupBuild,
) -> Result<ExitCode, CliError> {
    let names = Vec::from_iter(failed.iter().map(|(name, _)| name));
    match context.json {
        true => {
            output::json("groupBuild", &json!({ "done": done, "failed": names, "left": left }))?
        }
        false => output::say(&format!(
            "{} done, {} failed, {} left",
            done.len(),
            names.len(),
            left.len()
        ))?,
    }
    let mut code = ExitCode::SUCCESS;
    for (name, error) in failed {
        code = CliError::from(error)
            .detail(format!("in `{}`", escape_line(&name)))
            .complete_hint(&context.hints)
            .report(context.json);
    }
    Ok(code)
}
