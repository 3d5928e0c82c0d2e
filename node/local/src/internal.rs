//! Items that only the other crates of Assize need. Any release may change them.

pub mod records {
    pub use crate::records::*;
}

pub mod staging {
    pub use crate::staging::*;
}

pub use crate::ignored::git::tagged_version;
