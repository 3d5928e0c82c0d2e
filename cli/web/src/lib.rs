//! Serves the dashboard, and writes and serves the files of `assize site`.
#![forbid(unsafe_code)]

/// Returns the common style sheet, followed by that of one kind of page.
macro_rules! themed {
    ($own:literal) => {
        concat!(
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../page/web/theme.css")),
            include_str!($own)
        )
    };
}

pub mod dashboard;
#[doc(hidden)]
pub mod group_page;
mod listener;
pub mod site;
