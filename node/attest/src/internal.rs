//! Items that only the other crates of Assize need. Any release may change them.

pub mod audience;
pub mod ties;

pub mod news {
    pub use crate::news::*;
}
