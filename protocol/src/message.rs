//! Messages between nodes (SPEC §17, §18): requests for feeds and archives, responses, and gossip.
//!
//! ```text
//! Request ──▶ Response             one pair on each stream of `/assize/query/1`
//! PieceRequest ──▶ PieceResponse   one pair on each stream of `/assize/blob/1`, then the piece
//! Gossip                           published on the topic `/assize/feed/1`
//! RebuildRequest                   published on the topic `/assize/rebuild/1`
//! ```
//!
//! Messages are not signed, and their senders are not trusted. Statements, revocations,
//! equivocations, pieces and actions can be verified. Everything else, such as heads, available
//! archives and input sizes, is only a hint. An incorrect hint wastes only a single exchange.

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    action::Action,
    encode::{self, DecodeError, expect_len, list, refuse},
    evidence::{Evidence, Item, KeyProofs, UnverifiedEvidence},
    id::{ActionId, NarHash, StatementId},
    key::AttesterKey,
    limits,
    name::Name,
    statement::{Body, Unverified},
};

/// The stream protocol for [`Request`].
pub const QUERY_PROTOCOL: &str = "/assize/query/1";

/// The stream protocol for [`PieceRequest`].
pub const BLOB_PROTOCOL: &str = "/assize/blob/1";

/// The gossip topic for statements and proofs.
pub const FEED_TOPIC: &str = "/assize/feed/1";

/// The gossip topic for rebuild requests.
pub const REBUILD_REQUEST_TOPIC: &str = "/assize/rebuild/1";

/// A request to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Asks for the heads of all feeds that the peer has.
    Heads {
        /// Lists only attesters whose keys sort after this one. `None` lists all attesters.
        after: Option<AttesterKey>,
    },
    /// Asks for the statements of a feed.
    Statements {
        /// The attester of the feed.
        attester: AttesterKey,
        /// The sequence number of the first statement.
        from: u64,
    },
    /// Asks for the proofs against a key, and for its latest signed head.
    Proofs {
        /// The key in question.
        attester: AttesterKey,
    },
    /// Asks which of the given archives the peer has.
    Have {
        /// The hashes of the archives, sorted. At least one and at most
        /// [`limits::REQUEST_ARCHIVES_MAX`].
        nars: Vec<NarHash>,
    },
    /// Asks for the action with a given hash.
    Action {
        /// The hash of the action.
        action: ActionId,
    },
    /// Asks for the log of the peer's last execution of an action.
    Log {
        /// The hash of the action.
        action: ActionId,
    },
}

/// A response from a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The heads of the feeds that the peer has.
    Heads {
        /// The heads, sorted by key. At most [`limits::RESPONSE_HEADS_MAX`].
        heads: Vec<FeedHead>,
        /// `true` if the peer has more feeds than fit into this response.
        more: bool,
    },
    /// The requested statements or proofs. Statements are ordered by sequence number,
    /// without gaps. The list contains as many items as fit, up to [`limits::MESSAGE_ITEMS_MAX`].
    /// It is empty if the peer has none.
    Items(Vec<UnverifiedEvidence>),
    /// The requested archives that the peer has, sorted by hash.
    Have(Vec<NarHash>),
    /// The requested action.
    Action(Box<KnownAction>),
    /// The log of the peer's last execution of the action. It cannot be verified.
    Log {
        /// The end of the log, with a length of at most [`limits::RESPONSE_LOG_BYTES_MAX`].
        end: Vec<u8>,
        /// The number of bytes that were omitted before `end`.
        before: u64,
    },
    /// The peer does not have the requested item, or the item is too long for a response.
    Absent,
    /// The peer is busy. Ask another peer, or try again later.
    Busy,
}

