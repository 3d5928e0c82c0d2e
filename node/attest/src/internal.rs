//! Items that only the other crates of Assize need. Any release may change them.

pub mod audience;
pub mod envelope;
pub mod predicates;
pub mod public_key;
pub mod ties;

pub mod news {
    pub use crate::news::*;
}
