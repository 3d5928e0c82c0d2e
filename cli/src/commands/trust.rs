//! `assize trust`: manages the roster, which names the attesters whose builds count.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode, sync::Arc};

use node::{judgement::package_name, net::peers::PeersFile};
use protocol::{id::ActionId, key::AttesterKey, name::Name, ticket::Ticket};
use report::{
    exit::{CliError, Code},
    file, output,
    standings::{self, BuilderStanding, Standings},
};
use serde_json::json;
use store::Store;
use trust::{
    date::Day,
    limits::NOTE_BYTES_MAX,
    roster::{Attester, Roster, RosterError, SELF},
    verdict::Outcome,
};

use crate::context::Context;

/// Maximum size of an imported roster, in bytes.
const ROSTER_BYTES_MAX: u64 = 16 << 20;

/// Maximum number of affected actions to list.
const ACTIONS_SHOWN_MAX: usize = 10;

/// Choose whose builds you trust
///
/// You give each builder a name, which nobody else can change. Connecting to a peer does not mean
/// trusting it. The policy (`assize policy`) sets how many trusted builders must agree.
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize trust list", "assize trust list --json"))]
pub(crate) enum TrustCommand {
    /// Trust a builder, under a name of your choice
    #[command(after_help = examples!("assize trust add alice key:rkeohxlubhyzl7ks3mwtzos5olfgocn7dwkbeg7toseadnapn5ois7qm"))]
    Add {
        /// Your name for the builder
        name: Name,
        /// Key from `assize key show`, or ticket from `assize peer invite`
        #[arg(value_name = "KEY|TICKET", value_parser = key_or_ticket)]
        key: AttesterKey,
        /// Group that the builder belongs to; can be repeated
        #[arg(short, long = "group", value_name = "GROUP")]
        groups: Vec<Name>,
        /// Person or company that controls the builder's key, if they control several
        #[arg(long, value_name = "NAME")]
        operator: Option<Name>,
        /// Last day on which the builder counts, as YYYY-MM-DD
        #[arg(long, value_name = "DATE", value_parser = day)]
        until: Option<Day>,
        /// Note for yourself
        #[arg(long, value_name = "TEXT")]
        note: Option<String>,
        /// Replace the entry with this name; its groups and its operator stay unless you set them
        #[arg(long)]
        replace: bool,
    },
    /// List the builders that you trust, and mark those that are wrong or cannot vote
    #[command(after_help = examples!("assize trust list", "assize trust list --json"))]
    List,
    /// Stop trusting a builder, and list the actions that are no longer accepted
    #[command(after_help = examples!("assize trust remove alice"))]
    Remove {
        /// Your name for the builder
        name: Name,
    },
    /// Set the groups of a builder; if none are given, remove it from all groups
    #[command(after_help = examples!("assize trust group alice friends"))]
    Group {
        /// Your name for the builder
        name: Name,
        /// Complete list of the builder's groups
        groups: Vec<Name>,
    },
    /// Print the roster, for others to import
    ///
    /// The notes include the tickets that you have added, so that the builders find each other.
    #[command(after_help = examples!("assize trust export --as office > roster.json"))]
    Export {
        /// Include this machine, under this name
        #[arg(long = "as", value_name = "NAME")]
        own_name: Option<Name>,
    },
    /// Add the builders from a roster printed by `export`
    ///
    /// Fails if a name or a key is already used by a different entry in your roster.
    #[command(after_help = examples!("assize trust import roster.json"))]
    Import {
        /// File to read, or `-` for stdin
        file: PathBuf,
    },
}

pub(super) fn key_or_ticket(text: &str) -> Result<AttesterKey, String> {
    let text = protocol::text::pasted(text);
    if !text.starts_with("peer:") {
        return text.parse().map_err(|error: protocol::key::KeyError| error.to_string());
    }
    let ticket: Ticket =
        text.parse().map_err(|error: protocol::ticket::TicketError| error.to_string())?;
    let key = ticket
        .attester
        .ok_or("the ticket contains no key; ask its owner to run `assize peer invite` again")?;
    // Convert the key to text and parse it again, because a ticket is untrusted input. The key then
    // goes through the same checks as one typed by the user.
    key.to_string().parse().map_err(|error: protocol::key::KeyError| error.to_string())
}

