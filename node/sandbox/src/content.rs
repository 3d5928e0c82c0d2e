//! The contents of files that a build writes. They start out in memory and spill to disk as
//! they grow.
//!
//! ```text
//! Memory   while the total size of all files is below a limit
//! Arena    a piece of one unnamed file that all small files share (there may be a million)
//! Disk     a separate unnamed file, for files so large that there can only be a few
//! ```
//!
//! Guests cannot observe where contents are stored, so moving them to disk never affects the result
//! of a build.

use std::{collections::BTreeSet, io, sync::Arc};

/// Maximum size of a file in the arena. A larger file is stored separately on disk. Only a few
/// hundred files of that size fit within the disk limit, so they need few descriptors.
const ARENA_FILE_BYTES_MAX: u64 = 64 << 20;

/// Maximum total size of the files in memory, in bytes. This keeps the worker's own memory usage
/// small compared with the guest's.
const MEMORY_BYTES_MAX: u64 = 512 << 20;

/// Size of the smallest piece of the arena, in bytes. Every piece size is this value times a power
/// of two.
const PIECE_BYTES_MIN: u64 = 256;

/// Number of different piece sizes. The largest is 128 TiB, which is more than any file in the
/// arena needs.
const PIECE_SIZES: usize = 40;

/// Size of the buffer for copying and zeroing.
const COPY_BUFFER_BYTES: usize = 256 << 10;

/// Storage for contents that are too large for memory.
pub trait Disk: Send {
    /// Creates an empty file, which is deleted when it is dropped.
    fn create(&self) -> io::Result<Arc<dyn DiskFile>>;
}

/// A file on a [`Disk`]. The methods behave like those of `std::fs::File`.
pub trait DiskFile: Send + Sync {
    fn read_exact_at(&self, to: &mut [u8], at: u64) -> io::Result<()>;
    fn write_all_at(&self, from: &[u8], at: u64) -> io::Result<()>;
    fn set_len(&self, len: u64) -> io::Result<()>;
}

/// The storage that all files of a build share, and its limits.
pub(crate) struct Spill {
    disk: Option<Box<dyn Disk>>,
    memory_limit: u64,
    arena_file_max: u64,
    in_memory: u64,
    arena: Arena,
}

impl Spill {
    /// Creates the storage. Without a disk, all contents stay in memory.
    pub(crate) fn new(disk: Option<Box<dyn Disk>>) -> Self {
        match disk {
            Some(_) => Self::with_limits(disk, MEMORY_BYTES_MAX, ARENA_FILE_BYTES_MAX),
            None => Self::with_limits(disk, isize::MAX as u64, isize::MAX as u64),
        }
    }

    pub(crate) fn with_limits(
        disk: Option<Box<dyn Disk>>,
        memory_limit: u64,
        arena_file_max: u64,
    ) -> Self {
        let arena = Arena { file: None, end: 0, free: [const { BTreeSet::new() }; PIECE_SIZES] };
        Self { disk, memory_limit, arena_file_max, in_memory: 0, arena }
    }

    /// Returns empty content that is stored on disk and has room for `len` bytes.
    fn allocate(&mut self, len: u64) -> io::Result<Content> {
        let disk = self.disk.as_ref().ok_or(io::ErrorKind::OutOfMemory)?;
        if len > self.arena_file_max {
            return Ok(Content::Disk { file: disk.create()?, len: 0 });
        }
        let file = match &self.arena.file {
            Some(file) => file.clone(),
            None => self.arena.file.insert(disk.create()?).clone(),
        };
        Ok(Content::Arena { file, piece: self.arena.take(len), len: 0 })
    }
}

/// A file that all small files share. It is divided into pieces, and the offset of each piece is a
/// multiple of its size.
///
/// This is a buddy allocator: when both halves of a piece are free, they are merged, so freed space
/// can be used for pieces of any size. The disk limit applies to the contents, not to the pieces.
/// Every piece above the minimum size is less than twice as large as its content.
struct Arena {
    file: Option<Arc<dyn DiskFile>>,
    end: u64,
    /// Offsets of the free pieces, indexed by size.
    free: [BTreeSet<u64>; PIECE_SIZES],
}

/// A piece of the arena. Its length is `PIECE_BYTES_MIN << size` bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Piece {
    at: u64,
    size: usize,
}

