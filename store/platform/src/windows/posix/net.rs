//! Connections to a listener.

use std::{
    io::{IoSlice, IoSliceMut, Read as _, Write as _},
    net::TcpStream,
};

pub use std::net::Shutdown;

use super::{
    fs::{OFlags, fcntl_setfl},
    io::{Errno, Object, OwnedFd, Result, scatter},
};

fn connection(fd: &OwnedFd) -> Result<&TcpStream> {
    if let Object::Connection(stream) = fd.object() { Ok(stream) } else { Err(Errno::NOTCONN) }
}

pub fn accept(listener: &OwnedFd, is_nonblocking: bool) -> Result<OwnedFd> {
    let Object::Listener(listener) = listener.object() else { return Err(Errno::INVAL) };
    let (stream, _) = listener.accept()?;
    let _ = stream.set_nodelay(true);
    let fd = OwnedFd::new(Object::Connection(stream), OFlags::RDWR);
    fcntl_setfl(&fd, if is_nonblocking { OFlags::NONBLOCK } else { OFlags::empty() }).map(|()| fd)
}

pub fn receive(
    fd: &OwnedFd,
    buffers: &mut [IoSliceMut<'_>],
    peeks: bool,
    fills: bool,
) -> Result<usize> {
    let mut stream = connection(fd)?;
    scatter(buffers, |to| {
        if peeks {
            return stream.peek(to);
        }
        let mut done = stream.read(to)?;
        while fills
            && done < to.len()
            && let Ok(more @ 1..) = stream.read(&mut to[done..])
        {
            done += more;
        }
        Ok(done)
    })
}

pub fn send(fd: &OwnedFd, from: &[IoSlice<'_>]) -> Result<usize> {
    Ok(connection(fd)?.write_vectored(from)?)
}

pub fn shutdown(fd: &OwnedFd, how: Shutdown) -> Result<()> {
    Ok(connection(fd)?.shutdown(how)?)
}
