//! Reads the store in the background, so that pages load quickly even if the store is large.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use report::exit::CliError;
use tokio::{
    sync::{Notify, watch},
    task, time,
};

/// Maximum time that a page waits for an optional result, or for one of which it has an older
/// version.
const BRIEF_TIMEOUT: Duration = Duration::from_millis(600);

/// Maximum time that a page waits for the first result that it needs.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);

/// Work that takes longer than this is followed by a pause of [`PAUSE_FACTOR`] times its duration.
const PAUSE_THRESHOLD: Duration = Duration::from_millis(200);
const PAUSE_FACTOR: u32 = 20;

/// The latest result, or the error that prevented it. `None` before the first one.
pub(super) type Latest<T> = Option<Arc<Result<T, CliError>>>;

struct State<T> {
    latest: Latest<T>,
    /// The time from which a request is answered within [`BRIEF_TIMEOUT`], as far as is known.
    prompt_from: Option<Instant>,
}

/// Repeats one kind of work on demand.
pub(super) struct Scanner<T> {
    wanted: Arc<Notify>,
    state: watch::Receiver<State<T>>,
}

impl<T: Send + Sync + 'static> Scanner<T> {
    /// Starts a task that lasts until the returned value is dropped. `work` gets a function that
    /// shows a preliminary result, and that returns `false` once nobody needs the result.
    pub(super) fn start(
        pause_max: Duration,
        work: impl Fn(&dyn Fn(T) -> bool) -> Result<T, CliError> + Send + Sync + 'static,
    ) -> Self {
        let wanted = Arc::new(Notify::new());
        let (to, state) = watch::channel(State { latest: None, prompt_from: Some(Instant::now()) });
        let (heard, work) = (wanted.clone(), Arc::new(work));
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = heard.notified() => {}
                    () = to.closed() => return,
                }
                let begun = Instant::now();
                let (work, early) = (work.clone(), to.clone());
                let show = move |value| {
                    early
                        .send(State { latest: Some(Arc::new(Ok(value))), prompt_from: None })
                        .is_ok()
                };
                let Ok(result) = task::spawn_blocking(move || work(&show)).await else { return };
                let took = begun.elapsed();
                let pause = if took > PAUSE_THRESHOLD {
                    pause_max.min(took * PAUSE_FACTOR)
                } else {
                    Duration::ZERO
                };
                let prompt_from = (took < BRIEF_TIMEOUT).then(|| Instant::now() + pause);
                to.send_replace(State { latest: Some(Arc::new(result)), prompt_from });
                tokio::select! {
                    () = time::sleep(pause) => {}
                    () = to.closed() => return,
                }
            }
        });
        Self { wanted, state }
    }

    /// Requests a new result, and waits for it if that is worthwhile. Returns the latest one.
    pub(super) async fn latest(&self, is_needed: bool) -> Latest<T> {
        let mut state = self.state.clone();
        let timeout = match &*state.borrow_and_update() {
            State { latest: None, .. } if is_needed => FIRST_TIMEOUT,
            State { prompt_from: Some(from), .. } if *from <= Instant::now() => BRIEF_TIMEOUT,
            State { .. } => Duration::ZERO,
        };
        self.wanted.notify_one();
        let _ = time::timeout(timeout, state.changed()).await;
        state.borrow().latest.clone()
    }
}
