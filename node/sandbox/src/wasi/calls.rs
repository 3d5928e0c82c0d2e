//! The WASI preview 1 functions. Names and argument order follow the standard.
//!
//! Each function takes the guest, its memory, and the arguments that the standard defines. An error
//! is either the call's `errno` or the reason for aborting the build.

use std::borrow::Cow;

use super::*;

const FOLLOW: u32 = 1;

fn sizes(m: &mut Mem<'_>, strings: &[Vec<u8>], count: u32, bytes: u32) -> Result<()> {
    m.put_u32(count, strings.len() as u32)?;
    m.put_u32(bytes, strings.iter().map(Vec::len).sum::<usize>() as u32)?;
    Ok(())
}

pub(super) fn args_get(g: &mut Guest, m: &mut Mem<'_>, table: u32, data: u32) -> Result<()> {
    Ok(m.put_strings(table, data, &g.args)?)
}

pub(super) fn args_sizes_get(g: &mut Guest, m: &mut Mem<'_>, count: u32, bytes: u32) -> Result<()> {
    sizes(m, &g.args, count, bytes)
}

pub(super) fn environ_get(g: &mut Guest, m: &mut Mem<'_>, table: u32, data: u32) -> Result<()> {
    Ok(m.put_strings(table, data, &g.env)?)
}

pub(super) fn environ_sizes_get(
    g: &mut Guest,
    m: &mut Mem<'_>,
    count: u32,
    bytes: u32,
) -> Result<()> {
    sizes(m, &g.env, count, bytes)
}

pub(super) fn clock_res_get(_: &mut Guest, m: &mut Mem<'_>, clock: u32, to: u32) -> Result<()> {
    if clock > 3 {
        return Err(Errno::Inval.into());
    }
    Ok(m.put_u64(to, TICK)?)
}

pub(super) fn clock_time_get(
    g: &mut Guest,
    m: &mut Mem<'_>,
    clock: u32,
    _precision: u64,
    to: u32,
) -> Result<()> {
    let now = g.read_clock(clock)?;
    Ok(m.put_u64(to, now)?)
}

pub(super) fn fd_advise(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    at: u64,
    len: u64,
    advice: u32,
) -> Result<()> {
    g.file(fd, 0)?;
    if advice > 5 || at.checked_add(len).is_none() {
        return Err(Errno::Inval.into());
    }
    Ok(())
}

pub(super) fn fd_allocate(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    at: u64,
    len: u64,
) -> Result<()> {
    let (id, _) = g.file(fd, RIGHT_WRITE)?;
    let end = at.checked_add(len).filter(|_| len > 0).ok_or(Errno::Inval)?;
    if end > g.world.vfs.len(id) {
        let now = g.world.now();
        g.world.vfs.resize(id, end, now)?;
    }
    Ok(())
}

pub(super) fn fd_close(g: &mut Guest, _: &mut Mem<'_>, fd: u32) -> Result<()> {
    let slot = g.descriptors.get_mut(fd as usize).ok_or(Errno::Badf)?;
    let descriptor = slot.take().ok_or(Errno::Badf)?;
    g.release(&descriptor);
    Ok(())
}

pub(super) fn fd_datasync(g: &mut Guest, _: &mut Mem<'_>, fd: u32) -> Result<()> {
    g.node(fd)?;
    Ok(())
}

pub(super) fn fd_fdstat_get(g: &mut Guest, m: &mut Mem<'_>, fd: u32, to: u32) -> Result<()> {
    let Descriptor { target, flags, rights, inheriting, .. } = g.descriptor(fd)?.clone();
    let file_type = match target {
        // The log is not reported as a character device, because programs would mistake it for a
        // terminal.
        Target::Log if g.world.terminal.as_ref().is_none_or(|terminal| terminal.is_disguised()) => {
            FileType::Unknown
        }
        Target::Log => FileType::Device,
        Target::Pipe(_) => FileType::Unknown,
        Target::Node { id, .. } => g.world.vfs.file_type(id),
    };
    let mut bytes = [0; 24];
    bytes[0] = file_type as u8;
    bytes[2..4].copy_from_slice(&flags.to_le_bytes());
    bytes[8..16].copy_from_slice(&rights.to_le_bytes());
    bytes[16..24].copy_from_slice(&inheriting.to_le_bytes());
    Ok(m.put(to, &bytes)?)
}

