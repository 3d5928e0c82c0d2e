//! Implements the path-based preview 1 functions for programs that have a [`View`].
//!
//! The view resolves the symlinks in a path, and checks the result. These functions then open the
//! resulting directories one by one, and never follow a symlink. This ensures that another process
//! cannot redirect a call after the check.
//!
//! Programs cannot create links. A link could preserve access to a file for later runs, or
//! redirect the writes of other programs.

use std::sync::Arc;

use component::{Lookup, Purpose};
use wasmtime::{Caller, Linker};
use wasmtime_wasi::{p1::wasi_snapshot_preview1 as theirs, runtime::in_tokio};
use wiggle::GuestMemory;

use super::{
    Descriptor, Errno, Guest, MODULE, Stream,
    calls::enter,
    locks,
    memory::{AlignedMemory, CallError, Mem},
    stream::set_identity,
};
use crate::view::{PATH_BYTES_MAX, Target, View};

/// The wasmtime-wasi descriptor number for the program's `/`. The mounts follow, and then the view's
/// base directories. The program has no descriptors for the bases.
const ROOT: u32 = 3;

/// The WASI flag `lookupflags::symlink_follow`.
const FOLLOW: u32 = 1;

/// Values of the WASI type `oflags`.
const CREATE: u32 = 1;
const DIRECTORY: u32 = 2;
const TRUNCATE: u32 = 8;

/// Values of the WASI type `rights`.
const READ: u64 = 1 << 1;
const WRITE: u64 = 1 << 6;

/// The WASI file type `filetype::directory`.
const TYPE_DIRECTORY: u8 = 3;

/// Size of a `filestat` in bytes.
const FILESTAT_BYTES: usize = 64;

/// The offsets of the two path buffers in the scratch memory passed to wasmtime-wasi. Results are
/// written at offset 0.
const FIRST: usize = FILESTAT_BYTES;
const SECOND: usize = FIRST + PATH_BYTES_MAX;

/// Calls a wasmtime-wasi function using a [`Call`]'s scratch memory.
macro_rules! pass_on {
    ($call:ident.$name:ident($($arg:expr),*)) => {{
        let mut memory = GuestMemory::Unshared($call.scratch.memory());
        match in_tokio(theirs::$name(&mut $call.guest.wasi, &mut memory, $($arg as _),*))? {
            0 => Ok(()),
            errno => Err(CallError::Errno(errno)),
        }
    }};
}

/// Defines functions. Each has the form `name(arguments) call => result`.
macro_rules! define {
    ($linker:ident $view:ident: $($name:ident($($arg:ident: $type:ty),*) $call:pat_param => $body:expr;)*) => {$(
        let view = $view.clone();
        $linker.func_wrap(MODULE, stringify!($name), move |mut caller: Caller<'_, Guest>, $($arg: $type),*| {
            Call::run(&mut caller, &view, |$call| $body)
        })?;
    )*};
}

