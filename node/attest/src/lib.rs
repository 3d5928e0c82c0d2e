//! Signs the results of local executions and appends them to this machine's feed. Private results
//! are not signed ([`sharing`]).
//!
//! A result is recorded before the statement about it is signed. If the process crashes in between,
//! only the signature is missing, and [`unsigned_builds`] finds the result.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod agreement;
#[doc(hidden)]
pub mod confirmed_sets;
#[doc(hidden)]
pub mod envelope;
#[doc(hidden)]
pub mod feed_checkpoint;
pub mod group;
#[doc(hidden)]
pub mod group_settings;
pub mod intoto;
pub mod judgement;
pub mod key;
#[doc(hidden)]
pub mod news;
#[doc(hidden)]
pub mod outline;
#[doc(hidden)]
pub mod predicates;
#[doc(hidden)]
pub mod public_key;
#[doc(hidden)]
pub mod read_access;
pub mod sharing;
#[doc(hidden)]
pub mod skipped_feed;
pub mod summary;

use std::{sync::Arc, time::Duration};

use protocol::{
    evidence::{Evidence, EvidenceError, UnverifiedEvidence},
    feed::SignedHead,
    id::ActionId,
    key::{AttesterKey, Verifier},
    name::Name,
    statement::{Attestation, Body, Failure, FailureKind, Platform, SignError, Signed},
};
use store::{AppendSignedError, LookupError, Realisation, Store};
use trust::key_status::{Invalidation, KeyStatus, KeyStatuses};

use crate::key::{Doubt, KeyFile, KeyFileError, Keys};

pub use platform::now;

/// Name of the engine in attestations.
pub const ENGINE: &str = "wasmtime-52.0.1";

/// Interval at which the head of an unchanged feed is signed again.
const HEAD_INTERVAL: Duration = Duration::from_hours(1);

/// Asks peers for any entries of this machine's feed that are missing from the store.
pub trait FeedSync: std::fmt::Debug + Send + Sync {
    /// Blocks until the missing entries are in the store. On failure, returns the reason.
    fn sync(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<(), String>;
}

/// This machine's signing key. It signs only if its entire feed is in the store (SPEC §10.7).
#[derive(Debug, Clone)]
pub struct Attester {
    pub key: KeyFile,
    /// `None` if no peers are asked.
    pub sync: Option<Arc<dyn FeedSync>>,
}

impl Attester {
    pub fn public(&self) -> AttesterKey {
        self.key.attester()
    }

    /// Returns an error if a new statement would not count, or could be an equivocation.
    pub fn check(&self, store: &Arc<Store>) -> Result<(), AttestError> {
        let attester = self.public();
        store.check_understood(&attester)?;
        let synced = self.sync.as_ref().map_or(Ok(()), |peers| peers.sync(store, &attester));
        if let Some(why) = invalidation_of_next(store, &attester)? {
            return Err(AttestError::Void { attester, why });
        }
        match Keys::new(store.home()).doubt()? {
            Some(doubt) => Err(doubt.into()),
            None => synced.map_err(AttestError::Sync),
        }
    }

    /// Signs the next statement of the feed.
    pub fn append(&self, store: &Arc<Store>, body: Body) -> Result<Signed, AttestError> {
        self.check(store)?;
        if matches!(body, Body::Release(_)) {
            Keys::new(store.home()).use_openssh_form()?;
        }
        Ok(store.append_signed(&self.key, now(), [body])?.remove(0))
    }

    /// Signs that an action fails, unless this key has already signed the same.
    #[doc(hidden)]
    pub fn sign_failure(
        &self,
        store: &Arc<Store>,
        action: ActionId,
        step: u32,
        kind: FailureKind,
    ) -> Result<Option<Signed>, AttestError> {
        let body = Body::Failed(Failure { action, step, kind, platform: platform() });
        let is_same = |signed: &Signed| {
            signed.statement().attester == self.public() && signed.statement().body == body
        };
        if store.claims(&action)?.iter().any(is_same) {
            return Ok(None);
        }
        self.append(store, body).map(Some)
    }

    /// Signs the head of the feed, unless the feed already has a recent timestamp.
    pub fn refresh_head(&self, store: &Arc<Store>) -> Result<(), AttestError> {
        if is_head_due(store, &self.public())? {
            self.sign_head(store)?;
        }
        Ok(())
    }

