//! Lets the host decide on each path that a component uses.
//!
//! The component cannot create links, which could redirect what later commands read and write.

use std::{
    fs::File,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use hyper::body::Bytes;
use wasmtime::{
    Result, StoreContextMut,
    component::{Linker, Resource},
};
use wasmtime_wasi::{
    FsPerms, OpenMode,
    filesystem::{self, Descriptor, Dir, WasiFilesystemView as _},
    p2::{
        DynInputStream, DynOutputStream, FsResult, InputStream, OutputStream, Pollable,
        StreamError, StreamResult,
        bindings::sync::filesystem::types::{
            DescriptorFlags, DescriptorStat, DescriptorType, Host as _, HostDescriptor as _,
            MetadataHashValue, NewTimestamp, OpenFlags, PathFlags,
        },
    },
};

use crate::Guest;

/// The interface, in the version that wasmtime-wasi defines.
const INTERFACE: &str = "wasi:filesystem/types@0.2.12";

/// Maximum number of bytes in one operation on a pipe.
const PIPE_BYTES_MAX: usize = 64 << 10;

/// The purpose for which a program uses a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Read,
    /// Creating a file or directory, or changing its content.
    Write,
    /// Removing the path, or using it as the source or destination of a rename.
    Move,
}

/// A path as a program passes it.
#[derive(Debug, Clone, Copy)]
pub struct Lookup<'l> {
    /// The directory to start from. `None` is the program's `/`.
    pub from: Option<&'l Path>,
    pub path: &'l str,
    /// `true` if a symlink in the last component is followed.
    pub follows: bool,
    pub purpose: Purpose,
}

/// An entry of a directory that a component may use.
pub struct Entry {
    pub directory: File,
    /// The absolute path of the entry, without symlinks before its last component.
    pub path: PathBuf,
    pub is_writable: bool,
}

/// The object that a path resolves to.
pub enum Place<'p> {
    Entry(Entry),
    /// A directory that the component can only pass through.
    Passage,
    /// A function that opens a pipe or a device.
    Stream(Box<dyn FnOnce() -> io::Result<File> + 'p>),
}

/// The files that a component may use.
pub trait Files: Send + Sync {
    /// Resolves and checks a path.
    fn find(&self, lookup: Lookup<'_>) -> io::Result<Place<'_>>;
    /// Checks that an entry may be moved to another path, and prepares the move.
    fn check_move(&self, old: Lookup<'_>, new: Lookup<'_>) -> io::Result<()>;
}

/// The meaning of a descriptor that a component has opened.
pub(crate) enum Opened {
    Path(PathBuf),
    /// A pipe or a device, which works in only one direction.
    Stream {
        writes: bool,
    },
}

type Fd = Resource<Descriptor>;

fn refusal<T>() -> FsResult<T> {
    Err(wasmtime_wasi::p2::bindings::filesystem::types::ErrorCode::NotPermitted.into())
}

/// Defines methods of descriptors. Each has the form `"name"(arguments) => result`.
macro_rules! define {
    ($interface:ident $files:ident $guest:ident: $($name:literal($($arg:tt: $type:ty),*) => $body:expr;)*) => {$({
        let $files = $files.clone();
        $interface.func_wrap(
            concat!("[method]descriptor.", $name),
            move |mut store: StoreContextMut<'_, Guest>, ($($arg,)*): ($($type,)*)| {
                #[allow(unused_variables)]
                let $files = &*$files;
                #[allow(unused_variables)]
                let call = |$guest: &mut Guest| -> FsResult<_> { $body };
                Ok((match call(store.data_mut()) {
                    Ok(value) => Ok(value),
                    Err(error) => Err(store.data_mut().filesystem().convert_error_code(error)?),
                },))
            },
        )?;
    })*};
}

/// Calls a function of wasmtime-wasi for an entry.
macro_rules! pass_on {
    ($guest:ident.$name:ident($place:expr $(, $flags:expr)? $(; $($arg:expr),*)?)) => {{
        let place = $place;
        $guest.enter(place, |guest, at, name| guest.filesystem().$name(at, $($flags,)? name $($(, $arg)*)?))
    }};
}

