//! Scenarios, which are TOML files. Each one describes nodes, liars and faults, and states the
//! claim that it demonstrates.
//!
//! The parser is strict, so unknown keys and nonsensical values are errors. All numbers are
//! integers. Times are in seconds unless the field's name or documentation says otherwise.
//! Shares are in thousandths.

use std::collections::BTreeSet;

use protocol::name::Name;
use serde::Deserialize;
use trust::limits;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Scenario {
    /// The claim that the scenario demonstrates, in one sentence.
    pub claim: String,
    /// Number of nodes that are not hostile. Builders run on the lowest-numbered nodes, one per
    /// node.
    pub nodes: usize,
    /// Number of random peers that each node dials. Each node also dials the node with the next
    /// index, so that all nodes form a ring.
    pub links: usize,
    /// Number of nodes that execute attested and requested actions, and sign the results. These
    /// nodes are numbered after the builders, and are also in the roster.
    #[serde(default)]
    pub rebuilders: usize,
    /// Number of votes that each action should have. Once an action has this many votes, rebuilders
    /// execute it only if it is disputed or requested.
    #[serde(default = "three")]
    pub votes: usize,
    /// Minimum and maximum time that a rebuilder needs to execute one action.
    #[serde(default = "seconds")]
    pub execution: [u64; 2],
    /// Duration of the fault phase, during which builders work and faults occur.
    pub trouble: u64,
    /// Duration of the recovery phase, during which no further faults occur. Expectations are
    /// checked when it ends.
    pub calm: u64,
    /// Number of actions that are built.
    pub actions: usize,
    /// `true` if nodes download the archives that they accept.
    #[serde(default)]
    pub fetch: bool,
    /// The behaviour of the network, the clocks and the disks.
    #[serde(default)]
    pub network: Network,
    /// The policy of every node.
    pub policy: Policy,
    /// The builders. Together with the rebuilders, they form the roster of every node.
    #[serde(default)]
    pub builder: Vec<BuilderGroup>,
    /// Nodes that violate the protocol.
    #[serde(default)]
    pub hostile: Vec<HostileGroup>,
    /// The faults that occur during the fault phase.
    #[serde(default)]
    pub fault: Vec<Fault>,
    /// The expected result.
    #[serde(default)]
    pub expect: Expect,
}

/// The behaviour of messages, clocks and disks.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Network {
    /// Minimum and maximum delay of a message, in milliseconds. One message in a hundred takes ten
    /// times as long.
    pub latency: [u64; 2],
    /// Share of messages that are lost, in thousandths.
    pub loss: u64,
    /// Minimum and maximum duration of a disk operation, in milliseconds.
    pub disk: [u64; 2],
    /// Maximum clock drift, in thousandths.
    pub drift: u64,
    /// Number of bytes that a node can send per millisecond.
    pub upload: u64,
}

impl Default for Network {
    fn default() -> Self {
        Self { latency: [5, 150], loss: 0, disk: [1, 20], drift: 0, upload: 4 << 10 }
    }
}

/// The conditions under which a node accepts outputs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Policy {
    /// Minimum number of builders that must agree.
    pub at_least: usize,
    /// Attributes in which the agreeing builders must differ.
    #[serde(default)]
    pub distinct: Vec<Attribute>,
    /// The effect of dissent.
    #[serde(default)]
    pub dissent: Dissent,
    /// The requirement for execution proofs.
    #[serde(default)]
    pub execution_proof: ProofRule,
    /// Has no effect, and no file can set it.
    #[serde(skip)]
    pub reveal: Option<u64>,
}

/// An attribute in which voters can differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Attribute {
    Operator,
    /// The CPU architecture.
    Arch,
}

/// The `dissent` setting of a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Dissent {
    /// If there is dissent about an action, its outputs are not accepted.
    Hold,
    /// Dissent is reported, but has no other effect.
    #[default]
    Alarm,
}

/// The `executionProof` setting of a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProofRule {
    /// Votes count with or without a proof.
    #[default]
    Any,
    /// A vote counts only if it has a proof.
    Present,
    /// A vote counts only if the node has verified its proof.
    Verified,
}

/// A group of builders of the same kind.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct BuilderGroup {
    pub count: usize,
    /// The behaviour of the builders.
    #[serde(rename = "as")]
    pub kind: BuilderKind,
    /// The operator of all builders in the group. By default, each builder has its own operator.
    pub operator: Option<String>,
    #[serde(default = "x86_64")]
    pub arch: String,
}