    /// Signs the head of the feed.
    pub fn sign_head(&self, store: &Arc<Store>) -> Result<(), AttestError> {
        self.check(store)?;
        let signed = SignedHead::sign(&self.key, &store.head(&self.public())?, now());
        let signed = signed.map_err(|error| AppendSignedError::from(SignError::from(error)))?;
        store.ingest([Evidence::Head(signed)]).map_err(AppendSignedError::from)?;

        if is_head_due(store, &self.public())? {
            return Err(AttestError::LaterHead);
        }
        Ok(())
    }
}

/// Returns `true` if the head of this machine's feed should be signed now.
pub fn is_head_due(store: &Store, own: &AttesterKey) -> Result<bool, LookupError> {
    let head = store.head(own)?;
    // A machine that only downloads has no votes to keep fresh.
    if head.is_empty() && Keys::new(store.home()).retired().next().is_none() {
        return Ok(false);
    }
    let as_of = key_status(store, own)?.as_of(&head, now());
    Ok(as_of.is_none_or(|time| now().saturating_sub(time) >= HEAD_INTERVAL.as_secs()))
}

/// Returns a function that verifies evidence. It prepares a key only once for consecutive
/// statements by the same attester.
pub fn verifier() -> impl FnMut(UnverifiedEvidence) -> Result<Evidence, EvidenceError> {
    let mut prepared: Option<Verifier> = None;
    move |item| {
        let attester = item.attester();
        let UnverifiedEvidence::Statement(statement) = item else { return item.verify() };
        let known = prepared.filter(|verifier| verifier.key() == attester);
        let verifier = prepared.insert(known.map_or_else(|| Verifier::new(attester), Ok)?);
        Ok(Evidence::Statement(statement.verify_by(verifier)?))
    }
}

/// Reads the evidence about the given keys.
pub fn key_statuses(
    store: &Store,
    keys: impl IntoIterator<Item = AttesterKey>,
) -> Result<KeyStatuses, LookupError> {
    let mut statuses = KeyStatuses::default();
    for key in keys {
        store.key_evidence(&key)?.iter().for_each(|evidence| statuses.apply(evidence));
    }
    check_anchors(store, &mut statuses)?;
    Ok(statuses)
}

/// Compares the anchors of revocations with the feeds in the store.
pub(crate) fn check_anchors(store: &Store, statuses: &mut KeyStatuses) -> Result<(), LookupError> {
    statuses.check_anchors(|key, seq| {
        store.statements(key, seq).next().map(|entry| entry.map(|signed| signed.id())).transpose()
    })
}

/// Reads the evidence about one key.
pub fn key_status(store: &Store, key: &AttesterKey) -> Result<KeyStatus, LookupError> {
    Ok(key_statuses(store, [*key])?.get(key).cloned().unwrap_or_default())
}

/// The result of an attempt to attest a local execution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attested {
    /// The attestation has been signed.
    New(Box<Signed>),
    /// The key has already signed an attestation with the same result.
    Known,
    /// The build is private ([`sharing`]), so nothing was signed.
    Private,
    /// The key has attested different outputs, and has not retracted that attestation. A second
    /// attestation would contradict the first, and neither would count.
    Contradicts {
        /// Sequence number of the earlier attestation.
        seq: u64,
    },
}

