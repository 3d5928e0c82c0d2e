//! Tar archives in the ustar format, including support for GNU tar's long names and for pax
//! extended headers.
//!
//! Parsing is strict wherever other tools disagree with each other, because attacks exploit such
//! differences. Headers must have valid checksums. No entry after the end marker counts.

use std::io::{ErrorKind, Read};

use crate::compression::skip;
use crate::destination::Destination;
use crate::problem::{EntryProblem, Problem};
use crate::sparse::{self, Expanded};

/// Size of a block, in bytes. Headers and contents are padded to full blocks.
pub(crate) const BLOCK_BYTES: usize = 512;

/// Maximum length of an extended header, in bytes. Such headers contain names of up to a few KiB,
/// and other fields that are ignored.
const EXTENDED_BYTES: u64 = 1024 * 1024;

type Block = [u8; BLOCK_BYTES];

/// Returns `true` if a file that begins with `start` is a tar archive. An empty archive consists of
/// zeros.
pub(crate) fn is_tar(start: &[u8]) -> bool {
    let Ok(block) = <&Block>::try_from(start) else {
        return false;
    };
    Header(block).has_ustar_magic() || Header(block).has_checksum() || is_zero(block)
}

/// Unpacks all entries up to the end of `archive`.
pub(crate) fn unpack(
    archive: &mut dyn Read,
    destination: &mut Destination<'_>,
) -> Result<(), EntryProblem> {
    let mut extended = Extended::default();
    destination.has_versions = true;
    loop {
        let start = crate::start(archive)?;
        if is_zero(&start) {
            if extended != Extended::default() {
                return Err(Problem::Malformed("extended header without an entry").into());
            }
            if start.is_empty() {
                destination.notices.add("the archive may be incomplete", "it has no end marker");
            }
            if has_trailer(archive)? {
                destination.notices.add("ignored", Problem::TrailingData);
            }
            return Ok(());
        }
        let block = start.try_into().map_err(|_| Problem::Truncated)?;
        let header = Header(&block);
        let name = extended
            .sparse_path
            .as_ref()
            .or(extended.path.as_ref())
            .cloned()
            .unwrap_or_else(|| header.name());
        let unpacked = if header.is_extended() {
            header.checked().and_then(|()| extended.read(&header, archive))
        } else {
            let extended = std::mem::take(&mut extended);
            header.checked().and_then(|()| entry(&header, &name, extended, archive, destination))
        };
        unpacked.map_err(|problem| problem.of(&name))?;
    }
}

/// The fields from the extended headers that precede an entry.
#[derive(Default, PartialEq, Eq)]
struct Extended {
    path: Option<Vec<u8>>,
    link: Option<Vec<u8>>,
    size: Option<u64>,
    sparse_path: Option<Vec<u8>>,
    sparse_size: Option<u64>,
    /// Empty if the map is at the start of the content.
    sparse_map: Vec<u64>,
}

impl Extended {
    fn read(&mut self, header: &Header<'_>, archive: &mut dyn Read) -> Result<(), Problem> {
        let size = header.size()?;
        if size > EXTENDED_BYTES {
            return Err(Problem::Unsupported("an extended header this long"));
        }
        let mut content = Vec::new();
        let read = (&mut *archive).take(size).read_to_end(&mut content);
        read.map_err(Problem::Read)?;
        if (content.len() as u64) < size {
            return Err(Problem::Truncated);
        }
        skip_padding(archive, size)?;
        match header.kind() {
            b'L' => self.path = Some(text(&content).to_vec()),
            b'K' => self.link = Some(text(&content).to_vec()),
            b'x' | b'X' => self.read_pax(&content)?,
            _ => {
                // This header applies to the whole archive. It usually contains only a commit id,
                // which is ignored.
                let mut global = Self::default();
                global.read_pax(&content)?;
                if global != Self::default() {
                    return Err(Problem::Unsupported("a path or size for all entries"));
                }
            }
        }
        Ok(())
    }

    fn add_to_map(&mut self, number: Option<u64>) -> Result<(), Problem> {
        let number = number.filter(|_| self.sparse_map.len() < sparse::NUMBERS_MAX);
        self.sparse_map.push(number.ok_or(sparse::MALFORMED)?);
        Ok(())
    }

    /// Reads a map in GNU's format, which begins in the header and can continue in further blocks.
    fn read_gnu_map(&mut self, header: &Header<'_>, archive: &mut dyn Read) -> Result<(), Problem> {
        self.sparse_size = Some(number(&header.0[483..495]).ok_or(sparse::MALFORMED)?);
        let mut fields = header.0[386..483].to_vec();
        loop {
            for field in fields.chunks_exact(12).take_while(|field| !is_zero(field)) {
                self.add_to_map(number(field))?;
            }
            if fields.ends_with(&[0]) {
                return Ok(());
            }
            fields = block(archive)?[..505].to_vec();
        }
    }