pub(crate) fn x86_64() -> String {
    "x86_64".into()
}

/// The default value of `votes`, which is the same as in `assize watch`.
fn three() -> usize {
    3
}

fn seconds() -> [u64; 2] {
    [1, 10]
}

/// The behaviour of a builder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BuilderKind {
    /// Executes actions, and attests the results.
    Honest,
    /// Attests the same wrong outputs as all other colluding builders.
    Collude,
    /// Signs two contradictory statements for each entry in its feed, and sends each one to half of
    /// its peers.
    Equivocate,
    /// Copies other builders' attestations as soon as they arrive. The copies carry no execution
    /// proof.
    Copy,
    /// Copies attestations, and adds a made-up execution proof.
    CopyWithProof,
    /// Uses an engine that produces a wrong result for one action. All builders of this kind use
    /// the same engine.
    Miscompile,
    /// Loses its disk halfway through the fault phase, but continues to use its key.
    Restored,
    /// Behaves honestly, and switches to a new key halfway through the fault phase.
    Succeed,
    /// Behaves honestly until its key is stolen, halfway through the fault phase. The thief attests
    /// the same wrong outputs as colluding builders. Near the end of the phase, the owner and the
    /// thief both revoke the key. The owner's revocation covers everything since the theft. The
    /// thief's revocation covers only later statements, so it has no effect.
    Stolen,
    /// Executes nothing. Once a minute, requests rebuilds of all actions that it has not accepted.
    Request,
    /// Executes the actions of other builders. See [`Scenario::rebuilders`].
    #[serde(skip)]
    Rebuild,
}

impl BuilderKind {
    /// Returns `true` if builders of this kind copy attestations instead of executing actions.
    pub(crate) fn copies(self) -> bool {
        matches!(self, Self::Copy | Self::CopyWithProof)
    }

    /// Returns `true` if builders of this kind follow the protocol.
    pub(crate) fn is_honest(self) -> bool {
        match self {
            Self::Honest | Self::Request | Self::Rebuild | Self::Succeed => true,
            Self::Collude
            | Self::Equivocate
            | Self::Copy
            | Self::CopyWithProof
            | Self::Miscompile
            | Self::Restored
            | Self::Stolen => false,
        }
    }
}

/// A group of hostile nodes of the same kind.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct HostileGroup {
    pub count: usize,
    /// The behaviour of the nodes.
    #[serde(rename = "as")]
    pub kind: HostileKind,
    /// Number of unknown keys that each node uses. It must be set for sybils, and only for them.
    #[serde(default)]
    pub keys: usize,
}

/// The behaviour of a hostile node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostileKind {
    /// Accepts all data, but claims to have none.
    Withhold,
    /// Announces wrong heads, and sends wrong responses and corrupted archives.
    Poison,
    /// Sends forged and invalid gossip, and floods its peers with requests.
    Spam,
    /// Publishes rebuild requests for thousands of actions that do not exist. The requests are
    /// signed with many unknown keys.
    FloodRequests,
    /// Signs statements with many unknown keys. All of these keys attest the same wrong outputs.
    Sybil,
    /// Replays old gossip, and announces outdated heads.
    Replay,
    /// Downloads from other nodes, but always claims to be busy when it receives a request.
    FreeRide,
    /// Responds only to requests for heads, and announces more entries than each feed has.
    Silent,
    /// Behaves like [`HostileKind::Withhold`], and also connects to the node that
    /// [`Fault::Eclipse`] isolates.
    Eclipse,
}

/// A fault that occurs a given number of times, at random moments during the fault phase.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", tag = "kind")]
pub enum Fault {
    /// The network splits into two halves.
    Partition {
        times: usize,
        /// Minimum and maximum duration.
        seconds: [u64; 2],
    },
    /// Nodes are cut off one after another, and reconnected in a different order.
    Swizzle {
        times: usize,
        /// Number of nodes that are cut off.
        nodes: usize,
    },
    /// A node is killed, and restarts with its disk intact.
    Crash {
        times: usize,
        /// Minimum and maximum time until the restart.
        seconds: [u64; 2],
    },
    /// A node without a builder is killed, and restarts with an empty disk.
    LoseDisk {
        times: usize,
        /// Minimum and maximum time until the restart.
        seconds: [u64; 2],
    },
    /// A node without a builder starts at a random time instead of at the beginning.
    Arrive {
        /// Number of nodes.
        times: usize,
    },
    /// A node without a builder leaves permanently. Nodes that had chosen it as a peer pick a
    /// replacement.
    Leave {
        /// Number of nodes.
        times: usize,
    },
    /// A disk becomes slow: every operation takes two seconds longer.
    SlowDisk {
        times: usize,
        /// Minimum and maximum duration.
        seconds: [u64; 2],
    },
    /// A statement or an archive on a disk is corrupted. The node notices the corruption when it
    /// reads the data.
    Rot { times: usize },
    /// One node has only hostile peers ([`HostileKind::Eclipse`]). The victim is the last node that
    /// is not hostile.
    Eclipse,
}

