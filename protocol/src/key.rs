//! Keys, signatures and signing contexts (SPEC §10.1).
//!
//! All signed bytes begin with a context, so a signature for one kind of object is never valid for
//! another. Verification is as strict as ed25519-dalek's `verify_strict`: it uses the cofactorless
//! equation from RFC 8032, and rejects non-canonical points and keys of small order.

use std::{fmt, str::FromStr};

use ed25519_dalek::VerifyingKey;

use crate::{encode, id::BASE32};

pub use ed25519_dalek::SigningKey;

const CHECK_CONTEXT: &str = "assize 2026-11 key check";
const SECRET_CHECK_CONTEXT: &str = "assize 2026-11 secret key check";

/// Number of characters after `key:` in the text form of a key. They encode 32 bytes and a 3-byte
/// checksum.
const TEXT_LEN: usize = 56;

/// The kind of a signed object. It determines the prefix of the signed bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Context {
    /// A feed entry (SPEC §10.2).
    Statement,
    /// A successor's consent to replace another key (SPEC §10.5).
    Succession,
    /// A revocation of a key (SPEC §10.6).
    Revocation,
    /// The head of a feed at a certain time (SPEC §10.8).
    Head,
    /// A list of actions that an attester asks others to execute (SPEC §20).
    RebuildRequest,
    /// An in-toto statement in a DSSE envelope (SPEC §12.1).
    InToto,
}

impl Context {
    /// Returns the prefix of the signed bytes.
    pub const fn prefix(self) -> &'static [u8] {
        match self {
            Self::Statement => b"assize 2026-11 statement\n",
            Self::Succession => b"assize 2026-11 succession\n",
            Self::Revocation => b"assize 2026-11 revocation\n",
            Self::Head => b"assize 2026-11 head\n",
            Self::RebuildRequest => b"assize 2026-11 wish\n",
            Self::InToto => b"DSSEv1 28 application/vnd.in-toto+json ",
        }
    }

    /// Returns the bytes that a signature over `bytes` covers.
    pub fn message(self, bytes: &[u8]) -> Vec<u8> {
        [self.prefix(), bytes].concat()
    }
}

/// An error returned when parsing a public key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The text is not `key:` followed by 56 characters.
    #[error("expected `key:` and 56 characters, found `{start}…` with {found} characters")]
    Shape {
        /// The input text, truncated to 16 characters.
        start: String,
        /// The number of characters in the text.
        found: usize,
    },
    /// A character is not in `a-z2-7`.
    #[error("character {at} after `key:` is not one of a-z and 2-7")]
    Alphabet {
        /// The zero-based position of the character within the text after the colon.
        at: usize,
    },
    /// The checksum does not match, usually because of a typo.
    #[error("the checksum of the key does not match; check it for typos")]
    Check,
    /// Anyone can create signatures for the key, or the bytes are not a valid key at all.
    #[error("weak key: anyone can create signatures for it")]
    Weak,
}

/// An error returned when verifying a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// The key is not a point on the curve, is not in canonical form, or has small order.
    #[error("`{0}` is a weak key")]
    Weak(AttesterKey),
    /// The signature does not verify.
    #[error("invalid signature for `{0}`")]
    Forged(AttesterKey),
}

/// The public key of an attester.
///
/// The type can hold any 32 bytes, but [`Verifier::new`] and parsing reject weak keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttesterKey([u8; 32]);

impl AttesterKey {
    /// The prefix of the text form, without the colon.
    pub const KIND: &'static str = "key";

    /// Returns the public key of a signing key.
    pub fn from_signing_key(key: &SigningKey) -> Self {
        Self(key.verifying_key().to_bytes())
    }

    /// Creates a key from its 32 bytes, without checking them.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the 32 bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the checksum used in the text form: the first three bytes of a hash of the key.
    fn check(&self) -> [u8; 3] {
        let hash = blake3::derive_key(CHECK_CONTEXT, &self.0);
        [hash[0], hash[1], hash[2]]
    }
}

