//! Compares the two ways to a package on random histories: the members' entries for its name, and the
//! votes on its whole graph (SPEC §26.8).

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
};

use proptest::{
    prelude::*,
    test_runner::{RngAlgorithm, TestRng, TestRunner},
};
use protocol::{
    evidence::Evidence,
    execution_proof::ExecutionProof,
    id::{ActionId, DerivationId},
    output::{Output, Outputs},
    statement::{Attestation, Body, Signed},
};
use serde_json::{Value, json};
use trust::{
    group::{Document, PackageSet, catalogue::Catalogue},
    key_status::KeyStatuses,
    ledger::{ActionClaim, Voters},
    policy::Policy,
    resolve::{Resolution, resolve},
    results::{
        self, Details, Encoded, Package, Report, SignedResult, Step, page,
        verdict::{Doubt, Signature, Verifier},
    },
};

use crate::{
    groups::first_terms,
    resolution::{Graph, outputs_of},
    support::{Feed, NOW, cases, key, platform, roster, statement},
    tables::PageStore,
};

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const ROSTER: &str = "a all op=one, b all op=one, c all";
const GRAPH: &str =
    "source!, compiler: source, library: compiler, app: compiler library, tool: compiler";

/// The steps of each package, of which the last has its name.
const PACKAGES: [&[&str]; 2] =
    [&["source", "compiler", "library", "app"], &["source", "compiler", "tool"]];

#[derive(Debug, Clone)]
enum Event {
    /// A member executes the first `steps` of a package. That at `deviation` has other outputs.
    Build {
        member: usize,
        package: usize,
        steps: usize,
        deviation: Option<usize>,
        has_proofs: bool,
    },
    /// A member retracts one of its entries, counted from the last.
    Retract {
        member: usize,
        age: u64,
    },
    /// A member's key is revoked from one of its entries on, counted from the last.
    Revoke {
        member: usize,
        age: u64,
    },
    /// A member gets the others' feeds.
    Listen(usize),
    Report(usize),
}

struct Member {
    feed: Feed,
    statements: Vec<Signed>,
    /// The evidence that the member had when it last listened.
    heard: Vec<Evidence>,
    finished: BTreeMap<String, Details>,
    /// The page of the last report, and the evidence with which it was made.
    report: Option<(Output, Vec<Evidence>)>,
}

struct History {
    graph: Graph,
    group: Document,
    set: PackageSet,
    members: Vec<Member>,
    revocations: Vec<Evidence>,
    page_store: PageStore,
}

fn statements(evidence: &[Evidence]) -> impl Iterator<Item = &Signed> {
    evidence.iter().filter_map(|item| match item {
        Evidence::Statement(signed) => Some(signed),
        _ => None,
    })
}

fn about<'e>(evidence: &'e [Evidence], action: &ActionId) -> impl Iterator<Item = &'e Signed> {
    statements(evidence).filter(|signed| {
        ActionClaim::from_statement(signed).is_some_and(|claim| claim.action == *action)
    })
}

fn voters(statuses: &KeyStatuses) -> Voters {
    Voters::new(&roster(ROSTER), None, statuses, NOW)
}

fn disputed(evidence: &[Evidence]) -> BTreeSet<ActionId> {
    let voters = voters(&evidence.iter().collect());
    let actions =
        statements(evidence).filter_map(ActionClaim::from_statement).map(|claim| claim.action);
    let mut actions = BTreeSet::from_iter(actions);
    actions.retain(|action| results::is_disputed(&voters, action, about(evidence, action)));
    actions
}

impl History {
    fn new() -> Self {
        let mut page_store = PageStore::default();
        let offers = ["app", "tool"].map(|name| (name.into(), Some(json!({ "package": true }))));
        let Output { nar, size } = page_store.update(None, offers.into());

        let mut terms = first_terms();
        terms.roster = json!({ "version": 1, "attesters": { "a": { "key": key("a") } } });
        terms.policy = json!({ "rule": "a", "fresh": "1 day" });
        terms.packages[0] = terms.packages[0].with_catalogue(Catalogue { nar, size, count: 2 });

        let member = |name| Member {
            feed: Feed::new(name),
            statements: Vec::new(),
            heard: Vec::new(),
            finished: BTreeMap::new(),
            report: None,
        };
        Self {
            graph: Graph::new(GRAPH),
            group: Document::draft(&terms, None).unwrap(),
            set: terms.packages.remove(0),
            members: MEMBERS.map(member).into(),
            revocations: Vec::new(),
            page_store,
        }
    }

    fn evidence(&self) -> Vec<Evidence> {
        let feeds = self.members.iter().flat_map(|member| &member.statements);
        feeds.map(statement).chain(self.revocations.clone()).collect()
    }

