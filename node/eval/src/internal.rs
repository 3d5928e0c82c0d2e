//! Items that only the other crates of Assize need. Any release may change them.

pub mod checkout {
    pub use crate::checkout::*;
}

pub mod notes {
    pub use crate::notes::*;
}

pub mod probe {
    pub use crate::probe::*;
}

pub mod warning {
    pub use crate::warning::*;
}
