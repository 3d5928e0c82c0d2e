//! Zip archives, including Zip64 archives with 64-bit sizes.
//!
//! A zip file describes each entry twice: in the central directory at the end of the archive, and
//! in a local header before the file. Tools that read only one of them can see different contents
//! in the same archive. Therefore, both must have the same name and compression method, and entries
//! must not overlap.

use std::collections::BTreeMap;
use std::io::{BufRead, Read, Seek, SeekFrom};

use deflate64::Deflate64Decoder;
use flate2::bufread::DeflateDecoder;
use flate2::{Crc, CrcReader};

use crate::compression::Compression;
use crate::destination::{Destination, TARGET_BYTES};
use crate::names;
use crate::problem::{EntryProblem, Problem};

const LOCAL: [u8; 4] = *b"PK\x03\x04";
const CENTRAL: [u8; 4] = *b"PK\x01\x02";
const END: [u8; 4] = *b"PK\x05\x06";
const END_64: [u8; 4] = *b"PK\x06\x06";
const LOCATOR_64: [u8; 4] = *b"PK\x06\x07";

const LOCAL_BYTES: usize = 30;
const CENTRAL_BYTES: usize = 46;
const END_BYTES: usize = 22;
const END_64_BYTES: usize = 56;
const LOCATOR_64_BYTES: usize = 20;

/// Maximum length of the end record with its comment and any padding.
const TAIL_BYTES: u64 = 2 << 20;

const MALFORMED: Problem = Problem::Malformed("directory of a zip file");

/// Returns `true` if a file that begins with `start` is a zip file. An empty archive has only an
/// end record.
pub(crate) fn is_zip(start: &[u8]) -> bool {
    start.starts_with(&LOCAL) || start.starts_with(&END)
}

/// Returns `true` if a zip archive follows other data, such as a program that unpacks it.
pub(crate) fn has_directory<R: BufRead + Seek>(archive: &mut R) -> bool {
    Directory::find(archive).is_ok()
}

/// Unpacks all entries, in the order of the central directory.
pub(crate) fn unpack<R: BufRead + Seek>(
    archive: &mut R,
    destination: &mut Destination<'_>,
) -> Result<(), EntryProblem> {
    let directory = Directory::find(archive)?;
    let mut used = Used::default();
    destination.has_versions = true;
    if directory.has_trailer {
        destination.notices.add("ignored", Problem::TrailingData);
    }
    let mut at = directory.start;
    for _ in 0..directory.count {
        if at >= directory.end {
            return Err(MALFORMED.into());
        }
        let mut entry = Entry::read(archive, &mut at)?;
        entry.offset = entry.offset.checked_add(directory.prefix).ok_or(MALFORMED)?;
        entry
            .seek_content(archive, directory.start, &mut used)
            .map_err(|problem| problem.of(&entry.name))?;
        entry.unpack(archive, destination).map_err(|problem| problem.of(&entry.name))?;
    }
    if at != directory.end {
        return Err(MALFORMED.into());
    }
    Ok(())
}

/// The position of the central directory, and the number of entries in it.
struct Directory {
    start: u64,
    end: u64,
    count: u64,
    /// The number of bytes before the archive that its offsets do not include.
    prefix: u64,
    has_trailer: bool,
}

impl Directory {
    fn find<R: BufRead + Seek>(archive: &mut R) -> Result<Self, Problem> {
        let length = archive.seek(SeekFrom::End(0)).map_err(Problem::Read)?;
        let tail_start = length.saturating_sub(TAIL_BYTES);
        let mut tail = Vec::new();
        seek(archive, tail_start)?;
        archive.read_to_end(&mut tail).map_err(Problem::Read)?;

        // A comment and padding can follow the end record.
        let (at, end, trailer) = tail
            .windows(END_BYTES)
            .enumerate()
            .rev()
            .filter(|(_, end)| end.starts_with(&END))
            .find_map(|(at, end)| {
                Some((at, end, tail.get(at + END_BYTES + usize::from(u16_at(end, 20))..)?))
            })
            .ok_or(Problem::Truncated)?;
        let mut limit = tail_start + at as u64;
        let mut count = u64::from(u16_at(end, 10));
        let mut size = u64::from(u32_at(end, 12));
        let mut start = u64::from(u32_at(end, 16));
        let mut is_one_disk = u16_at(end, 8) == u16_at(end, 10) && u16_at(end, 4) == u16_at(end, 6);

        if let Some(locator_at) = limit.checked_sub(LOCATOR_64_BYTES as u64) {
            let locator: [u8; LOCATOR_64_BYTES] = bytes_at(archive, locator_at)?;
            if locator.starts_with(&LOCATOR_64) {
                limit = u64_at(&locator, 8);
                if limit > locator_at {
                    return Err(MALFORMED);
                }
                let end: [u8; END_64_BYTES] = bytes_at(archive, limit)?;
                if !end.starts_with(&END_64) {
                    return Err(MALFORMED);
                }
                count = u64_at(&end, 32);
                size = u64_at(&end, 40);
                start = u64_at(&end, 48);
                is_one_disk = u64_at(&end, 24) == count && u32_at(&end, 16) == u32_at(&end, 20);
            }
        }
        if !is_one_disk {
            return Err(Problem::Unsupported("a zip file in several parts"));
        }
        let prefix =
            start.checked_add(size).and_then(|end| limit.checked_sub(end)).ok_or(MALFORMED)?;
        // This would be an inner archive, or the last of two. The other entries would get lost.
        if prefix > 0 && bytes_at(archive, 0)? == LOCAL {
            return Err(MALFORMED);
        }
        let has_trailer = trailer.iter().any(|byte| *byte != 0);
        Ok(Self { start: start + prefix, end: limit, count, prefix, has_trailer })
    }
}

