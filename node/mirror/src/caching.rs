//! Decides which caches may keep a mirror's file, and for how long (SPEC §25.1).

/// The value of `Cache-Control` for an answer that no cache may keep. Some CDNs heed only `private`
/// and `max-age`.
pub const NEVER: &str = "private, no-store, max-age=0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Audience {
    Public,
    /// The file needs a login.
    Private,
}

/// Returns `true` if the file at a path is named after its content.
pub(crate) fn is_final(path: &str) -> bool {
    path.starts_with("archives/")
}

/// Returns the value of `Cache-Control` for a file. It never has `public`, which would let a cache
/// pass on the answer to a request with a login (RFC 9111 §3.5).
pub fn control(path: &str, audience: Audience) -> &'static str {
    match audience {
        Audience::Private => NEVER,
        Audience::Public if is_final(path) => "max-age=31536000, immutable",
        Audience::Public => "no-cache, max-age=0",
    }
}
