//! Items that only the other crates of Assize need. Any release may change them.

pub mod commands {
    pub use crate::profile::commands::*;
}

pub mod notices {
    pub use crate::{
        unit::{Limit, PROCESSES_MAX},
        view::notices::Notice,
    };
}

pub mod projects {
    pub use crate::profile::projects::*;
}
