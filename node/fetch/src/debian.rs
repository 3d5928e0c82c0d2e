//! Finds `debian:` locations on the Debian mirror that apt uses.

use std::{
    collections::BTreeMap,
    io::Read,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError, atomic::AtomicBool},
};

use protocol::{location::Location, sri::Sri};

use super::{
    Attempts, Config, Fetching,
    client::Client,
    debian_version,
    error::FetchError,
    http::{self, Job},
    redacted, settings,
};

/// Name of the program, also used in error messages.
pub(super) const NAME: &str = "apt-get";

/// The addresses in one of Debian's archives.
pub(super) struct Archive {
    public: &'static str,
    /// The index of the sources in the stable release.
    index: &'static str,
    pool: &'static str,
}

impl Archive {
    fn is_main(&self) -> bool {
        self.public == MAIN.public
    }
}

pub(super) const MAIN: Archive = Archive {
    public: settings::apt::PUBLIC_MIRROR,
    index: "dists/stable/main/source/Sources.gz",
    pool: "pool",
};

/// A fix reaches the main archive only with the next point release.
const SECURITY: Archive = Archive {
    public: "https://deb.debian.org/debian-security/",
    index: "dists/stable-security/main/source/Sources.xz",
    pool: "pool/updates",
};

/// Maximum length of the index, compressed or not, in bytes. The index of Debian 13 has 57 MB.
const INDEX_BYTES_MAX: u64 = 256 << 20;

/// Returns the path of a file on a mirror.
pub(super) fn path(archive: &Archive, source: &str, file: &str) -> String {
    let initials = source.get(..if source.starts_with("lib") { 4 } else { 1 }).unwrap_or(source);
    // A bucket would take `+` for a space.
    format!("{}/main/{initials}/{source}/{file}", archive.pool).replace('+', "%2B")
}

/// Maximum number of apt's mirrors that are asked for a file.
const MIRRORS_MAX: usize = 3;

/// Returns the mirrors of an archive in apt's sources, except for the public one. Each ends with `/`.
fn mirrors(
    archive: &Archive,
    location: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<Vec<String>, FetchError> {
    let timeout = config.client_timeout;
    let apt =
        Client { name: NAME, programs: &[&[NAME]], dir: scratch, env: &[], location, timeout };
    let args = ["indextargets", "--no-release-info", "--format", "$(REPO_URI)", "Component: main"];
    let sources = match apt.run(&args, cancel) {
        Err(FetchError::MissingClient { .. } | FetchError::ClientFailed { .. }) => {
            settings::apt::sources()?
        }
        listed => listed?.lines().map(Into::into).collect(),
    };
    // Private mirrors have names such as `debian-remote`.
    let is_mirror = |url: &String| {
        let name = url.rsplit('/').nth(1).unwrap_or_default();
        url.starts_with("http")
            && name.contains("debian")
            && name.contains("security") == archive.public.contains("security")
    };
    let mut found = Vec::new();
    for source in sources {
        for url in settings::apt::expand(source)?.into_iter().filter(is_mirror) {
            if !found.contains(&url) {
                found.push(url);
            }
        }
    }
    // Vendors have addresses such as `/linux/debian/` for their own packages.
    found.sort_by_key(|url| (!url.ends_with("/debian/"), url.matches('/').count() > 4));
    Ok(found.into_iter().take_while(|url| url != archive.public).take(MIRRORS_MAX).collect())
}

/// Returns the version and the kind of a source archive. The kind is `orig`, `orig-COMPONENT` or
/// `debian`.
pub(super) fn split<'f>(source: &str, file: &'f str) -> Option<(&'f str, &'f str)> {
    let rest = file.strip_prefix(source)?.strip_prefix('_')?;
    if let Some(version) = rest.strip_suffix(".diff.gz") {
        return Some((version, "debian"));
    }
    let (stem, extension) = rest.rsplit_once(".tar.")?;
    let (version, kind) = stem.rsplit_once('.')?;
    // Signatures end with `.tar.gz.asc`.
    let is_archive = !extension.contains('.') && (kind == "debian" || kind.starts_with("orig"));
    is_archive.then_some((version, kind))
}

