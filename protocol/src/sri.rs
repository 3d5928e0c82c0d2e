//! The expected hash of a fetched file, as in Subresource Integrity (SPEC §5.3). The text form is
//! `sha256-…` or `sha512-…` with padded base64. Assize adds `blake3-…`.

use std::{fmt, str::FromStr};

/// A hash function for fetched files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Algorithm {
    /// SHA-256, used by the Rust and Python registries.
    Sha256,
    /// SHA-512, used by the npm registry.
    Sha512,
    /// BLAKE3 with a 32-byte digest.
    Blake3,
    /// The hash of a directory that `go.sum` uses.
    GoModule,
}

impl Algorithm {
    /// Returns the name that is used in the text form.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "sha256",
            Self::Sha512 => "sha512",
            Self::Blake3 => "blake3",
            Self::GoModule => "h1",
        }
    }

    /// Returns the length of a digest, in bytes.
    pub const fn digest_bytes(self) -> usize {
        match self {
            Self::Sha256 | Self::Blake3 | Self::GoModule => 32,
            Self::Sha512 => 64,
        }
    }

    /// Returns the algorithm with the given name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Sha256, Self::Sha512, Self::Blake3, Self::GoModule]
            .into_iter()
            .find(|a| a.name() == name)
    }
}

/// A digest and its hash function.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sri {
    algorithm: Algorithm,
    digest: Vec<u8>,
}

/// An error in the text form of a hash.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SriError {
    /// The name before the dash is not a known hash function.
    #[error("expected `sha256-`, `sha512-` or `blake3-` and base64, found `{found}`")]
    Algorithm {
        /// The first few characters of the text.
        found: String,
    },
    /// The digest is not padded base64, or is not in canonical form.
    #[error("the part after `{algorithm}-` is not base64 with padding")]
    Base64 {
        /// The name of the hash function.
        algorithm: &'static str,
    },
    /// The digest has the wrong length for its hash function.
    #[error("a {algorithm} digest has {expected} bytes, found {found}")]
    Length {
        /// The name of the hash function.
        algorithm: &'static str,
        /// The expected length, in bytes.
        expected: usize,
        /// The actual length, in bytes.
        found: usize,
    },
}

impl Sri {
    /// Creates a hash from a digest and its hash function.
    pub fn new(algorithm: Algorithm, digest: Vec<u8>) -> Result<Self, SriError> {
        if digest.len() != algorithm.digest_bytes() {
            return Err(SriError::Length {
                algorithm: algorithm.name(),
                expected: algorithm.digest_bytes(),
                found: digest.len(),
            });
        }
        Ok(Self { algorithm, digest })
    }

    /// Returns the hash function.
    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    /// Returns the digest, which is [`Algorithm::digest_bytes`] bytes long.
    pub fn digest(&self) -> &[u8] {
        &self.digest
    }

    /// Parses the text form, or one of the forms in lock files: `sha256:HEX` and `h1:BASE64`.
    pub fn from_lock_file(text: &str) -> Result<Self, SriError> {
        match text.split_once(':') {
            Some(("h1", digest)) => format!("h1-{digest}").parse(),
            Some((name, hex))
                if let Some(algorithm) = Algorithm::from_name(name)
                    && let Ok(digest) = data_encoding::HEXLOWER.decode(hex.as_bytes()) =>
            {
                Self::new(algorithm, digest)
            }
            _ => text.parse(),
        }
    }
}

impl FromStr for Sri {
    type Err = SriError;

    fn from_str(text: &str) -> Result<Self, SriError> {
        let unknown = || SriError::Algorithm { found: text.chars().take(16).collect() };
        let (name, body) = text.split_once('-').ok_or_else(unknown)?;
        let algorithm = Algorithm::from_name(name).ok_or_else(unknown)?;
        // The decoder also accepts several padded strings in a row. Re-encoding the digest ensures
        // that each hash has only one valid text form.
        let digest = data_encoding::BASE64
            .decode(body.as_bytes())
            .ok()
            .filter(|digest| data_encoding::BASE64.encode(digest) == body)
            .ok_or(SriError::Base64 { algorithm: algorithm.name() })?;
        Self::new(algorithm, digest)
    }
}

impl fmt::Display for Sri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.algorithm.name(), data_encoding::BASE64.encode(&self.digest))
    }
}

impl fmt::Debug for Sri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn invalid_hashes_are_refused() {
        let text = format!("sha256-{}", data_encoding::BASE64.encode(&[1; 32]));
        assert_eq!(text.parse::<Sri>().unwrap().to_string(), text);
        let err = |t: &str| t.parse::<Sri>().unwrap_err();
        assert_matches!(err("md5-AAAA"), SriError::Algorithm { .. });
        assert_matches!(err("nothing"), SriError::Algorithm { .. });
        assert_matches!(err("sha256-AAA"), SriError::Base64 { .. });
        let joined =
            [[1; 14].as_slice(), &[1; 18]].map(|part| data_encoding::BASE64.encode(part)).concat();
        assert_matches!(err(&format!("sha256-{joined}")), SriError::Base64 { .. });
        assert_matches!(err("sha256-AAAA"), SriError::Length { expected: 32, found: 3, .. });
    }
}
