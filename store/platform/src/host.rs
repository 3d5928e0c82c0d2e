//! Facts about this machine, and its service manager.

use sd_notify::NotifyState;
pub use sd_notify::watchdog_enabled as service_timeout;

pub use crate::system::{boot_id, host_name as name};

#[derive(Debug, Clone, Copy)]
pub enum Service {
    Ready,
    /// Must be reported within each [`service_timeout`].
    Alive,
    Stopping,
}

/// Has no effect without a service manager that asks for it.
pub fn report(state: Service) {
    let _ = sd_notify::notify(&[match state {
        Service::Ready => NotifyState::Ready,
        Service::Alive => NotifyState::Watchdog,
        Service::Stopping => NotifyState::Stopping,
    }]);
}
