//! The preview 1 functions that take a descriptor. They replace those in wasmtime-wasi.
//!
//! If the descriptor is a socket or a stream, the function handles the call itself. Otherwise, it
//! calls wasmtime-wasi with the translated descriptor number.

use std::{convert::identity as at_once, path::PathBuf};

use rustix::fs::{Mode, OFlags, fsync, open};
use wasmtime::{AsContextMut as _, Caller, Extern, Linker};
use wasmtime_wasi::{
    I32Exit,
    p1::{wasi_snapshot_preview1 as theirs, wasi_snapshot_preview1::WasiSnapshotPreview1 as _},
    runtime::in_tokio,
};
use wiggle::GuestMemory;

use super::{
    Descriptor, Errno, Guest, MODULE, Stream, locks,
    memory::{CallError, Mem},
    poll,
};
use crate::{CLOSED_PIPE, view::PATH_BYTES_MAX};

/// Returns the program's memory and state. Each host function calls this first.
pub(super) fn enter<'c>(
    caller: &'c mut Caller<'_, Guest>,
) -> wasmtime::Result<(&'c mut [u8], &'c mut Guest)> {
    let fuel = caller.as_context_mut().hostcall_fuel();
    let Some(Extern::Memory(memory)) = caller.get_export("memory") else {
        wasmtime::bail!("the program exports no memory");
    };
    let (bytes, guest) = memory.data_and_store_mut(caller);
    // Limit the number of bytes that wasmtime-wasi copies in this call, as its own function
    // definitions do.
    guest.wasi.set_hostcall_fuel(fuel);
    Ok((bytes, guest))
}

/// Converts a result to the errno value returned to the program.
fn answer(result: Result<(), Errno>) -> i32 {
    result.map_or_else(|errno| errno as i32, |()| 0)
}

/// Expands to the first of its arguments.
macro_rules! first {
    ($first:expr $(, $other:expr)?) => {
        $first
    };
}

/// Defines functions. Each has the form `name(arguments) [descriptors] socket, memory => result for
/// a socket`. If the result for a stream differs, `, stream => result` follows.
/// `$wait` turns wasmtime-wasi's return value into a result.
macro_rules! define {
    ($linker:ident $wait:ident: $(
        $name:ident($($arg:ident: $type:ty),*) [$($fd:ident)+] $socket:pat_param, $memory:pat_param => $ours:expr
        $(, $stream:pat_param => $streamed:expr)?;
    )*) => {$(
        $linker.func_wrap(
            MODULE,
            stringify!($name),
            |mut caller: Caller<'_, Guest>, $($arg: $type),*| -> wasmtime::Result<i32> {
                let (bytes, guest) = enter(&mut caller)?;
                let mut on_stream = |_stream: &Stream| -> wasmtime::Result<i32> {
                    $(let $stream = _stream;)?
                    #[allow(unused_variables, reason = "some calls need it only for sockets")]
                    let $memory = &mut Mem::new(bytes);
                    match first!($($streamed,)? $ours) {
                        // Exit, because many programs ignore this error and rely on `SIGPIPE` to
                        // terminate them.
                        Err(Errno::Pipe) => Err(I32Exit(CLOSED_PIPE).into()),
                        result => Ok(answer(result)),
                    }
                };
                $(let $fd = match guest.descriptors.get($fd) {
                    Ok(Descriptor::Wasi(number)) => *number,
                    Ok(Descriptor::Stream(stream)) => return on_stream(stream),
                    Ok(Descriptor::Socket($socket)) => {
                        #[allow(unused_variables, reason = "some calls need it only for streams")]
                        let $memory = &mut Mem::new(bytes);
                        return Ok(answer($ours));
                    }
                    Err(errno) => return Ok(errno as i32),
                };)+
                let mut memory = GuestMemory::Unshared(bytes);
                $wait(theirs::$name(&mut guest.wasi, &mut memory, $($arg as _),*))
            },
        )?;
    )*};
}

/// Defines all functions that take a descriptor.
pub(super) fn define(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    define_waiting(linker)?;
    define_immediate(linker)?;
    define_polling(linker)?;
    linker.func_wrap(MODULE, "fd_sync", sync)?;
    linker.func_wrap(MODULE, "fd_filestat_get", attributes)?;
    linker.func_wrap(
        MODULE,
        "path_create_directory",
        |caller: Caller<'_, Guest>, fd, path, len| {
            CallError::answer(change_directory(caller, fd, path, len, true))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_remove_directory",
        |caller: Caller<'_, Guest>, fd, path, len| {
            CallError::answer(change_directory(caller, fd, path, len, false))
        },
    )?;
    define_opening(linker)
}

