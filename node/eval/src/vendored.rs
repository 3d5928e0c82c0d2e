//! Finds the packages that npm, pip and Go have copied into a source. Cargo's are in its plan.

use std::{
    collections::{BTreeSet, HashSet},
    fs,
    path::{Path, PathBuf},
};

use protocol::glob::Glob;
use serde_json::Value;

use crate::notes::Declared;

/// Maximum length of a file that describes packages, in bytes.
const BYTES_MAX: u64 = 4 << 20;

/// Returns the packages in the files below `root` that match no pattern of `exclude`.
pub(super) fn find(root: &Path, exclude: &[Glob]) -> BTreeSet<Declared> {
    // A checkout can have thousands of ignored files, each with its own pattern.
    let (globs, names): (Vec<_>, Vec<_>) =
        exclude.iter().partition(|glob| glob.as_str().contains(['*', '?']));
    let names = HashSet::<&str>::from_iter(names.into_iter().map(Glob::as_str));
    let is_excluded =
        |path: &str| names.contains(path) || globs.iter().any(|glob| glob.matches(path.as_bytes()));
    let mut found = BTreeSet::new();
    let mut pending: Vec<(PathBuf, String)> = vec![(root.into(), String::new())];
    while let Some((directory, prefix)) = pending.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(kind) = entry.file_type() else { continue };
            let inside = || format!("{prefix}{}", entry.file_name().to_string_lossy());
            // Go compiles nothing in `testdata`.
            if kind.is_dir() && entry.file_name() != "testdata" && !is_excluded(&inside()) {
                pending.push((entry.path(), inside() + "/"));
            } else if kind.is_file()
                && let Some(parse) = parser(&entry.path())
                && !is_excluded(&inside())
            {
                let text = local::document::read(&entry.path(), BYTES_MAX).ok().flatten();
                // Unreadable packages must still appear, as a component that nothing can match.
                let unknown = || vec![Declared { name: Some(inside()), ..Declared::default() }];
                found.extend(text.and_then(|text| parse(&text)).unwrap_or_else(unknown));
            }
        }
    }
    found
}

type Parser = fn(&str) -> Option<Vec<Declared>>;

/// Returns the parser for a file that describes copied packages.
fn parser(path: &Path) -> Option<Parser> {
    let mut names = path.iter().rev().map(|name| name.to_str().unwrap_or_default());
    let mut next = || names.next().unwrap_or_default();
    match [next(), next(), next(), next()] {
        ["package.json", _, "node_modules", _] => Some(npm_package),
        ["package.json", _, scope, "node_modules"] if scope.starts_with('@') => Some(npm_package),
        ["METADATA", directory, ..] if directory.ends_with(".dist-info") => Some(wheel),
        ["vendor.txt", "vendor" | "_vendor", ..] => Some(|text| Some(requirements(text))),
        ["modules.txt", "vendor", ..] => Some(|text| Some(go_modules(text))),
        _ => None,
    }
}

fn package(kind: &str, name: &str, version: Option<&str>, license: Option<&str>) -> Declared {
    Declared {
        purl: Some(format!("pkg:{kind}/{name}@{}", version.unwrap_or_default())),
        license: license.map(Into::into),
        ..Declared::default()
    }
}

fn npm_package(text: &str) -> Option<Vec<Declared>> {
    let manifest: Value = serde_json::from_str(text).ok()?;
    let field = |name: &str| manifest[name].as_str();
    // No registry has a private package, so its name may mean another one there.
    let kind = if manifest["private"] == true { "generic" } else { "npm" };
    Some(vec![package(kind, field("name")?, field("version"), field("license"))])
}

fn wheel(text: &str) -> Option<Vec<Declared>> {
    let field = |name: &str| {
        let head = text.lines().take_while(|line| !line.is_empty());
        let mut fields = head.filter_map(|line| line.split_once(':'));
        Some(fields.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1.trim())
    };
    Some(vec![package("pypi", field("Name")?, field("Version"), field("License-Expression"))])
}

/// Parses lines such as `six==1.16.0`.
fn requirements(text: &str) -> Vec<Declared> {
    let requirement = |line: &str| {
        let line = line.split(['#', ';']).next()?.trim();
        let is_end = |letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter);
        let name = line.split(is_end).next()?;
        let version = line.split_once("==").and_then(|(_, rest)| rest.split_whitespace().next());
        name.starts_with(char::is_alphanumeric).then(|| package("pypi", name, version, None))
    };
    text.lines().filter_map(requirement).collect()
}

/// Returns the origin of each module that is followed by the path of a package.
fn go_modules(text: &str) -> Vec<Declared> {
    let mut found = Vec::new();
    let mut module = None;
    for line in text.lines() {
        match Vec::from_iter(line.split_whitespace())[..] {
            ["#", path, .., "=>", _] => module = Some(package("generic", path, None, None)),
            ["#", .., path, version] => module = Some(package("golang", path, Some(version), None)),
            [path] if !path.starts_with('#') => found.extend(module.take()),
            _ => {}
        }
    }
    found
}