/// Replaces all functions that take a path.
pub(crate) fn define(linker: &mut Linker<Guest>, view: &Arc<View>) -> wasmtime::Result<()> {
    define! { linker view:
        path_create_directory(fd: u32, path: u32, len: u32) call => {
            let target = call.target(fd, path, len, 0, Purpose::Write)?;
            let (dir, len) = call.enter(&target, FIRST, Errno::Exist)?;
            let Target::File { path, .. } = &target else { return Err(Errno::Exist.into()) };
            let lock = locks::take(path, &call.guest.opened)?;
            pass_on!(call.path_create_directory(dir, FIRST, len))?;
            call.guest.locks.extend(lock);
            Ok(())
        };
        path_filestat_get(fd: u32, lookup: u32, path: u32, len: u32, to: u32) call => {
            let target = call.target(fd, path, len, lookup, Purpose::Read)?;
            call.attributes(&target, to)
        };
        path_filestat_set_times(
            fd: u32, lookup: u32, path: u32, len: u32, accessed: u64, modified: u64, flags: u32
        ) call => {
            let target = call.target(fd, path, len, lookup, Purpose::Write)?;
            let (dir, len) = call.enter(&target, FIRST, Errno::Perm)?;
            pass_on!(call.path_filestat_set_times(dir, 0, FIRST, len, accessed, modified, flags))
        };
        path_link(_fd: u32, _lookup: u32, _path: u32, _len: u32, _to: u32, _new: u32, _new_len: u32)
            _ => Err(Errno::Perm.into());
        path_open(
            fd: u32, lookup: u32, path: u32, len: u32, oflags: u32, rights: u64, _inheriting: u64,
            flags: u32, to: u32
        ) call => {
            let writes = oflags & (CREATE | TRUNCATE) != 0 || rights & WRITE != 0;
            let purpose = if writes { Purpose::Write } else { Purpose::Read };
            let target = call.target(fd, path, len, lookup, purpose)?;
            call.open(&target, oflags, rights, flags, to)
        };
        path_readlink(fd: u32, path: u32, len: u32, buffer: u32, room: u32, to: u32) call => {
            let target = call.target(fd, path, len, 0, Purpose::Read)?;
            let (dir, len) = call.enter(&target, FIRST, Errno::Inval)?;
            pass_on!(call.path_readlink(dir, FIRST, len, SECOND, PATH_BYTES_MAX, 0))?;
            let len = call.result()?.min(room);
            call.memory.put(buffer, Mem::new(call.scratch.memory()).slice(SECOND as u32, len)?)?;
            Ok(call.memory.put_u32(to, len)?)
        };
        path_remove_directory(fd: u32, path: u32, len: u32) call => {
            let target = call.target(fd, path, len, 0, Purpose::Move)?;
            let (dir, len) = call.enter(&target, FIRST, Errno::Perm)?;
            if let Target::File { path, .. } = &target {
                call.guest.locks.remove(path);
            }
            pass_on!(call.path_remove_directory(dir, FIRST, len))
        };
        path_rename(fd: u32, path: u32, len: u32, new_fd: u32, new_path: u32, new_len: u32) call => {
            let old = call.target(fd, path, len, 0, Purpose::Move)?;
            let new = call.target(new_fd, new_path, new_len, 0, Purpose::Move)?;
            call.view.check_rename(&old, &new)?;
            let (dir, len) = call.enter(&old, FIRST, Errno::Perm)?;
            let (new_dir, new_len) = call.enter(&new, SECOND, Errno::Perm)?;
            pass_on!(call.path_rename(dir, FIRST, len, new_dir, SECOND, new_len))
        };
        path_symlink(_target: u32, _target_len: u32, _fd: u32, _path: u32, _len: u32)
            _ => Err(Errno::Perm.into());
        path_unlink_file(fd: u32, path: u32, len: u32) call => {
            let target = call.target(fd, path, len, 0, Purpose::Move)?;
            let (dir, len) = call.enter(&target, FIRST, Errno::Perm)?;
            pass_on!(call.path_unlink_file(dir, FIRST, len))
        };
    }
    Ok(())
}

/// The state of one call.
struct Call<'c> {
    view: &'c View,
    guest: &'c mut Guest,
    memory: Mem<'c>,
    /// Scratch memory for calls to wasmtime-wasi.
    scratch: AlignedMemory,
    /// The directories to close at the end of the call.
    entered: Vec<u32>,
}

impl<'c> Call<'c> {
    fn run(
        caller: &'c mut Caller<'_, Guest>,
        view: &'c View,
        body: impl FnOnce(&mut Self) -> Result<(), CallError>,
    ) -> wasmtime::Result<i32> {
        let (bytes, guest) = enter(caller)?;
        let scratch = AlignedMemory::new(SECOND + PATH_BYTES_MAX);
        let mut call = Self { view, guest, memory: Mem::new(bytes), scratch, entered: Vec::new() };
        let mut result = body(&mut call);
        while let Some(dir) = call.entered.pop() {
            result = result.and(pass_on!(call.fd_close(dir)));
        }
        CallError::answer(result)
    }

