//! Provenance (SPEC §16.1): the actions that produced an action's inputs, all the way back to the
//! sources.
//!
//! ```text
//! root ── inputs ──▶ their producers ── inputs ──▶ … ──▶ sources and fetched files
//! ```
//!
//! An action identifies its inputs by hash, but does not say which actions produced them. The
//! caller collects candidates, which may come from false statements. This module finds the
//! candidates that can be traced back to sources.
//!
//! An archive has an *origin* if an action produces it, and each of that action's inputs either is
//! a source or has an origin. A cycle of actions that only produce each other's inputs therefore
//! establishes no origin, however long the cycle is.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    action::Action,
    id::{ActionId, NarHash},
    name::Name,
    sri::Sri,
};
use serde::Serialize;

/// An action that may have produced an archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Producer {
    /// The inputs by name.
    inputs: BTreeMap<Name, NarHash>,
    /// The names of the inputs that are sources.
    sources: BTreeSet<Name>,
    /// The hash of the fetched file, if the action is a fetch.
    file: Option<Sri>,
    outputs: BTreeSet<NarHash>,
    executed: bool,
}

/// A source, or a fetched file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// The names under which actions use this source.
    pub names: BTreeSet<Name>,
    /// The actions that use this source as an input.
    pub used_by: BTreeSet<ActionId>,
}

/// An action, and the candidate producers of its inputs.
#[derive(Debug, Clone)]
pub struct Provenance {
    root: ActionId,
    producers: BTreeMap<ActionId, Producer>,
}

impl Producer {
    /// Describes an action that produced `outputs`.
    ///
    /// `executed` indicates that this machine produced these outputs itself. Such an action is
    /// preferred over others with the same output.
    pub fn new(
        action: &Action,
        outputs: impl IntoIterator<Item = NarHash>,
        executed: bool,
    ) -> Self {
        let (inputs, sources, file) = match action {
            Action::Build(build) => (build.inputs.clone(), build.sources.clone(), None),
            Action::Fetch(fetch) => (BTreeMap::new(), BTreeSet::new(), Some(fetch.sri.clone())),
        };
        Self { inputs, sources, file, outputs: outputs.into_iter().collect(), executed }
    }

    /// Returns the archives that the action produced.
    pub fn outputs(&self) -> &BTreeSet<NarHash> {
        &self.outputs
    }

    /// Returns `true` if this machine has executed the action.
    pub fn executed(&self) -> bool {
        self.executed
    }

    /// Returns the inputs that other actions produced.
    fn built_inputs(&self) -> BTreeSet<NarHash> {
        let built = self.inputs.iter().filter(|(name, _)| !self.sources.contains(*name));
        built.map(|(_, nar)| *nar).collect()
    }
}

/// For each archive with an origin, the action that produced it.
type Origins = BTreeMap<NarHash, ActionId>;

impl Provenance {
    /// Creates the provenance of an action for which no producers are known yet.
    pub fn new(root: ActionId, action: &Action) -> Self {
        Self { root, producers: BTreeMap::from([(root, Producer::new(action, [], false))]) }
    }

    /// Adds an action, or replaces what is known about it.
    pub fn insert(&mut self, action: ActionId, producer: Producer) {
        self.producers.insert(action, producer);
    }

    /// Replaces an action's outputs with those that this machine produced. `outputs` is empty if
    /// the action could not be executed.
    pub fn set_executed(&mut self, action: &ActionId, outputs: BTreeSet<NarHash>) {
        if let Some(producer) = self.producers.get_mut(action) {
            producer.outputs = outputs;
            producer.executed = true;
        }
    }

    /// Returns the action that this provenance describes.
    pub fn root(&self) -> &ActionId {
        &self.root
    }

    /// Returns a previously added action.
    pub fn get(&self, action: &ActionId) -> Option<&Producer> {
        self.producers.get(action)
    }

    /// Returns the total number of actions and inputs, which is limited by
    /// [`crate::limits::PROVENANCE_SIZE_MAX`].
    pub fn size(&self) -> usize {
        self.producers.values().map(|producer| 1 + producer.inputs.len()).sum()
    }

