//! `assize join`: adopts the members, the policy and the packages of a group.

use std::{path::Path, process::ExitCode};

use node::{
    control::NodeClient,
    machine::{
        Error, JoinPlan, MemberError,
        group::{adding::Joining, choosing::Group},
    },
    mirror::{Address, invitation::Invitation},
    sync::Depth,
    sync::OpenChange,
};
use report::{
    exit::{CliError, Code},
    file, group, output,
};
use trust::{group::Document, limits::GROUP_BYTES_MAX};

use crate::{
    confirm::{can_ask, confirm},
    context::Context,
};

const SECOND_MEMBERSHIP: &str = "a store builds, votes and serves only for its first group; \
    for a second membership, use another store with `--home DIR`, and give the admins that store's key";

/// Join a group, or agree to a change of its members
///
/// Shows who could deceive you, and asks once. The group's packages then replace the built-in ones,
/// and its policy applies unless you have set one. Afterwards, a member runs `assize node start`.
/// If you already have a group, this adds a further one, whose packages you name as `GROUP:NAME`.
///
/// If the admins change the members or the policy, outputs must also satisfy the rule of your link.
/// That ends when enough members of that rule have run this command again, or when you have.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize join club.group --yes", "assize join"))]
pub(crate) struct Join {
    /// Link such as 'assize://…#7-HASH' or 'https://club.example.org/#7-HASH', a signed document,
    /// or the name of a group that you have joined [default: your first group]
    #[arg(value_name = "LINK|FILE|GROUP")]
    group: Option<String>,

    /// Agree without being asked
    #[arg(short, long)]
    yes: bool,

    /// Before the question, also show all keys, addresses and hashes
    #[arg(short, long)]
    verbose: bool,
}

/// The amount of facts that a user sees before they join.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Detail {
    /// The link names one document, so its keys would tell the user nothing.
    Names,
    /// The user vouches for the keys, as a founder does.
    Keys,
    Everything,
}

impl Join {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let known = match &self.group {
            Some(text) if is_no_file(text.as_ref()) => context.machine.find_group(text)?,
            Some(_) => None,
            None => Some(Group::First),
        };
        let group = match known {
            Some(group) => agree(&context.in_group(&group), self.yes).map(|()| group)?,
            None => self.join(context)?,
        };

        let context = &context.in_group(&group);
        let joined = context.machine.group()?.ok_or(MemberError::NoGroup)?;
        let terms = joined.terms();
        if context.json {
            print_json(context)?;
        } else {
            output::say(&format!("joined {}, version {}", terms.name, terms.number))?;
        }

        if let Some(label) = group.label() {
            context.tell(&output::hint(&format!(
                "bare names still mean your first group; for a package of this one, write `{label}:NAME`"
            )));
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Joins the group of a link or a file. Returns that group.
    fn join(&self, context: &Context) -> Result<Group, CliError> {
        let text = self.group.as_deref().unwrap_or_default();
        let joining = plan_argument(context, text)?;
        let plan = &joining.plan;
        let known = joining.group.as_ref().map(|group| context.machine.in_group(group));

        // Typing a link is consent, but a person should see it if the link changes who decides.
        if let Some(machine) = &known
            && let Some(change) = machine.group_files().change_to(plan.chosen())?
            && can_ask(context.json)
        {
            review_change(context, &change, self.yes)?;
        }

        let old = known.map(|machine| machine.group()).transpose()?.flatten();
        let new = plan.document().clone();
        if plan.is_new() {
            let detail = match (self.verbose, Address::is_meant(text)) {
                (true, _) => Detail::Everything,
                (false, true) => Detail::Names,
                // No hash in a link vouches for a file.
                (false, false) => Detail::Keys,
            };
            consent(context, plan, joining.group.is_none(), detail, self.yes)?;
        }
        let group = context.call().join_any(joining)?;

        node::machine::group::updates::tell(&context.call().in_group(&group), old.as_ref(), &new)?;
        Ok(group)
    }
}

/// Reads the group that a link or a file names. Explains the likely mistake for any other text.
fn plan_argument(context: &Context, text: &str) -> Result<Joining, CliError> {
    if Address::is_meant(text) {
        if text.contains("#key:") {
            return Err(CliError::new(
                Code::Usage,
                "this link names a signed release, not a group",
            )
            .hint("pass it to `assize info` or `assize install`"));
        }
        return Ok(context.call().plan_any_link(&text.parse()?)?);
    }

    if text.starts_with("peer:") {
        return Err(CliError::new(Code::Usage, "this is a ticket, or only a part of a link")
            .hint("copy the whole link, which begins with `assize://`, or pass a ticket to `assize peer add`"));
    }

    if is_no_file(text.as_ref()) {
        return Err(CliError::new(
            Code::NotFound,
            format!("`{text}` is no link, and no file with a group's document"),
        )
        .hint("ask a member for the link from `assize group show --link`"));
    }

    Ok(context.call().plan_any_document(&read_document(text.as_ref())?)?)
}

fn is_no_file(path: &Path) -> bool {
    !file::is_standard(path) && (path.is_dir() || !path.exists())
}

/// Agrees to the latest version of the store's group.
fn agree(context: &Context, yes: bool) -> Result<(), CliError> {
    // The call is unattended, because its warnings would tell the user to run `assize join`.
    context.call().unattended().refresh(Depth::Reports)?;
    if context.machine.group()?.is_none() {
        return Err(CliError::new(Code::Usage, "this store has joined no group")
            .hint("ask a member for the link, and run `assize join LINK`"));
    }
    let Some(change) = context.machine.group_files().open_change()? else {
        context.tell("the members and the policy are those that you have agreed to");
        return Ok(());
    };

    review_change(context, &change, yes)?;
    context.machine.group_files().agree(&change.current)?;
    if change.needs_own_approval {
        tell_how_to_publish(context, &change.current);
    }
    Ok(())
}

/// Returns the command that publishes this store's votes and versions to a group, or `None` if the
/// running node publishes them.
pub(super) fn publishing_step(context: &Context, group: &Document) -> Option<&'static str> {
    if !group.terms().mirrors.is_empty() {
        return Some("`assize push DESTINATION`");
    }

