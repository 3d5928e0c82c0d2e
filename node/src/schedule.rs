//! Decides which derivation is built next. This module does no I/O. It uses [`Known`] to look up
//! outputs and archives.
//!
//! ```text
//! hashes go up:      outputs of all dependencies ─▶ action ─▶ its outputs, if they are known
//! demand goes down:  action to be executed ─▶ inputs that are missing from the store
//! ```
//!
//! The hash of an output is enough to resolve the actions that depend on it. The contents are
//! needed only by actions that are executed. An unchanged graph therefore costs one lookup per
//! derivation, and accesses no files. If an output stays the same after a change, the actions that
//! depend on it are not executed again.
//!
//! The algorithms avoid recursion, because a long chain of derivations could overflow the stack.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::{
    action::Action,
    derivation::{Derivation, Input, Kind, Unresolved},
    graph::{Graph, GraphError, GraphNode},
    id::{ActionId, DerivationId, NarHash},
    name::Name,
    output::Outputs,
};
use trust::agreement::{self, Difference};

/// Access to known outputs and to the archives in the store.
pub trait Known {
    type Error;
    /// Returns the outputs of an action, or `None` if they are not known. `node` is the derivation
    /// that resolves to the action.
    fn outputs(
        &self,
        action: &Action,
        node: &GraphNode<'_>,
    ) -> Result<Option<Outputs>, Self::Error>;
    /// Returns `true` if an archive is in the store.
    fn has(&self, nar: &NarHash) -> bool;
}

/// An error that can occur while scheduling.
#[derive(Debug, thiserror::Error)]
pub enum ScheduleError<E> {
    #[error(transparent)]
    Graph(#[from] GraphError),
    #[error("the source {nar} of `{name}` is not in the store")]
    Source { name: Name, nar: NarHash },
    /// An action produced outputs that differ from those of an earlier execution.
    #[error("`{name}` is not deterministic: its output `{output}` was {} before, and is {} now", shown(.before), shown(.now))]
    NotDeterministic {
        name: Name,
        action: ActionId,
        output: Name,
        /// The hash on record, or `None` if there was no such output.
        before: Option<NarHash>,
        /// The new hash, or `None` if there is no such output.
        now: Option<NarHash>,
    },
    /// An execution or a download did not provide all outputs of a derivation.
    #[error(transparent)]
    Unresolved(#[from] Unresolved),
    #[error("cannot read the store")]
    Known(#[source] E),
}

fn shown(nar: &Option<NarHash>) -> String {
    nar.map_or_else(|| "nothing".into(), |nar| nar.to_string())
}

/// Returns the hashes of outputs, which are used to compare executions.
fn nars(outputs: &Outputs) -> BTreeMap<Name, NarHash> {
    outputs.iter().map(|(name, output)| (name.clone(), output.nar)).collect()
}

/// An action whose outputs are needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// Index of the derivation in the schedule, for [`Schedule::finished`].
    pub node: usize,
    pub derivation: DerivationId,
    /// The action to execute, unless its outputs can be downloaded.
    pub action: Action,
    /// Known outputs that should be downloaded. If this is set, the inputs of the action may be
    /// missing.
    pub substitute: Option<Outputs>,
}

/// The progress of a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counts<'d> {
    /// Number of actions that are known to be needed.
    pub needed: usize,
    /// Number of needed actions that are finished.
    pub done: usize,
    /// Number of derivations with unknown inputs. It has not been decided yet whether they are
    /// needed.
    pub undecided: usize,
    /// Names of the next derivations, starting with the earliest. The list is not complete, and
    /// some derivations in it may turn out not to be needed.
    pub next: Vec<&'d Name>,
}

/// Maximum length of [`Counts::next`].
const NEXT_MAX: usize = 8;

/// The progress of one derivation.
#[derive(Clone, Default)]
struct DerivationState {
    /// Number of dependencies whose outputs are not known yet.
    unknown: usize,
    action: Option<Action>,
    outputs: Option<Outputs>,
    demanded: bool,
    /// `true` if the outputs should be downloaded.
    substitute: bool,
    /// `true` if the download has failed.
    is_unavailable: bool,
    /// Number of dependencies whose outputs are missing from the store. They must be executed or
    /// downloaded first.
    awaiting: usize,
    /// Derivations that are waiting for the outputs of this one.
    awaited_by: Vec<usize>,
    done: bool,
}

/// Determines the order in which a graph is built.
pub struct Schedule<'d> {
    graph: Graph<'d>,
    /// The derivations, with the same indices as in `graph`.
    nodes: Vec<DerivationState>,
    ready: VecDeque<usize>,
    /// Execute the roots even if their outputs are known.
    again: bool,
    /// Download outputs that are known but missing from the store.
    substitute: bool,
    demanded: usize,
    done: usize,
    /// Number of derivations whose action is known.
    resolved: usize,
}

