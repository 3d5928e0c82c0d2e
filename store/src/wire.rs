//! The protocol between the owner of a store and its clients (docs/contributing/internals.md).
//!
//! ```text
//! frame     [length: u32 LE][canonical encoding], at most FRAME_BYTES_MAX
//! client    Hello, then one Request after another
//! owner     Greeting, then for each request frames of [more, Response]; `more` is false in the last one
//! ```
//!
//! Both processes run as the same user. Nevertheless, all input is limited in length and decoded
//! strictly, because the other process may be running a different version, or may be crashing.
//! Signed data is sent as bytes, and the receiver decides whether to verify the signatures. Secret
//! keys are never sent.

use std::{
    io::{self, Read},
    path::PathBuf,
};

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};
use protocol::{
    encode::{self, DecodeError, refuse},
    evidence::{Evidence, UnverifiedEvidence},
    feed::FeedError,
    id::{ActionId, NarHash},
    key::AttesterKey,
};

use crate::{
    Kept, Notice, PrefixMatch, RebuildReason,
    client_error::{ConnectError, ERROR_TEXT_BYTES_MAX, ERROR_TEXTS_MAX, Fault, RemoteError},
    fact::FACT_BYTES_MAX,
    journal::Location,
};

/// Version of the protocol. It must be incremented whenever the messages below or the encoding of
/// facts change.
pub(crate) const VERSION: u32 = 6;

/// Maximum length of a frame, in bytes. Large enough for one fact of any length, or for many
/// shorter items.
pub(crate) const FRAME_BYTES_MAX: usize = (2 << 20) + FACT_BYTES_MAX;

/// Length at which a frame counts as full, in bytes. The item that brings the frame to or past this
/// length is still included.
pub(crate) const FRAME_FULL_BYTES: usize = 1 << 20;

/// Size of the buffer that is allocated before the content of a frame arrives, in bytes.
const INITIAL_BUFFER_BYTES: usize = 64 << 10;

/// Maximum number of items in a frame. This limit is necessary because an empty item takes up one
/// byte in the frame, but 24 bytes in memory.
pub(crate) const ITEMS_MAX: usize = 1 << 16;

const _: () = assert!(
    FRAME_FULL_BYTES + FACT_BYTES_MAX + ITEMS_MAX * ITEM_HEADER_BYTES_MAX + 16 <= FRAME_BYTES_MAX,
    "a full frame has room for one more fact"
);

/// Maximum length of an item's header: its type and its length.
const ITEM_HEADER_BYTES_MAX: usize = 5;

/// Maximum length of a string, in bytes.
pub(crate) const TEXT_BYTES_MAX: usize = 4096;

const _: () = assert!(ERROR_TEXT_BYTES_MAX <= TEXT_BYTES_MAX, "clients accept all errors");

/// The first message from a client. Its encoding never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) version: u32,
}

/// The owner's response to [`Hello`]. Its encoding never changes.
pub(crate) type Welcome = Result<(), ConnectError>;

/// The canonical encoding of a fact or of evidence.
pub(crate) type Payload = Vec<u8>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    Action(ActionId),
    Realisation(ActionId),
    HasAction(ActionId),
    /// The locations of the latest realisations.
    LatestRealisations,
    /// The realisations at these locations. The response may contain only the first few of them.
    RealisationsAt(Vec<Location>),
    Producers(NarHash),
    Pins,
    FindPrefix(String),
    Record(Vec<Payload>),
    Unpin(String),
    /// Encoded evidence.
    Ingest(Vec<Payload>),
    /// Encoded statements, which are appended in order. Appending stops at the first statement that
    /// does not continue its feed.
    AppendStatements(Vec<Payload>),
    /// The last statement of a feed.
    LastStatement(AttesterKey),
    Attesters,
    Revision,
    /// The statements of a feed, starting at a sequence number. The response may contain only the
    /// first few of them, and is empty at the end of the feed.
    Statements(AttesterKey, u64),
    Claims(ActionId),
    AttestedActions,
    DisputedActions,
    KeyEvidence(AttesterKey),
    /// Asks the owner to close the store. The response is `false` if the owner declines.
    Release,
    Verify {
        repair: bool,
    },
    Reindex,
    /// Removes all evidence about an attester.
    Forget(AttesterKey),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Response {
    Done,
    Bool(bool),
    Facts(Vec<Payload>),
    Ids(Vec<[u8; 32]>),
    Locations(Vec<Location>),
    PrefixMatch(PrefixMatch),
    IngestResults(Vec<Kept>),
    Count(u32),
    Notices(Vec<Notice>),
    /// The number of facts that were checked, and the number of errors in the index.
    Verified(u64, u64),
    Failed(RemoteError),
}