    /// Returns the root and all actions that it was built from. Each action comes after
    /// those that produced its inputs.
    ///
    /// # Errors
    ///
    /// If an input of the root has no origin, returns all archives for which finding an origin
    /// could help resolve that input.
    pub fn resolve(&self) -> Result<Vec<ActionId>, BTreeSet<NarHash>> {
        let (order, origins) = self.origins();
        if !order.contains(&self.root) {
            return Err(self.missing(&origins));
        }
        let mut used = BTreeSet::from([self.root]);
        let mut open = vec![self.root];
        while let Some(action) = open.pop() {
            for nar in self.producers[&action].built_inputs() {
                if used.insert(origins[&nar]) {
                    open.push(origins[&nar]);
                }
            }
        }
        Ok(order.into_iter().filter(|action| used.contains(action)).collect())
    }

    /// Finds the origins of all archives. Also returns the actions whose inputs have origins, each
    /// after the actions that produced its inputs.
    fn origins(&self) -> (Vec<ActionId>, Origins) {
        let mut origins = Origins::new();
        let mut order = Vec::new();
        let mut waiting: BTreeMap<NarHash, Vec<ActionId>> = BTreeMap::new();
        let mut missing_inputs = BTreeMap::new();
        // Actions that this machine has executed come first, so that other actions are used only
        // when necessary.
        let mut ready = BTreeSet::new();
        for (action, producer) in &self.producers {
            let inputs = producer.built_inputs();
            if inputs.is_empty() {
                ready.insert((!producer.executed, *action));
            }
            missing_inputs.insert(*action, inputs.len());
            inputs.into_iter().for_each(|nar| waiting.entry(nar).or_default().push(*action));
        }
        while let Some((_, action)) = ready.pop_first() {
            order.push(action);
            for nar in &self.producers[&action].outputs {
                origins.entry(*nar).or_insert(action);
                for user in waiting.remove(nar).unwrap_or_default() {
                    let missing = missing_inputs.entry(user).or_default();
                    *missing -= 1;
                    if *missing == 0 {
                        ready.insert((!self.producers[&user].executed, user));
                    }
                }
            }
        }
        (order, origins)
    }

    /// Returns the root's built inputs that have no origin. Recursively includes any such inputs of
    /// their candidate producers.
    fn missing(&self, origins: &Origins) -> BTreeSet<NarHash> {
        let mut producers: BTreeMap<NarHash, Vec<ActionId>> = BTreeMap::new();
        for (action, producer) in &self.producers {
            producer
                .outputs
                .iter()
                .for_each(|nar| producers.entry(*nar).or_default().push(*action));
        }
        let mut missing = BTreeSet::new();
        let mut open = vec![self.root];
        while let Some(action) = open.pop() {
            for nar in self.producers[&action].built_inputs() {
                if !origins.contains_key(&nar) && missing.insert(nar) {
                    open.extend(producers.remove(&nar).unwrap_or_default());
                }
            }
        }
        missing
    }

    /// Returns the archives in `missing` that no known action produces, with the names under
    /// which actions use them. Returns all of `missing` if there are no such archives, which
    /// happens when actions only produce each other's inputs.
    pub fn unexplained(&self, missing: &BTreeSet<NarHash>) -> BTreeMap<NarHash, Name> {
        let produced: BTreeSet<_> =
            self.producers.values().flat_map(|producer| &producer.outputs).collect();
        let all_produced = missing.iter().all(|nar| produced.contains(nar));
        let inputs = self.producers.values().flat_map(|producer| &producer.inputs);
        let inputs = inputs.filter(|(_, nar)| missing.contains(nar));
        inputs
            .filter(|(_, nar)| all_produced || !produced.contains(nar))
            .map(|(name, nar)| (*nar, name.clone()))
            .collect()
    }

    /// Returns the sources and the fetched files of `actions`, by hash. `actions` is the result of
    /// [`Provenance::resolve`].
    pub fn sources(&self, actions: &[ActionId]) -> BTreeMap<String, Source> {
        let mut files: BTreeMap<NarHash, String> = BTreeMap::new();
        let mut sources: BTreeMap<String, Source> = BTreeMap::new();
        // The producers of an action's inputs come before the action.
        for (action, producer) in actions.iter().filter_map(|id| Some((id, self.get(id)?))) {
            for (name, nar) in &producer.inputs {
                let hash = match (producer.sources.contains(name), files.get(nar)) {
                    (true, _) => nar.to_string(),
                    (false, Some(file)) => file.clone(),
                    (false, None) => continue,
                };
                let source = sources.entry(hash).or_default();
                source.names.insert(name.clone());
                source.used_by.insert(*action);
            }
            if let Some(file) = &producer.file {
                files.extend(producer.outputs.iter().map(|nar| (*nar, file.to_string())));
            }
        }
        sources
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        action::{BuildAction, FetchAction},
        derivation::Recipe,
        sri::Algorithm,
    };