/// An entry of the central directory.
struct Entry {
    name: Vec<u8>,
    /// The name with `/` as the separator, and in UTF-8 if its encoding is known.
    path: Vec<u8>,
    is_guessed: bool,
    method: u16,
    flags: u16,
    crc: u32,
    packed: u64,
    size: u64,
    /// The offset of the local header.
    offset: u64,
    /// The file type from the Unix mode, or 0 if there is none.
    kind: u32,
}

impl Entry {
    /// Reads the entry at `at`, and moves `at` to the next entry.
    fn read<R: BufRead + Seek>(archive: &mut R, at: &mut u64) -> Result<Self, Problem> {
        let header: [u8; CENTRAL_BYTES] = bytes_at(archive, *at)?;
        if !header.starts_with(&CENTRAL) {
            return Err(MALFORMED);
        }
        let name = bytes(archive, u16_at(&header, 28))?;
        let extra = bytes(archive, u16_at(&header, 30))?;
        let comment = u16_at(&header, 32);
        *at += (CENTRAL_BYTES + name.len() + extra.len()) as u64 + u64::from(comment);
        let is_unix = matches!(header[5], 3 | 19); // Unix or macOS.
        let mut entry = Self {
            path: name.clone(),
            is_guessed: false,
            name,
            flags: u16_at(&header, 8),
            method: u16_at(&header, 10),
            crc: u32_at(&header, 16),
            packed: u64::from(u32_at(&header, 20)),
            size: u64::from(u32_at(&header, 24)),
            offset: u64::from(u32_at(&header, 42)),
            kind: if is_unix { u32_at(&header, 38) >> 16 & 0o170_000 } else { 0 },
        };
        entry.read_extra(&extra)?;
        if !is_unix {
            entry.is_guessed = str::from_utf8(&entry.path).is_err();
            entry.path = names::from_windows(&entry.path).into();
            let has_directory_attribute = header[38] & 0x10 != 0;
            if has_directory_attribute && entry.size == 0 {
                entry.path.push(b'/');
            }
        }
        Ok(entry)
    }

    /// Reads the name in UTF-8, and the values that do not fit into 32 bits.
    fn read_extra(&mut self, mut extra: &[u8]) -> Result<(), Problem> {
        while let Some((head, rest)) = extra.split_at_checked(4) {
            let length = usize::from(u16_at(head, 2));
            // Some programs align the entries with arbitrary bytes.
            let Some((mut field, rest)) = rest.split_at_checked(length) else { break };
            extra = rest;
            if let (0x7075, [1, _, _, _, _, _, ..]) = (u16_at(head, 0), field) {
                let mut crc = Crc::new();
                crc.update(&self.name);
                if crc.sum() == u32_at(field, 1) {
                    self.path = field[5..].to_vec();
                }
            }
            if u16_at(head, 0) != 1 {
                continue;
            }
            for number in [&mut self.size, &mut self.packed, &mut self.offset] {
                if *number == u64::from(u32::MAX) {
                    let (value, rest) = field.split_first_chunk().ok_or(MALFORMED)?;
                    *number = u64::from_le_bytes(*value);
                    field = rest;
                }
            }
        }
        Ok(())
    }

    /// Unpacks the entry if it is selected. `archive` is at its content.
    fn unpack<R: BufRead + Seek>(
        &self,
        archive: &mut R,
        destination: &mut Destination<'_>,
    ) -> Result<(), Problem> {
        const DIRECTORY: u32 = 0o040_000;
        const SYMLINK: u32 = 0o120_000;

        let is_directory = self.path.ends_with(b"/") || self.kind == DIRECTORY;
        let Some(path) = destination.choose(&self.path, is_directory)? else {
            return Ok(());
        };
        if self.is_guessed {
            destination.notices.add("read as code page 437, because the name is not UTF-8", &path);
        }
        if is_directory {
            if self.size != 0 {
                return Err(Problem::Size);
            }
            return destination.directory(&path);
        }
        match self.kind {
            SYMLINK => {
                let mut target = Vec::new();
                self.content(archive, |content| {
                    let limit = TARGET_BYTES as u64 + 1;
                    let read = content.take(limit).read_to_end(&mut target);
                    read.map(|count| count as u64).map_err(Problem::Read)
                })?;
                destination.symlink(&path, &target)
            }
            // zip stores what it has read from a pipe with the mode of that pipe.
            _ => self.content(archive, |content| destination.file(&path, content)),
        }
    }

