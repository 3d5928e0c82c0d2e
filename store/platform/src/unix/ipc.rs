//! Unix sockets that only one user can access. Socket paths can be of any length.

use std::{
    fs::{self, File, Permissions},
    io::{self, ErrorKind},
    os::{
        fd::AsRawFd as _,
        unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    },
    path::{Path, PathBuf},
    time::Duration,
};

pub use std::os::unix::net::{UnixListener as Listener, UnixStream as Stream};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
};

pub use tokio::net::{UnixListener as AsyncListener, UnixStream as AsyncStream};

/// Maximum length of a socket's path, in bytes, including the terminating NUL. This is the limit on
/// macOS. Linux allows a few more bytes.
const SOCKET_PATH_BYTES_MAX: usize = 104;

/// The directory in which Linux shows open files.
const DESCRIPTORS: &str = "/proc/self/fd";

/// The name of a listening socket. The name is removed when this value is dropped.
#[derive(Debug)]
pub struct SocketName(PathBuf);

impl Drop for SocketName {
    fn drop(&mut self) {
        // Ignore errors. If the socket file remains, attempts to connect to it simply fail.
        let _ = fs::remove_file(&self.0);
    }
}

/// Creates a socket at `path` and listens on it. Other users can never connect to it. Any existing
/// socket is replaced, so the caller must own the store. The listener is non-blocking.
pub fn listen(path: &Path) -> io::Result<(Listener, SocketName)> {
    // The name is constant, so that killed processes leave at most one such directory.
    let private = path.with_extension("new");
    let _ = fs::remove_dir_all(&private);
    fs::DirBuilder::new().mode(0o700).create(&private)?;
    let bound = private.join("socket");
    let listener = bind(&bound)?;
    fs::set_permissions(&bound, Permissions::from_mode(0o600))?;
    fs::rename(&bound, path)?;
    let _ = fs::remove_dir(&private);
    Ok((listener, SocketName(path.to_owned())))
}

fn bind(path: &Path) -> io::Result<Listener> {
    let listener = with_short_path(path, DESCRIPTORS, Listener::bind)?;
    // A client may disconnect before it is accepted. A blocking listener would then wait for the
    // next client.
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Connects to the socket at `path`.
///
/// # Errors
///
/// Returns an error if no process is listening at `path`, or if the connection fails.
pub fn connect(path: &Path) -> io::Result<Stream> {
    with_short_path(path, DESCRIPTORS, Stream::connect)
}

/// Calls `action` with a path to the socket that is short enough for `bind` and `connect`.
fn with_short_path<T>(
    socket: &Path,
    descriptors: &str,
    action: fn(PathBuf) -> io::Result<T>,
) -> io::Result<T> {
    if socket.as_os_str().len() < SOCKET_PATH_BYTES_MAX {
        return action(socket.into());
    }
    let (parent, name) =
        socket.parent().zip(socket.file_name()).ok_or(ErrorKind::InvalidFilename)?;
    let open = File::open(parent)?;
    let shown = Path::new(descriptors).join(open.as_raw_fd().to_string());
    if shown.is_dir() {
        return action(shown.join(name));
    }
    let private = crate::unix::files::temporary_in_memory("")?;
    crate::unix::files::symlink(std::path::absolute(parent)?, private.path().join("d"))?;
    action(private.path().join("d").join(name))
}

/// Waits for a connection. Returns `None` once the other end of `stop` is closed.
pub fn accept_until(listener: &Listener, stop: &Stream) -> io::Result<Option<Stream>> {
    let mut ready = [PollFd::new(listener, PollFlags::IN), PollFd::new(stop, PollFlags::IN)];
    poll(&mut ready, None)?;
    if !ready[1].revents().is_empty() {
        return Ok(None);
    }
    let (stream, _) = listener.accept()?;
    // On macOS, a connection inherits this from its listener.
    stream.set_nonblocking(false).map(|()| Some(stream))
}

/// Returns `true` if the other process runs as the same user, or as root, which has full access
/// anyway.
pub fn is_ours(stream: &Stream) -> bool {
    super::system::peer_user(stream)
        .is_some_and(|user| [0, rustix::process::geteuid().as_raw()].contains(&user))
}

/// Waits until data arrives or the connection is closed. Returns `false` if neither happens within
/// `timeout`.
pub fn is_readable(stream: &Stream, timeout: Duration) -> bool {
    let timeout = Timespec::try_from(timeout).ok();
    let ready = poll(&mut [PollFd::new(stream, PollFlags::IN)], timeout.as_ref());
    !matches!(ready, Ok(0) | Err(Errno::INTR))
}

pub fn pair() -> io::Result<(Stream, Stream)> {
    Stream::pair()
}

/// Ends a connection, and wakes the threads that read from it.
pub fn close(stream: &Stream) {
    let _ = stream.shutdown(std::net::Shutdown::Both);
}

/// Connects to the user's ssh-agent.
pub fn agent(timeout: Duration) -> io::Result<impl io::Read + io::Write> {
    let socket = std::env::var_os("SSH_AUTH_SOCK").filter(|path| !path.is_empty());
    let socket = socket.ok_or_else(|| io::Error::other("`SSH_AUTH_SOCK` is not set"))?;
    let stream = Stream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_is_private_at_any_path_length() {
        let home = tempfile::tempdir().unwrap();
        for path in [home.path().join("s"), home.path().join("d".repeat(200)).join("s")] {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            assert!(connect(&path).is_err());
            for _ in 0..2 {
                let (listener, name) = listen(&path).unwrap();
                assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
                let (wake, stop) = Stream::pair().unwrap();
                for descriptors in [DESCRIPTORS, "/absent"] {
                    let _client = with_short_path(&path, descriptors, Stream::connect).unwrap();
                    assert!(is_ours(&accept_until(&listener, &stop).unwrap().unwrap()));
                }
                drop(wake);
                assert!(accept_until(&listener, &stop).unwrap().is_none());
                drop(name);
                assert!(connect(&path).is_err() && !path.exists());
            }
            let mut left = fs::read_dir(path.parent().unwrap()).unwrap();
            assert!(!left.any(|entry| entry.unwrap().path().is_file()));
        }
    }
}
