//! The parts of a fact that the index stores. The journal forwards them with each record.

use minicbor::Encoder;
use protocol::{
    evidence::Evidence,
    id::{ActionId, NarHash},
    key::AttesterKey,
    statement::{Body, Statement},
};

use crate::fact::Fact;

/// The parts of a fact that are stored in the index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum IndexUpdate {
    Built {
        action: ActionId,
        nars: Vec<NarHash>,
    },
    Action(ActionId),
    Pinned(String),
    Unpinned(String),
    Statement {
        attester: AttesterKey,
        seq: u64,
        claim: Option<(ActionId, Outcome)>,
        is_key_evidence: bool,
    },
    KeyEvidence(AttesterKey),
    /// The earliest revocation without an anchor. It replaces the previously indexed revocation of
    /// the same key.
    Revocation(AttesterKey),
}

impl IndexUpdate {
    pub(crate) fn from_fact(fact: &Fact) -> Self {
        match fact {
            Fact::Built(built) => {
                let nars = built.outputs.values().map(|output| output.nar).collect();
                Self::Built { action: built.action, nars }
            }
            Fact::Action(action) => Self::Action(action.id()),
            Fact::Pinned { name, .. } => Self::Pinned(name.clone()),
            Fact::Unpinned { name } => Self::Unpinned(name.clone()),
            Fact::Evidence(Evidence::Statement(signed)) => {
                let statement = signed.statement();
                Self::Statement {
                    attester: statement.attester,
                    seq: statement.seq,
                    claim: Outcome::from_statement(statement),
                    is_key_evidence: !signed.is_unknown()
                        && matches!(statement.body, Body::Retract { .. } | Body::Succeed { .. }),
                }
            }
            Fact::Evidence(Evidence::Revocation(proof)) if proof.anchor().is_none() => {
                Self::Revocation(proof.attester())
            }
            Fact::Evidence(proof) => Self::KeyEvidence(proof.attester()),
        }
    }

    /// Returns the approximate number of index entries that this update changes.
    pub(crate) fn entry_count(&self) -> usize {
        match self {
            Self::Built { nars, .. } => 1 + nars.len(),
            Self::Action(_)
            | Self::Pinned(_)
            | Self::Unpinned(_)
            | Self::Statement { .. }
            | Self::KeyEvidence(_)
            | Self::Revocation(_) => 1,
        }
    }

    /// Returns `true` if the update is evidence that affects whether a key's votes count.
    pub(crate) fn is_key_evidence(&self) -> bool {
        match self {
            Self::Statement { is_key_evidence, .. } => *is_key_evidence,
            Self::KeyEvidence(_) | Self::Revocation(_) => true,
            Self::Built { .. } | Self::Action(_) | Self::Pinned(_) | Self::Unpinned(_) => false,
        }
    }
}

/// Initial size of the buffer for encoding an outcome, in bytes. Large enough for most outcomes,
/// which have one output.
const OUTCOME_BUFFER_BYTES: usize = 128;

/// The hash of the result that a statement claims. The attester, the platform and the execution
/// proof are not included in the hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outcome(pub(crate) [u8; Outcome::BYTES]);

impl Outcome {
    /// Length of the hash, in bytes. Long enough that an attacker cannot craft an outcome whose
    /// hash matches another outcome's.
    pub(crate) const BYTES: usize = 16;

    /// Returns the action that a statement is about, and the claimed outcome. Returns `None` if the
    /// statement is neither an attestation nor a failure.
    pub(crate) fn from_statement(statement: &Statement) -> Option<(ActionId, Self)> {
        let mut e = Encoder::new(Vec::with_capacity(OUTCOME_BUFFER_BYTES));
        // Writing to a vector cannot fail.
        let (action, _) = match &statement.body {
            Body::Built(built) => (built.action, protocol::output::encode(&built.outputs, &mut e)),
            Body::Failed(failed) => (failed.action, e.encode((failed.step, failed.kind)).map(drop)),
            Body::Release(_) | Body::Retract { .. } | Body::Succeed { .. } => return None,
        };
        let hash = blake3::hash(e.writer());
        Some((action, Self(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))))
    }

    /// Returns outcome number `n`, for tests.
    #[cfg(test)]
    pub(crate) fn from_number(n: u32) -> Self {
        Self(std::array::from_fn(|at| n.to_le_bytes()[at % 4]))
    }
}
