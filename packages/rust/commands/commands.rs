//! The standard library with a `Command` that starts children through the system layer.

pub use std::*;

pub mod process;