/// A complete response, or one part of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) more: bool,
    pub(crate) response: Response,
}

/// An error that can occur while receiving a frame.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("the connection failed")]
    Io(#[from] io::Error),
    #[error("invalid frame")]
    Malformed(#[from] DecodeError),
}

/// Encodes a frame. Returns `None` if it is too long.
pub(crate) fn frame<T: Encode<()>>(value: &T) -> Option<Vec<u8>> {
    let payload = encode::to_bytes(value);
    if payload.len() > FRAME_BYTES_MAX {
        return None;
    }
    Some([&(payload.len() as u32).to_le_bytes(), &payload[..]].concat())
}

/// Sends a frame that was encoded by [`frame`].
pub(crate) fn send(mut to: impl io::Write, frame: &[u8]) -> io::Result<()> {
    to.write_all(frame)
}

/// Receives a frame of at most `limit` bytes. Memory is allocated as the bytes arrive, not up front
/// from the declared length.
pub(crate) fn receive<T>(mut from: impl Read, limit: usize) -> Result<T, FrameError>
where
    T: for<'b> Decode<'b, ()> + Encode<()>,
{
    let mut len = [0; 4];
    from.read_exact(&mut len)?;
    let len = u32::from_le_bytes(len) as usize;
    if len > limit {
        return Err(DecodeError::TooLong { len, limit }.into());
    }
    let mut bytes = Vec::with_capacity(len.min(INITIAL_BUFFER_BYTES));
    if from.take(len as u64).read_to_end(&mut bytes)? < len {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    Ok(encode::from_bytes(&bytes, limit)?)
}

/// Divides items into lists, each of which fits into a frame. Returns a single empty list if there
/// are no items.
pub(crate) fn lists<T>(
    items: impl IntoIterator<Item = T>,
    size: impl Fn(&T) -> usize,
) -> Vec<Vec<T>> {
    let mut lists = vec![Vec::new()];
    let mut bytes = 0;
    for item in items {
        if bytes >= FRAME_FULL_BYTES || lists.last().is_some_and(|last| last.len() == ITEMS_MAX) {
            lists.push(Vec::new());
            bytes = 0;
        }
        bytes += size(&item);
        lists.last_mut().expect("the first list always exists").push(item);
    }
    lists
}

const MAGIC: &str = "assize store";

/// Maximum length of a [`Hello`], in bytes.
pub(crate) const HELLO_BYTES_MAX: usize = 64;

const _: () = assert!(MAGIC.len() + 7 <= HELLO_BYTES_MAX, "every version fits");

impl Encode<()> for Hello {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        e.array(2)?.str(MAGIC)?.u32(self.version)?.ok()
    }
}

impl<'b> Decode<'b, ()> for Hello {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        match (d.array()?, d.str()?) {
            (Some(2), MAGIC) => Ok(Self { version: d.u32()? }),
            _ => Err(refuse(at, "invalid greeting")),
        }
    }
}

/// The encoded form of a [`Welcome`].
pub(crate) struct Greeting(pub(crate) Welcome);