    use super::*;

    fn nar(n: u8) -> NarHash {
        NarHash::from_bytes([n; 32])
    }

    /// Returns an action with both source inputs and built inputs. The input with the hash `n` has
    /// the name `in-n`.
    fn build(sources: &[u8], built: &[u8]) -> Action {
        let name = |n: &u8| Name::new(format!("in-{n}")).unwrap();
        let recipe = Recipe {
            abi: Default::default(),
            steps: vec![],
            env: [].into(),
            stdin: "{}".into(),
            outputs: [Name::out()].into(),
            executable: [].into(),
        };
        Action::Build(BuildAction {
            recipe,
            inputs: sources.iter().chain(built).map(|n| (name(n), nar(*n))).collect(),
            sources: sources.iter().map(name).collect(),
        })
    }

    fn produced(action: &Action, outputs: &[u8]) -> (ActionId, Producer) {
        (action.id(), Producer::new(action, outputs.iter().map(|n| nar(*n)), false))
    }

    fn provenance(
        root: &Action,
        producers: impl IntoIterator<Item = (ActionId, Producer)>,
    ) -> Provenance {
        let mut provenance = Provenance::new(root.id(), root);
        producers.into_iter().for_each(|(id, producer)| provenance.insert(id, producer));
        provenance
    }

    #[test]
    fn provenance_ends_at_sources_and_files() {
        let sri = Sri::new(Algorithm::Sha256, vec![1; 32]).unwrap();
        let fetch = Action::Fetch(FetchAction { sri: sri.clone(), executable: false });
        let object = build(&[1], &[2]);
        let root = build(&[1], &[3]);
        let unused = build(&[9], &[]);
        let found = provenance(
            &root,
            [produced(&fetch, &[2]), produced(&object, &[3]), produced(&unused, &[4])],
        );
        let actions = found.resolve().unwrap();
        assert_eq!(actions, [&fetch, &object, &root].map(Action::id));
        let sources = found.sources(&actions);
        let used_by = |hash: &str| sources[hash].used_by.clone();
        assert_eq!(sources.len(), 2);
        assert_eq!(used_by(&nar(1).to_string()), [object.id(), root.id()].into());
        assert_eq!(used_by(&sri.to_string()), [object.id()].into());
    }

    /// Checks that an archive without a known producer is reported as missing, unless it is a
    /// source.
    #[test]
    fn unknown_producer_is_missing() {
        let library = build(&[], &[1]);
        let root = build(&[3], &[2]);
        let found = provenance(&root, [produced(&library, &[2])]);
        let missing = found.resolve().unwrap_err();
        assert_eq!(missing, [nar(1), nar(2)].into());
        let name = Name::new("in-1").unwrap();
        assert_eq!(found.unexplained(&missing), [(nar(1), name)].into());
    }

    /// A compiler that reproduces itself has an origin only if something else produced it first.
    #[test]
    fn circle_has_no_origin() {
        let [one, other] = [build(&[9], &[1]), build(&[8], &[2])];
        let root = build(&[], &[1]);
        let mut found = provenance(&root, [produced(&one, &[2]), produced(&other, &[1])]);
        let missing = found.resolve().unwrap_err();
        assert_eq!(missing, [nar(1), nar(2)].into());
        assert_eq!(found.unexplained(&missing).len(), 2);
        let (seed, producer) = produced(&build(&[7], &[]), &[1]);
        found.insert(seed, producer);
        assert_eq!(found.resolve().unwrap(), [seed, root.id()]);
    }

    #[test]
    fn own_executions_are_preferred() {
        let candidates: Vec<_> = (10..20).map(|n| build(&[n], &[])).collect();
        let root = build(&[], &[1]);
        for own in &candidates {
            let producer =
                |action| (Action::id(action), Producer::new(action, [nar(1)], action == own));
            let found = provenance(&root, candidates.iter().map(producer));
            assert_eq!(found.resolve().unwrap(), [own.id(), root.id()]);
        }
    }
}
