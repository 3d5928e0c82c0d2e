//! Tests of resolving whole graphs using only hashes.

use std::{
    assert_matches,
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
};

use proptest::prelude::*;
use protocol::{
    derivation::{Build, Derivation, Fetch, Input, Limits, Recipe, Step},
    graph::GraphError,
    id::{ActionId, DerivationId, NarHash},
    name::{GuestPath, Name},
    output::{Output, Outputs},
    sri::{Algorithm, Sri},
};
use serde_json::{Value, json};
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, ClaimedResult, Execution, Voters},
    policy::Policy,
    resolve::{
        NodeState, OutputLookup, OutputSource, Resolution, ResolveError, ResolvedNode, resolve,
    },
};

use crate::support::{NOW, cases, key, name, outcome_text, platform, roster};

/// A graph, the claims about its actions, and the archives on this machine.
#[derive(Default)]
pub(crate) struct Graph {
    pub(crate) derivations: BTreeMap<DerivationId, Derivation>,
    pub(crate) ids: BTreeMap<String, DerivationId>,
    pub(crate) claims: BTreeMap<ActionId, Vec<ActionClaim>>,
    executions: BTreeMap<ActionId, Execution>,
    archives: BTreeSet<NarHash>,
    looked_up: Vec<ActionId>,
}

impl OutputLookup for Graph {
    type Error = Infallible;

    fn claims(&mut self, action: &ActionId) -> Result<Vec<ActionClaim>, Infallible> {
        self.looked_up.push(*action);
        Ok(self.claims.get(action).cloned().unwrap_or_default())
    }

    fn execution(&mut self, action: &ActionId) -> Result<Option<Execution>, Infallible> {
        Ok(self.executions.get(action).cloned())
    }

    fn has_archive(&mut self, nar: &NarHash) -> Result<bool, Infallible> {
        Ok(self.archives.contains(nar))
    }
}

/// Returns a build with the argument `args`. Its inputs are the `out` outputs of other derivations.
fn build(build_name: &str, args: &str, inputs: &[DerivationId]) -> Derivation {
    let input = |(n, derivation): (usize, &DerivationId)| {
        (name(&format!("i{n}")), Input::Output { derivation: *derivation, output: Name::out() })
    };
    let source = (name("src"), Input::Nar(NarHash::from_bytes([1; 32])));
    Derivation::build(Build {
        name: name(build_name),
        recipe: Recipe {
            abi: Default::default(),
            steps: vec![Step {
                run: GuestPath::new("/in/src/x.wasm").unwrap(),
                args: vec![args.into()],
                stdin: None,
                stdout: None,
                cwd: None,
            }],
            env: BTreeMap::new(),
            stdin: "{}".into(),
            outputs: BTreeSet::from([Name::out(), name("dev")]),
            executable: BTreeSet::new(),
        },
        inputs: inputs.iter().enumerate().map(input).chain([source]).collect(),
        limits: Limits::default(),
    })
    .unwrap()
}

/// Returns the outputs of an action. `lie` is empty for a correct execution.
pub(crate) fn outputs_of(action: ActionId, lie: &str, fetch: bool) -> Outputs {
    let names = if fetch { vec!["out"] } else { vec!["dev", "out"] };
    let output = |which: &str| {
        let nar = NarHash::from_archive(format!("{action} {which} {lie}").as_bytes());
        (name(which), Output { nar, size: 100 + which.len() as u64 })
    };
    names.into_iter().map(output).collect()
}

impl Graph {
    /// Parses a graph. `c:a b` is a build `c` with the inputs `a` and `b`, and `c!` is a fetch.
    pub(crate) fn new(text: &str) -> Self {
        let mut graph = Self::default();
        for node in text.split(',').map(str::trim) {
            let (called, inputs) = node.split_once(':').unwrap_or((node, ""));
            let inputs: Vec<_> = inputs.split_whitespace().map(|input| graph.ids[input]).collect();
            let derivation = match called.strip_suffix('!') {
                Some(called) => Derivation::fetch(Fetch {
                    name: name(called),
                    locations: vec!["https://example.org/a".into()],
                    sri: Sri::new(Algorithm::Blake3, called.bytes().cycle().take(32).collect())
                        .unwrap(),
                    executable: false,
                })
                .unwrap(),
                None => build(called, called, &inputs),
            };
            graph.add(derivation);
        }
        graph
    }

