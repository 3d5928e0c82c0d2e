//! The requests for what WASI lacks. `packages/system/README.md` defines them.

use std::{path::Path, thread::available_parallelism};

use platform::{
    children,
    posix::{
        fs::{self, Access, FileType, Mode},
        io::{Errno, Result},
        mapping, process,
    },
};

use super::{Call, descriptors::Role, lookup::Name};
use crate::{
    resolve::{PATH_BYTES_MAX, open_exactly},
    view::{Target, Use},
};

/// `fd_advise` for this descriptor is a request. Every other engine answers `EBADF`.
pub(super) const DESCRIPTOR: u32 = i32::MAX as u32;

/// The arguments of a request, and afterwards its results.
pub(super) type Words = [i64; 8];

const VERSION: i64 = 1;

impl Call<'_> {
    /// Performs a request on the words at an address. Its number is the position in this list.
    pub(super) fn request(&mut self, number: u64, at: u32) -> Result<()> {
        let handlers = [
            Self::hello,
            Self::details,
            Self::creation_mode,
            Self::umask,
            Self::chmod,
            Self::chown,
            Self::access,
            Self::identity,
            Self::duplicate,
            Self::lock_file,
            Self::lock_record,
            Self::map,
            Self::zone,
            Self::disposition,
            Self::kill,
            Self::alarm,
            Self::directory_path,
            Self::next_signal,
            Self::miss_variable,
            Self::miss_command,
            Self::pipe,
            Self::fork,
            Self::load,
            Self::exec,
            Self::wait,
            Self::send_signal,
            Self::start_group,
            Self::get_terminal,
            Self::set_terminal,
            Self::window,
            Self::look_up,
            Self::signal_mask,
            Self::describe,
        ];
        let mut words = self.memory.words(at)?.map(u64::cast_signed);
        handlers.get(number as usize).ok_or(Errno::NOTSUP)?(self, &mut words)?;
        self.memory.put_words(at, words.map(i64::cast_unsigned))
    }

    fn hello(&mut self, [buffer, size, version, ..]: &mut Words) -> Result<()> {
        if let Some(view) = self.guest.view.clone() {
            self.put_path(view.current(), *buffer, *size)?;
            view.know_directory();
        }
        self.guest.is_greeted = true;
        *version = VERSION;
        Ok(())
    }

    fn directory_path(&mut self, &mut [fd, buffer, size, ..]: &mut Words) -> Result<()> {
        match (self.guest.descriptors.get(fd as u32)?.role.clone(), &self.guest.view) {
            (Role::File { path, .. } | Role::Passage(path), Some(view))
                if !view.is_mounted(&path) =>
            {
                self.put_path(&path, buffer, size)
            }
            _ => Err(Errno::NOTSUP),
        }
    }

    fn put_path(&mut self, path: &Path, buffer: i64, size: i64) -> Result<()> {
        self.put_text(
            platform::paths::to_program(path).as_os_str().as_encoded_bytes(),
            buffer,
            size,
        )
    }

    pub(super) fn put_text(&mut self, text: &[u8], buffer: i64, size: i64) -> Result<()> {
        let text = [text, b"\0"].concat();
        if text.len() as i64 > size {
            Err(Errno::NAMETOOLONG)
        } else {
            self.memory.put(buffer as u32, &text)
        }
    }

    fn details(&mut self, words: &mut Words) -> Result<()> {
        let stat = self.guest.last_stat.ok_or(Errno::INVAL)?;
        *words = [
            stat.st_mode.into(),
            stat.st_uid.into(),
            stat.st_gid.into(),
            stat.st_rdev as _,
            stat.st_blksize as _,
            stat.st_blocks as _,
            stat.st_atime,
            stat.st_mtime,
        ];
        Ok(())
    }

    fn creation_mode(&mut self, [mode, ..]: &mut Words) -> Result<()> {
        self.guest.creation_mode =
            u32::try_from(*mode).ok().map(|bits| Mode::from_raw_mode((bits & 0o1777) as _));
        Ok(())
    }

    fn umask(&mut self, [mask, ..]: &mut Words) -> Result<()> {
        *mask = process::umask(Mode::from_raw_mode((*mask & 0o777) as _)).bits().into();
        Ok(())
    }

    /// Returns the path in the first four words of a request.
    fn named(&self, &[fd, path, len, follows, ..]: &Words) -> Result<Name> {
        Ok(self.name(fd as u32, path as u32, len as u32)?.following(follows as u32))
    }

    fn chmod(&mut self, words: &mut Words) -> Result<()> {
        let [fd, path, _, _, mode, ..] = *words;
        let mode = Mode::from_raw_mode((mode & 0o7777) as _);
        // These bits would let other users run the program's own machine code as this user. The rest
        // is applied anyway, because many programs ignore the error.
        let harmless = mode - Mode::SUID - Mode::SGID;
        if path == 0 {
            let descriptor = self.guest.descriptors.get(fd as u32)?;
            if descriptor.file_type() == FileType::Directory {
                return fs::fchmod(descriptor.changeable()?, mode);
            }
            fs::fchmod(descriptor.changeable()?, harmless)?;
        } else {
            let entry = self.guest.entry(&self.named(words)?, Use::Write)?;
            if mode != harmless
                && let Ok(directory) = open_exactly(&entry.path, fs::OFlags::DIRECTORY, mode)
            {
                return fs::fchmod(directory, mode);
            }
            entry.set_mode(harmless)?;
        }
        if mode == harmless { Ok(()) } else { Err(Errno::PERM) }
    }

    fn chown(&mut self, words: &mut Words) -> Result<()> {
        let [fd, path, _, _, user, group, ..] = words.map(|word| word as u32);
        let [user, group] = [user, group].map(|id| (id != u32::MAX).then_some(id));

        if path == 0 {
            return fs::fchown(self.guest.descriptors.get(fd)?.changeable()?, user, group);
        }
        let entry = self.guest.entry(&self.named(words)?, Use::Write)?;
        fs::chownat(&entry.directory, entry.name(), user, group)
    }

    fn access(&mut self, words: &mut Words) -> Result<()> {
        let wanted = Access::from_bits_truncate((words[4] & 7) as _);
        let target = self.guest.find(&self.named(words)?, Use::Inspect)?;
        let (path, writable) = match &target {
            Target::File { path, writable } => (path, *writable),
            Target::Passage(path) => {
                (path, self.guest.view.as_ref().is_some_and(|view| view.takes_new_files(path)))
            }
            Target::Stdio(_) | Target::Stream(_) => return Ok(()),
        };
        fs::access(path, wanted)?;
        if wanted.contains(Access::WRITE_OK) && !writable { Err(Errno::ACCESS) } else { Ok(()) }
    }

    fn identity(&mut self, words: &mut Words) -> Result<()> {
        let [user, effective_user, group, effective_group] = process::identity();
        *words = [user, effective_user, group, effective_group, std::process::id(), 0, 0, 0]
            .map(i64::from);
        let [parent, group] = children::relatives();
        let own_group = self.guest.view.as_ref().and_then(|view| view.unit.group());
        words[5..7].copy_from_slice(&[parent, own_group.unwrap_or(group)].map(i64::from));
        Ok(())
    }

    fn describe(&mut self, &mut [subject, buffer, size, ..]: &mut Words) -> Result<()> {
        let processors = || Some(available_parallelism().ok()?.to_string().into_bytes());
        let facts = [children::user_name, children::group_name, children::host_name, processors];
        let fact = facts.get(subject as usize).filter(|_| self.guest.view.is_some());
        self.put_text(&fact.and_then(|fact| fact()).ok_or(Errno::NOTSUP)?, buffer, size)
    }

    fn duplicate(&mut self, [fd, to, is_exact, ..]: &mut Words) -> Result<()> {
        let descriptors = &mut self.guest.descriptors;
        let to = if *is_exact == 0 { descriptors.lowest_free(*to as u32)? } else { *to as u32 };
        let original = descriptors.get(*fd as u32)?;
        if to != *fd as u32 {
            // Without that descriptor, the program could no longer open any file.
            if descriptors.get(to).is_ok_and(|existing| existing.preopened.is_some()) {
                return Err(Errno::BUSY);
            }
            *fd = descriptors.set(to, original.duplicate()?)?.into();
        }
        Ok(())
    }

    fn map(&mut self, &mut [fd, at, len, offset, writes, ..]: &mut Words) -> Result<()> {
        let pages = self.memory.slice_mut(at as u32, len as u32)?;
        if fd < 0 {
            return mapping::replace(pages, None);
        }
        let descriptor = self.guest.descriptors.readable(fd as u32)?;
        if descriptor.file_type() != FileType::RegularFile
            || (writes != 0 && !descriptor.rights.writes)
        {
            return Err(Errno::ACCESS);
        }
        mapping::replace(pages, Some((&descriptor.fd, offset as u64, writes != 0)))
    }

    fn zone(&mut self, words: &mut Words) -> Result<()> {
        let [time, at, len, ..] = *words;
        let setting = if at == 0 {
            None
        } else {
            let bytes = self.memory.slice(at as u32, (len as u32).min(PATH_BYTES_MAX as u32))?;
            // Another process can change memory that maps a file, so only a copy is decoded.
            let copy = bytes.to_vec();
            Some(String::from_utf8_lossy(&copy).into_owned())
        };
        let local = self.guest.zones.at(setting, time);
        let mut name = [0; 8];
        for (to, byte) in name.iter_mut().zip(local.time_zone_designation().bytes()) {
            *to = byte;
        }
        let name = i64::from_le_bytes(name);
        *words = [local.ut_offset().into(), local.is_dst().into(), name, 0, 0, 0, 0, 0];
        Ok(())
    }

    fn disposition(&mut self, [signal, new, ..]: &mut Words) -> Result<()> {
        let old = self.guest.signals.dispose(*signal as usize, u8::try_from(*new).ok());
        *signal = old.ok_or(Errno::INVAL)?.into();
        Ok(())
    }

    fn signal_mask(&mut self, [mask, ..]: &mut Words) -> Result<()> {
        *mask = self.guest.signals.hold(u32::try_from(*mask).ok()).into();
        Ok(())
    }

    fn next_signal(&mut self, [signal, ..]: &mut Words) -> Result<()> {
        *signal = self.guest.signals.take().unwrap_or(0).into();
        Ok(())
    }

    fn kill(&mut self, &mut [signal, ..]: &mut Words) -> Result<()> {
        let signal = signal as i32 & 31;
        if !self.guest.signals.take_default_action(signal) {
            self.guest.exit(128 + signal);
        }
        Ok(())
    }

    fn alarm(&mut self, [seconds, ..]: &mut Words) -> Result<()> {
        *seconds = self.guest.signals.alarm(*seconds as u32).ok_or(Errno::NOTSUP)?.into();
        Ok(())
    }
}