impl fmt::Display for AttesterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = [0; 35];
        bytes[..32].copy_from_slice(&self.0);
        bytes[32..].copy_from_slice(&self.check());
        write!(f, "{}:{}", Self::KIND, BASE32.encode(&bytes))
    }
}

impl fmt::Debug for AttesterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for AttesterKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let shape = || KeyError::Shape {
            start: text.chars().take(16).collect(),
            found: text.chars().count(),
        };
        let body =
            text.strip_prefix("key:").filter(|body| body.len() == TEXT_LEN).ok_or_else(shape)?;
        let mut bytes = [0; 35];
        BASE32
            .decode_mut(body.as_bytes(), &mut bytes)
            .map_err(|partial| KeyError::Alphabet { at: partial.error.position })?;
        let mut key = [0; 32];
        key.copy_from_slice(&bytes[..32]);
        let key = Self(key);
        if key.check() != bytes[32..] {
            return Err(KeyError::Check);
        }
        Verifier::new(key).map_err(|_| KeyError::Weak)?;
        Ok(key)
    }
}

impl serde::Serialize for AttesterKey {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for AttesterKey {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

encode::bytes!(AttesterKey, "a key has 32 bytes");

/// An error returned when parsing a secret key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// The text is not `secret:` followed by 56 characters from `a-z2-7`.
    #[error("expected `secret:` and 56 characters of a-z and 2-7")]
    Shape,
    /// The checksum does not match, usually because of a typo.
    #[error("the checksum of the secret key does not match; check it for typos")]
    Check,
}

/// Returns the text form of a secret key, which is `secret:` followed by 56 characters. It is used
/// in key files and for paper backups.
pub fn secret_text(key: &SigningKey) -> String {
    let mut bytes = [0; 35];
    bytes[..32].copy_from_slice(key.as_bytes());
    bytes[32..].copy_from_slice(&secret_check(key.as_bytes()));
    format!("secret:{}", BASE32.encode(&bytes))
}

/// Parses the text form of a secret key.
///
/// Errors never reveal any part of the key.
pub fn parse_secret(text: &str) -> Result<SigningKey, SecretError> {
    let body = text
        .strip_prefix("secret:")
        .filter(|body| body.len() == TEXT_LEN)
        .ok_or(SecretError::Shape)?;
    let mut bytes = [0; 35];
    BASE32.decode_mut(body.as_bytes(), &mut bytes).map_err(|_| SecretError::Shape)?;
    let mut key = [0; 32];
    key.copy_from_slice(&bytes[..32]);
    match secret_check(&key) == bytes[32..] {
        true => Ok(SigningKey::from_bytes(&key)),
        false => Err(SecretError::Check),
    }
}

fn secret_check(key: &[u8; 32]) -> [u8; 3] {
    let hash = blake3::derive_key(SECRET_CHECK_CONTEXT, key);
    [hash[0], hash[1], hash[2]]
}

/// An Ed25519 signature, which may be invalid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signature([u8; 64]);

impl Signature {
    /// Creates a signature from its 64 bytes.
    pub const fn from_bytes(bytes: [u8; 64]) -> Self {
        Self(bytes)
    }

    /// Returns the 64 bytes.
    pub const fn as_bytes(&self) -> &[u8; 64] {
        &self.0
    }

    /// Signs `bytes` in the given context.
    pub fn sign(key: &SigningKey, context: Context, bytes: &[u8]) -> Self {
        Self::sign_message(key, &context.message(bytes))
    }

    /// Signs a message that begins with a context of SPEC §10.1. [`Context`] lacks the later ones,
    /// because another variant would break programs that match it.
    pub fn sign_message(key: &SigningKey, message: &[u8]) -> Self {
        Self(ed25519_dalek::Signer::sign(key, message).to_bytes())
    }

