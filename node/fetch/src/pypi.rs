//! Fetches `pypi:` locations from the package index that pip is configured to use.
//!
//! `pip download` is unsuitable, because it runs a source distribution's own code to determine its
//! metadata. Therefore, pip is run only to get its configuration, and only if it is installed. This
//! module then reads the index itself, as defined by PEP 503 and PEP 691.
//!
//! The following pip settings apply: `index-url`, `extra-index-url`, `no-index`, `cert`, `proxy`
//! and `trusted-host`. They are read from the environment, `[download]` and `[global]`, in that
//! order. The index URL may contain credentials. `find-links`, `client-cert`, keyrings and `.netrc`
//! are not supported.

use std::{collections::BTreeMap, path::Path};

use pep440_rs::Version;
use protocol::sri::Sri;
use serde::Deserialize;
use url::Url;

use super::{
    client::Client,
    error::{FetchError, quote},
    http::{self, Job},
    settings,
};

/// Program name used in error messages.
pub(super) const NAME: &str = "pip";

/// Commands that can start pip, in order of preference.
const PROGRAMS: &[&[&str]] = &[&["pip"], &["pip3"], &["python3", "-m", "pip"]];

/// Maximum length of an index page, in bytes. The largest known pages list thousands of nightly
/// builds and are about 20 MB in size.
const PAGE_BYTES_MAX: u64 = 128 << 20;

/// Prefers the JSON format of PEP 691 to the older HTML format.
const ACCEPT: &str = "application/vnd.pypi.simple.v1+json, application/vnd.pypi.simple.v1+html;q=0.2, text/html;q=0.1";

/// The file to find.
pub(super) struct Wanted<'a> {
    pub(super) name: &'a str,
    pub(super) version: &'a str,
    /// Name of the file. If it is `None`, the file is selected by its hash.
    pub(super) file: Option<&'a str>,
    pub(super) sri: &'a Sri,
    /// The location, for error messages.
    pub(super) location: &'a str,
}

/// Returns the URL of the file, and the client to download it with.
pub(super) fn find(
    wanted: &Wanted,
    scratch: &Path,
    job: &mut Job,
) -> Result<(http::Client, Url), FetchError> {
    select(wanted, scratch, job, choose)
}

/// Returns the newest final version that has a file like the wanted one, and the name of that file.
/// If the wanted file does not exist, looks for a source distribution.
pub(super) fn newest(
    wanted: &Wanted,
    scratch: &Path,
    job: &mut Job,
) -> Result<(String, String), FetchError> {
    let (_, newest) = select(wanted, scratch, job, choose_newest)?;
    Ok(newest)
}

fn choose_newest(files: &[Entry], wanted: &Wanted) -> Result<(String, String), FetchError> {
    let url = choose(files, wanted).ok();
    let old = files.iter().find(|file| Some(&file.url) == url.as_ref());
    // The part after the version names the format and the platform.
    let end = |file: &Entry| {
        let (name, version) = split_name(&file.name)?;
        Some(file.name[name.len() + 1 + version.len()..].to_owned())
    };
    let wanted_end = old.and_then(end).or(Some(".tar.gz".into()));
    let alike = files.iter().filter(|file| !file.is_yanked && end(file) == wanted_end);
    let versions = alike.filter_map(|file| {
        let (_, version) = split_name(&file.name)?;
        Some((version, &file.name))
    });
    // Any final version is preferred to a prerelease.
    let rank = |version: Version| (!version.any_prerelease(), version);
    match versions.max_by_key(|(text, _)| parse_version(text).map(rank)) {
        Some((version, file)) => Ok((version.to_owned(), file.clone())),
        None => Err(FetchError::NoFile { location: wanted.location.to_owned(), found: vec![] }),
    }
}