fn day(text: &str) -> Result<Day, String> {
    Day::parse(text).ok_or_else(|| "expected a date such as 2027-01-31".into())
}

impl TrustCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::Add { name, key, groups, operator, until, note, replace } => {
                if !replace
                    && context
                        .machine
                        .roster()
                        .read()?
                        .get(&name)
                        .is_some_and(|known| known.key != key)
                {
                    let what = format!("`{name}` is already in the roster, with another key");
                    return Err(CliError::new(Code::Policy, what)
                        .hint("to replace the key, add `--replace`"));
                }
                let groups = groups.into_iter().collect();
                let until = until.map(Day::end);
                let mut attester = Attester { key, groups, operator, until, note };
                let own = context.machine.keys().attester()?;
                let before = general_rule(context);
                context.call().change_roster(|roster| -> Result<(), CliError> {
                    let known_doubts = node::typed::roster_doubts(roster);
                    if let Some(old) = roster.get(&name).filter(|_| replace).cloned() {
                        roster.remove(&name)?;
                        attester.operator = attester.operator.or(old.operator);
                        if attester.groups.is_empty() {
                            attester.groups = old.groups;
                        }
                    }
                    roster.add(name.clone(), attester)?;
                    if let Some(doubt) = node::typed::new_doubt(roster, &known_doubts) {
                        return Err(CliError::new(Code::Usage, doubt));
                    }
                    Ok(own.map_or(Ok(()), |own| roster.check_own(&own))?)
                })?;
                print(context, |other| *other == name)?;
                print_policy_notes(context, before);
                if context.machine.roster().read()?.len() == 1 {
                    context.recommend_backup();
                }
            }
            Self::List => list(context)?,
            Self::Remove { name } => remove(context, &name)?,
            Self::Group { name, groups } => {
                let groups: BTreeSet<Name> = groups.into_iter().collect();
                change(context, |roster| roster.regroup(&name, groups))?;
                print(context, |other| *other == name)?;
            }
            Self::Export { own_name } => export(context, own_name)?,
            Self::Import { file } => import(context, &file)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn print(context: &Context, wanted: impl Fn(&Name) -> bool) -> Result<(), CliError> {
    print_with(context, wanted, &Standings::new())
}

fn print_with(
    context: &Context,
    wanted: impl Fn(&Name) -> bool,
    standings: &Standings,
) -> Result<(), CliError> {
    let roster = context.call().attesters()?;
    let chosen: Vec<_> = roster.iter().filter(|(name, _)| wanted(name)).collect();
    if context.json {
        let data: Vec<_> = chosen
            .iter()
            .map(|(name, attester)| json!({ "name": name, "attester": attester, "standing": standings.get(*name) }))
            .collect();
        return Ok(output::json("trust", &data)?);
    }
    for (name, attester) in chosen {
        let line = report::policy::attester(name, attester);
        match standings.get(name).and_then(BuilderStanding::doubt) {
            Some(doubt) => {
                let details = line.trim_prefix(name.as_str());
                output::say(&format!("{name}  {}{details}", doubt.paint()))?;
            }
            None => output::say(&line)?,
        }
    }
    Ok(())
}

fn list(context: &Context) -> Result<(), CliError> {
    let call = context.call();
    // The roster must stay readable when the store or the policy is broken.
    let standings = match call.attesters()?.is_empty() {
        true => Standings::new(),
        false => standings::read(&call).unwrap_or_default(),
    };
    print_with(context, |_| true, &standings)
}

