//! The advisories and the unchecked components that a user accepts, and the file that lists them.
//!
//! ```text
//! assize accepted 1
//! # NAME         LAST DAY    REASON
//! CVE-2099-0001  2099-12-31  The parser is not compiled
//! ```

use std::{collections::BTreeSet, fs::File, path::Path};

use protocol::{format::Format, plain::escape_line, text};
use serde::{Serialize, Serializer};
use trust::date::Day;

use super::{Assessment, Cause, DataError, input::read_text, record::key};
use crate::purl::Purl;

const FORMAT: Format = Format { name: "accepted", version: 1 };

/// Maximum length of the file, in bytes.
const BYTES_MAX: u64 = 1 << 20;

/// The entries that apply.
#[derive(Default)]
pub struct Accepted {
    entries: Vec<Entry>,
}

/// An entry of the file, or a name from the command line, which has neither a day nor a reason.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Entry {
    /// The name of an advisory, or the package URL of a component that need not be checked.
    pub id: String,
    /// The last day on which the entry applies.
    #[serde(serialize_with = "as_text")]
    pub until: Option<Day>,
    pub reason: Option<String>,
}

fn as_text<S: Serializer>(day: &Option<Day>, to: S) -> Result<S::Ok, S::Error> {
    day.map(|day| day.to_string()).serialize(to)
}

fn is_separator(letter: char) -> bool {
    letter.is_whitespace() || ",;".contains(letter)
}

impl Accepted {
    /// Adds the names in a text, such as `A, B`.
    pub fn add_names(&mut self, list: &str) {
        let names = list.split(is_separator).map(bare).filter(|name| !name.is_empty());
        self.entries.extend(names.map(|id| Entry { id: id.into(), until: None, reason: None }));
    }

    /// Adds the entries of a file. Returns those that have expired at the time `now` instead.
    pub fn add_file(&mut self, path: &Path, now: u64) -> Result<Vec<Entry>, DataError> {
        let entries = File::open(path)
            .map_err(Cause::from)
            .and_then(|file| parse(&read_text(file, BYTES_MAX)?))
            .map_err(|source| DataError::Accepted { place: path.display().to_string(), source })?;
        let (expired, valid): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| entry.until.is_some_and(|day| day.is_over(now)));
        self.entries.extend(valid);
        Ok(expired)
    }

    pub(super) fn keys(&self) -> BTreeSet<String> {
        self.entries.iter().map(|entry| key(&entry.id)).collect()
    }

    /// Returns the entries that name a record about a component, or one of its faults.
    pub fn for_advisories(&self, assessment: &Assessment) -> Vec<Entry> {
        self.select(|id| assessment.keys.contains(&key(id)))
    }

    /// Returns the entries that name a component.
    pub fn for_component(&self, purl: &str) -> Vec<Entry> {
        let Some(purl) = Purl::parse(purl) else { return Vec::new() };
        self.select(|id| Purl::parse(id).is_some_and(|pattern| pattern.includes(&purl)))
    }

    /// Returns the names of the entries that are not among `used`.
    pub fn unused(&self, used: &BTreeSet<&Entry>) -> BTreeSet<String> {
        let unused = self.entries.iter().filter(|entry| !used.contains(entry));
        unused.map(|entry| entry.id.clone()).collect()
    }

    fn select(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Entry> {
        self.entries.iter().filter(|entry| is_wanted(&entry.id)).cloned().collect()
    }
}

/// Removes the quotes of a spreadsheet, and a byte order mark.
fn bare(field: &str) -> &str {
    field.trim_matches(['"', '\u{feff}'])
}

/// Returns the first field of a line, and the rest.
fn split_field(line: &str) -> (&str, &str) {
    let (field, rest) = line.split_once(is_separator).unwrap_or((line, ""));
    (bare(field), rest.trim_start_matches(is_separator))
}

fn parse(text: &str) -> Result<Vec<Entry>, Cause> {
    let mut entries = Vec::new();
    for (number, line) in (1..).zip(text::unix_lines(text).lines()) {
        let line = line.trim_matches(|letter| is_separator(letter) || letter == '\u{feff}');
        let words = Vec::from_iter(line.split_whitespace()).join(" ");
        if words.to_lowercase().starts_with(&format!("assize {} ", FORMAT.name)) {
            FORMAT.check_label(words.to_lowercase().as_bytes())?;
        } else if !line.is_empty() && !line.starts_with('#') {
            entries.push(parse_entry(&words).map_err(|why| format!("line {number}: {why}"))?);
        }
    }
    Ok(entries)
}

fn parse_entry(line: &str) -> Result<Entry, String> {
    let (id, rest) = split_field(line);
    let (day, reason) = split_field(rest);
    let shown = escape_line(id);
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!("`{shown}` is neither the name of an advisory nor a package URL"));
    }
    let until = Day::parse(day).ok_or_else(|| {
        format!("expected a last day as YYYY-MM-DD after `{shown}`, found `{}`", escape_line(day))
    })?;
    if !reason.contains(char::is_alphanumeric) {
        return Err(format!("`{shown}` has no reason"));
    }
    let unquoted = reason.strip_circumfix('"', '"');
    let reason = unquoted.unwrap_or(reason).into();
    Ok(Entry { id: id.into(), until: Some(until), reason: Some(reason) })
}