/// Calls `choose` with the files of a package in all indexes. Also returns the client for them.
fn select<T>(
    wanted: &Wanted,
    scratch: &Path,
    job: &mut Job,
    choose: impl Fn(&[Entry], &Wanted) -> Result<T, FetchError>,
) -> Result<(http::Client, T), FetchError> {
    let pip = Client {
        name: NAME,
        programs: PROGRAMS,
        dir: scratch,
        env: &[("NO_COLOR", "1"), ("PIP_DISABLE_PIP_VERSION_CHECK", "1")],
        location: wanted.location,
        timeout: job.config.client_timeout,
    };
    let settings = match pip.run(&["config", "list"], job.cancel) {
        // Python may be installed without its module `pip`.
        Err(FetchError::MissingClient { .. } | FetchError::ClientFailed { .. }) => {
            Settings(settings::pip::read()?)
        }
        list => Settings::parse(&list?),
    };
    let mut client = http::Client::new(job.config);
    settings.apply(&mut client)?;
    let mut indexes = settings.indexes();
    if settings.get("index-url").is_none() && !settings.is_true("no-index") {
        indexes.insert(0, settings::pip::PUBLIC_INDEX.into());
    }
    for index in &indexes {
        if let Ok(url) = http::parse(index) {
            client.allow_private_host(&url);
        }
    }
    let mut files = Vec::new();
    let mut failure = None;
    for index in &indexes {
        match fetch_page(&client, index, wanted.name, job) {
            Ok(entries) => files.extend(entries),
            Err(FetchError::Status { status: 404, .. }) => {}
            Err(error) if error.is_final() => return Err(error),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    match choose(&files, wanted) {
        Ok(chosen) => Ok((client, chosen)),
        Err(error) => Err(failure.unwrap_or(error)),
    }
}

/// pip's settings. The keys have the form `section.name`.
struct Settings(BTreeMap<String, String>);

impl Settings {
    /// Parses the output of `pip config list`. Each line has the form `section.name='value'`, with
    /// the value as written by Python's `repr`.
    fn parse(list: &str) -> Self {
        let lines = list.lines().filter_map(|line| line.split_once('='));
        Self(lines.map(|(key, value)| (key.trim().to_owned(), unquote(value.trim()))).collect())
    }

    fn get(&self, name: &str) -> Option<&str> {
        let sections = [":env:", "download", "global"];
        let value = sections.iter().find_map(|section| self.0.get(&format!("{section}.{name}")));
        value.map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| {
            ["1", "true", "yes", "on", "y", "t"].contains(&value.to_lowercase().as_str())
        })
    }

    fn get_list(&self, name: &str) -> impl Iterator<Item = &str> {
        self.get(name).unwrap_or_default().split_whitespace()
    }

    /// Returns the configured indexes, excluding pip's default index.
    fn indexes(&self) -> Vec<String> {
        if self.is_true("no-index") {
            return Vec::new();
        }
        let first = self.get("index-url").into_iter();
        first.chain(self.get_list("extra-index-url")).map(str::to_owned).collect()
    }

    fn apply(&self, client: &mut http::Client) -> Result<(), FetchError> {
        client.unverified_hosts = self.get_list("trusted-host").map(str::to_owned).collect();
        if let Some(proxy) = self.get("proxy") {
            client.proxies = std::mem::take(&mut client.proxies)
                .with_override("pip's setting `proxy`", proxy.to_owned());
        }
        self.get("cert")
            .map_or(Ok(()), |path| client.trust_only(&platform::host::expand_home(path)))
    }
}

/// Reverses Python's `repr` of a string, as far as is necessary for settings.
fn unquote(text: &str) -> String {
    let inner =
        ['\'', '"'].iter().find_map(|mark| text.strip_circumfix(*mark, *mark)).unwrap_or(text);
    let mut value = String::new();
    let mut chars = inner.chars();
    while let Some(character) = chars.next() {
        match character {
            '\\' => match chars.next() {
                Some('n') => value.push('\n'),
                Some('t') => value.push('\t'),
                other => value.extend(other),
            },
            plain => value.push(plain),
        }
    }
    value
}

/// A file in a package index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry {
    name: String,
    pub(super) url: Url,
    /// Hexadecimal digests, keyed by algorithm.
    hashes: BTreeMap<String, String>,
    is_yanked: bool,
}

/// Returns every file that an index lists for a package, across all versions.
fn fetch_page(
    client: &http::Client,
    index: &str,
    name: &str,
    job: &mut Job,
) -> Result<Vec<Entry>, FetchError> {
    let mut url = http::parse(index)?;
    if !url.path().ends_with('/') {
        url.set_path(&format!("{}/", url.path()));
    }
    let url = http::parse(
        url.join(&format!("{}/", normalize_name(name)))
            .map_or(String::new(), String::from)
            .as_str(),
    )?;
    let http::Document { bytes, content_type, url: base } =
        http::document(client, &with_login(url, index)?, ACCEPT, PAGE_BYTES_MAX, job)?;
    let refused = |source| FetchError::Index { url: http::redacted(&base), source };
    if content_type.contains("json") {
        return json_page(&bytes, &base).map_err(|error| refused(Some(error)));
    }
    let text = String::from_utf8(bytes).map_err(|_| refused(None))?;
    Ok(html_page(&text, &base))
}

/// Copies the credentials from `index` to `url`, in case they were lost when the URLs were joined.
fn with_login(mut url: Url, index: &str) -> Result<Url, FetchError> {
    let from = http::parse(index)?;
    let _ = url.set_username(from.username());
    let _ = url.set_password(from.password());
    Ok(url)
}

