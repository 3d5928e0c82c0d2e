//! Serves the dashboard, and writes and serves the files of `assize site`.
#![forbid(unsafe_code)]

pub mod dashboard;
#[doc(hidden)]
pub mod group_page;
mod listener;
pub mod site;