/// Defines the functions for which wasmtime-wasi needs tokio.
fn define_waiting(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    define! { linker in_tokio:
        fd_advise(fd: u32, at: u64, len: u64, advice: u32) [fd] _, _ => Err(Errno::Spipe);
        fd_datasync(fd: u32) [fd] _, _ => Err(Errno::Inval);
        fd_fdstat_get(fd: u32, to: u32) [fd] socket, memory => socket.status(memory, to),
            stream => stream.status(memory, to);
        fd_filestat_set_size(fd: u32, size: u64) [fd] _, _ => Err(Errno::Inval);
        fd_filestat_set_times(fd: u32, accessed: u64, modified: u64, flags: u32) [fd]
            _, _ => Err(Errno::Notsup);
        fd_pread(fd: u32, vectors: u32, count: u32, at: u64, to: u32) [fd] _, _ => Err(Errno::Spipe);
        fd_pwrite(fd: u32, vectors: u32, count: u32, at: u64, to: u32) [fd] _, _ => Err(Errno::Spipe);
        fd_read(fd: u32, vectors: u32, count: u32, to: u32) [fd]
            socket, memory => socket.receive(memory, vectors, count, 0, to),
            stream => stream.read(memory, vectors, count, to);
        fd_readdir(fd: u32, buffer: u32, len: u32, cookie: u64, to: u32) [fd] _, _ => Err(Errno::Notdir);
        fd_seek(fd: u32, by: i64, whence: u32, to: u32) [fd] _, _ => Err(Errno::Spipe);
        fd_write(fd: u32, vectors: u32, count: u32, to: u32) [fd]
            socket, memory => socket.send(memory, vectors, count, 0, to),
            stream => stream.write(memory, vectors, count, to);
        path_filestat_get(fd: u32, lookup: u32, path: u32, len: u32, to: u32) [fd] _, memory => Err(Errno::Notdir),
            stream => stream.find(memory, path, len).and_then(|()| stream.attributes(memory, to));
        path_filestat_set_times(
            fd: u32, lookup: u32, path: u32, len: u32, accessed: u64, modified: u64, flags: u32
        ) [fd] _, _ => Err(Errno::Notdir);
        path_link(fd: u32, lookup: u32, path: u32, len: u32, new_fd: u32, new_path: u32, new_len: u32)
            [fd new_fd] _, _ => Err(Errno::Notdir);
        path_readlink(fd: u32, path: u32, len: u32, buffer: u32, room: u32, to: u32) [fd]
            _, _ => Err(Errno::Notdir);
        path_rename(fd: u32, path: u32, len: u32, new_fd: u32, new_path: u32, new_len: u32)
            [fd new_fd] _, _ => Err(Errno::Notdir);
        path_symlink(target: u32, target_len: u32, fd: u32, path: u32, len: u32) [fd]
            _, _ => Err(Errno::Notdir);
        path_unlink_file(fd: u32, path: u32, len: u32) [fd] _, _ => Err(Errno::Notdir);
    }
    Ok(())
}

/// Defines the functions that never block.
fn define_immediate(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    define! { linker at_once:
        fd_allocate(fd: u32, at: u64, len: u64) [fd] _, _ => Err(Errno::Spipe);
        fd_fdstat_set_flags(fd: u32, flags: u32) [fd] socket, _ => socket.set_flags(flags),
            // A stream's flags are shared with other processes, so they must not be changed.
            _ => Err(Errno::Notsup);
        fd_fdstat_set_rights(fd: u32, rights: u64, inheriting: u64) [fd] _, _ => Err(Errno::Notsup);
        fd_prestat_get(fd: u32, to: u32) [fd] socket, memory => socket.preopened(memory, to),
            stream => stream.preopened(memory, to);
        fd_prestat_dir_name(fd: u32, to: u32, len: u32) [fd] socket, memory => socket.preopened_name(),
            stream => stream.name(memory, to, len);
        fd_tell(fd: u32, to: u32) [fd] _, _ => Err(Errno::Spipe);
        sock_recv(fd: u32, vectors: u32, count: u32, flags: u32, to: u32, out_flags: u32) [fd]
            // A stream never truncates a message, so no flag is set.
            socket, memory => memory
                .put(out_flags, &[0, 0])
                .and_then(|()| socket.receive(memory, vectors, count, flags, to)),
            _ => Err(Errno::Notsock);
        sock_send(fd: u32, vectors: u32, count: u32, flags: u32, to: u32) [fd]
            socket, memory => socket.send(memory, vectors, count, flags, to),
            _ => Err(Errno::Notsock);
        sock_shutdown(fd: u32, how: u32) [fd] socket, _ => socket.shutdown(how),
            _ => Err(Errno::Notsock);
    }
    Ok(())
}

