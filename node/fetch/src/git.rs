//! Fetches the files of a commit by running Git, so that its proxies and credentials apply.
//!
//! Git checks each object against its hash. It works in a temporary repository of its own, so neither
//! filters nor the file system can change a file, and no program of the repository runs.

mod checkout;
mod clone;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use store::{Archive, Assembly};

use self::clone::OwnClone;
use super::{Config, FetchError, client::Client, error::GIT, newest, partial::disk_error};

/// Maximum number of submodules in a commit, including nested ones.
const SUBMODULES_MAX: usize = 64;

/// Maximum length of a commit's list of files, in bytes.
const LIST_BYTES_MAX: u64 = 64 << 20;

/// The modes of a submodule and of a symlink in a list of files.
const SUBMODULE_MODE: &str = "160000";
const SYMLINK_MODE: &str = "120000";

static NEVER: AtomicBool = AtomicBool::new(false);

#[derive(Debug, Clone)]
pub struct Request {
    pub url: String,
    /// A commit, a tag or a branch.
    pub revision: String,
    /// `true` if the address is not the user's own choice. The repository must then be one that a
    /// fetch could read, since a build file could otherwise learn the user's private sources.
    pub is_foreign: bool,
    /// The same for the addresses of submodules.
    pub has_foreign_submodules: bool,
}

/// The place from which a commit comes.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Origin {
    Remote(Request),
    /// The user's own clone, whose path must be absolute.
    Clone {
        directory: PathBuf,
        commit: String,
    },
}

/// The form of a commit's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// As Git stores them.
    Stored,
    /// As in a fresh clone on Linux, where the attributes apply and LFS is the only filter.
    CheckedOut,
}

#[non_exhaustive]
pub struct Exported {
    pub commit: String,
    pub archive: Archive,
    /// The files that are pointers, because their content is not in the clone's storage for LFS.
    pub pointers: Vec<PathBuf>,
}

/// Writes an archive into `scratch` with the files of a commit, which have at most `limit` bytes.
pub fn export(
    origin: &Origin,
    form: Form,
    limit: u64,
    config: &Config,
    scratch: &Path,
) -> Result<Exported, FetchError> {
    Export { config, scratch, form, limit, room: limit, repositories: 0 }.run(origin)
}

impl Origin {
    /// Returns the address or the directory, for display.
    pub fn location(&self) -> String {
        match self {
            Self::Remote(request) => shown(&request.url),
            Self::Clone { directory, .. } => directory.display().to_string(),
        }
    }

    pub fn revision(&self) -> &str {
        match self {
            Self::Remote(Request { revision, .. }) | Self::Clone { commit: revision, .. } => {
                revision
            }
        }
    }

    /// Returns `true` if the revision always means the same files.
    pub fn is_exact(&self) -> bool {
        match self {
            Self::Remote(request) => request.is_exact(),
            Self::Clone { .. } => true,
        }
    }
}

impl Request {
    /// Returns `true` if the revision always means the same files.
    fn is_exact(&self) -> bool {
        newest::is_commit(&self.revision)
    }
}

/// Returns an address for display, without its login.
pub fn shown(url: &str) -> String {
    url::Url::parse(url)
        .map_or_else(|_| super::error::quote(url, 256), |parsed| super::http::redacted(&parsed))
}

struct Export<'e> {
    config: &'e Config,
    scratch: &'e Path,
    form: Form,
    limit: u64,
    /// The number of bytes that further files may have.
    room: u64,
    repositories: usize,
}

