//! Determines an action's provenance and judges every action in it (SPEC §16.1).
//!
//! ```text
//! feeds ─▶ Producers: archive ─▶ actions ─ peers ─▶ definitions ─ TrustState ─▶ verdicts
//!              ▲                                                                  │
//!              └────────────────────── inputs without an origin ◀─────────────────┘
//! ```
//!
//! Only signed statements say which action produced an archive. Peers only send the definitions of
//! actions, which are checked against their hashes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::{TrustState, package_name};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use net::control::{ControlError, NodeClient};
use protocol::{
    action::Action,
    id::{ActionId, NarHash},
    key::AttesterKey,
    name::Name,
    output::Outputs,
    statement::Body,
};
use store::{Fact, LookupError, RecordError, Store};
use trust::{
    ledger::Voters,
    limits::{PRODUCERS_MAX, PROVENANCE_SIZE_MAX},
    provenance::{Producer, Provenance, Source},
    resolve::OutputSource,
    verdict::Verdict,
};

/// Maximum number of actions that are requested from peers concurrently.
const LOOKUPS_MAX: usize = 8;

/// Maximum number of actions that are recorded in one batch. Each takes up to 1 MiB of memory.
const RECORDED_MAX: usize = 64;

/// Time after which peers are asked again about an action that none of them knew.
const UNKNOWN_INTERVAL: Duration = Duration::from_secs(10);

/// An error that can occur while checking provenance.
#[derive(Debug, thiserror::Error)]
pub enum ProvenanceError {
    #[error("{action} was built from too many actions")]
    TooLong { action: ActionId },
    #[error(transparent)]
    Node(#[from] ControlError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error("cannot record an action")]
    Record(#[from] RecordError),
}

/// The number of voters that name an action, and the action's earliest position in any one voter's
/// list of producers for the same archive.
type Rank = (Reverse<usize>, usize);

/// The actions that produced each archive, according to the statements in a set of feeds.
#[derive(Debug, Default)]
pub(crate) struct Producers {
    /// Triples of an archive, an action, and the index of a voter that names the action as the
    /// archive's producer. Unknown keys have no index.
    found: BTreeSet<(NarHash, ActionId, Option<usize>)>,
    /// The index of each voter.
    voters: BTreeMap<Name, usize>,
    /// Number of entries that have been read from each feed.
    read: BTreeMap<AttesterKey, u64>,
}

impl Producers {
    /// Adds any unread statements from `attesters`.
    pub(crate) fn read(
        &mut self,
        store: &Store,
        voters: &Voters,
        attesters: impl IntoIterator<Item = AttesterKey>,
    ) -> Result<(), LookupError> {
        for attester in attesters {
            let next = self.voters.len();
            let voter = voters.name_of(&attester);
            let voter = voter.map(|name| *self.voters.entry(name.clone()).or_insert(next));
            let read = self.read.entry(attester).or_default();
            for signed in store.statements(&attester, *read) {
                let signed = signed?;
                *read = signed.statement().seq.saturating_add(1);
                if let Body::Built(built) = &signed.statement().body {
                    let outputs = built.outputs.values();
                    self.found.extend(outputs.map(|output| (output.nar, built.action, voter)));
                }
            }
        }
        Ok(())
    }

    /// Returns the actions that produced an archive, according to the statements. At most
    /// [`PRODUCERS_MAX`] actions are returned, lowest rank first.
    pub(crate) fn all(&self, nar: &NarHash) -> Vec<ActionId> {
        self.ranked(nar).into_iter().map(|(_, action)| action).collect()
    }

    /// Like [`Producers::all`], but returns only the actions with the lowest rank.
    pub(crate) fn best(&self, nar: &NarHash) -> Vec<ActionId> {
        let ranked = self.ranked(nar);
        let best = ranked.first().map(|(rank, _)| *rank);
        let ranked = ranked.into_iter().take_while(|(rank, _)| Some(*rank) == best);
        ranked.map(|(_, action)| action).collect()
    }

    /// Ranks the actions that produced an archive.
    ///
    /// The more voters name an action, the lower its rank. Ties are broken round-robin: every
    /// voter's first action comes before any voter's second, and so on. A voter therefore cannot
    /// crowd out other voters' actions by naming many of its own.
    fn ranked(&self, nar: &NarHash) -> Vec<(Rank, ActionId)> {
        let first = (*nar, ActionId::from_bytes([0; 32]), None);
        let last = (*nar, ActionId::from_bytes([0xff; 32]), Some(usize::MAX));
        let mut named: BTreeMap<Option<usize>, usize> = BTreeMap::new();
        let mut ranks: BTreeMap<ActionId, Rank> = BTreeMap::new();
        for (_, action, voter) in self.found.range(first..=last) {
            let position = named.entry(*voter).or_default();
            let (Reverse(votes), lowest) = ranks.entry(*action).or_insert((Reverse(0), usize::MAX));
            *votes += usize::from(voter.is_some());
            *lowest = (*lowest).min(*position);
            *position += 1;
        }
        let mut ranked: Vec<_> = ranks.into_iter().map(|(action, rank)| (rank, action)).collect();
        ranked.sort_unstable();
        ranked.truncate(PRODUCERS_MAX);
        ranked
    }
}

/// Looks up actions in the store, and asks the connected peers for any that are missing. Returns
/// `None` for an action that no peer knows either.
pub(crate) fn definitions<'s>(
    store: &'s Store,
    node: Option<&'s NodeClient>,
    actions: BTreeSet<ActionId>,
) -> impl Stream<Item = Result<(ActionId, Option<Action>), ProvenanceError>> + Send + 's {
    let find = move |id: ActionId| async move {
        let known = match (store.action(&id)?, node) {
            (None, Some(node)) => node.lookup(id).await?.map(|known| known.action),
            (known, _) => known,
        };
        Ok((id, known))
    };
    stream::iter(actions).map(find).buffer_unordered(LOOKUPS_MAX)
}