    fn add(&mut self, derivation: Derivation) {
        self.ids.insert(derivation.name().to_string(), derivation.id());
        self.derivations.insert(derivation.id(), derivation);
    }

    fn resolve(&mut self, roots: &str, people: &str, policy: Value) -> Resolution {
        self.try_resolve(roots, people, policy).unwrap()
    }

    fn try_resolve(
        &mut self,
        roots: &str,
        people: &str,
        policy: Value,
    ) -> Result<Resolution, ResolveError<Infallible>> {
        let roots = roots.split_whitespace().map(|root| self.ids[root]).collect();
        let roster = roster(people);
        let voters = Voters::new(&roster, Some(key("self")), &KeyStatuses::default(), NOW);
        let policy = Policy::compile(&policy, &roster, NOW).unwrap();
        let derivations = self.derivations.clone();
        self.looked_up.clear();
        resolve(&derivations, &roots, self, &voters, &policy)
    }

    /// Adds claims by `who` about the whole graph. Each word in `lies`, such as `name=lie`, makes
    /// one of the claims wrong.
    fn claim_all(&mut self, who: &str, lies: &str) {
        for (_, action, outputs) in self.execute(lies) {
            let said =
                ClaimedResult::Built { outputs, execution_proof: None, platform: platform("") };
            let record = ActionClaim { action, attester: key(who), seq: 0, result: said };
            self.claims.entry(action).or_default().push(record);
        }
    }

    /// Returns the action and the outputs of `called` in a correct execution.
    fn correct_execution(&self, called: &str) -> (ActionId, Outputs) {
        let all = self.execute("");
        let (_, action, outputs) = all.into_iter().find(|(name, ..)| name == called).unwrap();
        (action, outputs)
    }

    /// Executes all actions in dependency order.
    fn execute(&self, lies: &str) -> Vec<(String, ActionId, Outputs)> {
        let mut done: BTreeMap<DerivationId, Outputs> = BTreeMap::new();
        let mut all = Vec::new();
        while done.len() < self.derivations.len() {
            for (id, derivation) in &self.derivations {
                let Ok(action) = derivation.resolve(|id, name| Some(done.get(id)?[name].nar))
                else {
                    continue;
                };
                let called = derivation.name().to_string();
                let lie =
                    lies.split_whitespace().find_map(|lie| lie.strip_prefix(&format!("{called}=")));
                let fetch = derivation.outputs().len() == 1;
                let outputs = outputs_of(action.id(), lie.unwrap_or_default(), fetch);
                if done.insert(*id, outputs.clone()).is_none() {
                    all.push((called, action.id(), outputs));
                }
            }
        }
        all
    }

    fn execute_here(&mut self, called: &str) {
        let (action, outputs) = self.correct_execution(called);
        self.archives.extend(outputs.values().map(|output| output.nar));
        self.executions
            .insert(action, Execution { outputs, platform: platform(""), transcript: None });
    }

    fn download(&self, called: &str) -> BTreeMap<NarHash, u64> {
        self.correct_execution(called).1.values().map(|output| (output.nar, output.size)).collect()
    }

    /// Returns the output `out` of a node, which other nodes use as an input.
    fn out(&self, called: &str) -> BTreeMap<NarHash, u64> {
        let output = self.correct_execution(called).1[&Name::out()];
        BTreeMap::from([(output.nar, output.size)])
    }
}

