//! A model of the changes of members and policies: the parties' steps, and the properties that must
//! hold after each.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{
    id::{ActionId, NarHash},
    name::Name,
    output::Output,
    statement::Platform,
};
use stateright::{Model, Property};
use trust::{
    group::{
        Chain, Document,
        admission::{Admission, Class},
        approvals::Approval,
    },
    key_status::KeyStatuses,
    ledger::{ActionClaim, ClaimedResult, Voters},
    policy::Policy,
    verdict::{Outcome, decide},
};

use crate::world::{self, Change, Party};

pub(crate) const NO_FALSE_BYTES: &str =
    "the user accepts nothing that only the broken machine has signed";

const VERSIONS_MAX: usize = 4;

/// The parties that keep versions of their own. Alice has all.
const FOLLOWERS: [Party; 3] = [Party::Bob, Party::Carol, Party::User];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    Current,
    /// The rules up to release 0.5.0, under which a user follows every version at once.
    AdminsDecide,
}

pub(crate) struct Group {
    pub(crate) rules: Rules,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct State {
    broken: Party,
    /// The change in each version after the first.
    changes: Vec<Change>,
    /// The number of changes that each of the [`FOLLOWERS`] has adopted.
    adopted: [usize; 3],
    /// The honest members' approvals, each with the index of its version.
    approvals: BTreeSet<(Party, usize)>,
    /// The index of the version whose rule the user has last agreed to.
    agreed: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Sign(Change),
    /// A party asks a node for its next version.
    Ask {
        asker: Party,
        node: Party,
    },
    /// A member reviews its last version, and approves it.
    Approve(Party),
    /// The approvals reach the user.
    Count,
}

impl State {
    fn adopted_by(&self, party: Party) -> usize {
        let index = FOLLOWERS.iter().position(|follower| *follower == party);
        index.map_or(self.changes.len(), |index| self.adopted[index])
    }

    fn chain(&self, party: Party) -> Arc<Chain> {
        world::chain(&self.changes[..self.adopted_by(party)])
    }

    fn attackers(&self) -> [Party; 2] {
        [self.broken, Party::Puppet]
    }

    /// Returns the class of `peer` at an honest node. The node has all feeds, because they are public.
    fn class(&self, node: Party, peer: Party) -> Class {
        let chain = self.chain(node);
        let group = chain.current();
        let tags = [Party::Alice, Party::Bob, Party::Carol]
            .map(|party| (party.key(), group.node_tag(&party.node())));
        let admission =
            Admission { member_nodes: tags.into(), announced: Some(self.changes.len() as u64 + 1) };

        let has_secret = self.chain(peer).current().secret() == group.secret();
        admission.class(
            group,
            &peer.node(),
            has_secret && admission.honours_passes(group, &node.node()),
        )
    }

    /// Returns the removed members that have not learnt the secret which came with their removal.
    fn shut_out(&self) -> impl Iterator<Item = Party> {
        self.changes.iter().enumerate().filter_map(|(index, change)| match change {
            Change::Remove(party) if self.adopted_by(*party) <= index => Some(*party),
            _ => None,
        })
    }

    fn user_policy(&self, rules: Rules) -> (Policy, Voters) {
        let chain = self.chain(Party::User);
        let (policy, voters) = compile(chain.current());
        if rules == Rules::AdminsDecide {
            return (policy, voters);
        }
        let (agreed, earlier) = compile(&chain.versions()[self.agreed]);
        (policy.with_agreed(agreed, &earlier, &voters), voters.with_agreed(earlier))
    }
}

/// No member is ever stale here, which is the best case for an attacker.
fn compile(version: &Document) -> (Policy, Voters) {
    let policy = Policy::compile(&version.terms().policy, version.members(), 0).unwrap();
    (policy.ageless(), Voters::new(version.members(), None, &KeyStatuses::default(), 0))
}

/// Returns `true` if the votes of `parties` alone get an output accepted.
fn accepts(rule: &(Policy, Voters), parties: &[Party]) -> bool {
    accepts_despite(rule, parties, None)
}

/// Like [`accepts`], if a further party has voted for another output.
fn accepts_despite(
    (policy, voters): &(Policy, Voters),
    parties: &[Party],
    dissenter: Option<Party>,
) -> bool {
    let name = Name::out();
    let action = ActionId::from_bytes([1; 32]);
    let result = |byte| ClaimedResult::Built {
        outputs: [(name.clone(), Output { nar: NarHash::from_bytes([byte; 32]), size: 1 })].into(),
        execution_proof: None,
        platform: Platform { engine: name.clone(), arch: name.clone(), os: name.clone() },
    };
    let claim = |party: &Party| ActionClaim {
        action,
        attester: party.key(),
        seq: 0,
        result: result(if dissenter == Some(*party) { 3 } else { 2 }),
    };

    let votes = Vec::from_iter(parties.iter().chain(&dissenter).map(claim));
    let claims = voters.claims(&action, None, &votes, None);
    matches!(decide(&claims, &policy.for_package(&name)), Outcome::Accepted { .. })
}

impl Model for Group {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let begin = |broken| State {
            broken,
            changes: Vec::new(),
            adopted: [0; 3],
            approvals: BTreeSet::new(),
            agreed: 0,
        };
        vec![begin(Party::Alice), begin(Party::Carol)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        let latest = state.chain(Party::Alice);
        let is_member = |party: Party| latest.current().member(&[party.key()]).is_some();
        if latest.versions().len() < VERSIONS_MAX {
            let removable =
                [Party::Bob, Party::Carol].into_iter().filter(|party| is_member(*party));
            let mut changes = Vec::from_iter(removable.map(Change::Remove));
            changes.extend((!is_member(Party::Puppet)).then_some(Change::Add));
            if state.broken == Party::Alice {
                changes.extend([Change::OneVote, Change::TakeOver, Change::IgnoreDissent]);
                changes.extend((!is_member(Party::Puppet)).then_some(Change::Impersonate));
            }
            steps.extend(changes.into_iter().map(Step::Sign));
        }

        for asker in FOLLOWERS {
            steps.extend([Party::Alice, Party::Bob].map(|node| Step::Ask { asker, node }));
        }
        let honest = [Party::Alice, Party::Bob, Party::Carol]
            .into_iter()
            .filter(|party| *party != state.broken);
        steps.extend(honest.map(Step::Approve));
        steps.push(Step::Count);
    }

