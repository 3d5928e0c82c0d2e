//! Transcripts and execution proofs (SPEC §11).
//!
//! ```text
//! calls of the guest ──▶ Transcript ──▶ TranscriptHash (secret)
//!                                       └─ with an attester's key ──▶ ExecutionProof (public)
//! ```
//!
//! Execution is deterministic, so everyone who executes an action gets the same transcript and can
//! check the execution proofs of all attesters. An execution proof reveals neither the transcript
//! nor the proof for another key. It does not show that an attester's own machine did the work: two
//! attesters can share a transcript.

use std::fmt;

use crate::{encode, id::ActionId, key::AttesterKey};

const TRANSCRIPT_CONTEXT: &str = "assize 2026-11 transcript";
const FETCH_CONTEXT: &str = "assize 2026-11 fetched";
const PROOF_CONTEXT: &str = "assize 2026-11 witness";

/// Marks the end of a call's memory regions. It cannot be confused with the length of a
/// region, because no region is that long.
const END: [u8; 8] = [0xff; 8];

/// Marks the start of a step. No host function has this number.
pub(crate) const STEP: u8 = 0xff;

/// The hash of a transcript. It must be kept secret, because anyone who knows it can create proofs
/// for an execution that they did not perform.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TranscriptHash([u8; 32]);

impl TranscriptHash {
    /// Creates a hash from its 32 bytes.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the 32 bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns a stand-in transcript hash for a fetch, since a fetch executes no code. This hash
    /// cannot be derived from the public NAR hash, so only someone who has the archive can compute
    /// it.
    pub fn from_fetched_archive(archive: &[u8]) -> Self {
        Self(blake3::derive_key(FETCH_CONTEXT, archive))
    }

    /// Returns `attester`'s execution proof for `action`.
    pub fn execution_proof(&self, attester: &AttesterKey, action: &ActionId) -> ExecutionProof {
        let mut hasher = blake3::Hasher::new_derive_key(PROOF_CONTEXT);
        hasher.update(&self.0).update(attester.as_bytes()).update(action.as_bytes());
        ExecutionProof(*hasher.finalize().as_bytes())
    }
}

impl fmt::Debug for TranscriptHash {
    /// Hides the hash, because logs may be published.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TranscriptHash(secret)")
    }
}

/// A hash proving that an attester knows the transcript of an action.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutionProof([u8; 32]);

impl ExecutionProof {
    /// Creates a proof from its 32 bytes.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the 32 bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for ExecutionProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&data_encoding::HEXLOWER.encode(&self.0))
    }
}

/// A running hash of a guest's host calls (SPEC §11.1).
#[derive(Debug, Clone)]
pub struct Transcript(blake3::Hasher);

impl Transcript {
    /// Starts the transcript of an execution.
    pub fn new(action: &ActionId) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key(TRANSCRIPT_CONTEXT);
        hasher.update(action.as_bytes());
        Self(hasher)
    }

    /// Records the start of a step. Steps are numbered from 0.
    pub fn step(&mut self, number: u32) {
        self.0.update(&[STEP]).update(&number.to_le_bytes());
    }

    /// Records a host call. `function` is the number of the called function, which must be less
    /// than 255, and `errno` is the result. `regions` are the parts of the guest's memory that the
    /// call read or wrote, with their contents after the call (see the table in SPEC §11.1).
    pub fn call<'m>(
        &mut self,
        function: u8,
        arguments: &[u64],
        errno: u16,
        regions: impl IntoIterator<Item = &'m [u8]>,
    ) {
        debug_assert_ne!(function, STEP, "255 marks the start of a step");
        self.0.update(&[function]);
        for argument in arguments {
            self.0.update(&argument.to_le_bytes());
        }
        self.0.update(&errno.to_le_bytes());
        for region in regions {
            self.0.update(&(region.len() as u64).to_le_bytes()).update(region);
        }
        self.0.update(&END);
    }

    /// Returns the hash of all steps and calls so far.
    pub fn finish(&self) -> TranscriptHash {
        TranscriptHash(*self.0.finalize().as_bytes())
    }
}

encode::bytes!(ExecutionProof, "an execution proof has 32 bytes");
encode::bytes!(TranscriptHash, "a transcript has 32 bytes");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::NarHash;

    fn action(n: u8) -> ActionId {
        ActionId::from_bytes([n; 32])
    }

    /// SPEC §11.1: different sequences of calls result in different transcripts.
    #[test]
    fn transcripts_differ() {
        let transcript = |f: &dyn Fn(&mut Transcript)| {
            let mut t = Transcript::new(&action(1));
            f(&mut t);
            *t.finish().as_bytes()
        };
        let region = |bytes: &'static [u8]| [bytes].into_iter();
        let all = [
            transcript(&|_| {}),
            transcript(&|t| t.step(0)),
            transcript(&|t| t.step(1)),
            transcript(&|t| t.call(1, &[], 0, [])),
            transcript(&|t| t.call(2, &[], 0, [])),
            transcript(&|t| t.call(1, &[7], 0, [])),
            transcript(&|t| t.call(1, &[], 8, [])),
            transcript(&|t| t.call(1, &[], 0, region(b""))),
            transcript(&|t| t.call(1, &[], 0, region(b"a"))),
            transcript(&|t| t.call(1, &[], 0, region(b"ab"))),
            transcript(&|t| t.call(1, &[], 0, [b"a".as_slice(), b"b"])),
            transcript(&|t| {
                t.call(1, &[], 0, region(b"a"));
                t.call(1, &[], 0, region(b"b"));
            }),
        ];
        for (n, one) in all.iter().enumerate() {
            assert!(all[n + 1..].iter().all(|other| other != one), "{n}");
        }
        assert_ne!(Transcript::new(&action(1)).finish(), Transcript::new(&action(2)).finish());
    }

    /// SPEC §11.2: an execution proof is valid for only one attester and one action.
    #[test]
    fn execution_proof_depends_on_attester_and_action() {
        let transcript = Transcript::new(&action(1)).finish();
        let (a, b) = (AttesterKey::from_bytes([1; 32]), AttesterKey::from_bytes([2; 32]));
        assert_ne!(
            transcript.execution_proof(&a, &action(1)),
            transcript.execution_proof(&b, &action(1))
        );
        assert_ne!(
            transcript.execution_proof(&a, &action(1)),
            transcript.execution_proof(&a, &action(2))
        );
        assert_eq!(
            transcript.execution_proof(&a, &action(1)),
            transcript.execution_proof(&a, &action(1))
        );
        assert_ne!(
            TranscriptHash::from_fetched_archive(b"x").as_bytes(),
            NarHash::from_archive(b"x").as_bytes()
        );
    }

    #[test]
    fn debug_output_hides_transcript() {
        assert_eq!(format!("{:?}", ExecutionProof::from_bytes([7; 32])), "07".repeat(32));
        assert_eq!(format!("{:?}", TranscriptHash::from_bytes([7; 32])), "TranscriptHash(secret)");
    }
}
