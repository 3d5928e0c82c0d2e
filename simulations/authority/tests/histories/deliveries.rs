//! A model of the way from a set to a user's program: sets, catalogues, a rotation and tails.
//!
//! The attacker has one member's machine, which may be the admin's, and all mirrors. It also gets
//! the key that Bob has retired.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, LazyLock, Mutex},
};

use protocol::{evidence::Evidence, feed::Head, id::NarHash, statement::Signed};
use stateright::{Model, Property};
use trust::{
    group::{
        Chain, PackageSet,
        approvals::Approval,
        sets::{ConfirmedSets, Witnesses},
    },
    key_status::KeyStatuses,
    ledger::Voters,
    policy::Policy,
    results::{
        Details,
        known::KnownEntries,
        page,
        verdict::{Signature, Verifier},
    },
};

use crate::{
    results::{self, Change, FALSE_OUTPUT, SignedTail, TOOL, Tail, true_output},
    world::Party,
};

pub(crate) const NO_SECRET_SET: &str = "the user takes only a set that an honest member has seen";
pub(crate) const NO_REDIRECTION: &str = "a name never gives another package of its set";
pub(crate) const NO_RETIRED_VOTE: &str = "a key that the user knows as retired decides nothing";

/// Maximum number of changes in a history. A rotation counts as one.
const CHANGES_MAX: usize = 2;

/// Maximum number of tails of Bob's first key whose order the user remembers.
const ORDERED_TAILS_MAX: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Rules {
    Current,
    /// The rules of release 0.6.0: a user takes the due set, follows the catalogue's aliases, and
    /// keeps only the tail that ends latest.
    Unchecked,
}

pub(crate) struct Deliveries {
    pub(crate) rules: Rules,
}

/// Everything that the user has received.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct User {
    changes: Vec<Change>,
    /// The tails of Bob's first key, in the order of their arrival.
    bobs: Vec<Tail>,
    /// The latest tail of each other key.
    others: BTreeMap<Party, Tail>,
    confirmed: ConfirmedSets,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct State {
    broken: Party,
    changes: Vec<Change>,
    /// The last tail of each honest key.
    honest: BTreeMap<Party, Tail>,
    /// The indexes of the versions that an honest member has acknowledged.
    witnessed: BTreeSet<usize>,
    user: User,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Sign(Change),
    /// An honest member gets the latest version, builds its set and signs a report.
    Build(Party),
    Rotate,
    /// The user gets the next version.
    Adopt,
    Deliver(Tail),
}

/// The evidence and the reports on which the user decides.
struct Knowledge {
    statuses: KeyStatuses,
    /// `None` if the end of a feed is unknown.
    tails: BTreeMap<Party, Option<Arc<SignedTail>>>,
}

fn report_of(signer: Party, version: usize) -> Tail {
    Tail { signer, seq: 20 * (version as u64 + 1), version, is_lie: false, successor: None }
}

impl User {
    /// `chain` has all versions, because a tail may acknowledge one that the user lacks.
    fn knowledge(&self, chain: &Chain, rules: Rules) -> Knowledge {
        let mut tails = BTreeMap::new();
        let mut statements = Vec::<Signed>::new();
        for (signer, tail) in &self.others {
            tails.insert(*signer, Some(tail.sign(chain)));
        }

        let mut known = KnownEntries::default();
        let mut forks = Vec::new();
        for tail in self.bobs.iter().filter(|_| rules == Rules::Current) {
            forks.extend(tail.sign(chain).entries.iter().filter_map(|entry| known.add(entry)));
        }
        let is_usable =
            |tail: &&Tail| known.admits(&Head::after(tail.sign(chain).entries.last().unwrap()));
        let used = self.bobs.iter().filter(is_usable).max_by_key(|tail| tail.len());
        if !self.bobs.is_empty() {
            tails.insert(Party::Bob, used.map(|tail| tail.sign(chain)));
        }

        statements.extend(known.statements().cloned());
        statements.extend(tails.values().flatten().flat_map(|tail| tail.entries.clone()));
        let evidence = statements.into_iter().map(Evidence::Statement);
        let evidence =
            Vec::from_iter(evidence.chain(forks.into_iter().map(Evidence::Equivocation)));
        Knowledge { statuses: evidence.iter().collect(), tails }
    }

