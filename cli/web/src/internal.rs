//! Items that only the other crates of Assize need. Any release may change them.

pub mod group_page {
    pub use crate::group_page::*;
}

/// Serves a dashboard without a node, until no request has come for an hour or `is_wanted` is `false`.
pub async fn serve_alone(
    dashboard: crate::dashboard::Dashboard,
    machine: node::Machine,
    is_wanted: impl Fn() -> bool,
) -> std::io::Result<()> {
    dashboard.serve_alone(machine, is_wanted).await
}
