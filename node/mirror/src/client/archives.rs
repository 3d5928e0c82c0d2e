//! Downloads archives: as patches, compressed, in parts, or plain (SPEC §25.2).

use std::io::{self, Read};

use protocol::{id::NarHash, output::Output};
use store::{AddArchiveError, DiskError, Store, compression};
use tracing::debug;

use super::{Mirrors, Outcome, Pace, Problem, lock};
use crate::{Address, FIRST_PART, PART_BYTES, archive_path, patch_path};

/// The form in which a mirror has an archive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Compressed,
    /// Compressed, and cut into files of [`PART_BYTES`].
    Parts,
    Plain,
}

impl Form {
    /// Returns the suffix of the only file, or of the first part.
    fn suffix(self) -> &'static str {
        match self {
            Self::Compressed => ".zst",
            Self::Parts => FIRST_PART,
            Self::Plain => "",
        }
    }
}

impl Mirrors {
    /// Adds an archive to the store. Returns `false` if no mirror has it. `progress` receives the
    /// number of uncompressed bytes.
    pub fn archive(
        &self,
        store: &Store,
        archive: Output,
        progress: &dyn Fn(u64),
    ) -> Result<bool, DiskError> {
        let download = Download { mirrors: self, store, archive, progress };
        for form in [Form::Compressed, Form::Parts, Form::Plain] {
            if form == Form::Parts && download.bytes_max() < PART_BYTES {
                continue;
            }
            if self.try_each(Pace::Patient, |mirror, pace| download.attempt(mirror, pace, form))? {
                store.share(None, [&archive.nar])?;
                return Ok(true);
            }
        }
        // Only now does it matter that a mirror may have denied the archive.
        let path = archive_path(&archive.nar) + Form::Compressed.suffix();
        let mirrors = lock(&self.answering).clone();
        for mirror in mirrors.iter().filter(|mirror| self.denial(mirror, &path).is_some()) {
            self.blame(mirror, Problem::Missing(path.clone()));
        }
        Ok(false)
    }
}

#[doc(hidden)]
impl Mirrors {
    /// Like [`Mirrors::archive`], with the patch from `base`. Reports no fault, because the caller
    /// then asks for the whole archive.
    pub fn patch(
        &self,
        store: &Store,
        archive: Output,
        base: &NarHash,
        progress: &dyn Fn(u64),
    ) -> Result<bool, DiskError> {
        let Some(earlier) = store.open_base(base) else { return Ok(false) };
        let download = Download { mirrors: self, store, archive, progress };
        let path = patch_path(&archive.nar, base);

        let mirrors = lock(&self.answering).clone();
        let pace = if mirrors.len() == 1 { Pace::Slow } else { Pace::Brisk };
        for mirror in &mirrors {
            let Ok(opened) = self.open(mirror, &path, 0..u64::MAX, pace) else { continue };
            match download.add_compressed(opened.body, Some(earlier.bytes())) {
                Ok(()) => return store.share(None, [&archive.nar]).map(|()| true),
                Err(AddArchiveError::Disk(error)) => return Err(error),
                Err(error) => debug!(path, %error, "cannot use a patch"),
            }
        }
        Ok(false)
    }
}

/// The download of one archive into a store.
struct Download<'d> {
    mirrors: &'d Mirrors,
    store: &'d Store,
    archive: Output,
    progress: &'d dyn Fn(u64),
}

impl Download<'_> {
    fn bytes_max(&self) -> u64 {
        compression::encoded_bytes_max(self.archive.size)
    }

    /// Asks one mirror for one form of the archive.
    fn attempt(&self, mirror: &Address, pace: Pace, form: Form) -> Result<Outcome, DiskError> {
        let base = archive_path(&self.archive.nar);
        let path = format!("{base}{}", form.suffix());
        let open = |path: &str| Ok(self.mirrors.open(mirror, path, 0..u64::MAX, pace)?.body);
        let body = match open(&path) {
            Ok(body) => body,
            Err(Problem::Missing(_)) => return Ok(Outcome::Continue),
            Err(problem) => return Ok(Outcome::Failed(problem)),
        };
        let added = match form {
            Form::Compressed => self.add_compressed(body, None),
            Form::Parts => self.add_compressed(
                Parts {
                    part: body.take(PART_BYTES),
                    number: 0,
                    open_part: &|number| open(&format!("{base}.zst.{number}")),
                },
                None,
            ),
            Form::Plain => self.add(Box::new(body.take(self.bytes_max()))),
        };
        match added {
            Ok(()) => Ok(Outcome::Done),
            Err(AddArchiveError::Disk(error)) => Err(error),
            Err(error) => Ok(Outcome::Failed(Problem::invalid(&path)(error))),
        }
    }

    fn add_compressed(&self, body: impl Read, base: Option<&[u8]>) -> Result<(), AddArchiveError> {
        let decoder = compression::decode(body, self.archive.size, base);
        self.add(Box::new(decoder.map_err(AddArchiveError::Source)?))
    }

    fn add(&self, from: Box<dyn Read + '_>) -> Result<(), AddArchiveError> {
        let counted = Counted { from, bytes: 0, progress: self.progress };
        self.store.add_archive(counted, Some(self.archive.nar), self.archive.size)?;
        Ok(())
    }
}

/// Joins the parts of a file. Only the last part is not full.
struct Parts<'n> {
    part: io::Take<Box<dyn Read>>,
    number: u64,
    open_part: &'n dyn Fn(u64) -> Result<Box<dyn Read>, Problem>,
}

impl Read for Parts<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.part.limit() == 0 {
            self.number += 1;
            self.part = (self.open_part)(self.number).map_err(io::Error::other)?.take(PART_BYTES);
        }
        self.part.read(to)
    }
}

/// Reports the number of bytes that have been read so far.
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
