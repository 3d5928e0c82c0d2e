//! Statements signed by attesters (SPEC §10).
//!
//! A signed attestation means: "I executed this action, on this platform, and got these outputs."
//! It does not mean that the outputs are good, useful or harmless.
//!
//! ```text
//! Statement ── sign ──▶ Signed ── bytes ──▶ Unverified ── verify ──▶ Signed
//! ```
//!
//! Bytes from an untrusted source are decoded as an [`Unverified`] statement, which is well-formed
//! but may be forged. A [`Signed`] statement results from verifying such a statement, or from
//! signing a new one with a local key.

use minicbor::{
    Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{self, DecodeError, Opaque, expect_array, expect_len, refuse},
    execution_proof::ExecutionProof,
    id::{ActionId, StatementId},
    key::{AttesterKey, Context, Signature, SignatureError, Signer, SignerError, Verifier},
    limits,
    name::Name,
    output::{self, Outputs},
    release::Release,
};

const ID_CONTEXT: &str = "assize 2026-11 statement";

/// The version of the encoding.
const VERSION: u8 = 1;

/// Length of the signature, in bytes. The signature precedes the statement.
const SIGNATURE_BYTES: usize = 64;

/// An entry of a feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// The attester who makes the statement.
    pub attester: AttesterKey,
    /// The zero-based sequence number of the entry.
    pub seq: u64,
    /// The id of the previous entry, or zeros for entry 0.
    pub prev: StatementId,
    /// The time of signing according to the attester, in seconds since the Unix epoch. At most
    /// [`limits::LATEST_TIME`]. The timestamp is used only to tell how old a copy of the feed is
    /// (SPEC §15.7).
    pub time: u64,
    /// The content of the statement.
    pub body: Body,
}

/// The content of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// The attester executed an action, which produced outputs.
    Built(Attestation),
    /// The attester executed an action, and it failed.
    Failed(Failure),
    /// The attester publishes a version of a package or of a package set.
    Release(Box<Release>),
    /// The attester withdraws its earlier statements with sequence numbers `first` through `last`.
    Retract {
        /// The first sequence number.
        first: u64,
        /// The last sequence number, which must be less than that of this statement.
        last: u64,
    },
    /// The attester switches to a new key. The feed ends with this entry.
    Succeed {
        /// The successor's key.
        successor: AttesterKey,
        /// The successor's signature over [`succession`]. Without it, anyone could name any key as
        /// a successor.
        consent: Signature,
    },
}

impl Body {
    /// The body of a [statement of an unknown kind or version](Signed::is_unknown): a retraction of
    /// no entries. It cannot be signed. Another variant would break programs that match this type.
    pub const UNKNOWN: Self = Self::Retract { first: 1, last: 0 };
}

/// A claim that executing an action produced certain outputs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attestation {
    /// The input hash of the action.
    pub action: ActionId,
    /// All outputs of the action. At least one and at most [`limits::OUTPUTS_MAX`].
    pub outputs: Outputs,
    /// The execution proof, if any. A policy can require it.
    pub execution_proof: Option<ExecutionProof>,
    /// The platform of the execution, as stated by the attester.
    pub platform: Platform,
}

/// A claim that executing an action failed. Such a claim never causes an output to be accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The input hash of the action.
    pub action: ActionId,
    /// The one-based number of the step that failed, or 0 if no single step caused the failure.
    pub step: u32,
    /// The kind of failure.
    pub kind: FailureKind,
    /// The platform of the execution, as stated by the attester.
    pub platform: Platform,
}

/// The kinds of failure. Timeouts and exceeded limits are not included, because they say nothing
/// about the action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureKind {
    /// The step exited with this code, which is never 0.
    Exit(u32),
    /// The step raised this signal.
    Signal(u8),
    /// The step trapped.
    Trap,
    /// Repeated executions on the same machine gave different results, because of a bug in the
    /// engine.
    Unstable,
}

