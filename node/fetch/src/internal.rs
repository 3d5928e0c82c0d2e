//! Items that only the other crates of Assize need. Any release may change them.

pub mod debian_version {
    pub use crate::debian_version::*;
}

pub mod git {
    pub use crate::git::*;
}

pub mod logins {
    pub use crate::logins::*;
}

pub mod origin {
    pub use crate::origin::*;
}

pub mod probe {
    pub use crate::probe::*;
}

pub mod project {
    pub use crate::project::*;
}

pub mod public_url {
    pub use crate::public_url::*;
}

pub mod release {
    pub use crate::release::*;
}

pub mod service {
    pub use crate::service::*;
}

pub use crate::{cargo::keep_default_toolchain, debian::reads_security_archive};