/// Defines the functions that open, close or renumber descriptors.
fn define_opening(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    linker.func_wrap(MODULE, "fd_close", |mut caller: Caller<'_, Guest>, fd: u32| {
        let (memory, guest) = enter(&mut caller)?;
        close(guest, memory, fd)
    })?;
    linker.func_wrap(
        MODULE,
        "fd_renumber",
        |mut caller: Caller<'_, Guest>, from: u32, to: u32| {
            let (memory, guest) = enter(&mut caller)?;
            renumber(guest, memory, from, to)
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_open",
        |mut caller: Caller<'_, Guest>,
         fd: u32,
         lookup: u32,
         path: u32,
         len: u32,
         oflags: u32,
         rights: u64,
         inheriting: u64,
         flags: u32,
         to: u32|
         -> wasmtime::Result<i32> {
            let (memory, guest) = enter(&mut caller)?;
            let directory = match guest.descriptors.get(fd) {
                Ok(Descriptor::Wasi(directory)) => *directory,
                Ok(Descriptor::Stream(stream)) => {
                    let memory = &mut Mem::new(memory);
                    let found = stream.find(memory, path, len);
                    return Ok(answer(found.and_then(|()| open_null(guest, memory, to))));
                }
                other => return Ok(other.err().unwrap_or(Errno::Notdir) as i32),
            };
            let number = match guest.descriptors.lowest_free() {
                Ok(number) => number,
                Err(errno) => return Ok(errno as i32),
            };
            let opened = host_path(guest, directory, &Mem::new(memory), path, len);
            // A refusal must not reveal a file outside the granted directories.
            if let Some(path) = &opened
                && let Err(errno) = locks::check_open(path, rights, &guest.locks)
                && guest.is_granted(path)
            {
                return Ok(errno as i32);
            }
            let errno = in_tokio(theirs::path_open(
                &mut guest.wasi,
                &mut GuestMemory::Unshared(memory),
                directory as _,
                lookup as _,
                path as _,
                len as _,
                oflags as _,
                rights as _,
                inheriting as _,
                flags as _,
                to as _,
            ))?;
            if errno != 0 {
                return Ok(errno);
            }
            Ok(answer(assign_opened(guest, &mut Mem::new(memory), number, to, opened)))
        },
    )?;
    Ok(())
}

/// Defines the functions that wait for connections and events.
fn define_polling(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    linker.func_wrap(
        MODULE,
        "sock_accept",
        |mut caller: Caller<'_, Guest>, fd: u32, flags: u32, to: u32| -> wasmtime::Result<i32> {
            let (memory, guest) = enter(&mut caller)?;
            Ok(answer(accept(guest, &mut Mem::new(memory), fd, flags, to)))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "poll_oneoff",
        |mut caller: Caller<'_, Guest>, subscriptions: u32, events: u32, count: u32, to: u32| {
            let (memory, guest) = enter(&mut caller)?;
            poll::poll_oneoff(guest, &mut Mem::new(memory), subscriptions, events, count, to)
        },
    )?;
    Ok(())
}

fn open_null(guest: &mut Guest, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
    let number = guest.descriptors.lowest_free()?;
    let null = Stream::null(false).map_err(|_| Errno::Mfile)?;
    memory.put_u32(to, number)?;
    guest.descriptors.open(number, Descriptor::Stream(null));
    Ok(())
}

/// Reads a path from the program's memory and returns the corresponding host path.
fn host_path(
    guest: &Guest,
    directory: u32,
    memory: &Mem<'_>,
    at: u32,
    len: u32,
) -> Option<PathBuf> {
    let directory = guest.opened.get(&directory)?;
    let path = str::from_utf8(memory.slice(at, len).ok()?).ok()?;
    (directory.as_os_str().len() + path.len() < PATH_BYTES_MAX).then(|| directory.join(path))
}

/// `fd_filestat_get`: unlike wasmtime-wasi's implementation, this function gives stdin an identity.
fn attributes(mut caller: Caller<'_, Guest>, fd: u32, to: u32) -> wasmtime::Result<i32> {
    let (bytes, guest) = enter(&mut caller)?;
    Ok(answer(match guest.descriptors.get(fd) {
        Ok(Descriptor::Wasi(0)) if !guest.opened.contains_key(&0) => {
            rustix::io::dup(rustix::stdio::stdin())
                .map_err(super::socket::errno)
                .and_then(|fd| Stream::new(fd).attributes(&mut Mem::new(bytes), to))
        }
        Ok(Descriptor::Wasi(number)) => {
            let memory = &mut GuestMemory::Unshared(bytes);
            return in_tokio(theirs::fd_filestat_get(
                &mut guest.wasi,
                memory,
                *number as _,
                to as _,
            ));
        }
        Ok(Descriptor::Stream(stream)) => stream.attributes(&mut Mem::new(bytes), to),
        Ok(Descriptor::Socket(socket)) => socket.attributes(&mut Mem::new(bytes), to),
        Err(errno) => Err(errno),
    }))
}

