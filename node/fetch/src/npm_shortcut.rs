//! Avoids starting npm for each package of a long lock file, since a start takes a second.
//!
//! Assize reads npm's settings itself, but may miss a file. It therefore asks only a registry that
//! npm has confirmed, and only until a request fails.

use std::{
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use serde_json::Value;
use url::Url;

use super::{
    http::{self, Job},
    npm, settings,
};

/// Minimum number of packages that a process leaves to npm. Asking for its settings costs a start.
const PACKS_MIN: usize = 3;

struct State {
    requests: usize,
    /// The settings according to npm. They are null if the shortcut is closed.
    settings: Option<Value>,
}

fn state() -> MutexGuard<'static, State> {
    static STATE: Mutex<State> = Mutex::new(State { requests: 0, settings: None });
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the usual address of a tarball and the client for it, or `None` if npm must fetch it.
pub(super) fn find(
    name: &str,
    version: &str,
    scratch: &Path,
    job: &Job,
) -> Option<(http::Client, Url)> {
    let mut state = state();
    state.requests += 1;
    if state.requests <= PACKS_MIN {
        return None;
    }
    let confirmed = state.settings.get_or_insert_with(|| npm::settings(scratch, job));
    let scope = name.split_once('/').map(|(scope, _)| format!("{scope}:registry"));
    let theirs = scope.and_then(|key| confirmed[key].as_str()).or(confirmed["registry"].as_str())?;
    let (client, registry) = settings::npm::registry(name, job.config).ok()?;
    let is_same = theirs.trim_end_matches('/') == registry.as_str().trim_end_matches('/');
    let url = http::parse(&format!("{registry}{name}/-/{}", npm::tarball_name(name, version)));
    (is_same && confirmed["offline"] != true).then_some((client, url.ok()?))
}

pub(super) fn close() {
    state().settings = Some(Value::Null);
}
