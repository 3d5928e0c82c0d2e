//! Grants the paths that the user names, in arguments or for every run.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
};

use platform::paths;

use super::{Ambiguous, Level, Stream, View, scratch::stem, stdio_number};
use crate::{
    resolve::{resolve, trace},
    script::Script,
};

/// Returns the arguments that may be paths, including those in `--name=PATH` and `-oPATH`. Skips the
/// program name and arguments such as `/` and `..`, which are often separators or filters.
pub(crate) fn paths_in(args: &[impl AsRef<OsStr>]) -> impl Iterator<Item = &Path> {
    let words = args.iter().skip(1).map(AsRef::as_ref).map(|arg| match arg.as_encoded_bytes() {
        // A program could create a file named `-a=SECRET` and wait for a glob to match it.
        whole @ [b'-', _, rest @ ..] if fs::symlink_metadata(arg).is_err() => match rest {
            [b'.', b'.', byte, ..] | [byte, ..] if is_separator(byte) => rest,
            _ if paths::from_bytes(rest).is_some_and(Path::is_absolute) => rest,
            _ => whole.splitn(2, |byte| *byte == b'=').last().unwrap_or(whole),
        },
        whole => whole,
    });
    words.filter(|word| has_name(word)).filter_map(paths::from_argument)
}

/// Returns the operands of arguments such as `.backup ../copy.db`, which database shells take.
fn paths_in_commands(args: &[impl AsRef<OsStr>]) -> impl Iterator<Item = &Path> {
    let operands = args.iter().skip(1).filter_map(|arg| {
        let (command, rest) = arg.as_ref().to_str()?.strip_prefix('.')?.split_once(' ')?;
        // A program could create a file with such a name, and wait for a glob to match it.
        (command.bytes().all(|byte| byte.is_ascii_lowercase())
            && fs::symlink_metadata(arg.as_ref()).is_err())
        .then_some(rest)
    });
    let words = operands.flat_map(str::split_whitespace).map(|word| word.trim_matches(['"', '\'']));
    words.filter_map(|word| paths::from_argument(word.as_bytes())).filter(|path| !path.is_dir())
}

/// Returns the paths in arguments such as `PREFIX=DIR`, `name=@FILE;type=…`, `-d@FILE` and `@FILE`.
fn paths_in_values(args: &[impl AsRef<OsStr>]) -> impl Iterator<Item = &Path> {
    let is_name = |name: &[u8]| {
        name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_-.:[]".contains(byte))
    };
    let value = move |argument: &'_ [u8]| -> Option<std::ops::Range<usize>> {
        let mut start = 0;
        // An option such as `--form=name=@FILE` has two names.
        while let Some(len) = argument[start..].iter().position(|byte| b"=@<".contains(byte))
            && is_name(&argument[start..start + len])
        {
            start += len + 1;
            if argument[start - 1] != b'=' {
                let len = argument[start..].iter().position(|byte| *byte == b';');
                return Some(start..len.map_or(argument.len(), |len| start + len));
            }
        }
        (start > 0).then_some(start..argument.len())
    };
    // A program could create a file with such a name, and wait for a glob to match it.
    let typed =
        args.iter().skip(1).map(AsRef::as_ref).filter(|arg| fs::symlink_metadata(arg).is_err());
    let words = typed.map(OsStr::as_encoded_bytes).filter_map(move |arg| arg.get(value(arg)?));
    // A value without a separator is in the current directory, or is no path.
    words
        .filter(|word| word.iter().any(is_separator) && has_name(word))
        .filter_map(paths::from_argument)
}

/// Returns `false` for a word of only dots and separators.
fn has_name(word: &[u8]) -> bool {
    word.iter().any(|byte| *byte != b'.' && !is_separator(byte))
}

fn is_separator(byte: &u8) -> bool {
    std::path::is_separator(char::from(*byte))
}

impl View {
    /// Grants access to the file or directory at an absolute path. Used for paths that are granted
    /// on every run.
    pub fn add_path(&mut self, path: &Path, writable: bool) {
        self.spellings.add(path);
        if path.starts_with("/proc") {
            self.about_machine.push(path.into());
        }
        if let Some((resolved, visited)) = trace(path) {
            self.lasting.extend(visited.iter().cloned());
            // The user agreed to the path, not to the target of a symlink in some checkout.
            let in_home =
                |at: &Path| self.user_home.as_ref().is_some_and(|home| at.starts_with(home));
            let is_redirected = visited.iter().any(|at| in_home(at) && self.is_untrusted_link(at));
            if !is_redirected && !self.misleads(&visited) {
                self.named.extend(writable.then(|| resolved.clone()));
                self.grant(&resolved, visited, writable);
            }
        }
    }

    /// Grants access to the files named in a program's arguments. The files need not exist yet.
    pub fn add_arguments(&mut self, args: &[String]) -> Result<(), Ambiguous> {
        self.add_any_arguments(args);
        self.ambiguous().map_or(Ok(()), Err)
    }