/// The verdicts on an action and on everything that it was built from.
#[derive(Debug)]
pub struct JudgedProvenance {
    pub root: ActionId,
    /// The outputs of the action. `None` if they are not accepted, or if an input has no accepted
    /// origin.
    pub outputs: Option<Outputs>,
    /// The verdict on each action that was considered.
    pub verdicts: BTreeMap<ActionId, Verdict>,
    /// The actions whose outputs are not accepted.
    pub refused: BTreeSet<ActionId>,
    /// The actions whose outputs are used, with dependencies listed first. Empty if an
    /// input has no accepted origin.
    pub actions: Vec<ActionId>,
    /// The sources and the fetched files, by hash.
    pub sources: BTreeMap<String, Source>,
    /// The inputs that no accepted action produces, with their names.
    pub missing: BTreeMap<NarHash, Name>,
    /// Actions that are unknown to all connected peers. Only accepted actions and the requested
    /// action are listed.
    pub unknown: BTreeSet<ActionId>,
}

/// Judges actions together with everything that they were built from.
pub struct ProvenanceJudge {
    store: Arc<Store>,
    node: Option<NodeClient>,
    producers: Producers,
    /// Actions that were unknown to all connected peers, with the time of the request.
    unknown: BTreeMap<ActionId, Instant>,
}

impl ProvenanceJudge {
    /// Creates a judge that uses `node` to ask peers about unknown actions.
    pub fn new(store: Arc<Store>, node: Option<NodeClient>) -> Self {
        Self { store, node, producers: Producers::default(), unknown: BTreeMap::new() }
    }

    /// Judges `root`, the actions that produced its inputs, and so on.
    ///
    /// Accepted actions are recorded in the store, so that later calls do not have to ask peers.
    pub async fn judge(
        &mut self,
        trust: &TrustState,
        root: ActionId,
    ) -> Result<JudgedProvenance, ProvenanceError> {
        let mut judged = JudgedProvenance::empty(root);
        let mut provenance = None;
        let mut next = BTreeSet::from([root]);
        while !next.is_empty() {
            self.judge_actions(trust, next, &mut judged, &mut provenance).await?;
            next = match &provenance {
                Some(provenance) => self.candidates(trust, provenance, &judged)?,
                None => BTreeSet::new(),
            };
        }
        judged.conclude(provenance.as_ref());
        Ok(judged)
    }