pub(super) fn fd_fdstat_set_flags(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    flags: u32,
) -> Result<()> {
    let descriptor = g.descriptor(fd)?;
    if flags & !u32::from(FLAGS) != 0 {
        return Err(Errno::Inval.into());
    }
    descriptor.flags = flags as u16;
    Ok(())
}

pub(super) fn fd_fdstat_set_rights(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    rights: u64,
    inheriting: u64,
) -> Result<()> {
    let descriptor = g.descriptor(fd)?;
    if rights & !descriptor.rights != 0 || inheriting & !descriptor.inheriting != 0 {
        return Err(Errno::Notcapable.into());
    }
    (descriptor.rights, descriptor.inheriting) = (rights, inheriting);
    Ok(())
}

pub(super) fn fd_filestat_get(g: &mut Guest, m: &mut Mem<'_>, fd: u32, to: u32) -> Result<()> {
    let stat = match g.descriptor(fd)?.target.clone() {
        Target::Node { id, .. } => g.world.vfs.stat(id),
        stream => Stat {
            inode: stream.held().map_or(0, |id| g.world.vfs.stat(id).inode),
            file_type: FileType::Unknown,
            links: 1,
            size: 0,
            times: super::super::vfs::Times::all(EPOCH),
        },
    };
    Ok(m.put_stat(to, &stat)?)
}

pub(super) fn fd_filestat_set_size(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    size: u64,
) -> Result<()> {
    let (id, _) = g.file(fd, RIGHT_WRITE)?;
    let now = g.world.now();
    g.world.vfs.resize(id, size, now)
}

/// Returns the access time and the modification time to set, as selected by `flags`.
fn times(
    g: &Guest,
    accessed: u64,
    modified: u64,
    flags: u32,
) -> Result<(Option<u64>, Option<u64>)> {
    let choose = |set: u32, now: u32, value: u64| match (flags & set != 0, flags & now != 0) {
        (true, true) => Err(Errno::Inval),
        (true, false) => Ok(Some(value)),
        (false, true) => Ok(Some(g.world.now())),
        (false, false) => Ok(None),
    };
    if flags > 15 {
        return Err(Errno::Inval.into());
    }
    Ok((choose(1, 2, accessed)?, choose(4, 8, modified)?))
}

pub(super) fn fd_filestat_set_times(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    accessed: u64,
    modified: u64,
    flags: u32,
) -> Result<()> {
    let id = g.node(fd)?;
    let (accessed, modified) = times(g, accessed, modified, flags)?;
    let now = g.world.now();
    g.world.vfs.set_times(id, accessed, modified, now)
}

/// Reads from the file into the buffers, starting at offset `at`. Stops at the end of the file.
fn read(g: &Guest, m: &mut Mem<'_>, id: Id, vectors: u32, count: u32, at: u64) -> Result<u32> {
    if count > IO_VECTORS_MAX {
        return Err(Errno::Inval.into());
    }
    let mut done = 0u32;
    for n in 0..count {
        let (to, len) = m.vector(vectors, n)?;
        m.check(to, len)?;
        let (vfs, from) = (&g.world.vfs, at.saturating_add(u64::from(done)));
        let got = vfs.len(id).saturating_sub(from).min(len.into()) as u32;
        m.fill(to, got, |offset, piece| vfs.read(id, from + u64::from(offset), piece).map(drop))?;
        done = done.checked_add(got).ok_or(Errno::Inval)?;
        if got < len {
            break;
        }
    }
    Ok(done)
}

