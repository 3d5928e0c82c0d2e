//! Items that only the other crates of Assize need. Any release may change them.

pub mod bill {
    pub use crate::bill::*;
}

pub mod cyclonedx {
    pub use crate::cyclonedx::*;
}

pub mod dependencies {
    pub use crate::dependencies::*;
}

pub mod document {
    pub use crate::document::*;
}

pub mod graph {
    pub use crate::graph::foreign_registry;
}

pub mod osv {
    pub use crate::osv::*;
}

pub mod spdx {
    pub use crate::spdx::*;
}
