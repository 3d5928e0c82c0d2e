//! The dependency graph of derivations.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    derivation::{Derivation, Input, Kind},
    id::DerivationId,
    limits,
    name::Name,
};

/// A set of root derivations and everything that they depend on, directly or indirectly. The graph
/// takes a few words of memory for each derivation and each edge.
#[derive(Debug, Clone)]
pub struct Graph<'d> {
    nodes: Vec<GraphNode<'d>>,
    indices: BTreeMap<DerivationId, usize>,
}

/// A derivation and its neighbours in the graph. The neighbours are indices into [`Graph::nodes`].
#[derive(Debug, Clone)]
pub struct GraphNode<'d> {
    /// The id of the derivation.
    pub id: DerivationId,
    /// The derivation itself.
    pub derivation: &'d Derivation,
    /// `true` if the derivation is a root.
    pub root: bool,
    /// The derivations on which this one depends, without duplicates.
    pub dependencies: Vec<usize>,
    /// The derivations that depend on this one, without duplicates.
    pub dependents: Vec<usize>,
}

/// An error in a set of derivations.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GraphError {
    /// A derivation refers to an unknown derivation.
    #[error("{from} refers to the unknown derivation {to}")]
    Dangling {
        /// The derivation that contains the reference. For an unknown root, this is the root
        /// itself.
        from: DerivationId,
        /// The unknown derivation.
        to: DerivationId,
    },
    /// A derivation refers to an output that another derivation does not have.
    #[error("`{from}` refers to the output `{output}` of `{to}`, which has no such output")]
    NoOutput {
        /// The name of the derivation that contains the reference.
        from: Name,
        /// The name of the other derivation.
        to: Name,
        /// The name of the missing output.
        output: Name,
    },
    /// The graph has more than [`limits::GRAPH_DERIVATIONS_MAX`] derivations.
    #[error("more than {limit} derivations", limit = limits::GRAPH_DERIVATIONS_MAX)]
    TooMany,
    /// Derivations depend on each other in a cycle. This can happen only if a derivation is listed
    /// under an id that is not its hash.
    #[error("`{0}` depends on itself")]
    Cycle(Name),
}

impl<'d> Graph<'d> {
    /// Creates the graph of `roots` and everything that they depend on.
    pub fn new(
        derivations: &'d BTreeMap<DerivationId, Derivation>,
        roots: &BTreeSet<DerivationId>,
    ) -> Result<Self, GraphError> {
        let mut graph = Self::gather(derivations, roots, limits::GRAPH_DERIVATIONS_MAX)?;
        graph.connect()?;
        match graph.cyclic_derivation() {
            Some(name) => Err(GraphError::Cycle(name.clone())),
            None => Ok(graph),
        }
    }

    fn gather(
        derivations: &'d BTreeMap<DerivationId, Derivation>,
        roots: &BTreeSet<DerivationId>,
        limit: usize,
    ) -> Result<Self, GraphError> {
        let mut graph = Self { nodes: Vec::new(), indices: BTreeMap::new() };
        let mut left: Vec<_> = roots.iter().map(|id| (*id, *id)).collect();
        while let Some((from, id)) = left.pop() {
            if graph.indices.contains_key(&id) {
                continue;
            }
            let derivation = derivations.get(&id).ok_or(GraphError::Dangling { from, to: id })?;
            if graph.nodes.len() == limit {
                return Err(GraphError::TooMany);
            }
            graph.indices.insert(id, graph.nodes.len());
            left.extend(derivation.dependencies().into_iter().map(|to| (id, to)));
            let (dependencies, dependents) = (Vec::new(), Vec::new());
            graph.nodes.push(GraphNode {
                id,
                derivation,
                root: roots.contains(&id),
                dependencies,
                dependents,
            });
        }
        Ok(graph)
    }

    fn connect(&mut self) -> Result<(), GraphError> {
        for n in 0..self.nodes.len() {
            let derivation = self.nodes[n].derivation;
            for (to, output) in inputs(derivation) {
                let to = self.nodes[self.indices[to]].derivation;
                if !to.outputs().contains(output) {
                    let (from, to) = (derivation.name().clone(), to.name().clone());
                    return Err(GraphError::NoOutput { from, to, output: output.clone() });
                }
            }
            for dependency in derivation.dependencies() {
                let to = self.indices[&dependency];
                self.nodes[n].dependencies.push(to);
                self.nodes[to].dependents.push(n);
            }
        }
        Ok(())
    }

    /// Returns the name of a derivation that is part of a cycle or depends on one.
    fn cyclic_derivation(&self) -> Option<&Name> {
        let mut left: Vec<usize> = self.nodes.iter().map(|node| node.dependencies.len()).collect();
        let mut ready: Vec<usize> = (0..left.len()).filter(|n| left[*n] == 0).collect();
        while let Some(n) = ready.pop() {
            for dependent in &self.nodes[n].dependents {
                left[*dependent] -= 1;
                if left[*dependent] == 0 {
                    ready.push(*dependent);
                }
            }
        }
        let stuck = left.iter().position(|left| *left > 0)?;
        Some(self.nodes[stuck].derivation.name())
    }

    /// Returns all derivations. Each derivation that is not a root comes after at least one
    /// derivation that depends on it.
    pub fn nodes(&self) -> &[GraphNode<'d>] {
        &self.nodes
    }

    /// Returns the index of a derivation in [`Graph::nodes`].
    pub fn index_of(&self, id: &DerivationId) -> Option<usize> {
        self.indices.get(id).copied()
    }
}

/// Returns those of a derivation's inputs that come from other derivations.
pub fn inputs(derivation: &Derivation) -> impl Iterator<Item = (&DerivationId, &Name)> {
    let inputs = match derivation.kind() {
        Kind::Build(build) => Some(build.inputs.values()),
        Kind::Fetch(_) => None,
    };
    inputs.into_iter().flatten().filter_map(|input| match input {
        Input::Output { derivation, output } => Some((derivation, output)),
        Input::Nar(_) => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{derivation::Fetch, sri::Sri};

    fn fetch(name: &str) -> Derivation {
        let digest = vec![7; 32];
        Derivation::fetch(Fetch {
            name: Name::new(name).unwrap(),
            locations: vec!["https://example.org/a".into()],
            sri: Sri::new(crate::sri::Algorithm::Blake3, digest).unwrap(),
            executable: false,
        })
        .unwrap()
    }

    #[test]
    fn large_graph_is_refused() {
        let derivations: BTreeMap<_, _> = ["a", "b", "c"].map(fetch).map(|d| (d.id(), d)).into();
        let roots = derivations.keys().copied().collect();
        let gathered =
            |limit| Graph::gather(&derivations, &roots, limit).map(|graph| graph.nodes.len());
        assert_eq!(gathered(3), Ok(3));
        assert_eq!(gathered(2), Err(GraphError::TooMany));
    }
}