/// Writes the contents of the buffers to the file, starting at offset `at`.
fn write(g: &mut Guest, m: &Mem<'_>, id: Id, vectors: u32, count: u32, at: u64) -> Result<u32> {
    if count > IO_VECTORS_MAX {
        return Err(Errno::Inval.into());
    }
    let now = g.world.now();
    let mut done = 0u32;
    for n in 0..count {
        let (from, len) = m.vector(vectors, n)?;
        let after = done.checked_add(len).ok_or(Errno::Inval)?;
        let bytes = m.read_argument(from, len)?;
        g.world.vfs.write(id, at.saturating_add(u64::from(done)), &bytes, now)?;
        done = after;
    }
    Ok(done)
}

pub(super) fn fd_pread(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    vectors: u32,
    count: u32,
    at: u64,
    to: u32,
) -> Result<()> {
    let (id, _) = g.file(fd, RIGHT_READ)?;
    let done = read(g, m, id, vectors, count, at)?;
    Ok(m.put_u32(to, done)?)
}

fn preopen(g: &mut Guest, fd: u32) -> Result<String, Errno> {
    g.descriptor(fd)?.preopen.clone().ok_or(Errno::Badf)
}

pub(super) fn fd_prestat_get(g: &mut Guest, m: &mut Mem<'_>, fd: u32, to: u32) -> Result<()> {
    let name = preopen(g, fd)?;
    m.put_u32(to, 0)?;
    Ok(m.put_u32(to.wrapping_add(4), name.len() as u32)?)
}

pub(super) fn fd_prestat_dir_name(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    to: u32,
    len: u32,
) -> Result<()> {
    let name = preopen(g, fd)?;
    if name.len() > len as usize {
        return Err(Errno::Nametoolong.into());
    }
    Ok(m.put(to, name.as_bytes())?)
}

pub(super) fn fd_pwrite(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    vectors: u32,
    count: u32,
    at: u64,
    to: u32,
) -> Result<()> {
    let (id, _) = g.file(fd, RIGHT_WRITE)?;
    let done = write(g, m, id, vectors, count, at)?;
    Ok(m.put_u32(to, done)?)
}

pub(super) fn fd_read(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    vectors: u32,
    count: u32,
    to: u32,
) -> Result<(), Fault> {
    if let Some(pipe) = g.pipe(fd, RIGHT_READ)? {
        let done = pipe.read(g, |g, at| read(g, m, pipe.file, vectors, count, at))?;
        return Ok(m.put_u32(to, done)?);
    }
    if g.reads_terminal(fd) {
        let mut buffers = (0..count.min(IO_VECTORS_MAX)).map(|n| m.vector(vectors, n));
        let first = buffers.find(|buffer| !matches!(buffer, Ok((_, 0))));
        let Some((at, len)) = first.transpose()? else { return Ok(m.put_u32(to, 0)?) };
        let input = g.world.read_terminal(len, g.ancestors);
        m.put(at, &input)?;
        return Ok(m.put_u32(to, input.len() as u32)?);
    }
    if matches!(g.descriptor(fd)?.target, Target::Log) {
        return Err(Errno::Badf.into());
    }
    let (id, at) = g.file(fd, RIGHT_READ)?;
    let done = read(g, m, id, vectors, count, at)?;
    g.set_offset(fd, at + u64::from(done));
    Ok(m.put_u32(to, done)?)
}

