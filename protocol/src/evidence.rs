//! Proofs against keys, and the file format for statements and proofs (SPEC §10.5 to §10.8, §12).
//!
//! An evidence file contains statements, revocations, equivocations and signed heads from any
//! number of attesters, in any order. Each item carries its own signatures, so the file itself need
//! not be trusted.

use minicbor::{
    Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{self, DecodeError, Opaque, expect_len, refuse},
    feed::SignedHead,
    format::Format,
    id::StatementId,
    key::{
        AttesterKey, Context, Signature, SignatureError, Signer, SignerError, SigningKey, Verifier,
    },
    limits,
    statement::{Signed, Unverified},
};

/// The first line of an evidence file.
pub const MAGIC: &[u8] = b"assize evidence 1\n";

/// The format of evidence files.
pub const FORMAT: Format = Format { name: "evidence", version: 1 };

/// Maximum length of an encoded item, in bytes. Large enough for two statements of maximum length
/// and their framing.
const ITEM_BYTES_MAX: usize = 2 * limits::STATEMENT_BYTES_MAX + 256;

/// A signed declaration that a key is invalid, from a given entry of its feed onwards.
///
/// A revocation is not part of the feed. The owner of the key can sign it in advance, and anyone
/// who has a copy can publish it. If a key has several revocations, the one with the lowest
/// sequence number counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revocation {
    attester: AttesterKey,
    since: u64,
    anchor: Option<StatementId>,
    signature: Signature,
}

impl Revocation {
    /// Signs a revocation of all entries with a sequence number of at least `since`. If `since` is
    /// 0, the whole feed is revoked.
    pub fn sign(key: &SigningKey, since: u64) -> Self {
        Self::try_sign(key, since, None).expect("a key in memory can always sign")
    }

    /// Like [`Revocation::sign`], but for a key that may be unavailable. `anchor` is the id of the
    /// entry before `since`, and ensures that the entries up to that point count even if the key
    /// equivocates. The anchor is ignored if `since` is 0.
    pub fn try_sign(
        key: &dyn Signer,
        since: u64,
        anchor: Option<StatementId>,
    ) -> Result<Self, SignerError> {
        let attester = key.attester();
        let anchor = anchor.filter(|_| since > 0);
        let signature =
            key.try_sign(Context::Revocation, &Self::message(&attester, since, anchor))?;
        Ok(Self { attester, since, anchor, signature })
    }

    /// Returns the id of the last entry that is not revoked, if the revocation names it.
    pub fn anchor(&self) -> Option<StatementId> {
        self.anchor
    }

    /// Returns the revoked key.
    pub fn attester(&self) -> AttesterKey {
        self.attester
    }

    /// Returns the sequence number of the first revoked entry.
    pub fn since(&self) -> u64 {
        self.since
    }

    fn message(attester: &AttesterKey, since: u64, anchor: Option<StatementId>) -> Vec<u8> {
        let anchor = anchor.as_ref().map_or(&[][..], |id| id.as_bytes());
        [&attester.as_bytes()[..], &since.to_be_bytes(), anchor].concat()
    }

    fn verify(&self) -> Result<(), SignatureError> {
        let message = Self::message(&self.attester, self.since, self.anchor);
        Verifier::new(self.attester)?.verify(Context::Revocation, &message, &self.signature)
    }
}

/// Two statements by the same attester that cannot both belong to its feed. They prove that the key
/// is compromised or that its owner is dishonest.
///
/// Either both statements have the same sequence number, or they have consecutive sequence numbers
/// but the second does not name the first as its predecessor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Equivocation(Box<[Signed; 2]>);

/// The reason why two statements do not constitute an equivocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EquivocationError {
    /// The statements are from different attesters.
    #[error("the statements are from different builders: `{first}` and `{second}`")]
    Attesters {
        /// The attester of the first statement.
        first: AttesterKey,
        /// The attester of the second statement.
        second: AttesterKey,
    },
    /// Both statements can belong to the same feed.
    #[error("entries {first} and {second} do not contradict each other")]
    Compatible {
        /// The sequence number of the first statement.
        first: u64,
        /// The sequence number of the second statement.
        second: u64,
    },
}