    /// Reads a map from whole blocks of lines: the number of parts, and two numbers for each.
    fn read_content_map(&mut self, content: &mut dyn Read) -> Result<(), Problem> {
        let mut line = Vec::new();
        while line.len() < BLOCK_BYTES {
            for byte in block(content)? {
                if byte != b'\n' {
                    line.push(byte);
                    continue;
                }
                self.add_to_map(decimal(&std::mem::take(&mut line)))?;
                if self.sparse_map[0].saturating_mul(2) < self.sparse_map.len() as u64 {
                    self.sparse_map.remove(0);
                    return Ok(());
                }
            }
        }
        Err(sparse::MALFORMED)
    }

    /// Reads records of the form `LENGTH KEY=VALUE\n`. `LENGTH` is the length of the whole record.
    fn read_pax(&mut self, mut content: &[u8]) -> Result<(), Problem> {
        const MALFORMED: Problem = Problem::Malformed("extended header of pax");
        while !is_zero(content) {
            let blank = content.iter().position(|byte| *byte == b' ');
            let (length, _) = content.split_at(blank.ok_or(MALFORMED)?);
            let length = decimal(length).ok_or(MALFORMED)?;
            let (record, rest) = usize::try_from(length)
                .ok()
                .and_then(|length| content.split_at_checked(length))
                .ok_or(MALFORMED)?;
            content = rest;
            let record = record.strip_suffix(b"\n").ok_or(MALFORMED)?;
            let record = record.get(blank.ok_or(MALFORMED)? + 1..).ok_or(MALFORMED)?;
            let equals = record.iter().position(|byte| *byte == b'=');
            let (key, value) = record.split_at(equals.ok_or(MALFORMED)?);
            let value = &value[1..];
            let is_used = [&b"path"[..], b"linkpath", b"size"].contains(&key);
            if is_used && value.is_empty() {
                return Err(MALFORMED);
            }
            match key {
                b"path" => self.path = Some(value.to_vec()),
                b"linkpath" => self.link = Some(value.to_vec()),
                b"size" => self.size = Some(decimal(value).ok_or(MALFORMED)?),
                b"GNU.sparse.name" => self.sparse_path = Some(value.to_vec()),
                b"GNU.sparse.size" | b"GNU.sparse.realsize" => {
                    self.sparse_size = Some(decimal(value).ok_or(MALFORMED)?);
                }
                b"GNU.sparse.map" | b"GNU.sparse.offset" | b"GNU.sparse.numbytes" => {
                    value
                        .split(|byte| *byte == b',')
                        .try_for_each(|it| self.add_to_map(decimal(it)))?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Unpacks one entry, whose header has already been read.
fn entry(
    header: &Header<'_>,
    name: &[u8],
    mut extended: Extended,
    archive: &mut dyn Read,
    destination: &mut Destination<'_>,
) -> Result<(), Problem> {
    let size = match extended.size {
        Some(size) => size,
        None => header.size()?,
    };
    let link = extended.link.clone().unwrap_or_else(|| header.link());
    match header.kind() {
        // Before ustar, a directory was a file with a `/` at the end of its name.
        0 | b'0' if name.ends_with(b"/") && size == 0 => directory(name, destination),
        0 | b'0' | b'7' => file(name, size, extended, archive, destination),
        b'1' | b'2' if size != 0 => Err(Problem::Unsupported("content without a file")),
        b'1' => match destination.choose(name, false)? {
            Some(path) => destination.hard_link(&path, &link),
            None => Ok(()),
        },
        b'2' => match destination.choose(name, false)? {
            Some(path) => destination.symlink(&path, &link),
            None => Ok(()),
        },
        b'5' => directory(name, destination),
        b'3' | b'4' | b'6' => {
            if let Some(path) = destination.choose(name, false)? {
                destination.notices.add("left out devices and pipes", path);
            }
            Ok(())
        }
        b'S' => {
            extended.read_gnu_map(header, archive)?;
            file(name, size, extended, archive, destination)
        }
        // The name of a volume, or a directory of an incremental backup with its listing.
        kind @ (b'V' | b'D') => {
            skip(archive, size).map_err(Problem::Read)?;
            skip_padding(archive, size)?;
            if kind == b'D' { directory(name, destination) } else { Ok(()) }
        }
        _ => Err(Problem::Unsupported("an entry of this type")),
    }
}

fn directory(name: &[u8], destination: &mut Destination<'_>) -> Result<(), Problem> {
    match destination.choose(name, true)? {
        Some(path) => destination.directory(&path),
        None => Ok(()),
    }
}

fn file(
    name: &[u8],
    size: u64,
    mut extended: Extended,
    archive: &mut dyn Read,
    destination: &mut Destination<'_>,
) -> Result<(), Problem> {
    match destination.choose(name, false)? {
        Some(path) => {
            let mut stored = (&mut *archive).take(size);
            let whole = extended.sparse_size.unwrap_or(size);
            if extended.sparse_size.is_none() {
                extended.sparse_map = vec![0, size];
            } else if extended.sparse_map.is_empty() && size > 0 {
                extended.read_content_map(&mut stored)?;
            }
            if destination.file(&path, &mut Expanded::new(stored, &extended.sparse_map, whole)?)?
                < whole
            {
                return Err(Problem::Truncated);
            }
        }
        None => skip(archive, size).map_err(Problem::Read)?,
    }
    skip_padding(archive, size)
}

/// A block with the metadata of an entry.
struct Header<'a>(&'a Block);

impl Header<'_> {
    fn checked(&self) -> Result<(), Problem> {
        if self.has_checksum() {
            return Ok(());
        }
        Err(Problem::Checksum)
    }

    /// Returns `true` if the checksum is valid. It is computed as if its own field contained only
    /// spaces.
    fn has_checksum(&self) -> bool {
        let sum: u64 = self.0.iter().copied().map(u64::from).sum();
        let own: u64 = self.0[148..156].iter().copied().map(u64::from).sum();
        let blanks = 8 * u64::from(b' ');
        let unsigned = sum - own + blanks;
        // Some old programs have added signed bytes.
        let negative = self.0.iter().filter(|byte| !byte.is_ascii()).count() as u64;
        number(&self.0[148..156])
            .is_some_and(|it| it == unsigned || it + 256 * negative == unsigned)
    }

    fn has_ustar_magic(&self) -> bool {
        self.0[257..262] == *b"ustar"
    }

    fn kind(&self) -> u8 {
        self.0[156]
    }

    /// Returns `true` if this header contains additional fields for the next entry or for all
    /// entries.
    fn is_extended(&self) -> bool {
        matches!(self.kind(), b'L' | b'K' | b'x' | b'X' | b'g')
    }

    fn name(&self) -> Vec<u8> {
        let name = text(&self.0[..100]);
        let prefix = text(&self.0[345..500]);
        // GNU tar uses these bytes for other fields. In its headers, the magic ends with spaces.
        let has_prefix = self.0[257..263] == *b"ustar\0" && !prefix.is_empty();
        if has_prefix { [prefix, name].join(&b'/') } else { name.to_vec() }
    }

    fn link(&self) -> Vec<u8> {
        text(&self.0[157..257]).to_vec()
    }

    fn size(&self) -> Result<u64, Problem> {
        number(&self.0[124..136]).ok_or(Problem::Malformed("size in a header"))
    }
}

fn block(archive: &mut dyn Read) -> Result<Block, Problem> {
    let mut block = [0; BLOCK_BYTES];
    match archive.read_exact(&mut block) {
        Ok(()) => Ok(block),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(Problem::Truncated),
        Err(error) => Err(Problem::Read(error)),
    }
}

/// Returns `true` if anything but zeros follows the end marker, such as a signature or a second
/// archive. Reading to the end also verifies the checksum of the compressed data.
fn has_trailer(archive: &mut dyn Read) -> Result<bool, Problem> {
    let mut has_data = false;
    loop {
        match crate::start(archive) {
            Ok(block) if block.is_empty() => return Ok(has_data),
            Ok(block) if is_zero(&block) => {}

            Ok(_) => has_data = true,
            Err(Problem::Read(error)) if error.get_ref().is_some_and(|it| it.is::<Problem>()) => {
                return Ok(true);
            }
            Err(problem) => return Err(problem),
        }
    }
}

fn skip_padding(archive: &mut dyn Read, size: u64) -> Result<(), Problem> {
    let block = BLOCK_BYTES as u64;
    skip(archive, (block - size % block) % block).map_err(Problem::Read)
}

/// Returns the text before the first NUL.
fn text(field: &[u8]) -> &[u8] {
    field.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// Parses a number in a header. It consists of octal digits surrounded by spaces and NULs, or of
/// binary data after the byte 0x80.
fn number(field: &[u8]) -> Option<u64> {
    if let [0x80, binary @ ..] = field {
        let (high, low) = binary.split_last_chunk::<8>()?;
        return is_zero(high).then(|| u64::from_be_bytes(*low));
    }
    let is_blank = |byte: &u8| matches!(byte, b' ' | 0);
    let start = field.iter().position(|byte| !is_blank(byte));
    let digits = &field[start.unwrap_or(field.len())..];
    let end = digits.iter().position(is_blank).unwrap_or(digits.len());
    let (digits, rest) = digits.split_at(end);
    let is_number =
        rest.iter().all(is_blank) && digits.iter().all(|byte| (b'0'..=b'7').contains(byte));
    // There are at most twelve digits of three bits each, so the number fits into 64 bits.
    is_number.then(|| digits.iter().fold(0, |number, digit| number << 3 | u64::from(digit - b'0')))
}

fn decimal(digits: &[u8]) -> Option<u64> {
    let is_number = !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    str::from_utf8(digits).ok()?.parse().ok().filter(|_| is_number)
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
