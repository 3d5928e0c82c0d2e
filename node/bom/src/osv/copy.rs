//! Downloads and searches a copy of OSV's data: records in `.json` and `.zip` files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read},
    path::Path,
    sync::Arc,
};

use fetch::{Config, service::Service};
use serde::de::DeserializeOwned;
use trust::date::Day;

use super::{
    Answers, Cause, DataError, Query, Record,
    record::{BYTES_MAX, Subject},
};

const ADDRESS: &str = "https://storage.googleapis.com/osv-vulnerabilities/";
const ARCHIVE: &str = "all.zip";
const FAMILIES: [&str; 6] = ["Debian", "GIT", "Go", "PyPI", "crates.io", "npm"];

/// Maximum depth of directories. Symlinks may form a cycle.
const DEPTH_MAX: usize = 8;

const DAY_SECONDS: u64 = 24 * 60 * 60;

pub(super) fn parse<T: DeserializeOwned>(from: impl Read) -> Result<T, Cause> {
    let mut bytes = Vec::new();
    if from.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        return Err(format!("a document has more than {BYTES_MAX} bytes").into());
    }
    Ok(serde_json::from_str(&protocol::text::decode(&bytes)?)?)
}

/// Replaces `ECOSYSTEM/all.zip` for each ecosystem of the queries.
pub fn download(
    config: &Config,
    directory: &Path,
    queries: &BTreeSet<Query>,
) -> Result<(), DataError> {
    for family in BTreeSet::from_iter(queries.iter().map(Query::family)) {
        let directory = directory.join(family);
        let download = || -> Result<(), Cause> {
            let mut reply =
                Service::new(config, ADDRESS)?.get(&[family, ARCHIVE])?.take(config.limit);
            fs::create_dir_all(&directory)
                .map_err(|error| format!("cannot create `{}`: {error}", directory.display()))?;
            let mut file =
                tempfile::Builder::new().make_in(&directory, |it| File::create_new(it))?;
            io::copy(&mut reply, &mut file)?;
            if reply.limit() == 0 {
                return Err("the file exceeds the setting `fetch.limit`".into());
            }
            rawzip::ZipArchive::from_file(
                file.reopen()?,
                &mut vec![0; rawzip::RECOMMENDED_BUFFER_SIZE],
            )?;
            Ok(platform::files::replace(file, directory.join(ARCHIVE)).map(drop)?)
        };
        download().map_err(|source| DataError {
            place: format!("{ADDRESS}{family}/{ARCHIVE}"),
            source,
        })?;
    }
    Ok(())
}

/// An ecosystem is as old as its newest record, because copying a file renews the file's own time.
pub fn search(
    path: &Path,
    queries: &BTreeSet<Query>,
    now: u64,
    days_max: u64,
) -> Result<Answers, DataError> {
    let mut search = Search { now, ..Search::default() };
    queries.iter().for_each(|it| search.queries.entry(it.subject()).or_default().push(it));
    search.visit(path, None, 0)?;
    for Query { ecosystem, .. } in queries {
        let doubt = match search.archived.get(ecosystem).or(search.newest.get(ecosystem)) {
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
    newest: BTreeMap<String, Day>,
    /// The same for archives. A single new file beside one does not renew it.
    archived: BTreeMap<String, Day>,
    answers: Answers,
}

impl Search<'_> {
    /// `family` is the ecosystem after which an enclosing directory is named.
    fn visit(
        &mut self,
        path: &Path,
        family: Option<&'static str>,
        depth: usize,
    ) -> Result<(), DataError> {
        let failed = |source: Cause| DataError { place: path.display().to_string(), source };
        let metadata = fs::metadata(path).map_err(|it| failed(it.into()))?;
        let directory = if metadata.is_dir() { path } else { path.parent().unwrap_or(path) };
        let family = family.or(FAMILIES.into_iter().find(|it| directory.ends_with(it)));
        if family
            .is_some_and(|it| !self.queries.keys().any(|(ecosystem, _)| ecosystem.starts_with(it)))
        {
            return Ok(());
        }
        if metadata.is_dir() {
            if depth == DEPTH_MAX {
                return Err(failed(
                    format!("directories are nested more than {DEPTH_MAX} levels deep").into(),
                ));
            }
            let entries = fs::read_dir(path)
                .and_then(io::Result::<Vec<_>>::from_iter)
                .map_err(|it| failed(it.into()))?;
            let mut visible =
                entries.iter().filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
            return visible.try_for_each(|it| self.visit(&it.path(), family, depth + 1));
        }
        let open = || File::open(path).map_err(Cause::from);
        match path
            .extension()
            .unwrap_or_default()
            .to_ascii_lowercase()
            .to_str()
            .filter(|_| metadata.is_file())
        {
            Some("zip") => open().and_then(|it| self.add_archive(it, family)).map_err(failed),
            Some("json") => open().and_then(parse).map(|it| self.add(it, family)).map_err(failed),
            _ if depth == 0 => {
                Err(failed("expected a directory, or a file that ends in `.zip` or `.json`".into()))
            }
            _ => Ok(()),
        }
    }

    fn add_archive(&mut self, file: File, family: Option<&str>) -> Result<(), Cause> {
        let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
        let zip = rawzip::ZipArchive::from_file(file, &mut buffer)?;
        let mut entries = zip.entries(&mut buffer);
        std::mem::swap(&mut self.newest, &mut self.archived);
        while let Some(header) = entries.next_entry()? {
            let name = String::from_utf8_lossy(header.file_path().as_bytes()).into_owned();
            if !name.ends_with(".json") || name.starts_with("__MACOSX/") {
                continue;
            }
            let entry = zip.get_entry(header.wayfinder())?;
            let reader: Box<dyn Read> = match header.compression_method() {
                rawzip::CompressionMethod::STORE => Box::new(entry.reader()),
                _ => Box::new(flate2::read::DeflateDecoder::new(entry.reader())),
            };
            self.add(
                parse(entry.verifying_reader(reader))
                    .map_err(|error| format!("{name:?}: {error}"))?,
                family,
            );
        }
        std::mem::swap(&mut self.newest, &mut self.archived);
        Ok(())
    }

    fn add(&mut self, record: Record, family: Option<&str>) {
        let record = Arc::new(record);
        // One wrong date must not keep a copy young.
        let day = record
            .modified
            .get(..10)
            .and_then(Day::parse)
            .filter(|it| it.end() <= self.now + 2 * DAY_SECONDS);
        let subjects = BTreeSet::from_iter(record.subjects());
        // The archive of one ecosystem has a few records that also name others.
        let is_own = |ecosystem: &str| match family {
            Some(family) => ecosystem.starts_with(family),
            None => subjects.iter().all(|it| it.0.split(':').next() == ecosystem.split(':').next()),
        };
        for subject in &subjects {
            if let Some(day) = day.filter(|_| is_own(subject.0)) {
                self.newest
                    .entry(subject.0.into())
                    .and_modify(|it| *it = day.max(*it))
                    .or_insert(day);
            }
            for &query in
                self.queries.get(subject).into_iter().flatten().filter(|it| record.affects(it))
            {
                self.answers.records.entry(query.clone()).or_default().push(record.clone());
            }
        }
    }
}
