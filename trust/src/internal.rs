//! Items that only the other crates of Assize need. Any release may change them.

pub mod turns;

use protocol::internal::secret::Secret;

pub use crate::group::terms::refused_character;
use crate::group::{Document, GroupError, Terms};

/// Creates a version without signatures, in the oldest format that can express it.
pub fn draft(terms: &Terms, secret: Option<Secret>) -> Result<Document, GroupError> {
    Document::draft(terms, secret)
}

/// Returns the secret of a group that its admins have made private.
pub fn secret(document: &Document) -> Option<Secret> {
    document.secret
}

/// Returns a secret that only the readers of this version's file know. The body would not do,
/// because its hash is public and its fields can be guessed.
pub fn secret_from_signature(document: &Document) -> Option<Secret> {
    let signature =
        document.terms().admins.iter().find_map(|admin| document.signatures.get(admin))?;
    Some(Secret::derive(signature.to_text().as_bytes()))
}

pub mod words {
    pub use crate::policy::words::*;
}
