//! Combines the roster, the policy and the store into the input for [`trust::verdict::judge`],
//! which makes the decisions.

mod detached;
mod executions;
mod group;
mod results;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use local::{cache::Cache, document};
use protocol::{
    action::Action,
    derivation::Derivation,
    evidence::Evidence,
    feed::Head,
    id::{ActionId, DerivationId, NarHash},
    key::AttesterKey,
    name::Name,
    statement::Signed,
};
use store::{LookupError, Realisation, Store};
use trust::{
    audit::{self, Dispute},
    group::Document,
    key_status::KeyStatuses,
    ledger::{ActionClaim, CheckedProofs, Claims, Execution, Voters},
    policy::{Policy, PolicyError},
    release::Releases,
    resolve::{self, KnownOutputs, NodeState, OutputLookup, Resolution, ResolveError},
    roster::{Roster, RosterError},
    verdict::{Verdict, judge},
};

use self::detached::{apply_detached, is_after_feed};
#[doc(hidden)]
pub use self::group::GroupStatements;
use crate::{
    Retractions,
    news::{self, Obstacle},
};

/// Maximum number of bytes that are read from `trust.json`. [`Roster::parse`] has a lower limit, so
/// it rejects any file that was truncated here.
const ROSTER_BYTES_MAX: u64 = 64 << 20;