impl Export<'_> {
    fn run(&mut self, origin: &Origin) -> Result<Exported, FetchError> {
        if self.repositories > SUBMODULES_MAX {
            let source =
                io::Error::other(format!("the commit has more than {SUBMODULES_MAX} submodules"));
            return Err(FetchError::Client { client: GIT, source });
        }
        self.repositories += 1;

        let directory = self.scratch.join(self.repositories.to_string());
        fs::create_dir(&directory).map_err(disk_error(&directory))?;
        let repository =
            Repository { directory, location: &origin.location(), config: self.config };
        let (commit, clone) = match origin {
            Origin::Remote(request) => (repository.fetch(request)?, None),
            Origin::Clone { directory, commit } => {
                let clone = OwnClone::open(directory, self.config)?;
                repository.borrow(&clone, commit)?;
                (commit.clone(), Some(clone))
            }
        };

        let list = repository.pipe(&["ls-tree", "-rlz", &commit], b"", LIST_BYTES_MAX)?;
        let entries =
            list.split(|byte| *byte == 0).filter(|line| !line.is_empty()).map(Entry::parse);
        let entries: Vec<_> =
            entries.collect::<Option<_>>().ok_or_else(|| missing("list of files"))?;
        let (submodules, files): (Vec<_>, Vec<_>) =
            entries.iter().partition(|entry| entry.mode == SUBMODULE_MODE);

        let left =
            files.iter().try_fold(self.room, |room, file| room.checked_sub(file.size as u64));
        self.room = left.ok_or_else(|| repository.too_long(self.limit))?;
        let ids = String::from_iter(files.iter().flat_map(|file| [file.id, "\n"]));
        let contents = repository.pipe(
            &["cat-file", "--batch="],
            ids.as_bytes(),
            self.limit + LIST_BYTES_MAX,
        )?;

        let checkout::Changes { converted, mut pointers } = match self.form {
            Form::Stored => checkout::Changes::default(),
            Form::CheckedOut => {
                checkout::changes(self, &repository, &commit, &files, clone.as_ref())?
            }
        };

        let mut inner = Vec::new();
        for entry in submodules {
            let found = repository.submodule(origin, clone.as_ref(), &commit, entry)?;
            let exported = found.map(|submodule| self.run(&submodule)).transpose()?;
            let below = exported.iter().flat_map(|exported| &exported.pointers);
            pointers.extend(below.map(|path| entry.shown_path().join(path)));
            inner.push((entry.path, exported.map(|exported| exported.archive)));
        }

        let path = repository.directory.join("archive");
        let write = || {
            let mut assembly = assemble(&files, &contents, &converted)?;
            for (path, archive) in &inner {
                assembly.add(path, archive.as_ref().map(Assembly::from).unwrap_or_default())?;
            }
            assembly.write(&[], File::create(&path)?)?;
            Archive::open(&path).map_err(io::Error::other)
        };
        Ok(Exported { commit, archive: write().map_err(disk_error(&path))?, pointers })
    }
}

/// A line of `git ls-tree --long`.
struct Entry<'l> {
    mode: &'l str,
    id: &'l str,
    size: usize,
    path: &'l [u8],
}

impl<'l> Entry<'l> {
    fn parse(line: &'l [u8]) -> Option<Self> {
        let mut halves = line.splitn(2, |byte| *byte == b'\t');
        let facts = Vec::from_iter(str::from_utf8(halves.next()?).ok()?.split_whitespace());
        let [mode, _, id, size] = facts[..] else { return None };
        let size = if size == "-" { 0 } else { size.parse().ok()? };
        Some(Self { mode, id, size, path: halves.next()? })
    }

    fn shown_path(&self) -> PathBuf {
        String::from_utf8_lossy(self.path).as_ref().into()
    }
}

/// `contents` has each file between two line feeds, and `converted` the content that replaces some.
fn assemble<'c>(
    files: &[&Entry],
    mut contents: &'c [u8],
    converted: &'c BTreeMap<Vec<u8>, Vec<u8>>,
) -> io::Result<Assembly<'c>> {
    let mut assembly = Assembly::default();
    for file in files {
        let Some([b'\n', content @ .., b'\n']) = contents.split_off(..file.size + 2) else {
            return Err(io::Error::other("Git has written a file of another size"));
        };
        let content = converted.get(file.path).map_or(content, Vec::as_slice);
        let part = match file.mode {
            SYMLINK_MODE => Assembly::Symlink(content),
            mode => Assembly::File { executable: mode == "100755", content },
        };
        assembly.add(file.path, part)?;
    }
    Ok(assembly)
}

fn is_on_disk(url: &str) -> bool {
    url.starts_with("file:") || Path::new(url).is_absolute()
}

fn missing(what: &'static str) -> FetchError {
    FetchError::MissingResult { client: GIT, missing: what }
}

/// A temporary bare repository.
struct Repository<'r> {
    directory: PathBuf,
    location: &'r str,
    config: &'r Config,
}

