//! The versions of stored formats. A reader checks the version before the content, so that it never
//! takes the data of a newer version for damage.

use std::io;

/// A format, and its latest version that this program understands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Format {
    /// The word in the format's label, such as `journal` in `assize journal 1`.
    pub name: &'static str,
    /// The version.
    pub version: u64,
}

/// An error returned for data in a later version of a format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} format {found} needs a newer version of Assize; this version reads up to format {}",
    known.name, known.version
)]
pub struct Newer {
    known: Format,
    found: u64,
}

impl Newer {
    /// The words that identify this error when only its message is left.
    pub const WORDS: &str = "needs a newer version of Assize";
}

impl From<Newer> for io::Error {
    fn from(newer: Newer) -> Self {
        Self::new(io::ErrorKind::Unsupported, newer)
    }
}

impl Format {
    /// Fails if `found` is a later version.
    pub fn check(self, found: u64) -> Result<(), Newer> {
        if found > self.version { Err(Newer { known: self, found }) } else { Ok(()) }
    }

    /// Fails if `bytes` begins with the label of a later version.
    pub fn check_label(self, bytes: &[u8]) -> Result<(), Newer> {
        let rest = bytes.strip_prefix(format!("assize {} ", self.name).as_bytes());
        let digits = rest.unwrap_or_default().iter().take_while(|byte| byte.is_ascii_digit());
        self.check(digits.take(19).fold(0, |number, digit| number * 10 + u64::from(digit - b'0')))
    }

    /// Fails if `text` is a JSON object with a later `version`, whatever its other fields are.
    pub fn check_json(self, text: &str) -> Result<(), Newer> {
        let value = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
        self.check(value["version"].as_u64().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_versions_are_refused() {
        let format = Format { name: "x", version: 2 };
        for label in ["", "assize x ", "assize x 1", "assize x 2\n9", "assize y 3"] {
            assert_eq!(format.check_label(label.as_bytes()), Ok(()), "{label}");
        }
        for label in ["assize x 3", "assize x 10\r\n", "assize x 99999999999999999999999"] {
            let error = format.check_label(label.as_bytes()).unwrap_err();
            assert!(error.to_string().contains(Newer::WORDS));
        }
        assert!(format.check_json(r#"{"new": [], "version": 3}"#).is_err());
        for text in ["", "[3]", "{}", r#"{"version": 2}"#] {
            assert_eq!(format.check_json(text), Ok(()), "{text}");
        }
    }
}