/// The platform on which an execution ran, according to the attester. This information cannot be
/// verified.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
pub struct Platform {
    /// The WebAssembly engine and its version, for example `wasmtime-48.0.8`.
    pub engine: Name,
    /// The CPU architecture, for example `x86_64`.
    pub arch: Name,
    /// The operating system, for example `linux`.
    pub os: Name,
}

/// Returns the bytes that a successor signs to give its consent: the old key, followed by the new
/// one.
pub fn succession(old: &AttesterKey, new: &AttesterKey) -> [u8; 64] {
    let mut bytes = [0; 64];
    bytes[..32].copy_from_slice(old.as_bytes());
    bytes[32..].copy_from_slice(new.as_bytes());
    bytes
}

impl Statement {
    /// Returns the canonical encoding, without a signature.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a statement of at most [`limits::STATEMENT_BYTES_MAX`] bytes.
    ///
    /// # Errors
    ///
    /// Returns [`DecodeError::Malformed`] if the statement violates a rule of SPEC §10.2.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::STATEMENT_BYTES_MAX)
    }

    /// Signs the statement.
    ///
    /// # Errors
    ///
    /// Returns an error if the key does not belong to the attester, or if [`Statement::from_bytes`]
    /// would reject the statement.
    pub fn sign(self, key: &dyn Signer) -> Result<Signed, SignError> {
        if self.attester != key.attester() {
            return Err(SignError::Attester { attester: self.attester, key: key.attester() });
        }
        let bytes = self.to_bytes();
        Self::from_bytes(&bytes).map_err(SignError::Invalid)?;
        let signature = key.try_sign(Context::Statement, &bytes)?;
        Ok(Signed::new(self, [signature.as_bytes(), bytes.as_slice()].concat()))
    }

    fn check_link(&self) -> Result<(), String> {
        if (self.seq == 0) != (self.prev.as_bytes() == &[0; 32]) {
            return Err("`prev` must be zeros in entry 0, and only there".into());
        }
        if self.time > limits::LATEST_TIME {
            return Err(format!("the time {} is after the year 9999", self.time));
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        self.check_link()?;
        match &self.body {
            Body::Built(_) | Body::Failed(_) | Body::Release(_) => Ok(()),
            Body::Retract { first, last } if first <= last && *last < self.seq => Ok(()),
            Body::Retract { first, last } => {
                Err(format!("entry {} cannot retract entries {first} to {last}", self.seq))
            }
            Body::Succeed { successor, .. } if *successor != self.attester => Ok(()),
            Body::Succeed { .. } => Err("a key cannot succeed itself".into()),
        }
    }
}

