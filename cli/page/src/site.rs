//! Judges the packages of a site by the visitor's roster and policy, and plans builds.

use std::{collections::BTreeMap, convert::Infallible};

use protocol::{
    action::Action,
    derivation::{Derivation, Input, Kind},
    id::{ActionId, DerivationId, NarHash},
    key::AttesterKey,
    name::Name,
    site::GraphFile,
    sri::Algorithm,
    statement::Attestation,
};
use serde_json::{Value, json};
use trust::{
    coalition::{Exposure, who_can_fool},
    collections::inserted,
    key_status::Invalidation,
    ledger::{
        ActionClaim, CheckedProofs, ClaimedResult, Claims, ExclusionReason, Execution, Ineligible,
        ProofStatus, Voters,
    },
    policy::Policy,
    resolve::{self, NodeState, OutputLookup, OutputSource, ResolvedNode},
    roster::{Roster, SELF},
    verdict::{Outcome, Verdict},
};

use crate::{Result, describe, feeds::Feeds};

/// Maximum number of engines that are shown for one voter.
const ENGINES_MAX: usize = 8;

/// Everything that the page knows.
#[derive(Default)]
pub struct Site {
    pub graph: GraphFile,
    /// The part of the graph that has been resolved.
    derivations: BTreeMap<DerivationId, Derivation>,
    pub feeds: Feeds,
    /// The executions in this browser.
    pub own: BTreeMap<ActionId, Execution>,
    trust: Option<Trust>,
}

/// The visitor's roster and policy, applied to the known feeds.
struct Trust {
    voters: Voters,
    policy: Policy,
    is_adopted: bool,
    claims: BTreeMap<ActionId, Vec<ActionClaim>>,
}

/// The claims and the executions from which outputs are resolved.
struct Lookup<'s> {
    trust: &'s Trust,
    own: &'s BTreeMap<ActionId, Execution>,
}

impl OutputLookup for Lookup<'_> {
    type Error = Infallible;

    fn claims(&mut self, action: &ActionId) -> Result<Vec<ActionClaim>, Infallible> {
        Ok(self.trust.claims.get(action).cloned().unwrap_or_default())
    }

    fn execution(&mut self, action: &ActionId) -> Result<Option<Execution>, Infallible> {
        Ok(self.own.get(action).cloned())
    }

    fn has_archive(&mut self, _: &NarHash) -> Result<bool, Infallible> {
        Ok(true)
    }
}

impl Trust {
    fn claims(&self, action: &ActionId, own: &Execution) -> Claims {
        let names = inserted(own.outputs.keys().cloned());
        self.voters.claims(
            action,
            Some(&names),
            self.claims.get(action).into_iter().flatten(),
            Some(own),
        )
    }
}

fn parse_roster(text: &str) -> Result<Roster> {
    Ok(Roster::parse(text)
        .map_err(|error| format!("The roster is invalid: {}", describe(&error)))?)
}

impl Site {
    /// Returns the keys of a roster with their known successors, each with its voter's name.
    pub fn keys(&self, roster: &str, now: u64) -> Result<Vec<(AttesterKey, Name)>> {
        let voters = Voters::new(&parse_roster(roster)?, None, &self.feeds.statuses(), now);
        Ok(voters.keys().map(|(key, name)| (*key, name.clone())).collect())
    }

    /// Applies a roster and a policy to the current feeds. Returns the voters and all warnings.
    pub fn trust(
        &mut self,
        roster: &str,
        policy: &Value,
        is_adopted: bool,
        now: u64,
    ) -> Result<Value> {
        let roster = parse_roster(roster)?;
        let policy = Policy::compile(policy, &roster, now)
            .map_err(|error| format!("The policy is invalid: {}", describe(&error)))?;
        let statuses = self.feeds.statuses();
        let voters = Voters::new(&roster, None, &statuses, now).with_heads(self.feeds.heads(), now);
        let mut claims = BTreeMap::<_, Vec<_>>::new();
        for claim in self.feeds.entries().filter_map(ActionClaim::from_statement) {
            claims.entry(claim.action).or_default().push(claim);
        }
        let mut trust = Trust { voters, policy, is_adopted, claims };
        let mut checked = CheckedProofs::default();
        self.own.iter().for_each(|(action, own)| checked.add(&trust.claims(action, own)));
        trust.voters = trust.voters.with_checked_proofs(checked);

        let Trust { voters, policy, .. } = self.trust.insert(trust);
        let mut warnings: Vec<_> = policy.notes().iter().map(ToString::to_string).collect();
        let exposures = policy
            .package_policies()
            .map(|package_policy| who_can_fool(&package_policy, voters.ineligible()));
        if let Some(Exposure::Coalition { operators, .. }) =
            exposures.min_by_key(|exposure| exposure.size().unwrap_or(usize::MAX))
            && let [operator] = Vec::from_iter(operators).as_slice()
        {
            warnings.push(format!("{operator} alone can make this policy accept wrong outputs"));
        }
        let voter = |(name, attester): (&Name, &trust::roster::Attester)| {
            let ineligible = voters.ineligible().get(name).map(|reason| match reason {
                Ineligible::Expired { .. } => "its entry has expired",
                Ineligible::SameAs { .. } => "it has the key of another builder",
                Ineligible::TooManySuccessors => "its key has too many successors",
                Ineligible::Invalidated(Invalidation::Equivocated) => {
                    "its key has signed two different feeds"
                }
                Ineligible::Invalidated(_) => "its key is revoked",
            });
            json!({
                "name": name,
                "key": attester.key,
                "asOf": voters.as_of(name),
                "ineligible": ineligible,
            })
        };
        let voters = Value::from_iter(roster.iter().map(voter));
        let rules = trust::policy::words::rules(policy);
        Ok(json!({ "voters": voters, "rules": rules, "warnings": warnings }))
    }

