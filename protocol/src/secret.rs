//! The secret by which the nodes of a private group recognise each other (SPEC §24.4).

use std::fmt;

use crate::{
    encode,
    id::{BASE32, NarHash},
};

/// The right to read a private group. It gives no vote.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Secret(pub [u8; 32]);

/// Shows one node that another knows a secret. No other pair of nodes can use it.
#[derive(Debug, Clone, Copy, Eq)]
pub struct Pass([u8; 32]);

impl Secret {
    /// Derives a secret from something that all readers of a group know.
    pub fn derive(material: &[u8]) -> Self {
        Self(blake3::derive_key("assize 2027-01 group secret", material))
    }

    /// Parses the result of [`Secret::to_text`].
    pub fn from_text(text: &str) -> Option<Self> {
        BASE32.decode(text.as_bytes()).ok()?.try_into().ok().map(Self)
    }

    /// Returns the secret in base32.
    pub fn to_text(&self) -> String {
        BASE32.encode(&self.0)
    }

    /// Returns the pass that the node with the key `sender` shows to `receiver`.
    pub fn pass(&self, sender: &[u8; 32], receiver: &[u8; 32]) -> Pass {
        Pass(blake3::derive_key("assize 2027-01 pass", [self.0, *sender, *receiver].as_flattened()))
    }

    /// Returns the token with which a reader logs in to the web server of a node. It reveals no secret.
    #[doc(hidden)]
    pub fn login(&self) -> String {
        BASE32.encode(&blake3::derive_key("assize 2027-01 login", &self.0))
    }

    /// Returns the key that stands for an archive in the hash table.
    pub fn table_key(&self, nar: &NarHash) -> [u8; 32] {
        blake3::derive_key("assize 2027-01 table key", [self.0, *nar.as_bytes()].as_flattened())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl PartialEq for Pass {
    /// Compares in constant time.
    fn eq(&self, other: &Self) -> bool {
        blake3::Hash::from(self.0) == other.0
    }
}

encode::bytes!(Pass, "a pass has 32 bytes");
