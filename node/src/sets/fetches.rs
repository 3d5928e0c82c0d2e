//! Moves the fetches of a project to new versions, by replacing string literals in its files.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use eval::{Evaluation, FileUse, Request, braces_around};
use fetch::{Config, FetchError, newest};
use local::document;
use protocol::{
    derivation::{Fetch, Kind},
    location::Location,
    sri::Sri,
};

/// A fetch whose hash is written in the project itself, rather than in a package set.
#[derive(Debug, Clone)]
pub struct OwnFetch {
    fetch: Fetch,
    pub location: Location,
    /// The files that contain the hash.
    pub files: Vec<PathBuf>,
    /// `false` if the version is computed, or if another location has the same hash.
    pub is_editable: bool,
}

/// Returns the project's own fetches.
pub fn find(request: &Request, evaluation: &Evaluation) -> Vec<OwnFetch> {
    let text = |used: &FileUse| match used {
        FileUse::Import { path, .. }
            if request.split(path).0.is_empty() && request.contains(path) =>
        {
            Some((
                path.clone(),
                protocol::text::decode(&request.read(path).ok()?).ok()?.into_owned(),
            ))
        }
        _ => None,
    };
    let texts: BTreeMap<_, _> = evaluation.uses.iter().filter_map(text).collect();
    let mut found = BTreeMap::new();
    for derivation in evaluation.derivations.values() {
        let Kind::Fetch(fetch) = derivation.kind() else { continue };
        let Some(Ok(location)) = fetch.locations.first().map(|text| text.parse()) else { continue };
        let has = |file: &PathBuf, literal: &String| {
            quoted(literal).iter().any(|form| texts[file].contains(form))
        };
        let hash = fetch.sri.to_string();
        // Lock files have the hexadecimal form too, but their own tools update them.
        let is_jsonnet = |file: &Path| file.to_string_lossy().ends_with("sonnet");
        let has_hash = |file: &&PathBuf| {
            has(file, &hash) || is_jsonnet(file) && has(file, &hexadecimal(&fetch.sri))
        };
        let files: Vec<_> = texts.keys().filter(has_hash).cloned().collect();
        let literals = literals(&location);
        let is_editable = (literals.is_empty() || fetch.locations.len() == 1)
            && literals.iter().all(|literal| files.iter().all(|file| has(file, literal)));
        if !files.is_empty() {
            found.insert(
                (location.clone(), hash),
                OwnFetch { fetch: fetch.clone(), location, files, is_editable },
            );
        }
    }
    let mut hashes = BTreeMap::<_, usize>::new();
    found.keys().for_each(|(_, hash)| *hashes.entry(hash.clone()).or_default() += 1);
    found.iter_mut().for_each(|((_, hash), fetch)| fetch.is_editable &= hashes[hash] == 1);
    found.into_values().collect()
}

/// Returns the strings in a call to `assize.fetch` that depend on the version.
fn literals(location: &Location) -> Vec<String> {
    let package = newest::package(location).map(|(name, version)| match location {
        Location::Debian { file, .. } => format!("{name}/{file}"),
        _ => format!("{name}@{version}"),
    });
    let file = if let Location::Pypi { file, .. } = location { file.as_ref() } else { None };
    package.into_iter().chain(file.map(ToString::to_string)).collect()
}

fn version(location: &Location) -> Option<&str> {
    // Debian marks the archives that it has repacked, as in `1.5.0+ds`.
    newest::package(location)?.1.split('+').next()
}

/// Changes the field `version` that belongs to the fetch at offset `fetch`. If several packages in
/// the file have the old version, only one whose braces contain the fetch changes.
fn replace_version(text: &mut String, fetch: usize, old: &str, new: &str) {
    const FIELD: &str = "version:: ";
    let values = text.match_indices(FIELD).map(|(at, _)| at + FIELD.len());
    let mut values = Vec::from_iter(
        values.filter(|at| quoted(old).iter().any(|form| text[*at..].starts_with(form))),
    );
    if values.len() > 1 {
        values.retain(|&at| braces_around(text, at).is_some_and(|braces| braces.contains(&fetch)));
    }
    if let Some(at) = values.into_iter().min_by_key(|at| at.abs_diff(fetch)) {
        text.replace_range(at + 1..at + 1 + old.len(), new);
    }
}

fn hexadecimal(hash: &Sri) -> String {
    format!("{}:{}", hash.algorithm().name(), data_encoding::HEXLOWER.encode(hash.digest()))
}

fn quoted(text: &str) -> [String; 2] {
    [format!("'{text}'"), format!("\"{text}\"")]
}

impl OwnFetch {
    /// Returns the name of the registry package or, for a URL, the name of the derivation.
    pub fn name(&self) -> &str {
        newest::package(&self.location).map_or(self.fetch.name.as_str(), |(name, _)| name)
    }

    pub fn hash(&self) -> &Sri {
        &self.fetch.sri
    }

    /// Returns the newest version with its hash, or `None` if nothing has changed.
    pub fn newest(
        &self,
        config: &Config,
        scratch: &Path,
    ) -> Result<Option<(Location, Sri)>, FetchError> {
        newest::fetch(&self.location, self.hash(), &self.fetch.name, config, scratch)
    }

    /// Writes a new location and hash to the files of the project in `root`.
    pub fn replace(&self, root: &Path, location: &Location, hash: &Sri) -> io::Result<()> {
        let [old, new] =
            [(&self.location, self.hash()), (location, hash)].map(|(location, hash)| {
                let literals =
                    [hash.to_string(), hexadecimal(hash)].into_iter().chain(literals(location));
                literals.flat_map(|literal| quoted(&literal)).collect::<Vec<_>>()
            });
        for path in self.files.iter().map(|file| root.join(file)) {
            let mut text = protocol::text::decode(&std::fs::read(&path)?)?.into_owned();
            if let Some(fetch) = old.iter().find_map(|literal| text.find(literal))
                && let Some((old, new)) = version(&self.location).zip(version(location))
            {
                replace_version(&mut text, fetch, old, new);
            }
            let text = old.iter().zip(&new).fold(text, |text, (old, new)| text.replace(old, new));
            document::write_source(&path, &text)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_version_of_the_fetch_changes() {
        let replaced = |text: &str| {
            let mut changed = text.to_owned();
            replace_version(&mut changed, text.find('$').unwrap(), "1", "22");
            changed
        };
        for expected in [
            "{ version:: '1' } { version:: '22', { $ } } { version:: '1' }",
            "{ version:: '1' } { { $ }, version:: '22' } { version:: '1' }",
            "$ { version:: '10' } { version:: \"22\" }",
            "{ version:: '22', a: '}' /* } */, b: $ } { version:: '1' }",
            "{ version:: '1', a: '{' } { b: $, c: 'some distance', d: '{', version:: '22' }",
        ] {
            assert_eq!(replaced(&expected.replace("22", "1")), expected);
        }
    }
}