/// Replaces all functions that take a path.
pub(crate) fn restrict(linker: &mut Linker<Guest>, files: &Arc<dyn Files>) -> Result<()> {
    use Purpose::{Move, Read, Write};
    let no_follow = PathFlags::empty();
    let mut interface = linker.allow_shadowing(true).instance(INTERFACE)?;
    define! { interface files guest:
        "symlink-at"(_: Fd, _: String, _: String) => refusal::<()>();
        "link-at"(_: Fd, _: PathFlags, _: String, _: Fd, _: String) => refusal::<()>();
        "create-directory-at"(fd: Fd, path: String) =>
            match files.find(guest.lookup(&fd, no_follow, &path, Write))? {
                Place::Passage => Err(io::Error::from(io::ErrorKind::AlreadyExists).into()),
                place => pass_on!(guest.create_directory_at(place)),
            };
        "remove-directory-at"(fd: Fd, path: String) =>
            pass_on!(guest.remove_directory_at(files.find(guest.lookup(&fd, no_follow, &path, Move))?));
        "unlink-file-at"(fd: Fd, path: String) =>
            pass_on!(guest.unlink_file_at(files.find(guest.lookup(&fd, no_follow, &path, Move))?));
        "readlink-at"(fd: Fd, path: String) =>
            match files.find(guest.lookup(&fd, no_follow, &path, Read))? {
                place @ Place::Entry(_) => pass_on!(guest.readlink_at(place)),
                _ => Err(io::Error::from(io::ErrorKind::InvalidInput).into()),
            };
        "set-times-at"(fd: Fd, at_flags: PathFlags, path: String, read: NewTimestamp, written: NewTimestamp) => {
            let place = files.find(guest.lookup(&fd, at_flags, &path, Write))?;
            pass_on!(guest.set_times_at(place, no_follow; read, written))
        };
        "stat-at"(fd: Fd, at_flags: PathFlags, path: String) =>
            match files.find(guest.lookup(&fd, at_flags, &path, Read))? {
                Place::Passage => Ok(stat_with_type(DescriptorType::Directory)),
                Place::Stream(_) => Ok(stat_with_type(DescriptorType::Unknown)),
                place => pass_on!(guest.stat_at(place, no_follow)),
            };
        // wasi-libc calls this for each entry of a listing, which must not fail at a hidden one.
        "metadata-hash-at"(fd: Fd, at_flags: PathFlags, path: String) =>
            match files.find(guest.lookup(&fd, at_flags, &path, Read)) {
                Ok(place @ Place::Entry(_)) => pass_on!(guest.metadata_hash_at(place, no_follow)),
                // Opening a pipe could block, so only its path tells it from other pipes.
                _ => {
                    let lower = BuildHasherDefault::<DefaultHasher>::new().hash_one(&path);
                    Ok(MetadataHashValue { lower, upper: 0 })
                }
            };
        "rename-at"(fd: Fd, old: String, new_fd: Fd, new: String) => {
            let old = guest.lookup(&fd, no_follow, &old, Move);
            let new = guest.lookup(&new_fd, no_follow, &new, Move);
            files.check_move(old, new)?;
            let [old, new] = [files.find(old)?, files.find(new)?];
            guest.enter(new, |guest, to, name| pass_on!(guest.rename_at(old; to, name)))
        };
        "open-at"(fd: Fd, at_flags: PathFlags, path: String, open: OpenFlags, flags: DescriptorFlags) => {
            let writes = open.intersects(OpenFlags::CREATE | OpenFlags::TRUNCATE)
                || flags.contains(DescriptorFlags::WRITE);
            let place = files.find(guest.lookup(&fd, at_flags, &path, if writes { Write } else { Read }))?;
            guest.open(place, open, flags, writes)
        };
        // The directory that stands for `/` may be one that the component can only pass through.
        "read-directory"(fd: Fd) =>
            guest.with_granted(files, fd, Read, |guest, fd| guest.filesystem().read_directory(fd));
        "set-times"(fd: Fd, read: NewTimestamp, written: NewTimestamp) =>
            guest.with_granted(files, fd, Write, |guest, fd| guest.filesystem().set_times(fd, read, written));
    }
    restrict_streams(linker)
}

