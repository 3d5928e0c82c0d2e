//! Resolution (SPEC §16): finds the outputs of a whole derivation graph, using only hashes.
//!
//! ```text
//! derivations, leaves first ─▶ action ─▶ claims ─▶ verdict ─▶ accepted outputs ─▶ next action ─▶ …
//! ```
//!
//! Finding a derivation's outputs requires only its input hashes, so nothing has to be downloaded
//! along the way. Accepted outputs become inputs of the next action. Archives are needed only for
//! the roots, and for the inputs of actions that must be executed on this machine.
//!
//! The outputs of every derivation must be accepted. Agreement on the final derivation alone is not
//! enough, because the voters might disagree about its inputs.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    derivation::{Derivation, Kind},
    graph::{self, Graph, GraphError},
    id::{ActionId, DerivationId, NarHash},
    name::Name,
    output::{Output, Outputs},
};
use serde::Serialize;

use crate::{
    ledger::{ActionClaim, Execution, Voters},
    policy::{PackagePolicy, Policy, PolicySection},
    verdict::{Outcome, Verdict, Vote, judge},
};

/// Access to the claims, executions and archives on this machine.
pub trait OutputLookup {
    /// The error that a failed lookup returns.
    type Error;

    /// Returns the claims in all verified statements about an action, in any order. Claims by
    /// unknown keys may be omitted.
    fn claims(&mut self, action: &ActionId) -> Result<Vec<ActionClaim>, Self::Error>;

    /// Returns this machine's own execution of an action. Downloaded outputs do not count as an
    /// execution.
    fn execution(&mut self, action: &ActionId) -> Result<Option<Execution>, Self::Error>;

    /// Returns `true` if this machine has the archive.
    fn has_archive(&mut self, nar: &NarHash) -> Result<bool, Self::Error>;
}

/// The known outputs of a graph, and the archives that are still missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Resolution {
    /// All derivations that the roots need. Each comes after its inputs.
    pub nodes: Vec<ResolvedNode>,
    /// Archives to download now, with their sizes. These are accepted outputs that are missing on
    /// this machine, and that are either outputs of a root or inputs of an action to execute now.
    pub download: BTreeMap<NarHash, u64>,
    /// Archives to download later, with their sizes. These are accepted outputs that are missing on
    /// this machine, and that are inputs of a blocked derivation. They are not needed if the
    /// outputs of that derivation are accepted in the meantime. No archive is in both maps.
    pub download_later: BTreeMap<NarHash, u64>,
}

/// A derivation in the graph.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedNode {
    /// The id of the derivation.
    pub derivation: DerivationId,
    /// Name of the derivation.
    pub name: Name,
    /// `true` if the derivation is a root.
    pub root: bool,
    /// `true` if the derivation is a fetch, not a build.
    pub fetch: bool,
    /// The derivation's resolution state.
    pub state: NodeState,
}

/// The state of a derivation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum NodeState {
    /// The outputs are known.
    Accepted {
        /// The action.
        action: ActionId,
        /// All outputs.
        outputs: Outputs,
        /// The source of the outputs.
        by: OutputSource,
        /// The verdict on the action. If this machine has executed the action itself, the verdict
        /// can have any outcome.
        verdict: Verdict,
    },
    /// The action is known, but no outputs are accepted. The action must be executed on this
    /// machine, or needs more votes.
    Execute {
        /// The action.
        action: ActionId,
        /// The verdict, which explains why no outputs are accepted.
        verdict: Verdict,
    },
    /// The action is not known yet.
    Blocked {
        /// Inputs whose outputs are not known.
        on: Vec<DerivationId>,
    },
}

/// The source of known outputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum OutputSource {
    /// This machine has executed the action.
    Local,
    /// The policy accepts the outputs.
    Quorum,
}