/// Prints the notes about the policy, which may have changed with the roster.
fn print_policy_notes(context: &Context, before: Option<String>) {
    let call = context.call();
    for name in call.unknown_watched().unwrap_or_default() {
        context.tell(&format!("note: the setting `watch.attesters` has the unknown name `{name}`"));
    }
    match call.compiled_policy() {
        Ok(policy) => policy.notes().iter().for_each(|note| context.tell(&format!("note: {note}"))),
        Err(error) => {
            context.tell(&format!("warning: {}", output::plain(&CliError::from(error).summary().0)))
        }
    }
    if let Some((old, new)) =
        before.zip(general_rule(context)).filter(|(old, new)| old != new && old != SELF)
    {
        context.tell(&format!("note: the policy now needs {new}, instead of {old}"));
    }
}

fn general_rule(context: &Context) -> Option<String> {
    Some(context.call().compiled_policy().ok()?.package_policies().next()?.rule().to_string())
}

fn change<T>(
    context: &Context,
    change: impl FnOnce(&mut Roster) -> Result<T, RosterError>,
) -> Result<T, CliError> {
    context.call().change_roster(|roster| Ok(change(roster)?))
}

/// Returns the actions whose outputs are accepted, with each name under which they are.
fn accepted(context: &Context, store: &Arc<Store>) -> Result<BTreeSet<(ActionId, Name)>, CliError> {
    let judgement = match context.call().judgement(store, None).map_err(CliError::from) {
        Ok(judgement) => judgement,
        // An invalid policy accepts nothing.
        Err(error) if error.code == Code::Policy => return Ok(BTreeSet::new()),
        Err(error) => return Err(error),
    };
    let mut accepted = BTreeSet::new();
    for action in store.attested_actions()? {
        for package in report::policy::possible_names(&package_name(store, &action)?, &[&judgement])
        {
            if matches!(judgement.verdict(&action, &package)?.outcome, Outcome::Accepted { .. }) {
                accepted.insert((action, package));
            }
        }
    }
    Ok(accepted)
}

/// The note of an entry that ends the votes of a group's member on this machine.
const REMOVED: &str = "removed on this machine";

/// Returns the entry that keeps a member of the group from counting. Only the admins can take a
/// member out of the document, but the user's own roster can end its votes.
fn entry_after_removal(context: &Context, name: &Name) -> Result<Option<Attester>, CliError> {
    let group = context.machine.group()?;
    let Some(member) = group.as_ref().and_then(|group| group.members().get(name)) else {
        return Ok(None);
    };

    // Removing an entry from `trust add --until` has always undone that limit.
    let roster = context.machine.roster().read()?;
    if roster
        .get(name)
        .is_some_and(|own| own.until.is_some() && own.note.as_deref() != Some(REMOVED))
    {
        context.tell(&format!(
            "note: the group's member `{name}` counts again; repeat this command to stop that"
        ));
        return Ok(None);
    }

    context.tell(&format!("note: `{name}` stays a member, but no longer counts here; `assize trust add {name} {} --replace` undoes that", member.key));
    let midnight = node::attest::now() / 86_400 * 86_400;
    Ok(Some(Attester {
        until: Some(midnight),
        note: Some(REMOVED.into()),
        ..Attester::new(member.key)
    }))
}

fn remove(context: &Context, name: &Name) -> Result<(), CliError> {
    let store = context.machine.store()?;
    let remainder = entry_after_removal(context, name)?;
    if let Err(error) = context.call().require_whole_feeds(&store) {
        context.tell(&output::plain(&format!("note: some outputs cannot be judged: {error}")));
    }
    let before = accepted(context, &store)?;
    let rule = general_rule(context);
    change(context, |roster| {
        let removed = roster.remove(name).map(drop);
        remainder.map_or(removed, |entry| roster.add(name.clone(), entry))
    })?;
    let after = accepted(context, &store)?;
    print_policy_notes(context, rule);
    let doubtful = BTreeSet::from_iter(before.difference(&after).map(|(action, _)| action));
    if context.json {
        let doubtful: Vec<_> = doubtful.iter().map(ToString::to_string).collect();
        return Ok(output::json("removed", &json!({ "name": name, "inDoubt": doubtful }))?);
    }

    node::machine::votes::programs::warn_of_commands(&context.call(), None);
    if doubtful.is_empty() {
        context.tell(&format!("removed `{name}`; all accepted outputs are still accepted"));
        return Ok(());
    }
    context.tell(&format!(
        "removed `{name}`; no longer accepted: {}",
        output::count(doubtful.len(), "action")
    ));
    for action in doubtful.iter().take(ACTIONS_SHOWN_MAX) {
        let package = package_name(&store, action)?;
        match package == Name::unknown() {
            true => output::say(&action.to_string())?,
            false => output::say(&format!("{action}  {package}"))?,
        }
    }
    if let Some(more) = doubtful.len().checked_sub(ACTIONS_SHOWN_MAX + 1) {
        context.tell(&format!("and {} more; run `assize why act:…` to see the reason", more + 1));
    }
    Ok(())
}

