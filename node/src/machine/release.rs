//! Publishes releases, finds them, and checks files against their sources.

pub mod by_name;
pub(crate) mod publishing;
pub(crate) mod releases;
pub mod verifying;