/// An error that can occur while signing a statement.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// The signing key does not belong to the statement's attester.
    #[error("a statement of `{attester}` cannot be signed with the key `{key}`")]
    Attester {
        /// The attester of the statement.
        attester: AttesterKey,
        /// The public key that corresponds to the signing key.
        key: AttesterKey,
    },
    /// The statement is invalid, so readers would reject it.
    #[error("not a valid statement")]
    Invalid(#[source] DecodeError),
    /// The secret key is not available.
    #[error(transparent)]
    Signer(#[from] SignerError),
}

/// A well-formed statement whose signature has not been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unverified(Signed);

impl Unverified {
    /// Decodes a 64-byte signature, followed by a statement of at most
    /// [`limits::STATEMENT_BYTES_MAX`] bytes.
    ///
    /// Offsets in errors are relative to the start of the statement.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let Some((_, statement)) = bytes.split_at_checked(SIGNATURE_BYTES) else {
            let message = format!("a signature has {SIGNATURE_BYTES} bytes, found {}", bytes.len());
            return Err(DecodeError::Malformed(refuse(0, message)));
        };
        let statement = Statement::from_bytes(statement)
            .or_else(|error| decode_unknown(statement).unwrap_or(Err(error)))?;
        Ok(Self(Signed::new(statement, bytes.to_vec())))
    }

    /// Returns the statement, which may be forged.
    pub fn statement(&self) -> &Statement {
        &self.0.statement
    }

    /// Returns the signature and the statement, exactly as they were read.
    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    /// Returns the id of the statement.
    pub fn id(&self) -> StatementId {
        self.0.id()
    }

    /// Verifies the signature and, in a succession, the successor's consent.
    pub fn verify(self) -> Result<Signed, SignatureError> {
        let verifier = Verifier::new(self.0.statement.attester)?;
        self.verify_by(&verifier)
    }

    /// Verifies the statement in the same way as [`Unverified::verify`], but with a prepared key.
    /// This is faster when verifying many statements from the same attester.
    ///
    /// Returns an error if `verifier` holds a different attester's key.
    pub fn verify_by(self, verifier: &Verifier) -> Result<Signed, SignatureError> {
        let Statement { attester, body, .. } = &self.0.statement;
        if *attester != verifier.key() {
            return Err(SignatureError::Forged(verifier.key()));
        }
        verifier.verify(Context::Statement, self.0.unsigned(), &self.0.signature())?;
        if let Body::Succeed { successor, consent } = body {
            let both = succession(attester, successor);
            Verifier::new(*successor)?.verify(Context::Succession, &both, consent)?;
        }
        Ok(self.0)
    }

    /// Skips signature verification. Use this only for statements that were verified
    /// before they were stored on the local disk.
    pub fn assume_verified(self) -> Signed {
        self.0
    }
}

/// Decodes a statement of a later version or an unknown kind. Returns `None` for anything else.
fn decode_unknown(bytes: &[u8]) -> Option<Result<Statement, DecodeError>> {
    let mut d = Decoder::new(bytes.get(..limits::STATEMENT_BYTES_MAX).unwrap_or(bytes));
    let version = d.array().and_then(|_| d.u64()).ok()?;
    (0..4).try_for_each(|_| d.skip()).ok()?;
    let is_unknown = version > VERSION.into()
        || version == u64::from(VERSION) && encode::has_unknown_kind(&d, &KINDS);
    is_unknown.then(|| {
        let (_, attester, seq, prev, time, _): (u64, _, _, _, _, Opaque<'_>) =
            encode::from_bytes(bytes, limits::STATEMENT_BYTES_MAX)?;
        let statement = Statement { attester, seq, prev, time, body: Body::UNKNOWN };
        statement.check_link().map_err(|reason| DecodeError::Malformed(refuse(0, reason)))?;
        Ok(statement)
    })
}

/// Converts a statement so that it can be sent. Recipients must verify it themselves.
impl From<Signed> for Unverified {
    fn from(signed: Signed) -> Self {
        Self(signed)
    }
}

/// A statement with a valid signature by its attester.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signed {
    statement: Statement,
    bytes: Vec<u8>,
    id: StatementId,
}

impl Signed {
    fn new(statement: Statement, bytes: Vec<u8>) -> Self {
        let id = StatementId::from_bytes(blake3::derive_key(ID_CONTEXT, &bytes[SIGNATURE_BYTES..]));
        Self { statement, bytes, id }
    }

    /// Returns the statement.
    pub fn statement(&self) -> &Statement {
        &self.statement
    }

    /// Returns the signature and the statement, in the format that [`Unverified::from_bytes`]
    /// reads.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the id of the statement. A statement can have several valid signatures, so the
    /// signature is excluded from the id.
    pub fn id(&self) -> StatementId {
        self.id
    }

    /// Returns `true` if the statement has an unknown kind or a later version. It is a link in its
    /// feed, and has no other meaning. Only [`Signed::bytes`] has its content.
    pub fn is_unknown(&self) -> bool {
        self.statement.body == Body::UNKNOWN
    }

