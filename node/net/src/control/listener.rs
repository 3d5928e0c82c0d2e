//! Lets a web server accept the connections of the control socket.

use std::{io, time::Duration};

use platform::ipc::{AsyncListener, AsyncStream};

/// The pause after a failure, such as a lack of descriptors.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Local(pub(super) AsyncListener);

impl axum::serve::Listener for Local {
    type Io = AsyncStream;
    type Addr = ();

    async fn accept(&mut self) -> (AsyncStream, ()) {
        loop {
            match self.0.accept().await {
                Ok((stream, _)) => return (stream, ()),
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            }
        }
    }

    fn local_addr(&self) -> io::Result<()> {
        Ok(())
    }
}
