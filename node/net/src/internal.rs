//! Items that only the other crates of Assize need. Any release may change them.

mod handle;
pub mod tickets;

pub use self::handle::Handle;
use crate::driver::Driver;
pub use crate::{
    addresses::is_public,
    query::{Company, Shortage, Unavailable},
};

pub const FAREWELL_TIMEOUT: std::time::Duration = crate::driver::FAREWELL_TIMEOUT;

/// Sets the rate that all connections share which a node relays.
pub fn limit_relay(driver: &Driver, bytes_per_second: u64) {
    driver.relay_rate.set(bytes_per_second);
}
