//! Items that only the other crates of Assize need. Any release may change them.

pub mod modules {
    pub use crate::modules::*;
}

pub mod project {
    pub use crate::project::*;
}
