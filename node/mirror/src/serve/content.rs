//! The bytes of a served file, which do not change while clients read parts of them.

use std::{
    fs::File,
    io::{self, Cursor, Read, Seek, SeekFrom, Write},
    ops::Range,
    sync::Mutex,
    time::UNIX_EPOCH,
};

use store::Store;
use tempfile::SpooledTempFile;

use super::lock;

/// Maximum size of a made file that stays in memory, in bytes.
const IN_MEMORY_BYTES_MAX: usize = 16 << 10;

trait Source: Read + Seek + Send {}

impl<T: Read + Seek + Send> Source for T {}

pub struct Content {
    pub len: u64,
    /// A strong `ETag`, with its quotes.
    pub tag: String,
    source: Mutex<Box<dyn Source>>,
}

impl Content {
    pub fn from_file(file: File) -> io::Result<Self> {
        let metadata = file.metadata()?;
        let modified = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        let tag = format!("\"{:x}-{:x}\"", modified.as_nanos(), metadata.len());
        Ok(Self { len: metadata.len(), tag, source: Mutex::new(Box::new(file)) })
    }

    pub fn from_static(bytes: &'static [u8]) -> Self {
        let source = Mutex::new(Box::new(Cursor::new(bytes)) as _);
        Self { len: bytes.len() as u64, tag: tag(blake3::hash(bytes)), source }
    }

    pub fn read(&self, part: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; (part.end - part.start) as usize];
        let mut source = lock(&self.source);
        source.seek(SeekFrom::Start(part.start))?;
        source.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

fn tag(hash: blake3::Hash) -> String {
    format!("\"{}\"", &hash.to_hex()[..32])
}

/// A file that is being made.
pub(super) struct Draft {
    file: SpooledTempFile,
    hasher: blake3::Hasher,
}

impl Draft {
    pub(super) fn new(store: &Store) -> Self {
        let file = SpooledTempFile::new_in(IN_MEMORY_BYTES_MAX, store.temp_path());
        Self { file, hasher: blake3::Hasher::new() }
    }

    pub(super) fn finish(mut self) -> io::Result<Content> {
        let len = self.file.stream_position()?;
        Ok(Content {
            len,
            tag: tag(self.hasher.finalize()),
            source: Mutex::new(Box::new(self.file)),
        })
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = self.file.write(bytes)?;
        self.hasher.update(&bytes[..len]);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