    fn sign(&mut self, member: usize, body: Body) {
        let member = &mut self.members[member];
        member.statements.push(member.feed.append(body));
    }

    fn apply(&mut self, event: &Event) {
        let earlier = |member: usize, age: u64| {
            (self.members[member].statements.len() as u64).checked_sub(1 + age)
        };
        match *event {
            Event::Build { member, package, steps, deviation, has_proofs } => {
                let mut details = self.details(package, deviation);
                let is_finished = steps >= details.steps.len();
                details.steps.truncate(steps);

                for step in &details.steps {
                    let execution_proof = has_proofs.then(|| ExecutionProof::from_bytes([7; 32]));
                    let (action, outputs, platform) =
                        (step.action, step.outputs.clone(), platform(""));
                    self.sign(
                        member,
                        Body::Built(Attestation { action, outputs, execution_proof, platform }),
                    );
                }
                if is_finished {
                    self.members[member]
                        .finished
                        .insert(details.steps[details.steps.len() - 1].name.to_string(), details);
                }
            }
            Event::Retract { member, age } => {
                if let Some(seq) = earlier(member, age) {
                    self.sign(member, Body::Retract { first: seq, last: seq });
                }
            }
            Event::Revoke { member, age } => {
                self.revocations.extend(
                    earlier(member, age).map(|since| self.members[member].feed.revoke(since)),
                );
            }
            Event::Listen(member) => self.members[member].heard = self.evidence(),
            Event::Report(member) => self.report(member),
        }
    }

    fn details(&self, package: usize, deviation: Option<usize>) -> Details {
        let mut known = BTreeMap::<DerivationId, Outputs>::new();
        let mut steps = Vec::new();
        for (position, name) in PACKAGES[package].iter().enumerate() {
            let derivation = &self.graph.derivations[&self.graph.ids[*name]];
            let action =
                derivation.resolve(|input, output| Some(known[input][output].nar)).unwrap().id();
            let is_fetch = position == 0;
            let outputs = outputs_of(
                action,
                if deviation == Some(position) { "other" } else { "" },
                is_fetch,
            );

            known.insert(derivation.id(), outputs.clone());
            steps.push(Step {
                name: derivation.name().clone(),
                action,
                outputs,
                is_fetch,
                is_read: false,
            });
        }

        let derivation = self.graph.ids[*PACKAGES[package].last().unwrap()];
        let package = Package {
            derivation,
            output: None,
            main: None,
            version: None,
            description: None,
            access: Vec::new(),
        };
        Details { package, steps, bill: Value::Null }
    }

    fn report(&mut self, index: usize) {
        let member = &self.members[index];
        let own = Vec::from_iter(member.statements.iter().map(statement));
        let known = [&member.heard[..], &own].concat();
        let statuses = known.iter().collect();

        let mut entries = BTreeMap::new();
        for (name, details) in &member.finished {
            let claims =
                |action: &ActionId| Ok::<_, Infallible>(about(&own, action).cloned().collect());
            let Ok(entry) = SignedResult::from_votes(
                self.page_store.pages.add(details),
                &details.steps,
                &statuses,
                claims,
            );
            entries.insert(name.clone(), entry.map(|entry| json!(entry)));
        }
        let is_other = |signed: &&Signed| matches!(signed.statement().body, Body::Retract { .. });
        let others = Vec::from_iter(member.statements.iter().filter(is_other).cloned());
        let report = Report {
            seq: member.statements.len() as u64,
            keys: vec![key(MEMBERS[index])],
            tables: [(self.set.nar, self.page_store.update(None, entries))].into(),
            disputed: Some(disputed(&known)),
            accused: BTreeSet::new(),
            statements: results::lasting(&self.group, &others)
                .into_iter()
                .map(Encoded::from)
                .collect(),
        };

        let page = self.page_store.pages.add(&report);
        self.sign(index, results::statement(&self.group, page));
        self.members[index].report = Some((page, known));
    }

    /// Returns the reports, and the other evidence of a user who keeps only tails. Such a user gets the
    /// whole feed of a key that has no report, or that is revoked.
    fn checkpoints(&self) -> (Vec<Signature>, Vec<Evidence>) {
        let mut signatures = Vec::new();
        let mut evidence = self.revocations.clone();
        let statuses: KeyStatuses = self.revocations.iter().collect();

        for (name, member) in MEMBERS.iter().zip(&self.members) {
            let key = key(name);
            let page = member.report.as_ref().map(|(page, _)| *page);
            let report: Option<Report> =
                page.and_then(|page| page::read(&|pages| self.page_store.load(pages), page));

            let mut kept = member.statements.clone();
            if let Some(report) = report.as_ref().filter(|_| statuses.get(&key).is_none()) {
                kept.drain(..report.seq as usize);
                kept.extend(report.earlier_statements(kept[0].statement()).unwrap());
            }
            evidence.extend(kept.iter().map(statement));

            let is_revoked = |report: &Report| {
                statuses.get(&key).is_some_and(|status| status.invalidation(report.seq).is_some())
            };
            if page.is_some() && !report.as_ref().is_some_and(is_revoked) {
                signatures.push(Signature { key, page, report });
            }
        }
        (signatures, evidence)
    }

