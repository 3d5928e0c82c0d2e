//! Tests with real compilers and packages.

mod components;
mod graft;
mod manuals;
mod packaging;
mod port;
mod rust;
mod set;