pub(super) fn fd_readdir(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    buffer: u32,
    len: u32,
    cookie: u64,
    to: u32,
) -> Result<()> {
    let id = g.directory(fd)?;
    let listed = g.descriptor(fd)?.last_listed.take();
    m.check(buffer, len)?;
    let vfs = &g.world.vfs;
    // `.` and `..` have the cookies 0 and 1. If this call continues the previous one, the listing
    // starts after the last name that was returned. Otherwise, entries are skipped one by one.
    let (after, skip) = match &listed {
        Some((at, name)) if *at == cookie => (Some(&**name), 0),
        _ => (None, cookie.saturating_sub(2)),
    };
    let (this, parent) = vfs.dots(id);
    let dots = [(b".".as_slice(), this), (b"..".as_slice(), parent)];
    let dots = dots.into_iter().map(|(name, inode)| (name, inode, FileType::Directory));
    let entries = vfs.entries(id, after).skip(usize::try_from(skip).unwrap_or(usize::MAX));
    let entries = entries.map(|(name, id)| {
        let stat = vfs.stat(id);
        (name, stat.inode, stat.file_type)
    });
    let mut listing = Vec::new();
    let mut last = None;
    for (n, (name, inode, file_type)) in
        dots.skip(cookie.min(2) as usize).chain(entries).enumerate()
    {
        let next = cookie.saturating_add(n as u64 + 1);
        let mut entry = Vec::with_capacity(24 + name.len());
        entry.extend_from_slice(&next.to_le_bytes());
        entry.extend_from_slice(&inode.to_le_bytes());
        entry.extend_from_slice(&(name.len() as u32).to_le_bytes());
        entry.extend_from_slice(&[file_type as u8, 0, 0, 0]);
        entry.extend_from_slice(name);
        let fits = entry.len().min(len as usize - listing.len());
        listing.extend_from_slice(&entry[..fits]);
        if fits < entry.len() {
            break;
        }
        if next > 2 {
            last = Some((next, name));
        }
        if listing.len() == len as usize {
            break;
        }
    }
    let last = last.map(|(next, name)| (next, name.into())).or(listed);
    g.descriptor(fd)?.last_listed = last;
    m.put(buffer, &listing)?;
    Ok(m.put_u32(to, listing.len() as u32)?)
}

pub(super) fn fd_renumber(g: &mut Guest, _: &mut Mem<'_>, from: u32, to: u32) -> Result<()> {
    g.descriptor(from)?;
    g.descriptor(to)?;
    if from != to {
        let moved = g.descriptors[from as usize].take();
        if let Some(old) = std::mem::replace(&mut g.descriptors[to as usize], moved) {
            g.release(&old);
        }
    }
    Ok(())
}

pub(super) fn fd_seek(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    by: i64,
    whence: u32,
    to: u32,
) -> Result<()> {
    let (id, at) = g.file(fd, 0)?;
    let from = match whence {
        0 => 0,
        1 => at,
        2 => g.world.vfs.len(id),
        _ => return Err(Errno::Inval.into()),
    };
    let at = from.checked_add_signed(by).filter(|at| *at <= i64::MAX as u64);
    let at = at.ok_or(Errno::Inval)?;
    g.set_offset(fd, at);
    Ok(m.put_u64(to, at)?)
}

pub(super) fn fd_sync(g: &mut Guest, m: &mut Mem<'_>, fd: u32) -> Result<()> {
    fd_datasync(g, m, fd)
}

pub(super) fn fd_tell(g: &mut Guest, m: &mut Mem<'_>, fd: u32, to: u32) -> Result<()> {
    let (_, at) = g.file(fd, 0)?;
    Ok(m.put_u64(to, at)?)
}

pub(super) fn fd_write(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    vectors: u32,
    count: u32,
    to: u32,
) -> Result<(), Fault> {
    *g.writes_only_stdout.get_or_insert(true) &= fd == 1;
    if let Some(pipe) = g.pipe(fd, RIGHT_WRITE)? {
        let end = pipe.end(g)?;
        let done = write(g, m, pipe.file, vectors, count, end)?;
        return Ok(m.put_u32(to, done)?);
    }
    if matches!(g.descriptor(fd)?.target, Target::Log) {
        let done = write_log(g, m, vectors, count)?;
        return Ok(m.put_u32(to, done)?);
    }
    let (id, mut at) = g.file(fd, RIGHT_WRITE)?;
    if g.descriptor(fd)?.flags & FLAG_APPEND != 0 {
        at = g.world.vfs.len(id);
    }
    let done = write(g, m, id, vectors, count, at)?;
    g.set_offset(fd, at + u64::from(done));
    Ok(m.put_u32(to, done)?)
}

fn write_log(g: &mut Guest, m: &Mem<'_>, vectors: u32, count: u32) -> Result<u32> {
    if count > IO_VECTORS_MAX {
        return Err(Errno::Inval.into());
    }
    let mut done = 0u32;
    for n in 0..count {
        let (from, len) = m.vector(vectors, n)?;
        let bytes = m.read_argument(from, len)?;
        done = done.checked_add(len).ok_or(Errno::Inval)?;
        g.world.log.write(&bytes)?;
    }
    Ok(done)
}

