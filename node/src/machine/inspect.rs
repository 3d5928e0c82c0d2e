//! Describes packages and their contents, without installing any.

pub(crate) mod advisories;
pub(crate) mod bills;
pub(crate) mod catalogue;
pub(crate) mod failed_inputs;
pub(crate) mod outdated;
