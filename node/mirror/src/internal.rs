//! Items that only the other crates of Assize need. Any release may change them.

mod invitation;

pub use self::invitation::{Invitation, InvitationError};

pub mod envelopes {
    pub use crate::{client::envelopes::*, envelopes::*};
}

pub mod hosting {
    pub use crate::hosting::*;
}

pub use crate::excerpt::is_valid_index;

/// Like [`crate::push::archives`]. With `splits`, a large archive becomes several files.
pub fn push_archives(
    to: &crate::Destination,
    store: &store::Store,
    nars: &[protocol::id::NarHash],
    splits: bool,
) -> Result<Vec<u64>, crate::PushError> {
    crate::push::archives_or_parts(to, store, nars, splits)
}
