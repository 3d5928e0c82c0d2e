//! The module `web/page.wasm`, which verifies, builds and runs packages in a browser.
//!
//! ```text
//! page    app.js ─── requests ──▶ site ◀── feeds        (protocol, trust)
//! worker  worker.js ─ requests ──▶ runner ─▶ engine ◀── calls ── guest    (sandbox)
//! ```
//!
//! The scripts download and display. All checks and decisions are made here.

pub mod archives;
#[cfg(target_arch = "wasm32")]
mod engine;
#[cfg(target_arch = "wasm32")]
#[allow(unsafe_code, reason = "names its symbols")]
mod exports;
pub mod feeds;
#[cfg(target_arch = "wasm32")]
#[allow(unsafe_code, reason = "exchanges bytes with JavaScript")]
mod host;
#[cfg(target_arch = "wasm32")]
mod requests;
#[cfg(target_arch = "wasm32")]
mod runner;
pub mod site;

/// An error for the visitor.
pub type Error = Box<dyn std::error::Error>;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Returns an error with its causes, on one line.
pub fn describe(error: &dyn std::error::Error) -> String {
    error
        .source()
        .map_or_else(|| error.to_string(), |cause| format!("{error}: {}", describe(cause)))
}