impl Repository<'_> {
    fn client(&self) -> Client<'_> {
        Client {
            name: GIT,
            programs: &[&[GIT, "--git-dir=.", "-c", "maintenance.auto=false"]],
            dir: &self.directory,
            // Other protocols start programs that the address names.
            env: &[("GIT_ALLOW_PROTOCOL", "file:git:http:https:ssh"), ("GIT_TERMINAL_PROMPT", "0")],
            location: self.location,
            timeout: self.config.client_timeout,
        }
    }

    fn too_long(&self, limit: u64) -> FetchError {
        FetchError::TooLong { location: self.location.into(), found: None, limit }
    }

    fn git(&self, args: &[&str]) -> Result<String, FetchError> {
        Ok(self.client().run(args, &NEVER)?.trim().into())
    }

    fn pipe(&self, args: &[&str], input: &[u8], limit: u64) -> Result<Vec<u8>, FetchError> {
        self.client().pipe(args, input, limit, &NEVER)?.ok_or_else(|| self.too_long(limit))
    }

    fn create(&self, object_format: &str) -> Result<(), FetchError> {
        let format = format!("--object-format={object_format}");
        self.git(&["init", "--quiet", "--bare", "--template=", &format]).map(drop)
    }

    /// Fetches a revision, and returns its commit.
    fn fetch(&self, request: &Request) -> Result<String, FetchError> {
        let Request { url, revision, is_foreign, .. } = request;
        if !is_on_disk(url) {
            self.config.check_online(self.location)?;
        }
        let (url, redirects) = match is_foreign {
            true => {
                (newest::references(url, self.config)?.repository, "http.followRedirects=false")
            }
            false => (url.clone(), "http.followRedirects=initial"),
        };
        self.create("sha1")?;
        let fetch = ["-c", redirects, "fetch", "--quiet", "--no-tags"];
        let name = match self.git(&[&fetch[..], &["--depth=1", "--", &url, revision]].concat()) {
            Ok(_) if !request.is_exact() => "FETCH_HEAD",
            // Some servers send only whole histories, and none knows an abbreviated commit.
            Err(FetchError::ClientFailed { .. }) => {
                let everything =
                    ["--", &url, "refs/heads/*:refs/heads/*", "refs/tags/*:refs/tags/*"];
                self.git(&[&fetch[..], &everything].concat()).map(|_| revision)?
            }
            other => other.map(|_| revision)?,
        };
        let commit =
            self.git(&["rev-parse", "--verify", "--end-of-options", &format!("{name}^{{commit}}")]);
        // A branch can be named like the start of a commit.
        let is_hash = revision.len() >= 7 && revision.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_meant = |commit: &String| !is_hash || commit.starts_with(&revision.to_lowercase());
        commit.ok().filter(is_meant).ok_or_else(|| missing("commit"))
    }

    /// Returns `None` for a submodule that a recursive clone would leave empty.
    fn submodule(
        &self,
        parent: &Origin,
        clone: Option<&OwnClone<'_>>,
        commit: &str,
        entry: &Entry,
    ) -> Result<Option<Origin>, FetchError> {
        let file = format!("{commit}:.gitmodules");
        let list = match self.git(&["config", "--no-includes", "--null", "--list", "--blob", &file])
        {
            Err(FetchError::ClientFailed { .. }) => String::new(),
            list => list?,
        };
        let pairs = Vec::from_iter(list.split('\0').filter_map(|setting| setting.split_once('\n')));
        let mut named = pairs.iter().filter(|(_, value)| value.as_bytes() == entry.path);
        let section = named.find_map(|(key, _)| key.strip_suffix(".path"));
        let get = |suffix| {
            let section = section?;
            let (_, value) =
                pairs.iter().find(|(key, _)| key.strip_suffix(suffix) == Some(section))?;
            Some(*value)
        };
        if get(".update") == Some("none") {
            return Ok(None);
        }

        if let Some(checked_out) = clone.and_then(|clone| clone.submodule(entry)) {
            return Ok(Some(checked_out));
        }
        let Some(url) = get(".url") else { return Ok(None) };
        let (base, is_foreign) = match (parent, clone) {
            (Origin::Remote(parent), _) => (parent.url.clone(), parent.has_foreign_submodules),
            (Origin::Clone { .. }, clone) => {
                (clone.map(OwnClone::remote).unwrap_or_default(), false)
            }
        };
        Ok(Some(Origin::Remote(Request {
            url: resolve(&base, url),
            revision: entry.id.into(),
            is_foreign,
            has_foreign_submodules: is_foreign,
        })))
    }
}

/// Resolves the address of a submodule, which can be relative to that of its parent.
fn resolve(parent: &str, url: &str) -> String {
    if !url.starts_with('.') {
        return url.into();
    }

    // In `host:owner/name`, the colon ends the host.
    let mut whole = String::from(parent.trim_end_matches('/'));
    for name in url.split('/').filter(|name| *name != ".") {
        if name == ".." {
            whole
                .truncate(whole.rfind('/').or(whole.find(':').map(|colon| colon + 1)).unwrap_or(0));
        } else {
            whole += if whole.ends_with(':') { "" } else { "/" };
            whole += name;
        }
    }
    whole
}

#[cfg(test)]
mod tests {
    #[test]
    fn relative_submodule_is_beside_its_parent() {
        for (parent, url, expected) in [
            ("https://a.example/team/app/", "../lib", "https://a.example/team/lib"),
            ("git@a.example:team/app.git", "../../other/lib", "git@a.example:other/lib"),
            ("git@a.example:app", "../lib", "git@a.example:lib"),
            ("/srv/app", "./lib", "/srv/app/lib"),
        ] {
            assert_eq!(super::resolve(parent, url), expected);
        }
    }
}