    fn unsigned(&self) -> &[u8] {
        &self.bytes[SIGNATURE_BYTES..]
    }

    fn signature(&self) -> Signature {
        let mut bytes = [0; SIGNATURE_BYTES];
        bytes.copy_from_slice(&self.bytes[..SIGNATURE_BYTES]);
        Signature::from_bytes(bytes)
    }
}

impl Platform {
    /// Returns the platform of this process, with the given engine.
    pub fn current(engine: Name) -> Self {
        // Rust's names for architectures and operating systems consist of letters, digits and `_`.
        let name = |text: &str| Name::new(text).expect("Rust's platform names are valid names");
        Self { engine, arch: name(std::env::consts::ARCH), os: name(std::env::consts::OS) }
    }
}

const BUILT: &str = "built";
const FAILED: &str = "failed";
const RELEASE: &str = "release";
const RETRACT: &str = "retract";
const SUCCEED: &str = "succeed";
const KINDS: [&str; 5] = [BUILT, FAILED, RELEASE, RETRACT, SUCCEED];

impl<C> Encode<C> for Statement {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, c: &mut C) -> Result<(), WriteFailed<W::Error>> {
        e.array(6)?
            .u8(VERSION)?
            .encode(self.attester)?
            .u64(self.seq)?
            .encode(self.prev)?
            .u64(self.time)?;
        self.body.encode(e, c)
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Statement {
    fn decode(d: &mut Decoder<'b>, c: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        expect_array(d, 6)?;
        match d.u64()? {
            1 => {}
            other => return Err(refuse(at, format!("unknown statement version {other}"))),
        }
        let statement = Self {
            attester: d.decode()?,
            seq: d.u64()?,
            prev: d.decode()?,
            time: d.u64()?,
            body: Body::decode(d, c)?,
        };
        statement.check().map_err(|reason| refuse(at, reason))?;
        Ok(statement)
    }
}

impl<C> Encode<C> for Body {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, c: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Built(Attestation { action, outputs, execution_proof: proof, platform }) => {
                e.array(5)?.str(BUILT)?.encode(action)?;
                output::encode(outputs, e)?;
                e.encode(proof)?;
                platform.encode(e, c)
            }
            Self::Failed(Failure { action, step, kind, platform }) => {
                e.array(5)?.str(FAILED)?.encode(action)?.u32(*step)?;
                kind.encode(e, c)?;
                platform.encode(e, c)
            }
            Self::Release(release) => {
                release.encode_fields(e.array(1 + Release::FIELDS)?.str(RELEASE)?)
            }
            Self::Retract { first, last } => {
                e.array(3)?.str(RETRACT)?.u64(*first)?.u64(*last)?.ok()
            }
            Self::Succeed { successor, consent } => {
                e.array(3)?.str(SUCCEED)?.encode(successor)?.encode(consent)?.ok()
            }
        }
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Body {
    fn decode(d: &mut Decoder<'b>, c: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            BUILT => {
                expect_len(at, len, 5)?;
                Ok(Self::Built(Attestation {
                    action: d.decode()?,
                    outputs: output::decode(d)?,
                    execution_proof: d.decode()?,
                    platform: Platform::decode(d, c)?,
                }))
            }
            FAILED => {
                expect_len(at, len, 5)?;
                Ok(Self::Failed(Failure {
                    action: d.decode()?,
                    step: d.u32()?,
                    kind: FailureKind::decode(d, c)?,
                    platform: Platform::decode(d, c)?,
                }))
            }
            RELEASE => {
                expect_len(at, len, 1 + Release::FIELDS)?;
                Ok(Self::Release(Box::new(Release::decode_fields(d)?)))
            }
            RETRACT => {
                expect_len(at, len, 3)?;
                Ok(Self::Retract { first: d.u64()?, last: d.u64()? })
            }
            SUCCEED => {
                expect_len(at, len, 3)?;
                Ok(Self::Succeed { successor: d.decode()?, consent: d.decode()? })
            }
            other => Err(refuse(at, format!("unknown kind of statement `{other}`"))),
        }
    }
}

