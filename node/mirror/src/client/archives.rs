//! Downloads archives: compressed, in parts, or plain (SPEC §25.2).

use std::io::{self, Read};

use protocol::output::Output;
use store::{AddArchiveError, DiskError, Store};

use super::{Mirrors, Pace, Problem};
use crate::{Address, FIRST_PART, PART_BYTES, archive_path};

impl Mirrors {
    /// Adds an archive to the store. Returns `false` if no mirror has it. `progress` receives the
    /// number of uncompressed bytes.
    pub fn archive(
        &self,
        store: &Store,
        archive: Output,
        progress: &dyn Fn(u64),
    ) -> Result<bool, DiskError> {
        // A stream can have any number of frames without content.
        let limit = archive.size.saturating_add(archive.size / 128 + 1024);
        let base = archive_path(&archive.nar);
        let suffixes = [".zst", FIRST_PART, ""];
        for suffix in suffixes.into_iter().filter(|it| *it != FIRST_PART || limit >= PART_BYTES) {
            let path = format!("{base}{suffix}");
            let attempt = |mirror: &Address, pace| {
                let open = |path: &str| Ok(self.open(mirror, path, 0..u64::MAX, pace)?.body);
                let next = |number| open(&format!("{base}.zst.{number}"));
                let add = |body: Box<dyn Read>| {
                    let body: Box<dyn Read> = match suffix {
                        FIRST_PART => {
                            Box::new(Parts { part: body.take(PART_BYTES), number: 0, next: &next })
                        }
                        _ => body,
                    };
                    let from: Box<dyn Read> = match suffix {
                        "" => Box::new(body.take(limit)),
                        _ => Box::new(
                            zstd::Decoder::new(body.take(limit))
                                .map_err(AddArchiveError::Source)?,
                        ),
                    };
                    store.add_archive(
                        Counted { from, bytes: 0, progress },
                        Some(archive.nar),
                        archive.size,
                    )
                };
                match open(&path).map(add) {
                    Ok(Err(AddArchiveError::Disk(error))) => Err(error),
                    Ok(added) => Ok(added.map(|_| true).map_err(Problem::invalid(&path))),
                    Err(Problem::Missing(_)) => Ok(Ok(false)),
                    Err(problem) => Ok(Err(problem)),
                }
            };
            if self.each(Pace::Patient, attempt)? {
                return store.share(None, [&archive.nar]).map(|()| true);
            }
        }
        Ok(false)
    }
}

/// Joins the parts of a file. Only the last part is not full.
struct Parts<'n> {
    part: io::Take<Box<dyn Read>>,
    number: u64,
    next: &'n dyn Fn(u64) -> Result<Box<dyn Read>, Problem>,
}

impl Read for Parts<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.part.limit() == 0 {
            self.number += 1;
            self.part = (self.next)(self.number).map_err(io::Error::other)?.take(PART_BYTES);
        }
        self.part.read(to)
    }
}

struct Counted<'p> {
    from: Box<dyn Read + 'p>,
    bytes: u64,
    progress: &'p dyn Fn(u64),
}

impl Read for Counted<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let len = self.from.read(to)?;
        self.bytes += len as u64;
        (self.progress)(self.bytes);
        Ok(len)
    }
}