/// Returns the directory that `fd` refers to, and the path to resolve relative to it.
fn path<'m>(
    g: &mut Guest,
    m: &'m Mem<'_>,
    fd: u32,
    path: u32,
    len: u32,
) -> Result<(Id, Cow<'m, [u8]>), Errno> {
    let base = g.directory(fd)?;
    let path = m.read_argument(path, len)?;
    let is_root = base == ROOT && g.descriptor(fd)?.preopen.is_some();
    let first = path.split(|byte| *byte == b'/').next().unwrap_or_default();
    // wasi-libc sends relative paths to the root, unless the program has called `chdir`.
    Ok(match &g.directory {
        Some(directory)
            if is_root
                && !first.is_empty()
                && g.world.vfs.entries(ROOT, None).all(|(name, _)| name != first) =>
        {
            (base, [&**directory, &*path].join(&b'/').into())
        }
        _ => (base, path),
    })
}

pub(super) fn path_create_directory(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    path: u32,
    len: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let (place, now) = (g.world.vfs.resolve_name(base, &path)?, g.world.now());
    g.world.vfs.make_directory(&place, now).map(drop)
}

pub(super) fn path_filestat_get(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    lookup: u32,
    path: u32,
    len: u32,
    to: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let id = g.world.vfs.find(base, &path, lookup & FOLLOW != 0)?;
    Ok(m.put_stat(to, &g.world.vfs.stat(id))?)
}

pub(super) fn path_filestat_set_times(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    lookup: u32,
    path: u32,
    len: u32,
    accessed: u64,
    modified: u64,
    flags: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let id = g.world.vfs.find(base, &path, lookup & FOLLOW != 0)?;
    let (accessed, modified) = times(g, accessed, modified, flags)?;
    let now = g.world.now();
    g.world.vfs.set_times(id, accessed, modified, now)
}

pub(super) fn path_link(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    lookup: u32,
    path: u32,
    len: u32,
    new_fd: u32,
    new_path: u32,
    new_len: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let id = g.world.vfs.find(base, &path, lookup & FOLLOW != 0)?;
    let (base, path) = self::path(g, m, new_fd, new_path, new_len)?;
    let (place, now) = (g.world.vfs.resolve_name(base, &path)?, g.world.now());
    g.world.vfs.link(id, &place, now)
}

pub(super) fn path_open(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    lookup: u32,
    path: u32,
    len: u32,
    open_flags: u32,
    rights: u64,
    inheriting: u64,
    flags: u32,
    to: u32,
) -> Result<()> {
    const CREATE: u32 = 1;
    const DIRECTORY: u32 = 2;
    const EXCLUSIVE: u32 = 4;
    const TRUNCATE: u32 = 8;
    let granted = g.descriptor(fd)?.inheriting;
    let (base, path) = self::path(g, m, fd, path, len)?;
    let set = |bit| open_flags & bit != 0;
    if open_flags > 15 || flags > u32::from(FLAGS) || (set(CREATE) && set(DIRECTORY)) {
        return Err(Errno::Inval.into());
    }
    // With `O_EXCL`, an existing symlink is an error, even if its target does not exist.
    let follow = lookup & FOLLOW != 0 && !(set(CREATE) && set(EXCLUSIVE));
    let now = g.world.now();
    let vfs = &mut g.world.vfs;
    let place = vfs.resolve(base, &path, follow)?;
    let rights = rights & granted;
    let id = match place.node {
        None if set(CREATE) => vfs.create(&place, now)?,
        None => return Err(Errno::Noent.into()),
        Some(_) if set(CREATE) && set(EXCLUSIVE) => return Err(Errno::Exist.into()),
        Some(id) => {
            match vfs.file_type(id) {
                FileType::Symlink => return Err(Errno::Loop.into()),
                FileType::Directory if set(CREATE) || set(TRUNCATE) => {
                    return Err(Errno::Isdir.into());
                }
                FileType::Directory if rights & RIGHT_WRITE != 0 && !set(DIRECTORY) => {
                    return Err(Errno::Isdir.into());
                }
                FileType::Directory => {}
                _ if set(DIRECTORY) => return Err(Errno::Notdir.into()),
                _ if !vfs.is_writable(id) && (set(TRUNCATE) || rights & RIGHT_WRITE != 0) => {
                    return Err(Errno::Rofs.into());
                }
                _ if set(TRUNCATE) => vfs.resize(id, 0, now)?,
                _ => {}
            }
            id
        }
    };
    let mut descriptor = Descriptor::node(id, rights);
    descriptor.inheriting = inheriting & granted;
    descriptor.flags = flags as u16;
    let opened = g.open(descriptor)?;
    Ok(m.put_u32(to, opened)?)
}

