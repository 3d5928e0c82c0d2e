//! The tokens of the archive format (SPEC §8.1). A token is an 8-byte little-endian length,
//! followed by the data, zero-padded to a multiple of 8 bytes.

/// The first token of an archive.
pub(super) const MAGIC: &[u8] = b"nix-archive-1";

/// Returns the number of padding bytes after `len` bytes.
pub(super) const fn padding(len: u64) -> u64 {
    (8 - len % 8) % 8
}

/// Appends a token to a buffer.
pub(super) fn put(to: &mut Vec<u8>, token: &[u8]) {
    to.extend_from_slice(&(token.len() as u64).to_le_bytes());
    to.extend_from_slice(token);
    to.extend_from_slice(&[0; 8][..padding(token.len() as u64) as usize]);
}