fn export(context: &Context, own_name: Option<Name>) -> Result<(), CliError> {
    let mut roster = context.machine.roster().read()?;
    match own_name {
        Some(name) => roster.add(name, Attester::new(context.call().find_attester(SELF)?))?,
        None => context.tell("note: to include this machine, add `--as NAME`"),
    }
    // Tickets travel in the notes, because earlier versions refuse a roster with another field.
    let peers = PeersFile::new(context.machine.home()).read()?;
    let mut exported = Roster::default();
    for (name, attester) in roster.iter() {
        let words = attester
            .note
            .iter()
            .cloned()
            .chain(peers.ticket_of(attester.key).map(|ticket| ticket.to_string()));
        let note = words
            .reduce(|note, ticket| format!("{note} {ticket}"))
            .filter(|note| note.len() <= NOTE_BYTES_MAX);
        exported.add(
            name.clone(),
            Attester { note: note.or(attester.note.clone()), ..attester.clone() },
        )?;
    }
    Ok(output::raw(exported.to_json().as_bytes())?)
}

/// Removes a ticket from the end of a note.
fn take_ticket(note: &mut Option<String>) -> Option<Ticket> {
    let mut parts = note.as_ref()?.rsplitn(2, ' ');
    let ticket = parts.next()?.parse().ok()?;
    *note = parts.next().map(Into::into);
    Some(ticket)
}

fn import(context: &Context, path: &std::path::Path) -> Result<(), CliError> {
    let others = Roster::parse(&file::read_text(path, ROSTER_BYTES_MAX)?).map_err(|error| {
        CliError::from(error)
            .detail(format!("in `{}`", path.display()))
            .hint("fix the file, or get a new one from `assize trust export`")
    })?;
    let own = context
        .machine
        .keys()
        .path()
        .exists()
        .then(|| context.call().find_attester(SELF))
        .transpose()?;
    let before = general_rule(context);
    let mut tickets = Vec::new();
    let count = change(context, |roster| {
        let mut added = 0;
        for (name, attester) in others.iter() {
            let mut attester = attester.clone();
            let ticket = take_ticket(&mut attester.note);
            if own == Some(attester.key) {
                context.tell(&format!("skipped `{name}`: here, this machine is called `self`"));
                continue;
            }
            tickets.extend(ticket);
            // An identical entry is not a conflict.
            if roster.get(name) != Some(&attester) {
                roster.add(name.clone(), attester)?;
                added += 1;
            }
        }
        for (name, _) in roster.iter().filter(|(name, _)| others.get(name).is_none()) {
            context.tell(&format!(
                "kept `{name}`, which the file lacks; see `assize trust remove {name}`"
            ));
        }
        Ok(added)
    })?;
    // With `peersOnly`, a peer can read what the public cannot.
    if !tickets.is_empty() && !context.machine.config()?.network.peers_only {
        PeersFile::new(context.machine.home()).change(|peers| {
            tickets.iter().try_for_each(|ticket| peers.add_ticket(ticket).map(drop))
        })?;
        context.tell(&format!(
            "your node will connect to {} in the file",
            output::count(tickets.len(), "node")
        ));
    }
    if context.json {
        return Ok(output::json("import", &json!({ "added": count }))?);
    }
    context.tell(&format!("added {}", output::count(count, "builder")));
    print_policy_notes(context, before);
    Ok(())
}
