//! Descriptors, reading and writing.

use std::{
    fs::File,
    io::{self, IoSlice, IoSliceMut, IsTerminal as _, Read as _, Seek as _, Write as _},
    net::{TcpListener, TcpStream},
    os::windows::{
        fs::FileExt as _,
        io::{AsHandle as _, AsRawHandle as _, AsRawSocket as _},
    },
    ptr::null_mut,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use windows_sys::Win32::{
    Networking::WinSock::{FIONREAD, ioctlsocket},
    Storage::FileSystem::{FILE_TYPE_DISK, FILE_TYPE_PIPE, GetFileType},
    System::Pipes::PeekNamedPipe,
};

pub use super::errno::{Errno, Result};
use super::types::OFlags;
use crate::windows::files::Positioned as _;

/// The offset at which a write appends atomically.
const AT_END: u64 = u64::MAX;

/// Maximum number of bytes in a call with several buffers. The program asks again for the rest.
const JOINED_BYTES_MAX: usize = 16 << 20;

#[derive(Debug)]
pub(super) enum Object {
    Disk(File),
    Pipe(File),
    Device(File),
    Listener(TcpListener),
    Connection(TcpStream),
}

/// A locked range of bytes.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) range: std::ops::Range<u64>,
    pub(super) is_exclusive: bool,
}

/// The record locks on one file. They belong to the process, and not to a descriptor.
#[derive(Debug)]
pub(super) struct Records {
    pub(super) file: File,
    pub(super) held: Mutex<Vec<Held>>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) flags: OFlags,
    pub(super) records: Option<Arc<Records>>,
}

/// An open object, which all duplicates of a descriptor share.
#[derive(Debug)]
struct Description {
    object: Object,
    state: Mutex<State>,
}

#[derive(Debug)]
pub struct OwnedFd(Arc<Description>);

impl OwnedFd {
    pub(super) fn new(object: Object, flags: OFlags) -> Self {
        Self(Arc::new(Description { object, state: State { flags, records: None }.into() }))
    }

    pub(super) fn from_file(file: File, flags: OFlags) -> Self {
        // SAFETY: The file is open.
        let object = match unsafe { GetFileType(file.as_raw_handle()) } {
            FILE_TYPE_DISK => Object::Disk,
            FILE_TYPE_PIPE => Object::Pipe,
            _ => Object::Device,
        };
        Self::new(object(file), flags)
    }

    pub(super) fn object(&self) -> &Object {
        &self.0.object
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn file(&self) -> Result<&File> {
        match self.object() {
            Object::Disk(file) | Object::Pipe(file) | Object::Device(file) => Ok(file),
            _ => Err(Errno::INVAL),
        }
    }

    /// Windows would pretend to seek in a pipe.
    pub(super) fn disk(&self) -> Result<&File> {
        if let Object::Disk(file) = self.object() { Ok(file) } else { Err(Errno::SPIPE) }
    }
}

impl From<TcpListener> for OwnedFd {
    fn from(listener: TcpListener) -> Self {
        Self::new(Object::Listener(listener), OFlags::RDWR)
    }
}

pub fn standard(number: u32) -> Result<OwnedFd> {
    let handle = [io::stdin().as_handle(), io::stdout().as_handle(), io::stderr().as_handle()]
        [number as usize]
        .try_clone_to_owned()?;
    Ok(OwnedFd::from_file(handle.into(), if number == 0 { OFlags::RDONLY } else { OFlags::WRONLY }))
}

pub fn is_terminal(fd: &OwnedFd) -> bool {
    matches!(fd.object(), Object::Device(device) if device.is_terminal())
}

pub fn into_file(fd: OwnedFd) -> Result<File> {
    Ok(fd.file()?.try_clone()?)
}

pub fn fcntl_dupfd_cloexec(fd: &OwnedFd, _: i32) -> Result<OwnedFd> {
    Ok(OwnedFd(fd.0.clone()))
}

pub fn retry_on_intr<T>(mut action: impl FnMut() -> Result<T>) -> Result<T> {
    action()
}

/// Fills several buffers with one call.
pub(super) fn scatter(
    buffers: &mut [IoSliceMut<'_>],
    read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
) -> Result<usize> {
    if let [only] = buffers {
        return Ok(read(only)?);
    }
    let mut bytes =
        vec![0; buffers.iter().map(|buffer| buffer.len()).sum::<usize>().min(JOINED_BYTES_MAX)];
    let len = read(&mut bytes)?;
    Ok((&bytes[..len]).read_vectored(buffers)?)
}

/// Writes several buffers with one call.
fn gather(
    buffers: &[IoSlice<'_>],
    write: impl FnOnce(&[u8]) -> io::Result<usize>,
) -> Result<usize> {
    if let [only] = buffers {
        return Ok(write(only)?);
    }
    let mut bytes =
        vec![0; buffers.iter().map(|buffer| buffer.len()).sum::<usize>().min(JOINED_BYTES_MAX)];
    let len = (&mut bytes[..]).write_vectored(buffers)?;
    Ok(write(&bytes[..len])?)
}

/// The standard streams convert between UTF-8 and the console, here and in [`writev`].
pub fn readv(fd: &OwnedFd, buffers: &mut [IoSliceMut<'_>]) -> Result<usize> {
    let mut file = fd.file()?;
    if fd.state().flags.contains(OFlags::DIRECTORY) {
        return Err(Errno::ISDIR);
    }
    scatter(buffers, |to| if is_terminal(fd) { io::stdin().read(to) } else { file.read(to) })
}

pub fn writev(fd: &OwnedFd, buffers: &[IoSlice<'_>]) -> Result<usize> {
    let mut file = fd.file()?;
    gather(buffers, |bytes| match fd.object() {
        Object::Disk(_) if fd.state().flags.contains(OFlags::APPEND) => {
            file.seek_write(bytes, AT_END)
        }
        _ if is_terminal(fd) && io::stderr().is_terminal() => {
            io::stderr().write(bytes).or_else(|_| file.write(&bytes[..bytes.len().min(1)]))
        }
        _ => file.write(bytes),
    })
}

pub fn preadv(fd: &OwnedFd, buffers: &mut [IoSliceMut<'_>], at: u64) -> Result<usize> {
    let file = fd.disk()?;
    scatter(buffers, |to| file.read_at(to, at))
}

pub fn pwritev(fd: &OwnedFd, buffers: &[IoSlice<'_>], at: u64) -> Result<usize> {
    let file = fd.disk()?;
    gather(buffers, |bytes| file.write_at(bytes, at))
}

/// Returns the number of waiting bytes, or `None` at the end.
pub(super) fn peek(pipe: &File) -> Option<u32> {
    let mut count = 0;
    // SAFETY: The pipe is open, and the other results are optional.
    (unsafe {
        PeekNamedPipe(pipe.as_raw_handle(), null_mut(), 0, null_mut(), &mut count, null_mut())
    } != 0)
        .then_some(count)
}

pub fn ioctl_fionread(fd: &OwnedFd) -> Result<u64> {
    let mut count = 0;
    match fd.object() {
        Object::Disk(file) => {
            Ok(file.metadata()?.len().saturating_sub(fd.disk()?.stream_position()?))
        }
        Object::Pipe(pipe) => Ok(peek(pipe).unwrap_or(0).into()),
        // SAFETY: The socket is open, and this request writes one number.
        Object::Connection(stream)
            if unsafe { ioctlsocket(stream.as_raw_socket() as _, FIONREAD, &mut count) } == 0 =>
        {
            Ok(count.into())
        }
        _ => Err(Errno::INVAL),
    }
}