/// Returns the state of each node as `name:state`, sorted by name.
fn states(resolution: &Resolution) -> String {
    let state = |node: &ResolvedNode| match &node.state {
        NodeState::Accepted { by: OutputSource::Local, .. } => "here".into(),
        NodeState::Accepted { by: OutputSource::Quorum, .. } => "accepted".into(),
        NodeState::Execute { verdict, .. } => outcome_text(verdict),
        NodeState::Blocked { on } => format!("blocked{}", on.len()),
    };
    let states: BTreeSet<_> =
        resolution.nodes.iter().map(|node| format!("{}:{}", node.name, state(node))).collect();
    states.into_iter().collect::<Vec<_>>().join(" ")
}

const ATTESTERS: &str = "a, b, c";

fn two_of_three() -> Value {
    json!({ "rule": { "atLeast": 2, "of": ["a", "b", "c"] } })
}

/// Only the root's archives are downloaded, not the archives from which the root was built.
#[test]
fn only_the_root_is_downloaded() {
    let mut graph = Graph::new("src!, clang:src, lib:clang, app:clang lib, other:lib");
    for who in ["a", "b"] {
        graph.claim_all(who, "");
    }
    let resolution = graph.resolve("app", ATTESTERS, two_of_three());
    assert_eq!(states(&resolution), "app:accepted clang:accepted lib:accepted src:accepted");
    assert!(resolution.is_complete() && resolution.executable_nodes().next().is_none());
    assert_eq!(resolution.download, graph.download("app"));
    assert!(resolution.download_later.is_empty());
    assert_eq!(resolution.download_bytes(), 206);
    assert_eq!(resolution.nodes.iter().filter(|node| node.root).count(), 1);
    assert_eq!(resolution.nodes.iter().filter(|node| node.fetch).count(), 1);
    let value = serde_json::to_value(&resolution).unwrap();
    assert_eq!(value["nodes"][0]["state"]["accepted"]["by"], "quorum");
    assert_eq!(value["download"].as_object().unwrap().len(), 2);
    // Archives that are already on this machine are not downloaded again.
    graph.archives.extend(graph.download("app").keys().skip(1));
    assert_eq!(graph.resolve("app", ATTESTERS, two_of_three()).download.len(), 1);
}

/// Each node comes after its inputs.
#[test]
fn nodes_come_after_their_inputs() {
    let mut graph = Graph::new("a, b:a, c:a b, d:c a, e:d b");
    let resolution = graph.resolve("e", ATTESTERS, two_of_three());
    let at: BTreeMap<_, _> =
        resolution.nodes.iter().enumerate().map(|(n, node)| (node.derivation, n)).collect();
    for node in &resolution.nodes {
        for needs in graph.derivations[&node.derivation].dependencies() {
            assert!(at[&needs] < at[&node.derivation]);
        }
    }
    assert_eq!(resolution.nodes.len(), 5);
}

#[test]
fn pending_node_is_executed_and_blocks_others() {
    let mut graph = Graph::new("src!, tool:src, lib:tool, data!, app:lib data, top:app data");
    graph.claim_all("a", "");
    graph.claim_all("b", "lib=wrong");
    // `a` and `b` disagree about `lib`, so all later actions differ.
    let resolution = graph.resolve("top", ATTESTERS, two_of_three());
    let expected = "app:blocked1 data:accepted lib:pending src:accepted tool:accepted top:blocked1";
    assert_eq!(states(&resolution), expected);
    assert!(!resolution.is_complete());
    let execute: Vec<_> = resolution.executable_nodes().map(|node| node.name.as_str()).collect();
    assert_eq!(execute, ["lib"]);
    let verdict = resolution.executable_nodes().next().unwrap().state.verdict().unwrap();
    assert_eq!(verdict.reasoning.missing, [name("c")]);
    assert_eq!(resolution.download, graph.out("tool"), "only the output that `lib` needs");
    assert_eq!(resolution.download_later, graph.download("data"), "the inputs of blocked nodes");
    let blocked = resolution.nodes.iter().find(|node| node.name.as_str() == "app").unwrap();
    assert_eq!(blocked.state, NodeState::Blocked { on: vec![graph.ids["lib"]] });
    assert_eq!((blocked.state.verdict(), blocked.state.outputs()), (None, None));
    // Once `lib` has been executed on this machine, its outputs are known.
    graph.execute_here("lib");
    let resolution = graph.resolve("top", ATTESTERS, two_of_three());
    let expected = "app:pending data:accepted lib:here src:accepted tool:accepted top:blocked1";
    assert_eq!(states(&resolution), expected);
    assert_eq!(resolution.download, graph.download("data"));
    assert!(resolution.download_later.is_empty(), "no archive is in both maps");
}

