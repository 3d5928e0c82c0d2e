//! Journal recovery: finds segments, replays records and repairs corruption.
//!
//! The repair depends on the location of the corrupted data:
//!
//! * Corruption at the end of the last segment is an incomplete append that was never acknowledged.
//!   The partial record is removed.
//! * Corruption anywhere else means that the disk has lost data. The segment is copied to the
//!   quarantine and rewritten from its intact records.

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, Write as _},
    path::{Path, PathBuf},
};

use super::{
    JournalRecord, Location, Tail,
    frame::{self, FRAME_HEADER_BYTES, Piece},
    newer, segment_path,
};
use crate::{
    Notice,
    disk::{self, DiskError, IoContext as _, sync_dir, sync_file},
    fact::{FACT_BYTES_MAX, Fact},
    index_update::IndexUpdate,
};

/// Maximum length of a segment's header in any version, in bytes.
const HEADER_BYTES_MAX: u64 = 4096;

/// The result of scanning part of the journal.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// The number of intact facts.
    pub(crate) facts: u64,
    /// Ranges without valid records, as `(segment, start, end)`.
    pub(crate) gaps: Vec<(u32, u32, u32)>,
    /// An incomplete append, as `(segment, start, end)`.
    pub(crate) torn: Option<(u32, u32, u32)>,
    /// Intact records that this version does not recognise, as `(segment, offset)`.
    pub(crate) unknown: Vec<(u32, u32)>,
    /// The files that protect the records of newer versions.
    pub(crate) guarded: BTreeSet<PathBuf>,
    /// Missing segments.
    pub(crate) missing: Vec<u32>,
    /// The end of the last intact record, as `(segment, offset)`.
    pub(crate) end: (u32, u32),
}

/// Returns the segment numbers in ascending order.
pub(crate) fn segments(dir: &Path) -> Result<Vec<u32>, DiskError> {
    let number = |entry: &fs::DirEntry| -> Option<u32> {
        let name = entry.file_name();
        let number = name.to_str()?.strip_suffix(".log")?.parse().ok()?;
        (number > 0 && number != newer::GUARD && *segment_path(dir, number) == entry.path())
            .then_some(number)
    };
    let mut segments: Vec<_> = disk::list(dir)?.iter().filter_map(number).collect();
    segments.sort_unstable();
    Ok(segments)
}

/// Returns the id of the journal, which is read from the first segment with an intact header.
/// Fails if any segment has a later version.
pub(crate) fn journal_id(dir: &Path, segments: &[u32]) -> Result<Option<[u8; 16]>, DiskError> {
    let mut id = None;
    for segment in segments {
        let path = segment_path(dir, *segment);
        let mut start = Vec::new();
        let file = File::open(&path).context("open", &path)?;
        file.take(HEADER_BYTES_MAX).read_to_end(&mut start).context("read", &path)?;
        if let Some(first) = frame::read_record(&start) {
            frame::check_version(first.payload).map_err(io::Error::from).context("read", &path)?;
            id = id.or(frame::read_header(first.payload).map(|(id, _)| id));
        }
    }
    Ok(id)
}

/// Returns `true` if the record at a location is intact and has the checksum `crc`.
pub(crate) fn contains_record(dir: &Path, at: Location, crc: u32) -> Result<bool, DiskError> {
    let path = segment_path(dir, at.segment);
    let mut file = match File::open(&path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(false),
        other => other.context("open", &path)?,
    };
    if at.len as usize > FACT_BYTES_MAX {
        return Ok(false);
    }
    file.seek(io::SeekFrom::Start(at.offset.into())).context("read", &path)?;
    let mut bytes = Vec::new();
    file.take(u64::from(FRAME_HEADER_BYTES + at.len))
        .read_to_end(&mut bytes)
        .context("read", &path)?;
    Ok(frame::read_record(&bytes)
        .is_some_and(|frame| frame.crc == crc && frame.payload.len() == at.len as usize))
}