impl Encode<()> for Greeting {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self.0 {
            Ok(()) => e.array(1)?.u8(0)?.ok(),
            Err(ConnectError::Version { owner, .. }) => e.array(2)?.u8(1)?.u32(owner)?.ok(),
            Err(ConnectError::Full { limit }) => e.array(2)?.u8(2)?.u32(limit)?.ok(),
            Err(ConnectError::User) => e.array(1)?.u8(3)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Greeting {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        Ok(Self(match (d.array()?, d.u8()?) {
            (Some(1), 0) => Ok(()),
            (Some(2), 1) => Err(ConnectError::Version { owner: d.u32()?, ours: VERSION }),
            (Some(2), 2) => Err(ConnectError::Full { limit: d.u32()? }),
            (Some(1), 3) => Err(ConnectError::User),
            _ => return Err(refuse(at, "invalid greeting")),
        }))
    }
}

impl Encode<()> for Request {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Action(id) => e.array(2)?.u8(0)?.encode(id)?.ok(),
            Self::Realisation(id) => e.array(2)?.u8(1)?.encode(id)?.ok(),
            Self::HasAction(id) => e.array(2)?.u8(2)?.encode(id)?.ok(),
            Self::LatestRealisations => e.array(1)?.u8(3)?.ok(),
            Self::RealisationsAt(locations) => put(e.array(2)?.u8(4)?, locations, put_location),
            Self::Producers(nar) => e.array(2)?.u8(5)?.encode(nar)?.ok(),
            Self::Pins => e.array(1)?.u8(6)?.ok(),
            Self::FindPrefix(text) => e.array(2)?.u8(7)?.str(text)?.ok(),
            Self::Record(facts) => put(e.array(2)?.u8(8)?, facts, put_bytes),
            Self::Unpin(name) => e.array(2)?.u8(9)?.str(name)?.ok(),
            Self::Ingest(evidence) => put(e.array(2)?.u8(10)?, evidence, put_bytes),
            Self::AppendStatements(statements) => put(e.array(2)?.u8(11)?, statements, put_bytes),
            Self::LastStatement(attester) => e.array(2)?.u8(12)?.encode(attester)?.ok(),
            Self::Revision => e.array(1)?.u8(23)?.ok(),
            Self::Attesters => e.array(1)?.u8(13)?.ok(),
            Self::Statements(attester, from) => {
                e.array(3)?.u8(14)?.encode(attester)?.u64(*from)?.ok()
            }
            Self::Claims(id) => e.array(2)?.u8(15)?.encode(id)?.ok(),
            Self::AttestedActions => e.array(1)?.u8(16)?.ok(),
            Self::KeyEvidence(attester) => e.array(2)?.u8(17)?.encode(attester)?.ok(),
            Self::Release => e.array(1)?.u8(18)?.ok(),
            Self::Verify { repair } => e.array(2)?.u8(19)?.bool(*repair)?.ok(),
            Self::Reindex => e.array(1)?.u8(20)?.ok(),
            Self::DisputedActions => e.array(1)?.u8(21)?.ok(),
            Self::Forget(attester) => e.array(2)?.u8(22)?.encode(attester)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Request {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        Ok(match (d.array()?, d.u8()?) {
            (Some(2), 0) => Self::Action(d.decode()?),
            (Some(2), 1) => Self::Realisation(d.decode()?),
            (Some(2), 2) => Self::HasAction(d.decode()?),
            (Some(1), 3) => Self::LatestRealisations,
            (Some(2), 4) => Self::RealisationsAt(list(d, get_location)?),
            (Some(2), 5) => Self::Producers(d.decode()?),
            (Some(1), 6) => Self::Pins,
            (Some(2), 7) => Self::FindPrefix(get_text(d)?),
            (Some(2), 8) => Self::Record(list(d, get_bytes)?),
            (Some(2), 9) => Self::Unpin(get_text(d)?),
            (Some(2), 10) => Self::Ingest(list(d, get_bytes)?),
            (Some(2), 11) => Self::AppendStatements(list(d, get_bytes)?),
            (Some(2), 12) => Self::LastStatement(d.decode()?),
            (Some(1), 13) => Self::Attesters,
            (Some(3), 14) => Self::Statements(d.decode()?, d.u64()?),
            (Some(2), 15) => Self::Claims(d.decode()?),
            (Some(1), 16) => Self::AttestedActions,
            (Some(2), 17) => Self::KeyEvidence(d.decode()?),
            (Some(1), 18) => Self::Release,
            (Some(2), 19) => Self::Verify { repair: d.bool()? },
            (Some(1), 20) => Self::Reindex,
            (Some(1), 21) => Self::DisputedActions,
            (Some(2), 22) => Self::Forget(d.decode()?),
            (Some(1), 23) => Self::Revision,
            (_, kind) => {
                return Err(refuse(
                    at,
                    format!("unknown request kind {kind}, or wrong number of elements"),
                ));
            }
        })
    }
}

impl Encode<()> for Part {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        e.array(2)?.bool(self.more)?;
        match &self.response {
            Response::Done => e.array(1)?.u8(0)?.ok(),
            Response::Bool(value) => e.array(2)?.u8(1)?.bool(*value)?.ok(),
            Response::Facts(facts) => put(e.array(2)?.u8(2)?, facts, put_bytes),
            Response::Ids(ids) => put(e.array(2)?.u8(3)?, ids, |e, id| e.bytes(id)?.ok()),
            Response::Locations(locations) => put(e.array(2)?.u8(4)?, locations, put_location),
            Response::PrefixMatch(found) => put_prefix_match(e.array(2)?.u8(5)?, found),
            Response::IngestResults(kept) => put(e.array(2)?.u8(6)?, kept, put_kept),
            Response::Count(count) => e.array(2)?.u8(7)?.u32(*count)?.ok(),
            Response::Notices(notices) => put(e.array(2)?.u8(9)?, notices, put_notice),
            Response::Verified(facts, faults) => {
                e.array(3)?.u8(10)?.u64(*facts)?.u64(*faults)?.ok()
            }
            Response::Failed(remote) => {
                e.array(3)?.u8(12)?.u8(remote.fault() as u8)?;
                put(e, &remote.texts(), |e, text| e.str(text)?.ok())
            }
        }
    }
}

