//! The client of a group.
#![forbid(unsafe_code)]

pub mod supplier;