impl Piece {
    fn bytes(self) -> u64 {
        PIECE_BYTES_MIN << self.size
    }
}

impl Arena {
    /// Allocates a piece for `len` bytes. The piece may contain old data.
    fn take(&mut self, len: u64) -> Piece {
        let size = len.div_ceil(PIECE_BYTES_MIN).next_power_of_two().trailing_zeros() as usize;
        let found = (size..PIECE_SIZES)
            .find_map(|size| Some(Piece { at: self.free[size].pop_first()?, size }));
        let mut piece = found.unwrap_or_else(|| self.append(size));
        while piece.size > size {
            piece.size -= 1;
            self.free[piece.size].insert(piece.at + piece.bytes());
        }
        piece
    }

    /// Appends a piece at the end of the file. Bytes skipped to align the piece become free pieces.
    fn append(&mut self, size: usize) -> Piece {
        while !self.end.is_multiple_of(PIECE_BYTES_MIN << size) {
            let size = (self.end / PIECE_BYTES_MIN).trailing_zeros() as usize;
            let skipped = Piece { at: self.end, size };
            self.end += skipped.bytes();
            self.give_back(skipped);
        }
        let piece = Piece { at: self.end, size };
        self.end += piece.bytes();
        piece
    }

    fn give_back(&mut self, mut piece: Piece) {
        while piece.size + 1 < PIECE_SIZES
            && self.free[piece.size].remove(&(piece.at ^ piece.bytes()))
        {
            piece = Piece { at: piece.at & !piece.bytes(), size: piece.size + 1 };
        }
        self.free[piece.size].insert(piece.at);
    }
}

/// The content of one file.
pub(crate) enum Content {
    Memory(Vec<u8>),
    Arena { file: Arc<dyn DiskFile>, piece: Piece, len: u64 },
    Disk { file: Arc<dyn DiskFile>, len: u64 },
}

impl Content {
    pub(crate) const fn empty() -> Self {
        Self::Memory(Vec::new())
    }

