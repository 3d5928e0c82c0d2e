//! Downloads and searches a copy of OSV's data: records in `.json` and `.zip` files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, BufRead, Read, Write},
    path::Path,
    sync::Arc,
};

use fetch::{Config, service::Service};
use trust::date::Day;

use super::{
    Answers, Cause, DataError, Query, Record,
    input::parse,
    query::{self, FAMILIES, Subject},
    tag::Tag,
};

const ADDRESS: &str = "https://storage.googleapis.com/osv-vulnerabilities/";
const ARCHIVE: &str = "all.zip";

/// Maximum depth of directories. Symlinks may form a cycle.
const DEPTH_MAX: usize = 8;

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// Length of the date at the start of a timestamp, in bytes.
const DATE_BYTES: usize = "1970-01-01".len();

/// Replaces `ECOSYSTEM/all.zip` for each ecosystem of the queries.
pub fn download(
    config: &Config,
    directory: &Path,
    queries: &BTreeSet<Query>,
) -> Result<(), DataError> {
    let families = BTreeSet::from_iter(queries.iter().map(Query::family));
    families
        .into_iter()
        .try_for_each(|family| download_archive(config, family, &directory.join(family)))
}

fn download_archive(config: &Config, family: &str, directory: &Path) -> Result<(), DataError> {
    let unread =
        |source: Cause| DataError::Read { place: format!("{ADDRESS}{family}/{ARCHIVE}"), source };
    let unsaved = |source| DataError::Save { place: directory.display().to_string(), source };
    let reply = Service::new(config, ADDRESS).and_then(|service| service.get(&[family, ARCHIVE]));
    let mut reply = reply.map_err(|error| unread(error.into()))?.take(config.limit);
    fs::create_dir_all(directory).map_err(unsaved)?;
    let mut file = tempfile::Builder::new()
        .make_in(directory, |path| File::create_new(path))
        .map_err(unsaved)?;
    // `io::copy` would not tell a full disk from a broken connection.
    while let part @ [_, ..] = reply.fill_buf().map_err(|error| unread(error.into()))? {
        let length = part.len();
        file.as_file_mut().write_all(part).map_err(unsaved)?;
        reply.consume(length);
    }
    if reply.limit() == 0 {
        return Err(unread("the file exceeds the setting `fetch.limit`".into()));
    }
    // A reply that is no archive must not replace the previous copy.
    let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
    rawzip::ZipArchive::from_file(file.reopen().map_err(unsaved)?, &mut buffer)
        .map_err(|error| unread(error.into()))?;
    platform::files::replace(file, directory.join(ARCHIVE)).map(drop).map_err(unsaved)
}

/// Finds the records about the queries, and doubts data that is older than `days_max`.
///
/// An ecosystem is as old as its newest record, because copying a file renews the file's own time.
pub fn search(
    path: &Path,
    queries: &BTreeSet<Query>,
    now: u64,
    days_max: u64,
) -> Result<Answers, DataError> {
    let mut search = Search { now, ..Search::default() };
    search.answers.mentions = Some(BTreeMap::new());
    for query in queries {
        search.queries.entry(query.subject()).or_default().push(query);
    }
    search.visit(path, None, 0)?;
    for query @ Query { ecosystem, .. } in queries {
        let newest_in = |days: &BTreeMap<String, Day>| {
            let own = days.iter().filter(|(written, _)| {
                query::family(written) == query.family() && query.is_in_release(written)
            });
            own.map(|(_, day)| *day).max()
        };
        // A single new file beside an archive does not renew the archive.
        let newest = newest_in(&search.newest_archived).or_else(|| newest_in(&search.newest_loose));
        let doubt = match newest {
            None => format!("the copy has no data for {ecosystem}"),
            Some(day) if now.saturating_sub(day.end()).div_ceil(DAY_SECONDS) > days_max => {
                format!("the data for {ecosystem} is from {day}, more than {days_max} days ago")
            }
            Some(_) => continue,
        };
        search.answers.doubts.insert(ecosystem.clone(), doubt);
    }
    Ok(search.answers)
}

#[derive(Default)]
struct Search<'q> {
    now: u64,
    queries: BTreeMap<Subject<'q>, Vec<&'q Query>>,
    /// The day of each ecosystem's newest record in an archive.
    newest_archived: BTreeMap<String, Day>,
    /// The day of each ecosystem's newest record in a file of its own.
    newest_loose: BTreeMap<String, Day>,
    answers: Answers,
}

/// The kind of file that holds a record.
#[derive(Clone, Copy)]
enum Storage {
    Archived,
    Loose,
}