    fn current_trust(&self) -> Result<&Trust> {
        Ok(self.trust.as_ref().ok_or("no roster is loaded")?)
    }

    fn resolve(&mut self, roots: &[DerivationId]) -> Result<Vec<ResolvedNode>> {
        self.graph.decode(roots, &mut self.derivations)?;
        let trust = self.current_trust()?;
        let roots = inserted(roots.iter().copied());
        let lookup = &mut Lookup { trust, own: &self.own };
        Ok(resolve::resolve(&self.derivations, &roots, lookup, &trust.voters, &trust.policy)?.nodes)
    }

    /// Returns a summary for each root. It covers all dependencies (SPEC §16).
    pub fn judge(&mut self, roots: &[DerivationId]) -> Result<Value> {
        let nodes = self.resolve(roots)?;
        let indices: BTreeMap<_, usize> =
            inserted(nodes.iter().map(|node| node.derivation).zip(0..));
        let index = |id: &DerivationId| indices[id];
        let dependencies = |node: &ResolvedNode| {
            Vec::from_iter(self.derivations[&node.derivation].dependencies().iter().map(index))
        };
        let dependencies: Vec<_> = nodes.iter().map(dependencies).collect();
        let summarize = |root: &DerivationId| -> Result<Value> {
            let mut summary = Summary::default();
            let mut is_seen = vec![false; nodes.len()];
            let mut stack = vec![index(root)];
            while let Some(at) = stack.pop() {
                if !std::mem::replace(&mut is_seen[at], true) {
                    summary.add(&nodes[at].name, &nodes[at].state);
                    stack.extend(&dependencies[at]);
                }
            }
            Ok(summary.finish(&nodes[index(root)].state, self.current_trust()?.is_adopted))
        };
        roots.iter().map(summarize).collect()
    }

    /// Returns the derivations that a root needs. Each comes after its dependencies.
    pub fn plan(&mut self, root: DerivationId) -> Result<Value> {
        let nodes = self.resolve(&[root])?;
        let describe = |node: &ResolvedNode| {
            let derivation = &self.derivations[&node.derivation];
            let inputs = match derivation.kind() {
                Kind::Build(build) => Some(build.inputs.values()),
                Kind::Fetch(_) => None,
            };
            let sources = inputs.into_iter().flatten().filter_map(|input| match input {
                Input::Nar(nar) => Some(nar.to_string()),
                Input::Output { .. } => None,
            });
            json!({
                "id": node.derivation,
                "name": node.name,
                "dependencies": derivation.dependencies(),
                "sources": Value::from_iter(sources),
            })
        };
        Ok(nodes.iter().map(describe).collect())
    }

    /// Resolves a derivation, with the `edited` versions of its sources. Returns the action, and all
    /// that is known about it.
    pub fn action(
        &self,
        id: &DerivationId,
        known: impl Fn(&DerivationId, &Name) -> Option<NarHash>,
        edited: impl Fn(&NarHash) -> Option<NarHash>,
    ) -> Result<(Action, Value)> {
        let trust = self.current_trust()?;
        let derivation = self.derivations.get(id).ok_or("unknown derivation")?;
        let mut action = derivation.resolve(known)?;
        if let Action::Build(build) = &mut action {
            for (name, nar) in &mut build.inputs {
                if build.sources.contains(name) {
                    *nar = edited(nar).unwrap_or(*nar);
                }
            }
        }
        let id = action.id();
        let policy = trust.policy.for_package(derivation.name());
        let lookup = &mut Lookup { trust, own: &self.own };
        let Ok((accepted, _)) =
            resolve::outputs(&id, Some(&action.outputs()), lookup, &trust.voters, &policy);
        let accepted = accepted.filter(|(_, by)| trust.is_adopted || *by == OutputSource::Local);
        let claimed =
            trust.claims.get(&id).into_iter().flatten().filter_map(|claim| match &claim.result {
                ClaimedResult::Built { outputs, .. } => Some(outputs),
                ClaimedResult::Failed { .. } => None,
            });
        let needs_votes =
            matches!(&action, Action::Fetch(fetch) if fetch.sri.algorithm() == Algorithm::GoModule);
        let about = json!({
            "id": id,
            "isFetch": matches!(action, Action::Fetch(_)),
            "needsVotes": needs_votes,
            "inputs": Vec::from_iter(action.inputs()),
            "accepted": accepted.map(|(outputs, _)| outputs),
            "claimed": Vec::from_iter(claimed),
        });
        Ok((action, about))
    }