/// An error that can occur while working with the roster or the policy.
#[derive(Debug, thiserror::Error)]
pub enum TrustStateError {
    #[error("cannot {what} `{path}`")]
    Io {
        /// The failed operation, as a verb.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("`{path}` is not a valid roster")]
    Roster {
        path: PathBuf,
        #[source]
        source: RosterError,
    },
    /// The roster contains this machine's own key.
    #[error(transparent)]
    Own(RosterError),
    #[error("the policy is invalid")]
    Policy(#[from] PolicyError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
}

/// The `trust.json` file.
#[derive(Debug, Clone)]
pub struct RosterFile {
    path: PathBuf,
}

impl RosterFile {
    /// Returns the `trust.json` file for the store in `home`.
    pub fn new(home: &Path) -> Self {
        Self { path: home.join("trust.json") }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the roster. If the file does not exist, the roster is empty.
    pub fn read(&self) -> Result<Roster, TrustStateError> {
        let text = document::read(&self.path, ROSTER_BYTES_MAX)
            .map_err(|error| self.failed("read", error))?;
        let Some(text) = text else { return Ok(Roster::default()) };
        Roster::parse(&text)
            .map_err(|source| TrustStateError::Roster { path: self.path.clone(), source })
    }

    /// Updates the file atomically. Only one process at a time can do so.
    ///
    /// # Errors
    ///
    /// If this returns an error, the file is unchanged.
    pub fn change<T, E: From<TrustStateError>>(
        &self,
        change: impl FnOnce(&mut Roster) -> Result<T, E>,
    ) -> Result<T, E> {
        document::change(
            &self.path,
            "trust.lock",
            |what, error| self.failed(what, error).into(),
            || {
                let mut roster = self.read()?;
                let result = change(&mut roster)?;
                Ok((result, roster.to_json()))
            },
        )
    }

    fn failed(&self, what: &'static str, source: io::Error) -> TrustStateError {
        TrustStateError::Io { what, path: self.path.clone(), source }
    }
}

/// Everything that verdicts depend on, apart from the claims: the roster, the policy and the
/// evidence against keys.
#[derive(Clone)]
pub struct TrustState {
    store: Arc<Store>,
    roster: Roster,
    voters: Voters,
    key_statuses: KeyStatuses,
    policy: Policy,
    own: Option<AttesterKey>,
    retractions: Retractions,
    other_stores: Vec<OtherStore>,
    /// Claims from a release file that are not in the store.
    detached: Detached,
    excerpts: Option<Arc<dyn Excerpts>>,
    #[doc(hidden)]
    pub obstacles: BTreeMap<Name, Obstacle>,
    agreed: Option<Document>,
}

/// A store in which this machine has built the packages of another group.
#[derive(Clone)]
struct OtherStore {
    store: Arc<Store>,
    retractions: Retractions,
}

/// Feeds that are not in the store, and whose claims are downloaded on demand (SPEC §25.5).
pub trait Excerpts: Send + Sync {
    /// Returns the head of each feed, and its statements that are no claims.
    fn feeds(&self) -> Vec<(Head, &[Signed])>;

    /// Returns all claims about an action, or `None` if some are unavailable.
    fn claims(&self, action: &ActionId) -> Option<Vec<Signed>>;

    /// Like [`Excerpts::claims`], but may leave out each feed that has an unavailable claim.
    fn available_claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        self.claims(action)
    }

    /// Returns further statements of skipped entries, whose successions and retractions apply.
    #[doc(hidden)]
    fn remembered(&self) -> Vec<&Signed> {
        Vec::new()
    }

    /// Returns `true` if the store's copy of a feed does not reach a known succession. A thief of
    /// the retired key may have signed that copy.
    #[doc(hidden)]
    fn is_unlinked(&self, _key: &AttesterKey) -> bool {
        false
    }
}

/// The claims from a release file, by action.
type Detached = BTreeMap<ActionId, Vec<ActionClaim>>;

impl TrustState {
    /// Combines a roster and a policy with the store's evidence against keys. If `policy` is
    /// `None`, the default policy applies. `own` is this machine's key.
    pub fn new(
        store: Arc<Store>,
        roster: Roster,
        policy: Option<&serde_json::Value>,
        own: Option<AttesterKey>,
    ) -> Result<Self, TrustStateError> {
        Self::with_evidence(store, roster, policy, own, &[])
    }

    /// Like [`TrustState::new`], but also considers the evidence in a release file (SPEC §12.2).
    pub fn with_evidence(
        store: Arc<Store>,
        roster: Roster,
        policy: Option<&serde_json::Value>,
        own: Option<AttesterKey>,
        evidence: &[Evidence],
    ) -> Result<Self, TrustStateError> {
        Self::with_excerpts(store, roster, policy, own, evidence, None)
    }

    /// Like [`TrustState::with_evidence`], for a light client.
    pub fn with_excerpts(
        store: Arc<Store>,
        roster: Roster,
        policy: Option<&serde_json::Value>,
        own: Option<AttesterKey>,
        evidence: &[Evidence],
        excerpts: Option<Arc<dyn Excerpts>>,
    ) -> Result<Self, TrustStateError> {
        if let Some(own) = &own {
            roster.check_own(own).map_err(TrustStateError::Own)?;
        }

        let now = crate::now();
        let policy = match policy {
            Some(policy) => Policy::compile(policy, &roster, now)?,
            None => Policy::default_for(&roster, now),
        };

        let attesters = store.attesters()?;
        // Read the heads first, so that the statuses include every retraction up to these heads.
        let mut heads: Vec<_> =
            attesters.iter().map(|key| store.head(key)).collect::<Result<_, _>>()?;
        let mut key_statuses = crate::key_statuses(&store, attesters)?;
        for (head, others) in excerpts.iter().flat_map(|excerpts| excerpts.feeds()) {
            heads.push(head);
            for signed in others {
                key_statuses.apply(&Evidence::Statement(signed.clone()));
            }
        }
        for signed in excerpts.iter().flat_map(|excerpts| excerpts.remembered()) {
            key_statuses.apply(&Evidence::Statement(signed.clone()));
        }

        let detached = apply_detached(&store, excerpts.as_deref(), evidence, &mut key_statuses)?;
        // The age of a feed says nothing about statements that are not in it.
        let undated: BTreeSet<_> =
            detached.values().flatten().map(|claim| claim.attester).collect();
        heads.retain(|head| !undated.contains(&head.attester()));
        let voters = Voters::new(&roster, own, &key_statuses, now).with_heads(heads.clone(), now);
        let obstacles = clock_obstacles(&heads, &voters, &key_statuses);

        let retractions = Retractions::load(&store, own.as_ref())?;
        let state = Self {
            store,
            roster,
            voters,
            key_statuses,
            policy,
            own,
            retractions,
            other_stores: Vec::new(),
            detached,
            excerpts,
            obstacles,
            agreed: None,
        };
        Ok(state.with_checked_proofs()?)
    }

    /// Lets the executions in another store of this machine count like those in this one. `own` is
    /// the key that may have retracted some of them.
    #[doc(hidden)]
    pub fn with_executions_in(
        mut self,
        store: Arc<Store>,
        own: Option<AttesterKey>,
    ) -> Result<Self, LookupError> {
        let retractions = Retractions::load(&store, own.as_ref())?;
        self.other_stores.push(OtherStore { store, retractions });
        Ok(self)
    }

    /// Checks the voters' execution proofs against all local executions, if the policy needs that.
    fn with_checked_proofs(mut self) -> Result<Self, LookupError> {
        if self.policy.needs_checked_proofs() {
            let checked = checked_proofs(&mut self.knowledge(), &self.voters)?;
            self.voters = self.voters.with_checked_proofs(checked);
        }
        Ok(self)
    }

    /// Returns the statements in a key's excerpt that are no claims.
    fn excerpted(&self, key: &AttesterKey) -> impl Iterator<Item = &Signed> {
        let feeds = self.excerpts.iter().flat_map(|excerpts| excerpts.feeds());
        feeds.filter(move |(head, _)| head.attester() == *key).flat_map(|(_, others)| others)
    }

    fn knowledge(&self) -> Knowledge<'_> {
        Knowledge {
            store: &self.store,
            retractions: &self.retractions,
            other_stores: &self.other_stores,
            detached: &self.detached,
            excerpts: self.excerpts.as_deref(),
            policy: &self.policy,
        }
    }

    /// Returns the releases of the publisher with these keys, which must be in their order of use.
    /// `detached` is the release statement of a release file.
    pub fn releases(
        &self,
        keys: &[AttesterKey],
        detached: Option<&Signed>,
    ) -> Result<Releases, LookupError> {
        let mut releases = Releases::default();
        for key in keys {
            for signed in self.store.statements(key, 0).chain(self.excerpted(key).cloned().map(Ok))
            {
                releases.add(signed?, &self.key_statuses);
            }
            if let Some(signed) = detached.filter(|signed| signed.statement().attester == *key)
                && is_after_feed(&self.store, self.excerpts.as_deref(), signed)?
            {
                releases.add(signed.clone(), &self.key_statuses);
            }
        }
        Ok(releases)
    }

    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Returns the voters and their keys.
    pub fn voters(&self) -> &Voters {
        &self.voters
    }

    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns this machine's key.
    pub fn own(&self) -> Option<&AttesterKey> {
        self.own.as_ref()
    }

    /// Returns the claims about an action, by voter. If the action is in the store, claims about
    /// outputs that the action does not declare are ignored.
    pub fn claims(&self, action: &ActionId) -> Result<Claims, LookupError> {
        let outputs = match self.store.realisation(action)? {
            Some(built) => Some(built.outputs.into_keys().collect()),
            None => self.store.action(action)?.map(|action| action.outputs()),
        };
        self.claims_about(action, outputs.as_ref())
    }

    fn claims_about(
        &self,
        action: &ActionId,
        outputs: Option<&BTreeSet<Name>>,
    ) -> Result<Claims, LookupError> {
        let mut knowledge = self.knowledge();
        let records = knowledge.claims(action)?;
        let own = knowledge.execution(action)?;
        Ok(self.voters.claims(action, outputs, &records, own.as_ref()))
    }

    /// Returns the verdict on an action under the policy for `package`. If the action may be
    /// missing from the store, use [`TrustState::judge`].
    pub fn verdict(&self, action: &ActionId, package: &Name) -> Result<Verdict, LookupError> {
        Ok(judge(&self.claims(action)?, &self.policy.for_package(package)))
    }

    /// Returns the verdict on an action that is about to be executed, under the policy for
    /// `package`.
    pub fn judge(&self, action: &Action, package: &Name) -> Result<Verdict, LookupError> {
        let claims = self.claims_about(&action.id(), Some(&action.outputs()))?;
        Ok(judge(&claims, &self.policy.for_package(package)))
    }

    /// Returns the outputs of an action if this machine has executed it, or if the policy for
    /// `package` accepts them. Also returns the verdict. `action` is the action's definition, if
    /// known.
    pub fn outputs(
        &self,
        id: &ActionId,
        action: Option<&Action>,
        package: &Name,
    ) -> Result<(KnownOutputs, Verdict), LookupError> {
        let mut knowledge = self.knowledge();
        let names = action.map(Action::outputs);
        let package_policy = self.policy.for_package(package);
        resolve::outputs(id, names.as_ref(), &mut knowledge, &self.voters, &package_policy)
    }

    /// Returns all claims about an action, grouped by side, and the severity of the disagreement,
    /// if any.
    pub fn dispute(&self, action: &ActionId) -> Result<Dispute, LookupError> {
        let own = self.knowledge().execution(action)?;
        Ok(audit::examine(
            &self.store.claims(action)?,
            &self.voters,
            &self.key_statuses,
            own.as_ref(),
        ))
    }

    /// Returns the action of a derivation, or `None` if the outputs of a dependency are unknown.
    pub fn resolve_action(
        &self,
        derivations: &BTreeMap<DerivationId, Derivation>,
        root: DerivationId,
    ) -> Result<Option<Action>, ResolveError<LookupError>> {
        let resolution = self.resolve(derivations, &[root].into())?;
        let accepted = resolution.nodes.iter().filter_map(|node| match &node.state {
            NodeState::Accepted { outputs, .. } => Some((node.derivation, outputs)),
            NodeState::Execute { .. } | NodeState::Blocked { .. } => None,
        });
        let accepted: BTreeMap<_, _> = accepted.collect();
        let action =
            derivations[&root].resolve(|id, output| Some(accepted.get(id)?.get(output)?.nar));
        Ok(action.ok())
    }

    /// Like [`TrustState::resolve_action`].
    #[deprecated = "use `resolve_action`, which needs no cache"]
    pub fn action_of(
        &self,
        _: &Cache,
        derivations: &BTreeMap<DerivationId, Derivation>,
        root: DerivationId,
    ) -> Result<Option<Action>, ResolveError<LookupError>> {
        self.resolve_action(derivations, root)
    }

    /// Determines the outputs of a graph from hashes alone. Also determines the downloads and
    /// executions needed to obtain those outputs.
    pub fn resolve(
        &self,
        derivations: &BTreeMap<DerivationId, Derivation>,
        roots: &BTreeSet<DerivationId>,
    ) -> Result<Resolution, ResolveError<LookupError>> {
        resolve::resolve(derivations, roots, &mut self.knowledge(), &self.voters, &self.policy)
    }
}

/// Returns an obstacle for each voter whose feed has a time in the future.
fn clock_obstacles(
    heads: &[Head],
    voters: &Voters,
    statuses: &KeyStatuses,
) -> BTreeMap<Name, Obstacle> {
    let mut obstacles = BTreeMap::new();
    for head in heads {
        let key = head.attester();
        if news::is_ahead(statuses.get(&key).unwrap_or(&Default::default()), head)
            && let Some(name) = voters.name_of(&key)
        {
            obstacles.insert(name.clone(), Obstacle::Future);
        }
    }
    obstacles
}

/// Returns the claims about an action outside the store, or `None` if some are unavailable.
fn excerpted_claims(excerpts: Option<&dyn Excerpts>, action: &ActionId) -> Option<Vec<Signed>> {
    match excerpts {
        Some(excerpts) => excerpts.claims(action),
        None => Some(Vec::new()),
    }
}

/// Returns the name of an action's package, which determines the part of the policy that applies.
/// The name is known only if the package was built locally for a project. Names from peers are
/// ignored, because a peer could claim any name.
pub fn package_name(store: &Store, action: &ActionId) -> Result<Name, LookupError> {
    let own = store.realisation(action)?.filter(|built| built.derivation.is_some());
    Ok(own.map_or_else(Name::unknown, |built| built.name))
}

/// Returns the name of an action's package for display. If the action was rebuilt for others, the
/// name comes from a peer.
pub fn displayed_name(store: &Store, action: &ActionId) -> Result<Name, LookupError> {
    Ok(store.realisation(action)?.map_or_else(Name::unknown, |built| built.name))
}

/// Gives [`trust::resolve`] access to the store.
struct Knowledge<'s> {
    store: &'s Store,
    retractions: &'s Retractions,
    other_stores: &'s [OtherStore],
    detached: &'s Detached,
    excerpts: Option<&'s dyn Excerpts>,
    policy: &'s Policy,
}