    fn short_way(&self, name: &str, policy: &Policy) -> Result<Details, Doubt> {
        let (signatures, evidence) = self.checkpoints();
        let statuses = evidence.iter().collect();
        let verifier = Verifier {
            signatures: &signatures,
            disputed: &Default::default(),
            voters: &voters(&statuses),
            statuses: &statuses,
            policy,
        };

        let load = |pages: &[Output]| self.page_store.load(pages);
        let found = verifier.find(&load, &self.set, name)?;
        let details: Details =
            page::read(&load, Verifier::agreed_details(&found.supports)?).ok_or(Doubt::Withheld)?;

        let known = details.steps.iter().flat_map(|step| about(&evidence, &step.action));
        let known = Vec::from_iter(known.filter_map(ActionClaim::from_statement));
        verifier.accept(&found.offer, &found.supports, &details, &known).map(|_| details)
    }

    fn long_way(&self, name: &str, policy: &Policy) -> Resolution {
        let evidence = self.evidence();
        let mut lookup = Graph::default();
        for claim in statements(&evidence).filter_map(ActionClaim::from_statement) {
            lookup.claims.entry(claim.action).or_default().push(claim);
        }
        let voters = voters(&evidence.iter().collect());
        resolve(
            &self.graph.derivations,
            &[self.graph.ids[name]].into(),
            &mut lookup,
            &voters,
            policy,
        )
        .unwrap()
    }

    /// Returns `true` if members disagree about a step, but no report that counts was signed in that knowledge.
    fn has_untold_dispute(&self, details: &Details) -> bool {
        let (signatures, _) = self.checkpoints();
        let mut untold = disputed(&self.evidence());
        for (page, known) in self.members.iter().flat_map(|member| &member.report) {
            if signatures.iter().any(|signature| signature.page == Some(*page)) {
                untold = &untold - &disputed(known);
            }
        }
        details.steps.iter().any(|step| untold.contains(&step.action))
    }
}

/// Returns the outputs of the package, if the whole graph accepts them without any dissent.
fn undisputed(resolution: &Resolution) -> Option<&Outputs> {
    let is_quiet = resolution.nodes.iter().all(|node| node.state.dissent().next().is_none());
    resolution.nodes.last()?.state.outputs().filter(|_| resolution.is_complete() && is_quiet)
}

fn event() -> impl Strategy<Value = Event> {
    let member = || 0..MEMBERS.len();
    let deviation = prop::option::weighted(0.1, 1..4_usize);
    let build = (member(), 0..PACKAGES.len(), 2..8_usize, deviation, prop::bool::weighted(0.9));
    prop_oneof![
        20 => build.prop_map(|(member, package, steps, deviation, has_proofs)| Event::Build { member, package, steps, deviation, has_proofs }),
        4 => (member(), 0..8_u64).prop_map(|(member, age)| Event::Retract { member, age }),
        1 => (member(), 0..8_u64).prop_map(|(member, age)| Event::Revoke { member, age }),
        4 => member().prop_map(Event::Listen),
        16 => member().prop_map(Event::Report),
    ]
}

fn policy() -> impl Strategy<Value = Value> {
    let rules = vec![
        json!({ "atLeast": 1, "of": "all" }),
        json!({ "atLeast": 2, "of": "all" }),
        json!({ "atLeast": 2, "of": "all", "distinct": "operator" }),
        json!({ "atLeast": "all", "of": "all" }),
    ];
    let choose = prop::sample::select;
    (prop::sample::select(rules), choose(vec!["hold", "alarm", "ignore"]), choose(vec!["any", "present"]))
        .prop_map(|(rule, dissent, proof)| json!({ "rule": rule, "dissent": dissent, "executionProof": proof }))
}