/// The reason why a graph cannot be resolved.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError<E> {
    /// The graph is invalid.
    #[error(transparent)]
    Graph(#[from] GraphError),
    /// A lookup failed.
    #[error("cannot look up claims, executions or archives")]
    Lookup(#[source] E),
}

/// Finds the outputs of `roots`, and the archives to download.
///
/// Each derivation is visited once. Each action is looked up and judged once for each part of the
/// policy that applies to it. Memory use is linear in the size of the graph. The running time is
/// also linear, up to a logarithmic factor.
///
/// # Errors
///
/// Fails if the graph is invalid, or if a lookup fails. Disputed or unknown outputs are not an
/// error.
pub fn resolve<K: OutputLookup>(
    derivations: &BTreeMap<DerivationId, Derivation>,
    roots: &BTreeSet<DerivationId>,
    lookup: &mut K,
    voters: &Voters,
    policy: &Policy,
) -> Result<Resolution, ResolveError<K::Error>> {
    let graph = Graph::new(derivations, roots)?;
    let mut resolver = Resolver { lookup, voters, policy, judged: BTreeMap::new() };
    let mut states: Vec<Option<NodeState>> = vec![None; graph.nodes().len()];
    let mut missing_inputs: Vec<usize> =
        graph.nodes().iter().map(|node| node.dependencies.len()).collect();
    let mut ready: Vec<usize> =
        (0..missing_inputs.len()).rev().filter(|n| missing_inputs[*n] == 0).collect();
    let mut order = Vec::with_capacity(missing_inputs.len());
    while let Some(n) = ready.pop() {
        states[n] = Some(resolver.state(&graph, &states, n)?);
        order.push(n);
        for dependent in &graph.nodes()[n].dependents {
            missing_inputs[*dependent] -= 1;
            if missing_inputs[*dependent] == 0 {
                ready.push(*dependent);
            }
        }
    }
    let (download, download_later) = downloads(&graph, &states, resolver.lookup)?;
    let node = |n: usize| {
        let graph::GraphNode { id, derivation, root, .. } = graph.nodes()[n];
        let fetch = matches!(derivation.kind(), Kind::Fetch(_));
        Some(ResolvedNode {
            derivation: id,
            name: derivation.name().clone(),
            root,
            fetch,
            state: states[n].take()?,
        })
    };
    let nodes = order.into_iter().filter_map(node).collect();
    Ok(Resolution { nodes, download, download_later })
}

/// The parameters of a resolution, and the derivations that have already been resolved.
struct Resolver<'a, K> {
    lookup: &'a mut K,
    voters: &'a Voters,
    policy: &'a Policy,
    /// The index of the first derivation that was resolved for each action and part of the policy.
    /// Its state is reused for other derivations with the same action and part.
    judged: BTreeMap<(ActionId, PolicySection), usize>,
}

impl<K: OutputLookup> Resolver<'_, K> {
    /// Returns the state of a derivation. All its inputs must have been visited.
    fn state(
        &mut self,
        graph: &Graph<'_>,
        states: &[Option<NodeState>],
        n: usize,
    ) -> Result<NodeState, ResolveError<K::Error>> {
        let graph::GraphNode { derivation, dependencies, .. } = &graph.nodes()[n];
        let outputs_of = |n: usize| states[n].as_ref()?.outputs();
        let resolved = derivation.resolve(|id, name| {
            let outputs = outputs_of(graph.index_of(id)?)?;
            Some(outputs.get(name)?.nar)
        });
        let Ok(resolved) = resolved else {
            let unknown = dependencies.iter().filter(|n| outputs_of(**n).is_none());
            let on = unknown.map(|n| graph.nodes()[*n].id).collect();
            return Ok(NodeState::Blocked { on });
        };
        let action = resolved.id();
        let package_policy = self.policy.for_package(derivation.name());
        let first = *self.judged.entry((action, package_policy.section())).or_insert(n);
        if let Some(state) = &states[first] {
            return Ok(state.clone());
        }
        let names = derivation.outputs();
        let known = outputs(&action, Some(&names), self.lookup, self.voters, &package_policy);
        let (known, verdict) = known.map_err(ResolveError::Lookup)?;
        Ok(match known {
            Some((outputs, by)) => NodeState::Accepted { action, outputs, by, verdict },
            None => NodeState::Execute { action, verdict },
        })
    }
}

/// An action's outputs and their source, or `None` if the outputs are not known.
pub type KnownOutputs = Option<(Outputs, OutputSource)>;

