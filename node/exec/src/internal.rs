//! Items that only the other crates of Assize need. Any release may change them.

pub mod probe {
    pub use crate::probe::*;
}