    /// Like [`View::add_arguments`], but leaves an ambiguity until the program uses a path. By then,
    /// it may have asked for its directory.
    pub(crate) fn add_any_arguments(&mut self, args: &[impl AsRef<OsStr>]) {
        let is_ancestor = |path: &Path| {
            path.ends_with("..")
                || path == "/"
                || (path.starts_with("..") && path.as_os_str().as_encoded_bytes().contains(&b'*'))
        };
        self.names_ancestor = args.iter().any(|arg| is_ancestor(arg.as_ref().as_ref()));
        self.name_obeyed_files(args);
        self.command_line =
            Vec::from_iter(args.iter().map(|arg| arg.as_ref().to_string_lossy())).join(" ");
        let leads_to = |path: &Path, test: &dyn Fn(&Path) -> bool| {
            trace(&self.current.join(path)).is_some_and(|(end, _)| test(&end))
        };
        let parents = args.iter().map(|arg| Path::new(arg.as_ref())).filter(|path| {
            path.iter().all(|name| name == "..")
                && path.ends_with("..")
                && leads_to(path, &|end| self.may_be_project(end))
        });
        let words = paths_in_commands(args)
            .filter(|path| leads_to(path, &|end| !end.ancestors().any(|at| self.is_dotfile(at))));
        // A variable such as `DIR=/home` is often text, and must not expose all projects.
        let values = paths_in_values(args).filter(|path| {
            paths_in(args).all(|named| named != *path)
                && leads_to(path, &|end| self.may_be_project(end))
        });
        for argument in Vec::from_iter(paths_in(args).chain(values).chain(parents).chain(words)) {
            self.spellings.add_argument(argument, &self.current);
            let path = self.current.join(argument);
            // A bare word such as `.profile` or `..` may be a filter expression, so it grants little.
            let is_word = !argument.as_os_str().as_encoded_bytes().iter().any(is_separator);
            let is_parent = argument == "..";
            if !(is_word && (is_parent || self.is_dotfile(&path))) {
                self.add_argument(path);
            } else if (is_parent || path.is_file())
                && let Some((end, visited)) = trace(&path)
                && !self.misleads(&visited)
            {
                self.grant(&end, visited, false);
            }
        }
    }

    /// Returns `false` for a directory that has the files of many projects.
    fn may_be_project(&self, directory: &Path) -> bool {
        let temporary = trace("/tmp".as_ref()).map(|(resolved, _)| resolved);
        let mut shared = self.user_home.iter().chain(&temporary);
        directory.parent().is_some()
            && !shared.any(|shared_directory| {
                self.by_any_name(directory, |top| shared_directory.starts_with(top))
            })
    }

    /// Lets an interpreter read the modules of its script. Call this after the arguments are added.
    pub(crate) fn add_script(&mut self, script: Script) {
        let is_granted = script.path.as_ref().is_some_and(|path| self.access(path).is_some());
        self.modules = script
            .directory()
            .filter(|directory| is_granted && self.may_be_project(directory))
            .map(Into::into);
        self.script = script;
    }

    /// Grants the absolute path that an argument names, as far as the symlinks in it can be trusted.
    fn add_argument(&mut self, path: PathBuf) {
        // The program gets such a descriptor, but cannot open the underlying file by name.
        if stdio_number(&path).is_some() {
            return;
        }
        let Some((resolved, visited)) = trace(&path) else { return };
        let is_descriptor =
            paths::DESCRIPTORS.map(|directory| Some(Path::new(directory))).contains(&path.parent());
        if path.starts_with("/proc") {
            self.about_machine.push(path.clone());
        }
        let is_suspect = |at: &&PathBuf| !is_descriptor && self.is_suspect_link(at, &resolved);
        let suspects: Vec<_> = visited.iter().filter(is_suspect).collect();
        if !is_descriptor && self.misleads(&visited) {
            return;
        }
        if !suspects.is_empty() {
            let writable = suspects.iter().all(|link| link.is_dir());
            let is_too_wide = self
                .user_home
                .iter()
                .chain([&self.current])
                .any(|directory| directory.starts_with(&resolved));
            let is_ordinary = fs::metadata(&resolved)
                .map_or(writable, |metadata| metadata.is_file() || metadata.is_dir());
            if is_ordinary && !is_too_wide && !resolved.ancestors().any(|at| self.is_dotfile(at)) {
                self.grant_named(&resolved, visited, writable);
            }
        } else if let Some(stream) = Stream::at(&path) {
            self.passages.extend(visited.into_iter().filter(|at| at.is_dir()));
            self.streams.insert(path, stream);
        } else if !is_descriptor {
            self.grant_named(&resolved, visited, true);
            // An editor reads the symlink, or replaces it.
            if path.is_symlink()
                && resolved.is_file()
                && let Ok(link) = resolve(&path, false, |_| true)
            {
                self.grant_named(&link, Vec::new(), true);
            }
        }
    }

    /// Grants a named path. The program may then also read settings above it, and create files
    /// beside it.
    fn grant_named(&mut self, path: &Path, visited: Vec<PathBuf>, writable: bool) {
        // A program may create the directories of its output. A pattern such as `/a/d` names none.
        let missing = path.ancestors().take_while(|ancestor| !ancestor.exists()).last();
        let path = missing.filter(|top| top.ancestors().count() != 2).unwrap_or(path);
        if self.grant(path, visited, writable) {
            self.above.extend(path.ancestors().skip(1).map(Path::to_owned));
            self.stems.insert(stem(path));
            let parent =
                path.parent().filter(|parent| parent.parent().is_some() || missing.is_none());
            if let Some(parent) = parent
                && writable
                && !path.is_dir()
            {
                self.beside.insert(parent.into());
            }
        }
    }

    /// Grants a resolved path, and passage through `visited`. Returns `true` if the program had no such
    /// access before.
    pub(super) fn grant(&mut self, path: &Path, visited: Vec<PathBuf>, writable: bool) -> bool {
        if !path.parent().unwrap_or(path).is_dir() || self.is_hidden(path) {
            return false;
        }
        self.passages.extend(visited);
        let level = Level::new(writable);
        let is_new = self.access(path) < Some(level);
        if is_new {
            self.granted.insert(path.into(), level);
        }
        is_new
    }
}
