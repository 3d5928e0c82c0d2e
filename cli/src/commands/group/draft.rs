//! `assize group draft`: prints the first or the next version of a group.

use std::{path::PathBuf, time::Duration};

use node::{
    admin::{
        Admin,
        drafting::{self, Additions},
    },
    machine::{Changes, Member, Project},
    member::pushing,
    mirror::Address,
    typed,
};
use protocol::{key::AttesterKey, name::Name, ticket::Ticket};
use report::{exit::CliError, output, policy::read_policy};
use serde_json::{Value, json};
use trust::group::Document;

use crate::{
    args::Ignored,
    commands::{push::Push, trust::key_or_ticket},
    context::Context,
};

/// Default time until users take a changed set. The members build the set in the meantime.
const DEFAULT_DELAY: Duration = Duration::from_hours(3 * 24);

/// Print an unsigned document: the next version of your group, or a new group
///
/// A new group has you as its admin, your roster as its members, and the built-in packages. A
/// majority of the members must agree, however many there are.
///
/// The draft is JSON, which you can edit. It expires in a year. Its package set becomes public,
/// unless the group is private.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize group draft club --as alice --packages . --mirror https://example.org > club.group"))]
pub(crate) struct Draft {
    /// Name of the group [default: unchanged]
    pub(super) name: Option<Name>,

    /// Add this machine as a member
    #[arg(long = "as", value_name = "NAME")]
    pub(super) own_name: Option<Name>,

    /// Add members by key, by ticket, or from your roster
    #[arg(long, value_name = "NAME[=KEY|TICKET]", num_args = 1.., value_parser = parse_member)]
    pub(super) member: Vec<Member>,

    /// Person or service that holds the keys of these members
    #[arg(long, value_name = "NAME", requires = "member")]
    operator: Option<Name>,

    /// Add admins; more than half of them must sign each version
    #[arg(long, value_name = "KEY", num_args = 1.., value_parser = key_or_ticket)]
    pub(super) admin: Vec<AttesterKey>,

    /// Add mirrors
    #[arg(long, value_name = "URL", num_args = 1..)]
    pub(super) mirror: Vec<Address>,

    /// Add nodes to which everyone connects: by their ticket, `self` for this machine's, or the URL at
    /// which one serves `--http`
    #[arg(long, value_name = "TICKET|self|URL", num_args = 1.., value_parser = parse_node)]
    pub(super) node: Vec<Node>,

    /// Let only the holders of the link read the group; in a private group, void the earlier links
    #[arg(long)]
    private: bool,

    /// Remove members, admins, mirrors or nodes, or withdraw a package set by its hash
    #[arg(long, value_name = "NAME|KEY|URL|TICKET|SET", num_args = 1..)]
    remove: Vec<String>,

    /// Rule such as `2 of alice,bob,carol`, or JSON file with the fields of the policy to replace
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    /// Time for which votes count after a member's last signature, unless the policy's file sets it
    #[arg(long, value_name = "TIME", value_parser = typed::duration)]
    pub(super) fresh: Option<Duration>,

    /// Package set to build: `builtin`, or a project without the names that begin with a dot
    #[arg(long, value_name = "DIR")]
    pub(super) packages: Option<PathBuf>,

    /// Let the members build only these packages, `.` for all, or `none` [default: unchanged, or all]
    #[arg(long, value_name = "ATTR", num_args = 1..)]
    pub(super) only: Vec<String>,

    /// Let the members build these packages too, such as `crate:just:x86_64-linux`
    #[arg(long, value_name = "ATTR", num_args = 1..)]
    add: Vec<String>,

    /// Move the crates that are listed without a version to their newest ones
    #[arg(long)]
    update_crates: bool,

    /// Time until users take a changed set, in which the members build it [default: 3d]
    #[arg(long, value_name = "TIME", value_parser = typed::duration)]
    delay: Option<Duration>,

    /// Format of the document; with 3, the members sign their results, and users download little more
    /// than the programs, but need a recent Assize [default: unchanged, or 3]
    #[arg(long, value_name = "2|3", value_parser = clap::value_parser!(u8).range(2..=3))]
    format: Option<u8>,

    #[command(flatten)]
    ignored: Ignored,
}

#[derive(Clone, Debug)]
pub(super) enum Node {
    Own,
    Other(Ticket),
    /// The web server of a node, which users read as a mirror.
    Web(Address),
}