/// Parses a page in the JSON format of PEP 691.
pub(super) fn json_page(bytes: &[u8], base: &Url) -> Result<Vec<Entry>, serde_json::Error> {
    #[derive(Deserialize)]
    struct Page {
        files: Vec<File>,
    }
    #[derive(Deserialize)]
    struct File {
        filename: String,
        url: String,
        #[serde(default)]
        hashes: BTreeMap<String, String>,
        /// A boolean, or the reason why the file was yanked.
        yanked: Option<serde_json::Value>,
    }
    let page: Page = serde_json::from_slice(bytes)?;
    let entry = |file: File| {
        Some(Entry {
            name: file.filename,
            url: join(base, &file.url)?,
            hashes: file.hashes,
            is_yanked: file.yanked.is_some_and(|yanked| yanked != false),
        })
    };
    Ok(page.files.into_iter().filter_map(entry).collect())
}

/// Parses a page in the HTML format of PEP 503. Each file is a link whose text is the file name,
/// with the hash in the URL's fragment.
pub(super) fn html_page(text: &str, base: &Url) -> Vec<Entry> {
    let anchors = text.split("<a ").skip(1);
    let entries = anchors.filter_map(|anchor| {
        let (attributes, rest) = anchor.split_once('>')?;
        let name = rest.split_once('<')?.0.trim().to_owned();
        let (_, href) = attributes.split_once("href=")?;
        let quote = href.chars().next().filter(|mark| ['"', '\''].contains(mark))?;
        let href = href[1..].split_once(quote)?.0.replace("&amp;", "&");
        let hash = href.split_once('#').and_then(|(_, fragment)| fragment.split_once('='));
        let hashes = hash
            .map(|(algorithm, hex)| (algorithm.to_owned(), hex.to_owned()))
            .into_iter()
            .collect();
        Some(Entry {
            name,
            url: join(base, &href)?,
            hashes,
            is_yanked: attributes.contains("data-yanked"),
        })
    });
    entries.collect()
}

/// Resolves a link on the page `base`. The credentials of `base` are kept only for links to the
/// same origin.
fn join(base: &Url, href: &str) -> Option<Url> {
    let mut url = base.join(href).ok()?;
    url.set_fragment(None);
    if url.origin() == base.origin() && url.username().is_empty() {
        url.set_username(base.username()).ok()?;
        url.set_password(base.password()).ok()?;
    }
    matches!(url.scheme(), "http" | "https").then_some(url)
}

/// Returns the URL of the file with the requested name. If no name was given, selects the file with
/// the expected hash or, failing that, the version's only file.
fn choose(files: &[Entry], wanted: &Wanted) -> Result<Url, FetchError> {
    let of_version: Vec<_> =
        files.iter().filter(|file| is_of_version(&file.name, wanted)).collect();
    let names = || {
        let mut names: Vec<_> = of_version.iter().map(|file| quote(&file.name, 128)).collect();
        names.sort();
        names.dedup();
        names
    };
    let none = || FetchError::NoFile { location: wanted.location.to_owned(), found: names() };
    if let Some(name) = wanted.file {
        return files
            .iter()
            .find(|file| file.name == name)
            .map(|file| file.url.clone())
            .ok_or_else(none);
    }
    let algorithm = wanted.sri.algorithm().name();
    let hex = data_encoding::HEXLOWER.encode(wanted.sri.digest());
    let hashed = |file: &&&Entry| {
        file.hashes.get(algorithm).is_some_and(|hash| hash.eq_ignore_ascii_case(&hex))
    };
    if let Some(file) = of_version.iter().find(hashed) {
        return Ok(file.url.clone());
    }
    match of_version.as_slice() {
        // The index may lack the hash, or list a different one. The download will show whether the
        // file is right.
        [only] => Ok(only.url.clone()),
        [] => Err(none()),
        all if all.iter().all(|file| file.hashes.contains_key(algorithm)) => {
            Err(FetchError::NoFileWithHash {
                location: wanted.location.to_owned(),
                expected: wanted.sri.clone(),
                found: names(),
            })
        }
        _ => Err(FetchError::AmbiguousFile {
            location: wanted.location.to_owned(),
            algorithm,
            found: names(),
        }),
    }
}

/// Returns the package and the version in the name of a wheel or source distribution.
fn split_name(file: &str) -> Option<(&str, &str)> {
    match file.strip_suffix(".whl") {
        Some(stem) => {
            let mut parts = stem.split('-');
            parts.next().zip(parts.next())
        }
        None => {
            let endings = [".tar.gz", ".zip", ".tar.bz2", ".tgz", ".tar.xz"];
            endings
                .iter()
                .find_map(|ending| file.strip_suffix(ending))
                .and_then(|stem| stem.rsplit_once('-'))
        }
    }
}

/// Returns `true` if `file` is the name of a wheel or source distribution of the requested version.
fn is_of_version(file: &str, wanted: &Wanted) -> bool {
    // Old releases have versions that PEP 440 does not allow.
    let key =
        |text: &str| parse_version(text).ok_or_else(|| text.to_ascii_lowercase().replace('_', "-"));
    let same = |(name, version): (&str, &str)| {
        normalize_name(name) == normalize_name(wanted.name) && key(version) == key(wanted.version)
    };
    split_name(file).is_some_and(same)
}

