//! Items that only the other crates of Assize need. Any release may change them.

mod invitation;

pub use self::invitation::{Invitation, InvitationError};
