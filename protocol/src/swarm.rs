//! The messages with which peers keep each other up to date (SPEC §17.5).
//!
//! ```text
//! Greeting ──▶ Greeting             the sender's group, feeds and peers
//! Holdings ──▶ Holdings | Absent    the pieces of an archive
//! Version  ──▶ Document | Absent    a version of the group
//! ```

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::secret::Pass;
use crate::{
    encode::{self, DecodeError, expect_len, list, refuse},
    id::NarHash,
    message::FeedHead,
    ticket::Ticket,
};

/// The stream protocol for [`Message`].
pub const PROTOCOL: &str = "/assize/swarm/1";

/// Maximum length of the message that opens a stream, in bytes.
pub const REQUEST_BYTES_MAX: usize = 20 << 10;

/// Maximum length of any message, in bytes. The longest document of a group fits.
pub const MESSAGE_BYTES_MAX: usize = 257 << 10;

/// Maximum number of nodes in a greeting.
pub const GREETING_NODES_MAX: usize = 8;

/// Maximum number of pieces in a set. Later pieces come only from nodes with the whole archive.
pub const PIECES_MAX: u64 = 1 << 14;

/// A request or a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// The state of the sender.
    Greeting(Greeting),
    /// The sender's part of an archive.
    Holdings(NarHash, Holdings),
    /// Asks for a version of the receiver's group.
    Version {
        /// The number of the version.
        number: u64,
        /// Needed if the group is private.
        pass: Option<Pass>,
    },
    /// The file of a version, which is not verified yet.
    Document(Vec<u8>),
    /// The sender lacks the item, or the receiver may not read it.
    Absent,
}

/// The state of a node. Everything but the pass is only a hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Greeting {
    /// The pass of the sender's group, if it has joined one.
    pub pass: Option<Pass>,
    /// The number of the sender's last version of that group, or 0.
    pub version: u64,
    /// The digest of the sender's feeds.
    pub heads: HeadsDigest,
    /// Peers of the sender that accept connections.
    pub nodes: Vec<Ticket>,
}

/// A hash of the heads of all feeds that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeadsDigest([u8; 32]);

/// The state of one archive at a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The pieces that the node can send.
    pub stored: PieceSet,
    /// The pieces that the node has requested.
    pub coming: PieceSet,
}

/// A set of piece numbers below [`PIECES_MAX`], with one bit for each.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PieceSet(Vec<u8>);

impl HeadsDigest {
    /// Hashes heads that are sorted by key.
    pub fn from_heads<'h>(heads: impl IntoIterator<Item = &'h FeedHead>) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("assize 2027-01 heads");
        for head in heads {
            hasher.update(&encode::to_bytes(head));
        }
        Self(hasher.finalize().into())
    }
}

impl PieceSet {
    /// Adds a piece, unless its number is too high.
    pub fn insert(&mut self, piece: u64) {
        if piece < PIECES_MAX {
            let index = piece as usize / 8;
            self.0.resize(self.0.len().max(index + 1), 0);
            self.0[index] |= 1 << (piece % 8);
        }
    }

    /// Returns `true` if the set has a piece.
    pub fn contains(&self, piece: u64) -> bool {
        piece < PIECES_MAX
            && self.0.get(piece as usize / 8).is_some_and(|byte| byte >> (piece % 8) & 1 == 1)
    }
}

impl FromIterator<u64> for PieceSet {
    fn from_iter<I: IntoIterator<Item = u64>>(pieces: I) -> Self {
        let mut set = Self::default();
        pieces.into_iter().for_each(|piece| set.insert(piece));
        set
    }
}

impl Message {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a message of at most [`MESSAGE_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, MESSAGE_BYTES_MAX)
    }
}

const GREETING: &str = "greeting";
const HOLDINGS: &str = "holdings";
const VERSION: &str = "version";
const DOCUMENT: &str = "document";
const ABSENT: &str = "absent";

encode::bytes!(HeadsDigest, "a digest has 32 bytes");

impl Encode<()> for Message {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Greeting(Greeting { pass, version, heads, nodes }) => {
                e.array(5)?.str(GREETING)?.encode(pass)?.u64(*version)?.encode(heads)?;
                list::encode(e, nodes.iter())
            }
            Self::Holdings(nar, Holdings { stored, coming }) => {
                e.array(4)?.str(HOLDINGS)?.encode(nar)?.bytes(&stored.0)?.bytes(&coming.0)?.ok()
            }
            Self::Version { number, pass } => {
                e.array(3)?.str(VERSION)?.u64(*number)?.encode(pass)?.ok()
            }
            Self::Document(file) => e.array(2)?.str(DOCUMENT)?.bytes(file)?.ok(),
            Self::Absent => e.array(1)?.str(ABSENT)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Message {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            GREETING => {
                expect_len(at, len, 5)?;
                Ok(Self::Greeting(Greeting {
                    pass: d.decode()?,
                    version: d.u64()?,
                    heads: d.decode()?,
                    nodes: list::decode(d, GREETING_NODES_MAX)?,
                }))
            }
            HOLDINGS => {
                expect_len(at, len, 4)?;
                Ok(Self::Holdings(
                    d.decode()?,
                    Holdings { stored: d.decode()?, coming: d.decode()? },
                ))
            }
            VERSION => {
                expect_len(at, len, 3)?;
                Ok(Self::Version { number: d.u64()?, pass: d.decode()? })
            }
            DOCUMENT => {
                expect_len(at, len, 2)?;
                Ok(Self::Document(d.bytes()?.to_vec()))
            }
            ABSENT => expect_len(at, len, 1).map(|()| Self::Absent),
            other => Err(refuse(at, format!("unknown message `{other}`"))),
        }
    }
}

impl<'b> Decode<'b, ()> for PieceSet {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        match d.bytes()? {
            bits if bits.len() as u64 > PIECES_MAX / 8 => {
                Err(refuse(at, "a set of pieces is too long"))
            }
            [.., 0] => Err(refuse(at, "a set of pieces ends with a zero byte")),
            bits => Ok(Self(bits.to_vec())),
        }
    }
}
