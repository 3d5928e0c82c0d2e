//! Detection and decompression of compressed files.
//!
//! A file can consist of several streams or frames, which are all read. All checksums are verified.

use std::error::Error;
use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

use bzip2::bufread::BzDecoder;
use flate2::bufread::GzDecoder;
use lzma_rust2::{LzipReader, LzmaReader, XzReader};
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use crate::lzw::LzwReader;
use crate::problem::Problem;

/// Maximum size of a decompression window, in KiB. Large enough for `zstd --long` and `xz -9`.
/// Without this limit, an archive of a few bytes could require 4 GiB of memory.
const WINDOW_KIB: u32 = 160 * 1024;

/// A compression format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compression {
    Gzip,
    Xz,
    Bzip2,
    Zstd,
    Lzip,
    Lzma,
    Lzw,
}

impl Compression {
    /// Returns the compression format of a file that begins with `start`, or `None` if the file is
    /// not compressed.
    pub(crate) fn of(start: &[u8]) -> Option<Self> {
        match start {
            [0x1f, 0x8b, 8, ..] => Some(Self::Gzip),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            [b'L', b'Z', b'I', b'P', 1, ..] => Some(Self::Lzip),
            // The usual properties, and the start of a window size. A tar entry named `]` has more zeros.
            [0x5d, 0, a, b, c, ..] if [*a, *b, *c] != [0; 3] => Some(Self::Lzma),
            [0x1f, 0x9d, ..] => Some(Self::Lzw),
            // Next comes a magic number: the digits of pi for a block, or those of sqrt(pi) for the
            // end of the stream.
            [b'B', b'Z', b'h', b'1'..=b'9', 0x31, 0x41, ..]
            | [b'B', b'Z', b'h', b'1'..=b'9', 0x17, 0x72, ..] => Some(Self::Bzip2),
            // A normal frame or a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Returns a reader for the decompressed content of `file`.
    pub(crate) fn reader<'a>(self, file: impl BufRead + 'a) -> io::Result<Box<dyn Read + 'a>> {
        Ok(match self {
            Self::Gzip => Streams::boxed(file, 0x1f, GzDecoder::new, GzDecoder::into_inner),
            Self::Xz => {
                let open = |file| XzReader::new_mem_limit(file, false, WINDOW_KIB);
                Streams::boxed(file, 0xfd, open, XzReader::into_inner)
            }
            Self::Bzip2 => Streams::boxed(file, b'B', BzDecoder::new, BzDecoder::into_inner),
            Self::Zstd => Box::new(ZstdReader::new(file)),
            // The format itself limits the window to 512 MiB.
            Self::Lzip => Box::new(LzipReader::new(file)),
            Self::Lzma => Box::new(LzmaReader::new_mem_limit(file, WINDOW_KIB, None)?),
            Self::Lzw => Box::new(LzwReader::new(file)?),
        })
    }

    /// Returns the name of the decompressed file, which is the name of `archive` without its
    /// suffix.
    pub(crate) fn content_name(self, archive: &Path) -> String {
        let suffix = match self {
            Self::Gzip => ".gz",
            Self::Xz => ".xz",
            Self::Bzip2 => ".bz2",
            Self::Zstd => ".zst",
            Self::Lzip => ".lz",
            Self::Lzma => ".lzma",
            Self::Lzw => ".Z",
        };
        let name = archive.file_name().unwrap_or_default().to_string_lossy();
        match name.strip_suffix(suffix) {
            Some(stem) if !stem.is_empty() => stem.to_owned(),
            _ => name.into_owned(),
        }
    }
}

/// Reads concatenated streams, and skips the zeros with which tar pads them.
struct Streams<R, D> {
    decoder: Option<D>,
    first_byte: u8,
    open: fn(R) -> D,
    close: fn(D) -> R,
}

impl<'a, R: BufRead + 'a, D: Read + 'a> Streams<R, D> {
    fn boxed(file: R, first_byte: u8, open: fn(R) -> D, close: fn(D) -> R) -> Box<dyn Read + 'a> {
        Box::new(Self { decoder: Some(open(file)), first_byte, open, close })
    }
}