pub(super) fn path_readlink(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    path: u32,
    len: u32,
    buffer: u32,
    room: u32,
    to: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let id = g.world.vfs.find(base, &path, false)?;
    let target = g.world.vfs.target(id).ok_or(Errno::Inval)?;
    let n = target.len().min(room as usize);
    m.put(buffer, &target[..n])?;
    Ok(m.put_u32(to, n as u32)?)
}

pub(super) fn path_remove_directory(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    path: u32,
    len: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let (place, now) = (g.world.vfs.resolve_name(base, &path)?, g.world.now());
    g.world.vfs.remove_directory(&place, now)
}

pub(super) fn path_rename(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    path: u32,
    len: u32,
    new_fd: u32,
    new_path: u32,
    new_len: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let from = g.world.vfs.resolve_name(base, &path)?;
    let (base, path) = self::path(g, m, new_fd, new_path, new_len)?;
    let (to, now) = (g.world.vfs.resolve_name(base, &path)?, g.world.now());
    g.world.vfs.rename(&from, &to, now)
}

pub(super) fn path_symlink(
    g: &mut Guest,
    m: &mut Mem<'_>,
    target: u32,
    target_len: u32,
    fd: u32,
    path: u32,
    len: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let target = m.read_argument(target, target_len)?;
    let (place, now) = (g.world.vfs.resolve_name(base, &path)?, g.world.now());
    g.world.vfs.make_symlink(&place, &target, now)
}

pub(super) fn path_unlink_file(
    g: &mut Guest,
    m: &mut Mem<'_>,
    fd: u32,
    path: u32,
    len: u32,
) -> Result<()> {
    let (base, path) = self::path(g, m, fd, path, len)?;
    let (place, now) = (g.world.vfs.resolve_name(base, &path)?, g.world.now());
    g.world.vfs.unlink(&place, now)
}

/// The condition that a subscription waits for.
enum Wait {
    /// Waits until `World::elapsed` reaches this value, in nanoseconds.
    Until(u64),
    /// The condition is already met, and this many bytes are available.
    Ready(u64),
    Error(Errno),
}

/// Waits for events. Files are always ready. If every subscription waits for a point in time, the
/// clock jumps to the earliest one, without any real delay.
pub(super) fn poll_oneoff(
    g: &mut Guest,
    m: &mut Mem<'_>,
    subscriptions: u32,
    events: u32,
    count: u32,
    to: u32,
) -> Result<()> {
    if count == 0 || count > SUBSCRIPTIONS_MAX {
        return Err(Errno::Inval.into());
    }
    m.check(subscriptions, count * 48)?;
    m.check(events, count * 32)?;
    let mut waits = Vec::new();
    for n in 0..count {
        let at = subscriptions + n * 48;
        waits.push((m.u64(at)?, m.u8(at + 8)?, wait(g, m, at)?));
    }
    if waits.iter().all(|(_, _, wait)| matches!(wait, Wait::Until(_))) {
        let first = waits.iter().filter_map(|(_, _, wait)| match wait {
            Wait::Until(time) => Some(*time),
            _ => None,
        });
        let first = first.min().unwrap_or(0).clamp(g.world.elapsed, CLOCK_MAX);
        if let Some(terminal) = &mut g.world.terminal {
            terminal.sleep(first - g.world.elapsed);
        }
        g.world.elapsed = first;
        g.world.progress.sleep();
    }
    let mut happened = 0;
    for (userdata, kind, wait) in waits {
        let (errno, bytes) = match wait {
            Wait::Until(time) if time.min(CLOCK_MAX) > g.world.elapsed => continue,
            Wait::Until(_) => (0, 0),
            Wait::Ready(bytes) => (0, bytes),
            Wait::Error(errno) => (errno as u16, 0),
        };
        let mut event = [0; 32];
        event[..8].copy_from_slice(&userdata.to_le_bytes());
        event[8..10].copy_from_slice(&errno.to_le_bytes());
        event[10] = kind;
        event[16..24].copy_from_slice(&bytes.to_le_bytes());
        m.put(events + happened * 32, &event)?;
        happened += 1;
    }
    Ok(m.put_u32(to, happened)?)
}