/// Passes every record to `each`, starting at `from`. Returns a report of everything that is not
/// a valid record.
///
/// The scan stops at `until`, because later records have not been acknowledged yet. It holds one
/// segment in memory at a time. A record of a newer version is guarded before `each` sees any later
/// record, because the next scan may begin after that one.
pub(crate) fn survey(
    dir: &Path,
    segments: &[u32],
    from: (u32, u32),
    until: Option<(u32, u32)>,
    mut each: impl FnMut(&JournalRecord, &[u8]),
) -> Result<Survey, DiskError> {
    let mut survey = Survey { end: from, ..Survey::default() };
    let last = until.map_or(segments.last().copied().unwrap_or(0), |(segment, _)| segment);
    survey.missing = (from.0..=last).filter(|n| segments.binary_search(n).is_err()).collect();
    for segment in segments.iter().copied().filter(|n| (from.0..=last).contains(n)) {
        let path = segment_path(dir, segment);
        let start = if segment == from.0 { from.1 } else { 0 };
        let end = until.filter(|(last, _)| *last == segment).map_or(u32::MAX, |(_, end)| end);
        let mut bytes = Vec::new();
        let mut file = File::open(&path).context("open", &path)?;
        file.seek(io::SeekFrom::Start(start.into())).context("read", &path)?;
        file.take(end.saturating_sub(start).into())
            .read_to_end(&mut bytes)
            .context("read", &path)?;
        survey.end = (segment, start);
        for piece in frame::pieces(&bytes, start) {
            match piece {
                Piece::Record { at, frame } => {
                    survey.record(dir, segment, at, frame, &mut each)?;
                    survey.end = (segment, at + FRAME_HEADER_BYTES + frame.payload.len() as u32);
                }
                Piece::Gap { from, to }
                    if segment == last && (to - start) as usize == bytes.len() =>
                {
                    survey.torn = Some((segment, from, to));
                }
                Piece::Gap { from, to } => survey.gaps.push((segment, from, to)),
            }
        }
        if survey.end == (segment, 0) && segment != last {
            survey.gaps.push((segment, 0, 0));
        }
    }
    Ok(survey)
}

impl Survey {
    fn record(
        &mut self,
        dir: &Path,
        segment: u32,
        offset: u32,
        frame: frame::Frame<'_>,
        each: &mut impl FnMut(&JournalRecord, &[u8]),
    ) -> Result<(), DiskError> {
        let head = frame::read_header(frame.payload).is_some();
        match (offset, head) {
            (0, true) => return Ok(()),
            // The segment does not start with a header. This empty gap causes the segment to be
            // rewritten with a new header.
            (0, false) => self.gaps.push((segment, 0, 0)),
            _ => {}
        }
        let at = Location { segment, offset, len: frame.payload.len() as u32 };
        match Fact::from_bytes(frame.payload) {
            Ok(fact) => {
                self.facts += 1;
                if newer::is_newer(&fact) {
                    self.guarded.insert(newer::guard(dir, None)?);
                }
                each(
                    &JournalRecord { at, crc: frame.crc, update: IndexUpdate::from_fact(&fact) },
                    frame.payload,
                );
            }
            Err(_) => {
                self.unknown.push((segment, offset));
                self.guarded.insert(newer::guard(dir, Some(frame.payload))?);
            }
        }
        Ok(())
    }

    /// Returns a notice for each missing or corrupted part. `end` is the end of the last
    /// acknowledged record.
    pub(crate) fn damage(&self, end: (u32, u32)) -> Vec<Notice> {
        let missing =
            self.missing.iter().map(|segment| Notice::SegmentMissing { segment: *segment });
        let gaps = self.gaps.iter().chain(&self.torn);
        let gaps = gaps.map(|(segment, from, to)| Notice::JournalDamaged {
            segment: *segment,
            from: *from,
            to: *to,
        });
        let short = (self.end.0 == end.0 && self.end.1 < end.1 && self.torn.is_none())
            .then_some(Notice::JournalDamaged { segment: end.0, from: self.end.1, to: end.1 });
        missing.chain(gaps).chain(short).collect()
    }

    /// Returns the segments that have gaps.
    pub(crate) fn damaged_segments(&self) -> Vec<u32> {
        let mut damaged: Vec<_> = self.gaps.iter().map(|(segment, ..)| *segment).collect();
        damaged.dedup();
        damaged
    }
}

