//! Signs the results of local executions in the feed of this machine's key. Private results are not
//! signed ([`sharing`]).
//!
//! A result is recorded before the statement about it is signed. If the process crashes in between,
//! only the signature is missing, and [`unsigned_builds`] finds the result.

use std::time::{SystemTime, UNIX_EPOCH};

use protocol::{
    id::ActionId,
    key::{AttesterKey, SigningKey},
    name::Name,
    statement::{Attestation, Body, Platform, Signed},
};
use store::{AppendSignedError, LookupError, Realisation, Store};
use trust::key_status::{Invalidation, KeyStatus, KeyStatuses};

use crate::sharing;

/// Name of the engine in attestations.
pub const ENGINE: &str = "wasmtime-48.0.11";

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

/// The error type for attestations.
#[derive(Debug, thiserror::Error)]
pub enum AttestError {
    #[error("cannot read earlier statements")]
    Lookup(#[from] LookupError),
    #[error("cannot sign the result")]
    Say(#[from] AppendSignedError),
    /// The key is no longer valid, so new statements would not count.
    #[error("cannot sign the result: {attester} {}", match why {
        Invalidation::Equivocated => "has signed contradicting statements".to_owned(),
        Invalidation::Revoked { since } => format!("was revoked from entry {since} on"),
        Invalidation::Ended { at } => format!("was replaced by another key at entry {at}"),
        Invalidation::Retracted { by } => format!("has retracted this statement at entry {by}"),
    })]
    Void { attester: AttesterKey, why: Invalidation },
}

/// Returns the current system time, in seconds since the Unix epoch.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |t| t.as_secs())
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

/// Returns the reason why the next statement by a key would not count, or `None` if it would.
pub fn invalidation_of_next(
    store: &Store,
    attester: &AttesterKey,
) -> Result<Option<Invalidation>, LookupError> {
    let statuses: KeyStatuses = store.key_evidence(attester)?.iter().collect();
    let Some(status) = statuses.get(attester) else { return Ok(None) };
    Ok(status.invalidation(store.head(attester)?.len()))
}

/// Signs an attestation for a local execution, unless one already exists or the build is private.
pub fn attest(
    store: &Store,
    key: &SigningKey,
    built: &Realisation,
) -> Result<Attested, AttestError> {
    let attester = AttesterKey::from_signing_key(key);
    if !sharing::may_sign(store, built)? {
        return Ok(Attested::Private);
    }
    let _signing = store.lock_signing().map_err(LookupError::from)?;
    match existing_attestation(store, &attester, built)? {
        Some(known) => Ok(known),
        None => {
            if let Some(why) = invalidation_of_next(store, &attester)? {
                return Err(AttestError::Void { attester, why });
            }
            let body = Body::Built(attestation(built, &attester));
            let signed = store.append_signed(key, now(), [body])?.remove(0);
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

/// The attestations that this machine has retracted, for example because its engine had a bug.
/// Their actions are treated as if they had not been executed, so they may be executed again.
#[derive(Debug, Clone, Default)]
pub struct Retractions(Option<(AttesterKey, KeyStatus)>);

impl Retractions {
    /// Reads the retractions of `key`, which must be the key of this machine.
    pub fn load(store: &Store, key: Option<&AttesterKey>) -> Result<Self, LookupError> {
        let Some(key) = key else { return Ok(Self(None)) };
        let statuses: KeyStatuses = store.key_evidence(key)?.iter().collect();
        // Most machines have never retracted anything. Storing `None` for them saves a lookup in
        // each later call.
        let status = statuses.get(key).filter(|standing| standing.has_retracted());
        Ok(Self(status.map(|standing| (*key, standing.clone()))))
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
    let statuses: KeyStatuses = store.key_evidence(key)?.iter().collect();
    let counts = |seq| statuses.get(key).is_none_or(|status| status.invalidation(seq).is_none());
    let mut known = None;
    for claim in store.claims(&built.action)? {
        let statement = claim.statement();
        let Body::Built(attestation) = &statement.body else { continue };
        if statement.attester != *key || !counts(statement.seq) {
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
        let lock = include_str!("../../Cargo.lock");
        let version = ENGINE.strip_prefix("wasmtime-").unwrap();
        assert!(lock.contains(&format!("name = \"wasmtime\"\nversion = \"{version}\"")));
    }
}
