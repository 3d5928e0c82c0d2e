//! The user's directories, and the service manager.

use std::io;

use etcetera::BaseStrategy as _;
use sd_notify::NotifyState;
pub use sd_notify::watchdog_enabled as service_timeout;

use crate::types::{Directories, Service};

pub fn directories() -> io::Result<Directories> {
    let base = etcetera::choose_base_strategy().map_err(io::Error::other)?;
    let [store, cache, config] = [base.data_dir(), base.cache_dir(), base.config_dir()]
        .map(|directory| directory.join("assize"));
    Ok(Directories { store, cache, config })
}

/// Has no effect without a service manager that asks for it.
pub fn report(state: Service) {
    let _ = sd_notify::notify(&[match state {
        Service::Ready => NotifyState::Ready,
        Service::Alive => NotifyState::Watchdog,
        Service::Stopping => NotifyState::Stopping,
    }]);
}
