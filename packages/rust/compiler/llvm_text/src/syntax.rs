//! Strings, names and lists in the syntax of LLVM's assembly language.

use std::fmt::{self, Display, Write as _};

pub(crate) fn quoted(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut text = String::with_capacity(bytes.len() + 2);
    text.push('"');
    for &byte in bytes {
        if matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\') {
            text.push(byte.into());
        } else {
            text.push('\\');
            text.extend([byte >> 4, byte & 15].map(|digit| char::from(DIGITS[usize::from(digit)])));
        }
    }
    text + "\""
}

/// Returns a name with its prefix, `@` or `%`, and with quotes if it needs them.
pub(crate) fn identifier(prefix: char, name: &str) -> String {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        && !name.starts_with(|first: char| first.is_ascii_digit());
    match is_plain {
        true => format!("{prefix}{name}"),
        false => format!("{prefix}{}", quoted(name.as_bytes())),
    }
}

/// Separates items with commas.
pub(crate) fn list(items: impl IntoIterator<Item: Display> + Clone) -> impl Display {
    fmt::from_fn(move |f| {
        for (n, item) in items.clone().into_iter().enumerate() {
            f.write_str(if n == 0 { "" } else { ", " })?;
            item.fmt(f)?;
        }
        Ok(())
    })
}

/// Displays a keyword and a space if `is_present` is set.
pub(crate) fn keyword(is_present: bool, word: &str) -> impl Display {
    fmt::from_fn(
        move |f| if is_present { f.write_str(word).and(f.write_char(' ')) } else { Ok(()) },
    )
}

/// Displays a calling convention, unless it is the default.
pub(crate) fn convention(number: u32) -> impl Display {
    fmt::from_fn(move |f| if number == 0 { Ok(()) } else { write!(f, "cc {number} ") })
}
