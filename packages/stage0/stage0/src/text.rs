//! Text files as editors save them.

/// Removes a byte order mark, and converts UTF-16 to UTF-8. Other bytes stay as they are.
pub fn decode(bytes: Vec<u8>) -> Vec<u8> {
    let (unit, rest): (fn([u8; 2]) -> u16, _) = match &bytes[..] {
        [0xef, 0xbb, 0xbf, rest @ ..] => return rest.to_vec(),
        [0xff, 0xfe, rest @ ..] => (u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => (u16::from_be_bytes, rest),
        [1..=255, 0, 1..=255, 0, ..] => (u16::from_le_bytes, &bytes[..]),
        [0, 1..=255, 0, 1..=255, ..] => (u16::from_be_bytes, &bytes[..]),
        _ => return bytes,
    };
    let (pairs, []) = rest.as_chunks() else { return bytes };
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.map_or(bytes, String::into_bytes)
}