impl<'b> Decode<'b, ()> for Part {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        if d.array()? != Some(2) {
            return Err(refuse(at, "invalid response"));
        }
        let more = d.bool()?;
        let response = match (d.array()?, d.u8()?) {
            (Some(1), 0) => Response::Done,
            (Some(2), 1) => Response::Bool(d.bool()?),
            (Some(2), 2) => Response::Facts(list(d, get_bytes)?),
            (Some(2), 3) => Response::Ids(list(d, get_id)?),
            (Some(2), 4) => Response::Locations(list(d, get_location)?),
            (Some(2), 5) => Response::PrefixMatch(get_prefix_match(d)?),
            (Some(2), 6) => Response::IngestResults(list(d, get_kept)?),
            (Some(2), 7) => Response::Count(d.u32()?),
            (Some(2), 9) => Response::Notices(list(d, get_notice)?),
            (Some(3), 10) => Response::Verified(d.u64()?, d.u64()?),
            (Some(3), 12) => {
                let at = d.position();
                let fault =
                    Fault::from_byte(d.u8()?).ok_or_else(|| refuse(at, "unknown kind of error"))?;
                let texts = list(d, get_text)?;
                let remote = if texts.len() <= ERROR_TEXTS_MAX {
                    RemoteError::from_texts(fault, texts)
                } else {
                    None
                };
                Response::Failed(remote.ok_or_else(|| refuse(at, "invalid error"))?)
            }
            (_, kind) => {
                return Err(refuse(
                    at,
                    format!("unknown response kind {kind}, or wrong number of elements"),
                ));
            }
        };
        Ok(Self { more, response })
    }
}

fn put<W: Write, T>(
    e: &mut Encoder<W>,
    items: &[T],
    mut each: impl FnMut(&mut Encoder<W>, &T) -> Result<(), WriteFailed<W::Error>>,
) -> Result<(), WriteFailed<W::Error>> {
    e.array(items.len() as u64)?;
    items.iter().try_for_each(|item| each(e, item))
}

/// Decodes an array of at most [`ITEMS_MAX`] elements.
fn list<'b, T>(
    d: &mut Decoder<'b>,
    mut each: impl FnMut(&mut Decoder<'b>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let at = d.position();
    match d.array()? {
        // Elements are added one at a time, so no memory is allocated based on the declared length.
        Some(len) if len <= ITEMS_MAX as u64 => {
            let mut items = Vec::new();
            for _ in 0..len {
                items.push(each(d)?);
            }
            Ok(items)
        }
        _ => Err(refuse(at, format!("expected an array of at most {ITEMS_MAX} elements"))),
    }
}

