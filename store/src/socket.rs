//! Unix sockets that only one user can access. Socket paths can be of any length.

use std::{
    fs::{self, File, Permissions},
    io::{self, ErrorKind},
    os::{
        fd::AsRawFd as _,
        unix::{
            fs::{DirBuilderExt as _, PermissionsExt as _},
            net::{UnixListener, UnixStream},
        },
    },
    path::{Path, PathBuf},
};

use crate::disk::{DiskError, IoContext as _};

/// Maximum length of a socket's path, in bytes, including the terminating NUL. This is the limit on
/// macOS. Linux allows a few more bytes.
const SOCKET_PATH_BYTES_MAX: usize = 104;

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
pub fn listen(path: &Path) -> Result<(UnixListener, SocketName), DiskError> {
    // The name is constant, so that killed processes leave at most one such directory.
    let private = path.with_extension("new");
    let _ = fs::remove_dir_all(&private);
    fs::DirBuilder::new().mode(0o700).create(&private).context("create", &private)?;
    let bound = private.join("socket");
    let listener = bind(&bound).context("create the socket", &bound)?;
    fs::set_permissions(&bound, Permissions::from_mode(0o600)).context("protect", &bound)?;
    fs::rename(&bound, path).context("rename to", path)?;
    let _ = fs::remove_dir(&private);
    Ok((listener, SocketName(path.to_owned())))
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    let (path, _dir) = short_path(path)?;
    let listener = UnixListener::bind(path)?;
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
pub fn connect(path: &Path) -> io::Result<UnixStream> {
    let (path, _dir) = short_path(path)?;
    UnixStream::connect(path)
}

/// Returns a path to the socket that is short enough for `bind` and `connect`. If the original path
/// is too long, the result goes through a file descriptor for the parent directory. The returned
/// directory must stay open while the path is in use.
fn short_path(socket: &Path) -> io::Result<(PathBuf, Option<File>)> {
    if socket.as_os_str().len() < SOCKET_PATH_BYTES_MAX {
        return Ok((socket.to_owned(), None));
    }
    let (Some(parent), Some(name)) = (socket.parent(), socket.file_name()) else {
        return Err(ErrorKind::InvalidFilename.into());
    };
    let dir = File::open(parent)?;
    let path = PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd())).join(name);
    Ok((path, Some(dir)))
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
                connect(&path).unwrap();
                listener.accept().unwrap();
                drop(name);
                assert!(connect(&path).is_err() && !path.exists());
            }
            assert_eq!(
                fs::read_dir(path.parent().unwrap())
                    .unwrap()
                    .filter(|e| e.as_ref().unwrap().path().is_file())
                    .count(),
                0
            );
        }
    }
}