    /// Reads and checks the path at `at`, which is relative to the descriptor `fd`.
    fn target(
        &self,
        fd: u32,
        at: u32,
        len: u32,
        lookup: u32,
        purpose: Purpose,
    ) -> Result<Target<'c>, Errno> {
        let Descriptor::Wasi(number) = self.guest.descriptors.get(fd)? else {
            return Err(Errno::Notdir);
        };
        if len as usize > PATH_BYTES_MAX {
            return Err(Errno::Nametoolong);
        }
        let text = str::from_utf8(self.memory.slice(at, len)?).map_err(|_| Errno::Inval)?;
        let directory = self.guest.opened.get(number).ok_or(Errno::Notdir)?;
        let is_root = *number == ROOT && *directory == self.view.bases()[0].path;
        let from = (!is_root).then_some(directory.as_path());
        self.view.look_up(Lookup { from, path: text, follows: lookup & FOLLOW != 0, purpose })
    }

    /// Opens a file's parent directory and writes the file name to address `at`. Returns the
    /// directory's descriptor and the name's length. Fails with `otherwise` if `target` is not a
    /// `Target::File`.
    fn enter(
        &mut self,
        target: &Target<'_>,
        at: usize,
        otherwise: Errno,
    ) -> Result<(u32, usize), CallError> {
        let Target::File { base, path } = target else { return Err(otherwise.into()) };
        let inside = path.strip_prefix(&self.view.bases()[*base].path);
        let mut names = inside.expect("a base contains its files").iter();
        let last = names.next_back().unwrap_or(".".as_ref());
        let mut dir = ROOT + 1 + (self.view.mount_count() + base) as u32;
        for name in names {
            Mem::new(self.scratch.memory()).put(at as u32, name.as_encoded_bytes())?;
            pass_on!(self.path_open(dir, 0, at, name.len(), DIRECTORY, READ, 0, 0, 0))?;
            dir = self.result()?;
            self.entered.push(dir);
        }
        Mem::new(self.scratch.memory()).put(at as u32, last.as_encoded_bytes())?;
        Ok((dir, last.len()))
    }

    /// Returns the integer that wasmtime-wasi has just written to the scratch memory.
    fn result(&mut self) -> Result<u32, Errno> {
        Mem::new(self.scratch.memory()).u32(0)
    }

    fn attributes(&mut self, target: &Target<'_>, to: u32) -> Result<(), CallError> {
        match target {
            Target::File { .. } => {
                let (dir, len) = self.enter(target, FIRST, Errno::Perm)?;
                pass_on!(self.path_filestat_get(dir, 0, FIRST, len, 0))?;
            }
            Target::Passage(path) => {
                self.scratch.memory()[16] = TYPE_DIRECTORY;
                set_identity(self.scratch.memory(), rustix::fs::stat(path))?;
            }
            Target::Stdio(_) => set_identity(
                self.scratch.memory(),
                rustix::fs::fstat(target.open_stream(false, false)?),
            )?,
            Target::Stream(path, _) => {
                set_identity(self.scratch.memory(), rustix::fs::stat(*path))?
            }
        }
        Ok(self.memory.put(to, &self.scratch.memory()[..FILESTAT_BYTES])?)
    }

    fn open(
        &mut self,
        target: &Target<'_>,
        oflags: u32,
        rights: u64,
        flags: u32,
        to: u32,
    ) -> Result<(), CallError> {
        self.memory.slice(to, 4)?;
        let number = self.guest.descriptors.lowest_free()?;
        let descriptor = match target {
            Target::File { path, .. } => {
                locks::check_open(path, rights, &self.guest.locks)?;
                let (dir, len) = self.enter(target, FIRST, Errno::Perm)?;
                pass_on!(self.path_open(dir, 0, FIRST, len, oflags, rights, 0, flags, 0))?;
                let opened = self.result()?;
                self.guest.opened.insert(opened, path.clone());
                Descriptor::Wasi(opened)
            }
            Target::Passage(path) => {
                self.view.refuse(path);
                return Err(Errno::Perm.into());
            }
            _ if oflags & DIRECTORY != 0 => return Err(Errno::Notdir.into()),
            Target::Stdio(_) | Target::Stream(..) => Descriptor::Stream(Stream::new(
                target.open_stream(rights & READ != 0, rights & WRITE != 0)?,
            )),
        };
        self.guest.descriptors.open(number, descriptor);
        Ok(self.memory.put_u32(to, number)?)
    }
}