    /// Judges `actions`, and extends the provenance with those whose definitions are known.
    async fn judge_actions(
        &mut self,
        trust: &TrustState,
        actions: BTreeSet<ActionId>,
        judged: &mut JudgedProvenance,
        provenance: &mut Option<Provenance>,
    ) -> Result<(), ProvenanceError> {
        let mut accepted = Vec::new();
        let mut found = pin!(definitions(&self.store, self.node.as_ref(), actions));
        while let Some((id, action)) = found.try_next().await? {
            let package = package_name(&self.store, &id)?;
            let (outputs, verdict) = trust.outputs(&id, action.as_ref(), &package)?;
            judged.verdicts.insert(id, verdict);
            if outputs.is_none() {
                judged.refused.insert(id);
            }
            let Some(action) = action else {
                self.unknown.insert(id, Instant::now());
                if id == judged.root || outputs.is_some() {
                    judged.unknown.insert(id);
                }
                continue;
            };
            // A refused action cannot be an origin. Such actions must not count towards the limit,
            // because a single voter can name any number of them.
            if id != judged.root && outputs.is_none() {
                continue;
            }
            let nars = outputs.iter().flat_map(|(outputs, _)| outputs.values());
            let executed = matches!(outputs, Some((_, OutputSource::Local)));
            let producer = Producer::new(&action, nars.map(|output| output.nar), executed);
            provenance
                .get_or_insert_with(|| Provenance::new(judged.root, &action))
                .insert(id, producer);
            if outputs.is_some() && self.store.action(&id)?.is_none() {
                accepted.push(Fact::Action(action));
            }
            if accepted.len() >= RECORDED_MAX {
                self.store.record_all(&std::mem::take(&mut accepted))?;
            }
            if id == judged.root {
                judged.outputs = outputs.map(|(outputs, _)| outputs);
            }
        }
        Ok(self.store.record_all(&accepted)?)
    }

    /// Returns possible producers of the inputs that still lack an origin. Skips actions that have
    /// already been judged.
    fn candidates(
        &mut self,
        trust: &TrustState,
        provenance: &Provenance,
        judged: &JudgedProvenance,
    ) -> Result<BTreeSet<ActionId>, ProvenanceError> {
        let Err(missing) = provenance.resolve() else { return Ok(BTreeSet::new()) };
        // After the first call, only new statements are read.
        let voters = trust.voters();
        self.producers.read(&self.store, voters, voters.keys().map(|(key, _)| *key))?;
        let mut candidates = BTreeSet::new();
        for nar in missing {
            candidates.extend(self.producers.all(&nar));
            candidates.extend(self.store.producers(&nar)?);
        }
        self.unknown.retain(|_, asked| asked.elapsed() < UNKNOWN_INTERVAL);
        candidates.retain(|action| {
            !judged.verdicts.contains_key(action) && !self.unknown.contains_key(action)
        });
        if provenance.size() + candidates.len() > PROVENANCE_SIZE_MAX {
            return Err(ProvenanceError::TooLong { action: *provenance.root() });
        }
        Ok(candidates)
    }
}

impl JudgedProvenance {
    pub(crate) fn empty(root: ActionId) -> Self {
        Self {
            root,
            outputs: None,
            verdicts: BTreeMap::new(),
            refused: BTreeSet::new(),
            actions: Vec::new(),
            sources: BTreeMap::new(),
            missing: BTreeMap::new(),
            unknown: BTreeSet::new(),
        }
    }

    /// Returns the verdict on the action. If its outputs are not accepted, also returns the
    /// verdicts on the actions that prevent acceptance.
    pub fn open_verdicts(&self) -> BTreeMap<ActionId, &Verdict> {
        let refused = self.refused.iter().filter(|_| self.outputs.is_none());
        let open = refused.chain([&self.root]);
        open.filter_map(|id| Some((*id, self.verdicts.get(id)?))).collect()
    }

    /// Accepts the outputs only if all inputs have an accepted origin.
    pub(crate) fn conclude(&mut self, provenance: Option<&Provenance>) {
        match provenance.map(|provenance| (provenance, provenance.resolve())) {
            Some((provenance, Ok(actions))) => {
                self.sources = provenance.sources(&actions);
                self.actions = actions;
            }
            Some((provenance, Err(missing))) => {
                self.missing = provenance.unexplained(&missing);
                self.outputs = None;
            }
            None => self.outputs = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that a voter cannot crowd out other voters' actions by naming many producers for one
    /// archive.
    #[test]
    fn producers_are_ranked_by_voters() {
        let nar = NarHash::from_bytes([1; 32]);
        let action = |n: u8| ActionId::from_bytes([n; 32]);
        let mut producers = Producers::default();
        producers.found.extend((0..100).map(|n| (nar, action(n), Some(0))));
        producers.found.extend((0..100).map(|n| (nar, action(n), None)));
        producers.found.insert((nar, action(200), Some(1)));
        assert_eq!(producers.best(&nar), [action(0), action(200)]);
        assert_eq!(producers.all(&nar).len(), PRODUCERS_MAX);
        producers.found.insert((nar, action(201), Some(1)));
        producers.found.insert((nar, action(201), Some(2)));
        assert_eq!(producers.best(&nar), [action(201)]);
        assert_eq!(producers.all(&nar)[..3], [201, 0, 200].map(action));
        assert!(producers.all(&NarHash::from_bytes([2; 32])).is_empty());
    }
}
