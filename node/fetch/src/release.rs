//! The files that are published beside this executable, such as the compilers for Rust and Go.
//!
//! The release's `SHA256SUMS` lists each as `NAME.HASH.gz`, with the hash of its archive. Only a
//! listed file is requested, so the server learns nothing about private archives.

use std::{
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
};

use flate2::read::GzDecoder;
use protocol::{output::Output, sri::Sri};

use super::{
    FetchError, Fetching,
    http::{self, Job},
    partial::{CHUNK_BYTES, Partial, check_cancelled, disk_error},
    stamp::Stamp,
};

/// Maximum length of `SHA256SUMS`, in bytes.
const LIST_BYTES_MAX: u64 = 1 << 20;

/// The address of this release, if it was compiled in. An executable can also have a stamp with one.
pub const PUBLIC: Option<&str> = option_env!("ASSIZE_DEFAULT_RELEASE_URL");

/// The template for the URLs of crates, if it was compiled in.
pub const CRATES: Option<&str> = option_env!("ASSIZE_DEFAULT_CRATES_URL");

/// Returns the address at which this executable was published.
#[doc(hidden)]
pub fn published_address() -> Option<&'static str> {
    Stamp::own().release.as_deref().or(PUBLIC).filter(|address| !address.is_empty())
}

/// Returns the template for the URLs of crates that the publisher of this executable has chosen.
#[doc(hidden)]
pub fn crates_template() -> Option<&'static str> {
    Stamp::own().crates.as_deref().or(CRATES)
}

/// Returns the directory with the release's files, without a final slash.
pub fn address() -> Option<String> {
    let own = std::env::var("ASSIZE_RELEASE_URL").ok();
    let address = own.as_deref().or(published_address())?;
    (!address.is_empty()).then(|| address.trim_end_matches('/').to_owned())
}

impl Fetching<'_> {
    /// Returns `None` if the release does not list the archive.
    pub(super) fn fetch_released(
        &mut self,
        address: &str,
        archive: Output,
    ) -> Result<Option<PathBuf>, FetchError> {
        let url = http::parse(&format!("{address}/SHA256SUMS"))?;
        let mut client = http::Client::new(self.job.config);
        client.allow_private_host(&url);
        let list = http::document(&client, &url, "*/*", LIST_BYTES_MAX, &mut self.job)?.bytes;
        // With the hash of the file itself, the download would wait for this fetch's own lock.
        let listed = find(&String::from_utf8_lossy(&list), archive);
        let Some((name, sri)) = listed.filter(|(_, sri)| *sri != self.fetch.sri) else {
            return Ok(None);
        };
        let url = http::parse(&format!("{address}/{name}"))?;
        let Job { config, cancel, .. } = self.job;
        let mut inner = Fetching {
            falls_back: self.falls_back,
            fetch: &protocol::derivation::Fetch { sri: sri.clone(), ..self.fetch.clone() },
            work: self.work,
            partial: Partial::open(self.work, &sri, cancel)?,
            job: Job { config, cancel, progress: &mut |progress| (self.job.progress)(progress) },
        };
        let compressed = inner.fetch_url(&client, &url);
        inner.partial.close();
        let compressed = compressed?;
        let result = self.decompress(&compressed, archive.size.min(config.limit));
        fs::remove_file(&compressed).map_err(disk_error(&compressed))?;
        result?;
        self.verify(&http::redacted(&url)).map(Some)
    }

    /// Stops at `limit` bytes or at invalid data. The check of the hash reports both.
    fn decompress(&mut self, path: &Path, limit: u64) -> Result<(), FetchError> {
        let mut content = GzDecoder::new(File::open(path).map_err(disk_error(path))?).take(limit);
        self.partial.restart("", None)?;
        let mut chunk = vec![0; CHUNK_BYTES];
        while let Ok(length @ 1..) = content.read(&mut chunk) {
            check_cancelled(self.job.cancel)?;
            self.partial.append(&chunk[..length])?;
        }
        Ok(())
    }
}

/// Returns the name and the hash of the compressed file in a list of checksums.
fn find(list: &str, archive: Output) -> Option<(String, Sri)> {
    let suffix = format!(".{}.gz", archive.nar.to_string().strip_prefix("nar:")?);
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
    list.lines().find_map(|line| {
        let (digest, name) = line.split_once("  ")?;
        let sri = Sri::from_lock_file(&format!("sha256:{digest}")).ok()?;
        (name.ends_with(&suffix) && name.chars().all(is_plain)).then(|| (name.to_owned(), sri))
    })
}
