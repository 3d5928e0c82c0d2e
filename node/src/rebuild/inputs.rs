//! Rebuilds the inputs of an action, down to sources and fetched files (SPEC §20.2).
//!
//! ```text
//! Provenance::resolve ─┬▶ an input has no origin ─▶ read more feeds, add candidates ─┐
//!        ▲             └▶ all have one ─▶ execute the first action, if any is left ──┤
//!        └───────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Statements only suggest what to try. An action counts as the producer of an archive only if it
//! produces the archive on this machine. At worst, attesters that name the wrong producers can
//! waste a few executions.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    time::Instant,
};

use attest::Retractions;
use futures::TryStreamExt as _;
use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
    output::Outputs,
    statement::Body,
};
use trust::{
    limits::{PROVENANCE_SIZE_MAX, PROVENANCE_TIME_MAX, WRONG_PRODUCERS_MAX},
    provenance::{Producer, Provenance, Source},
};

use super::{Allowance, RebuildError, Rebuilder, Rebuilt, Subject};
use crate::provenance::{Producers, ProvenanceError, definitions};

/// Maximum total size of the downloads for one action's inputs, as a multiple of the per-execution
/// disk limit.
const DOWNLOADS_MAX: u64 = 4;

/// The feeds that have been searched for producers.
enum Searched {
    /// None. Only the executions on this machine are known.
    Nothing,
    /// The feeds of attesters that are in the roster or have made a statement about the requested
    /// action.
    Known,
    /// All feeds in the store.
    Everything,
}

/// A rebuild of all inputs of one action.
struct InputRebuild<'r> {
    rebuilder: &'r Rebuilder,
    provenance: Provenance,
    producers: Producers,
    searched: Searched,
    /// Actions that no peer or mirror has.
    unknown: BTreeSet<ActionId>,
    /// Number of executions that did not produce the expected archive.
    wrong: usize,
    /// The most recent execution error.
    error: Option<Box<RebuildError>>,
    allowance: Allowance,
    begun: Instant,
}

impl Rebuilder {
    /// Rebuilds everything that an action was built from, and signs the results. Actions that this
    /// machine has already executed are not executed again, provided that their inputs are verified
    /// as well. Returns the sources and the fetched files, by hash.
    ///
    /// `may_begin` receives each action before it is executed. If it returns `false`, the rebuild
    /// stops. A later rebuild picks up where this one left off, because completed actions are not
    /// executed again.
    ///
    /// # Errors
    ///
    /// Returns [`RebuildError::Paused`] if `may_begin` returned `false`, unless an execution has
    /// already failed. Without this exception, resumed rebuilds could repeat the failed execution
    /// forever.
    ///
    /// Returns [`RebuildError::NoOrigin`] if no known action produces one of the inputs. In this
    /// case, nothing has been executed, unless statements named the wrong producers.
    pub async fn rebuild_inputs(
        &self,
        subject: &Subject,
        may_begin: &(dyn Fn(&Subject) -> bool + Send + Sync),
    ) -> Result<BTreeMap<String, Source>, RebuildError> {
        self.check_inputs(subject).await?;
        let mut rebuild = InputRebuild {
            rebuilder: self,
            provenance: Provenance::new(subject.id, &subject.known.action),
            producers: Producers::default(),
            searched: Searched::Nothing,
            unknown: BTreeSet::new(),
            wrong: 0,
            error: None,
            allowance: Allowance {
                bytes: self.limits.disk.saturating_mul(DOWNLOADS_MAX),
                needed: BTreeSet::new(),
            },
            begun: Instant::now(),
        };
        loop {
            let actions = match rebuild.provenance.resolve() {
                Ok(actions) => actions,
                Err(missing) if rebuild.add_candidates(&missing).await? => continue,
                Err(missing) => {
                    let inputs = rebuild.provenance.unexplained(&missing);
                    return Err(RebuildError::NoOrigin { inputs, cause: rebuild.error });
                }
            };
            let is_left = |action: &&ActionId| {
                **action != subject.id
                    && rebuild.provenance.get(action).is_some_and(|known| !known.executed())
            };
            match actions.iter().find(is_left) {
                Some(next) => rebuild.execute(*next, may_begin).await?,
                None => {
                    rebuild.sign_recorded(&actions)?;
                    return Ok(rebuild.provenance.sources(&actions));
                }
            }
        }
    }
}

