//! The calls that read, write and close open files.

use std::io::IoSliceMut;

use platform::posix::{
    event::PollFlags,
    fs::{self, FileType, OFlags, SeekFrom},
    io::{self, Errno, Result, retry_on_intr},
};

use super::{
    Call,
    descriptors::{Descriptor, Role},
    requests,
};
use crate::unit::Fact;

impl Call<'_> {
    pub(super) fn fd_read(&mut self, fd: u32, vectors: u32, count: u32, to: u32) -> Result<()> {
        let descriptor = self.guest.descriptors.readable(fd)?;
        if descriptor.is_socket() {
            return self.receive(fd, vectors, count, 0, to);
        }
        self.guest.wait_for(descriptor, PollFlags::IN)?;
        let asking =
            self.guest.view.as_ref().filter(|view| {
                view.can_ask() && view.unit.has_forked() && descriptor.is_terminal()
            });
        if let Some(view) = asking {
            self.guest.wait_for_own_line(descriptor, &view.unit)?;
        }

        let view = self.guest.view.as_ref().filter(|view| fd == 0 && view.script.is_piped);
        let code = &mut self.guest.piped_script;
        self.memory.fill(vectors, count, to, |buffers: &mut [IoSliceMut<'_>]| {
            let len = retry_on_intr(|| io::readv(&descriptor.fd, buffers))?;
            if let Some(view) = asking.filter(|view| view.unit.has_open_question()) {
                view.unit.establish(Fact::Declined);
            }
            if let Some(view) = view {
                let room = crate::script::BYTES_MAX - code.len();
                code.extend(buffers.iter().flat_map(|buffer| buffer.iter()).take(len.min(room)));
                // An interpreter reads its whole script before it runs any of it.
                if len == 0 {
                    view.refuse_variables(view.script.in_code(&std::mem::take(code), true));
                }
            }
            Ok(len)
        })
    }

    pub(super) fn fd_pread(
        &mut self,
        fd: u32,
        vectors: u32,
        count: u32,
        at: u64,
        to: u32,
    ) -> Result<()> {
        let descriptor = self.guest.descriptors.readable(fd)?;
        self.memory.fill(vectors, count, to, |buffers| io::preadv(&descriptor.fd, buffers, at))
    }

    pub(super) fn fd_write(&mut self, fd: u32, vectors: u32, count: u32, to: u32) -> Result<()> {
        let descriptor = self.guest.descriptors.writable(fd)?;
        if descriptor.is_socket() {
            return self.sock_send(fd, vectors, count, 0, to);
        }
        // make would follow the reason for a stop with complaints about its ended children.
        if fd == 2 && self.guest.view.as_ref().is_some_and(|view| view.unit.holds(Fact::Explained))
        {
            return Err(Errno::IO);
        }
        self.guest.wait_for(descriptor, PollFlags::OUT)?;
        let result = self.memory.drain(vectors, count, to, |buffers| {
            if descriptor.is_terminal() {
                crate::screen::note_output(buffers);
            }
            retry_on_intr(|| io::writev(&descriptor.fd, buffers))
        });
        if result == Err(Errno::PIPE) && !self.guest.signals.survives_closed_pipe() {
            self.guest.signals.take_default_action(crate::signals::SIGPIPE);
            self.guest.exit(crate::CLOSED_PIPE);
        }
        result
    }

    pub(super) fn fd_pwrite(
        &mut self,
        fd: u32,
        vectors: u32,
        count: u32,
        at: u64,
        to: u32,
    ) -> Result<()> {
        let descriptor = self.guest.descriptors.writable(fd)?;
        self.memory.drain(vectors, count, to, |buffers| io::pwritev(&descriptor.fd, buffers, at))
    }

    pub(super) fn fd_seek(&mut self, fd: u32, by: i64, whence: u32, to: u32) -> Result<()> {
        let from = match whence {
            0 => SeekFrom::Start(by as u64),
            1 => SeekFrom::Current(by),
            2 => SeekFrom::End(by),
            _ => return Err(Errno::INVAL),
        };
        let descriptor = self.guest.descriptors.get(fd)?;
        if descriptor.file_type() == FileType::Directory {
            return Err(Errno::BADF);
        }
        self.memory.put_words(to, [fs::seek(&descriptor.fd, from)?])
    }

    pub(super) fn fd_tell(&mut self, fd: u32, to: u32) -> Result<()> {
        self.fd_seek(fd, 0, 1, to)
    }

    /// `>>` allows a program only to add to a file.
    fn resizable(&self, fd: u32) -> Result<&Descriptor> {
        let descriptor = self.guest.descriptors.writable(fd)?;
        let only_appends = descriptor.role == Role::Stream
            && fs::fcntl_getfl(&descriptor.fd)?.contains(OFlags::APPEND);
        if only_appends { Err(Errno::PERM) } else { Ok(descriptor) }
    }

    pub(super) fn fd_filestat_set_size(&mut self, fd: u32, size: u64) -> Result<()> {
        fs::ftruncate(&self.resizable(fd)?.fd, size)
    }

    pub(super) fn fd_allocate(&mut self, fd: u32, at: u64, len: u64) -> Result<()> {
        fs::allocate(&self.resizable(fd)?.fd, at, len)
    }

    pub(super) fn fd_advise(&mut self, fd: u32, at: u64, len: u64, _advice: u32) -> Result<()> {
        if fd == requests::DESCRIPTOR {
            return self.request(at, len.try_into().map_err(|_| Errno::FAULT)?);
        }
        self.guest.descriptors.get(fd).map(drop)
    }

    pub(super) fn fd_sync(&mut self, fd: u32) -> Result<()> {
        fs::fsync(&self.guest.descriptors.get(fd)?.fd)
    }

    pub(super) fn fd_datasync(&mut self, fd: u32) -> Result<()> {
        fs::sync_data(&self.guest.descriptors.get(fd)?.fd)
    }

    pub(super) fn fd_close(&mut self, fd: u32) -> Result<()> {
        self.guest
            .descriptors
            .close(fd)
            .and_then(|descriptor| self.guest.record_locks.close(descriptor))
    }

    pub(super) fn fd_renumber(&mut self, from: u32, to: u32) -> Result<()> {
        let descriptors = &mut self.guest.descriptors;
        descriptors.get(to)?;
        descriptors.close(from).and_then(|descriptor| descriptors.set(to, descriptor)).map(drop)
    }
}
