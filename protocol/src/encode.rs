//! The canonical encoding: deterministic CBOR (RFC 8949 §4.2.1, SPEC §4).
//!
//! Structures are arrays in field order, and lengths are definite. There are no maps, floats, tags
//! or unknown fields.
//!
//! Each value has exactly one valid encoding. The minicbor decoder also accepts non-canonical
//! encodings, so [`from_bytes`] re-encodes each decoded value and compares the result with the
//! input. The comparison is incremental and needs no second copy in memory.

use std::convert::Infallible;

use minicbor::{Decode, Encode, encode::Write};

/// An error returned when decoding a value.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The input exceeds the limit for its type. Nothing was parsed.
    #[error("{len} bytes, but at most {limit} are allowed")]
    TooLong {
        /// The length of the input, in bytes.
        len: usize,
        /// The maximum length, in bytes.
        limit: usize,
    },
    /// The input is not CBOR, has the wrong structure, or violates a rule of its type.
    #[error("not a valid encoding")]
    Malformed(#[source] minicbor::decode::Error),
    /// Bytes follow the end of the value.
    #[error("byte {at}: trailing data ({rest} bytes)")]
    Trailing {
        /// The offset at which the value ends.
        at: usize,
        /// The number of bytes after the value.
        rest: usize,
    },
    /// The input is not the canonical encoding of its value. For example, an integer is longer than
    /// necessary, a length is indefinite, or entries are not sorted.
    #[error("byte {at}: not in canonical form")]
    NotCanonical {
        /// The offset of the first byte that differs from the canonical encoding.
        at: usize,
    },
}

/// Returns the canonical encoding of a value.
pub fn to_bytes<T: Encode<()>>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(encoded_len(value));
    expect_infallible(minicbor::encode(value, &mut bytes));
    bytes
}

/// Returns the length of the canonical encoding, in bytes.
pub(crate) fn encoded_len<T: Encode<()>>(value: &T) -> usize {
    let mut count = Count(0);
    expect_infallible(minicbor::encode(value, &mut count));
    count.0
}

/// Decodes a value from `bytes`, which must contain nothing else and must not be longer than
/// `limit`.
///
/// If this succeeds, encoding the value with [`to_bytes`] returns the same bytes.
pub fn from_bytes<'b, T: Decode<'b, ()> + Encode<()>>(
    bytes: &'b [u8],
    limit: usize,
) -> Result<T, DecodeError> {
    if bytes.len() > limit {
        return Err(DecodeError::TooLong { len: bytes.len(), limit });
    }
    let mut decoder = minicbor::Decoder::new(bytes);
    let value: T = decoder.decode().map_err(DecodeError::Malformed)?;
    if decoder.position() != bytes.len() {
        let at = decoder.position();
        return Err(DecodeError::Trailing { at, rest: bytes.len() - at });
    }
    let mut again = Compare { expected: bytes, at: 0, differs: false };
    expect_infallible(minicbor::encode(&value, &mut again));
    if again.differs || again.at != bytes.len() {
        return Err(DecodeError::NotCanonical { at: again.at });
    }
    Ok(value)
}

/// Unwraps the result of encoding to memory. This cannot fail, because neither the writers nor the
/// types in this crate return errors.
fn expect_infallible(result: Result<(), minicbor::encode::Error<Infallible>>) {
    if let Err(never) = result {
        unreachable!("encoding to memory failed: {never}");
    }
}

/// A writer that counts bytes.
struct Count(usize);

impl Write for Count {
    type Error = Infallible;

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0 += bytes.len();
        Ok(())
    }
}

/// A writer that compares the written bytes with the expected ones.
struct Compare<'b> {
    expected: &'b [u8],
    /// The number of bytes that have matched so far.
    at: usize,
    /// `true` once a difference has been found.
    differs: bool,
}

impl Write for Compare<'_> {
    type Error = Infallible;

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if !self.differs {
            let rest = &self.expected[self.at..];
            if rest.starts_with(bytes) {
                self.at += bytes.len();
            } else {
                self.at += rest.iter().zip(bytes).take_while(|(a, b)| a == b).count();
                self.differs = true;
            }
        }
        Ok(())
    }
}

/// Reads the header of an array, which must have `len` elements.
pub(crate) fn expect_array(
    d: &mut minicbor::Decoder<'_>,
    len: u64,
) -> Result<(), minicbor::decode::Error> {
    let at = d.position();
    let found = d.array()?;
    expect_len(at, found, len)
}

/// Checks that the array at offset `at` has `len` elements. `found` is the length in its header, or
/// `None` if the length is indefinite.
pub(crate) fn expect_len(
    at: usize,
    found: Option<u64>,
    len: u64,
) -> Result<(), minicbor::decode::Error> {
    match found {
        Some(found) if found == len => Ok(()),
        Some(found) => {
            Err(refuse(at, format!("expected an array of {len} elements, found {found}")))
        }
        None => Err(refuse(at, "indefinite length")),
    }
}

