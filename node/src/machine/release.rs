//! Publishes releases, finds them, and checks files against their sources.

pub(crate) mod by_name;
pub(crate) mod publishing;
pub(crate) mod releases;
pub(crate) mod verifying;