fn wait(g: &mut Guest, m: &Mem<'_>, at: u32) -> Result<Wait, Errno> {
    const ABSOLUTE: u32 = 1;
    const CLOCK: u8 = 0;
    const READ: u8 = 1;
    const WRITE: u8 = 2;
    let ready = match m.u8(at + 8)? {
        CLOCK => {
            let (clock, time) = (m.u32(at + 16)?, m.u64(at + 24)?);
            let absolute = m.u32(at + 40)? & ABSOLUTE != 0;
            return Ok(match (clock, absolute) {
                (0, true) => Wait::Until(time.saturating_sub(EPOCH)),
                (1..=3, true) => Wait::Until(time),
                (0..=3, false) => Wait::Until(g.world.elapsed.saturating_add(time)),
                _ => Wait::Error(Errno::Inval),
            });
        }
        READ if g.reads_terminal(m.u32(at + 16)?) => Ok(1),
        READ if let Ok(Some(pipe)) = g.pipe(m.u32(at + 16)?, RIGHT_READ) => Ok(pipe.unread(g)),
        READ => match g.file(m.u32(at + 16)?, RIGHT_READ) {
            Ok((id, offset)) => Ok(g.world.vfs.len(id).saturating_sub(offset)),
            Err(errno) => Err(errno),
        },
        WRITE => match g.descriptor(m.u32(at + 16)?) {
            Ok(descriptor) if descriptor.rights & RIGHT_WRITE != 0 => Ok(65_536),
            _ => Err(Errno::Badf),
        },
        _ => return Err(Errno::Inval),
    };
    Ok(ready.map_or_else(Wait::Error, Wait::Ready))
}

pub(super) fn sched_yield(_: &mut Guest, _: &mut Mem<'_>) -> Result<()> {
    Ok(())
}

pub(super) fn random_get(g: &mut Guest, m: &mut Mem<'_>, to: u32, len: u32) -> Result<()> {
    m.fill(to, len, |_, piece| {
        g.world.random.fill(piece);
        Ok(())
    })
}

/// Fails for every descriptor, because there are no sockets.
fn not_a_socket(g: &mut Guest, fd: u32) -> Result<()> {
    g.descriptor(fd)?;
    Err(Errno::Notsock.into())
}

pub(super) fn sock_accept(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    _flags: u32,
    _to: u32,
) -> Result<()> {
    not_a_socket(g, fd)
}

pub(super) fn sock_recv(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    _vectors: u32,
    _count: u32,
    _flags: u32,
    _to: u32,
    _out_flags: u32,
) -> Result<()> {
    not_a_socket(g, fd)
}

pub(super) fn sock_send(
    g: &mut Guest,
    _: &mut Mem<'_>,
    fd: u32,
    _vectors: u32,
    _count: u32,
    _flags: u32,
    _to: u32,
) -> Result<()> {
    not_a_socket(g, fd)
}

pub(super) fn sock_shutdown(g: &mut Guest, _: &mut Mem<'_>, fd: u32, _how: u32) -> Result<()> {
    not_a_socket(g, fd)
}
