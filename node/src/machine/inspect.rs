//! Describes packages and their contents, without installing any.

pub(crate) mod advisories;
pub(crate) mod bills;
pub(crate) mod catalogue;
mod divergence;
pub(crate) mod exports;
pub(crate) mod failed_inputs;
pub(crate) mod namesakes;
pub(crate) mod outdated;
mod recipe_text;
pub(crate) mod shipped_files;
pub(crate) mod subjects;