    pub(crate) fn len(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::Arena { len, .. } | Self::Disk { len, .. } => *len,
        }
    }

    /// Reads from offset `at`. Returns fewer bytes than requested only at the end of the file.
    pub(crate) fn read(&self, at: u64, to: &mut [u8]) -> io::Result<usize> {
        let left = self.len().saturating_sub(at);
        let n = left.min(to.len() as u64) as usize;
        match self {
            _ if n == 0 => {}
            Self::Memory(bytes) => to[..n].copy_from_slice(&bytes[at as usize..][..n]),
            Self::Arena { file, piece, .. } => file.read_exact_at(&mut to[..n], piece.at + at)?,
            Self::Disk { file, .. } => file.read_exact_at(&mut to[..n], at)?,
        }
        Ok(n)
    }

    /// Writes at offset `at`. If `at` is beyond the end of the file, the gap is filled with zeros.
    pub(crate) fn write(&mut self, at: u64, from: &[u8], spill: &mut Spill) -> io::Result<()> {
        if at > self.len() {
            self.resize(at, spill)?;
        }
        let end = at + from.len() as u64;
        self.make_room(end, spill)?;
        match self {
            Self::Memory(bytes) => {
                let (at, old) = (at as usize, bytes.len());
                let overwritten = from.len().min(old - at);
                bytes[at..][..overwritten].copy_from_slice(&from[..overwritten]);
                bytes.extend_from_slice(&from[overwritten..]);
                spill.in_memory += (bytes.len() - old) as u64;
            }
            Self::Arena { file, piece, len } => {
                file.write_all_at(from, piece.at + at)?;
                *len = end.max(*len);
            }
            Self::Disk { file, len } => {
                file.write_all_at(from, at)?;
                *len = end.max(*len);
            }
        }
        Ok(())
    }

    /// Truncates the content, or extends it with zeros.
    pub(crate) fn resize(&mut self, to: u64, spill: &mut Spill) -> io::Result<()> {
        self.make_room(to, spill)?;
        let old = self.len();
        match self {
            Self::Memory(bytes) => {
                bytes.resize(to as usize, 0);
                if to < old / 2 {
                    bytes.shrink_to_fit();
                }
                spill.in_memory = spill.in_memory - old + to;
            }
            Self::Arena { file, piece, len } => {
                // The piece may still contain data from its previous owner, or from this file
                // before it was truncated.
                let zeros = vec![0; COPY_BUFFER_BYTES.min(to.saturating_sub(old) as usize)];
                let mut at = old;
                while at < to {
                    let n = zeros.len().min((to - at) as usize);
                    file.write_all_at(&zeros[..n], piece.at + at)?;
                    at += n as u64;
                }
                *len = to;
            }
            Self::Disk { file, len } => {
                file.set_len(to)?;
                *len = to;
            }
        }
        self.shrink_storage(spill)
    }

    /// Moves the content to larger storage if its current storage has no room for `len` bytes.
    fn make_room(&mut self, len: u64, spill: &mut Spill) -> io::Result<()> {
        let old = self.len();
        let fits = len <= old
            || match self {
                Self::Memory(_) => {
                    len <= spill.arena_file_max && spill.in_memory - old + len <= spill.memory_limit
                }
                Self::Arena { piece, .. } => len <= piece.bytes(),
                Self::Disk { .. } => true,
            };
        if fits { Ok(()) } else { self.replace(spill.allocate(len)?, spill) }
    }

    /// Moves the content to smaller storage if it has become much smaller. The main purpose is to
    /// free descriptors.
    fn shrink_storage(&mut self, spill: &mut Spill) -> io::Result<()> {
        let len = self.len();
        let place = match self {
            Self::Memory(_) => return Ok(()),
            Self::Arena { piece, .. } => piece.bytes(),
            Self::Disk { .. } => spill.arena_file_max,
        };
        if len > place / 4 || (len > 0 && place == PIECE_BYTES_MIN) {
            return Ok(());
        }
        let new = if len == 0 { Self::empty() } else { spill.allocate(len)? };
        self.replace(new, spill)
    }

    /// Copies the content to `new`, which must be empty and large enough, and releases the old
    /// storage.
    fn replace(&mut self, mut new: Self, spill: &mut Spill) -> io::Result<()> {
        let mut buffer = vec![0; COPY_BUFFER_BYTES.min(self.len() as usize)];
        while new.len() < self.len() {
            let n = self.read(new.len(), &mut buffer)?;
            new.write(new.len(), &buffer[..n], spill)?;
        }
        self.release(spill);
        *self = new;
        Ok(())
    }

    /// Releases the memory or the piece of the arena that holds the content.
    pub(crate) fn release(&self, spill: &mut Spill) {
        match self {
            Self::Memory(bytes) => spill.in_memory -= bytes.len() as u64,
            Self::Arena { piece, .. } => spill.arena.give_back(*piece),
            Self::Disk { .. } => {}
        }
    }
}

/// Implements [`io::Read`] for a [`Content`].
pub(crate) struct Reader<'c> {
    pub(crate) content: &'c Content,
    pub(crate) at: u64,
}