impl<'d> Schedule<'d> {
    /// Creates a schedule for the `roots` and everything that they need.
    ///
    /// * `again`: execute the roots even if their outputs are known.
    /// * `substitute`: download outputs that are known but missing from the store.
    pub fn new(
        derivations: &'d BTreeMap<DerivationId, Derivation>,
        roots: &BTreeSet<DerivationId>,
        again: bool,
        substitute: bool,
    ) -> Result<Self, GraphError> {
        let graph = Graph::new(derivations, roots)?;
        let node = |node: &GraphNode<'_>| DerivationState {
            unknown: node.dependencies.len(),
            ..DerivationState::default()
        };
        let (nodes, ready) = (graph.nodes().iter().map(node).collect(), VecDeque::new());
        Ok(Self { graph, nodes, ready, again, substitute, demanded: 0, done: 0, resolved: 0 })
    }

    /// Moves the fetches that only peers can serve to the front, and returns their number.
    pub(crate) fn advance_peer_archives(&mut self) -> usize {
        let (first, rest): (Vec<_>, Vec<_>) =
            self.ready.iter().partition(|node| peer_archive(self.derivation(**node)).is_some());
        self.ready = first.iter().chain(&rest).copied().collect();
        first.len()
    }

    fn derivation(&self, index: usize) -> &'d Derivation {
        self.graph.nodes()[index].derivation
    }

    /// Looks up the outputs that are already known. This must be called once, before
    /// [`Schedule::take`].
    pub fn begin<K: Known>(&mut self, known: &K) -> Result<(), ScheduleError<K::Error>> {
        let leaves = (0..self.nodes.len()).filter(|n| self.nodes[*n].unknown == 0).collect();
        self.resolve(leaves, known)
    }

    /// Resolves derivations whose dependencies are known, and then those that can be resolved as a
    /// result.
    fn resolve<K: Known>(
        &mut self,
        mut left: Vec<usize>,
        known: &K,
    ) -> Result<(), ScheduleError<K::Error>> {
        while let Some(index) = left.pop() {
            let node = &self.graph.nodes()[index];
            let action = node.derivation.resolve(|id, name| {
                let node = &self.nodes[self.graph.index_of(id)?];
                Some(node.outputs.as_ref()?.get(name)?.nar)
            })?;
            let outputs = known.outputs(&action, node).map_err(ScheduleError::Known)?;
            // Ignore outputs whose names differ from the declared ones. This action cannot have
            // produced them.
            let outputs = outputs.filter(|outputs| action.outputs().iter().eq(outputs.keys()));
            self.nodes[index].action = Some(action);
            self.resolved += 1;
            let root = self.graph.nodes()[index].root;
            let execute = match &outputs {
                None => true,
                Some(outputs) => {
                    root && (self.again || !outputs.values().all(|output| known.has(&output.nar)))
                }
            };
            if let Some(outputs) = outputs {
                left.extend(self.set_outputs(index, outputs));
            }
            if execute {
                self.demand(index, known)?;
            }
        }
        Ok(())
    }

    /// Sets the outputs of a derivation, and returns the dependents that can be resolved now.
    fn set_outputs(&mut self, index: usize, outputs: Outputs) -> Vec<usize> {
        if self.nodes[index].outputs.replace(outputs).is_some() {
            return Vec::new();
        }
        let mut ready = Vec::new();
        for dependent in &self.graph.nodes()[index].dependents {
            self.nodes[*dependent].unknown -= 1;
            if self.nodes[*dependent].unknown == 0 {
                ready.push(*dependent);
            }
        }
        ready
    }

    /// Schedules a derivation. Inputs that are missing from the store are scheduled first.
    fn demand<K: Known>(&mut self, index: usize, known: &K) -> Result<(), ScheduleError<K::Error>> {
        let mut left = vec![index];
        while let Some(index) = left.pop() {
            if std::mem::replace(&mut self.nodes[index].demanded, true) {
                continue;
            }
            self.demanded += 1;
            let GraphNode { derivation, root, .. } = self.graph.nodes()[index];
            let node = &mut self.nodes[index];
            node.substitute = self.substitute
                && !node.is_unavailable
                && node.outputs.is_some()
                && !(root && self.again);
            let mut missing = BTreeSet::new();
            if let (false, Kind::Build(build)) = (node.substitute, derivation.kind()) {
                for input in build.inputs.values() {
                    match input {
                        Input::Nar(nar) if !known.has(nar) => {
                            let name = build.name.clone();
                            return Err(ScheduleError::Source { name, nar: *nar });
                        }
                        Input::Nar(_) => {}
                        Input::Output { derivation, output } => {
                            let Some(from) = self.graph.index_of(derivation) else { continue };
                            let outputs = self.nodes[from].outputs.as_ref();
                            let nar = outputs
                                .and_then(|outputs| outputs.get(output))
                                .map(|found| found.nar);
                            if !nar.is_some_and(|nar| known.has(&nar)) {
                                missing.insert(from);
                            }
                        }
                    }
                }
            }
            self.nodes[index].awaiting = missing.len();
            if missing.is_empty() {
                self.ready.push_back(index);
            }
            for from in missing {
                self.nodes[from].awaited_by.push(index);
                left.push(from);
            }
        }
        Ok(())
    }

    /// Returns the next task, if one is ready.
    pub fn take(&mut self) -> Option<Task> {
        let node = self.ready.pop_front()?;
        let DerivationState { action, outputs, substitute, .. } = &self.nodes[node];
        let (derivation, action, outputs) =
            (self.graph.nodes()[node].id, action.clone()?, outputs.clone());
        Some(Task { node, derivation, action, substitute: outputs.filter(|_| *substitute) })
    }

    /// Handles a failed download by scheduling the execution of the action.
    pub fn download_failed<K: Known>(
        &mut self,
        index: usize,
        known: &K,
    ) -> Result<(), ScheduleError<K::Error>> {
        // Do not try to download other outputs, because the peers are gone or do not have them.
        self.substitute = false;
        self.execute_instead(index, known)
    }

    /// Like [`Schedule::download_failed`], but other outputs are still downloaded.
    pub fn execute_instead<K: Known>(
        &mut self,
        index: usize,
        known: &K,
    ) -> Result<(), ScheduleError<K::Error>> {
        self.nodes[index].is_unavailable = true;
        self.nodes[index].demanded = false;
        self.demanded -= 1;
        self.demand(index, known)
    }

    /// Sets the outputs of a finished task, and schedules the derivations that need them.
    ///
    /// # Errors
    ///
    /// Returns [`ScheduleError::NotDeterministic`] if an earlier execution produced different
    /// outputs. Can also return the same errors as [`Schedule::begin`].
    pub fn finished<K: Known>(
        &mut self,
        index: usize,
        outputs: Outputs,
        known: &K,
    ) -> Result<(), ScheduleError<K::Error>> {
        let node = &self.nodes[index];
        if let (Some(before), Some(action)) = (&node.outputs, &node.action)
            && let Some(Difference { output, first, second }) =
                agreement::compare(&nars(before), &nars(&outputs))
        {
            let (name, action) = (self.derivation(index).name().clone(), action.id());
            return Err(ScheduleError::NotDeterministic {
                name,
                action,
                output,
                before: first,
                now: second,
            });
        }
        self.nodes[index].done = true;
        self.done += 1;
        for waiting in std::mem::take(&mut self.nodes[index].awaited_by) {
            self.nodes[waiting].awaiting -= 1;
            if self.nodes[waiting].awaiting == 0 {
                self.ready.push_back(waiting);
            }
        }
        let ready = self.set_outputs(index, outputs);
        self.resolve(ready, known)
    }

    /// Returns the progress. The number of needed actions grows as more hashes become known.
    pub fn counts(&self) -> Counts<'d> {
        // Ready derivations come first, followed by those that have to wait. The graph starts with
        // the roots, so it is traversed backwards.
        let waits = |index: &usize| self.nodes[*index].demanded && self.nodes[*index].awaiting > 0;
        let undecided = |index: &usize| self.nodes[*index].action.is_none();
        let up = || (0..self.nodes.len()).rev();
        let later = up().filter(waits).chain(up().filter(undecided));
        let next = self.ready.iter().copied().chain(later).take(NEXT_MAX);
        let next = next.map(|place| self.derivation(place).name()).collect();
        let undecided = self.nodes.len() - self.resolved;
        Counts { needed: self.demanded, done: self.done, undecided, next }
    }

    /// Returns the number of derivations.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns `true` if there are no derivations.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns all derivations whose actions are known.
    pub fn actions(&self) -> impl Iterator<Item = (&DerivationId, &Action)> {
        let nodes = self.graph.nodes().iter().zip(&self.nodes);
        nodes.filter_map(|(node, state)| Some((&node.id, state.action.as_ref()?)))
    }

    /// Returns the action and the outputs of a derivation, where known.
    pub fn state(&self, id: &DerivationId) -> Option<(Option<&Action>, Option<&Outputs>)> {
        let node = &self.nodes[self.graph.index_of(id)?];
        Some((node.action.as_ref(), node.outputs.as_ref()))
    }
}