/// The expected result of a scenario.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Expect {
    /// The number of actions whose outputs every node must have accepted at the end.
    pub accepted: Accepted,
    /// The extent to which nodes are expected to accept wrong outputs. Unless this is `never`, at
    /// least one node must do so.
    pub fooled: Fooled,
    /// `true` if every node must have downloaded all archives that it accepted.
    pub fetched: bool,
    /// Number of builders that have equivocated. Every node must have a proof against each of them.
    pub equivocators: usize,
    /// Maximum share of copied votes that may count, in thousandths, across all nodes.
    pub copies: Option<u64>,
}

impl Default for Expect {
    fn default() -> Self {
        Self {
            accepted: Accepted::All,
            fooled: Fooled::Never,
            fetched: false,
            equivocators: 0,
            copies: None,
        }
    }
}

/// The extent to which nodes accept wrong outputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fooled {
    /// No node ever accepts wrong outputs.
    Never,
    /// Some nodes accept wrong outputs for a time, but none does so at the end.
    Meanwhile,
    /// Some nodes still accept wrong outputs at the end.
    Finally,
}

/// The expected number of actions whose outputs are accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Accepted {
    All,
    /// Any number of actions.
    Some,
    None,
}

/// An error in a scenario file.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// The file is not valid TOML, or has unknown or missing keys.
    #[error("invalid scenario")]
    Read(#[source] Box<toml::de::Error>),
    /// The settings contradict each other.
    #[error("{0}")]
    Invalid(#[from] Contradiction),
}

/// A contradiction between the settings of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Contradiction {
    /// There are not enough nodes.
    #[error(
        "{nodes} nodes are too few: at least 3 are required, and one for each of {builders} builders and {rebuilders} rebuilders"
    )]
    Nodes { nodes: usize, builders: usize, rebuilders: usize },
    /// The threshold is 0, or is greater than the number of voters.
    #[error("invalid threshold: {at_least} of {attesters} builders and rebuilders")]
    Threshold {
        /// The threshold in the policy.
        at_least: usize,
        /// Number of builders and rebuilders.
        attesters: usize,
    },
    /// There are more builders and rebuilders than a roster can contain.
    #[error("{attesters} builders and rebuilders exceed the limit of {limit} attesters", limit = limits::ATTESTERS_MAX)]
    Roster {
        /// Number of builders and rebuilders.
        attesters: usize,
    },
    /// The policy requires more distinct operators than exist.
    #[error("the policy requires {at_least} different operators, but there are only {operators}")]
    Operators {
        /// The threshold in the policy.
        at_least: usize,
        operators: usize,
    },
    /// An operator or an architecture is not a valid name (SPEC §5.1).
    #[error("invalid operator or architecture in builder group {place}")]
    Name {
        /// The one-based number of the group.
        place: usize,
    },
    /// `keys` is missing for a sybil, or is set for a hostile node that is not a sybil.
    #[error("`keys` must be set for hostile nodes with `as = \"sybil\"`, and only for these")]
    Keys,
    /// The end of a range is less than its start.
    #[error("invalid range from {from} to {to}")]
    Range { from: u64, to: u64 },
    /// A share is 1000 thousandths or more.
    #[error("a share must be below 1000 thousandths, not {share}")]
    Share { share: u64 },
    /// A value that must be positive is 0.
    #[error("`{field}` must not be 0")]
    Zero { field: &'static str },
    /// A fault would cut off more nodes than the network has.
    #[error("cannot cut off {wanted} of {nodes} nodes")]
    Swizzle {
        /// Number of nodes to cut off.
        wanted: usize,
        /// Total number of nodes.
        nodes: usize,
    },
    /// The number of nodes that arrive or leave is greater than the number of nodes without a
    /// builder.
    #[error("{wanted} nodes cannot arrive or leave: only {readers} nodes have no builder")]
    Readers {
        /// Number of nodes that arrive or leave.
        wanted: usize,
        /// Number of nodes without a builder.
        readers: usize,
    },
    /// The scenario has an eclipse but no hostile nodes to carry it out, or vice versa.
    #[error("the fault `eclipse` and hostile nodes with `as = \"eclipse\"` require each other")]
    Eclipse,
}