/// Lets pipes and devices work, in the direction for which they were opened.
fn restrict_streams(linker: &mut Linker<Guest>) -> Result<()> {
    let mut interface = linker.allow_shadowing(true).instance(INTERFACE)?;
    let nothing = Arc::new(());
    define! { interface nothing guest:
        "read"(fd: Fd, len: u64, at: u64) => {
            guest.pipe(&fd, false)?;
            guest.filesystem().read(fd, len, at)
        };
        "read-via-stream"(fd: Fd, at: u64) => match guest.pipe(&fd, false)? {
            Some(pipe) => Ok(guest.table.push::<DynInputStream>(pipe)?),
            None => guest.filesystem().read_via_stream(fd, at),
        };
        "write-via-stream"(fd: Fd, at: u64) => match guest.pipe(&fd, true)? {
            Some(pipe) => Ok(guest.table.push::<DynOutputStream>(pipe)?),
            None => guest.filesystem().write_via_stream(fd, at),
        };
        "append-via-stream"(fd: Fd) => match guest.pipe(&fd, true)? {
            Some(pipe) => Ok(guest.table.push::<DynOutputStream>(pipe)?),
            None => guest.filesystem().append_via_stream(fd),
        };
    }
    Ok(())
}

/// Fails if a path has the name of a project's pins in it.
fn spare_pins(path: String) -> FsResult<String> {
    if path.split(['/', '\\']).any(access::pins::is_pin_name) { refusal() } else { Ok(path) }
}

/// Keeps a component that has whole directories from changing pins, or from linking to them.
pub(crate) fn protect_pins(linker: &mut Linker<Guest>) -> Result<()> {
    let mut interface = linker.allow_shadowing(true).instance(INTERFACE)?;
    let nothing = Arc::new(());
    define! { interface nothing guest:
        "symlink-at"(fd: Fd, target: String, path: String) =>
            guest.filesystem().symlink_at(fd, spare_pins(target)?, spare_pins(path)?);
        "link-at"(fd: Fd, at_flags: PathFlags, old: String, new_fd: Fd, new: String) =>
            guest.filesystem().link_at(fd, at_flags, spare_pins(old)?, new_fd, spare_pins(new)?);
        "create-directory-at"(fd: Fd, path: String) =>
            guest.filesystem().create_directory_at(fd, spare_pins(path)?);
        "unlink-file-at"(fd: Fd, path: String) => guest.filesystem().unlink_file_at(fd, spare_pins(path)?);
        "rename-at"(fd: Fd, old: String, new_fd: Fd, new: String) =>
            guest.filesystem().rename_at(fd, spare_pins(old)?, new_fd, spare_pins(new)?);
        "open-at"(fd: Fd, at_flags: PathFlags, path: String, open: OpenFlags, flags: DescriptorFlags) => {
            // A directory that is opened for reading still lets its files be changed.
            let only_reads = (open | OpenFlags::EXCLUSIVE) == OpenFlags::EXCLUSIVE
                && !flags.contains(DescriptorFlags::WRITE)
                && Path::new(&path).extension().is_some();
            let path = if only_reads { path } else { spare_pins(path)? };
            guest.filesystem().open_at(fd, at_flags, path, open, flags)
        };
    }
    Ok(())
}

/// Returns attributes that reveal nothing but the type.
fn stat_with_type(type_: DescriptorType) -> DescriptorStat {
    DescriptorStat {
        type_,
        link_count: 1,
        size: 0,
        data_access_timestamp: None,
        data_modification_timestamp: None,
        status_change_timestamp: None,
    }
}

