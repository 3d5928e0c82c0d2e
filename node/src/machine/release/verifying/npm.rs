//! Decides which files of a directory `npm pack` leaves out.
//!
//! A verifier need not have npm, and must not run it on a foreign package. The rules of npm
//! resemble those of `.gitignore`, but have many exceptions, so the tests compare this module with
//! the real program.

mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use self::rules::Rule;
pub(super) use self::rules::UnknownPattern;
use super::subject::{Entry, Files, text};

/// The default rules of each directory, which exclude files such as those of editors and of Git.
const DEFAULT_RULES: &str = "*.orig .*.swp ._* .DS_Store .git .gitignore .hg .npmignore .npmrc .svn CVS npm-debug.log \
    /.lock-wscript /.wafpickle-* /archived-packages/** /build/config.gypi **/{.git,.hg,.svn,CVS}/**";

/// The rules that the field `files` of `package.json` cannot override. A `!` includes a file.
const MANDATORY_RULES: &str = "!/package.json !/{copying,licence,license,readme} !/{copying,licence,license,readme}.*[!~$] \
    .npmrc /.git /bun.lockb /package-lock.json /pnpm-lock.yaml /yarn.lock";

/// Returns the paths that `npm pack` would omit, or none if there is no valid `package.json`.
pub(super) fn left_out(files: &Files) -> Result<BTreeSet<String>, UnknownPattern> {
    let contents =
        files.iter().filter_map(|(path, entry)| Some((text(path), Entry::content(entry)?)));
    let mut package = Package {
        files: contents.collect(),
        manifest: Value::Null,
        levels: Vec::new(),
        packed: BTreeSet::new(),
    };
    match package.read("package.json").map(|text| serde_json::from_str(&text)) {
        Some(Ok(manifest)) => package.manifest = manifest,
        _ => return Ok(BTreeSet::new()),
    }

    package.visit("", true)?;
    Ok(files.keys().map(|path| text(path)).filter(|path| !package.packed.contains(path)).collect())
}

struct Package<'f> {
    /// The regular files. npm packs no symlink.
    files: BTreeMap<String, &'f [u8]>,
    manifest: Value,
    /// The directories from the top down to the one that is being visited.
    levels: Vec<Level>,
    packed: BTreeSet<String>,
}

struct Level {
    /// Empty, or ends with a slash.
    directory: String,
    /// The last rule that matches decides.
    rules: Vec<Rule>,
    /// `false` if the directory is excluded, and is visited only because a rule may include
    /// something below it. The directory's own rules then cannot include an excluded file.
    is_wanted: bool,
}