fn put_bytes<W: Write>(e: &mut Encoder<W>, bytes: &Payload) -> Result<(), WriteFailed<W::Error>> {
    e.bytes(bytes)?.ok()
}

fn get_bytes(d: &mut Decoder<'_>) -> Result<Payload, Malformed> {
    Ok(d.bytes()?.to_owned())
}

fn get_text(d: &mut Decoder<'_>) -> Result<String, Malformed> {
    let at = d.position();
    match d.str()? {
        text if text.len() <= TEXT_BYTES_MAX => Ok(text.to_owned()),
        text => Err(refuse(at, format!("a text of {} bytes is too long", text.len()))),
    }
}

fn put_location<W: Write>(e: &mut Encoder<W>, at: &Location) -> Result<(), WriteFailed<W::Error>> {
    e.bytes(&at.to_bytes())?.ok()
}

fn get_location(d: &mut Decoder<'_>) -> Result<Location, Malformed> {
    let at = d.position();
    Location::from_bytes(d.bytes()?).ok_or_else(|| refuse(at, "invalid location in the journal"))
}

fn get_id(d: &mut Decoder<'_>) -> Result<[u8; 32], Malformed> {
    let at = d.position();
    d.bytes()?.try_into().map_err(|_| refuse(at, "invalid id"))
}

fn put_prefix_match<W: Write>(
    e: &mut Encoder<W>,
    found: &PrefixMatch,
) -> Result<(), WriteFailed<W::Error>> {
    match found {
        PrefixMatch::Nothing => e.array(1)?.u8(0)?.ok(),
        PrefixMatch::Action(id) => e.array(2)?.u8(1)?.encode(id)?.ok(),
        PrefixMatch::Nar(hash) => e.array(2)?.u8(2)?.encode(hash)?.ok(),
        PrefixMatch::Ambiguous(texts) => {
            put(e.array(2)?.u8(3)?, texts, |e, text| e.str(text)?.ok())
        }
    }
}

fn get_prefix_match(d: &mut Decoder<'_>) -> Result<PrefixMatch, Malformed> {
    let at = d.position();
    Ok(match (d.array()?, d.u8()?) {
        (Some(1), 0) => PrefixMatch::Nothing,
        (Some(2), 1) => PrefixMatch::Action(d.decode()?),
        (Some(2), 2) => PrefixMatch::Nar(d.decode()?),
        (Some(2), 3) => PrefixMatch::Ambiguous(list(d, get_text)?),
        _ => return Err(refuse(at, "invalid prefix match")),
    })
}

fn put_kept<W: Write>(e: &mut Encoder<W>, kept: &Kept) -> Result<(), WriteFailed<W::Error>> {
    match kept {
        Kept::New => e.array(1)?.u8(0)?.ok(),
        Kept::Known => e.array(1)?.u8(1)?.ok(),
        Kept::Equivocation(proof) => {
            e.array(2)?.u8(2)?.bytes(&Evidence::Equivocation(proof.clone()).to_bytes())?.ok()
        }
        Kept::Refused(FeedError::Attester { expected, found }) => {
            e.array(3)?.u8(3)?.encode(expected)?.encode(found)?.ok()
        }
        Kept::Refused(FeedError::Taken { seq, len }) => {
            e.array(3)?.u8(4)?.u64(*seq)?.u64(*len)?.ok()
        }
        Kept::Refused(FeedError::Gap { seq, len }) => e.array(3)?.u8(5)?.u64(*seq)?.u64(*len)?.ok(),
        Kept::Refused(FeedError::Fork { seq, prev, known }) => {
            e.array(4)?.u8(6)?.u64(*seq)?.encode(prev)?.encode(known)?.ok()
        }
        Kept::Refused(FeedError::Ended { last }) => e.array(2)?.u8(7)?.u64(*last)?.ok(),
    }
}

