//! Sockets that only one user can access.

use std::path::Path;

use platform::ipc;
#[doc(inline)]
pub use platform::ipc::{SocketName, connect};

use crate::disk::{DiskError, IoContext as _};

/// Calls [`ipc::listen`]. The caller must own the store.
pub fn listen(path: &Path) -> Result<(ipc::Listener, SocketName), DiskError> {
    ipc::listen(path).context("create the socket", path)
}