/// Returns the newest archive of the same kind as `file`, or `None` if there is no newer one.
pub(super) fn newest(
    source: &str,
    file: &str,
    scratch: &Path,
    job: &mut Job,
) -> Result<Option<(Location, Sri)>, FetchError> {
    // An update asks for many packages, and the index is long.
    static LAST: Mutex<Option<SourceIndex>> = Mutex::new(None);
    let location = format!("debian:{source}/{file}");
    let mut urls = vec![index_url(&MAIN, &location, scratch, job)?];
    if reads_security_archive(job.config) {
        urls.push(index_url(&SECURITY, &location, scratch, job)?);
    }
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    let index = match &mut *last {
        Some(index) if index.urls == urls => index,
        outdated => outdated.insert(SourceIndex::download(urls, job)?),
    };
    Ok(index.files.get(source).and_then(|lines| choose(source, file, lines)))
}

/// Returns the address of an archive's index, on the mirror that this machine prefers.
fn index_url(
    archive: &Archive,
    location: &str,
    scratch: &Path,
    job: &Job,
) -> Result<String, FetchError> {
    let settings = &job.config.mirrors;
    if let Some(own) = &settings.debian
        && archive.is_main()
    {
        return Ok(own.join(&archive.index));
    }
    if let Some(mirror) = settings.rewrite(archive.public) {
        return Ok(mirror + archive.index);
    }
    let mirrors = mirrors(archive, location, scratch, job.config, job.cancel)?;
    let base = mirrors.first().map_or(archive.public, String::as_str);
    // apt checks a signature instead of using HTTPS.
    Ok(base.replacen("http://", "https://", 1) + archive.index)
}

/// The files in the indexes of some archives.
struct SourceIndex {
    urls: Vec<String>,
    /// The lines with a SHA-256 hash, by source package.
    files: BTreeMap<String, String>,
}

impl SourceIndex {
    fn download(urls: Vec<String>, job: &mut Job) -> Result<Self, FetchError> {
        let is_file = |line: &&str| line.starts_with(' ') && line.as_bytes().get(65) == Some(&b' ');
        let mut files = BTreeMap::<_, String>::new();
        for url in &urls {
            let index = download(url, job)?;
            for line in String::from_utf8_lossy(&index).lines().filter(is_file) {
                let source = line.rsplit(' ').next().and_then(|file| file.split('_').next());
                files.entry(source.unwrap_or_default().into()).or_default().extend([line, "\n"]);
            }
        }
        Ok(Self { urls, files })
    }
}

/// A machine with its own mirror may reach no other server.
pub fn reads_security_archive(config: &Config) -> bool {
    config.mirrors.debian.is_none() || config.mirrors.rewrite(SECURITY.public).is_some()
}

impl Fetching<'_> {
    /// Asks apt's mirrors before the public servers.
    pub(super) fn fetch_debian(
        &mut self,
        location: &Location,
        source: &str,
        file: &str,
        attempts: &mut Attempts,
    ) -> Result<PathBuf, FetchError> {
        let scratch = self.prepare_client(NAME, location)?;
        let Job { config, cancel, .. } = self.job;
        let is_absent =
            |error: &FetchError| matches!(error, FetchError::Status { status: 404 | 410, .. });
        for archive in [MAIN, SECURITY] {
            let mut bases =
                mirrors(&archive, &location.to_string(), scratch.path(), config, cancel)?;
            if !archive.is_main() {
                bases.extend(config.mirrors.rewrite(archive.public));
            }
            for base in bases {
                let result = self.fetch_mirror(&format!("{base}{}", path(&archive, source, file)));
                if let Some(path) = attempts.record(redacted(&base), result)? {
                    return Ok(path);
                }
            }
        }
        let mut ask = |archive: Archive| {
            self.fetch_archived(&format!("{}{}", archive.public, path(&archive, source, file)))
        };
        match ask(MAIN) {
            Err(error)
                if is_absent(&error) && config.mirrors.rewrite(SECURITY.public).is_none() =>
            {
                ask(SECURITY).map_err(|second| if is_absent(&second) { error } else { second })
            }
            result => result,
        }
    }
}

