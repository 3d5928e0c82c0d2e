//! The sources of a ported project: a directory, an archive, or the location of an archive.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use node::fetch::newest;
use platform::paths::Real as _;
use protocol::{location::Location, name::Name, sri::Algorithm};
use report::{
    Context,
    exit::{CliError, Code},
};

use super::{Work, recipe::quote, record::file_name};

/// Entries that are not part of the sources, if these are in the project's own directory. In other
/// directories, only the first entry is left out.
const EXCLUDED: [&str; 4] = [".git", "assize.lock", "build.jsonnet", "ports"];

/// A replacement for `config.sub`, whose versions before 2019 reject WASI.
const CONFIG_SUB: &str =
    "#!/bin/sh\ncase $1 in wasm32*) echo wasm32-unknown-wasi;; *) echo \"$1\";; esac\n";

pub(super) enum Source {
    Directory(PathBuf),
    Archive(PathBuf),
    Location(Location),
}

impl Source {
    pub(super) fn parse(text: &str) -> Result<Self, CliError> {
        let hint = "name a directory, an archive, a URL, or debian:SOURCE/FILE";
        match Path::new(text).real() {
            Ok(path) if path.is_dir() => Ok(Self::Directory(path)),
            Ok(path) => Ok(Self::Archive(path)),
            Err(_) if text.contains(':') => text
                .parse()
                .map(Self::Location)
                .map_err(|error| CliError::from_error(Code::Usage, &error).hint(hint)),
            Err(error) => Err(CliError::unreadable(Path::new(text), &error).hint(hint)),
        }
    }

    /// Returns the name and the version that the name of the file suggests.
    pub(super) fn name_and_version(&self) -> (String, Option<String>) {
        split_file_name(&match self {
            Self::Directory(path) | Self::Archive(path) => file_name(path),
            Self::Location(location) => location.suggested_name(),
        })
    }

    /// Creates `original` in the work directory, and returns the expression for `src`. `unpack`
    /// must unpack the file `archive` of that directory to `unpacked`.
    pub(super) fn obtain(
        &self,
        context: &Context,
        work: &Work,
        name: &Name,
        unpack: impl FnOnce() -> Result<(), CliError>,
    ) -> Result<String, CliError> {
        let archive = match self {
            Self::Directory(path) => {
                let is_project = *path == std::env::current_dir()?;
                let excluded = if is_project { &EXCLUDED[..] } else { &EXCLUDED[..1] };
                copy(path, &work.path("original"), excluded)?;
                let Some(inside) = inside_project(path)? else {
                    return Ok("assize.source('src')".into());
                };
                let path =
                    quote(Path::new("../..").join(inside).to_string_lossy().trim_end_matches('/'));
                let excluded =
                    excluded.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ");
                return Ok(format!("assize.source({path}, exclude=[{excluded}])"));
            }
            Self::Archive(path) => {
                fs::copy(path, work.path("archive"))?;
                format!("assize.source({})", quote(&file_name(path)))
            }
            Self::Location(location) => download(context, work, name, location)?,
        };
        unpack()?;
        let entries = fs::read_dir(work.path("unpacked"))?.collect::<io::Result<Vec<_>>>()?;
        let (top, strip) = match &entries[..] {
            [only] if only.file_type()?.is_dir() => (only.path(), "\n    strip: 1,"),
            _ => (work.path("unpacked"), ""),
        };
        platform::files::rename(top, work.path("original"))?;
        let name = quote(&format!("{name}-source"));
        Ok(format!(
            "packages.tools.unpack({{\n    name: {name},\n    archive: {archive},{strip}\n  }})"
        ))
    }

    /// Copies the files to `package` that the project could not find otherwise.
    pub(super) fn keep(&self, work: &Work, package: &Path) -> io::Result<()> {
        match self {
            Self::Directory(path) if inside_project(path)?.is_none() => {
                copy(&work.path("original"), &package.join("src"), &[])
            }
            Self::Archive(path) => fs::copy(path, package.join(file_name(path))).map(drop),
            _ => Ok(()),
        }
    }
}

fn inside_project(path: &Path) -> io::Result<Option<&Path>> {
    Ok(path.strip_prefix(std::env::current_dir()?).ok())
}

