//! Compares files byte by byte when their format is not supported.

use serde::Serialize;

use super::{Sides, limits};

/// The difference between two sequences of bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Bytes {
    /// Lengths of the sequences.
    pub lengths: Sides<u64>,
    /// Offset of the first byte that differs, or that only one side has.
    pub first: u64,
    /// The bytes around the first difference.
    pub windows: Sides<Window>,
    /// The reason why the files are shown as bytes, although they appear to have a supported
    /// format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
}

/// A part of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Window {
    /// Offset of the first byte.
    pub at: u64,
    /// The bytes in hexadecimal, two digits each.
    pub hex: String,
}

/// Compares two sequences of bytes. Returns `None` if they are equal.
pub(super) fn compare(left: &[u8], right: &[u8]) -> Option<Bytes> {
    let first = first_difference(left, right)?;
    // Start one row before the difference, for context.
    let at = (first & !15).saturating_sub(16);
    let window = |bytes: &[u8]| {
        let end = bytes.len().min(at + limits::WINDOW_BYTES);
        let shown = bytes.get(at..end).unwrap_or_default();
        Window { at: at as u64, hex: shown.iter().map(|byte| format!("{byte:02x}")).collect() }
    };
    Some(Bytes {
        lengths: lengths(left, right),
        first: first as u64,
        windows: Sides { left, right }.map(window),
        unread: None,
    })
}

pub(super) fn lengths(left: &[u8], right: &[u8]) -> Sides<u64> {
    Sides { left, right }.map(|bytes| bytes.len() as u64)
}

/// Returns the offset of the first byte that differs, or `None` if all bytes are equal.
pub(super) fn first_difference(left: &[u8], right: &[u8]) -> Option<usize> {
    /// Size of the blocks that are compared first. Comparing whole blocks is much faster than
    /// comparing single bytes.
    const BLOCK_BYTES: usize = 4096;
    let common = left.len().min(right.len());
    let blocks = left[..common].chunks(BLOCK_BYTES).zip(right[..common].chunks(BLOCK_BYTES));
    for (n, (left, right)) in blocks.enumerate() {
        if left != right {
            let within = left.iter().zip(right).position(|(left, right)| left != right);
            return within.map(|within| n * BLOCK_BYTES + within);
        }
    }
    (left.len() != right.len()).then_some(common)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_surrounds_first_difference() {
        let check = |left: &[u8], right: &[u8], expected: Option<(u64, u64, usize, usize)>| {
            let found = compare(left, right);
            let shown = found.map(|difference| {
                (
                    difference.first,
                    difference.windows.left.at,
                    difference.windows.left.hex.len() / 2,
                    difference.windows.right.hex.len() / 2,
                )
            });
            assert_eq!(shown, expected);
        };
        check(b"", b"", None);
        check(b"same", b"same", None);
        check(b"abc", b"abd", Some((2, 0, 3, 3)));
        check(b"", b"abc", Some((0, 0, 0, 3)));
        let zeros = [0; 10_000];
        check(&zeros[..9000], &zeros, Some((9000, 8976, 24, 64)));
        let mut other = zeros;
        other[5001] = 1;
        check(&zeros, &other, Some((5001, 4976, 64, 64)));
    }
}
