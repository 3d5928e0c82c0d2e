//! Items that only the other crates of Assize need. Any release may change them.

mod handle;
pub mod tickets;

pub use self::handle::Handle;
use crate::driver::Driver;
pub use crate::{
    addresses::is_public,
    query::{Company, Shortage, Unavailable},
};

/// Maximum time for which a member's node delays its end until a peer has its last votes.
pub const FAREWELL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(4);

/// Sets the rate that all connections share which a node relays.
pub fn limit_relay(driver: &Driver, bytes_per_second: u64) {
    driver.relay_rate.set(bytes_per_second);
}