impl<C> Encode<C> for FailureKind {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        let (name, number) = match self {
            Self::Exit(code) => ("exit", *code),
            Self::Signal(signal) => ("signal", u32::from(*signal)),
            Self::Trap => ("trap", 0),
            Self::Unstable => ("unstable", 0),
        };
        e.array(2)?.str(name)?.u32(number)?.ok()
    }
}

impl<'b, C> minicbor::Decode<'b, C> for FailureKind {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        expect_array(d, 2)?;
        match (d.str()?, d.u32()?) {
            ("exit", code @ 1..) => Ok(Self::Exit(code)),
            ("signal", signal @ 1..=30) => Ok(Self::Signal(signal as u8)),
            ("trap", 0) => Ok(Self::Trap),
            ("unstable", 0) => Ok(Self::Unstable),
            (name, number) => Err(refuse(at, format!("invalid failure `{name}` {number}"))),
        }
    }
}

impl<C> Encode<C> for Platform {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        e.array(3)?.encode(&self.engine)?.encode(&self.arch)?.encode(&self.os)?.ok()
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Platform {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        expect_array(d, 3)?;
        Ok(Self { engine: d.decode()?, arch: d.decode()?, os: d.decode()? })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::key::SigningKey;
    use crate::{id::NarHash, output::Output};

    fn key(n: u8) -> SigningKey {
        SigningKey::from_bytes(&[n; 32])
    }

    fn attester(n: u8) -> AttesterKey {
        AttesterKey::from_signing_key(&key(n))
    }

    /// Returns a statement by attester 1, with an arbitrary predecessor.
    fn statement(seq: u64, body: Body) -> Statement {
        let prev = StatementId::from_bytes([if seq == 0 { 0 } else { 7 }; 32]);
        Statement { attester: attester(1), seq, prev, time: 0, body }
    }

    fn platform() -> Platform {
        Platform::current(Name::new("wasmtime-48.0.8").unwrap())
    }

    fn built() -> Body {
        let outputs =
            Outputs::from([(Name::out(), Output { nar: NarHash::from_archive(b"x"), size: 1 })]);
        let (action, proof) =
            (ActionId::from_bytes([1; 32]), Some(ExecutionProof::from_bytes([2; 32])));
        Body::Built(Attestation { action, outputs, execution_proof: proof, platform: platform() })
    }

    fn failed(step: u32, kind: FailureKind) -> Body {
        Body::Failed(Failure {
            action: ActionId::from_bytes([1; 32]),
            step,
            kind,
            platform: platform(),
        })
    }

    fn retract(first: u64, last: u64) -> Body {
        Body::Retract { first, last }
    }

    /// Returns a succession from `old` to `successor`, with consent signed by `signer`.
    fn succeed(old: u8, successor: u8, signer: u8) -> Body {
        let both = succession(&attester(old), &attester(successor));
        let consent = Signature::sign(&key(signer), Context::Succession, &both);
        Body::Succeed { successor: attester(successor), consent }
    }

    /// SPEC §10.2: decoding and verifying a signed statement yields the original statement.
    #[test]
    fn signed_statement_round_trips() {
        let endings = [
            FailureKind::Exit(1),
            FailureKind::Exit(u32::MAX),
            FailureKind::Signal(30),
            FailureKind::Trap,
            FailureKind::Unstable,
        ];
        let mut statements: Vec<_> =
            endings.into_iter().map(|ending| statement(0, failed(1, ending))).collect();
        statements.extend([
            statement(0, built()),
            statement(1, retract(0, 0)),
            statement(9, retract(3, 8)),
        ]);
        statements.extend([
            statement(1, failed(0, FailureKind::Signal(1))),
            statement(0, succeed(1, 2, 2)),
        ]);
        statements.push(Statement { time: limits::LATEST_TIME, ..statement(1, built()) });
        for statement in statements {
            let signed = statement.clone().sign(&key(1)).unwrap();
            let read = Unverified::from_bytes(signed.bytes()).unwrap();
            assert_eq!((read.statement(), read.bytes()), (&statement, signed.bytes()));
            assert_eq!(read.clone().assume_verified(), signed);
            assert_eq!(read.verify(), Ok(signed));
        }
    }

    /// SPEC §10.2: a statement that readers would reject cannot be signed.
    #[test]
    fn invalid_statement_is_not_signed() {
        let refused = |statement: Statement| statement.sign(&key(1)).unwrap_err();
        let error_message = |statement| match refused(statement) {
            SignError::Invalid(DecodeError::Malformed(source)) => source.to_string(),
            other => panic!("{other:?}"),
        };
        let prev = StatementId::from_bytes([7; 32]);
        let zeros = StatementId::from_bytes([0; 32]);
        assert!(
            error_message(Statement { prev, ..statement(0, built()) })
                .contains("`prev` must be zeros")
        );
        assert!(
            error_message(Statement { prev: zeros, ..statement(1, built()) })
                .contains("`prev` must be zeros")
        );
        let time = limits::LATEST_TIME + 1;
        assert!(
            error_message(Statement { time, ..statement(0, built()) })
                .contains("after the year 9999")
        );
        for (seq, first, last) in [(0, 0, 0), (1, 0, 1), (1, 1, 1), (9, 2, 1), (9, 8, 9), (9, 9, 8)]
        {
            let wanted = format!("entry {seq} cannot retract entries {first} to {last}");
            assert!(
                error_message(statement(seq, retract(first, last))).contains(&wanted),
                "{wanted}"
            );
        }
        assert!(
            error_message(statement(0, succeed(1, 1, 1))).contains("a key cannot succeed itself")
        );
        for ending in [FailureKind::Exit(0), FailureKind::Signal(0), FailureKind::Signal(31)] {
            assert!(
                error_message(statement(0, failed(1, ending))).contains("invalid failure"),
                "{ending:?}"
            );
        }
        let anothers = Statement { attester: attester(2), ..statement(0, built()) };
        assert_matches!(refused(anothers), SignError::Attester { .. });
    }

    /// SPEC §10.1 and §10.5: only the attester can sign a statement, and a successor must consent.
    #[test]
    fn forged_statement_is_refused() {
        let verify = |bytes: &[u8]| Unverified::from_bytes(bytes).unwrap().verify().map(drop);
        let mut forged = statement(0, built()).sign(&key(1)).unwrap().bytes().to_vec();
        assert_eq!(verify(&forged), Ok(()));
        forged[0] ^= 1;
        assert_eq!(verify(&forged), Err(SignatureError::Forged(attester(1))));
        // The first consent is signed by the old key instead of the successor. The second one was
        // given for a different old key.
        for body in [succeed(1, 2, 1), succeed(3, 2, 2)] {
            let unwilling = statement(0, body).sign(&key(1)).unwrap();
            assert_eq!(verify(unwilling.bytes()), Err(SignatureError::Forged(attester(2))));
        }
        let other = Verifier::new(attester(2)).unwrap();
        let honest = Unverified(statement(0, built()).sign(&key(1)).unwrap());
        assert_eq!(honest.verify_by(&other), Err(SignatureError::Forged(attester(2))));
    }

    /// SPEC §10.2: the id of a statement does not depend on its signature.
    #[test]
    fn id_does_not_depend_on_signature() {
        let signed = statement(0, built()).sign(&key(1)).unwrap();
        let mut again = signed.clone();
        again.bytes[0] ^= 1;
        assert_eq!(signed.id(), again.id());
        assert_ne!(signed.id(), statement(1, built()).sign(&key(1)).unwrap().id());
    }
}
