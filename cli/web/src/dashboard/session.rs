//! Opens the store for a dashboard without a node. An open store keeps garbage from being
//! collected, so it is closed while nobody looks.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use node::machine::Call;
use report::exit::{CliError, Code};
use tokio::{sync::Mutex, task, time};

use super::Monitor;

/// Time without a request after which the store is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Time without a request after which the dashboard ends.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Interval at which those times are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Session {
    call: Call,
    state: Mutex<State>,
}

struct State {
    monitor: Option<Arc<Monitor>>,
    used: Instant,
}

impl Session {
    pub(super) fn new(call: Call, monitor: Option<Arc<Monitor>>) -> Self {
        Self { call, state: Mutex::new(State { monitor, used: Instant::now() }) }
    }

    pub(super) async fn monitor(&self) -> Result<Arc<Monitor>, CliError> {
        let mut state = self.state.lock().await;
        state.used = Instant::now();
        if let Some(monitor) = &state.monitor {
            return Ok(monitor.clone());
        }
        let call = self.call.clone();
        let opened =
            task::spawn_blocking(move || call.machine.store().map_err(CliError::from)).await;
        let store = opened.map_err(|error| CliError::from_error(Code::Failed, &error))??;
        Ok(state.monitor.insert(Monitor::with_call(self.call.clone(), store)).clone())
    }

    /// Closes the store whenever the pages are idle. Returns when they are no longer wanted.
    pub(super) async fn attend(&self, is_wanted: impl Fn() -> bool) {
        while is_wanted() {
            time::sleep(CHECK_INTERVAL).await;
            let mut state = self.state.lock().await;
            match state.used.elapsed() {
                idle if idle > IDLE_TIMEOUT => return,
                idle if idle > CLOSE_TIMEOUT => state.monitor = None,
                _ => {}
            }
        }
    }
}
