//! Tunes the connections of a web server.

use tokio::net::TcpStream;

/// Sends small writes at once. On Linux, also keeps little unsent data in the kernel. That saves
/// megabytes for each stalled client, and lets the writer see the progress of a slow one.
///
/// A connection also works without these options, so a failure is ignored.
pub fn send_promptly(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);

    #[cfg(target_os = "linux")]
    {
        const UNSENT_BYTES_MAX: u32 = 128 << 10;
        let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
    }
}