impl Search<'_> {
    /// `family` is the ecosystem after which an enclosing directory is named.
    fn visit(
        &mut self,
        path: &Path,
        family: Option<&'static str>,
        depth: usize,
    ) -> Result<(), DataError> {
        let failed = |source: Cause| DataError::Read { place: path.display().to_string(), source };
        let metadata = fs::metadata(path).map_err(|error| failed(error.into()))?;
        let directory = if metadata.is_dir() { path } else { path.parent().unwrap_or(path) };
        let mut families = FAMILIES.into_iter().map(|(family, _)| family);
        let family = family.or(families.find(|name| directory.ends_with(name)));
        if family.is_some_and(|family| !self.is_wanted(family)) {
            return Ok(());
        }
        if metadata.is_dir() {
            if depth == DEPTH_MAX {
                let why = format!("directories are nested more than {DEPTH_MAX} levels deep");
                return Err(failed(why.into()));
            }
            let entries = fs::read_dir(path).and_then(io::Result::<Vec<_>>::from_iter);
            for entry in entries.map_err(|error| failed(error.into()))? {
                if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                    self.visit(&entry.path(), family, depth + 1)?;
                }
            }
            return Ok(());
        }
        let open = || File::open(path).map_err(Cause::from);
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        match extension.to_str().filter(|_| metadata.is_file()) {
            Some("zip") => open().and_then(|file| self.add_archive(file, family)).map_err(failed),
            Some("json") => {
                let record: Record = open().and_then(parse).map_err(failed)?;
                if record.subjects().next().is_none() && !record.is_withdrawn() {
                    self.answers.unmatchable.insert(path.into());
                }
                self.add(record, family, Storage::Loose);
                Ok(())
            }
            _ if depth == 0 => {
                Err(failed("expected a directory, or a file that ends in `.zip` or `.json`".into()))
            }
            _ => Ok(()),
        }
    }

    fn is_wanted(&self, family: &str) -> bool {
        self.queries.keys().any(|subject| subject.family == family)
    }

    fn add_archive(&mut self, file: File, family: Option<&str>) -> Result<(), Cause> {
        let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
        let zip = rawzip::ZipArchive::from_file(file, &mut buffer)?;
        let mut entries = zip.entries(&mut buffer);
        while let Some(header) = entries.next_entry()? {
            let name = String::from_utf8_lossy(header.file_path().as_bytes()).into_owned();
            if !name.to_ascii_lowercase().ends_with(".json") || name.starts_with("__MACOSX/") {
                continue;
            }
            let entry = zip.get_entry(header.wayfinder())?;
            let reader: Box<dyn Read> = match header.compression_method() {
                rawzip::CompressionMethod::STORE => Box::new(entry.reader()),
                _ => Box::new(flate2::read::DeflateDecoder::new(entry.reader())),
            };
            let record = parse(entry.verifying_reader(reader));
            self.add(
                record.map_err(|error| format!("{name:?}: {error}"))?,
                family,
                Storage::Archived,
            );
        }
        Ok(())
    }

    fn add(&mut self, record: Record, family: Option<&str>, storage: Storage) {
        let record = Arc::new(record);
        let modified = record.modified.get(..DATE_BYTES).and_then(Day::parse);
        // One wrong date must not keep a copy young.
        let modified = modified.filter(|day| day.end() <= self.now + 2 * DAY_SECONDS);
        let subjects = BTreeSet::from_iter(record.subjects());
        // The archive of one ecosystem has a few records that also name others.
        let is_own = |own: &str| match family {
            Some(family) => own == family,
            None => subjects.iter().all(|(_, other)| other.family == own),
        };
        let newest = match storage {
            Storage::Archived => &mut self.newest_archived,
            Storage::Loose => &mut self.newest_loose,
        };
        let mut concerned = BTreeSet::new();
        for (ecosystem, subject) in &subjects {
            if let Some(day) = modified
                && is_own(subject.family)
            {
                let known = newest.entry((*ecosystem).into()).or_insert(day);
                *known = day.max(*known);
            }
            concerned.extend(self.queries.get(subject).into_iter().flatten().copied());
        }
        for query in concerned.into_iter().filter(|_| !record.is_withdrawn()) {
            self.answers.add(query, &record);
        }
    }
}

impl Answers {
    /// Adds a record of a copy that names the package of a query.
    fn add(&mut self, query: &Query, record: &Arc<Record>) {
        let mention = self.mentions.get_or_insert_default().entry(query.clone()).or_default();
        if query.is_repository() {
            let counts =
                record.listed_versions(query).map(|tag| Tag::new(&query.name, tag).numbers());
            let counts = counts.filter(|count| *count > 0);
            mention.tag_numbers_min = counts.chain(mention.tag_numbers_min).min();
        }
        if record.affects(query) {
            self.records.entry(query.clone()).or_default().push(record.clone());
        }
    }
}