/// A value whose meaning is unknown. It still has to follow SPEC §4, so it has one encoding.
pub(crate) struct Opaque<'b>(&'b [u8]);

impl<'b, C> Decode<'b, C> for Opaque<'b> {
    fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<Self, minicbor::decode::Error> {
        let start = d.position();
        skip_canonical(d, crate::limits::UNKNOWN_DEPTH_MAX)?;
        Ok(Self(&d.input()[start..d.position()]))
    }
}

impl<C> Encode<C> for Opaque<'_> {
    fn encode<W: Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.writer_mut().write_all(self.0).map_err(minicbor::encode::Error::write)
    }
}

fn skip_canonical(
    d: &mut minicbor::Decoder<'_>,
    depth: usize,
) -> Result<(), minicbor::decode::Error> {
    use minicbor::data::Type;
    let at = d.position();
    let string = |len: usize| (len as u64, len, 0);
    let (argument, bytes, elements) = match d.datatype()? {
        Type::Bool | Type::Null => return d.skip(),
        Type::U8 | Type::U16 | Type::U32 | Type::U64 => (d.u64()?, 0, 0),
        Type::Bytes => string(d.bytes()?.len()),
        Type::String => string(d.str()?.len()),
        Type::Array if depth == 0 => return Err(refuse(at, "arrays are nested too deeply")),
        Type::Array => d.array()?.map(|len| (len, 0, len)).unwrap_or_default(),
        other => return Err(refuse(at, format!("the type {other} is not allowed"))),
    };
    // A length is encoded like an integer.
    if d.position() - at != encoded_len(&argument) + bytes {
        return Err(refuse(at, "not in canonical form"));
    }
    (0..elements).try_for_each(|_| skip_canonical(d, depth - 1))
}

/// Returns `true` if the next value is an array that begins with a text other than the `known` ones.
pub(crate) fn has_unknown_kind(d: &minicbor::Decoder<'_>, known: &[&str]) -> bool {
    let mut d = d.clone();
    matches!(d.array(), Ok(Some(1..))) && d.str().is_ok_and(|kind| !known.contains(&kind))
}

/// Creates a decoding error with an offset and a message.
pub fn refuse(at: usize, message: impl std::fmt::Display) -> minicbor::decode::Error {
    minicbor::decode::Error::message(message).at(at)
}

/// Implements encoding and decoding of a newtype over a byte array, as a CBOR byte string. `$what`
/// is the error message to use if the length is wrong.
macro_rules! bytes {
    ($type:ident, $what:literal) => {
        impl<C> minicbor::Encode<C> for $type {
            fn encode<W: minicbor::encode::Write>(
                &self,
                e: &mut minicbor::Encoder<W>,
                _: &mut C,
            ) -> Result<(), minicbor::encode::Error<W::Error>> {
                e.bytes(&self.0)?.ok()
            }
        }

        impl<'b, C> minicbor::Decode<'b, C> for $type {
            fn decode(
                d: &mut minicbor::Decoder<'b>,
                _: &mut C,
            ) -> Result<Self, minicbor::decode::Error> {
                let at = d.position();
                d.bytes()?.try_into().map(Self).map_err(|_| $crate::encode::refuse(at, $what))
            }
        }
    };
}
pub(crate) use bytes;

/// Encodes sequences as arrays. Decoding checks the length before it reads the elements.
pub(crate) mod list {
    use super::{Decode, Encode, refuse};

    pub(crate) fn encode<W: minicbor::encode::Write, T: Encode<()>>(
        e: &mut minicbor::Encoder<W>,
        items: impl ExactSizeIterator<Item = T>,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.array(items.len() as u64)?;
        for item in items {
            e.encode(item)?;
        }
        Ok(())
    }