    fn confirm_sets(&mut self, all: &Chain, rules: Rules) {
        let Knowledge { statuses, tails } = self.knowledge(all, rules);
        let chain = results::chain(&self.changes);
        let acknowledgement = |tail: &Arc<SignedTail>| {
            let signed = tail.acknowledgement.statement();
            let version = all.current().acknowledged_by(&signed.body).unwrap();
            Approval { key: signed.attester, seq: signed.seq, version }
        };

        let acknowledgements = Vec::from_iter(tails.values().flatten().map(acknowledgement));
        self.confirmed.confirm(&Witnesses::new(
            &chain,
            chain.current(),
            &acknowledgements,
            &statuses,
            0,
        ));
    }

    fn set(&self, rules: Rules) -> PackageSet {
        let chain = results::chain(&self.changes);
        match rules {
            Rules::Current => self.confirmed.choice(&chain, 0).current.clone(),
            Rules::Unchecked => chain.current().packages(0).clone(),
        }
    }

    /// Returns the output that signed results accept for [`TOOL`]. No member is ever stale, which is
    /// the best case for an attacker.
    fn accepted(&self, all: &Chain, rules: Rules) -> Option<NarHash> {
        let Knowledge { statuses, tails } = &self.knowledge(all, rules);
        let group = all.current();
        let voters = &Voters::new(group.members(), None, statuses, 0);
        let policy = &Policy::compile(&group.terms().policy, group.members(), 0).unwrap().ageless();

        // Only the report of a member's last key applies.
        let next = statuses.get(&Party::Bob.key()).and_then(|status| status.successor());
        let is_replaced = tails.keys().any(|signer| Some(signer.key()) == next);
        let mut signatures = Vec::new();
        for (signer, tail) in tails {
            if voters.name_of(&signer.key()).is_some() && !(is_replaced && *signer == Party::Bob) {
                let (page, report) =
                    tail.as_ref().map(|tail| (tail.page, tail.report.clone())).unzip();
                signatures.push(Signature { key: signer.key(), page, report });
            }
        }
        let verifier = Verifier {
            signatures: &signatures,
            disputed: &BTreeSet::new(),
            voters,
            statuses,
            policy,
        };

        let set = self.set(rules);
        let mut found = verifier.find(&results::load, &set, TOOL).ok()?;
        if let Some(target) = found.offer.same_as.clone().filter(|_| rules == Rules::Unchecked) {
            found = verifier.find(&results::load, &set, &target).ok()?;
        }
        let details: Details =
            page::read(&results::load, Verifier::agreed_details(&found.supports).ok()?)?;
        let verdict = verifier.accept(&found.offer, &found.supports, &details, &[]).ok()?;
        Some(verdict.accepted()?.values().next()?.nar)
    }

    fn receive(&mut self, tail: Tail) -> Option<()> {
        if tail.signer != Party::Bob {
            let is_later = self.others.get(&tail.signer).is_none_or(|old| old.len() < tail.len());
            return is_later.then(|| _ = self.others.insert(tail.signer, tail));
        }

        // Bob's own later tail leaves nothing of an earlier one to remember.
        if self.bobs.contains(&tail) {
            return None;
        }
        self.bobs.retain(|old| tail.is_lie || old.is_lie);
        self.bobs.push(tail);
        (self.bobs.len() <= ORDERED_TAILS_MAX).then_some(())
    }

    fn knows_succession(&self) -> bool {
        self.bobs.iter().any(|tail| tail.successor == Some(Party::Successor))
    }
}

impl State {
    fn is_rotated(&self) -> bool {
        self.honest.contains_key(&Party::Successor)
    }

    /// Many states differ only in what the user does not know, and checking signatures is slow.
    fn accepted(&self, rules: Rules) -> Option<NarHash> {
        type Answers = HashMap<(User, Vec<Change>, Rules), Option<NarHash>>;
        static ANSWERS: LazyLock<Mutex<Answers>> = LazyLock::new(Mutex::default);

        let key = (self.user.clone(), self.changes.clone(), rules);
        let mut answers = ANSWERS.lock().unwrap();
        *answers
            .entry(key)
            .or_insert_with(|| self.user.accepted(&results::chain(&self.changes), rules))
    }