impl Scenario {
    /// Parses and checks a scenario.
    pub fn parse(text: &str) -> Result<Self, ScenarioError> {
        let scenario: Self =
            toml::from_str(text).map_err(|error| ScenarioError::Read(Box::new(error)))?;
        scenario.check()?;
        Ok(scenario)
    }

    /// Returns the number of builders.
    pub fn builders(&self) -> usize {
        self.builder.iter().map(|builders| builders.count).sum()
    }

    /// Returns the number of nodes with a key in the roster. The builders come first, followed by
    /// the rebuilders.
    pub fn attesters(&self) -> usize {
        self.builders() + self.rebuilders
    }

    /// Returns the total number of nodes. The hostile ones come last.
    pub fn all_nodes(&self) -> usize {
        self.nodes + self.hostile.iter().map(|hostiles| hostiles.count).sum::<usize>()
    }

    /// Returns the group to which a hostile node belongs, or `None` if the node is not hostile.
    pub(crate) fn group_of(&self, node: usize) -> Option<&HostileGroup> {
        let each =
            self.hostile.iter().flat_map(|hostiles| std::iter::repeat_n(hostiles, hostiles.count));
        each.into_iter().nth(node.checked_sub(self.nodes)?)
    }

    fn check(&self) -> Result<(), Contradiction> {
        let (nodes, builders, rebuilders) = (self.nodes, self.builders(), self.rebuilders);
        if nodes < 3 || builders + rebuilders > nodes {
            return Err(Contradiction::Nodes { nodes, builders, rebuilders });
        }
        let at_least = self.policy.at_least;
        let attesters = self.attesters();
        if at_least == 0 || at_least > attesters {
            return Err(Contradiction::Threshold { at_least, attesters });
        }
        if attesters > limits::ATTESTERS_MAX {
            return Err(Contradiction::Roster { attesters });
        }
        let is_name = |text: &String| Name::new(text.as_str()).is_ok();
        let has_valid_names = |builders: &BuilderGroup| {
            is_name(&builders.arch) && builders.operator.as_ref().is_none_or(is_name)
        };
        if let Some(place) = self.builder.iter().position(|builders| !has_valid_names(builders)) {
            return Err(Contradiction::Name { place: place + 1 });
        }
        let independent = self.builder.iter().filter(|builders| builders.operator.is_none());
        let shared: BTreeSet<_> =
            self.builder.iter().filter_map(|builders| builders.operator.as_ref()).collect();
        let operators =
            shared.len() + independent.map(|builders| builders.count).sum::<usize>() + rebuilders;
        if self.policy.distinct.contains(&Attribute::Operator) && operators < at_least {
            return Err(Contradiction::Operators { at_least, operators });
        }
        let is_sybil = |hostiles: &HostileGroup| hostiles.kind == HostileKind::Sybil;
        if self.hostile.iter().any(|hostiles| is_sybil(hostiles) != (hostiles.keys > 0)) {
            return Err(Contradiction::Keys);
        }
        for share in [self.network.loss, self.network.drift, self.expect.copies.unwrap_or(0)] {
            if share >= 1000 {
                return Err(Contradiction::Share { share });
            }
        }
        let zeros = [
            ("trouble", self.trouble),
            ("actions", self.actions as u64),
            ("upload", self.network.upload),
        ];
        if let Some((field, _)) = zeros.into_iter().find(|(_, value)| *value == 0) {
            return Err(Contradiction::Zero { field });
        }
        check_range(self.network.latency)?;
        check_range(self.network.disk)?;
        check_range(self.execution)?;
        self.fault.iter().try_for_each(|fault| self.check_fault(fault))?;
        let hostile = self.hostile.iter().any(|hostiles| hostiles.kind == HostileKind::Eclipse);
        if hostile != self.fault.contains(&Fault::Eclipse) {
            return Err(Contradiction::Eclipse);
        }
        Ok(())
    }

