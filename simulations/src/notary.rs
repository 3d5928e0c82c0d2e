//! A cache of verified signatures, which is shared by all nodes in a world.
//!
//! The validity of a signature does not depend on the node that verifies it. For this reason, each
//! distinct statement is verified only once, with the same function as in a real node, and all
//! nodes share the result. Nothing else is shared: each node still decides on its own how to handle
//! forged statements.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{
    evidence::{Equivocation, Evidence, Revocation, UnverifiedEvidence},
    id::StatementId,
    rebuild_request::UnverifiedRebuildRequest,
    statement::{Signed, Unverified},
};
use trust::ledger::ActionClaim;

/// A statement with a valid signature, along with derived data that all nodes share.
#[derive(Debug)]
pub(crate) struct VerifiedStatement {
    pub(crate) signed: Signed,
    pub(crate) id: StatementId,
    pub(crate) claim: Option<ActionClaim>,
}

/// Evidence with valid signatures.
#[derive(Debug, Clone)]
pub(crate) enum VerifiedEvidence {
    Statement(Arc<VerifiedStatement>),
    Proof(Arc<Evidence>),
}

/// The results of all verifications so far, indexed by the bytes that were verified.
#[derive(Debug, Default)]
pub(crate) struct SignatureCache {
    statements: BTreeMap<Box<[u8]>, Option<Arc<VerifiedStatement>>>,
    revocations: BTreeMap<Revocation, bool>,
    rebuild_requests: BTreeMap<Box<[u8]>, bool>,
    /// Number of signatures that have been verified.
    pub(crate) checks: u64,
}

impl VerifiedStatement {
    fn new(signed: Signed) -> Arc<Self> {
        let (id, record) = (signed.id(), ActionClaim::from_statement(&signed));
        Arc::new(Self { signed, id, claim: record })
    }

    /// Returns the statement in the form in which nodes send it.
    pub(crate) fn to_item(&self) -> UnverifiedEvidence {
        Evidence::Statement(self.signed.clone()).into()
    }
}

impl SignatureCache {
    /// Adds a statement that its attester has just signed.
    pub(crate) fn add_signed(&mut self, signed: Signed) -> Arc<VerifiedStatement> {
        let verified = VerifiedStatement::new(signed);
        self.statements.insert(verified.signed.bytes().into(), Some(verified.clone()));
        verified
    }

    /// Verifies evidence. Returns `None` if a signature is invalid, or if a proof does not prove
    /// anything.
    pub(crate) fn verify(&mut self, item: &UnverifiedEvidence) -> Option<VerifiedEvidence> {
        match item {
            UnverifiedEvidence::Statement(statement) => {
                Some(VerifiedEvidence::Statement(self.statement(statement)?))
            }
            UnverifiedEvidence::Revocation(revocation) => {
                let checks = &mut self.checks;
                let is_valid = *self.revocations.entry(*revocation).or_insert_with(|| {
                    *checks += 1;
                    item.clone().verify().is_ok()
                });
                is_valid
                    .then(|| VerifiedEvidence::Proof(Arc::new(Evidence::Revocation(*revocation))))
            }
            UnverifiedEvidence::Head(_) => {
                self.checks += 1;
                Some(VerifiedEvidence::Proof(Arc::new(item.clone().verify().ok()?)))
            }
            UnverifiedEvidence::Equivocation(both) => {
                let (one, other) = (self.statement(&both[0])?, self.statement(&both[1])?);
                let proof = Equivocation::new(one.signed.clone(), other.signed.clone()).ok()?;
                Some(VerifiedEvidence::Proof(Arc::new(Evidence::Equivocation(proof))))
            }
        }
    }

    fn statement(&mut self, statement: &Unverified) -> Option<Arc<VerifiedStatement>> {
        if let Some(known) = self.statements.get(statement.bytes()) {
            return known.clone();
        }
        self.checks += 1;
        let verified = statement.clone().verify().ok().map(VerifiedStatement::new);
        self.statements.insert(statement.bytes().into(), verified.clone());
        verified
    }

    /// Returns `true` if the signature of a rebuild request is valid.
    pub(crate) fn verify_rebuild_request(&mut self, request: &UnverifiedRebuildRequest) -> bool {
        let check = || request.clone().verify().is_ok();
        *self.rebuild_requests.entry(request.to_bytes().into()).or_insert_with(check)
    }

    /// Accepts evidence as a node that skips signature verification would, so even a forged
    /// statement counts as valid.
    pub(crate) fn accept_unverified(
        &mut self,
        item: &UnverifiedEvidence,
    ) -> Option<VerifiedEvidence> {
        match (self.verify(item), item) {
            (None, UnverifiedEvidence::Statement(forged)) => Some(VerifiedEvidence::Statement(
                VerifiedStatement::new(forged.clone().assume_verified()),
            )),
            (known, _) => known,
        }
    }
}
