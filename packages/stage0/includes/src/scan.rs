//! Follows includes from file to file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::rc::Rc;

use stage0::tree::TreeError;

use crate::directives::{Directives, Operand};

/// The paths that a compilation may need.
#[derive(Default)]
pub(crate) struct Reads {
    pub(crate) files: BTreeMap<String, Rc<[u8]>>,
    /// Directories that a path enters, and leaves with `..`.
    pub(crate) directories: BTreeSet<String>,
}

/// A file, with its includes resolved as far as they are the same for all compilations.
struct Source {
    text: Rc<[u8]>,
    directives: Directives,
    found: Vec<String>,
}

pub(crate) struct Scanner {
    /// The search path. All matches count, so its order does not matter.
    directories: Vec<String>,
    flags: Directives,
    /// The files that an unknown name can stand for.
    headers: Vec<String>,
    sources: BTreeMap<String, Rc<Source>>,
    is_file: BTreeMap<String, bool>,
}

impl Scanner {
    /// Creates a scanner for the flags of a compiler. Every absolute path in them is searched if it
    /// is a directory, and read if it is a file.
    pub(crate) fn new(arguments: &[&str], headers: Vec<String>) -> Self {
        let mut directories = Vec::new();
        let mut flags = Directives::default();
        let mut previous = "";
        for argument in arguments {
            let value = |option: &str| match previous == option {
                true => Some(*argument),
                false => argument.strip_prefix(option).filter(|value| !value.is_empty()),
            };
            if let Some(definition) = value("-D") {
                flags.define(&definition.replacen('=', " ", 1));
            } else if let Some(name) = value("-include").or_else(|| value("-imacros")) {
                flags.includes.push(Operand::File(name.to_owned()));
            } else if let Some(path) = argument.find('/').map(|at| &argument[at..]) {
                match Path::new(path).is_dir() {
                    true => directories.push(path.to_owned()),
                    false => flags.includes.push(Operand::File(path.to_owned())),
                }
            }
            previous = argument;
        }
        Self { directories, flags, headers, sources: BTreeMap::new(), is_file: BTreeMap::new() }
    }

    /// Returns everything that a compilation of `file` may read.
    pub(crate) fn reads(&mut self, file: &str) -> Result<Reads, TreeError> {
        let mut reads = Reads::default();
        let mut waiting = self.find_all(&self.flags.includes.clone(), "");
        waiting.push(file.to_owned());
        loop {
            while let Some(path) = waiting.pop() {
                let path = normalize(&path, &mut reads.directories);
                if !reads.files.contains_key(&path) && self.exists(&path) {
                    let source = self.source(&path)?;
                    waiting.extend(source.found.iter().cloned());
                    reads.files.insert(path, source.text.clone());
                }
            }
            // A computed include can lead to a file that defines its macro once more.
            waiting = self.computed(&reads);
            waiting.retain(|path| {
                let path = normalize(path, &mut reads.directories);
                !reads.files.contains_key(&path) && self.exists(&path)
            });
            if waiting.is_empty() {
                return Ok(reads);
            }
        }
    }

    /// Returns the files that the computed includes in `reads` can name.
    fn computed(&mut self, reads: &Reads) -> Vec<String> {
        let sources: Vec<_> = reads.files.keys().map(|path| self.sources[path].clone()).collect();
        let mut found = Vec::new();
        let mut is_unknown = false;
        for (path, source) in reads.files.keys().zip(&sources) {
            let mut names = BTreeSet::new();
            let mut files = Vec::new();
            let includes = source.directives.includes.iter();
            let mut waiting: Vec<_> =
                includes.filter(|it| !matches!(it, Operand::File(_))).collect();
            while let Some(operand) = waiting.pop() {
                match operand {
                    Operand::File(_) => files.push(operand.clone()),
                    Operand::Unknown => is_unknown = true,
                    Operand::Macro(name) if names.insert(name) => {
                        let all = sources.iter().map(|it| &it.directives).chain([&self.flags]);
                        let macros = all.flat_map(|it| &it.macros);
                        waiting.extend(macros.filter(|it| it.0 == *name).map(|it| &it.1));
                    }
                    Operand::Macro(_) => {}
                }
            }
            found.extend(self.find_all(&files, path));
        }
        if is_unknown {
            found.extend(self.headers.iter().cloned());
        }
        found
    }

    fn source(&mut self, path: &str) -> Result<Rc<Source>, TreeError> {
        if let Some(source) = self.sources.get(path) {
            return Ok(source.clone());
        }
        let text = fs::read(path).map_err(TreeError::at(Path::new(path)))?;
        let directives = Directives::parse(&text);
        let found = self.find_all(&directives.includes, path);
        let source = Rc::new(Source { text: text.into(), directives, found });
        self.sources.insert(path.to_owned(), source.clone());
        Ok(source)
    }

    /// Returns the existing files that the literal names among `operands` can mean in `file`.
    fn find_all(&mut self, operands: &[Operand], file: &str) -> Vec<String> {
        let beside = file.rsplit_once('/').map(|(directory, _)| directory);
        let mut paths = Vec::new();
        for operand in operands {
            match operand {
                Operand::File(name) if name.starts_with('/') => paths.push(name.clone()),
                Operand::File(name) => {
                    let directories = self.directories.iter().map(String::as_str).chain(beside);
                    paths.extend(directories.map(|directory| format!("{directory}/{name}")));
                }
                Operand::Macro(_) | Operand::Unknown => {}
            }
        }
        paths.retain(|path| self.exists(path));
        paths
    }

    fn exists(&mut self, path: &str) -> bool {
        if let Some(is_file) = self.is_file.get(path) {
            return *is_file;
        }
        *self.is_file.entry(path.to_owned()).or_insert(Path::new(path).is_file())
    }
}

/// Removes `.` and `..` from an absolute path. Adds the directories that `..` leaves to `left`.
fn normalize(path: &str, left: &mut BTreeSet<String>) -> String {
    let mut normal = String::with_capacity(path.len());
    for component in path.split('/') {
        match component {
            "" | "." => {}
            ".." => {
                left.insert(normal.clone());
                normal.truncate(normal.rfind('/').unwrap_or(0));
            }
            _ => normal.extend(["/", component]),
        }
    }
    normal
}