/// Two voters agree about the root, but not about its inputs.
#[test]
fn agreement_about_the_root_is_not_enough() {
    let mut graph = Graph::new("lib, app:lib");
    let (app, outputs) = graph.correct_execution("app");
    for (who, lie) in [("a", ""), ("b", "lib=other")] {
        graph.claim_all(who, lie);
        let said = ClaimedResult::Built {
            outputs: outputs.clone(),
            execution_proof: None,
            platform: platform(""),
        };
        graph.claims.entry(app).or_default().push(ActionClaim {
            action: app,
            attester: key(who),
            seq: 1,
            result: said,
        });
    }
    let resolution =
        graph.resolve("app", "a, b", json!({ "rule": { "atLeast": "all", "of": ["a", "b"] } }));
    assert_eq!(states(&resolution), "app:blocked1 lib:disputed");
}

#[test]
fn own_execution_overrides_votes() {
    let mut graph = Graph::new("lib, app:lib");
    for who in ["a", "b"] {
        graph.claim_all(who, "lib=wrong");
    }
    let resolution = graph.resolve("app", ATTESTERS, two_of_three());
    assert_eq!(states(&resolution), "app:accepted lib:accepted");
    graph.execute_here("lib");
    let resolution = graph.resolve("app", ATTESTERS, two_of_three());
    assert_eq!(states(&resolution), "app:untrusted lib:here", "the next action's inputs differ");
    let lib = resolution.nodes.iter().find(|node| node.name.as_str() == "lib").unwrap();
    assert!(lib.state.verdict().unwrap().reasoning.alarm, "the others got different outputs");
    assert_eq!(lib.state.outputs(), Some(&graph.correct_execution("lib").1));
    let dissent = |node: &ResolvedNode| {
        node.state.dissent().map(|vote| vote.voter.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(dissent(lib), ["a", "b"]);
    assert_eq!(dissent(resolution.nodes.last().unwrap()), [""; 0]);
    // An execution that lacks any of the action's outputs is ignored.
    let (action, _) = graph.correct_execution("lib");
    graph.executions.get_mut(&action).unwrap().outputs.pop_first();
    assert_eq!(
        states(&graph.resolve("app", ATTESTERS, two_of_three())),
        "app:accepted lib:accepted"
    );
}

/// Claims whose output names differ from the action's are ignored.
#[test]
fn claims_with_other_output_names_are_ignored() {
    let mut graph = Graph::new("lib, app:lib");
    for who in ["a", "b"] {
        graph.claim_all(who, "");
    }
    let (action, _) = graph.correct_execution("lib");
    for record in graph.claims.get_mut(&action).unwrap() {
        if let ClaimedResult::Built { outputs, .. } = &mut record.result {
            outputs.remove(&Name::out());
        }
    }
    assert_eq!(
        states(&graph.resolve("app", ATTESTERS, two_of_three())),
        "app:blocked1 lib:untrusted"
    );
}

/// Derivations with the same action are looked up only once for each part of the policy.
#[test]
fn derivations_with_same_action_are_judged_once() {
    let mut graph = Graph::new("one:, two:");
    graph.derivations.clear();
    for called in ["one", "two", "three"] {
        graph.add(build(called, "the same", &[]));
    }
    graph.claim_all("a", "");
    let policy = json!({ "rule": "a" });
    let resolution = graph.resolve("one two three", ATTESTERS, policy);
    assert_eq!(states(&resolution), "one:accepted three:accepted two:accepted");
    assert_eq!(graph.looked_up.len(), 1);
    assert_eq!(resolution.download.len(), 2);
    let policy = json!({ "rule": "a", "overrides": [{ "package": "two", "rule": "b" }] });
    assert_eq!(
        states(&graph.resolve("one two three", ATTESTERS, policy)),
        "one:accepted three:accepted two:untrusted"
    );
    assert_eq!(graph.looked_up.len(), 2);
}

#[test]
fn invalid_graphs_are_refused() {
    let mut graph = Graph::new("lib, app:lib");
    let lib = graph.ids["lib"];
    let kept = graph.derivations.remove(&lib).unwrap();
    let error = graph.try_resolve("app", ATTESTERS, two_of_three()).unwrap_err();
    assert_matches!(error, ResolveError::Graph(GraphError::Dangling { from, to }) if (from, to) == (graph.ids["app"], lib));
    // A derivation that is stored under the wrong hash could depend on itself.
    let app = graph.derivations[&graph.ids["app"]].clone();
    graph.derivations.insert(lib, app);
    let error = graph.try_resolve("app", ATTESTERS, two_of_three()).unwrap_err();
    assert_matches!(&error, ResolveError::Graph(GraphError::Cycle(name)) if name.as_str() == "app");
    graph.derivations.insert(lib, kept);
    let mut dependent = build("wants", "x", &[]);
    if let protocol::derivation::Kind::Build(build) = dependent.kind().clone() {
        let mut build = build;
        build.inputs.insert(name("doc"), Input::Output { derivation: lib, output: name("doc") });
        dependent = Derivation::build(build).unwrap();
    }
    graph.add(dependent);
    let error = graph.try_resolve("wants", ATTESTERS, two_of_three()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "`wants` refers to the output `doc` of `lib`, which has no such output"
    );
}

/// Long chains do not need a large stack.
#[test]
fn long_chain_is_resolved() {
    let mut graph = Graph::default();
    let mut last = None;
    for n in 0..3_000 {
        let derivation = build(&format!("n{n}"), "x", last.as_slice());
        last = Some(derivation.id());
        graph.add(derivation);
    }
    let resolution = graph.resolve("n2999", ATTESTERS, two_of_three());
    assert_eq!(resolution.nodes.len(), 3_000);
    assert_eq!(resolution.executable_nodes().count(), 1);
    assert_eq!(resolution.nodes.last().unwrap().name.as_str(), "n2999");
}

proptest! {
    #![proptest_config(cases(300))]

    /// Wrong outputs are never accepted if there are too few liars to reach the threshold,
    /// whichever actions they lie about. With enough honest voters, all outputs are accepted.
    #[test]
    fn liars_below_threshold_have_no_effect(
        edges in prop::collection::vec(prop::collection::btree_set(0..8usize, 0..3), 2..8),
        lies in prop::collection::btree_set(0..8usize, 0..4),
        honest in 0..3usize,
    ) {
        let node = |(n, inputs): (usize, &BTreeSet<usize>)| {
            let inputs = inputs.iter().filter(|input| **input < n).map(|input| format!("n{input}"));
            format!("n{n}:{}", inputs.collect::<Vec<_>>().join(" "))
        };
        let text = edges.iter().enumerate().map(node).collect::<Vec<_>>().join(",");
        let mut graph = Graph::new(&text);
        let lies = lies.iter().map(|n| format!("n{n}=wrong")).collect::<Vec<_>>().join(" ");
        graph.claim_all("c", &lies);
        for who in ["a", "b"].into_iter().take(honest) {
            graph.claim_all(who, "");
        }
        let root = format!("n{}", edges.len() - 1);
        let resolution = graph.resolve(&root, ATTESTERS, two_of_three());
        for node in &resolution.nodes {
            if let Some(outputs) = node.state.outputs() {
                prop_assert_eq!(outputs, &graph.correct_execution(node.name.as_str()).1);
            }
        }
        prop_assert!(honest < 2 || resolution.is_complete());
        if honest == 2 {
            prop_assert_eq!(resolution.download, graph.download(&root));
        }
    }
}
