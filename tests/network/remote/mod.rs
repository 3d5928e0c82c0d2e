//! Builds on other machines: real clusters, and nodes that build for each other.

mod executors;
mod faults;
mod peers;
mod site;
mod trust;
