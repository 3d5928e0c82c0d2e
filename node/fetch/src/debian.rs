//! Finds `debian:` locations on the Debian mirror that apt uses.

use std::{
    io::Read as _,
    path::Path,
    sync::{Mutex, PoisonError, atomic::AtomicBool},
};

use protocol::{location::Location, sri::Sri};

use super::{
    Config,
    client::Client,
    error::FetchError,
    http::{self, Job},
    settings,
};

/// Name of the program, also used in error messages.
pub(super) const NAME: &str = "apt-get";

/// The index of the sources in the stable release.
const INDEX: &str = "dists/stable/main/source/Sources.gz";

/// Maximum length of the index, compressed or not, in bytes. The index of Debian 13 has 57 MB.
const INDEX_BYTES_MAX: u64 = 256 << 20;

/// Returns the path of a file on a mirror.
pub(super) fn path(source: &str, file: &str) -> String {
    let initials = source.get(..if source.starts_with("lib") { 4 } else { 1 }).unwrap_or(source);
    // A bucket would take `+` for a space.
    format!("pool/main/{initials}/{source}/{file}").replace('+', "%2B")
}

/// Maximum number of apt's mirrors that are asked for a file.
const MIRRORS_MAX: usize = 3;

/// Returns the Debian mirrors in apt's sources, except for the public one. Each ends with `/`.
pub(super) fn mirrors(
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
        url.starts_with("http") && name.contains("debian") && !name.contains("security")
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
    Ok(found
        .into_iter()
        .take_while(|url| url != settings::apt::PUBLIC_MIRROR)
        .take(MIRRORS_MAX)
        .collect())
}

/// Returns the version and the kind of a source archive. The kind is `orig`, `orig-COMPONENT` or
/// `debian`.
pub(super) fn split<'f>(source: &str, file: &'f str) -> Option<(&'f str, &'f str)> {
    let (stem, extension) = file.strip_prefix(source)?.strip_prefix('_')?.rsplit_once(".tar.")?;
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
    static LAST: Mutex<(String, Vec<u8>)> = Mutex::new((String::new(), Vec::new()));
    let url = match &job.config.mirrors.debian {
        Some(mirror) => mirror.join(&INDEX),
        // apt checks a signature instead of using HTTPS.
        None => {
            mirrors(&format!("debian:{source}/{file}"), scratch, job.config, job.cancel)?
                .first()
                .map_or(settings::apt::PUBLIC_MIRROR, String::as_str)
                .replacen("http://", "https://", 1)
                + INDEX
        }
    };
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    if last.0 != url {
        let index = download(&url, job)?;
        *last = (url, index);
    }
    Ok(choose(source, file, &String::from_utf8_lossy(&last.1)))
}

fn download(url: &str, job: &mut Job) -> Result<Vec<u8>, FetchError> {
    let url = http::parse(url)?;
    let mut client = http::Client::new(job.config);
    client.allow_private_host(&url);
    let (compressed, ..) = http::document(&client, &url, "*/*", INDEX_BYTES_MAX, job)?;
    let mut decoder = flate2::read::GzDecoder::new(&compressed[..]).take(INDEX_BYTES_MAX + 1);
    let (url, mut index) = (http::redacted(&url), Vec::new());
    match decoder.read_to_end(&mut index) {
        Err(_) => Err(FetchError::Index { url, source: None }),
        Ok(_) if decoder.limit() == 0 => {
            Err(FetchError::PageTooLong { url, limit: INDEX_BYTES_MAX })
        }
        Ok(_) => Ok(index),
    }
}

fn choose(source: &str, old: &str, index: &str) -> Option<(Location, Sri)> {
    let (_, wanted) = split(source, old)?;
    let key = |version: &str| {
        let revised = version.rsplit_once('-').filter(|_| wanted == "debian");
        let (upstream, revision) = revised.unwrap_or((version, ""));
        (order(upstream), order(revision))
    };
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
        index.lines().filter_map(archive).max_by(|a, b| a.0.cmp(&b.0))?;
    (newest > key(split(source, old)?.0)).then_some((location, hash))
}

/// Returns a key that sorts like a part of a version (deb-version(7)).
fn order(mut text: &str) -> Vec<(Vec<i16>, u128)> {
    let weight = |byte: u8| match byte {
        b'~' => -1,
        _ => i16::from(byte) + if byte.is_ascii_alphabetic() { 0 } else { 256 },
    };
    let mut key = Vec::new();
    loop {
        let (letters, rest) =
            text.split_at(text.find(|c: char| c.is_ascii_digit()).unwrap_or(text.len()));
        let (digits, rest) =
            rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
        // The final zero makes `1.0` greater than `1.0~rc1`.
        key.push((letters.bytes().map(weight).chain([0]).collect(), digits.parse().unwrap_or(0)));
        if text.is_empty() {
            return key;
        }
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_have_the_order_of_dpkg() {
        let versions = "0.9 1.0~rc1 1.0 1.0a 1.0+ds 1.0+ds1 1.0.1 1.2 1.10 2025-01-16";
        assert!(versions.split(' ').map(order).is_sorted_by(|one, other| one < other));
    }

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
            ("a_1.0-1_all.deb", None),
        ] {
            assert_eq!(choose("a", old, &index).map(|it| it.0.to_string()).as_deref(), new);
        }
    }
}
