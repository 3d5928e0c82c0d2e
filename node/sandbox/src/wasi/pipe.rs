//! Pipes (SPEC §7.12). Processes run one after the other, so a pipe stores all that its writer
//! produces. No reader may take a part of that data for the whole.

use std::sync::atomic::AtomicBool;

use super::*;

const SIGPIPE: u8 = 13;

pub(super) struct Pipe {
    /// An unnamed file with the data.
    pub(super) file: Id,
    capacity: u64,
    position: AtomicU64,
    /// `true` if a write was refused.
    is_cut: AtomicBool,
    /// `true` if a reader has seen the end.
    has_ended: AtomicBool,
}

impl Pipe {
    pub(super) fn unread(&self, guest: &Guest) -> u64 {
        guest.world.vfs.len(self.file) - self.position.load(Relaxed)
    }

    /// Calls `read` with the position, and advances by its result.
    pub(super) fn read(
        &self,
        guest: &mut Guest,
        read: impl FnOnce(&Guest, u64) -> Result<u32>,
    ) -> Result<u32, Fault> {
        if self.unread(guest) == 0 {
            if self.is_cut.load(Relaxed) {
                return Err(Fault::End(self.stop_reader(guest)));
            }
            self.has_ended.store(true, Relaxed);
        }
        let done = read(guest, self.position.load(Relaxed))?;
        self.position.fetch_add(done.into(), Relaxed);
        Ok(done)
    }

    /// A filter passes the cut on, as in `yes | tr y n | head`. Its reader may need no more data.
    fn stop_reader(&self, guest: &mut Guest) -> End {
        match guest.pipe(1, RIGHT_WRITE) {
            Ok(Some(next)) if !guest.has_opened_pipe && guest.writes_only_stdout == Some(true) => {
                next.is_cut.store(true, Relaxed);
                End::Signal(SIGPIPE)
            }
            _ => abort(format!(
                "a pipe holds {} bytes, and its reader needs more; use a file instead",
                self.capacity
            )),
        }
    }

    /// Returns the position for a write.
    pub(super) fn end(&self, guest: &mut Guest) -> Result<u64, Fault> {
        if self.has_ended.load(Relaxed) {
            let reason = "the reader of a pipe has run before its writer; use a file instead";
            return Err(Fault::End(abort(reason.into())));
        }
        let end = guest.world.vfs.len(self.file);
        if end < self.capacity && !self.is_cut.load(Relaxed) {
            return Ok(end);
        }
        if !self.is_cut.swap(true, Relaxed) {
            guest.world.log.write(
                format!("a pipe is full at {end} bytes, so its writer is stopped\n").as_bytes(),
            )?;
        }
        // A shell runs its subshells itself, and must end only one of them.
        Err(if guest.has_opened_pipe {
            Errno::Pipe.into()
        } else {
            Fault::End(End::Signal(SIGPIPE))
        })
    }
}

impl Guest {
    /// Returns the pipe if `fd` is one of its ends. Fails for the wrong end.
    pub(super) fn pipe(&mut self, fd: u32, right: u64) -> Result<Option<Arc<Pipe>>, Errno> {
        let Descriptor { target: Target::Pipe(pipe), rights, .. } = self.descriptor(fd)? else {
            return Ok(None);
        };
        if *rights & right == 0 { Err(Errno::Badf) } else { Ok(Some(pipe.clone())) }
    }

    /// Creates a pipe. Returns the reader's descriptor in the low half, and the writer's above it.
    pub fn pipe_open(&mut self, capacity: u64) -> Result<u64, End> {
        let file = self.world.vfs.anonymous(Vec::new()).map_err(|error| match error {
            CallError::Abort(limit) => End::Abort(limit),
            CallError::Errno(errno) => abort(errno.to_string()),
        })?;
        let pipe = Pipe {
            file,
            capacity,
            position: 0.into(),
            is_cut: false.into(),
            has_ended: false.into(),
        };
        let target = Target::Pipe(pipe.into());
        let [reader, writer] =
            [RIGHTS_OF_LOG & !RIGHT_WRITE | RIGHT_READ, RIGHTS_OF_LOG].map(|rights| {
                let end =
                    Descriptor { target: target.clone(), rights, flags: 0, ..Descriptor::log() };
                self.open(end).map_err(|_| abort("no descriptor is free for a pipe".into()))
            });
        self.world.vfs.release(file);
        self.has_opened_pipe = true;
        Ok(u64::from(reader?) | u64::from(writer?) << 32)
    }
}