    pub(crate) fn decode<'b, T: Decode<'b, ()>, B: FromIterator<T>>(
        d: &mut minicbor::Decoder<'b>,
        limit: usize,
    ) -> Result<B, minicbor::decode::Error> {
        let at = d.position();
        let len = d.array()?.ok_or_else(|| refuse(at, "indefinite length"))?;
        if len > limit as u64 {
            return Err(refuse(at, format!("{len} elements, but at most {limit} are allowed")));
        }
        (0..len).map(|_| d.decode()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// SPEC §4: `[1, "a"]` has only one valid encoding.
    #[test]
    fn non_canonical_bytes_are_refused() {
        type Pair = (u8, String);
        let ok = [0x82, 0x01, 0x61, b'a'];
        assert_eq!(from_bytes::<Pair>(&ok, 4).unwrap(), (1, "a".into()));
        let at = |bytes: &[u8]| from_bytes::<Pair>(bytes, 64).unwrap_err().to_string();
        assert_eq!(at(&[0x82, 0x18, 0x01, 0x61, b'a']), "byte 1: not in canonical form");
        assert_eq!(at(&[0x98, 0x02, 0x01, 0x61, b'a']), "byte 0: not in canonical form");
        assert_eq!(at(&[0x82, 0x01, 0x61, b'a', 0, 0]), "byte 4: trailing data (2 bytes)");
        assert_eq!(at(&[0x9f, 0x01, 0x61, b'a', 0xff]), "not a valid encoding");
        assert_eq!(at(&[0x82, 0x01, 0x7f, 0x61, b'a', 0xff]), "not a valid encoding");
        assert_eq!(at(&[0x82, 0x01, 0x78, 0x01, b'a']), "byte 2: not in canonical form");
        assert_eq!(at(&[0x82, 0x01, 0x62, b'a']), "not a valid encoding");
        assert_eq!(
            from_bytes::<Pair>(&ok, 3).unwrap_err().to_string(),
            "4 bytes, but at most 3 are allowed"
        );
    }

    /// SPEC §4: elements must be sorted and unique. The error contains the offset of the first
    /// wrong byte.
    #[test]
    fn unsorted_elements_are_refused() {
        let at =
            |bytes: &[u8]| from_bytes::<BTreeSet<String>>(bytes, 64).map_err(|e| e.to_string());
        let all = BTreeSet::from(["aa".to_owned(), "ab".to_owned()]);
        assert_eq!(at(b"\x82\x62aa\x62ab"), Ok(all));
        assert_eq!(at(b"\x82\x62ab\x62aa"), Err("byte 3: not in canonical form".into()));
        assert_eq!(at(b"\x82\x62aa\x62aa"), Err("byte 0: not in canonical form".into()));
    }

    /// A type with a faulty codec: it reads `READ` integers, but writes `WRITTEN` integers.
    #[derive(Debug)]
    struct Uneven<const READ: usize, const WRITTEN: usize>(u8);

    impl<C, const READ: usize, const WRITTEN: usize> Encode<C> for Uneven<READ, WRITTEN> {
        fn encode<W: Write>(
            &self,
            e: &mut minicbor::Encoder<W>,
            _: &mut C,
        ) -> Result<(), minicbor::encode::Error<W::Error>> {
            (0..WRITTEN).try_for_each(|_| e.u8(self.0)?.ok())
        }
    }

    impl<'b, C, const READ: usize, const WRITTEN: usize> Decode<'b, C> for Uneven<READ, WRITTEN> {
        fn decode(
            d: &mut minicbor::Decoder<'b>,
            _: &mut C,
        ) -> Result<Self, minicbor::decode::Error> {
            (0..READ).try_fold(Self(0), |_, _| d.u8().map(Self))
        }
    }

    /// Re-encoding the value must reproduce exactly the bytes that were read.
    #[test]
    fn different_length_after_encoding_is_refused() {
        let refused = |error: DecodeError| error.to_string();
        assert!(from_bytes::<Uneven<1, 1>>(&[7], 1).is_ok());
        let shorter = from_bytes::<Uneven<2, 1>>(&[7, 7], 2).map_err(refused).unwrap_err();
        assert_eq!(shorter, "byte 1: not in canonical form");
        let longer = from_bytes::<Uneven<1, 2>>(&[7], 1).map_err(refused).unwrap_err();
        assert_eq!(longer, "byte 1: not in canonical form");
    }

    #[test]
    fn encoded_len_matches_bytes() {
        for value in ["", "a", &"a".repeat(1000)] {
            assert_eq!(encoded_len(&(1, value)), to_bytes(&(1, value)).len());
        }
    }

    /// SPEC §4: the length of a list is checked before its elements are read, and a structure must
    /// have the expected number of fields.
    #[test]
    fn wrong_array_length_is_refused() {
        let list = |bytes: &[u8]| {
            let read = list::decode::<u8, Vec<u8>>(&mut minicbor::Decoder::new(bytes), 2);
            read.map_err(|e| e.to_string())
        };
        assert_eq!(list(&[0x81, 7]), Ok(vec![7]));
        assert_eq!(list(&[0x82, 7, 8]), Ok(vec![7, 8]));
        assert!(
            list(&[0x83, 7, 8, 9]).unwrap_err().contains("3 elements, but at most 2 are allowed")
        );
        assert!(list(&[0x9f, 7, 0xff]).unwrap_err().contains("indefinite length"));
        let fields = |bytes: &[u8]| {
            expect_array(&mut minicbor::Decoder::new(bytes), 2).map_err(|e| e.to_string())
        };
        assert_eq!(fields(&[0x82]), Ok(()));
        assert!(fields(&[0x81]).unwrap_err().contains("expected an array of 2 elements, found 1"));
        assert!(fields(&[0x83]).unwrap_err().contains("expected an array of 2 elements, found 3"));
        assert!(fields(&[0x9f]).unwrap_err().contains("indefinite length"));
    }
}