/// An error that can occur while signing a statement.
#[derive(Debug, thiserror::Error)]
pub enum AttestError {
    #[error("cannot read earlier statements")]
    Lookup(#[from] LookupError),
    #[error(transparent)]
    Append(#[from] AppendSignedError),
    #[error(transparent)]
    Key(#[from] KeyFileError),
    #[error(transparent)]
    Doubt(#[from] Doubt),
    #[error("cannot get the latest entries of the key's feed: {0}")]
    Sync(String),
    #[error("the key has signed a head with a future time, or with entries that this store lacks")]
    LaterHead,
    /// The key is no longer valid, so new statements would not count.
    #[error("{attester} {}", match why {
        Invalidation::Equivocated => "has signed contradicting statements".to_owned(),
        Invalidation::Revoked { since } => format!("was revoked from entry {since} on"),
        Invalidation::AnchorMissing { seq } => format!("was revoked after an entry {seq} that this store does not have"),
        Invalidation::Ended { at } => format!("was replaced by another key at entry {at}"),
        Invalidation::Retracted { by } => format!("has retracted this statement at entry {by}"),
    })]
    Void { attester: AttesterKey, why: Invalidation },
}

/// Returns the platform of this process, in the form that is used in attestations.
pub fn platform() -> Platform {
    Platform::current(Name::new(ENGINE).expect("the name of the engine is valid"))
}

/// Creates an attestation by `attester` for a local execution, without signing it.
pub fn attestation(built: &Realisation, attester: &AttesterKey) -> Attestation {
    Attestation {
        action: built.action,
        outputs: built.outputs.clone(),
        execution_proof: built
            .transcript
            .map(|transcript| transcript.execution_proof(attester, &built.action)),
        platform: platform(),
    }
}

/// Returns the reason why the next statement by a key would not count, or `None` if the statement
/// would count.
pub fn invalidation_of_next(
    store: &Store,
    attester: &AttesterKey,
) -> Result<Option<Invalidation>, LookupError> {
    Ok(key_status(store, attester)?.invalidation(store.head(attester)?.len()))
}

/// Returns the reason why `key` does not sign a result now, or `None` if it should.
pub fn status(
    store: &Store,
    key: &AttesterKey,
    built: &Realisation,
) -> Result<Option<Attested>, LookupError> {
    if !sharing::may_sign(store, built)? {
        return Ok(Some(Attested::Private));
    }
    existing_attestation(store, key, built)
}

/// Signs an attestation for a local execution, unless it has already been attested or the build is
/// private.
pub fn attest(
    store: &Arc<Store>,
    key: &Attester,
    built: &Realisation,
) -> Result<Attested, AttestError> {
    let attester = key.public();
    if let Some(known) = status(store, &attester, built)? {
        return Ok(known);
    }
    key.check(store)?;
    // The check may have downloaded an attestation, or another process may have signed one.
    let _signing = store.lock_signing().map_err(LookupError::from)?;
    match existing_attestation(store, &attester, built)? {
        Some(known) => Ok(known),
        None => {
            let body = Body::Built(attestation(built, &attester));
            let signed = store.append_signed(&key.key, now(), [body])?.remove(0);
            Ok(Attested::New(Box::new(signed)))
        }
    }
}

/// Returns the local executions that `key` has not attested yet, latest first.
pub fn unsigned_builds(store: &Store, key: &AttesterKey) -> Result<Vec<Realisation>, LookupError> {
    let mut unsigned = Vec::new();
    for built in store.realisations()? {
        let built = built?;
        if existing_attestation(store, key, &built)?.is_none() {
            unsigned.push(built);
        }
    }
    Ok(unsigned)
}

/// Returns `true` if one of `keys` has attested this result and then retracted it, even if the key
/// has been revoked since.
pub fn was_retracted(
    store: &Store,
    keys: &KeyStatuses,
    built: &Realisation,
) -> Result<bool, LookupError> {
    Ok(store.claims(&built.action)?.iter().map(Signed::statement).any(|statement| {
        matches!(&statement.body, Body::Built(claim) if claim.outputs == built.outputs)
            && keys
                .get(&statement.attester)
                .is_some_and(|key| key.retraction(statement.seq).is_some())
    }))
}

/// The attestations that this machine has retracted, for example because its engine had a bug.
/// Their actions are treated as if they had not been executed, so they may be executed again.
#[derive(Debug, Clone, Default)]
pub struct Retractions(Option<(AttesterKey, KeyStatus)>);

impl Retractions {
    /// Reads the retractions of `key`, which must be this machine's key.
    pub fn load(store: &Store, key: Option<&AttesterKey>) -> Result<Self, LookupError> {
        let Some(key) = key else { return Ok(Self(None)) };
        let status = key_status(store, key)?;
        // Most machines have never retracted anything. Storing `None` for them saves a lookup in
        // each later call.
        Ok(Self(status.has_retracted().then_some((*key, status))))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns `true` if this machine has attested a result, and has retracted every attestation of
    /// it.
    pub fn contains(&self, store: &Store, built: &Realisation) -> Result<bool, LookupError> {
        let Some((key, status)) = &self.0 else { return Ok(false) };
        let claims = store.claims(&built.action)?;
        let attestations = claims.iter().map(Signed::statement).filter(|statement| {
            statement.attester == *key
                && matches!(&statement.body, Body::Built(attestation) if attestation.outputs == built.outputs)
        });
        let mut invalidations =
            attestations.map(|statement| status.invalidation(statement.seq)).peekable();
        Ok(invalidations.peek().is_some()
            && invalidations
                .all(|invalidation| matches!(invalidation, Some(Invalidation::Retracted { .. }))))
    }

    /// Returns the result of a local execution, unless it has been retracted.
    pub fn valid_result(
        &self,
        store: &Store,
        action: &ActionId,
    ) -> Result<Option<Realisation>, LookupError> {
        match store.realisation(action)? {
            Some(built) if !self.contains(store, &built)? => Ok(Some(built)),
            Some(_) | None => Ok(None),
        }
    }
}

/// Compares a result with the attestations of `key` for the same action. Returns `None` if there is
/// no attestation that counts.
fn existing_attestation(
    store: &Store,
    key: &AttesterKey,
    built: &Realisation,
) -> Result<Option<Attested>, LookupError> {
    let status = key_status(store, key)?;
    let mut known = None;
    for claim in store.claims(&built.action)? {
        let statement = claim.statement();
        let Body::Built(attestation) = &statement.body else { continue };
        if statement.attester != *key || status.invalidation(statement.seq).is_some() {
            continue;
        }
        if attestation.outputs != built.outputs {
            return Ok(Some(Attested::Contradicts { seq: statement.seq }));
        }
        // If the existing attestation has no execution proof but this execution can provide one, a
        // new attestation is signed.
        if attestation.execution_proof.is_some() || built.transcript.is_none() {
            known = Some(Attested::Known);
        }
    }
    Ok(known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engine_name_has_locked_version() {
        let lock = include_str!("../../../Cargo.lock");
        let version = ENGINE.strip_prefix("wasmtime-").unwrap();
        assert!(lock.contains(&format!("name = \"wasmtime\"\nversion = \"{version}\"")));
    }
}
