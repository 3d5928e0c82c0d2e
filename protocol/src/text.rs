//! Text as people save and paste it. The strict parsers of the formats get the cleaned text.

use std::{borrow::Cow, io};

/// A file that is not text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not UTF-8; save the file as UTF-8")]
pub struct EncodingError {
    line: usize,
}

impl From<EncodingError> for io::Error {
    fn from(error: EncodingError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8 or UTF-16, and removes byte order marks from the start.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let after = |valid: &[u8]| EncodingError { line: valid.split(|byte| *byte == b'\n').count() };
    let unit = match bytes {
        // UTF-32.
        [0xff, 0xfe, 0, 0, ..] => return Err(after(b"")),
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => u16::from_be_bytes,
        _ => {
            let text =
                str::from_utf8(bytes).map_err(|error| after(&bytes[..error.valid_up_to()]))?;
            return Ok(text.trim_start_matches('\u{feff}').into());
        }
    };
    let (pairs, rest) = bytes.as_chunks();
    let mut text = String::new();
    for character in
        char::decode_utf16(pairs.iter().copied().map(unit).skip_while(|code| *code == 0xfeff))
    {
        text.push(character.map_err(|_| after(text.as_bytes()))?);
    }
    if rest.is_empty() { Ok(text.into()) } else { Err(after(text.as_bytes())) }
}

/// Like [`decode`], but replaces what is invalid.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes.trim_prefix(b"\xef\xbb\xbf")))
}

/// Like [`decode`], but leaves UTF-8 as it is, for data that is passed on.
pub fn decode_data(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    str::from_utf8(bytes).map(Cow::from).or_else(|_| decode(bytes))
}

/// Ends all lines with LF. A lone CR ends a line only in a text that has no LF.
pub fn unix_lines(text: &str) -> String {
    text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n")
}

/// Removes what mail and chat add to a key, a ticket or a link: white space, invisible characters,
/// the marks of a reply, and punctuation around it. A key, a ticket or an id gets lower case.
pub fn pasted(text: &str) -> String {
    let is_added = |character: &char| {
        character.is_whitespace()
            || matches!(
                character,
                '>' | '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
            )
    };
    let text = String::from_iter(text.chars().filter(|character| !is_added(character)));
    let marks = ['<', '(', ')', '\'', '"', '`', '‘', '’', '“', '”', '„', '.', ',', ';'];
    crate::capitals::lowered(text.trim_matches(marks))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        for text in ["a\nä😀", "\u{feff}a\nä😀", "\u{feff}\u{feff}a\nä😀"] {
            let wide = [u16::to_le_bytes, u16::to_be_bytes]
                .map(|unit| Vec::from_iter(text.encode_utf16().flat_map(unit)));
            for bytes in [text.as_bytes(), &wide[0], &wide[1]] {
                assert_eq!(decode(bytes).unwrap(), "a\nä😀");
                assert_eq!(decode(&bytes[..bytes.len() - 1]), Err(EncodingError { line: 2 }));
            }
        }
    }
}