/// An action, with hints for executing it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownAction {
    /// The action. The receiver must compare its hash with the requested one.
    pub action: Action,
    /// The package name, as a hint.
    pub name: Option<Name>,
    /// The size of each input in bytes, in the order of the input names, or 0 if unknown. The sizes
    /// are needed to request the inputs. If a size is wrong, no piece of that input can be verified
    /// (SPEC §18.1).
    pub sizes: Vec<u64>,
}

/// The last known entry of a feed, as reported by a peer. Heads are not signed, but an incorrect
/// head wastes only a single exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedHead {
    /// The attester of the feed.
    pub attester: AttesterKey,
    /// The number of known entries.
    pub len: u64,
    /// The id of the last entry, or zeros if none is known.
    pub last: StatementId,
    /// A digest that covers the key's latest signed head and all known proofs against the key.
    pub proofs: ProofsDigest,
}

/// A hash of all proofs against one key. Peers that know the same proofs have the same digest. If
/// there are no proofs, the digest is zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ProofsDigest([u8; 32]);

/// Statements and proofs that are new to the sender, published to all subscribers. A message has at
/// most [`limits::MESSAGE_ITEMS_MAX`] items and an encoded length of at most
/// [`limits::GOSSIP_BYTES_MAX`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gossip(pub Vec<UnverifiedEvidence>);

/// A request for one piece of an archive, sent on a [`BLOB_PROTOCOL`] stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PieceRequest {
    /// The hash of the archive.
    pub nar: NarHash,
    /// The size of the archive, in bytes. If the size is wrong, no piece can be verified.
    pub size: u64,
    /// The zero-based index of the piece. Every piece is [`limits::PIECE_BYTES`] bytes long, except
    /// that the last one may be shorter.
    pub piece: u64,
    /// `true` if the peer may compress the piece with Zstandard.
    pub zstd: bool,
}

/// The response to a [`PieceRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PieceResponse {
    /// The piece follows this message, together with the hashes that are needed to verify it.
    Piece {
        /// `true` if the piece is compressed.
        zstd: bool,
        /// The number of bytes that follow, at most [`limits::PIECE_BODY_BYTES_MAX`].
        len: u64,
    },
    /// The peer does not have the archive.
    Absent,
    /// The peer is busy. Ask another peer, or try again later.
    Busy,
}

/// Returns the number of pieces in an archive of `size` bytes.
pub fn piece_count(size: u64) -> u64 {
    size.div_ceil(limits::PIECE_BYTES)
}

impl PieceRequest {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a request of at most [`limits::PIECE_MESSAGE_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::PIECE_MESSAGE_BYTES_MAX)
    }

    /// Returns the byte range of the piece in the archive.
    pub fn bytes(&self) -> std::ops::Range<u64> {
        let start = self.piece.saturating_mul(limits::PIECE_BYTES);
        start..start.saturating_add(limits::PIECE_BYTES).min(self.size)
    }
}

impl PieceResponse {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a response of at most [`limits::PIECE_MESSAGE_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::PIECE_MESSAGE_BYTES_MAX)
    }
}

impl ProofsDigest {
    /// Returns the digest of a set of proofs. Their order does not matter, and statements are
    /// ignored.
    ///
    /// The digest depends only on the proofs' combined effect. If redundant proofs were included,
    /// nodes that received the same proofs in a different order could have different digests.
    pub fn from_proofs<'e>(proofs: impl IntoIterator<Item = &'e Evidence>) -> Self {
        let KeyProofs { revoked_since, anchor, has_equivocated, head } =
            proofs.into_iter().collect();
        let mut bytes = Vec::new();
        bytes.extend(revoked_since.iter().flat_map(|since| since.to_be_bytes()));
        if let Some((seq, id)) = anchor {
            bytes.extend(seq.to_be_bytes());
            bytes.extend(id.as_bytes());
        }
        bytes.extend(has_equivocated.then_some(0xff));
        bytes.extend(head.iter().flat_map(|head| head.message()));
        match bytes.is_empty() {
            true => Self::default(),
            false => Self(blake3::derive_key("assize 2026-11 proofs", &bytes)),
        }
    }
}