impl Equivocation {
    /// Creates a proof from two statements, which can be in any order.
    pub fn new(one: Signed, other: Signed) -> Result<Self, EquivocationError> {
        // Sort the statements by sequence number, then by id, so that the same two statements
        // always result in the same proof.
        let key = |s: &Signed| (s.statement().seq, s.id());
        let (first, second) = if key(&one) <= key(&other) { (one, other) } else { (other, one) };
        let (a, b) = (first.statement(), second.statement());
        if a.attester != b.attester {
            return Err(EquivocationError::Attesters { first: a.attester, second: b.attester });
        }
        let same_seq = a.seq == b.seq && first.id() != second.id();
        let broken_chain = a.seq.checked_add(1) == Some(b.seq) && b.prev != first.id();
        match same_seq || broken_chain {
            true => Ok(Self(Box::new([first, second]))),
            false => Err(EquivocationError::Compatible { first: a.seq, second: b.seq }),
        }
    }

    /// Returns the key that signed both statements.
    pub fn attester(&self) -> AttesterKey {
        self.0[0].statement().attester
    }

    /// Returns both statements. The one with the lower sequence number comes first.
    pub fn statements(&self) -> &[Signed; 2] {
        &self.0
    }
}

/// A verified item from an evidence file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Evidence {
    /// A signed statement.
    Statement(Signed),
    /// A revocation of a key.
    Revocation(Revocation),
    /// A proof that a key signed contradictory statements.
    Equivocation(Equivocation),
    /// The head of a feed at a certain time.
    Head(SignedHead),
}

/// The combined effect of all evidence about one key, other than the entries in its feed. The order
/// of the items does not matter, and neither do duplicates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyProofs {
    /// Sequence number of the first revoked entry.
    pub revoked_since: Option<u64>,
    /// The last entry that the owner stands by: its sequence number and its id.
    pub anchor: Option<(u64, StatementId)>,
    /// `true` if the key has equivocated.
    pub has_equivocated: bool,
    /// The latest signed head.
    pub head: Option<SignedHead>,
}

impl KeyProofs {
    /// Adds an item, and returns `true` if it changed anything. Adding a statement has no effect.
    pub fn add(&mut self, item: &Evidence) -> bool {
        let before = *self;
        match item {
            Evidence::Statement(_) => {}
            Evidence::Equivocation(_) => self.has_equivocated = true,
            Evidence::Head(head) => self.head = self.head.max(Some(*head)),
            Evidence::Revocation(revocation) => {
                let anchor = revocation.anchor.map(|id| (revocation.since - 1, id));
                let since = match (self.anchor, anchor) {
                    // One of the two revocations may have been signed with a stolen key, and there
                    // is no way to tell which.
                    (Some(known), Some(new)) if known != new => 0,
                    _ => revocation.since.min(self.revoked_since.unwrap_or(u64::MAX)),
                };
                self.revoked_since = Some(since);
                self.anchor = self.anchor.or(anchor).filter(|_| since > 0);
            }
        }
        *self != before
    }
}

impl<'e> FromIterator<&'e Evidence> for KeyProofs {
    fn from_iter<I: IntoIterator<Item = &'e Evidence>>(items: I) -> Self {
        let mut proofs = Self::default();
        items.into_iter().for_each(|item| _ = proofs.add(item));
        proofs
    }
}

/// A well-formed item whose signatures have not been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnverifiedEvidence {
    /// A signed statement.
    Statement(Unverified),
    /// A revocation of a key.
    Revocation(Revocation),
    /// Two statements that are claimed to contradict each other.
    Equivocation(Box<[Unverified; 2]>),
    /// The head of a feed at a certain time.
    Head(SignedHead),
}