impl<R: BufRead, D: Read> Read for Streams<R, D> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(decoder) = &mut self.decoder {
            let count = decoder.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let mut file = (self.close)(self.decoder.take().expect("it was just read"));
            if has_stream(&mut file, |byte| byte == self.first_byte)? {
                self.decoder = Some((self.open)(file));
            }
        }
        Ok(0)
    }
}

/// Skips zeros, and returns whether a stream follows. Other data is [`Problem::TrailingData`].
fn has_stream(file: &mut impl BufRead, begins_stream: impl Fn(u8) -> bool) -> io::Result<bool> {
    loop {
        match file.fill_buf()?.first() {
            None => return Ok(false),
            Some(0) => file.consume(1),
            Some(byte) if begins_stream(*byte) => return Ok(true),
            Some(_) => return Err(io::Error::other(Problem::TrailingData)),
        }
    }
}

/// Reads all frames of a Zstandard file and verifies their checksums. The decoder leaves both tasks
/// to its caller.
struct ZstdReader<R> {
    source: R,
    decoder: FrameDecoder,
    is_in_frame: bool,
    /// The number of decompressed bytes that were read from the current frame.
    total: u64,
}

impl<R: BufRead> ZstdReader<R> {
    fn new(source: R) -> Self {
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(u64::from(WINDOW_KIB) * 1024);
        Self { source, decoder, is_in_frame: false, total: 0 }
    }

    /// Starts the next frame, or returns `false` if there is none.
    fn start_frame(&mut self) -> io::Result<bool> {
        while has_stream(&mut self.source, |byte| matches!(byte, 0x28 | 0x50..=0x5f))? {
            match self.decoder.reset(&mut self.source) {
                Ok(()) => {
                    self.is_in_frame = true;
                    self.total = 0;
                    return Ok(true);
                }
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => skip(&mut self.source, u64::from(length))?,
                Err(error) => return Err(plain(error)),
            }
        }
        Ok(false)
    }

    fn read_frame(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 && !self.decoder.is_finished() {
            self.decoder
                .decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1))
                .map_err(plain)?;
        }
        let count = self.decoder.read(buffer)?;
        self.total += count as u64;
        Ok(count)
    }

    fn end_frame(&mut self) -> io::Result<()> {
        self.is_in_frame = false;
        // The decoder returns 0 if the frame does not declare its size.
        let size = self.decoder.content_size();
        let has_size = size == 0 || size == self.total;
        let checksum = self.decoder.get_checksum_from_data();
        let has_checksum = checksum.is_none() || checksum == self.decoder.get_calculated_checksum();
        if has_size && has_checksum {
            Ok(())
        } else {
            let fault = "size or checksum of a frame does not match";
            Err(io::Error::new(ErrorKind::InvalidData, fault))
        }
    }
}

impl<R: BufRead> Read for ZstdReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        while self.is_in_frame || self.start_frame()? {
            let count = self.read_frame(buffer)?;
            if count > 0 {
                return Ok(count);
            }
            self.end_frame()?;
        }
        Ok(0)
    }
}

/// Reads and discards `count` bytes.
pub(crate) fn skip(source: &mut dyn Read, count: u64) -> io::Result<()> {
    let skipped = io::copy(&mut source.take(count), &mut io::sink())?;
    if skipped < count {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

/// Converts an error from the decoder to an I/O error. If the input ended early, the error has the
/// kind [`ErrorKind::UnexpectedEof`].
fn plain(error: FrameDecoderError) -> io::Error {
    let mut cause: Option<&(dyn Error + 'static)> = Some(&error);
    while let Some(inner) = cause {
        if let Some(inner) = inner.downcast_ref::<io::Error>()
            && inner.kind() == ErrorKind::UnexpectedEof
        {
            return ErrorKind::UnexpectedEof.into();
        }
        cause = inner.source();
    }
    io::Error::new(ErrorKind::InvalidData, error.to_string())
}