/// Downloads an archive, and returns the expression that fetches it.
fn download(
    context: &Context,
    work: &Work,
    name: &Name,
    location: &Location,
) -> Result<String, CliError> {
    let text = location.to_string();
    context.tell(&format!("downloading {text}"));
    let locations = vec![text.clone()];
    let name = name.clone();
    let ((file, hash), _scratch) =
        context.machine.default_call().fetching(move |config, scratch| {
            let file = newest::download(locations, &name, config, scratch)?;
            newest::hash(&file, Algorithm::Sha256).map(|hash| (file, hash))
        })?;
    fs::copy(file, work.path("archive"))?;
    let (kind, rest) = text.split_once(':').unwrap_or_default();
    let fields = match location {
        Location::Url(_) => format!("url: {}", quote(&text)),
        Location::Archive(_) => format!("archive: {}", quote(&text)),
        Location::Pypi { name, version, file: Some(file) } => {
            format!("pypi: '{name}@{version}',\n      file: {}", quote(file.as_str()))
        }
        _ => format!("{kind}: {}", quote(rest)),
    };
    Ok(format!("assize.fetch({{\n      {fields},\n      hash: '{hash}',\n    }})"))
}

/// Splits a name such as `jansson_2.14.orig.tar.gz` before its version.
fn split_file_name(file: &str) -> (String, Option<String>) {
    let ends = [".orig", ".tar", ".tgz", ".zip", ".crate", "+"];
    let stem = &file[..ends.iter().filter_map(|end| file.find(end)).min().unwrap_or(file.len())];
    let mut separators = stem.match_indices(['-', '_']).map(|(at, _)| at);
    let at = separators
        .find(|at| stem[at + 1..].starts_with(|character: char| character.is_ascii_digit()));
    // An attribute with a dot would have to be quoted.
    let is_foreign = |character: char| !character.is_ascii_alphanumeric() && character != '_';
    let name = stem[..at.unwrap_or(stem.len())].replace(is_foreign, "-");
    (name.trim_matches('-').into(), at.map(|at| stem[at + 1..].into()))
}

/// Returns the paths of all regular files below `root`, relative to it and sorted.
pub(super) fn files(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut waiting = vec![PathBuf::new()];
    while let Some(directory) = waiting.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            match entry.file_type()? {
                kind if kind.is_dir() => waiting.push(directory.join(entry.file_name())),
                kind if kind.is_file() => files.push(directory.join(entry.file_name())),
                _ => {}
            }
        }
    }
    files.sort();
    Ok(files)
}

fn copy(from: &Path, to: &Path, excluded: &[&str]) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        match entry.file_type()? {
            _ if excluded.iter().any(|name| entry.file_name() == *name) => {}
            kind if kind.is_dir() => copy(&entry.path(), &to, &[])?,
            kind if kind.is_symlink() => {
                platform::files::symlink(fs::read_link(entry.path())?, to)?
            }
            kind if kind.is_file() => _ = fs::copy(entry.path(), to)?,
            _ => {}
        }
    }
    Ok(())
}

/// Copies the sources to the directory in which the build system runs.
pub(super) fn prepare(work: &Work) -> io::Result<()> {
    let root = work.path("src");
    copy(&work.path("original"), &root, &[])?;
    // With equal times, make does not try to regenerate the files of a release.
    let time = SystemTime::now() - Duration::from_secs(60);
    for path in files(&root)? {
        let path = root.join(path);
        // Unpacking does not keep permissions.
        let is_script = fs::read(&path)?.starts_with(b"#!") || path.ends_with("configure");
        platform::files::set_executable(&path, is_script)?;
        if path.ends_with("config.sub") {
            fs::write(&path, CONFIG_SUB)?;
        }
        fs::File::open(path)?.set_modified(time)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_split_before_the_version() {
        for (file, name, version) in [
            ("jansson_2.14.orig.tar.gz", "jansson", Some("2.14")),
            ("json-c-0.18-rc1.tgz", "json-c", Some("0.18-rc1")),
            ("zip_3.0+dfsg.orig.tar.xz", "zip", Some("3.0")),
            ("my lib.c", "my-lib-c", None),
        ] {
            assert_eq!(split_file_name(file), (name.into(), version.map(String::from)));
        }
    }
}