/// An error returned when reading or verifying evidence.
#[derive(Debug, thiserror::Error)]
pub enum EvidenceError {
    /// The file does not begin with [`MAGIC`].
    #[error("not an evidence file: it does not begin with `assize evidence 1`")]
    Magic,
    /// The file exceeds [`limits::EVIDENCE_BYTES_MAX`].
    #[error("{len} bytes, but at most {limit} are allowed", limit = limits::EVIDENCE_BYTES_MAX)]
    TooLong {
        /// The length of the file, in bytes.
        len: u64,
    },
    /// An item is malformed.
    #[error("invalid item at byte {at}")]
    Item {
        /// The offset of the item in the file.
        at: usize,
        /// The decoding error. Its offsets are relative to the start of the item.
        #[source]
        source: DecodeError,
    },
    /// A signature is invalid.
    #[error(transparent)]
    Signature(#[from] SignatureError),
    /// The two statements do not constitute an equivocation.
    #[error(transparent)]
    Equivocation(#[from] EquivocationError),
}

impl UnverifiedEvidence {
    /// Verifies the signatures. For an equivocation, also checks that the statements contradict
    /// each other.
    pub fn verify(self) -> Result<Evidence, EvidenceError> {
        match self {
            Self::Statement(statement) => Ok(Evidence::Statement(statement.verify()?)),
            Self::Head(head) => {
                head.verify()?;
                Ok(Evidence::Head(head))
            }
            Self::Revocation(revocation) => {
                revocation.verify()?;
                Ok(Evidence::Revocation(revocation))
            }
            Self::Equivocation(both) => {
                let [first, second] = *both;
                Ok(Evidence::Equivocation(Equivocation::new(first.verify()?, second.verify()?)?))
            }
        }
    }

    /// Skips signature verification. Use this only for items that were verified before they
    /// were stored on the local disk.
    ///
    /// Still returns an error if the two statements of an equivocation do not contradict each
    /// other.
    pub fn assume_verified(self) -> Result<Evidence, EquivocationError> {
        match self {
            Self::Statement(statement) => Ok(Evidence::Statement(statement.assume_verified())),
            Self::Head(head) => Ok(Evidence::Head(head)),
            Self::Revocation(revocation) => Ok(Evidence::Revocation(revocation)),
            Self::Equivocation(both) => {
                let [first, second] = both.map(Unverified::assume_verified);
                Ok(Evidence::Equivocation(Equivocation::new(first, second)?))
            }
        }
    }

    /// Returns the length of the canonical encoding, in bytes.
    pub fn encoded_len(&self) -> usize {
        encode::encoded_len(self)
    }

    /// Returns the attester named in the item. The item's signature has not been verified.
    pub fn attester(&self) -> AttesterKey {
        match self {
            Self::Statement(statement) => statement.statement().attester,
            Self::Head(head) => head.attester(),
            Self::Revocation(revocation) => revocation.attester(),
            Self::Equivocation(both) => both[0].statement().attester,
        }
    }

    /// Decodes one item of at most 512 KiB plus framing.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, ITEM_BYTES_MAX)
    }
}

/// Converts an item so that it can be sent. Recipients must verify it themselves.
impl From<Evidence> for UnverifiedEvidence {
    fn from(evidence: Evidence) -> Self {
        match evidence {
            Evidence::Statement(statement) => Self::Statement(statement.into()),
            Evidence::Head(head) => Self::Head(head),
            Evidence::Revocation(revocation) => Self::Revocation(revocation),
            Evidence::Equivocation(Equivocation(both)) => {
                Self::Equivocation(Box::new((*both).map(Unverified::from)))
            }
        }
    }
}

impl Evidence {
    /// Returns the attester who signed the item.
    pub fn attester(&self) -> AttesterKey {
        match self {
            Self::Statement(statement) => statement.statement().attester,
            Self::Head(head) => head.attester(),
            Self::Revocation(revocation) => revocation.attester(),
            Self::Equivocation(equivocation) => equivocation.attester(),
        }
    }

