//! Drafts and signs the versions of a group.

mod catalogue;
pub mod drafting;
mod keys;
mod rotation;