impl io::Read for Reader<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let n = self.content.read(self.at, to)?;
        self.at += n as u64;
        Ok(n)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::{fs::File, os::unix::fs::FileExt};

    use proptest::prelude::*;

    use super::*;

    pub(crate) struct TemporaryFiles;

    impl TemporaryFiles {
        pub(crate) fn disk() -> Option<Box<dyn Disk>> {
            Some(Box::new(Self))
        }
    }

    impl Disk for TemporaryFiles {
        fn create(&self) -> io::Result<Arc<dyn DiskFile>> {
            Ok(Arc::new(tempfile::tempfile()?))
        }
    }

    impl DiskFile for File {
        fn read_exact_at(&self, to: &mut [u8], at: u64) -> io::Result<()> {
            FileExt::read_exact_at(self, to, at)
        }

        fn write_all_at(&self, from: &[u8], at: u64) -> io::Result<()> {
            FileExt::write_all_at(self, from, at)
        }

        fn set_len(&self, len: u64) -> io::Result<()> {
            File::set_len(self, len)
        }
    }

    const MEMORY: u64 = 3000;
    const SINGLE: u64 = 4096;

    #[derive(Debug, Clone)]
    enum Op {
        Write { file: usize, at: u16, bytes: Vec<u8> },
        Resize { file: usize, to: u16 },
        Remove { file: usize },
    }

    const FILES: usize = 12;

    fn op() -> impl Strategy<Value = Op> {
        let bytes = (any::<u8>(), 0..700usize).prop_map(|(byte, len)| vec![byte; len]);
        prop_oneof![
            6 => (0..FILES, 0..6000u16, bytes).prop_map(|(file, at, bytes)| Op::Write { file, at, bytes }),
            2 => (0..FILES, 0..6000u16).prop_map(|(file, to)| Op::Resize { file, to }),
            1 => (0..FILES).prop_map(|file| Op::Remove { file }),
        ]
    }

    fn all(content: &Content) -> Vec<u8> {
        let mut bytes = vec![0; content.len() as usize];
        assert_eq!(content.read(0, &mut bytes).unwrap(), bytes.len());
        bytes
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Checks that contents read back the same wherever they are stored, that memory usage
        /// stays within the limit, and that arena pieces do not overlap.
        #[test]
        fn random_writes_read_back_unchanged(ops in prop::collection::vec(op(), 1..150)) {
            let mut spill = Spill::with_limits(TemporaryFiles::disk(), MEMORY, SINGLE);
            let mut files: Vec<_> = (0..FILES).map(|_| (Content::empty(), Vec::<u8>::new())).collect();
            for op in &ops {
                match op {
                    Op::Write { file, at, bytes } => {
                        let (content, model) = &mut files[*file];
                        content.write(u64::from(*at), bytes, &mut spill).unwrap();
                        let end = usize::from(*at) + bytes.len();
                        model.resize(model.len().max(end), 0);
                        model[usize::from(*at)..end].copy_from_slice(bytes);
                    }
                    Op::Resize { file, to } => {
                        let (content, model) = &mut files[*file];
                        content.resize(u64::from(*to), &mut spill).unwrap();
                        model.resize(usize::from(*to), 0);
                    }
                    Op::Remove { file } => {
                        files[*file].0.release(&mut spill);
                        files[*file] = (Content::empty(), Vec::new());
                    }
                }
                let mut held = 0;
                for (content, model) in &files {
                    prop_assert_eq!(&all(content), model);
                    match content {
                        Content::Memory(bytes) => held += bytes.len() as u64,
                        Content::Arena { len, .. } => prop_assert!(*len <= SINGLE),
                        Content::Disk { len, .. } => prop_assert!(*len > SINGLE / 4),
                    }
                }
                prop_assert_eq!(spill.in_memory, held);
                prop_assert!(held <= MEMORY);
            }
            for (content, _) in &files {
                content.release(&mut spill);
            }
            // The whole arena must be free again, merged into as few pieces as possible.
            let free = (0..PIECE_SIZES).map(|size| spill.arena.free[size].len() as u64 * (PIECE_BYTES_MIN << size));
            prop_assert_eq!(free.sum::<u64>(), spill.arena.end);
            prop_assert!(spill.arena.free.iter().map(BTreeSet::len).sum::<usize>() <= PIECE_SIZES);
            prop_assert_eq!(spill.in_memory, 0);
        }
    }

    /// Checks that storing many small files takes only a bounded amount of memory and a single
    /// descriptor. In the arena, they take up no more than their rounded-up sizes, and freed pieces
    /// are reused.
    #[test]
    fn many_small_files_share_one_descriptor() {
        let mut spill = Spill::with_limits(TemporaryFiles::disk(), MEMORY, SINGLE);
        let descriptors = || std::fs::read_dir("/proc/self/fd").unwrap().count();
        let before = descriptors();
        let mut files: Vec<_> = (0..4000).map(|_| Content::empty()).collect();
        let fill = |files: &mut Vec<Content>, spill: &mut Spill| {
            for (n, content) in files.iter_mut().enumerate() {
                content.write(0, &(n as u32).to_le_bytes().repeat(70), spill).unwrap();
            }
        };
        fill(&mut files, &mut spill);
        assert!(spill.in_memory <= MEMORY);
        // The margin allows for descriptors that other tests open at the same time.
        assert!(descriptors() < before + 500);
        let end = spill.arena.end;
        assert!(end <= 4000 * 512, "{end} bytes for 4000 files of 280");
        for content in &mut files {
            content.resize(0, &mut spill).unwrap();
        }
        fill(&mut files, &mut spill);
        assert_eq!(spill.arena.end, end);
        for (n, content) in files.iter().enumerate() {
            assert_eq!(all(content), (n as u32).to_le_bytes().repeat(70));
        }
    }
}