    /// Returns the canonical encoding, which is also used in evidence files.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }
}

/// Reads the items of an evidence file, and skips those of unknown kinds.
///
/// The iterator ends after the first malformed item, which it returns as an error. Signatures are
/// not verified. Call [`UnverifiedEvidence::verify`] to verify them.
///
/// # Errors
///
/// Returns [`EvidenceError::Magic`] if the first line is wrong, or [`EvidenceError::TooLong`] if
/// the file is too long. Errors in items are returned by the iterator.
pub fn read(
    file: &[u8],
) -> Result<impl Iterator<Item = Result<UnverifiedEvidence, EvidenceError>> + '_, EvidenceError> {
    Ok(read_all(file)?.filter_map(Result::transpose))
}

/// Like [`read`], but yields `None` for each item of an unknown kind.
pub fn read_all(
    file: &[u8],
) -> Result<
    impl Iterator<Item = Result<Option<UnverifiedEvidence>, EvidenceError>> + '_,
    EvidenceError,
> {
    if file.len() as u64 > limits::EVIDENCE_BYTES_MAX {
        return Err(EvidenceError::TooLong { len: file.len() as u64 });
    }
    if !file.starts_with(MAGIC) {
        return Err(EvidenceError::Magic);
    }
    let mut at = MAGIC.len();
    Ok(std::iter::from_fn(move || {
        if at == file.len() {
            return None;
        }
        let item = read_item(&file[at..]).map_err(|source| EvidenceError::Item { at, source });
        match item {
            Ok((item, len)) => {
                at += len;
                Some(Ok(item))
            }
            Err(error) => {
                at = file.len();
                Some(Err(error))
            }
        }
    }))
}

/// Reads the first item of `bytes`, and returns the item and its length.
fn read_item(bytes: &[u8]) -> Result<(Option<UnverifiedEvidence>, usize), DecodeError> {
    let bytes = &bytes[..bytes.len().min(ITEM_BYTES_MAX)];
    let mut decoder = Decoder::new(bytes);
    // `skip` only finds the end of the item. `from_bytes` then rejects values with the wrong
    // structure, no matter how deeply they are nested.
    decoder.skip().map_err(DecodeError::Malformed)?;
    let len = decoder.position();
    Ok((encode::from_bytes::<Item<'_>>(&bytes[..len], len)?.known(), len))
}

/// An item in a file or a message, which a later version may have written.
#[allow(clippy::large_enum_variant, reason = "nearly all items are known")]
pub(crate) enum Item<'b> {
    Known(UnverifiedEvidence),
    Unknown(Opaque<'b>),
}

impl Item<'_> {
    pub(crate) fn known(self) -> Option<UnverifiedEvidence> {
        match self {
            Self::Known(item) => Some(item),
            Self::Unknown(_) => None,
        }
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Item<'b> {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        match encode::has_unknown_kind(d, &[STATEMENT, REVOCATION, HEAD, EQUIVOCATION]) {
            true => d.decode().map(Self::Unknown),
            false => d.decode().map(Self::Known),
        }
    }
}

impl<C> Encode<C> for Item<'_> {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, c: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Known(item) => item.encode(e, c),
            Self::Unknown(value) => value.encode(e, c),
        }
    }
}

const STATEMENT: &str = "statement";
const REVOCATION: &str = "revocation";
const HEAD: &str = "head";
const EQUIVOCATION: &str = "equivocation";

impl<C> Encode<C> for Evidence {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Statement(statement) => encode_item(e, &[statement.bytes()]),
            Self::Head(head) => encode_head(e, head),
            Self::Revocation(revocation) => encode_revocation(e, revocation),
            Self::Equivocation(equivocation) => {
                encode_item(e, &equivocation.statements().each_ref().map(Signed::bytes))
            }
        }
    }
}

impl<C> Encode<C> for UnverifiedEvidence {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Statement(statement) => encode_item(e, &[statement.bytes()]),
            Self::Head(head) => encode_head(e, head),
            Self::Revocation(revocation) => encode_revocation(e, revocation),
            Self::Equivocation(both) => encode_item(e, &both.each_ref().map(Unverified::bytes)),
        }
    }
}