/// Compares both ways for one package, and returns the kind of the case.
fn compare(
    history: &mut History,
    name: &str,
    policy: &Policy,
) -> Result<&'static str, TestCaseError> {
    let long = history.long_way(name, policy);
    let details = match history.short_way(name, policy) {
        Ok(details) => details,
        Err(Doubt::Dispute(_) | Doubt::Entries) => return Ok("disputed"),
        Err(_) => return Ok("too few"),
    };

    if undisputed(&long) != details.steps.last().map(|last| &last.outputs) {
        prop_assert!(
            history.has_untold_dispute(&details),
            "only the entries accept {}: {:?}",
            name,
            long
        );
        return Ok("untold dispute");
    }

    // Whichever page a source withholds, the user gets the same package or none.
    let mut is_needed = false;
    for (nar, archive) in history.page_store.pages.0.clone() {
        history.page_store.pages.0.remove(&nar);
        match history.short_way(name, policy) {
            Ok(other) => prop_assert_eq!(&other, &details),
            Err(doubt) => {
                prop_assert_eq!(doubt, Doubt::Withheld);
                is_needed = true;
            }
        }
        history.page_store.pages.0.insert(nar, archive);
        if is_needed {
            break;
        }
    }
    prop_assert!(is_needed);
    Ok("accepted")
}

/// `RESULTS_SEED` and `PROPTEST_CASES` select other histories.
#[test]
fn entries_accept_only_what_the_whole_graph_accepts() {
    let seed = std::env::var("RESULTS_SEED").map_or(0, |seed| seed.parse().unwrap());
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
    let seen = RefCell::new(BTreeSet::new());

    let histories = (prop::collection::vec(event(), 0..30), policy());
    let result =
        TestRunner::new_with_rng(cases(400), random).run(&histories, |(events, policy)| {
            let policy = Policy::compile(&policy, &roster(ROSTER), NOW).unwrap();
            let mut history = History::new();
            events.iter().for_each(|event| history.apply(event));
            for name in ["app", "tool"] {
                seen.borrow_mut().insert(compare(&mut history, name, &policy)?);
            }

            // Running members soon hear everything and sign again. No dispute is untold then.
            (0..MEMBERS.len()).for_each(|member| history.apply(&Event::Listen(member)));
            (0..MEMBERS.len()).for_each(|member| history.apply(&Event::Report(member)));
            for name in ["app", "tool"] {
                let kind = compare(&mut history, name, &policy)?;
                prop_assert!(kind != "untold dispute" || !history.revocations.is_empty());
            }
            Ok(())
        });

    result.unwrap();
    assert!(seen.into_inner().is_superset(&["accepted", "disputed", "too few"].into()));
}

#[test]
fn dissent_before_a_report_is_hidden_only_until_a_member_knows_both_sides() {
    let policy =
        Policy::compile(&json!({ "rule": "a", "dissent": "hold" }), &roster(ROSTER), NOW).unwrap();
    let mut history = History::new();
    let mut after = |events: &[Event]| {
        events.iter().for_each(|event| history.apply(event));
        compare(&mut history, "app", &policy).unwrap()
    };
    let build = |member, steps, deviation| Event::Build {
        member,
        package: 0,
        steps,
        deviation,
        has_proofs: true,
    };

    assert_eq!(after(&[build(0, 4, None), Event::Report(0)]), "accepted");
    assert_eq!(after(&[build(1, 2, Some(1))]), "disputed");
    assert_eq!(after(&[Event::Report(1)]), "untold dispute");
    assert_eq!(after(&[Event::Listen(2), Event::Report(2)]), "disputed");
}

#[test]
fn entries_suffice_for_members_who_agree() {
    let policy = |policy| Policy::compile(&policy, &roster(ROSTER), NOW).unwrap();
    let two = policy(json!({ "rule": { "atLeast": 2, "of": "all" } }));
    let mut history = History::new();
    let mut finish = |member| {
        history.apply(&Event::Build {
            member,
            package: 0,
            steps: 4,
            deviation: None,
            has_proofs: true,
        });
        history.apply(&Event::Report(member));
        history.short_way("app", &two).map(drop)
    };
    assert_eq!(finish(0), Err(Doubt::Quorum));
    assert_eq!(finish(1), Ok(()));

    for uneven in [
        json!({ "rule": "a", "overrides": [{ "package": "compiler", "rule": "c" }] }),
        json!({ "rule": "a", "executionProof": "known" }),
        json!({ "rule": { "atLeast": 2, "of": "all", "distinct": "arch" } }),
    ] {
        assert_eq!(history.short_way("app", &policy(uneven)), Err(Doubt::Policy));
    }

    // The retraction concerns the compiler, whose votes the user never sees.
    history.apply(&Event::Retract { member: 1, age: 3 });
    assert_eq!(history.short_way("app", &two), Err(Doubt::Quorum));
    history.apply(&Event::Report(1));
    assert_eq!(history.short_way("app", &two), Err(Doubt::Quorum));
}
