//! Record framing: `[u32 LE len][u32 LE crc32c of the payload][payload]`. The format makes it
//! possible to find intact frames after corrupted data.

use minicbor::{Encode as _, Encoder, decode::Error as Malformed};
use protocol::format::{Format, Newer};

use crate::fact::{FACT_BYTES_MAX, Fact};

/// Length of the frame header that precedes the payload, in bytes.
pub(crate) const FRAME_HEADER_BYTES: u32 = 8;

const _: () = assert!(FACT_BYTES_MAX < 1 << 24, "the last byte of every length is 0");

/// The string that identifies a segment header.
const HEADER_MAGIC: &str = "assize journal 1";
const FORMAT: Format = Format { name: "journal", version: 1 };

/// An intact record, which has a valid length and a correct checksum.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Frame<'b> {
    pub(crate) crc: u32,
    pub(crate) payload: &'b [u8],
}

/// A piece of a segment: a record, or the gap between records.
#[derive(Debug)]
pub(crate) enum Piece<'b> {
    /// A record at the offset `at`.
    Record { at: u32, frame: Frame<'b> },
    /// Bytes that are not a record, because of corruption or an incomplete append.
    Gap { from: u32, to: u32 },
}

/// Appends a frame to `bytes` and returns its checksum.
pub(crate) fn put(bytes: &mut Vec<u8>, payload: &[u8]) -> u32 {
    debug_assert!(!payload.is_empty() && payload.len() <= FACT_BYTES_MAX);
    let crc = crc32c::crc32c(payload);
    bytes.extend_from_slice(&(payload.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&crc.to_le_bytes());
    bytes.extend_from_slice(payload);
    crc
}

/// Returns the intact record at the start of `bytes`, if any.
///
/// Empty payloads are refused, because a crash can leave a run of zeros, which would look like many
/// empty records.
pub(crate) fn read_record(bytes: &[u8]) -> Option<Frame<'_>> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    let (crc, rest) = rest.split_first_chunk::<4>()?;
    let len = u32::from_le_bytes(*len) as usize;
    if len == 0 || len > FACT_BYTES_MAX {
        return None;
    }
    let frame = Frame { crc: u32::from_le_bytes(*crc), payload: rest.get(..len)? };
    (crc32c::crc32c(frame.payload) == frame.crc).then_some(frame)
}

/// Splits the bytes of a segment into records and gaps, which together cover all of the bytes.
/// `start` is the offset of `bytes` within the segment.
pub(crate) fn pieces(bytes: &[u8], start: u32) -> impl Iterator<Item = Piece<'_>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        if at >= bytes.len() {
            return None;
        }
        let from = start + at as u32;
        if let Some(frame) = read_record(&bytes[at..]) {
            at += FRAME_HEADER_BYTES as usize + frame.payload.len();
            return Some(Piece::Record { at: from, frame });
        }
        at = (at + 1..bytes.len()).find(|at| starts_record(&bytes[*at..])).unwrap_or(bytes.len());
        Some(Piece::Gap { from, to: start + at as u32 })
    })
}

/// Returns `true` if `bytes` begins with a record. This function is called for every byte in a gap,
/// so it must reject almost all positions quickly.
fn starts_record(bytes: &[u8]) -> bool {
    // Every payload is a CBOR array of 2 to 8 elements that begins with a small number.
    let Some([_, _, len2, 0, _, _, _, _, 0x82..=0x88, 0..=5]) = bytes.first_chunk::<10>() else {
        return false;
    };
    usize::from(*len2) <= FACT_BYTES_MAX >> 16
        && read_record(bytes).is_some_and(|f| {
            Fact::from_bytes(f.payload).is_ok() || read_header(f.payload).is_some()
        })
}

/// Returns the first record of a segment, which contains the journal's id and the segment number.
pub(crate) fn header(id: [u8; 16], segment: u32) -> Vec<u8> {
    let mut payload = Vec::new();
    let mut e = Encoder::new(&mut payload);
    // Writing to a vector cannot fail.
    let _ = e.array(4).and_then(|e| e.u8(HEADER_KIND)).and_then(|e| e.str(HEADER_MAGIC));
    let _ = e.bytes(&id).and_then(|e| segment.encode(e, &mut ()));
    let mut bytes = Vec::new();
    put(&mut bytes, &payload);
    bytes
}

