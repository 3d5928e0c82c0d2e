//! The forms of a public key that other tools read (SPEC §12.3).

use data_encoding::{BASE64, BASE64_NOPAD};
use protocol::key::AttesterKey;
use sha2::{Digest as _, Sha256};

/// The DER encoding of a `SubjectPublicKeyInfo` for Ed25519 (RFC 8410), up to the key's bytes.
const DER_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];

/// The encoding of an Ed25519 key in SSH (RFC 8709), up to the key's bytes.
const SSH_PREFIX: &[u8] = b"\0\0\0\x0bssh-ed25519\0\0\0\x20";

/// Returns the three lines of a PEM file, without the last newline.
pub fn pem(key: &AttesterKey) -> String {
    let der = [&DER_PREFIX[..], key.as_bytes()].concat();
    format!("-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----", BASE64.encode(&der))
}

/// Returns `SHA256:…`, as `ssh-keygen -l` prints it.
pub fn fingerprint(key: &AttesterKey) -> String {
    let hash = Sha256::digest([SSH_PREFIX, key.as_bytes()].concat());
    format!("SHA256:{}", BASE64_NOPAD.encode(&hash))
}