/// Opens the end of the journal for appending. If the journal is new, creates its first segment.
///
/// The journal must have no gaps. An incomplete append at the end is removed.
pub(crate) fn open_tail(dir: &Path, id: [u8; 16], survey: &Survey) -> Result<Tail, DiskError> {
    let (segment, end) = survey.end;
    if end == 0 {
        return Tail::create(dir, id, segment.max(1));
    }
    let path = segment_path(dir, segment);
    let file = OpenOptions::new().read(true).write(true).open(&path).context("open", &path)?;
    if survey.torn.is_some() {
        file.set_len(end.into()).and_then(|()| sync_file(&file)).context("shorten", &path)?;
    } else {
        // The previous owner may have been killed before it could sync the file. A statement that
        // peers have seen must survive a power failure, or its sequence number would be reused.
        disk::sync_content(&file).context("sync", &path)?;
    }
    Ok(Tail::new(file, segment, end))
}

/// Copies the last segment to the quarantine if the incomplete record at its end may once have been
/// complete. This is the case if the record is at least as long as its header declares. Returns the
/// path of the copy.
pub(crate) fn save_torn(
    dir: &Path,
    quarantine: &Path,
    (segment, from, to): (u32, u32, u32),
) -> Result<Option<PathBuf>, DiskError> {
    let path = segment_path(dir, segment);
    let mut file = File::open(&path).context("open", &path)?;
    let mut len = [0; 4];
    let read = file.seek(io::SeekFrom::Start(from.into())).and_then(|_| file.read_exact(&mut len));
    if let Err(e) = read {
        return if e.kind() == io::ErrorKind::UnexpectedEof {
            Ok(None)
        } else {
            Err(e).context("read", &path)
        };
    }
    let len = u32::from_le_bytes(len);
    if len == 0 || u64::from(from) + u64::from(FRAME_HEADER_BYTES) + u64::from(len) > u64::from(to)
    {
        return Ok(None);
    }
    disk::save_copy(&path, quarantine).map(Some)
}

/// Rewrites a corrupted segment from its intact records. Returns the path of a copy of the
/// original.
///
/// This changes the locations of records, so the index must be removed first.
pub(crate) fn rewrite(
    dir: &Path,
    segment: u32,
    id: [u8; 16],
    tmp: &Path,
    quarantine: &Path,
) -> Result<PathBuf, DiskError> {
    let saved = disk::save_copy(&segment_path(dir, segment), quarantine)?;
    filter(dir, segment, id, tmp, |_| true)?;
    Ok(saved)
}

/// Copies a segment to the quarantine if any part of it is corrupted. Returns the path of the copy.
pub(crate) fn save_if_damaged(
    dir: &Path,
    segment: u32,
    quarantine: &Path,
) -> Result<Option<PathBuf>, DiskError> {
    let path = segment_path(dir, segment);
    let bytes = fs::read(&path).context("read", &path)?;
    let is_damaged = frame::pieces(&bytes, 0).any(|piece| matches!(piece, Piece::Gap { .. }));
    is_damaged.then(|| disk::save_copy(&path, quarantine)).transpose()
}

/// Rewrites a segment, retaining only the intact records for which `keep` returns `true`. Does
/// nothing if the segment would be unchanged.
///
/// This changes the locations of records, so the index must be removed first.
pub(crate) fn filter(
    dir: &Path,
    segment: u32,
    id: [u8; 16],
    tmp: &Path,
    mut keep: impl FnMut(&[u8]) -> bool,
) -> Result<(), DiskError> {
    let path = segment_path(dir, segment);
    let bytes = fs::read(&path).context("read", &path)?;
    let mut good = frame::header(id, segment);
    for piece in frame::pieces(&bytes, 0) {
        if let Piece::Record { frame, .. } = piece
            && frame::read_header(frame.payload).is_none()
            && keep(frame.payload)
        {
            frame::put(&mut good, frame.payload);
        }
    }
    if good == bytes {
        return Ok(());
    }
    let mut new = tempfile::NamedTempFile::new_in(tmp).context("create a file in", tmp)?;
    new.write_all(&good).and_then(|()| sync_file(new.as_file())).context("write", new.path())?;
    platform::files::replace(new, &path).context("replace", &path)?;
    sync_dir(dir)
}
