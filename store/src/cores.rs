//! Work on all cores, with threads that end afterwards.

/// Runs `work` in a pool of its own. An installed program can fork, and its child would wait
/// forever for the threads of rayon's global pool. Returns `None` if no thread can start.
pub fn on_all<T: Send>(work: impl FnOnce() -> T + Send) -> Option<T> {
    rayon::ThreadPoolBuilder::new()
        .build_scoped(|thread| thread.run(), |pool| pool.install(work))
        .ok()
}