impl Request {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a request of at most [`limits::REQUEST_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::REQUEST_BYTES_MAX)
    }
}

impl Response {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a response of at most [`limits::RESPONSE_BYTES_MAX`] bytes. Leaves out items of
    /// unknown kinds.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut d = Decoder::new(bytes);
        if !matches!((d.array(), d.str()), (Ok(Some(2)), Ok(ITEMS))) {
            return encode::from_bytes(bytes, limits::RESPONSE_BYTES_MAX);
        }
        let (_, items): (&str, Items<'_>) = encode::from_bytes(bytes, limits::RESPONSE_BYTES_MAX)?;
        Ok(Self::Items(items.known()))
    }
}

impl Gossip {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a message of at most [`limits::GOSSIP_BYTES_MAX`] bytes. Leaves out items of
    /// unknown kinds, so the result may be empty.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let items: Items<'_> = encode::from_bytes(bytes, limits::GOSSIP_BYTES_MAX)?;
        if items.0.is_empty() {
            return Err(DecodeError::Malformed(refuse(0, EMPTY_GOSSIP)));
        }
        Ok(Self(items.known()))
    }

    /// Returns `true` if this version understands all of `bytes`, from which the message was
    /// decoded. Other messages must not be relayed (SPEC §17.2).
    pub fn is_understood(&self, bytes: &[u8]) -> bool {
        let is_known = |entry: &Unverified| entry.statement().body != Body::UNKNOWN;
        encode::encoded_len(self) == bytes.len()
            && self.0.iter().all(|item| match item {
                UnverifiedEvidence::Statement(entry) => is_known(entry),
                UnverifiedEvidence::Equivocation(both) => both.iter().all(is_known),
                UnverifiedEvidence::Revocation(_) | UnverifiedEvidence::Head(_) => true,
            })
    }
}

const EMPTY_GOSSIP: &str = "a gossip message without items";

/// The items of a message, including those of unknown kinds.
struct Items<'b>(Vec<Item<'b>>);

impl Items<'_> {
    fn known(self) -> Vec<UnverifiedEvidence> {
        self.0.into_iter().filter_map(Item::known).collect()
    }
}

impl<'b, C> Decode<'b, C> for Items<'b> {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        list::decode(d, limits::MESSAGE_ITEMS_MAX).map(Self)
    }
}

impl<C> Encode<C> for Items<'_> {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        list::encode(e, self.0.iter())
    }
}

/// Returns how many items from the start of `items` fit into one message of `limit` bytes. The
/// result is at least 1.
pub fn count_fitting(items: &[UnverifiedEvidence], limit: usize) -> usize {
    // Message framing takes at most 64 bytes.
    let mut left = limit - 64;
    let mut fits = |item: &UnverifiedEvidence| {
        let len = encode::encoded_len(item);
        let fits = len <= left;
        left = left.saturating_sub(len);
        fits
    };
    items
        .iter()
        .take(limits::MESSAGE_ITEMS_MAX)
        .map_while(|item| fits(item).then_some(()))
        .count()
        .max(1)
}

const HEADS: &str = "heads";
const STATEMENTS: &str = "statements";
const PROOFS: &str = "proofs";
const ITEMS: &str = "items";
const HAVE: &str = "have";
const HERE: &str = "here";
const ACTION: &str = "action";
const LOG: &str = "log";
const PIECE: &str = "piece";
const ABSENT: &str = "absent";
const BUSY: &str = "busy";

/// Decodes a list of archives, which must be sorted and must not contain duplicates.
fn nars(d: &mut Decoder<'_>) -> Result<Vec<NarHash>, Malformed> {
    let at = d.position();
    let nars: Vec<NarHash> = list::decode(d, limits::REQUEST_ARCHIVES_MAX)?;
    match nars.is_sorted_by(|a, b| a < b) {
        true => Ok(nars),
        false => Err(refuse(at, "archives are not sorted by hash")),
    }
}

impl Encode<()> for Request {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Heads { after } => e.array(2)?.str(HEADS)?.encode(after)?.ok(),
            Self::Statements { attester, from } => {
                e.array(3)?.str(STATEMENTS)?.encode(attester)?.u64(*from)?.ok()
            }
            Self::Proofs { attester } => e.array(2)?.str(PROOFS)?.encode(attester)?.ok(),
            Self::Have { nars } => {
                e.array(2)?.str(HAVE)?;
                list::encode(e, nars.iter())
            }
            Self::Action { action } => e.array(2)?.str(ACTION)?.encode(action)?.ok(),
            Self::Log { action } => e.array(2)?.str(LOG)?.encode(action)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Request {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            HEADS => {
                expect_len(at, len, 2)?;
                Ok(Self::Heads { after: d.decode()? })
            }
            STATEMENTS => {
                expect_len(at, len, 3)?;
                Ok(Self::Statements { attester: d.decode()?, from: d.u64()? })
            }
            PROOFS => {
                expect_len(at, len, 2)?;
                Ok(Self::Proofs { attester: d.decode()? })
            }
            HAVE => {
                expect_len(at, len, 2)?;
                let nars = nars(d)?;
                if nars.is_empty() {
                    return Err(refuse(at, "the request lists no archives"));
                }
                Ok(Self::Have { nars })
            }
            ACTION => {
                expect_len(at, len, 2)?;
                Ok(Self::Action { action: d.decode()? })
            }
            LOG => {
                expect_len(at, len, 2)?;
                Ok(Self::Log { action: d.decode()? })
            }
            other => Err(refuse(at, format!("unknown request `{other}`"))),
        }
    }
}

impl Encode<()> for Response {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Heads { heads, more } => {
                e.array(3)?.str(HEADS)?;
                list::encode(e, heads.iter())?;
                e.bool(*more)?.ok()
            }
            Self::Items(items) => {
                e.array(2)?.str(ITEMS)?;
                list::encode(e, items.iter())
            }
            Self::Have(nars) => {
                e.array(2)?.str(HERE)?;
                list::encode(e, nars.iter())
            }
            Self::Action(known) => {
                let KnownAction { action, name, sizes } = &**known;
                e.array(4)?.str(ACTION)?.encode(action)?.encode(name)?;
                list::encode(e, sizes.iter())
            }
            Self::Log { end, before } => e.array(3)?.str(LOG)?.bytes(end)?.u64(*before)?.ok(),
            Self::Absent => e.array(1)?.str(ABSENT)?.ok(),
            Self::Busy => e.array(1)?.str(BUSY)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Response {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            HEADS => {
                expect_len(at, len, 3)?;
                let heads: Vec<FeedHead> = list::decode(d, limits::RESPONSE_HEADS_MAX)?;
                if !heads.is_sorted_by(|a, b| a.attester < b.attester) {
                    return Err(refuse(at, "heads are not sorted by key"));
                }
                Ok(Self::Heads { heads, more: d.bool()? })
            }
            ITEMS => {
                expect_len(at, len, 2)?;
                Ok(Self::Items(list::decode(d, limits::MESSAGE_ITEMS_MAX)?))
            }
            HERE => {
                expect_len(at, len, 2)?;
                Ok(Self::Have(nars(d)?))
            }
            ACTION => {
                expect_len(at, len, 4)?;
                let (action, name): (Action, _) = (d.decode()?, d.decode()?);
                let sizes: Vec<u64> = list::decode(d, limits::INPUTS_MAX)?;
                let inputs = action.inputs().count();
                if sizes.len() != inputs {
                    return Err(refuse(
                        at,
                        format!("expected {inputs} input sizes, found {}", sizes.len()),
                    ));
                }
                Ok(Self::Action(Box::new(KnownAction { action, name, sizes })))
            }
            LOG => {
                expect_len(at, len, 3)?;
                let end = d.bytes()?.to_vec();
                if end.len() > limits::RESPONSE_LOG_BYTES_MAX {
                    return Err(refuse(at, format!("a log of {} bytes is too long", end.len())));
                }
                Ok(Self::Log { end, before: d.u64()? })
            }
            ABSENT => expect_len(at, len, 1).map(|()| Self::Absent),
            BUSY => {
                expect_len(at, len, 1)?;
                Ok(Self::Busy)
            }
            other => Err(refuse(at, format!("unknown response `{other}`"))),
        }
    }
}

impl Encode<()> for PieceRequest {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        let Self { nar, size, piece, zstd } = self;
        e.array(5)?.str(PIECE)?.encode(nar)?.u64(*size)?.u64(*piece)?.bool(*zstd)?.ok()
    }
}

impl<'b> Decode<'b, ()> for PieceRequest {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            PIECE => expect_len(at, len, 5)?,
            other => return Err(refuse(at, format!("unknown request `{other}`"))),
        }
        let (nar, size, piece) = (d.decode()?, d.u64()?, d.u64()?);
        if piece >= piece_count(size) {
            return Err(refuse(
                at,
                format!(
                    "invalid piece {piece}: the number of pieces in {size} bytes is {}",
                    piece_count(size)
                ),
            ));
        }
        Ok(Self { nar, size, piece, zstd: d.bool()? })
    }
}

impl Encode<()> for PieceResponse {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Piece { zstd, len } => e.array(3)?.str(PIECE)?.bool(*zstd)?.u64(*len)?.ok(),
            Self::Absent => e.array(1)?.str(ABSENT)?.ok(),
            Self::Busy => e.array(1)?.str(BUSY)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for PieceResponse {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            PIECE => {
                expect_len(at, len, 3)?;
                let (zstd, len) = (d.bool()?, d.u64()?);
                if len > limits::PIECE_BODY_BYTES_MAX {
                    let limit = limits::PIECE_BODY_BYTES_MAX;
                    return Err(refuse(
                        at,
                        format!("{len} bytes follow, but at most {limit} are allowed"),
                    ));
                }
                Ok(Self::Piece { zstd, len })
            }
            ABSENT => expect_len(at, len, 1).map(|()| Self::Absent),
            BUSY => expect_len(at, len, 1).map(|()| Self::Busy),
            other => Err(refuse(at, format!("unknown response `{other}`"))),
        }
    }
}

encode::bytes!(ProofsDigest, "a digest has 32 bytes");

impl Encode<()> for FeedHead {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        let Self { attester, len, last, proofs } = self;
        e.array(4)?.encode(attester)?.u64(*len)?.encode(last)?.encode(proofs)?.ok()
    }
}

impl<'b> Decode<'b, ()> for FeedHead {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        encode::expect_array(d, 4)?;
        Ok(Self { attester: d.decode()?, len: d.u64()?, last: d.decode()?, proofs: d.decode()? })
    }
}

impl Encode<()> for Gossip {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        list::encode(e, self.0.iter())
    }
}

impl<'b> Decode<'b, ()> for Gossip {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let items: Vec<_> = list::decode(d, limits::MESSAGE_ITEMS_MAX)?;
        if items.is_empty() {
            return Err(refuse(at, EMPTY_GOSSIP));
        }
        Ok(Self(items))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{action::FetchAction, evidence::Revocation, key::SigningKey};

    fn revocation(n: u8, since: u64) -> Revocation {
        Revocation::sign(&SigningKey::from_bytes(&[n; 32]), since)
    }

    fn nar(n: u8) -> NarHash {
        NarHash::from_bytes([n; 32])
    }

    fn fetch() -> Action {
        let sri = format!("sha256-{}", data_encoding::BASE64.encode(&[1; 32])).parse().unwrap();
        Action::Fetch(FetchAction { sri, executable: true })
    }

    fn head(n: u8) -> FeedHead {
        let attester = AttesterKey::from_bytes([n; 32]);
        FeedHead {
            attester,
            len: 7,
            last: StatementId::from_bytes([1; 32]),
            proofs: ProofsDigest::default(),
        }
    }

    #[test]
    fn long_log_is_refused() {
        let log = |len| Response::Log { end: vec![b'x'; len], before: 1 };
        let longest = log(limits::RESPONSE_LOG_BYTES_MAX);
        assert_eq!(Response::from_bytes(&longest.to_bytes()).unwrap(), longest);
        assert!(Response::from_bytes(&log(limits::RESPONSE_LOG_BYTES_MAX + 1).to_bytes()).is_err());
    }

    #[test]
    fn round_trips() {
        let attester = AttesterKey::from_bytes([9; 32]);
        for request in [
            Request::Heads { after: None },
            Request::Heads { after: Some(attester) },
            Request::Statements { attester, from: u64::MAX },
            Request::Proofs { attester },
            Request::Have { nars: vec![nar(1), nar(2)] },
            Request::Action { action: ActionId::from_bytes([3; 32]) },
        ] {
            assert_eq!(Request::from_bytes(&request.to_bytes()).unwrap(), request);
        }
        let item = UnverifiedEvidence::Revocation(revocation(1, 3));
        for answer in [
            Response::Heads { heads: vec![head(1), head(2)], more: true },
            Response::Items(vec![item.clone()]),
            Response::Items(vec![]),
            Response::Have(vec![]),
            Response::Have(vec![nar(1), nar(2)]),
            Response::Action(Box::new(KnownAction { action: fetch(), name: None, sizes: vec![] })),
            Response::Action(Box::new(KnownAction {
                action: fetch(),
                name: Some(Name::out()),
                sizes: vec![],
            })),
            Response::Absent,
            Response::Busy,
        ] {
            assert_eq!(Response::from_bytes(&answer.to_bytes()).unwrap(), answer);
        }
        let range = PieceRequest {
            nar: nar(1),
            size: u64::MAX,
            piece: piece_count(u64::MAX) - 1,
            zstd: true,
        };
        assert_eq!(PieceRequest::from_bytes(&range.to_bytes()).unwrap(), range);
        let (zstd, len) = (true, limits::PIECE_BODY_BYTES_MAX);
        for answer in
            [PieceResponse::Piece { zstd, len }, PieceResponse::Absent, PieceResponse::Busy]
        {
            assert_eq!(PieceResponse::from_bytes(&answer.to_bytes()).unwrap(), answer);
        }
        let gossip = Gossip(vec![item]);
        assert_eq!(Gossip::from_bytes(&gossip.to_bytes()).unwrap(), gossip);
    }

    #[test]
    fn invalid_messages_are_refused() {
        let heads =
            |heads| Response::from_bytes(&Response::Heads { heads, more: false }.to_bytes());
        assert!(heads(vec![head(2), head(1)]).is_err(), "out of order");
        assert!(heads(vec![head(1), head(1)]).is_err(), "duplicate");
        assert!(
            heads((0..=limits::RESPONSE_HEADS_MAX as u32).map(|_| head(1)).collect()).is_err(),
            "too many"
        );
        assert!(Gossip::from_bytes(&Gossip(vec![]).to_bytes()).is_err(), "no items");
        let have = |nars| Request::from_bytes(&Request::Have { nars }.to_bytes());
        assert!(have(vec![]).is_err() && have(vec![nar(2), nar(1)]).is_err());
        assert!(
            Response::from_bytes(&Response::Have(vec![nar(1), nar(1)]).to_bytes()).is_err(),
            "duplicate"
        );
        let sized = KnownAction { action: fetch(), name: None, sizes: vec![1] };
        assert!(
            Response::from_bytes(&Response::Action(Box::new(sized)).to_bytes()).is_err(),
            "a fetch has no inputs"
        );
        let range = |size, piece| {
            PieceRequest::from_bytes(
                &PieceRequest { nar: nar(1), size, piece, zstd: false }.to_bytes(),
            )
        };
        assert!(range(1, 0).is_ok() && range(1, 1).is_err() && range(0, 0).is_err());
        assert!(
            range(limits::PIECE_BYTES, 1).is_err() && range(limits::PIECE_BYTES + 1, 1).is_ok()
        );
        let piece = PieceResponse::Piece { zstd: false, len: limits::PIECE_BODY_BYTES_MAX + 1 };
        assert!(PieceResponse::from_bytes(&piece.to_bytes()).is_err());
    }

    #[test]
    fn piece_covers_its_bytes() {
        let range = |size, piece| PieceRequest { nar: nar(1), size, piece, zstd: false }.bytes();
        let whole = limits::PIECE_BYTES;
        assert_eq!(
            (range(5, 0), range(whole + 5, 0), range(whole + 5, 1)),
            (0..5, 0..whole, whole..whole + 5)
        );
        assert_eq!(range(u64::MAX, piece_count(u64::MAX) - 1).end, u64::MAX);
    }

    /// Checks that the longest possible messages stay within their size limits.
    #[test]
    fn longest_messages_are_within_limits() {
        let heads = (0..limits::RESPONSE_HEADS_MAX as u32).map(|n| {
            let mut key = [0xff; 32];
            key[..4].copy_from_slice(&n.to_be_bytes());
            FeedHead { attester: AttesterKey::from_bytes(key), len: u64::MAX, ..head(1) }
        });
        let bytes = Response::Heads { heads: heads.collect(), more: true }.to_bytes();
        assert!(bytes.len() <= limits::RESPONSE_BYTES_MAX, "{}", bytes.len());
        Response::from_bytes(&bytes).unwrap();
        let longest =
            Request::Statements { attester: AttesterKey::from_bytes([9; 32]), from: u64::MAX };
        assert!(longest.to_bytes().len() <= limits::REQUEST_BYTES_MAX);
        let most = (0..limits::REQUEST_ARCHIVES_MAX as u32)
            .map(|n| NarHash::from_archive(&n.to_le_bytes()));
        let most = Request::Have { nars: most.collect() };
        assert!(most.to_bytes().len() <= limits::REQUEST_BYTES_MAX);
        let longest = PieceRequest { nar: nar(1), size: u64::MAX, piece: u64::MAX - 1, zstd: true };
        assert!(longest.to_bytes().len() <= limits::PIECE_MESSAGE_BYTES_MAX);
    }

    #[test]
    fn later_revocation_keeps_digest() {
        let proofs = [revocation(1, 3), revocation(1, 2)].map(Evidence::Revocation);
        let digest = ProofsDigest::from_proofs(&proofs);
        assert_eq!(digest, ProofsDigest::from_proofs(proofs.iter().rev()));
        assert_eq!(
            digest,
            ProofsDigest::from_proofs(&proofs[1..]),
            "only the earliest revocation counts"
        );
        assert_ne!(digest, ProofsDigest::from_proofs(&proofs[..1]));
        assert_eq!(ProofsDigest::from_proofs([]), ProofsDigest::default());
    }

    #[test]
    fn fitting_items_are_within_limit() {
        let items = vec![UnverifiedEvidence::Revocation(revocation(1, 3)); 3000];
        assert_eq!(count_fitting(&items, limits::RESPONSE_BYTES_MAX), limits::MESSAGE_ITEMS_MAX);
        let n = count_fitting(&items, limits::GOSSIP_BYTES_MAX);
        assert!(
            n < limits::MESSAGE_ITEMS_MAX
                && Gossip(items[..n].to_vec()).to_bytes().len() <= limits::GOSSIP_BYTES_MAX
        );
        assert_eq!(count_fitting(&items, 65), 1, "the result is at least 1");
    }
}
