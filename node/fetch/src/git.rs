//! Fetches the files of a commit by running Git, so that its proxies and credentials apply.
//!
//! Git checks each object against its hash. Nothing is checked out, so neither attributes nor
//! filters nor the file system can change a file, and no program of the repository runs.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use store::{Archive, Assembly};

use super::{Config, FetchError, client::Client, error::GIT, newest, partial::disk_error};

/// Maximum number of submodules in a commit, including nested ones.
const SUBMODULES_MAX: usize = 64;

/// Maximum length of a commit's list of files, in bytes.
const LIST_BYTES_MAX: u64 = 64 << 20;

/// The mode of a submodule in a list of files.
const SUBMODULE_MODE: &str = "160000";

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

/// Returns the commit, and an archive in `scratch` of its files, which have at most `limit` bytes.
pub fn export(
    request: &Request,
    limit: u64,
    config: &Config,
    scratch: &Path,
) -> Result<(String, Archive), FetchError> {
    Export { config, scratch, limit, room: limit, repositories: 0 }.run(request)
}

impl Request {
    /// Returns the request for a commit of the user's own checkout, whose path must be absolute.
    #[doc(hidden)]
    pub fn local(checkout: &Path, commit: String) -> Option<Self> {
        let url = url::Url::from_file_path(checkout).ok()?.into();
        Some(Self { url, revision: commit, is_foreign: false, has_foreign_submodules: false })
    }

    /// Returns the request for a submodule that the user's own checkout has on the disk.
    fn checked_out(&self, submodule: &Entry) -> Option<Self> {
        let url = url::Url::parse(&self.url).ok()?;
        if url.scheme() != "file" || self.has_foreign_submodules {
            return None;
        }

        let directory = url.to_file_path().ok()?.join(str::from_utf8(submodule.path).ok()?);
        directory.join(".git").metadata().ok()?;
        Self::local(&directory, submodule.id.into())
    }

    /// Returns `true` if the revision always means the same files.
    pub fn is_exact(&self) -> bool {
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
    limit: u64,
    /// The number of bytes that further files may have.
    room: u64,
    repositories: usize,
}

impl Export<'_> {
    fn run(&mut self, request: &Request) -> Result<(String, Archive), FetchError> {
        let location = shown(&request.url);
        if self.repositories > SUBMODULES_MAX {
            let source =
                io::Error::other(format!("the commit has more than {SUBMODULES_MAX} submodules"));
            return Err(FetchError::Client { client: GIT, source });
        }
        self.repositories += 1;
        let directory = self.scratch.join(self.repositories.to_string());
        let repository = Repository { directory, location: &location, config: self.config };
        let commit = repository.fetch(request)?;
        let list = repository.pipe(&["ls-tree", "-rlz", &commit], "", LIST_BYTES_MAX)?;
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
        let contents =
            repository.pipe(&["cat-file", "--batch="], &ids, self.limit + LIST_BYTES_MAX)?;
        let mut inner = Vec::new();
        for entry in submodules {
            let found = repository.submodule(request, &commit, entry)?;
            let exported = found.map(|submodule| self.run(&submodule)).transpose()?;
            inner.push((entry.path, exported.map(|(_, archive)| archive)));
        }
        let path = repository.directory.join("archive");
        let write = || {
            let mut assembly = assemble(&files, &contents)?;
            for (path, archive) in &inner {
                assembly.add(path, archive.as_ref().map(Assembly::from).unwrap_or_default())?;
            }
            assembly.write(&[], File::create(&path)?)?;
            Archive::open(&path).map_err(io::Error::other)
        };
        Ok((commit, write().map_err(disk_error(&path))?))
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
}

/// `contents` has each file between two line feeds.
fn assemble<'c>(files: &[&Entry], mut contents: &'c [u8]) -> io::Result<Assembly<'c>> {
    let mut assembly = Assembly::default();
    for file in files {
        let Some([b'\n', content @ .., b'\n']) = contents.split_off(..file.size + 2) else {
            return Err(io::Error::other("Git has written a file of another size"));
        };
        let part = match file.mode {
            "120000" => Assembly::Symlink(content),
            mode => Assembly::File { executable: mode == "100755", content },
        };
        assembly.add(file.path, part)?;
    }
    Ok(assembly)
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

    fn pipe(&self, args: &[&str], input: &str, limit: u64) -> Result<Vec<u8>, FetchError> {
        self.client().pipe(args, input, limit, &NEVER)?.ok_or_else(|| self.too_long(limit))
    }

    /// Fetches a revision, and returns its commit.
    fn fetch(&self, request: &Request) -> Result<String, FetchError> {
        let Request { url, revision, is_foreign, .. } = request;
        if !url.starts_with("file:") {
            newest::check_online(self.config, self.location)?;
        }
        let (url, redirects) = match is_foreign {
            true => {
                (newest::references(url, self.config)?.repository, "http.followRedirects=false")
            }
            false => (url.clone(), "http.followRedirects=initial"),
        };
        fs::create_dir(&self.directory).map_err(disk_error(&self.directory))?;
        self.git(&["init", "--quiet", "--bare", "--template=", "--object-format=sha1"])?;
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
        parent: &Request,
        commit: &str,
        entry: &Entry,
    ) -> Result<Option<Request>, FetchError> {
        if let Some(local) = parent.checked_out(entry) {
            return Ok(Some(local));
        }

        let file = format!("{commit}:.gitmodules");
        let list = match self.git(&["config", "--no-includes", "--null", "--list", "--blob", &file])
        {
            Err(FetchError::ClientFailed { .. }) => return Ok(None),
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
        Ok(get(".url").filter(|_| get(".update") != Some("none")).map(|url| Request {
            url: resolve(&parent.url, url),
            revision: entry.id.into(),
            is_foreign: parent.has_foreign_submodules,
            has_foreign_submodules: parent.has_foreign_submodules,
        }))
    }
}

/// Resolves the address of a submodule, which can be relative to that of its parent.
fn resolve(parent: &str, url: &str) -> String {
    if !url.starts_with('.') {
        return url.into();
    }
    url.split('/').fold(parent.trim_end_matches('/').into(), |whole: String, name| match name {
        "." => whole,
        ".." => whole.rsplit_once('/').unwrap_or_default().0.into(),
        _ => format!("{whole}/{name}"),
    })
}