/// Downloads an index, and decompresses it.
fn download(url: &str, job: &mut Job) -> Result<Vec<u8>, FetchError> {
    let url = http::parse(url)?;
    let mut client = http::Client::new(job.config);
    client.allow_private_host(&url);
    let compressed = http::document(&client, &url, "*/*", INDEX_BYTES_MAX, job)?.bytes;
    let decoder: Box<dyn Read> = match url.path().ends_with(".xz") {
        true => Box::new(lzma_rust2::XzReader::new_mem_limit(
            &compressed[..],
            true,
            (INDEX_BYTES_MAX >> 10) as u32,
        )),
        false => Box::new(flate2::read::GzDecoder::new(&compressed[..])),
    };
    let mut decoder = decoder.take(INDEX_BYTES_MAX + 1);
    let url = http::redacted(&url);
    let mut index = Vec::new();
    match decoder.read_to_end(&mut index) {
        Err(_) => Err(FetchError::Index { url, source: None }),
        Ok(_) if decoder.limit() == 0 => {
            Err(FetchError::PageTooLong { url, limit: INDEX_BYTES_MAX })
        }
        Ok(_) => Ok(index),
    }
}

/// Returns the newest archive in `index` of the same kind as `old`, if it is newer.
fn choose(source: &str, old: &str, index: &str) -> Option<(Location, Sri)> {
    let (old_version, wanted) = split(source, old)?;
    let revision = if wanted == "debian" { "" } else { "-0" };
    let key = |version: &str| debian_version::key(&format!("{version}{revision}"));
    // The lines under `Checksums-Sha256` have a hash, a size and a name.
    let archive = |line: &str| {
        let (hash, rest) = line.strip_prefix(' ')?.split_once(' ')?;
        let (_, file) = rest.split_once(' ')?;
        let (version, _) = split(source, file).filter(|(_, kind)| *kind == wanted)?;
        let location: Location = format!("debian:{source}/{file}").parse().ok()?;
        let hash = Sri::from_lock_file(&format!("sha256:{hash}")).ok()?;
        Some((key(version), location, hash))
    };
    let (newest, location, hash) =
        index.lines().filter_map(archive).max_by(|(a, ..), (b, ..)| a.cmp(b))?;
    (newest > key(old_version)).then_some((location, hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_archive_of_the_same_kind_is_chosen() {
        let files = "a_1.10.orig.tar.xz a_2.orig.tar.xz.asc a_3.orig-doc.tar.xz ab_4.orig.tar.gz \
                     a_5'.orig.tar.gz a_1.10-1+deb13u1.debian.tar.xz a_1.10-1~bpo1.debian.tar.xz";
        let lines = files
            .split(' ')
            .map(|file| format!(" {:064} 1 {file}\n {:032} 1 a_6.orig.tar.gz\n", 0, 0));
        let index: String = lines.collect();
        for (old, new) in [
            ("a_1.9.orig.tar.gz", Some("debian:a/a_1.10.orig.tar.xz")),
            ("a_1.10.orig.tar.gz", None),
            ("a_1.11.orig.tar.gz", None),
            ("a_1.10-1.debian.tar.xz", Some("debian:a/a_1.10-1+deb13u1.debian.tar.xz")),
            ("a_1.10-1.diff.gz", Some("debian:a/a_1.10-1+deb13u1.debian.tar.xz")),
            ("a_1.0-1_all.deb", None),
        ] {
            assert_eq!(
                choose("a", old, &index).map(|(location, _)| location.to_string()).as_deref(),
                new
            );
        }
    }
}