    fn check_fault(&self, fault: &Fault) -> Result<(), Contradiction> {
        let readers = self.nodes - self.attesters();
        match fault {
            Fault::Partition { seconds, .. }
            | Fault::Crash { seconds, .. }
            | Fault::LoseDisk { seconds, .. }
            | Fault::SlowDisk { seconds, .. } => check_range(*seconds),
            Fault::Swizzle { nodes: wanted, .. } if *wanted > self.nodes => {
                Err(Contradiction::Swizzle { wanted: *wanted, nodes: self.nodes })
            }
            Fault::Arrive { times } | Fault::Leave { times } if *times > readers => {
                Err(Contradiction::Readers { wanted: *times, readers })
            }
            Fault::Swizzle { .. }
            | Fault::Arrive { .. }
            | Fault::Leave { .. }
            | Fault::Rot { .. }
            | Fault::Eclipse => Ok(()),
        }
    }
}

fn check_range([from, to]: [u64; 2]) -> Result<(), Contradiction> {
    if from > to { Err(Contradiction::Range { from, to }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: &str = "
        claim = 'It goes well'
        nodes = 4
        links = 1
        trouble = 10
        calm = 10
        actions = 2
        policy.atLeast = 2
        [[builder]]
        count = 3
        as = 'honest'
    ";

    #[test]
    fn invalid_scenarios_are_refused() {
        let small = Scenario::parse(SMALL).unwrap();
        assert_eq!(
            (small.builders(), small.all_nodes(), small.network),
            (3, 4, Network::default())
        );
        let error_message = |from: &str, to: &str| {
            let error = Scenario::parse(&SMALL.replace(from, to)).unwrap_err();
            std::error::Error::source(&error).map_or(error.to_string(), ToString::to_string)
        };
        for (from, to, expected) in [
            ("nodes = 4", "nodes = 4\nmany = 5", "unknown field `many`"),
            ("links = 1", "", "missing field `links`"),
            ("links = 1", "links = -1", "-1"),
            ("'honest'", "'good'", "unknown variant `good`"),
            (
                "nodes = 4",
                "nodes = 2",
                "2 nodes are too few: at least 3 are required, and one for each of 3",
            ),
            ("nodes = 4", "nodes = 4\nrebuilders = 2", "3 builders and 2 rebuilders"),
            ("atLeast = 2", "atLeast = 4", "4 of 3 builders and rebuilders"),
            ("atLeast = 2", "atLeast = 0", "0 of 3 builders and rebuilders"),
            ("actions = 2", "actions = 2\nexecution = [2, 1]", "from 2 to 1"),
            ("as = 'honest'", "as = 'honest'\narch = 'not a name'", "builder group 1"),
            ("count = 3", "count = 3\noperator = 'a/b'", "builder group 1"),
            (
                "[[builder]]",
                "policy.distinct = ['operator']\n[[builder]]\noperator = 'acme'",
                "2 different operators, but there are only 1",
            ),
            (
                "[[builder]]",
                "[[hostile]]\ncount = 1\nas = 'spam'\nkeys = 2\n[[builder]]",
                "`keys` must be set",
            ),
            (
                "[[builder]]",
                "[[hostile]]\ncount = 1\nas = 'sybil'\n[[builder]]",
                "`keys` must be set",
            ),
            ("trouble = 10", "trouble = 0", "`trouble` must not be 0"),
            ("policy", "network.latency = [2, 1]\npolicy", "from 2 to 1"),
            ("policy", "network.loss = 1000\npolicy", "must be below 1000 thousandths, not 1000"),
            (
                "[[builder]]",
                "[[fault]]\nkind = 'rot'\ntimes = 1\nnodes = 2\n[[builder]]",
                "unknown field `nodes`",
            ),
            (
                "[[builder]]",
                "[[fault]]\nkind = 'swizzle'\ntimes = 1\nnodes = 5\n[[builder]]",
                "cannot cut off 5 of 4 nodes",
            ),
            (
                "[[builder]]",
                "[[fault]]\nkind = 'leave'\ntimes = 2\n[[builder]]",
                "2 nodes cannot arrive or leave",
            ),
            ("[[builder]]", "[[fault]]\nkind = 'eclipse'\n[[builder]]", "require each other"),
            (
                "[[builder]]",
                "[[hostile]]\ncount = 1\nas = 'eclipse'\n[[builder]]",
                "require each other",
            ),
        ] {
            assert!(error_message(from, to).contains(expected), "{}", error_message(from, to));
        }
    }
}