impl InputRebuild<'_> {
    /// Adds actions that may have produced one of the missing archives. Returns `false` if there
    /// are none left.
    async fn add_candidates(&mut self, missing: &BTreeSet<NarHash>) -> Result<bool, RebuildError> {
        let store = self.rebuilder.store();
        let candidates = loop {
            let mut candidates = self.candidates(missing, Producers::best)?;
            if candidates.is_empty() {
                candidates = self.candidates(missing, Producers::all)?;
            }
            if !candidates.is_empty() {
                break candidates;
            }
            if !self.search_more_feeds()? {
                return Ok(false);
            }
        };
        if self.provenance.size() + candidates.len() > PROVENANCE_SIZE_MAX {
            return Err(ProvenanceError::TooLong { action: *self.provenance.root() }.into());
        }
        let retractions = Retractions::load(store, Some(&self.rebuilder.attester()))?;
        let mut found = pin!(definitions(store, self.rebuilder.node(), candidates));
        while let Some((id, mut action)) = found.try_next().await? {
            if action.is_none() {
                action = self.rebuilder.ask_mirrors_for(id).await?.map(|known| known.action);
            }
            let Some(action) = action else {
                self.unknown.insert(id);
                continue;
            };
            let producer = match retractions.valid_result(store, &id)? {
                Some(own) => Producer::new(&action, nars(&own.outputs), true),
                None => Producer::new(&action, self.claimed_outputs(&id)?, false),
            };
            self.provenance.insert(id, producer);
        }
        Ok(true)
    }

    /// Returns the actions that may have produced one of the missing archives, and that have not
    /// been considered yet. `claimed` selects candidates from among the producers listed in
    /// statements.
    fn candidates(
        &self,
        missing: &BTreeSet<NarHash>,
        claimed: fn(&Producers, &NarHash) -> Vec<ActionId>,
    ) -> Result<BTreeSet<ActionId>, RebuildError> {
        let mut candidates = BTreeSet::new();
        for nar in missing {
            candidates.extend(claimed(&self.producers, nar));
            candidates.extend(self.rebuilder.store().producers(nar)?);
        }
        candidates.retain(|id| self.provenance.get(id).is_none() && !self.unknown.contains(id));
        Ok(candidates)
    }

    /// Searches more feeds for producers. Returns `false` if all have been searched.
    ///
    /// The feeds of unknown keys come last. This keeps them from crowding out statements from known
    /// attesters.
    fn search_more_feeds(&mut self) -> Result<bool, RebuildError> {
        let store = self.rebuilder.store();
        let trust = self.rebuilder.trust_state()?;
        let attesters: Vec<AttesterKey> = match self.searched {
            Searched::Nothing => {
                self.searched = Searched::Known;
                let claims = store.claims(self.provenance.root())?;
                let claimants = claims.iter().map(|signed| signed.statement().attester);
                trust.voters().keys().map(|(key, _)| *key).chain(claimants).collect()
            }
            Searched::Known => {
                self.searched = Searched::Everything;
                store.attesters()?
            }
            Searched::Everything => return Ok(false),
        };
        self.producers.read(store, trust.voters(), attesters)?;
        Ok(true)
    }

    /// Returns every archive that any statement lists as an output of `action`.
    fn claimed_outputs(&self, action: &ActionId) -> Result<BTreeSet<NarHash>, RebuildError> {
        let claims = self.rebuilder.store().claims(action)?;
        let outputs = claims.iter().filter_map(|signed| match &signed.statement().body {
            Body::Built(built) => Some(nars(&built.outputs)),
            _ => None,
        });
        Ok(outputs.flatten().collect())
    }

    /// Executes an action, signs the result, and replaces the claimed outputs with the real ones.
    async fn execute(
        &mut self,
        action: ActionId,
        may_begin: &(dyn Fn(&Subject) -> bool + Send + Sync),
    ) -> Result<(), RebuildError> {
        if self.begun.elapsed() > PROVENANCE_TIME_MAX {
            return Err(RebuildError::InputsTimedOut { action: *self.provenance.root() });
        }
        let claimed = self.provenance.get(&action).map(Producer::outputs).cloned();
        let claimed = claimed.unwrap_or_default();
        self.allowance.needed.clone_from(&claimed);
        let outputs = match self.rebuild(action, may_begin).await {
            Ok(Rebuilt::Built { realisation, .. }) => nars(&realisation.outputs).collect(),
            Ok(Rebuilt::Failed { .. }) => BTreeSet::new(),
            Err(RebuildError::Paused) if self.wrong > 0 => return Err(self.wrong_producers()),
            Err(RebuildError::Paused) => return Err(RebuildError::Paused),
            Err(error) => {
                self.error = Some(Box::new(error));
                BTreeSet::new()
            }
        };
        self.wrong += usize::from(outputs.is_disjoint(&claimed));
        if self.wrong > WRONG_PRODUCERS_MAX {
            return Err(self.wrong_producers());
        }
        self.provenance.set_executed(&action, outputs);
        Ok(())
    }

    fn wrong_producers(&mut self) -> RebuildError {
        let action = *self.provenance.root();
        RebuildError::WrongProducers { action, cause: self.error.take() }
    }

    /// Signs the results of earlier executions, unless they have already been signed.
    fn sign_recorded(&self, actions: &[ActionId]) -> Result<(), RebuildError> {
        let Rebuilder { key, .. } = self.rebuilder;
        let store = self.rebuilder.store();
        for action in actions.iter().filter(|action| *action != self.provenance.root()) {
            if let Some(own) = store.realisation(action)? {
                attest::attest(store, key, &own)?;
            }
        }
        Ok(())
    }

    async fn rebuild(
        &mut self,
        action: ActionId,
        may_begin: &(dyn Fn(&Subject) -> bool + Send + Sync),
    ) -> Result<Rebuilt, RebuildError> {
        let subject = self.rebuilder.find(action).await?;
        if !may_begin(&subject) {
            return Err(RebuildError::Paused);
        }
        self.rebuilder.rebuild_within(subject, &mut self.allowance, &|_| ()).await
    }
}

fn nars(outputs: &Outputs) -> impl Iterator<Item = NarHash> {
    outputs.values().map(|output| output.nar)
}