fn get_kept(d: &mut Decoder<'_>) -> Result<Kept, Malformed> {
    let at = d.position();
    Ok(match (d.array()?, d.u8()?) {
        (Some(1), 0) => Kept::New,
        (Some(1), 1) => Kept::Known,
        (Some(2), 2) => match evidence(d.bytes()?) {
            Some(Evidence::Equivocation(proof)) => Kept::Equivocation(proof),
            _ => return Err(refuse(at, "invalid equivocation")),
        },
        (Some(3), 3) => {
            Kept::Refused(FeedError::Attester { expected: d.decode()?, found: d.decode()? })
        }
        (Some(3), 4) => Kept::Refused(FeedError::Taken { seq: d.u64()?, len: d.u64()? }),
        (Some(3), 5) => Kept::Refused(FeedError::Gap { seq: d.u64()?, len: d.u64()? }),
        (Some(4), 6) => {
            let seq = d.u64()?;
            let prev = d.decode()?;
            let known = d.decode()?;
            Kept::Refused(FeedError::Fork { seq, prev, known })
        }
        (Some(2), 7) => Kept::Refused(FeedError::Ended { last: d.u64()? }),
        _ => return Err(refuse(at, "invalid result for evidence")),
    })
}

/// Decodes evidence from the owner. The owner has already verified it, so it is trusted in the same
/// way as evidence on the local disk.
fn evidence(bytes: &[u8]) -> Option<Evidence> {
    UnverifiedEvidence::from_bytes(bytes).ok()?.assume_verified().ok()
}

fn put_notice<W: Write>(e: &mut Encoder<W>, notice: &Notice) -> Result<(), WriteFailed<W::Error>> {
    match notice {
        Notice::TornTail { segment, at, cut, saved } => {
            e.array(5)?.u8(0)?.u32(*segment)?.u32(*at)?.u32(*cut)?;
            match saved {
                None => e.null()?.ok(),
                Some(path) => put_path(e, path),
            }
        }
        Notice::JournalDamaged { segment, from, to } => {
            e.array(4)?.u8(1)?.u32(*segment)?.u32(*from)?.u32(*to)?.ok()
        }
        Notice::SegmentRewritten { segment, saved } => {
            put_path(e.array(3)?.u8(2)?.u32(*segment)?, saved)
        }
        Notice::SegmentMissing { segment } => e.array(2)?.u8(3)?.u32(*segment)?.ok(),
        Notice::UnknownFact { segment, at } => e.array(3)?.u8(4)?.u32(*segment)?.u32(*at)?.ok(),
        Notice::IndexRebuilt { reason, facts } => {
            e.array(3)?.u8(5)?.u8(*reason as u8)?.u64(*facts)?.ok()
        }
        Notice::IndexSaved { saved } => put_path(e.array(2)?.u8(6)?, saved),
        Notice::TempLeft { path } => put_path(e.array(2)?.u8(7)?, path),
    }
}

fn get_notice(d: &mut Decoder<'_>) -> Result<Notice, Malformed> {
    let at = d.position();
    Ok(match (d.array()?, d.u8()?) {
        (Some(5), 0) => {
            let segment = d.u32()?;
            let at = d.u32()?;
            let cut = d.u32()?;
            let saved = match d.datatype()? {
                minicbor::data::Type::Null => {
                    d.null()?;
                    None
                }
                _ => Some(get_path(d)?),
            };
            Notice::TornTail { segment, at, cut, saved }
        }
        (Some(4), 1) => Notice::JournalDamaged { segment: d.u32()?, from: d.u32()?, to: d.u32()? },
        (Some(3), 2) => Notice::SegmentRewritten { segment: d.u32()?, saved: get_path(d)? },
        (Some(2), 3) => Notice::SegmentMissing { segment: d.u32()? },
        (Some(3), 4) => Notice::UnknownFact { segment: d.u32()?, at: d.u32()? },
        (Some(3), 5) => Notice::IndexRebuilt { reason: get_reason(d)?, facts: d.u64()? },
        (Some(2), 6) => Notice::IndexSaved { saved: get_path(d)? },
        (Some(2), 7) => Notice::TempLeft { path: get_path(d)? },
        _ => return Err(refuse(at, "invalid notice")),
    })
}

fn get_reason(d: &mut Decoder<'_>) -> Result<RebuildReason, Malformed> {
    use RebuildReason::{Damaged, Failed, JournalRepaired, Mismatch, Requested, Unsynced};
    let at = d.position();
    let byte = d.u8()?;
    let all = [Unsynced, Damaged, Failed, Mismatch, JournalRepaired, Requested];
    all.into_iter()
        .find(|reason| *reason as u8 == byte)
        .ok_or_else(|| refuse(at, "unknown reason to rebuild"))
}