/// Encodes one statement, or two statements as an equivocation.
fn encode_item<W: Write>(
    e: &mut Encoder<W>,
    statements: &[&[u8]],
) -> Result<(), WriteFailed<W::Error>> {
    let kind = if statements.len() == 1 { STATEMENT } else { EQUIVOCATION };
    e.array(1 + statements.len() as u64)?.str(kind)?;
    statements.iter().try_for_each(|bytes| e.bytes(bytes)?.ok())
}

fn encode_revocation<W: Write>(
    e: &mut Encoder<W>,
    revocation: &Revocation,
) -> Result<(), WriteFailed<W::Error>> {
    let Revocation { attester, since, anchor, signature } = revocation;
    e.array(4 + u64::from(anchor.is_some()))?;
    e.str(REVOCATION)?.encode(attester)?.u64(*since)?.encode(signature)?;
    anchor.iter().try_for_each(|id| e.encode(id)?.ok())
}

fn encode_head<W: Write>(
    e: &mut Encoder<W>,
    head: &SignedHead,
) -> Result<(), WriteFailed<W::Error>> {
    let SignedHead { attester, len, time, last, signature } = head;
    e.array(6)?.str(HEAD)?.encode(attester)?.u64(*len)?.u64(*time)?;
    e.encode(last)?.encode(signature)?.ok()
}

impl<'b, C> minicbor::Decode<'b, C> for UnverifiedEvidence {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            STATEMENT => {
                expect_len(at, len, 2)?;
                Ok(Self::Statement(statement(d)?))
            }
            REVOCATION => {
                let has_anchor = len == Some(5);
                expect_len(at, len, if has_anchor { 5 } else { 4 })?;
                let revocation = Revocation {
                    attester: d.decode()?,
                    since: d.u64()?,
                    signature: d.decode()?,
                    anchor: has_anchor.then(|| d.decode()).transpose()?,
                };
                if has_anchor && revocation.since == 0 {
                    return Err(refuse(at, "a revocation from entry 0 on cannot have an anchor"));
                }
                Ok(Self::Revocation(revocation))
            }
            HEAD => {
                expect_len(at, len, 6)?;
                let head = SignedHead {
                    attester: d.decode()?,
                    len: d.u64()?,
                    time: d.u64()?,
                    last: d.decode()?,
                    signature: d.decode()?,
                };
                if head.time > limits::LATEST_TIME {
                    return Err(refuse(
                        at,
                        format!("the time {} is after the year 9999", head.time),
                    ));
                }
                Ok(Self::Head(head))
            }
            EQUIVOCATION => {
                expect_len(at, len, 3)?;
                Ok(Self::Equivocation(Box::new([statement(d)?, statement(d)?])))
            }
            other => Err(refuse(at, format!("unknown kind of evidence `{other}`"))),
        }
    }
}