/// Normalizes a package name as defined by PEP 503.
fn normalize_name(name: &str) -> String {
    let words = name.split(['-', '_', '.']).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
}

/// Parses a version as PEP 440 defines it. The name of a wheel has `_` in place of `-`.
pub(super) fn parse_version(text: &str) -> Option<Version> {
    text.replace('_', "-").parse().ok()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const LIST: &str = r"
:env:.index-url='https://u:p%40w@i.example/simple'
download.proxy='proxy.example:3128'
global.extra-index-url='\nhttps://a.example/x\nhttps://b.example/'
global.index-url='https://other.example/'
global.trusted-host='t.example:8443'
";

    #[test]
    fn environment_settings_take_precedence() {
        let settings = Settings::parse(LIST);
        let indexes =
            ["https://u:p%40w@i.example/simple", "https://a.example/x", "https://b.example/"];
        assert_eq!(settings.indexes(), indexes);
        assert_eq!(settings.get("proxy"), Some("proxy.example:3128"));
        assert_eq!(settings.get_list("trusted-host").collect::<Vec<_>>(), ["t.example:8443"]);
        assert_eq!(
            Settings::parse("global.no-index='true'\n:env:.index-url='http://a/'").indexes(),
            [""; 0]
        );
    }

    #[test]
    fn json_and_html_pages_give_same_files() {
        let base: Url = "https://u:p@i.example/simple/six/".parse().unwrap();
        let json = br#"{ "meta": {}, "files": [
            { "filename": "six-1.16.0.tar.gz", "url": "../../files/six-1.16.0.tar.gz", "hashes": { "sha256": "0a" } },
            { "filename": "six-1.16.0-py2.py3-none-any.whl", "url": "https://f.example/w", "size": 3 },
            { "filename": "bad", "url": "file:///etc/passwd" }] }"#;
        let html = r#"<!DOCTYPE html><html><body><a data-x='y' href="../../files/six-1.16.0.tar.gz#sha256=0a">six-1.16.0.tar.gz</a><br/>
            <a href='https://f.example/w'> six-1.16.0-py2.py3-none-any.whl </a></body></html>"#;
        let from_json = json_page(json, &base).unwrap();
        let from_html = html_page(html, &base);
        assert_eq!(from_json, from_html);
        assert_eq!(from_json[0].url.as_str(), "https://u:p@i.example/files/six-1.16.0.tar.gz");
        assert_eq!(from_json[1].url.as_str(), "https://f.example/w");
    }

    #[test]
    fn hash_selects_file_of_version() {
        let sdist = entry("six-1.16.0.tar.gz", Some(1));
        let wheel = entry("six-1.16.0-py2.py3-none-any.whl", Some(2));
        let old = entry("six-1.15.0.tar.gz", Some(3));
        let plain = entry("six-1.16.tar.gz", None);
        let all = [sdist.clone(), wheel.clone(), old.clone()];
        assert_eq!(name(&all, 2, None).unwrap(), "six-1.16.0-py2.py3-none-any.whl");
        assert_eq!(name(&all, 9, Some("six-1.16.0.tar.gz")).unwrap(), "six-1.16.0.tar.gz");
        assert_matches!(name(&all, 3, None), Err(FetchError::NoFileWithHash { found, .. }) if found.len() == 2);
        assert_matches!(name(&all, 2, Some("six.whl")), Err(FetchError::NoFile { .. }));
        assert_eq!(name(&[old.clone(), plain.clone()], 9, None).unwrap(), "six-1.16.tar.gz");
        assert_matches!(name(&[wheel, plain], 9, None), Err(FetchError::AmbiguousFile { .. }));
        assert_matches!(name(&[old], 9, None), Err(FetchError::NoFile { found, .. }) if found.is_empty());
    }

    fn entry(name: &str, hash: Option<u8>) -> Entry {
        let hashes = hash.map(|n| ("sha256".to_owned(), format!("{n:02X}").repeat(32)));
        let url = format!("http://i.example/{name}").parse().unwrap();
        Entry { is_yanked: false, name: name.to_owned(), url, hashes: hashes.into_iter().collect() }
    }

    fn name(files: &[Entry], hash: u8, file: Option<&str>) -> Result<String, FetchError> {
        let sri = Sri::new(protocol::sri::Algorithm::Sha256, vec![hash; 32]).unwrap();
        let wanted =
            Wanted { name: "Six", version: "1.16.0", file, sri: &sri, location: "pypi:six@1.16.0" };
        choose(files, &wanted).map(|url| url.path()[1..].to_owned())
    }
}
