//! The setting `executor`.

use std::{collections::BTreeMap, num::NonZeroU16, path::PathBuf};

use serde::Deserialize;
use url::{Host, Url};

/// `docs/guides/remote.md` describes the fields.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Settings {
    pub url: String,
    pub instance: String,
    pub mine: bool,
    pub platform: BTreeMap<String, String>,
    pub jobs: NonZeroU16,
    pub sample: f64,
    pub queue_seconds: u32,
    pub timeout_seconds: Option<u32>,
    pub headers_file: Option<PathBuf>,
    pub ca: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub runner: Option<PathBuf>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            url: String::new(),
            instance: String::new(),
            mine: false,
            platform: BTreeMap::new(),
            jobs: const { NonZeroU16::new(64).unwrap() },
            sample: 0.0,
            queue_seconds: 600,
            timeout_seconds: None,
            headers_file: None,
            ca: None,
            certificate: None,
            key: None,
            runner: None,
        }
    }
}

impl Settings {
    /// Checks the settings, and returns the server's address with the scheme of HTTP.
    pub(crate) fn address(&self) -> Result<Url, &'static str> {
        const FORM: &str = "`url` must have the form `grpcs://HOST` or `grpcs://HOST:PORT`";
        let rest = self.url.trim().strip_prefix("grpc").ok_or(FORM)?;
        let url = Url::parse(&format!("http{rest}")).map_err(|_| FORM)?;
        let is_local = match url.host().ok_or(FORM)? {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(ip) => ip.is_loopback(),
            Host::Ipv6(ip) => ip.is_loopback(),
        };
        let files = [&self.headers_file, &self.ca, &self.certificate, &self.key, &self.runner];
        if url.as_str() != url.origin().ascii_serialization() + "/" {
            Err(FORM)
        } else if url.scheme() == "http" && !is_local {
            Err(
                "`grpc://` is only for loopback, because others could replace results; use `grpcs://`",
            )
        } else if !self.mine {
            Err(
                "set `mine: true` if you trust the cluster, and all its users, as much as this machine",
            )
        } else if !(0.0..=1.0).contains(&self.sample) {
            Err("`sample` must be between 0 and 1")
        } else if self.certificate.is_some() != self.key.is_some() {
            Err("`certificate` and `key` must be set together")
        } else if files.into_iter().flatten().any(|path| path.is_relative()) {
            Err("paths must be absolute")
        } else {
            Ok(url)
        }
    }
}