fn statement(d: &mut Decoder<'_>) -> Result<Unverified, Malformed> {
    let at = d.position();
    let bytes = d.bytes()?;
    Unverified::from_bytes(bytes).map_err(|error| match std::error::Error::source(&error) {
        Some(source) => refuse(at, format!("{error}: {source}")),
        None => refuse(at, error),
    })
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, collections::BTreeMap};

    use super::*;
    use crate::{
        feed::Head,
        id::{ActionId, NarHash},
        name::Name,
        output::{Output, Outputs},
        statement::{Attestation, Body, Platform, Statement},
    };

    fn key(n: u8) -> SigningKey {
        SigningKey::from_bytes(&[n; 32])
    }

    fn attester(n: u8) -> AttesterKey {
        AttesterKey::from_signing_key(&key(n))
    }

    fn outputs(digit: u8) -> Outputs {
        Outputs::from([(Name::out(), Output { nar: NarHash::from_bytes([digit; 32]), size: 1 })])
    }

    /// Returns an attestation that is signed by attester `signer` and follows `previous` in the
    /// feed.
    fn attest(signer: u8, previous: Option<&Signed>, outputs: Outputs) -> Signed {
        let (action, proof) = (ActionId::from_bytes([1; 32]), None);
        let platform = Platform::current(Name::new("wasmtime-48.0.8").unwrap());
        let statement = Statement {
            attester: attester(signer),
            seq: previous.map_or(0, |before| before.statement().seq + 1),
            prev: previous.map_or(StatementId::from_bytes([0; 32]), Signed::id),
            time: 0,
            body: Body::Built(Attestation { action, outputs, execution_proof: proof, platform }),
        };
        statement.sign(&key(signer)).unwrap()
    }

    fn equivocation(one: &Signed, other: &Signed) -> Evidence {
        Evidence::Equivocation(Equivocation::new(one.clone(), other.clone()).unwrap())
    }

    fn file(items: &[Evidence]) -> Vec<u8> {
        [MAGIC.to_vec(), items.iter().flat_map(Evidence::to_bytes).collect()].concat()
    }

    /// SPEC §12: all items of a file can be read, and each one can be verified on its own.
    #[test]
    fn evidence_file_round_trips() {
        let (one, other) = (attest(1, None, outputs(1)), attest(1, None, outputs(2)));
        let (revocation, all) = (Revocation::sign(&key(2), 7), Revocation::sign(&key(3), 0));
        assert_eq!((revocation.attester(), revocation.since(), all.since()), (attester(2), 7, 0));
        let items = [
            Evidence::Statement(one.clone()),
            Evidence::Revocation(revocation),
            Evidence::Revocation(all),
            equivocation(&one, &other),
        ];
        assert_eq!(items.each_ref().map(Evidence::attester), [1, 2, 3, 1].map(attester));
        let file = file(&items);
        let read: Vec<_> = read(&file).unwrap().map(Result::unwrap).collect();
        let stored: Vec<_> =
            read.iter().map(|item| item.clone().assume_verified().unwrap()).collect();
        assert_eq!(stored, items);
        let verified: Vec<_> = read.into_iter().map(|item| item.verify().unwrap()).collect();
        assert_eq!(verified, items);
    }

    /// SPEC §12: the items before a malformed one are returned, and nothing after the malformed one
    /// is read.
    #[test]
    fn malformed_item_ends_reading() {
        let good = Evidence::Statement(attest(1, None, outputs(1)));
        let mut damaged = file(&[good.clone(), good.clone()]);
        let at = damaged.len();
        damaged.extend([0x81, 0x01]);
        damaged.extend(good.to_bytes());
        let read: Vec<_> = read(&damaged).unwrap().collect();
        let [Ok(_), Ok(_), Err(EvidenceError::Item { at: found, .. })] = read.as_slice() else {
            panic!("{read:?}");
        };
        assert_eq!(*found, at);
    }

    /// SPEC §2 and §12: a file must begin with the correct first line and must not exceed the
    /// maximum length. The 1 GiB of zeros takes almost no memory, because the operating system
    /// allocates pages only when they are used.
    #[test]
    fn wrong_first_line_and_long_file_are_refused() {
        let refused = |file: &[u8]| read(file).err().map(|error| error.to_string());
        let magic =
            Some("not an evidence file: it does not begin with `assize evidence 1`".to_owned());
        assert_eq!(refused(MAGIC), None);
        assert_eq!(refused(&MAGIC[1..]), magic);
        let longest = limits::EVIDENCE_BYTES_MAX as usize;
        let zeros = vec![0; longest + 1];
        assert_eq!(refused(&zeros[..longest]), magic);
        let long = format!("{} bytes, but at most {longest} are allowed", longest + 1);
        assert_eq!(refused(&zeros), Some(long));
        // The limit is the length of two statements, plus 256 bytes for framing.
        let item = |len| UnverifiedEvidence::from_bytes(&zeros[..len]).unwrap_err();
        assert_matches!(item((512 << 10) + 256), DecodeError::Malformed(_));
        assert_matches!(item((512 << 10) + 257), DecodeError::TooLong { .. });
    }

    /// Checks that two statements of maximum length fit into one proof.
    #[test]
    fn longest_statements_fit_into_proof() {
        let longest = |digit| {
            let name =
                |n| Name::new(format!("{n:0>width$}", width = limits::NAME_BYTES_MAX)).unwrap();
            let output = Output { nar: NarHash::from_bytes([digit; 32]), size: u64::MAX };
            let outputs: BTreeMap<_, _> =
                (0..limits::OUTPUTS_MAX).map(|n| (name(n), output)).collect();
            attest(1, None, outputs)
        };
        let proof = equivocation(&longest(1), &longest(2));
        let read = UnverifiedEvidence::from_bytes(&proof.to_bytes()).unwrap();
        assert_eq!(read.verify().unwrap(), proof);
    }

    /// SPEC §10.6: only the owner of a key can revoke it, and the signature covers the sequence
    /// number.
    #[test]
    fn forged_revocation_is_refused() {
        let revocation = Revocation::sign(&key(1), 7);
        let forged = [
            Revocation { since: 8, ..revocation },
            Revocation { anchor: Some(StatementId::from_bytes([1; 32])), ..revocation },
            Revocation { attester: attester(2), ..revocation },
        ];
        for forged in forged {
            let error = UnverifiedEvidence::Revocation(forged).verify().unwrap_err();
            assert_eq!(error.to_string(), SignatureError::Forged(forged.attester).to_string());
        }
    }

    /// SPEC §17.1: a node loses no information by discarding the items that had no effect.
    #[test]
    fn order_of_proofs_does_not_matter() {
        let [one, other] = [1, 2].map(|digit| attest(1, None, outputs(digit)));
        let anchored = |last: &Signed| {
            Evidence::Revocation(Revocation::try_sign(&key(1), 1, Some(last.id())).unwrap())
        };
        let head =
            |time| Evidence::Head(SignedHead::sign(&key(1), &Head::after(&one), time).unwrap());
        let plain = |since| Evidence::Revocation(Revocation::sign(&key(1), since));
        let all = [
            anchored(&one),
            anchored(&other),
            plain(0),
            plain(1),
            plain(2),
            head(1),
            head(2),
            equivocation(&one, &other),
        ];
        for n in 0..all.len().pow(4) {
            let items = [0, 1, 2, 3].map(|digit| &all[n / all.len().pow(digit) % all.len()]);
            let mut forward = KeyProofs::default();
            let kept: Vec<_> = items.into_iter().filter(|item| forward.add(item)).collect();
            assert_eq!(forward, items.into_iter().rev().collect());
            assert_eq!(forward, kept.into_iter().rev().collect());
        }
    }

    /// SPEC §10.6: two statements contradict each other if they have the same sequence number, or
    /// if they are consecutive and the second does not name the first as its predecessor.
    #[test]
    fn contradicting_statements_are_equivocation() {
        let (first, other) = (attest(1, None, outputs(1)), attest(1, None, outputs(2)));
        let second = attest(1, Some(&first), outputs(1));
        let third = attest(1, Some(&second), outputs(1));
        let unrelated = attest(2, None, outputs(1));
        for (one, another, proof) in [
            (&first, &other, true),
            (&other, &second, true),
            (&first, &first, false),
            (&first, &second, false),
            (&first, &third, false),
            (&other, &third, false),
            (&first, &unrelated, false),
        ] {
            let both = |a: &Signed, b: &Signed| Equivocation::new(a.clone(), b.clone());
            let (forth, back) = (both(one, another), both(another, one));
            assert_eq!(forth.is_ok(), proof, "{forth:?}");
            assert_eq!(forth.clone().ok(), back.ok());
            if let Ok(proof) = forth {
                assert!(
                    proof.statements()[0].statement().seq <= proof.statements()[1].statement().seq
                );
            }
        }
    }
}