impl Guest {
    fn lookup<'l>(
        &'l self,
        fd: &Fd,
        at_flags: PathFlags,
        path: &'l str,
        purpose: Purpose,
    ) -> Lookup<'l> {
        let from = match self.opened.get(&fd.rep()) {
            Some(Opened::Path(directory)) => Some(directory.as_path()),
            Some(Opened::Stream { .. }) | None => None,
        };
        Lookup { from, path, follows: at_flags.contains(PathFlags::SYMLINK_FOLLOW), purpose }
    }

    /// Calls a function with the directory and the name of an entry. The component never gets that
    /// directory.
    fn enter<T>(
        &mut self,
        place: Place<'_>,
        call: impl FnOnce(&mut Self, Fd, String) -> FsResult<T>,
    ) -> FsResult<T> {
        let Place::Entry(Entry { directory, path, is_writable }) = place else { return refusal() };
        let Some(name) = path.file_name().map_or(Some("."), |name| name.to_str()) else {
            return refusal();
        };
        let perms = if is_writable { FsPerms::ReadWrite } else { FsPerms::ReadOnly };
        let fd =
            self.table.push(Descriptor::Dir(Dir::new(directory, perms, OpenMode::all(), true)))?;
        let result = call(self, Fd::new_borrow(fd.rep()), name.into());
        self.table.delete(fd)?;
        result
    }

    /// Calls a function with a descriptor, or with what `files` grants in place of a preopened one.
    fn with_granted<T>(
        &mut self,
        files: &dyn Files,
        fd: Fd,
        purpose: Purpose,
        call: impl FnOnce(&mut Self, Fd) -> FsResult<T>,
    ) -> FsResult<T> {
        if self.opened.contains_key(&fd.rep()) {
            return call(self, fd);
        }
        let place = files.find(self.lookup(&fd, PathFlags::empty(), ".", purpose))?;
        let granted = self.open(place, OpenFlags::DIRECTORY, DescriptorFlags::READ, false)?;
        let result = call(self, Fd::new_borrow(granted.rep()));
        self.table.delete(granted)?;
        result
    }

    fn open(
        &mut self,
        place: Place<'_>,
        open: OpenFlags,
        flags: DescriptorFlags,
        writes: bool,
    ) -> FsResult<Fd> {
        let (opened, fd) = match place {
            Place::Entry(ref entry) => (
                Opened::Path(entry.path.clone()),
                pass_on!(self.open_at(place, PathFlags::empty(); open, flags))?,
            ),
            Place::Stream(open) => {
                // Only `Pipe` writes to it, so that a redirected stdout cannot be truncated.
                let mode = if writes { OpenMode::WRITE } else { OpenMode::READ };
                let file = filesystem::File::new(open()?, FsPerms::ReadOnly, mode, true);
                (Opened::Stream { writes }, self.table.push(Descriptor::File(file))?)
            }
            Place::Passage => return refusal(),
        };
        self.opened.insert(fd.rep(), opened);
        Ok(fd)
    }

    /// Returns `None` for an ordinary file, and fails for the wrong direction of a stream.
    fn pipe(&self, fd: &Fd, for_writing: bool) -> FsResult<Option<Box<Pipe>>> {
        match (self.opened.get(&fd.rep()), self.table.get(fd)?) {
            (Some(Opened::Stream { writes }), _) if *writes != for_writing => refusal(),
            (Some(Opened::Stream { .. }), Descriptor::File(file)) => {
                Ok(Some(Pipe(file.file.clone()).into()))
            }
            _ => Ok(None),
        }
    }
}

/// A blocking stream. The streams of wasmtime-wasi use offsets, which pipes do not have.
struct Pipe(Arc<File>);

#[wasmtime_wasi::async_trait]
impl Pollable for Pipe {
    async fn ready(&mut self) {}
}

impl InputStream for Pipe {
    fn read(&mut self, size: usize) -> StreamResult<Bytes> {
        let mut bytes = vec![0; size.min(PIPE_BYTES_MAX)];
        let read = self.0.read(&mut bytes);
        match read.map_err(|error| StreamError::LastOperationFailed(error.into()))? {
            0 if size > 0 => Err(StreamError::Closed),
            len => Ok(Bytes::from(bytes).slice(..len)),
        }
    }
}

impl OutputStream for Pipe {
    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        self.0.write_all(&bytes).map_err(|error| StreamError::LastOperationFailed(error.into()))
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(PIPE_BYTES_MAX)
    }
}