impl OutputLookup for Knowledge<'_> {
    type Error = LookupError;

    fn claims(&mut self, action: &ActionId) -> Result<Vec<ActionClaim>, LookupError> {
        // An unavailable claim may be a dissent. If that could stop the outputs, no other claim
        // may count without it.
        let light = match self.excerpts {
            Some(excerpts) if !self.policy.may_hold() => excerpts.available_claims(action),
            excerpts => excerpted_claims(excerpts, action),
        };
        let Some(light) = light else { return Ok(Vec::new()) };

        let detached = self.detached.get(action).into_iter().flatten().cloned();
        let mut stored = self.store.claims(action)?;
        if let Some(excerpts) = self.excerpts {
            stored.retain(|signed| !excerpts.is_unlinked(&signed.statement().attester));
        }
        let claims = stored.iter().chain(&light).filter_map(ActionClaim::from_statement);
        Ok(claims.chain(detached).collect())
    }

    fn execution(&mut self, action: &ActionId) -> Result<Option<Execution>, LookupError> {
        let mut built = self.retractions.valid_result(self.store, action)?;
        for OtherStore { store, retractions } in self.other_stores {
            if built.is_none() {
                built = retractions.valid_result(store, action)?;
            }
        }
        Ok(built.map(|built| execution(&built)))
    }

    fn has_archive(&mut self, nar: &NarHash) -> Result<bool, LookupError> {
        Ok(self.store.contains(nar))
    }
}

/// Checks execution proofs against all local executions.
fn checked_proofs(
    knowledge: &mut Knowledge<'_>,
    voters: &Voters,
) -> Result<CheckedProofs, LookupError> {
    let mut checked = CheckedProofs::default();
    for built in knowledge.store.realisations()? {
        let action = built?.action;
        if let Some(own) = knowledge.execution(&action)?.filter(|own| own.transcript.is_some()) {
            let outputs = own.outputs.keys().cloned().collect();
            let claims = knowledge.claims(&action)?;
            checked.add(&voters.claims(&action, Some(&outputs), &claims, Some(&own)));
        }
    }
    Ok(checked)
}

fn execution(built: &Realisation) -> Execution {
    Execution {
        outputs: built.outputs.clone(),
        platform: crate::platform(),
        transcript: built.transcript,
    }
}