/// Returns the archive of a fetch that no server has, such as that of the Rust compiler.
pub(crate) fn peer_archive(derivation: &Derivation) -> Option<NarHash> {
    let Kind::Fetch(fetch) = derivation.kind() else { return None };
    let [only] = &fetch.locations[..] else { return None };
    let protocol::location::Location::Archive(archive) = only.parse().ok()? else { return None };
    Some(archive.nar)
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, cell::RefCell, convert::Infallible};

    use protocol::{
        derivation::{Build, Limits, Recipe, Step},
        name::GuestPath,
        output::Output,
    };

    use super::*;

    /// Returns a derivation with the given inputs. Apart from these, it contains only its name and
    /// `salt`.
    fn derivation(name: &str, inputs: &[DerivationId], salt: &str) -> Derivation {
        let input = |id: &DerivationId| Input::Output { derivation: *id, output: Name::out() };
        Derivation::build(Build {
            name: Name::new(name).unwrap(),
            recipe: Recipe {
                abi: Default::default(),
                steps: vec![Step {
                    run: GuestPath::new("/build/x").unwrap(),
                    args: vec![name.into(), salt.into()],
                    stdin: None,
                    stdout: None,
                    cwd: None,
                }],
                env: BTreeMap::new(),
                stdin: "{}".into(),
                outputs: BTreeSet::from([Name::out()]),
                executable: BTreeSet::new(),
            },
            inputs: inputs
                .iter()
                .enumerate()
                .map(|(n, id)| (Name::new(format!("i{n}")).unwrap(), input(id)))
                .collect(),
            limits: Limits::default(),
        })
        .unwrap()
    }

    #[derive(Default)]
    struct World {
        realised: RefCell<BTreeMap<ActionId, Outputs>>,
        bytes: RefCell<BTreeSet<NarHash>>,
    }

    impl Known for World {
        type Error = Infallible;
        fn outputs(
            &self,
            action: &Action,
            _: &GraphNode<'_>,
        ) -> Result<Option<Outputs>, Infallible> {
            Ok(self.realised.borrow().get(&action.id()).cloned())
        }
        fn has(&self, nar: &NarHash) -> bool {
            self.bytes.borrow().contains(nar)
        }
    }

    fn graph(list: &[&Derivation]) -> BTreeMap<DerivationId, Derivation> {
        list.iter().map(|derivation| (derivation.id(), (*derivation).clone())).collect()
    }

    /// Builds everything, and returns the names of the executed derivations. The output of an
    /// action depends on its name and its inputs, but not on its salt, which represents a comment
    /// in the source code.
    fn run(
        world: &World,
        derivations: &BTreeMap<DerivationId, Derivation>,
        root: DerivationId,
    ) -> Vec<String> {
        let roots = BTreeSet::from([root]);
        let mut schedule = Schedule::new(derivations, &roots, false, false).unwrap();
        schedule.begin(world).unwrap();
        let mut executed = Vec::new();
        while let Some(task) = schedule.take() {
            let Action::Build(build) = &task.action else { unreachable!() };
            for nar in build.inputs.values() {
                assert!(world.has(nar), "the inputs are in the store before the execution");
            }
            let name = &build.recipe.steps[0].args[0];
            let inputs: String = build.inputs.values().map(|nar| nar.to_string()).collect();
            let nar = NarHash::from_archive(format!("{name}{inputs}").as_bytes());
            let outputs = Outputs::from([(Name::out(), Output { nar, size: 1 })]);
            world.bytes.borrow_mut().insert(nar);
            world.realised.borrow_mut().insert(task.action.id(), outputs.clone());
            executed.push(name.clone());
            schedule.finished(task.node, outputs, world).unwrap();
        }
        assert!(
            schedule.state(&root).unwrap().1.is_some(),
            "the outputs of the root are known at the end"
        );
        executed
    }

    #[test]
    fn unchanged_output_stops_rebuild() {
        let world = World::default();
        let a = derivation("a", &[], "");
        let b = derivation("b", &[], "");
        let link = derivation("link", &[a.id(), b.id()], "");
        assert_eq!(run(&world, &graph(&[&a, &b, &link]), link.id()).len(), 3);
        assert_eq!(run(&world, &graph(&[&a, &b, &link]), link.id()), [""; 0]);
        // The comment changes the action of `a`, but not its output, so `link` is not executed.
        let a2 = derivation("a", &[], "comment");
        let link2 = derivation("link", &[a2.id(), b.id()], "");
        assert_eq!(run(&world, &graph(&[&a2, &b, &link2]), link2.id()), ["a"]);
        let a3 = derivation("a2", &[], "");
        let link3 = derivation("link", &[a3.id(), b.id()], "");
        assert_eq!(run(&world, &graph(&[&a3, &b, &link3]), link3.id()), ["a2", "link"]);
    }

    #[test]
    fn missing_inputs_are_rebuilt_only_for_executed_actions() {
        let world = World::default();
        let a = derivation("a", &[], "");
        let b = derivation("b", &[a.id()], "");
        let c = derivation("c", &[b.id()], "");
        let all = graph(&[&a, &b, &c]);
        assert_eq!(run(&world, &all, c.id()), ["a", "b", "c"]);
        let c_nar = *world.bytes.borrow().iter().last().unwrap();
        world.bytes.borrow_mut().clear();
        // The store is empty, so everything is executed again.
        assert_eq!(run(&world, &all, c.id()), ["a", "b", "c"]);
        world.bytes.borrow_mut().retain(|nar| {
            *nar == c_nar
                || world.realised.borrow().values().any(|outputs| outputs[&Name::out()].nar == *nar)
        });
        assert_eq!(run(&world, &all, c.id()), [""; 0]);
    }

    #[test]
    fn long_chain_is_built_once() {
        let world = World::default();
        let mut all = BTreeMap::new();
        let mut last = derivation("d0", &[], "");
        all.insert(last.id(), last.clone());
        let base = last.id();
        for n in 1..5000 {
            last = derivation(&format!("d{n}"), &[last.id(), base], "");
            all.insert(last.id(), last.clone());
        }
        assert_eq!(run(&world, &all, last.id()).len(), 5000);
        assert_eq!(run(&world, &all, last.id()).len(), 0);
    }

    #[test]
    fn counts_list_next_derivations() {
        let world = World::default();
        let a = derivation("a", &[], "");
        let b = derivation("b", &[], "");
        let c = derivation("c", &[a.id(), b.id()], "");
        let d = derivation("d", &[c.id()], "");
        let all = graph(&[&a, &b, &c, &d]);
        let roots = BTreeSet::from([d.id()]);
        let mut schedule = Schedule::new(&all, &roots, false, false).unwrap();
        schedule.begin(&world).unwrap();
        let summary = |schedule: &Schedule<'_>| {
            let Counts { needed, done, undecided, next } = schedule.counts();
            (
                needed,
                done,
                undecided,
                next.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(" "),
            )
        };
        let (needed, done, undecided, next) = summary(&schedule);
        assert_eq!((needed, done, undecided), (2, 0, 2));
        assert!(["a b c d", "b a c d"].contains(&&*next), "{next}");
        let finish = |schedule: &mut Schedule<'_>| {
            let task = schedule.take().unwrap();
            let nar = NarHash::from_archive(&task.action.to_bytes());
            world.bytes.borrow_mut().insert(nar);
            let outputs = Outputs::from([(Name::out(), Output { nar, size: 1 })]);
            schedule.finished(task.node, outputs, &world).unwrap();
        };
        finish(&mut schedule);
        finish(&mut schedule);
        assert_eq!(summary(&schedule), (3, 2, 1, "c d".into()));
        finish(&mut schedule);
        finish(&mut schedule);
        assert_eq!(summary(&schedule), (4, 4, 0, String::new()));
    }

    #[test]
    fn different_output_is_reported() {
        let world = World::default();
        let a = derivation("a", &[], "");
        let all = graph(&[&a]);
        run(&world, &all, a.id());
        let roots = BTreeSet::from([a.id()]);
        let mut schedule = Schedule::new(&all, &roots, true, false).unwrap();
        schedule.begin(&world).unwrap();
        let task = schedule.take().unwrap();
        let other = Output { nar: NarHash::from_archive(b"other"), size: 1 };
        let error = schedule.finished(task.node, Outputs::from([(Name::out(), other)]), &world);
        assert_matches!(error, Err(ScheduleError::NotDeterministic { .. }));
    }

    /// Checks that known outputs are downloaded without their inputs. If the download fails, the
    /// action and its missing inputs are executed.
    #[test]
    fn failed_download_is_replaced_by_execution() {
        for available in [true, false] {
            let world = World::default();
            let a = derivation("a", &[], "");
            let b = derivation("b", &[a.id()], "");
            let c = derivation("c", &[b.id()], "");
            let all = graph(&[&a, &b, &c]);
            run(&world, &all, b.id());
            world.bytes.borrow_mut().clear();
            let roots = BTreeSet::from([c.id()]);
            let mut schedule = Schedule::new(&all, &roots, false, true).unwrap();
            schedule.begin(&world).unwrap();
            let mut tasks = Vec::new();
            while let Some(task) = schedule.take() {
                let name = all[&task.derivation].name().to_string();
                tasks.push((name.clone(), task.substitute.is_some()));
                match task.substitute {
                    Some(_) if !available => schedule.download_failed(task.node, &world).unwrap(),
                    substitute => {
                        let known = world.realised.borrow().get(&task.action.id()).cloned();
                        let new = Output { nar: NarHash::from_archive(name.as_bytes()), size: 1 };
                        let outputs = substitute.or(known).unwrap_or([(Name::out(), new)].into());
                        world.bytes.borrow_mut().extend(outputs.values().map(|output| output.nar));
                        schedule.finished(task.node, outputs, &world).unwrap();
                    }
                }
            }
            let expected: &[(&str, bool)] = match available {
                true => &[("b", true), ("c", false)],
                false => &[("b", true), ("a", false), ("b", false), ("c", false)],
            };
            let tasks: Vec<_> =
                tasks.iter().map(|(name, substitute)| (&**name, *substitute)).collect();
            assert_eq!(tasks, expected);
        }
    }

    /// Checks that outputs are not used as inputs unless their names match the action's
    /// declaration.
    #[test]
    fn outputs_with_other_names_are_ignored() {
        let a = derivation("a", &[], "");
        let b = derivation("b", &[a.id()], "");
        let world = World::default();
        let action = a.resolve(|_, _| None).unwrap().id();
        let output = Output { nar: NarHash::from_archive(b"a"), size: 1 };
        let other = Outputs::from([(Name::new("doc").unwrap(), output)]);
        world.realised.borrow_mut().insert(action, other.clone());
        assert_eq!(run(&world, &graph(&[&a, &b]), b.id()), ["a", "b"]);
        // An execution without the required output is an error.
        let (world, derivations) = (World::default(), graph(&[&a, &b]));
        let mut schedule = Schedule::new(&derivations, &[b.id()].into(), false, false).unwrap();
        schedule.begin(&world).unwrap();
        let task = schedule.take().unwrap();
        let error = schedule.finished(task.node, other, &world).unwrap_err();
        assert_matches!(error, ScheduleError::Unresolved(_));
    }

    #[test]
    fn missing_dependency_is_refused() {
        let a = derivation("a", &[], "");
        let b = derivation("b", &[a.id()], "");
        let roots = BTreeSet::from([b.id()]);
        let error = Schedule::new(&graph(&[&b]), &roots, false, false).err();
        assert_matches!(error, Some(GraphError::Dangling { .. }));
    }
}
