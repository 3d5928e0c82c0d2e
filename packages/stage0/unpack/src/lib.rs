//! `unpack ARCHIVE DEST`: unpacks untrusted archives.
//!
//! ```text
//! archive --compression.rs--> bytes --tar.rs, zip.rs, ar.rs--> entries --destination.rs--> files
//! ```
//!
//! The format is detected from the content of the archive, never from its name. Archives are
//! streamed, so they can be of any size. Only buffers, the decompression window and the names of
//! the entries are held in memory.
//!
//! The module [`destination`] enforces the same rules for all formats: nothing is written outside
//! the destination, or through a symlink. A corrupted or truncated archive causes an error,
//! even if all selected files have been unpacked. Files that were written before the error are not
//! removed.
//!
//! Permissions, owners and timestamps are ignored, because neither WASI nor the outputs of builds
//! support them.

#![forbid(unsafe_code)]

mod ar;
mod compression;
pub mod destination;
mod lzw;
mod names;
mod notices;
mod problem;
mod sparse;
mod tar;
mod zip;

use std::fs::File;
use std::io::{BufReader, ErrorKind, Read, Seek};
use std::path::Path;

use stage0::command::{Failure, notice};
use stage0::glob::Selection;
use stage0::path::Relative;
use stage0::tree::BUFFER_BYTES;

use compression::Compression;
use destination::{Choice, Destination};
pub use problem::{EntryProblem, Problem, UnpackError};

const USAGE: &str = "unpack ARCHIVE DEST [--strip N] [--only GLOB]... [--rename FROM=TO]...";

/// The parsed command line.
struct Order<'a> {
    archive: &'a Path,
    dest: &'a Path,
    choice: Choice,
}

/// Runs the tool with the given arguments.
///
/// # Errors
///
/// Returns [`Failure::Usage`] if the arguments are invalid, or [`Failure::Failed`] with the message
/// of an [`UnpackError`].
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let order = Order::parse(&arguments).ok_or(Failure::Usage(USAGE))?;
    unpack(order.archive, order.dest, &order.choice)?.iter().for_each(|line| notice(line));
    Ok(())
}

/// Unpacks the entries of `archive` that are selected by `choice` into the directory `dest`, which
/// is created if it is missing. Returns a line for each way in which the result differs from them.
///
/// # Errors
///
/// Returns an [`UnpackError`] that identifies the archive, the entry and the violated rule.
pub fn unpack(archive: &Path, dest: &Path, choice: &Choice) -> Result<Vec<String>, UnpackError> {
    entries(archive, dest, choice).map_err(|EntryProblem { entry, problem }| UnpackError {
        archive: archive.to_owned(),
        entry,
        problem,
    })
}

/// Detects the format of `archive`, and passes all entries to the destination.
fn entries(archive: &Path, dest: &Path, choice: &Choice) -> Result<Vec<String>, EntryProblem> {
    let mut file = open(archive)?;
    let mut destination = Destination::new(dest, choice)?;
    let start = start(&mut file)?;
    file.rewind().map_err(Problem::Read)?;
    if zip::is_zip(&start) {
        zip::unpack(&mut file, &mut destination)?;
    } else if ar::is_ar(&start) {
        ar::unpack(&mut file, &mut destination)?;
    } else if let Some(compression) = Compression::of(&start) {
        let mut content = BufReader::with_capacity(
            BUFFER_BYTES,
            compression.reader(file).map_err(Problem::Read)?,
        );
        let start = self::start(&mut content)?;
        let mut content = start.as_slice().chain(content);
        if tar::is_tar(&start) {
            tar::unpack(&mut content, &mut destination)?;
        } else {
            single(&compression.content_name(archive), &mut content, &mut destination)?;
        }
    } else if tar::is_tar(&start) {
        tar::unpack(&mut file, &mut destination)?;
    } else if zip::has_directory(&mut file) {
        zip::unpack(&mut file, &mut destination)?;
    } else {
        return Err(Problem::UnknownFormat.into());
    }
    destination.finish()
}

fn open(archive: &Path) -> Result<BufReader<File>, Problem> {
    if archive.is_dir() {
        return Err(Problem::Read(ErrorKind::IsADirectory.into()));
    }
    let file = File::open(archive).map_err(Problem::Read)?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, file))
}

/// Reads enough bytes from the start of a file to detect any format. A shorter file is read
/// completely.
fn start(reader: &mut dyn Read) -> Result<Vec<u8>, Problem> {
    let mut start = Vec::with_capacity(tar::BLOCK_BYTES);
    let limit = tar::BLOCK_BYTES as u64;
    let read = reader.take(limit).read_to_end(&mut start);
    read.map_err(Problem::Read)?;
    Ok(start)
}

/// Unpacks a single compressed file that is not an archive.
fn single(
    name: &str,
    content: &mut dyn Read,
    destination: &mut Destination<'_>,
) -> Result<(), EntryProblem> {
    let mut unpack = || {
        if let Some(path) = destination.choose(name.as_bytes(), false)? {
            destination.file(&path, content)?;
        }
        Ok(())
    };
    unpack().map_err(|problem: Problem| problem.of(name.as_bytes()))
}

impl<'a> Order<'a> {
    fn parse(arguments: &[&'a str]) -> Option<Self> {
        let mut places = Vec::new();
        let (mut strip, mut only, mut rename) = (None, Vec::new(), Vec::new());
        let mut rest = arguments;
        while !rest.is_empty() {
            rest = match rest {
                ["--strip", count, rest @ ..] if strip.is_none() => {
                    strip = Some(count.parse().ok()?);
                    rest
                }
                ["--only", glob, rest @ ..] => {
                    only.push(*glob);
                    rest
                }
                ["--rename", names, rest @ ..] => {
                    let (from, to) = names.split_once('=')?;
                    let path = |name: &str| Relative::parse(name.as_bytes()).ok();
                    rename.push((path(from)?, path(to)?));
                    rest
                }
                [place, rest @ ..] if !place.starts_with("--") => {
                    places.push(Path::new(*place));
                    rest
                }
                _ => return None,
            };
        }
        let [archive, dest] = places[..] else {
            return None;
        };
        Some(Self {
            archive,
            dest,
            choice: Choice { strip: strip.unwrap_or(0), only: Selection::new(only), rename },
        })
    }
}