/// The kind number of a segment's header. No [`Fact`] uses this number.
const HEADER_KIND: u8 = 4;

/// Decodes the payload of a segment's first record.
pub(crate) fn read_header(payload: &[u8]) -> Option<([u8; 16], u32)> {
    let read = || -> Result<_, Malformed> {
        let mut d = minicbor::Decoder::new(payload);
        let known = d.array()? == Some(4) && d.u8()? == HEADER_KIND && d.str()? == HEADER_MAGIC;
        let id = <[u8; 16]>::try_from(d.bytes()?).map_err(|_| Malformed::message("id"))?;
        let segment = d.u32()?;
        Ok((known && d.position() == payload.len()).then_some((id, segment)))
    };
    read().ok().flatten()
}

/// Fails if the payload is the header of a later version. Only its first two elements are fixed.
pub(crate) fn check_version(payload: &[u8]) -> Result<(), Newer> {
    let mut d = minicbor::Decoder::new(payload);
    match (d.array(), d.u8(), d.str()) {
        (Ok(_), Ok(HEADER_KIND), Ok(label)) => FORMAT.check_label(label.as_bytes()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(names: &[&str]) -> Vec<u8> {
        let mut bytes = header([1; 16], 1);
        for name in names {
            put(&mut bytes, &Fact::Unpinned { name: (*name).into() }.to_bytes());
        }
        bytes
    }

    fn names(bytes: &[u8]) -> Vec<String> {
        let record = |piece| match piece {
            Piece::Record { frame, .. } => match Fact::from_bytes(frame.payload) {
                Ok(Fact::Unpinned { name }) => Some(name),
                _ => None,
            },
            Piece::Gap { .. } => None,
        };
        pieces(bytes, 0).filter_map(record).collect()
    }

    /// Checks that every kind of record can still be found when it follows a corrupted record.
    #[test]
    fn every_kind_is_found_after_damage() {
        let damaged = Fact::Unpinned { name: "damaged".into() }.to_bytes();
        for fact in crate::fact::samples() {
            let mut bytes = header([1; 16], 1);
            let start = bytes.len();
            put(&mut bytes, &damaged);
            bytes[start + FRAME_HEADER_BYTES as usize + 4] ^= 1;
            put(&mut bytes, &fact.to_bytes());
            let last = pieces(&bytes, 0).last();
            let found = matches!(last, Some(Piece::Record { frame, .. }) if frame.payload == fact.to_bytes());
            assert!(found, "{fact:?}");
        }
    }

    #[test]
    fn flipped_bit_loses_one_record() {
        let all = ["one", "two", "three", "four"];
        let bytes = segment(&all);
        assert_eq!(names(&bytes), all);
        for at in 0..bytes.len() {
            for bit in 0..8 {
                let mut bytes = bytes.clone();
                bytes[at] ^= 1 << bit;
                let found = names(&bytes);
                let gaps = pieces(&bytes, 0).filter(|p| matches!(p, Piece::Gap { .. })).count();
                assert_eq!(gaps, 1, "byte {at} bit {bit}");
                assert!(found.len() >= all.len() - 1, "byte {at} bit {bit}: {found:?}");
                assert!(found.iter().all(|n| all.contains(&n.as_str())));
            }
        }
    }

    #[test]
    fn cut_segment_keeps_earlier_records() {
        let all = ["one", "two", "three", "four"];
        let bytes = segment(&all);
        for cut in 0..bytes.len() {
            let found = names(&bytes[..cut]);
            assert_eq!(found, all[..found.len()]);
        }
    }

    #[test]
    fn zeros_are_not_records() {
        let mut bytes = segment(&["one"]);
        bytes.resize(bytes.len() + 4096, 0);
        bytes.extend(segment(&["two"]));
        assert_eq!(names(&bytes), ["one", "two"]);
    }

    #[test]
    fn header_round_trips() {
        let bytes = header([3; 16], 70_000);
        assert_eq!(read_header(read_record(&bytes).unwrap().payload), Some(([3; 16], 70_000)));
    }
}
