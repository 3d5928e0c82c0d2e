//! Items that only the other crates of Assize need. Any release may change them.

pub mod capitals;
pub mod secret;
pub mod swarm;

pub mod intoto {
    pub use crate::intoto::parts::*;
}

pub mod spelling {
    pub use crate::spelling::*;
}
