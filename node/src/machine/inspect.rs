//! Describes packages and their contents, without installing any.

pub mod advisories;
pub mod bills;
pub mod catalogue;
mod divergence;
pub mod exports;
pub mod failed_inputs;
pub mod namesakes;
pub(crate) mod outdated;
mod recipe_text;
pub mod shipped_files;
pub mod subjects;
