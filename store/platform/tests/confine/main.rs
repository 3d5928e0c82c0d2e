//! A system either passes the tests of its process sandbox, or says that it has none.

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
use linux::main;

#[cfg(not(target_os = "linux"))]
fn main() {
    assert!(platform::confine::check().is_err());
}
