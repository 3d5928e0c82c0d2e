//! `assize peer`: manages the list of nodes to connect to.

use std::{collections::BTreeMap, process::ExitCode};

use node::{
    control::NodeClient,
    net::peers::{PeersFile, id_of, split},
};
use protocol::ticket::{Ticket, TicketError};
use qrcode::{EcLevel, QrCode, render::unicode};
use report::{
    exit::{CliError, Code},
    network, output,
};

use crate::{
    args::{parse_address, pasted},
    context::Context,
};

/// Manage the nodes that your node connects to
///
/// Connecting to a node does not mean trusting it. To choose whose builds count, use `assize
/// trust`.
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize peer list", "assize peer list --json"))]
pub(crate) enum PeerCommand {
    /// Print a ticket that lets others connect to your running node
    #[command(after_help = examples!("assize peer invite", "assize peer invite --qr"))]
    Invite {
        /// Also print the ticket as a QR code
        #[arg(long)]
        qr: bool,
    },
    /// Add a node to connect to whenever your node runs
    #[command(after_help = examples!("assize peer add /ip4/192.0.2.1/tcp/4720/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5"))]
    Add {
        /// Ticket from `assize peer invite`, or address that ends with /p2p/ID
        #[arg(value_name = "TICKET|ADDRESS", value_parser = pasted)]
        address: String,
    },
    /// List the nodes to connect to
    #[command(after_help = examples!("assize peer list", "assize peer list --json"))]
    List,
    /// Remove a node from the list
    #[command(after_help = examples!("assize peer remove 12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5"))]
    Remove {
        /// Name from `assize node status`, id from `assize peer list`, ticket or address
        #[arg(value_name = "NODE", value_parser = pasted)]
        id: String,
    },
}

impl PeerCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let file = PeersFile::new(context.machine.home());
        match self {
            Self::Invite { qr } => invite(context, qr)?,
            Self::Add { address } if address.starts_with("peer:") => {
                add_ticket(context, &file, &parse_ticket(&address)?)?;
            }
            Self::Add { address } => {
                let address = parse_address(&address)?;
                let (id, _) = split(&address)?;
                let new = file.change(|peers| peers.add(&address))?;
                context.tell(&match new {
                    true => format!("your node will connect to {id} whenever it runs"),
                    false => format!("{id} is already in the list, with this address"),
                });
            }
            Self::List => list(context, &file)?,
            Self::Remove { id } => remove(context, &file, &id)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Adds all addresses in a ticket to the list.
fn add_ticket(context: &Context, file: &PeersFile, ticket: &Ticket) -> Result<(), CliError> {
    let Some(node) = file.change(|peers| peers.add_ticket(ticket))? else {
        return Err(CliError::new(Code::Failed, "the ticket contains no usable address")
            .hint("run `assize node status` on the other machine, and add one of its addresses"));
    };
    context.tell(&format!("your node will connect to {node} whenever it runs"));
    let roster = context.call().attesters().unwrap_or_default();
    if let Some(key) =
        ticket.attester.filter(|key| roster.iter().all(|(_, attester)| attester.key != *key))
    {
        context
            .tell(&format!("to trust the builds of its owner, run `assize trust add NAME {key}`"));
    }
    Ok(())
}

/// Removes the node with this id, ticket or address, or all nodes of an owner.
fn remove(context: &Context, file: &PeersFile, text: &str) -> Result<(), CliError> {
    let label = network::peer_labels(&context.machine);
    let owner = context.call().find_attester(text).ok().map(|key| key.to_string());
    let node = (text.parse().ok())
        .or_else(|| id_of(&text.parse::<Ticket>().ok()?.node))
        .or_else(|| Some(split(&text.parse().ok()?).ok()?.0));
    let removed = file.change(|list| {
        let mut removed = Vec::new();
        list.peers.retain(|peer, _| {
            let id = peer.to_string();
            let is_meant =
                node == Some(*peer) || owner.is_some() && list.owners.get(&id) == owner.as_ref();
            removed.extend(is_meant.then_some(id));
            !is_meant
        });
        list.owners.retain(|id, _| !removed.contains(id));
        Ok(removed)
    })?;
    if removed.is_empty() {
        return Err(CliError::new(
            Code::NotFound,
            format!("there is no node `{text}` in the list"),
        )
        .hint("run `assize peer list` to list the nodes; a group's own nodes are not among them"));
    }
    removed.iter().for_each(|id| context.tell(&format!("removed {}", label(id))));
    Ok(())
}

fn list(context: &Context, file: &PeersFile) -> Result<(), CliError> {
    let peers = file.read()?.peers;
    if context.json {
        let texts: BTreeMap<_, _> =
            peers.iter().map(|(id, addresses)| (id.to_string(), addresses)).collect();
        return Ok(output::json("peers", &texts)?);
    }
    for (id, addresses) in &peers {
        for address in addresses {
            output::say(&format!("{id}  {}", output::plain(&address.to_string())))?;
        }
    }
    Ok(())
}

/// Prints a ticket for the running node.
fn invite(context: &Context, qr: bool) -> Result<(), CliError> {
    NodeClient::connect(context.machine.home())?;
    let ticket = context.call().own_ticket()?.to_string();
    context.recommend_backup();
    if context.json {
        return Ok(output::json("invite", &serde_json::json!({ "ticket": ticket }))?);
    }
    if qr {
        let code = QrCode::with_error_correction_level(ticket.to_uppercase(), EcLevel::L).map_err(
            |error| {
                CliError::from_error(Code::Failed, &error)
                    .hint("run the command again without `--qr`")
            },
        )?;
        output::print_error(&code.render::<unicode::Dense1x2>().build());
    }
    Ok(output::say(&ticket)?)
}

fn parse_ticket(text: &str) -> Result<Ticket, CliError> {
    text.parse().map_err(|error: TicketError| {
        CliError::from_error(Code::Usage, &error)
            .hint("copy the whole line that `assize peer invite` printed")
    })
}