    /// Seeks to the content of the entry, and checks that the local header agrees with the central
    /// directory.
    fn seek_content<R: BufRead + Seek>(
        &self,
        archive: &mut R,
        limit: u64,
        used: &mut Used,
    ) -> Result<(), Problem> {
        const ENCRYPTED: u16 = 1 | 1 << 6 | 1 << 13;
        if self.flags & ENCRYPTED != 0 {
            return Err(Problem::Unsupported("encryption"));
        }
        let header: [u8; LOCAL_BYTES] = bytes_at(archive, self.offset)?;
        let name = bytes(archive, u16_at(&header, 26))?;
        let slash = |byte: &u8| if *byte == b'\\' { b'/' } else { *byte };
        let agrees = header.starts_with(&LOCAL)
            && name.iter().map(slash).eq(self.name.iter().map(slash))
            && u16_at(&header, 8) == self.method;
        if !agrees {
            return Err(Problem::Malformed("two headers that disagree"));
        }
        let extra = u16_at(&header, 28);
        let start = self.offset + (LOCAL_BYTES + name.len()) as u64 + u64::from(extra);
        let end = start.checked_add(self.packed).filter(|end| *end <= limit);
        let end = end.ok_or(MALFORMED)?;
        used.add(self.offset, end)?;
        seek(archive, start)
    }

    /// Passes the content to `take`, which returns the byte count. Verifies the length and the
    /// checksum.
    fn content<R: BufRead>(
        &self,
        archive: &mut R,
        take: impl FnOnce(&mut dyn Read) -> Result<u64, Problem>,
    ) -> Result<(), Problem> {
        let mut packed = archive.take(self.packed);
        // Read up to one byte more than expected, to detect a file that is too long.
        let limit = self.size.saturating_add(1);
        let decoder: Box<dyn Read> = match self.method {
            _ if self.packed == 0 => Box::new(std::io::empty()),
            0 => Box::new(&mut packed),
            8 => Box::new(DeflateDecoder::new(&mut packed)),
            9 => Box::new(Deflate64Decoder::with_buffer(&mut packed)),
            12 => Compression::Bzip2.reader(&mut packed).map_err(Problem::Read)?,
            93 => Compression::Zstd.reader(&mut packed).map_err(Problem::Read)?,
            95 => Compression::Xz.reader(&mut packed).map_err(Problem::Read)?,
            _ => return Err(Problem::Unsupported("this method of compression")),
        };
        let mut content = CrcReader::new(decoder.take(limit));
        let size = take(&mut content)?;
        let crc = content.crc().sum();
        drop(content);
        if size != self.size || packed.limit() > 0 {
            return Err(Problem::Size);
        }
        if crc != self.crc {
            return Err(Problem::Checksum);
        }
        Ok(())
    }
}

/// The byte ranges of the archive that belong to entries. If entries could overlap, a small archive
/// could contain a gigabyte of files that share the same bytes.
#[derive(Default)]
struct Used(BTreeMap<u64, u64>);

impl Used {
    fn add(&mut self, start: u64, end: u64) -> Result<(), Problem> {
        let before = self.0.range(..end).next_back();
        if before.is_some_and(|(_, other_end)| *other_end > start) {
            return Err(Problem::Malformed("two entries that overlap"));
        }
        self.0.insert(start, end);
        Ok(())
    }
}

fn seek(archive: &mut impl Seek, at: u64) -> Result<(), Problem> {
    archive.seek(SeekFrom::Start(at)).map_err(Problem::Read)?;
    Ok(())
}

fn bytes_at<const N: usize>(archive: &mut (impl Read + Seek), at: u64) -> Result<[u8; N], Problem> {
    seek(archive, at)?;
    let mut bytes = [0; N];
    archive.read_exact(&mut bytes).map_err(Problem::Read)?;
    Ok(bytes)
}

fn bytes(archive: &mut impl Read, count: u16) -> Result<Vec<u8>, Problem> {
    let mut bytes = vec![0; usize::from(count)];
    archive.read_exact(&mut bytes).map_err(Problem::Read)?;
    Ok(bytes)
}

/// Reads the 16-bit number at offset `at` of a header, which must be long enough.
fn u16_at(header: &[u8], at: usize) -> u16 {
    u16::from(header[at]) | u16::from(header[at + 1]) << 8
}

fn u32_at(header: &[u8], at: usize) -> u32 {
    u32::from(u16_at(header, at)) | u32::from(u16_at(header, at + 2)) << 16
}

fn u64_at(header: &[u8], at: usize) -> u64 {
    u64::from(u32_at(header, at)) | u64::from(u32_at(header, at + 4)) << 32
}
