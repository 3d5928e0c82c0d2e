//! The messages with which a node gets a small archive or a patch in one round trip (SPEC §18.6).

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{self, DecodeError, expect_len, refuse},
    id::NarHash,
    limits::PIECE_BYTES,
};

/// The stream protocol for [`Request`].
pub const PROTOCOL: &str = "/assize/compressed/1";

/// Maximum length of a request or a response, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 128;

/// Maximum size of an archive that is sent whole, in bytes.
pub const WHOLE_ARCHIVE_BYTES_MAX: u64 = 4 << 20;

/// Maximum length of such an archive after compression. Several peers share a longer download.
pub const WHOLE_BYTES_MAX: u64 = PIECE_BYTES;

/// Maximum size of both the archive and the base of a patch, in bytes.
pub const BASE_BYTES_MAX: u64 = 64 << 20;

/// Maximum length of a patch, in bytes.
pub const PATCH_BYTES_MAX: u64 = 16 << 20;

/// A request for a compressed archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// The hash of the archive.
    pub nar: NarHash,
    /// An archive that the sender has, and from which it accepts a patch.
    pub base: Option<NarHash>,
}

/// The response to a [`Request`]. `len` bytes follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Response {
    /// The archive, compressed alone.
    Whole {
        /// At most [`WHOLE_BYTES_MAX`].
        len: u64,
    },
    /// The patch from the request's base.
    Patch {
        /// At most [`PATCH_BYTES_MAX`].
        len: u64,
    },
    /// The node has neither, although it may have the pieces.
    Absent,
}

impl Request {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a request of at most [`MESSAGE_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, MESSAGE_BYTES_MAX)
    }
}

impl Response {
    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a response of at most [`MESSAGE_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, MESSAGE_BYTES_MAX)
    }
}

const COMPRESSED: &str = "compressed";
const WHOLE: &str = "whole";
const PATCH: &str = "patch";
const ABSENT: &str = "absent";

impl Encode<()> for Request {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        e.array(3)?.str(COMPRESSED)?.encode(self.nar)?.encode(self.base)?.ok()
    }
}

impl<'b> Decode<'b, ()> for Request {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            COMPRESSED => expect_len(at, len, 3)?,
            other => return Err(refuse(at, format!("unknown request `{other}`"))),
        }
        Ok(Self { nar: d.decode()?, base: d.decode()? })
    }
}

impl Encode<()> for Response {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Whole { len } => e.array(2)?.str(WHOLE)?.u64(*len)?.ok(),
            Self::Patch { len } => e.array(2)?.str(PATCH)?.u64(*len)?.ok(),
            Self::Absent => e.array(1)?.str(ABSENT)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Response {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let items = d.array()?;
        let kind = d.str()?;
        let mut length = |limit| {
            expect_len(at, items, 2)?;
            match d.u64()? {
                len if len <= limit => Ok(len),
                len => {
                    Err(refuse(at, format!("{len} bytes follow, but at most {limit} are allowed")))
                }
            }
        };

        match kind {
            WHOLE => Ok(Self::Whole { len: length(WHOLE_BYTES_MAX)? }),
            PATCH => Ok(Self::Patch { len: length(PATCH_BYTES_MAX)? }),
            ABSENT => expect_len(at, items, 1).map(|()| Self::Absent),
            other => Err(refuse(at, format!("unknown response `{other}`"))),
        }
    }
}