    /// Returns the signature in base32.
    pub fn to_text(&self) -> String {
        BASE32.encode(&self.0)
    }

    /// Parses the result of [`Signature::to_text`].
    pub fn from_text(text: &str) -> Option<Self> {
        BASE32.decode(text.as_bytes()).ok()?.try_into().ok().map(Self)
    }
}

/// A secret key that can sign. The key may be held outside this process.
pub trait Signer {
    /// Returns the public key.
    fn attester(&self) -> AttesterKey;

    /// Signs `bytes` in the given context. Implementations must return only valid signatures.
    fn try_sign(&self, context: Context, bytes: &[u8]) -> Result<Signature, SignerError>;
}

/// The reason why a [`Signer`] cannot sign.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct SignerError(pub Box<dyn std::error::Error + Send + Sync>);

impl Signer for SigningKey {
    fn attester(&self) -> AttesterKey {
        AttesterKey::from_signing_key(self)
    }

    fn try_sign(&self, context: Context, bytes: &[u8]) -> Result<Signature, SignerError> {
        Ok(Signature::sign(self, context, bytes))
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&data_encoding::HEXLOWER.encode(&self.0))
    }
}

encode::bytes!(Signature, "a signature has 64 bytes");

/// A public key that has been prepared for verifying many signatures.
#[derive(Debug, Clone, Copy)]
pub struct Verifier {
    key: AttesterKey,
    point: VerifyingKey,
}

impl Verifier {
    /// Prepares a key for verification.
    ///
    /// # Errors
    ///
    /// Returns [`SignatureError::Weak`] if the key is not a point on the curve, is not in canonical
    /// form, or has small order.
    pub fn new(key: AttesterKey) -> Result<Self, SignatureError> {
        let weak = SignatureError::Weak(key);
        let point = VerifyingKey::from_bytes(&key.0).map_err(|_| weak)?;
        // Reject non-canonical encodings of a point. Each one would be another public key for the
        // same secret key.
        if point.is_weak() || point.to_edwards().compress().to_bytes() != key.0 {
            return Err(weak);
        }
        Ok(Self { key, point })
    }

    /// Returns the public key.
    pub fn key(&self) -> AttesterKey {
        self.key
    }

    /// Verifies a signature over `bytes` in the given context.
    pub fn verify(
        &self,
        context: Context,
        bytes: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        self.verify_message(&context.message(bytes), signature)
    }