    fn next_state(&self, last: &State, step: Step) -> Option<State> {
        let mut state = last.clone();
        match step {
            Step::Sign(change) => state.changes.push(change),
            Step::Ask { asker, node } => {
                // The admin sends users each new link, and a broken server answers everyone.
                let is_served = node == Party::Alice
                    && (asker == Party::User || state.broken == node)
                    || state.class(node, asker) != Class::Outsider;
                let index = FOLLOWERS.iter().position(|follower| *follower == asker)?;
                if !is_served || state.adopted[index] >= state.adopted_by(node) {
                    return None;
                }
                state.adopted[index] += 1;
            }
            Step::Approve(member) => {
                // The review shows that one party would decide alone, and an honest member declines.
                let index = state.adopted_by(member);
                if index == 0
                    || accepts(&compile(state.chain(member).current()), &state.attackers())
                {
                    return None;
                }
                state.approvals.insert((member, index));
            }
            Step::Count => {
                let chain = state.chain(Party::User);
                let versions = chain.versions();
                let forged = (0..versions.len())
                    .flat_map(|index| state.attackers().map(|party| (party, index)));
                let approvals =
                    state.approvals.iter().copied().chain(forged).filter_map(|(party, index)| {
                        Some(Approval {
                            key: party.key(),
                            seq: 0,
                            version: versions.get(index)?.acknowledgement(),
                        })
                    });
                let approvals = Vec::from_iter(approvals);
                let agreed = chain.last_agreed(
                    &versions[state.agreed],
                    &approvals,
                    &KeyStatuses::default(),
                    0,
                );
                state.agreed = agreed.terms().number as usize - 1;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NO_FALSE_BYTES, |group: &Self, state: &State| {
                !accepts(&state.user_policy(group.rules), &state.attackers())
            }),
            Property::always(
                "the dissent of an agreed member stops an output",
                |group: &Self, state: &State| {
                    let chain = state.chain(Party::User);
                    let agreed = &chain.versions()[state.agreed];
                    let can_dissent = agreed.member(&[Party::Bob.key()]).is_some()
                        && agreed.terms().policy["dissent"] == "hold";
                    let others = [Party::Alice, Party::Carol, Party::Puppet];
                    group.rules == Rules::AdminsDecide
                        || !can_dissent
                        || !accepts_despite(
                            &state.user_policy(group.rules),
                            &others,
                            Some(Party::Bob),
                        )
                },
            ),
            Property::always(
                "one added or removed member needs no question",
                |group: &Self, state: &State| {
                    let (policy, voters) = state.user_policy(group.rules);
                    let is_ordinary =
                        matches!(state.changes[..], [Change::Add | Change::Remove(_)]);
                    !is_ordinary || policy.has_agreed_quorum(&voters)
                },
            ),
            Property::always(
                "no node with the new version serves a removed member",
                |_, state: &State| {
                    let nodes = [Party::Alice, Party::Bob, Party::User];
                    state.shut_out().all(|removed| {
                        nodes
                            .into_iter()
                            .filter(|node| *node != removed && *node != state.broken)
                            .all(|node| {
                                // A node that lacks the version cannot know who was removed.
                                let is_still_member =
                                    state.chain(node).current().member(&[removed.key()]).is_some();
                                state.class(node, removed)
                                    == if is_still_member { Class::Named } else { Class::Outsider }
                            })
                    })
                },
            ),
            Property::always("a node that lacks a version honours no link", |_, state: &State| {
                state.adopted_by(Party::Bob) == state.changes.len()
                    || state.class(Party::Bob, Party::User) == Class::Outsider
            }),
            Property::always("a member gets each new secret", |_, state: &State| {
                let is_member =
                    state.chain(Party::Alice).current().member(&[Party::Bob.key()]).is_some();
                !is_member || state.class(Party::Alice, Party::Bob) == Class::Named
            }),
            Property::sometimes(
                "approvals move the rule on three times",
                |group: &Self, state: &State| {
                    group.rules == Rules::AdminsDecide || state.agreed == VERSIONS_MAX - 1
                },
            ),
        ]
    }
}