/// Creates or removes a directory, together with any lock that it stands for.
fn change_directory(
    mut caller: Caller<'_, Guest>,
    fd: u32,
    path: u32,
    len: u32,
    creates: bool,
) -> Result<(), CallError> {
    let (bytes, guest) = enter(&mut caller)?;
    let Descriptor::Wasi(number) = *guest.descriptors.get(fd)? else {
        return Err(Errno::Notdir.into());
    };
    let host = host_path(guest, number, &Mem::new(bytes), path, len).unwrap_or_default();
    let memory = &mut GuestMemory::Unshared(bytes);
    let [fd, path, len] = [number, path, len].map(u32::cast_signed);
    let errno = if creates {
        let lock = locks::take(&host, &guest.opened)?;
        let errno =
            in_tokio(theirs::path_create_directory(&mut guest.wasi, memory, fd, path, len))?;
        guest.locks.extend(lock.filter(|_| errno == 0));
        errno
    } else {
        guest.locks.remove(&host);
        in_tokio(theirs::path_remove_directory(&mut guest.wasi, memory, fd, path, len))?
    };
    if errno == 0 { Ok(()) } else { Err(CallError::Errno(errno)) }
}

/// `fd_sync`: unlike wasmtime-wasi's implementation, this function also syncs directories.
fn sync(mut caller: Caller<'_, Guest>, fd: u32) -> wasmtime::Result<i32> {
    let (memory, guest) = enter(&mut caller)?;
    let number = match guest.descriptors.get(fd) {
        Ok(Descriptor::Wasi(number)) => *number,
        Ok(_) => return Ok(Errno::Inval as i32),
        Err(errno) => return Ok(errno as i32),
    };
    let mut memory = GuestMemory::Unshared(memory);
    let errno = in_tokio(theirs::fd_sync(&mut guest.wasi, &mut memory, number as _))?;
    let Some(path) = guest.opened.get(&number).filter(|_| errno == Errno::Badf as i32) else {
        return Ok(errno);
    };
    let directory = open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
    Ok(answer(directory.and_then(fsync).map_err(super::socket::errno)))
}

fn close(guest: &mut Guest, memory: &mut [u8], fd: u32) -> wasmtime::Result<i32> {
    match guest.descriptors.close(fd) {
        Ok(Descriptor::Socket(_) | Descriptor::Stream(_)) => Ok(0),
        Ok(Descriptor::Wasi(number)) => {
            guest.opened.remove(&number);
            let mut memory = GuestMemory::Unshared(memory);
            in_tokio(theirs::fd_close(&mut guest.wasi, &mut memory, number as _))
        }
        Err(errno) => Ok(errno as i32),
    }
}

/// Renumbers descriptor `from` as `to`. As in wasmtime-wasi, both numbers must be in use.
/// The descriptor that had the number `to` is closed.
fn renumber(guest: &mut Guest, memory: &mut [u8], from: u32, to: u32) -> wasmtime::Result<i32> {
    if let Err(errno) = guest.descriptors.get(from).and(guest.descriptors.get(to)) {
        return Ok(errno as i32);
    }
    if from == to {
        return Ok(0);
    }
    let errno = close(guest, memory, to)?;
    if let (0, Ok(descriptor)) = (errno, guest.descriptors.close(from)) {
        guest.descriptors.open(to, descriptor);
    }
    Ok(errno)
}

/// Replaces the number that wasmtime-wasi has just written to `to` with the program's own number.
fn assign_opened(
    guest: &mut Guest,
    memory: &mut Mem<'_>,
    number: u32,
    to: u32,
    path: Option<PathBuf>,
) -> Result<(), Errno> {
    let opened = memory.u32(to)?;
    guest.opened.extend(path.map(|path| (opened, path)));
    guest.descriptors.open(number, Descriptor::Wasi(opened));
    memory.put_u32(to, number)
}

fn accept(
    guest: &mut Guest,
    memory: &mut Mem<'_>,
    fd: u32,
    flags: u32,
    to: u32,
) -> Result<(), Errno> {
    if let Some(refused) = guest.refused.take() {
        refused();
    }
    let Descriptor::Socket(listener) = guest.descriptors.get(fd)? else {
        return Err(Errno::Notsock);
    };
    // Check `to` first: a connection must stay in the queue if the program cannot learn its number.
    memory.slice(to, 4)?;
    let number = guest.descriptors.lowest_free()?;
    let connection = listener.accept(flags)?;
    guest.descriptors.open(number, Descriptor::Socket(connection));
    memory.put_u32(to, number)
}