    /// Compares an execution in this browser with the claims of all voters.
    pub fn compare(&self, action: &ActionId) -> Result<Value> {
        let own = self.own.get(action).ok_or("the action was not executed here")?;
        let claims = self.current_trust()?.claims(action, own);
        let mut agree = Vec::new();
        let mut differ = Vec::new();
        let mut copied = Vec::new();
        for (voter, vote) in claims.votes().filter(|(voter, _)| voter.as_str() != SELF) {
            if vote.outputs == own.outputs {
                agree.push(voter);
            } else {
                differ.push(voter);
            }
        }
        let proven = claims.votes().filter(|(voter, vote)| {
            vote.execution_proof == ProofStatus::Verified && voter.as_str() != SELF
        });
        let proven = Vec::from_iter(proven.map(|(voter, _)| voter));
        for claim in &claims.excluded {
            match claim.reason {
                ExclusionReason::WrongProof => copied.push(&claim.voter),
                ExclusionReason::Ineligible(_) | ExclusionReason::Invalidated(_) => {}
                _ if claim.outputs.as_ref() == Some(&own.outputs) => {}
                _ => differ.push(&claim.voter),
            }
        }
        Ok(json!({ "agree": agree, "proven": proven, "differ": differ, "copied": copied }))
    }

    /// Returns an attestation for each execution in this browser.
    pub fn attestations(&self, attester: &AttesterKey) -> Vec<Attestation> {
        let attestation = |(action, own): (&ActionId, &Execution)| Attestation {
            action: *action,
            outputs: own.outputs.clone(),
            execution_proof: own
                .transcript
                .map(|transcript| transcript.execution_proof(attester, action)),
            platform: own.platform.clone(),
        };
        self.own.iter().map(attestation).collect()
    }
}

/// The verdicts on a package and its dependencies.
#[derive(Default)]
struct Summary<'r> {
    actions: usize,
    /// The number of actions that this browser has executed.
    executed: usize,
    /// The derivation that prevents acceptance. A dispute takes precedence.
    obstacle: Option<(&'r Name, &'r Verdict)>,
    /// The derivations that are accepted despite dissent.
    dissent: Vec<String>,
    voters: BTreeMap<&'r Name, Votes<'r>>,
}

#[derive(Default)]
struct Votes<'r> {
    agreeing: usize,
    differing: usize,
    engines: Vec<&'r Name>,
}

impl<'r> Summary<'r> {
    fn add(&mut self, name: &'r Name, state: &'r NodeState) {
        self.actions += 1;
        self.executed +=
            usize::from(matches!(state, NodeState::Accepted { by: OutputSource::Local, .. }));
        let Some(verdict) = state.verdict() else { return };
        let sides = &verdict.reasoning.sides;
        let leading = state.outputs().or(sides.first().map(|side| &side.outputs));
        for side in sides {
            for vote in &side.votes {
                let votes = self.voters.entry(&vote.voter).or_default();
                if Some(&side.outputs) == leading {
                    votes.agreeing += 1;
                } else {
                    votes.differing += 1;
                }
                if votes.engines.len() < ENGINES_MAX
                    && !votes.engines.contains(&&vote.platform.engine)
                {
                    votes.engines.push(&vote.platform.engine);
                }
            }
        }
        if state.outputs().is_none() {
            if self.obstacle.is_none() || verdict.outcome == Outcome::Disputed {
                self.obstacle = Some((name, verdict));
            }
        } else {
            self.dissent.extend(
                state
                    .dissent()
                    .map(|vote| format!("{} got different outputs for {name}", vote.voter)),
            );
        }
    }

    fn finish(self, root: &NodeState, is_adopted: bool) -> Value {
        let is_judged = is_adopted || self.executed == self.actions;
        let (state, reason) = match (self.obstacle, root) {
            _ if !is_judged => ("unjudged", "no roster is adopted".into()),
            (Some((name, verdict)), _) => {
                let state =
                    if verdict.outcome == Outcome::Disputed { "disputed" } else { "pending" };
                (state, format!("{name} is {verdict}"))
            }
            (None, NodeState::Accepted { by: OutputSource::Quorum, verdict, .. }) => {
                ("accepted", verdict.to_string())
            }
            (None, _) => ("built", "your own result needs no votes".into()),
        };
        let voter = |(name, votes): (&&Name, &Votes<'_>)| {
            json!({
                "name": name,
                "agreeing": votes.agreeing,
                "differing": votes.differing,
                "engines": votes.engines,
            })
        };
        json!({
            "state": state,
            "reason": reason,
            "outputs": root.outputs().filter(|_| is_judged),
            "actions": self.actions,
            "dissent": self.dissent,
            "voters": Value::from_iter(self.voters.iter().map(voter)),
        })
    }
}
