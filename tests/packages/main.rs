//! Tests with real compilers and packages.

mod components;
mod graft;
mod hasten;
mod manuals;
mod mistakes;
mod packaging;
mod port;
mod rust;
mod set;