    let is_node_running = NodeClient::connect(context.machine.home()).is_ok();
    if is_node_running { None } else { Some("`assize node start`") }
}

pub(super) fn tell_how_to_publish(context: &Context, group: &Document) {
    let Some(step) = publishing_step(context, group) else { return };

    // The document does not say which mirrors are nodes, to which nobody pushes.
    if !group.terms().peers.is_empty() && NodeClient::connect(context.machine.home()).is_ok() {
        context.tell(&format!("your node publishes this; if you have a mirror, also run {step}"));
    } else {
        context.tell(&format!("run {step} to publish this"));
    }
}

fn review_change(context: &Context, change: &OpenChange, yes: bool) -> Result<(), CliError> {
    let mut lines = group::rule_changes(change);
    lines.push("Agree only if an admin has confirmed this to you by another channel.".into());
    if change.needs_own_approval {
        lines.push("You are a member, so your approval counts for all users.".into());
    }

    let number = change.current.terms().number;
    review(context, yes, &format!("version {number} of the group changes who decides"), &lines)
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
    let call = context.call();
    let mut standing = call.standing(&context.machine.store()?)?.ok_or(MemberError::NoGroup)?;
    let link = link(context, &standing.document)?;
    standing.document = call.with_lists(&standing.document);
    Ok(report::group::to_json_with(&standing, &link))
}

/// Prints the command with which others join a group.
pub(super) fn print_link(context: &Context, group: &Document) -> Result<(), CliError> {
    if context.json {
        return print_json(context);
    }

    let link = link(context, group)?.to_string();
    Ok(output::say(&format!("assize join {}", node::shell::quote(&link)))?)
}

pub(super) fn consent(
    context: &Context,
    plan: &JoinPlan,
    is_further: bool,
    detail: Detail,
    yes: bool,
) -> Result<(), CliError> {
    let mut lines = match detail {
        Detail::Names => Vec::new(),
        Detail::Keys => group::keys(plan.document()),
        // A catalogue is not downloaded before the user has agreed.
        Detail::Everything => {
            group::facts(&context.call().within_store().with_lists(plan.document()))
        }
    };
    lines.extend(group::plain::introduction(plan.document(), &plan.policy));
    if !plan.chosen().has_same_rule(plan.document()) {
        lines.extend(group::agreed_rule(plan.chosen()));
    }
    if plan.has_own_policy {
        lines.push("Your own policy replaces that of the group.".into());
    }
    if is_further {
        lines.push("This adds a further group, which is used only where you name it.".into());
        if plan.document().member(&context.machine.keys().attesters()?).is_some() {
            lines.push(format!("It lists you as a member, but {SECOND_MEMBERSHIP}."));
        }
    }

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

    for line in lines {
        context.tell(line);
    }
    Ok(())
}

pub(super) fn read_document(path: &Path) -> Result<Document, CliError> {
    let parsed = Document::parse(file::read_text(path, GROUP_BYTES_MAX as u64)?.as_bytes());
    parsed.map_err(|error| CliError::from(&error).detail(format!("in `{}`", path.display())))
}