fn parse_node(text: &str) -> Result<Node, String> {
    if text == trust::roster::SELF {
        Ok(Node::Own)
    } else if Address::is_meant(text) {
        text.parse().map(Node::Web).map_err(|error| error.to_string())
    } else {
        protocol::text::pasted(text)
            .parse::<Ticket>()
            .map(Node::Other)
            .map_err(|error| error.to_string())
    }
}

impl Node {
    pub(super) fn address(&self) -> Option<Address> {
        match self {
            Self::Web(address) => Some(address.clone()),
            Self::Own | Self::Other(_) => None,
        }
    }

    fn into_ticket(self, context: &Context) -> Result<Option<Ticket>, CliError> {
        let ticket = match self {
            Self::Own => context.call().own_ticket()?,
            Self::Other(ticket) => ticket,
            Self::Web(_) => return Ok(None),
        };

        if !node::net::tickets::has_public_address(&ticket) {
            context.tell(
                "note: the node has no public address, so the link may work only in its local network; \
                 set its `network.external`, or add a server with `--node TICKET`",
            );
        }
        Ok(Some(ticket))
    }
}

pub(super) fn parse_member(text: &str) -> Result<Member, String> {
    let (name, key) =
        text.split_once('=').map_or((text, None), |(name, key)| (name, Some(key.trim())));
    Ok(Member {
        name: Name::new(name).map_err(|error| error.to_string())?,
        key: key.map(key_or_ticket).transpose()?,
        // Only a ticket names a node. Any other text has been checked as a key above.
        node: key.and_then(|text| protocol::text::pasted(text).parse().ok()),
    })
}

/// Brings the new set of a draft to the other admins, who review it before they sign.
fn publish_set(context: &Context) -> Result<(), CliError> {
    let Some(group) = context.machine.group()? else { return Ok(()) };

    if let Some(destination) = pushing::remembered(&context.machine)? {
        match Push::to(destination.clone()).write(context) {
            Ok(_) => {
                context.tell(&output::plain(&format!(
                    "pushed the new package set to `{}`, so that the other admins can review it",
                    destination.display()
                )));
                return Ok(());
            }
            // The draft has been printed and is valid, so the command still succeeds.
            Err(error) => context.tell(&output::plain(&format!(
                "warning: cannot push the new package set: {error}"
            ))),
        }
    }

    if let Some(step) = super::join::publishing_step(context, &group) {
        context
            .tell(&format!("run {step}, so that the other admins can review the new package set"));
    }
    Ok(())
}

impl Draft {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let document = self.document(context)?;
        output::raw(document.to_string().as_bytes())?;

        if drafting::offer_drafted_set(&context.machine, &document)? {
            publish_set(context)?;
        }
        context.tell("save the draft, and let the admins run `assize group sign FILE`");
        Ok(())
    }

    pub(super) fn document(self, context: &Context) -> Result<Document, CliError> {
        let Self { name, own_name, operator, remove, only, delay, .. } = self;
        let mut policy = self.policy.as_deref().map(read_policy).transpose()?;
        if let Some(fresh) = self.fresh
            && let Value::Object(fields) = policy.get_or_insert(json!({}))
        {
            fields.entry("fresh").or_insert(typed::age(fresh));
        }

        let changes = Changes {
            name,
            own_name,
            operator,
            remove,
            only,
            policy,
            delay: delay.unwrap_or(DEFAULT_DELAY),
            members: self.member,
            admins: self.admin,
            mirrors: self.mirror,
            packages: self.packages.map(set_project),
            allowed: self.ignored.allowed(false),
        };

        let served = self.node.iter().filter_map(Node::address).collect();
        let nodes = self.node.into_iter().filter_map(|node| node.into_ticket(context).transpose());
        let is_new = context.machine.group()?.is_none();
        let additions = Additions {
            nodes: nodes.collect::<Result<_, _>>()?,
            is_secret_new: self.private,
            is_delay_new: delay.is_some(),
            has_results: has_results(self.format, is_new),
            served,
            built: self.add,
            updates_crates: self.update_crates,
        };
        Ok(Admin::open(&context.call())?.draft(&changes, &additions)?)
    }
}

/// Returns the project that `--packages` names.
fn set_project(path: PathBuf) -> Project {
    if path.as_os_str() == "builtin" { Project::builtin() } else { Project::at(path) }
}

/// Decides whether the members sign their results. `None` keeps the format of an existing group,
/// whose users may have an older version of Assize.
fn has_results(format: Option<u8>, is_new_group: bool) -> Option<bool> {
    match format {
        Some(format) => Some(format == 3),
        None if is_new_group => Some(true),
        None => None,
    }
}