/// Returns an action's outputs if this machine has executed the action, or if the policy accepts
/// the outputs. Also returns the verdict. `names` contains the names of the action's outputs, if
/// they are known.
///
/// # Errors
///
/// Fails if a lookup fails.
pub fn outputs<K: OutputLookup>(
    action: &ActionId,
    names: Option<&BTreeSet<Name>>,
    lookup: &mut K,
    voters: &Voters,
    package_policy: &PackagePolicy<'_>,
) -> Result<(KnownOutputs, Verdict), K::Error> {
    let known_claims = lookup.claims(action)?;
    // Ignore an execution whose output names differ from the action's.
    let has_names = |own: &Execution| names.is_none_or(|names| names.iter().eq(own.outputs.keys()));
    let own = lookup.execution(action)?.filter(has_names);
    let claims = voters.claims(action, names, &known_claims, own.as_ref());
    let mut verdict = judge(&claims, package_policy);
    let own = if package_policy.is_binding() {
        // Outputs that this machine has refuted are not delivered under any rule.
        if verdict.accepted().zip(own).is_some_and(|(accepted, own)| *accepted != own.outputs) {
            verdict.outcome = Outcome::Disputed;
        }
        None
    } else {
        own
    };
    let known = match (own, &verdict.outcome) {
        (Some(own), _) => Some((own.outputs, OutputSource::Local)),
        (None, Outcome::Accepted { outputs }) => Some((outputs.clone(), OutputSource::Quorum)),
        (None, Outcome::Pending | Outcome::Disputed | Outcome::Untrusted) => None,
    };
    Ok((known, verdict))
}

/// The archives to download now, and those to download later.
type Downloads = (BTreeMap<NarHash, u64>, BTreeMap<NarHash, u64>);

fn downloads<K: OutputLookup>(
    graph: &Graph<'_>,
    states: &[Option<NodeState>],
    lookup: &mut K,
) -> Result<Downloads, ResolveError<K::Error>> {
    let (mut now, mut later): (BTreeMap<NarHash, u64>, BTreeMap<NarHash, u64>) = Default::default();
    for (node, state) in graph.nodes().iter().zip(states) {
        let wanted = match state {
            Some(NodeState::Accepted { outputs, .. }) if node.root => {
                now.extend(outputs.values().map(hash_and_size));
                continue;
            }
            Some(NodeState::Execute { .. }) => &mut now,
            Some(NodeState::Blocked { .. }) => &mut later,
            Some(NodeState::Accepted { .. }) | None => continue,
        };
        for (id, output) in graph::inputs(node.derivation) {
            let outputs = graph.index_of(id).and_then(|n| states[n].as_ref()?.outputs());
            wanted.extend(outputs.and_then(|outputs| outputs.get(output)).map(hash_and_size));
        }
    }
    later.retain(|nar, _| !now.contains_key(nar));
    for set in [&mut now, &mut later] {
        let mut present = BTreeSet::new();
        for nar in set.keys() {
            if lookup.has_archive(nar).map_err(ResolveError::Lookup)? {
                present.insert(*nar);
            }
        }
        set.retain(|nar, _| !present.contains(nar));
    }
    Ok((now, later))
}

fn hash_and_size(output: &Output) -> (NarHash, u64) {
    (output.nar, output.size)
}

impl NodeState {
    /// Returns the outputs, or `None` if they are not known.
    pub fn outputs(&self) -> Option<&Outputs> {
        match self {
            Self::Accepted { outputs, .. } => Some(outputs),
            Self::Execute { .. } | Self::Blocked { .. } => None,
        }
    }

    /// Returns the votes for outputs other than the known ones. If no outputs are known, returns
    /// all votes.
    ///
    /// This machine always accepts the outputs of its own executions, no matter what other voters
    /// claim. This method shows which voters disagree.
    pub fn dissent(&self) -> impl Iterator<Item = &Vote> {
        let sides = self.verdict().into_iter().flat_map(|verdict| &verdict.reasoning.sides);
        sides.filter(|side| Some(&side.outputs) != self.outputs()).flat_map(|side| &side.votes)
    }

    /// Returns the verdict, or `None` if the action is not known.
    pub fn verdict(&self) -> Option<&Verdict> {
        match self {
            Self::Accepted { verdict, .. } | Self::Execute { verdict, .. } => Some(verdict),
            Self::Blocked { .. } => None,
        }
    }
}

impl Resolution {
    /// Returns `true` if the outputs of all derivations are known, so that only archives are
    /// missing.
    pub fn is_complete(&self) -> bool {
        self.nodes.iter().all(|node| node.state.outputs().is_some())
    }

    /// Returns the derivations whose actions can be executed now.
    pub fn executable_nodes(&self) -> impl Iterator<Item = &ResolvedNode> {
        self.nodes.iter().filter(|node| matches!(node.state, NodeState::Execute { .. }))
    }

    /// Returns the number of bytes to download now.
    pub fn download_bytes(&self) -> u64 {
        self.download.values().fold(0, |sum, size| sum.saturating_add(*size))
    }
}