impl Package<'_> {
    fn read(&self, path: &str) -> Option<String> {
        self.files.get(path).map(|content| protocol::text::decode_lossy(content).into())
    }

    fn below<'p>(&'p self, directory: &'p str) -> impl Iterator<Item = &'p str> {
        self.files
            .range(directory.to_owned()..)
            .map(|(path, _)| path.as_str())
            .take_while(move |path| path.starts_with(directory))
    }

    fn visit(&mut self, directory: &str, is_wanted: bool) -> Result<(), UnknownPattern> {
        let patterns = self.patterns(directory);
        let rules =
            patterns.iter().map(|pattern| Rule::parse(pattern)).collect::<Result<_, _>>()?;
        self.levels.push(Level { directory: directory.into(), rules, is_wanted });

        let names = self
            .below(directory)
            .filter_map(|path| path[directory.len()..].split_inclusive('/').next());
        let entries = BTreeSet::from_iter(
            names.filter(|name| !name.contains('*')).map(|name| format!("{directory}{name}")),
        );
        for entry in entries {
            if !entry.ends_with('/') {
                if self.admits(|rule, start| rule.matches(&entry[start..])) {
                    self.packed.insert(entry);
                }
            } else if self.admits(|rule, start| rule.concerns_directory(&entry[start..])) {
                self.visit(&entry, self.admits(|rule, start| rule.matches(&entry[start..])))?;
            }
        }

        self.levels.pop();
        Ok(())
    }

    /// Returns `true` if the rules of all levels include a path. `applies` tests one rule, and gets
    /// the offset at which the path becomes relative to that rule's directory.
    fn admits(&self, applies: impl Fn(&Rule, usize) -> bool) -> bool {
        self.levels.iter().fold(true, |so_far, level| {
            let decisive = level.rules.iter().rfind(|rule| applies(rule, level.directory.len()));
            (so_far || level.is_wanted) && decisive.map_or(so_far, |rule| rule.includes)
        })
    }

    /// Returns the entries of the field `files` in `package.json`.
    fn listed(&self) -> impl Iterator<Item = &str> {
        let entries =
            self.manifest["files"].as_array().into_iter().flatten().filter_map(Value::as_str);
        entries.map(|entry| {
            entry.strip_prefix('.').filter(|rest| rest.starts_with('/')).unwrap_or(entry)
        })
    }

    fn names_file(&self, entry: &str) -> bool {
        self.files.contains_key(entry.trim_start_matches(['!', '/']))
    }

    /// Returns the rules of a directory, as the lines of an `.npmignore`.
    fn patterns(&self, directory: &str) -> Vec<String> {
        let mut patterns = Vec::from_iter(DEFAULT_RULES.split(' ').map(String::from));

        if directory.is_empty() && self.manifest["files"].is_array() {
            patterns.extend(self.selection());
        } else {
            let own = [".npmignore", ".gitignore"]
                .iter()
                .find_map(|name| self.read(&format!("{directory}{name}")))
                .unwrap_or_default();
            patterns.extend(
                own.lines()
                    .map(str::trim)
                    .filter(|line| !line.is_empty() && !line.starts_with('#'))
                    .map(String::from),
            );
        }

        if directory.is_empty() {
            patterns.extend(MANDATORY_RULES.split(' ').map(String::from));
            patterns.extend(self.needed());
        } else if self.levels.len() == 1 {
            // A file that `files` names overrides the ignore file of its own directory, but only if
            // that directory is directly below the top.
            let listed = self.listed().filter(|entry| self.names_file(entry));
            let names =
                listed.filter_map(|entry| entry.trim_start_matches('/').strip_prefix(directory));
            patterns
                .extend(names.filter(|name| !name.contains('/')).map(|name| format!("!{name}")));
        }
        patterns
    }

    /// Translates the field `files` into rules. If several entries name one file, the first wins.
    fn selection(&self) -> Vec<String> {
        let (single, others): (Vec<_>, Vec<_>) =
            self.listed().partition(|entry| self.names_file(entry));

        let mut patterns = vec!["*".to_owned()];
        for entry in others {
            patterns.push(format!("!{entry}{}", if entry.ends_with("/*") { "*" } else { "" }));
            if self.below(&format!("{}/", entry.trim_matches(['!', '/']))).next().is_some() {
                patterns.push(format!("!{}/**", entry.trim_end_matches('/')));
            }
        }
        patterns.extend(single.iter().rev().map(|entry| format!("!{entry}")));
        patterns
    }

    /// Returns the rules that include the entry points (`browser`, `main` and `bin`), and that
    /// exclude `node_modules` unless the package bundles dependencies.
    fn needed(&self) -> Vec<String> {
        let manifest = &self.manifest;
        let mut patterns = vec!["/node_modules".to_owned()];

        let bundled = ["bundleDependencies", "bundledDependencies"].map(|field| &manifest[field]);
        if bundled.iter().any(|value| **value == true || value.get(0).is_some()) {
            patterns.push("!/node_modules/*/**".into());
        }

        let entry_points = ["browser", "main"].iter().filter_map(|field| manifest[field].as_str());
        patterns.extend(entry_points.map(|path| format!("!/{path}")));

        let bin = &manifest["bin"];
        let commands = bin
            .as_object()
            .into_iter()
            .flat_map(|commands| commands.values())
            .chain(bin.as_array().into_iter().flatten())
            .chain([bin]);
        patterns.extend(
            commands
                .filter_map(Value::as_str)
                .map(|path| format!("!/{}", path.trim_start_matches("./"))),
        );
        patterns
    }
}