fn put_path<W: Write>(
    e: &mut Encoder<W>,
    path: &std::path::Path,
) -> Result<(), WriteFailed<W::Error>> {
    e.bytes(path.as_os_str().as_encoded_bytes())?.ok()
}

fn get_path(d: &mut Decoder<'_>) -> Result<PathBuf, Malformed> {
    Ok(platform::paths::from_bytes(d.bytes()?).unwrap_or("?".as_ref()).into())
}

#[cfg(test)]
mod tests {
    use protocol::{
        evidence::Equivocation,
        id::StatementId,
        key::SigningKey,
        statement::{Body, Statement},
    };

    use super::*;

    fn requests() -> Vec<Request> {
        let id = ActionId::from_bytes([1; 32]);
        let nar = NarHash::from_bytes([2; 32]);
        let attester = AttesterKey::from_signing_key(&SigningKey::from_bytes(&[3; 32]));
        let at = Location { segment: 1, offset: 40, len: 7 };
        vec![
            Request::Action(id),
            Request::Realisation(id),
            Request::HasAction(id),
            Request::LatestRealisations,
            Request::RealisationsAt(vec![at, at]),
            Request::Producers(nar),
            Request::Pins,
            Request::FindPrefix("act:b".into()),
            Request::Record(vec![vec![1, 2], vec![]]),
            Request::Unpin("pin".into()),
            Request::Ingest(vec![vec![1]]),
            Request::AppendStatements(vec![]),
            Request::LastStatement(attester),
            Request::Attesters,
            Request::Revision,
            Request::Statements(attester, u64::MAX),
            Request::Claims(id),
            Request::AttestedActions,
            Request::DisputedActions,
            Request::KeyEvidence(attester),
            Request::Release,
            Request::Verify { repair: true },
            Request::Reindex,
            Request::Forget(attester),
        ]
    }

    fn kept() -> Vec<Kept> {
        let key = SigningKey::from_bytes(&[3; 32]);
        let attester = AttesterKey::from_signing_key(&key);
        let id = StatementId::from_bytes([4; 32]);
        let [one, other] = [1, 2].map(|time| {
            let body = Body::Retract { first: 0, last: 0 };
            let statement = Statement { attester, seq: 1, prev: id, time, body };
            statement.sign(&key).unwrap()
        });
        let refused = [
            FeedError::Attester { expected: attester, found: attester },
            FeedError::Taken { seq: 1, len: 2 },
            FeedError::Gap { seq: 3, len: 2 },
            FeedError::Fork { seq: 1, prev: id, known: id },
            FeedError::Ended { last: 9 },
        ];
        let mut kept: Vec<_> = refused.map(Kept::Refused).into();
        kept.extend([
            Kept::New,
            Kept::Known,
            Kept::Equivocation(Equivocation::new(one, other).unwrap()),
        ]);
        kept
    }

    fn notices() -> Vec<Notice> {
        let path = PathBuf::from(platform::paths::from_bytes(b"/a/\xff").unwrap());
        let rebuilt = |reason| Notice::IndexRebuilt { reason, facts: 300 };
        vec![
            Notice::TornTail { segment: 1, at: 2, cut: 3, saved: None },
            Notice::TornTail { segment: 1, at: 2, cut: 3, saved: Some(path.clone()) },
            Notice::JournalDamaged { segment: 1, from: 2, to: 70_000 },
            Notice::SegmentRewritten { segment: 1, saved: path.clone() },
            Notice::SegmentMissing { segment: 1 },
            Notice::UnknownFact { segment: 1, at: 2 },
            rebuilt(RebuildReason::Unsynced),
            rebuilt(RebuildReason::Damaged),
            rebuilt(RebuildReason::Failed),
            rebuilt(RebuildReason::Mismatch),
            rebuilt(RebuildReason::JournalRepaired),
            rebuilt(RebuildReason::Requested),
            Notice::IndexSaved { saved: path.clone() },
            Notice::TempLeft { path },
        ]
    }

