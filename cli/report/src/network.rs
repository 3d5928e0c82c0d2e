//! Describes peers, and writes the log of a node.

use std::collections::BTreeSet;

use node::{
    Machine,
    attest::read_access::ReadAccess,
    driver::{NodeEvent, Reachable},
    net::tickets,
};

use crate::{exit::CliError, log_file::LogFile, output};

/// The log of a node.
pub struct Log {
    pub json: bool,
    /// Log only warnings and equivocations.
    pub quiet: bool,
    /// The log file. Without one, the log goes to stderr.
    pub file: Option<LogFile>,
}

impl Log {
    /// Writes an event to the log.
    pub fn write_event(&mut self, event: &NodeEvent) {
        if self.json {
            return self.write_line(&output::envelope("node", event).to_string());
        }
        let line = match event {
            NodeEvent::Listening { address } => format!("listening on {address}"),
            NodeEvent::Reachable { reachable } => {
                format!("reachable: {}", self::reachable(reachable))
            }
            NodeEvent::Fetched { nar } => format!("downloaded {nar}"),
            NodeEvent::NotFetched { nar, reason } => format!("cannot download {nar}: {reason:?}"),
            NodeEvent::Connected { node, address } => format!("connected to {node} at {address}"),
            NodeEvent::Disconnected { node } => format!("disconnected from {node}"),
            NodeEvent::Banned { node, reason } => {
                format!("temporarily banned {node}: {reason:?}")
            }
            NodeEvent::Equivocation { attester } => {
                format!("{attester} signed two contradicting statements")
            }
            NodeEvent::Warning { message } => format!("warning: {message}"),
        };
        if !self.quiet
            || matches!(event, NodeEvent::Warning { .. } | NodeEvent::Equivocation { .. })
        {
            self.write_line(&output::plain(&line));
        }
    }

    pub fn write_line(&mut self, line: &str) {
        match &mut self.file {
            Some(file) => {
                let time = output::time(node::attest::now());
                file.write(&match line.strip_prefix('{').filter(|_| self.json) {
                    Some(fields) => format!("{{\"time\":\"{time}\",{fields}"),
                    None => format!("{time} {line}"),
                });
            }
            None => output::print_error(line),
        }
    }
}

/// Returns a human-readable description of how other nodes can reach this one.
pub fn reachable(reachable: &Reachable) -> String {
    let list = |addresses: &BTreeSet<_>| {
        let texts: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        output::plain(&texts.join(", "))
    };
    match reachable {
        Reachable::Unknown => "not tested yet".into(),
        Reachable::Yes { at } => format!("at {}", list(at)),
        Reachable::Relayed { at } => format!("through a relay, at {}", list(at)),
        Reachable::No { tried } => format!("no; peers tried {}", list(tried)),
    }
}

/// Returns a function that formats a peer id. If the key from the peer's ticket is in the
/// roster, the attester's name is included.
pub fn peer_labels(machine: &Machine) -> impl Fn(&str) -> String + use<> {
    // If a file is invalid, just omit the names. The node reports the error.
    let owners = tickets::owners(machine.home()).unwrap_or_default();
    let roster = machine.default_call().attesters().unwrap_or_default();
    move |id| match owners.get(id).and_then(|key| roster.name_of(&key.parse().ok()?)) {
        Some(name) => format!("{name} ({id})"),
        None => id.to_owned(),
    }
}

/// Replaces a node's id at the start of a sentence by words such as `ann's node`.
#[doc(hidden)]
pub fn with_owner(machine: &Machine, sentence: &str) -> String {
    let Some((id, rest)) = sentence.split_once(' ') else { return sentence.into() };
    match peer_labels(machine)(id).split_once(' ') {
        Some((owner, _)) => format!("{owner}'s node {rest}"),
        None => sentence.into(),
    }
}

/// Returns a human-readable summary of what this store exposes to other nodes.
pub fn shared(machine: &Machine) -> Result<String, CliError> {
    let count = store::count_shared_actions(machine.home()).map_err(store::LookupError::from)?;
    let directories = machine.config()?.share;
    let names: Vec<_> = directories.iter().map(|dir| dir.display().to_string()).collect();
    let later = match names.is_empty() {
        true => String::new(),
        false => format!(", new builds in {}", names.join(", ")),
    };
    let count = output::count(count, "shared build");
    let readers = match ReadAccess::read(machine.home()) {
        ReadAccess::Everyone => "",
        ReadAccess::Group(_) | ReadAccess::Nobody => ", only within the private group",
    };
    Ok(format!("{count}{later}, and downloads from other nodes{readers}; all else is private"))
}

pub const NOT_SENT: &str =
    "not yet sent to others; run `assize push DESTINATION` or `assize node start`";

/// Lists the first paths that a shared source leaves out.
pub fn omitted(paths: &[protocol::glob::Glob]) -> String {
    let shown = Vec::from_iter(
        paths.iter().take(10).map(|glob| protocol::plain::escape_line(glob.as_str())),
    );
    let more = if paths.len() > shown.len() { " and more" } else { "" };
    format!("left out what Git ignores: {}{more}; `--share-ignored` includes it", shown.join(", "))
}

/// Returns the warning about peers that do not answer.
pub fn unreachable(peers: &[String]) -> String {
    let (shown, more) = peers.split_at(peers.len().min(5));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    format!("cannot reach {}{more}, so votes may be missing", shown.join(", "))
}
