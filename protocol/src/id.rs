//! Typed hashes (SPEC §3).
//!
//! An id is a 32-byte BLAKE3 hash. Its text form is `kind:` followed by 52 characters of base32
//! (RFC 4648, lower case, no padding). The prefix prevents ids of different kinds from being
//! confused.

use std::{fmt, str::FromStr};

/// An error returned when parsing an id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The text is an id of a different kind, or not an id at all (SPEC §3).
    #[error("expected an id that begins with `{expected}:`, found `{found}`")]
    Kind {
        /// The expected kind.
        expected: &'static str,
        /// The input text, truncated to 16 characters.
        found: String,
    },
    /// The text after the colon is not exactly 52 characters long (SPEC §3).
    #[error("expected 52 characters after `{kind}:`, found {found}")]
    Length {
        /// The expected kind.
        kind: &'static str,
        /// The number of characters after the colon.
        found: usize,
    },
    /// A character is not in `a-z2-7`, or the unused bits of the last character are not zero (SPEC
    /// §3).
    #[error(
        "character {at} after `{kind}:` is not one of a-z and 2-7, or not in its canonical form"
    )]
    Alphabet {
        /// The expected kind.
        kind: &'static str,
        /// The zero-based position of the character within the text after the colon.
        at: usize,
    },
}

fn parse(kind: &'static str, text: &str) -> Result<[u8; 32], IdError> {
    let body = text
        .strip_prefix(kind)
        .and_then(|rest| rest.strip_prefix(':'))
        .ok_or_else(|| IdError::Kind { expected: kind, found: text.chars().take(16).collect() })?;
    if body.len() != 52 {
        return Err(IdError::Length { kind, found: body.chars().count() });
    }
    let mut bytes = [0; 32];
    match BASE32.decode_mut(body.as_bytes(), &mut bytes) {
        Ok(_) => Ok(bytes),
        Err(partial) => Err(IdError::Alphabet { kind, at: partial.error.position }),
    }
}

/// Lower-case, unpadded base32 (RFC 4648). Decoding rejects non-zero trailing bits.
#[doc(hidden)]
pub static BASE32: std::sync::LazyLock<data_encoding::Encoding> = std::sync::LazyLock::new(|| {
    let mut spec = data_encoding::Specification::new();
    spec.symbols.push_str("abcdefghijklmnopqrstuvwxyz234567");
    spec.encoding().expect("the alphabet has 32 distinct symbols")
});

macro_rules! id {
    ($(#[$doc:meta])* $name:ident, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; 32]);

        impl $name {
            /// The prefix of the text form, without the colon.
            pub const KIND: &'static str = $kind;

            /// Creates an id from its 32 bytes. All values are valid.
            pub const fn from_bytes(bytes: [u8; 32]) -> Self {
                Self(bytes)
            }

            /// Returns the 32 bytes.
            pub const fn as_bytes(&self) -> &[u8; 32] {
                &self.0
            }

            /// Returns the id as 64 lower-case hexadecimal digits, as in file names and the output
            /// of `b3sum`.
            pub fn to_hex(&self) -> String {
                data_encoding::HEXLOWER.encode(&self.0)
            }

            /// Parses 64 lower-case hexadecimal digits. Returns `None` for any other text.
            pub fn from_hex(text: &str) -> Option<Self> {
                let bytes = data_encoding::HEXLOWER.decode(text.as_bytes()).ok()?;
                Some(Self(bytes.try_into().ok()?))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}:{}", $kind, BASE32.encode(&self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<Self, IdError> {
                parse($kind, text).map(Self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        crate::encode::bytes!($name, "a hash has 32 bytes");
    };
}

id! {
    /// The BLAKE3-256 hash of a NAR archive, as printed by `b3sum x.nar`. The NAR hash of an output
    /// is its *output hash*.
    NarHash, "nar"
}

id! {
    /// The hash of an encoded derivation.
    DerivationId, "drv"
}

id! {
    /// The hash of an encoded action: the *input hash*, to which attestations refer.
    ActionId, "act"
}

id! {
    /// The hash of an encoded statement, without its signature.
    StatementId, "att"
}

id! {
    /// The hash of one version of a group's document, without its signatures.
    GroupId, "grp"
}

impl GroupId {
    /// Hashes the body of a document (SPEC §24.1).
    pub fn from_body(body: &str) -> Self {
        Self(blake3::derive_key("assize 2026-12 group", body.as_bytes()))
    }
}

/// Returns an id or a key without its prefix, as in links and file names.
pub fn bare(id: &impl fmt::Display) -> String {
    id.to_string().rsplit(':').next().unwrap_or_default().into()
}

impl NarHash {
    /// Hashes a whole archive.
    pub fn from_archive(archive: &[u8]) -> Self {
        Self(*blake3::hash(archive).as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn text_of_another_kind_is_refused() {
        let nar = NarHash::from_bytes([7; 32]);
        assert_eq!(nar.to_string().parse(), Ok(nar));
        assert_matches!(nar.to_string().parse::<ActionId>(), Err(IdError::Kind { .. }));
    }

    #[test]
    fn non_canonical_text_is_refused() {
        let text = NarHash::from_bytes([0; 32]).to_string();
        // The last character encodes only one bit of the hash. `b` sets one of its unused bits.
        let other = format!("{}b", &text[..text.len() - 1]);
        assert_eq!(other.parse::<NarHash>(), Err(IdError::Alphabet { kind: "nar", at: 51 }));
        assert_matches!(text.to_uppercase().parse::<NarHash>(), Err(IdError::Kind { .. }));
        assert_eq!(
            text[..text.len() - 1].parse::<NarHash>(),
            Err(IdError::Length { kind: "nar", found: 51 })
        );
    }
}
