//! Keeps `troubles.json` equal to the current failures of the node's tasks and of its network.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Mutex, PoisonError},
};

use node::{daemon::Seeded, driver::restart::RESTARTED, net::vitals::Fault, records::Records};
use report::{
    conditions::{Condition, Kind, records},
    output,
};

pub(super) struct Troubles {
    file: Records,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The conditions that each source has reported last.
    by_source: BTreeMap<&'static str, Vec<Condition>>,
    /// `true` after the file could not be written, as on a full disk.
    is_unsaved: bool,
}

impl Troubles {
    /// Discards the troubles of an earlier node.
    pub(super) fn new(home: &Path) -> Self {
        let file = records::troubles(home);
        let is_unsaved = node::cache::remove(&file.0).is_err();
        Self { file, state: Mutex::new(State { is_unsaved, ..State::default() }) }
    }

    /// Replaces the conditions of one source, and returns the texts of the new ones.
    pub(super) fn set(&self, source: &'static str, conditions: Vec<Condition>) -> Vec<String> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let old = state.by_source.insert(source, conditions.clone()).unwrap_or_default();

        if old != conditions || state.is_unsaved {
            let all = state.by_source.values().flatten();
            let texts =
                all.map(|one| (records::id(one.kind, &one.subject), one.text.clone())).collect();
            state.is_unsaved = self.file.change(|saved| *saved = texts).is_err();
        }
        conditions.into_iter().filter(|new| !old.contains(new)).map(|new| new.text).collect()
    }
}

/// Describes an error of libp2p, whose message is `cause`.
pub(super) fn from_fault(fault: Fault, cause: &str) -> Condition {
    let network = |fact, remedy| {
        Condition::new(Kind::Network, format!("{fact}: {cause}"), remedy).about(fact)
    };
    match fault {
        Fault::Panic => {
            network(RESTARTED, "report this fault, and restart the node to clear the warning")
        }
        Fault::Listener => network(
            "the node cannot accept connections",
            "check `network.listen`, and restart the node",
        ),
        Fault::Relay => network(
            "the node has no relay",
            "forward port 4720 to this machine, or ask the relay's owner",
        ),
        Fault::Dial => network(
            "no node of the group can be reached",
            "check the network, or pass the group's current link to `assize join`",
        ),
        Fault::Clock => Condition::new(
            Kind::Clock,
            "the node gets no relay, because this machine's clock is over an hour ahead of the relay's",
            "correct the clock",
        ),
    }
}

/// Describes the distance between the store and the state that it works towards.
pub(super) fn from_upkeep(seeded: &Seeded) -> Vec<Condition> {
    let mut found = Vec::new();
    if seeded.lacks_room {
        let fact = "there is no room for all archives of the group";
        found.push(
            Condition::new(Kind::Archives, fact, "raise `seed.bytes`, or make room on the disk")
                .about("room"),
        );
    }
    if seeded.is_blocked {
        let fact = "the store exceeds its limit, and the node cannot evict while a command uses it";
        found.push(
            Condition::new(Kind::Archives, fact, "end that command, such as `assize watch`")
                .about("blocked"),
        );
    }
    if seeded.unavailable > 0 {
        let fact = format!(
            "users need {} that no peer supplies",
            output::count(seeded.unavailable, "archive")
        );
        found.push(Condition::new(
            Kind::Archives,
            fact,
            "ask the members and the admins to run `assize node start`",
        ));
    }
    if let Some(first) = seeded.overdue.first() {
        let fact = format!(
            "the current set has {} without an accepted build, such as `{}`",
            output::count(seeded.overdue.len(), "package"),
            protocol::plain::escape_line(first)
        );
        let remedy = "run `assize why --builtin NAME`, and ask the members whose votes are missing to run `assize node start`";
        found.push(Condition::new(Kind::Package, fact, remedy));
    }
    found
}
