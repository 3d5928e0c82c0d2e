//! Escaping of untrusted text for display.
//!
//! Builders control the file names and contents in their archives. Unescaped, such text could move
//! the terminal cursor, change the direction of the surrounding text, or imitate other names.
//! Characters are escaped, for example as `\u{202e}`, if they are invisible or affect how other
//! characters are displayed. Bytes that are not valid UTF-8 are escaped, for example as `\xff`.

use std::fmt::Write as _;

/// Returns `true` if a character is visible and does not affect how other characters are displayed.
pub fn is_plain(c: char) -> bool {
    !(c.is_control() || is_invisible(c))
}

/// Returns `true` if a character is invisible or changes the direction of other characters.
fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
    )
}

/// Escapes a name, so that it contains only plain characters. Each `\` is doubled, so that two
/// different names never look the same.
///
/// If the name is longer than `max_len` bytes, the middle is replaced by the number of omitted
/// bytes.
pub fn escape_name(bytes: &[u8], max_len: usize) -> String {
    if bytes.len() <= max_len {
        return escaped(bytes);
    }
    let head = boundary(bytes, max_len / 2);
    let tail = boundary(bytes, bytes.len() - max_len / 2);
    format!("{}[… {} bytes …]{}", escaped(&bytes[..head]), tail - head, escaped(&bytes[tail..]))
}

/// Escapes a line of text, which must not include its line ending. Tabs and `\` are left unchanged.
pub fn escape_line(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for c in text.chars() {
        if c == '\t' || is_plain(c) { plain.push(c) } else { escape(c, &mut plain) }
    }
    plain
}

fn escaped(bytes: &[u8]) -> String {
    let mut plain = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => plain.push_str("\\\\"),
                c if is_plain(c) => plain.push(c),
                c => escape(c, &mut plain),
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(plain, "\\x{byte:02x}");
        }
    }
    plain
}

fn escape(c: char, to: &mut String) {
    let _ = write!(to, "\\u{{{:x}}}", c as u32);
}

/// Returns the start of the UTF-8 character that contains the byte at `at`, or `at` if there is no
/// such character.
fn boundary(bytes: &[u8], at: usize) -> usize {
    let continues = |at: usize| bytes.get(at).is_some_and(|byte| byte & 0xc0 == 0x80);
    (at.saturating_sub(3)..=at).rev().find(|at| !continues(*at)).unwrap_or(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsafe_names_are_escaped() {
        let check = |bytes: &[u8], shown: &str| assert_eq!(escape_name(bytes, 24), shown);
        check(b"lib/a.o", "lib/a.o");
        check("straße".as_bytes(), "straße");
        check(b"a\x1b[2J\r\n\t", "a\\u{1b}[2J\\u{d}\\u{a}\\u{9}");
        check("a\u{202e}b\u{200b}c".as_bytes(), "a\\u{202e}b\\u{200b}c");
        check(b"\xff\\xff", "\\xff\\\\xff");
        check(&[b'x'; 25], "xxxxxxxxxxxx[… 1 bytes …]xxxxxxxxxxxx");
        check("ääääääääääääää".as_bytes(), "ääääää[… 4 bytes …]ääääää");
        check(&[0x80; 25], &format!("{0}[… 1 bytes …]{0}", "\\x80".repeat(12)));
    }

    #[test]
    fn unsafe_lines_are_escaped() {
        assert_eq!(escape_line("\tif a \\ b\u{2066}\r"), "\tif a \\ b\\u{2066}\\u{d}");
    }
}