    /// Returns the tails that the attacker can sign for the user's version.
    fn forgeries(&self) -> Vec<Tail> {
        let lie =
            |signer, seq| Tail { seq, is_lie: true, ..report_of(signer, self.user.changes.len()) };
        let plausible = report_of(self.broken, self.user.changes.len());
        let mut tails = vec![plausible, lie(self.broken, plausible.seq + 10)];

        if self.is_rotated() {
            for retired in [lie(Party::Bob, 10), lie(Party::Bob, 1000)] {
                tails.extend([retired, Tail { successor: Some(Party::Puppet), ..retired }]);
            }
            tails.push(lie(Party::Puppet, 10));
        }
        tails
    }
}

impl Model for Deliveries {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let confirmed = ConfirmedSets::new(results::chain(&[]).current());
        let user =
            User { changes: Vec::new(), bobs: Vec::new(), others: BTreeMap::new(), confirmed };
        let begin = |broken| {
            let honest = [Party::Alice, Party::Bob, Party::Carol]
                .into_iter()
                .filter(|party| *party != broken);
            State {
                broken,
                changes: Vec::new(),
                honest: honest.map(|party| (party, report_of(party, 0))).collect(),
                witnessed: [0].into(),
                user: user.clone(),
            }
        };
        vec![begin(Party::Alice), begin(Party::Carol)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        if state.changes.len() + usize::from(state.is_rotated()) < CHANGES_MAX {
            steps.extend([Change::NewSet, Change::Return, Change::Withdraw].map(Step::Sign));
            steps.extend((state.broken == Party::Alice).then_some(Step::Sign(Change::Redirect)));
            steps.extend((!state.is_rotated()).then_some(Step::Rotate));
        }

        let active = state.honest.values().filter(|tail| tail.successor.is_none());
        steps.extend(active.map(|tail| Step::Build(tail.signer)));
        steps.push(Step::Adopt);
        steps.extend(state.honest.values().copied().chain(state.forgeries()).map(Step::Deliver));
    }

    fn next_state(&self, last: &State, step: Step) -> Option<State> {
        let mut state = last.clone();
        match step {
            Step::Sign(change) => state.changes.push(change),
            Step::Build(member) => {
                state.honest.insert(member, report_of(member, state.changes.len()));
                state.witnessed.insert(state.changes.len());
            }
            Step::Rotate => {
                let old = state.honest.get_mut(&Party::Bob)?;
                old.successor = Some(Party::Successor);
                let new = report_of(Party::Successor, old.version);
                state.honest.insert(Party::Successor, new);
            }
            Step::Adopt => state.user.changes.push(*state.changes.get(state.user.changes.len())?),
            Step::Deliver(tail) => state.user.receive(tail)?,
        }

        if state.user != last.user {
            state.user.confirm_sets(&results::chain(&state.changes), self.rules);
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        // Until the user hears of the succession, the attacker has two members' keys.
        fn has_one_key(state: &State) -> bool {
            state.user.bobs.iter().all(|tail| !tail.is_lie)
        }

        vec![
            Property::always(NO_SECRET_SET, |model: &Self, state: &State| {
                let chain = results::chain(&state.changes);
                let taken = state.user.set(model.rules).id();
                let mut seen =
                    state.witnessed.iter().map(|index| chain.versions()[*index].packages(0));
                !has_one_key(state) || seen.any(|set| set.id() == taken)
            }),
            Property::always(NO_REDIRECTION, |model: &Self, state: &State| {
                let expected = true_output(&state.user.set(model.rules).nar, TOOL);
                state.accepted(model.rules).is_none_or(|nar| nar == expected || nar == FALSE_OUTPUT)
            }),
            Property::always(
                "one key gets no false output accepted",
                |model: &Self, state: &State| {
                    !has_one_key(state) || state.accepted(model.rules) != Some(FALSE_OUTPUT)
                },
            ),
            Property::always(NO_RETIRED_VOTE, |model: &Self, state: &State| {
                !state.user.knows_succession() || state.accepted(model.rules) != Some(FALSE_OUTPUT)
            }),
            Property::sometimes(
                "a successor's result brings a new set",
                |model: &Self, state: &State| {
                    let has_only_honest = !state.user.others.contains_key(&state.broken);
                    state.user.changes == [Change::NewSet]
                        && has_only_honest
                        && state.user.knows_succession()
                        && state.user.bobs.iter().any(|tail| tail.is_lie)
                        && state.user.set(model.rules)
                            == *results::chain(&state.changes).current().packages(0)
                        && state.accepted(model.rules).is_some()
                },
            ),
        ]
    }
}
