//! Measures the resources that processes use. `None` means that the system does not tell.

pub use crate::family::system::{anonymous_memory, available_memory, cpu_time};