    /// Verifies the result of [`Signature::sign_message`].
    pub fn verify_message(
        &self,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        let signature = ed25519_dalek::Signature::from_bytes(&signature.0);
        self.point.verify_strict(message, &signature).map_err(|_| SignatureError::Forged(self.key))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn key(n: u8) -> SigningKey {
        SigningKey::from_bytes(&[n; 32])
    }

    /// SPEC §10.1: a key has exactly one text form, and any single mistyped character is detected.
    #[test]
    fn mistyped_key_is_refused() {
        let attester = AttesterKey::from_signing_key(&key(1));
        let text = attester.to_string();
        assert_eq!(text.parse(), Ok(attester));
        for at in 4..text.len() {
            for c in
                "abcdefghijklmnopqrstuvwxyz234567".chars().filter(|c| !text[at..].starts_with(*c))
            {
                let mut mistyped = text.clone();
                mistyped.replace_range(at..=at, &c.to_string());
                assert_eq!(mistyped.parse::<AttesterKey>(), Err(KeyError::Check), "{at} {c}");
            }
        }
        for at in 4..text.len() - 1 {
            let mut swapped: Vec<_> = text.chars().collect();
            swapped.swap(at, at + 1);
            let swapped: String = swapped.into_iter().collect();
            assert!(swapped == text || swapped.parse::<AttesterKey>().is_err());
        }
        let shape = |text: &str| matches!(text.parse::<AttesterKey>(), Err(KeyError::Shape { .. }));
        assert!(
            shape("")
                && shape("key:")
                && shape(&text[4..])
                && shape(&text[..59])
                && shape(&text.to_uppercase())
        );
        let upper = format!("key:{}", text[4..].to_uppercase());
        assert_matches!(upper.parse::<AttesterKey>(), Err(KeyError::Alphabet { .. }));
    }

    /// SPEC §10.1: a secret key also has exactly one text form, which cannot be confused with that
    /// of a public key.
    #[test]
    fn mistyped_secret_key_is_refused() {
        let text = secret_text(&key(1));
        assert_eq!(parse_secret(&text).map(|key| key.to_bytes()), Ok([1; 32]));
        for at in "secret:".len()..text.len() {
            let mut mistyped = text.clone();
            mistyped.replace_range(at..=at, if text[at..].starts_with('a') { "b" } else { "a" });
            assert_eq!(parse_secret(&mistyped).err(), Some(SecretError::Check), "{at}");
        }
        let upper = format!("secret:{}", text["secret:".len()..].to_uppercase());
        let public = AttesterKey::from_signing_key(&key(1)).to_string();
        for other in ["", "secret:", &text[..text.len() - 1], &format!("{text}a"), &upper, &public]
        {
            assert_eq!(parse_secret(other).err(), Some(SecretError::Shape), "{other}");
        }
    }

    #[test]
    fn debug_output_is_readable() {
        let attester = AttesterKey::from_signing_key(&key(1));
        assert_eq!(format!("{attester:?}"), attester.to_string());
        assert_eq!(format!("{:?}", Signature::from_bytes([7; 64])), "07".repeat(64));
    }

    /// SPEC §10.1: weak keys are rejected, because anyone can create valid signatures for them.
    #[test]
    fn weak_keys_are_refused() {
        // The identity, the point of order 2, and a non-canonical encoding of the identity.
        let mut identity = [0; 32];
        identity[0] = 1;
        let mut order_two = [0xff; 32];
        (order_two[0], order_two[31]) = (0xec, 0x7f);
        let mut non_canonical = [0xff; 32];
        (non_canonical[0], non_canonical[31]) = (0xee, 0x7f);
        for bytes in [identity, order_two, non_canonical, [0; 32]] {
            let weak = AttesterKey::from_bytes(bytes);
            assert_eq!(Verifier::new(weak).err(), Some(SignatureError::Weak(weak)));
            assert_eq!(weak.to_string().parse::<AttesterKey>(), Err(KeyError::Weak));
        }
    }

    /// SPEC §10.1: a signature for one kind of object is invalid for all others.
    #[test]
    fn signature_is_valid_in_one_context() {
        let all = [
            Context::Statement,
            Context::Succession,
            Context::Revocation,
            Context::Head,
            Context::RebuildRequest,
            Context::InToto,
        ];
        let verifier = Verifier::new(AttesterKey::from_signing_key(&key(1))).unwrap();
        for signed in all {
            let signature = Signature::sign(&key(1), signed, b"x");
            for read in all {
                assert_eq!(verifier.verify(read, b"x", &signature).is_ok(), signed == read);
            }
            assert!(all.iter().all(|c| *c == signed || !c.prefix().starts_with(signed.prefix())));
        }
    }

    /// SPEC §10.1: a signature has only one valid form. Lenient libraries also accept `s + L`.
    #[test]
    fn signatures_are_not_malleable() {
        const ORDER: [u8; 32] = [
            0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9,
            0xde, 0x14, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
        ];
        let mut signature = Signature::sign(&key(1), Context::Statement, b"x");
        let mut carry = 0;
        for (byte, order) in signature.0[32..].iter_mut().zip(ORDER) {
            let sum = u16::from(*byte) + u16::from(order) + carry;
            (*byte, carry) = (sum as u8, sum >> 8);
        }
        let verifier = Verifier::new(AttesterKey::from_signing_key(&key(1))).unwrap();
        assert!(verifier.verify(Context::Statement, b"x", &signature).is_err());
    }
}