    fn parts() -> Vec<Part> {
        let id = ActionId::from_bytes([1; 32]);
        let nar = NarHash::from_bytes([2; 32]);
        let at = Location { segment: 1, offset: 40, len: 7 };
        let failed = |fault| {
            Response::Failed(
                RemoteError::from_texts(
                    fault,
                    vec!["error".into(), "cause".into(), "root cause".into()],
                )
                .unwrap(),
            )
        };
        let answers = vec![
            Response::Done,
            Response::Bool(true),
            Response::Facts(vec![vec![1, 2], vec![3]]),
            Response::Ids(vec![[5; 32], [6; 32]]),
            Response::Locations(vec![at]),
            Response::PrefixMatch(PrefixMatch::Nothing),
            Response::PrefixMatch(PrefixMatch::Action(id)),
            Response::PrefixMatch(PrefixMatch::Nar(nar)),
            Response::PrefixMatch(PrefixMatch::Ambiguous(vec!["a".into(), "b".into()])),
            Response::IngestResults(kept()),
            Response::Count(7),
            Response::Notices(notices()),
            Response::Verified(1, 2),
            failed(Fault::Refused),
            failed(Fault::Index),
            failed(Fault::Damage),
            failed(Fault::Disk),
            failed(Fault::Full),
        ];
        [true, false]
            .into_iter()
            .flat_map(|more| answers.iter().map(move |answer| (more, answer.clone())))
            .map(|(more, answer)| Part { more, response: answer })
            .collect()
    }

    fn check<T>(value: &T)
    where
        T: for<'b> Decode<'b, ()> + Encode<()> + PartialEq + std::fmt::Debug,
    {
        let bytes = frame(value).unwrap();
        assert_eq!(receive::<T>(&bytes[..], FRAME_BYTES_MAX).unwrap(), *value);
        for at in 0..bytes.len() {
            assert!(receive::<T>(&bytes[..at], FRAME_BYTES_MAX).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut bytes = bytes.clone();
                bytes[at] ^= 1 << bit;
                if let Ok(other) = receive::<T>(&bytes[..], FRAME_BYTES_MAX) {
                    // Decoding does not verify signatures.
                    let again = frame(&other).unwrap();
                    assert_eq!(again, bytes[..again.len()]);
                }
            }
        }
    }

    #[test]
    fn messages_round_trip_and_damaged_ones_do_not_panic() {
        check(&Hello { version: VERSION });
        requests().iter().for_each(check);
        parts().iter().for_each(check);
        let full = Err(ConnectError::Full { limit: 64 });
        let version = Err(ConnectError::Version { owner: 9, ours: VERSION });
        for welcome in [Ok(()), full, version, Err(ConnectError::User)] {
            let bytes = frame(&Greeting(welcome)).unwrap();
            assert_eq!(receive::<Greeting>(&bytes[..], 100).unwrap().0, welcome);
        }
    }

    #[test]
    fn lists_fit_into_frames() {
        let sizes =
            |items: &[usize]| -> Vec<Vec<usize>> { lists(items.iter().copied(), |size| *size) };
        assert_eq!(sizes(&[]), [Vec::<usize>::new()]);
        assert_eq!(sizes(&[1, 2]), [[1, 2]]);
        let half = FRAME_FULL_BYTES / 2;
        let whole = FRAME_FULL_BYTES;
        assert_eq!(
            sizes(&[half, half, half, whole, 1]),
            [vec![half, half], vec![half, whole], vec![1]]
        );
        assert_eq!(sizes(&[whole; 3]), [[whole]; 3]);
        assert_eq!(
            sizes(&vec![0; ITEMS_MAX + 1]).iter().map(Vec::len).collect::<Vec<_>>(),
            [ITEMS_MAX, 1]
        );
        // The longest frame that `lists` can produce.
        let facts = vec![vec![0; FRAME_FULL_BYTES - 1 - (ITEMS_MAX - 2)], vec![0; FACT_BYTES_MAX]];
        let facts = facts.into_iter().chain(std::iter::repeat_n(vec![0], ITEMS_MAX - 2)).collect();
        assert!(frame(&Part { more: false, response: Response::Facts(facts) }).is_some());
    }
}
