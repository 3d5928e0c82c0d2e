//! Settings for fetches, from the node's configuration. Unknown keys are errors.

use std::{collections::BTreeMap, time::Duration};

use serde::Deserialize;

/// Settings for fetches.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Config {
    /// Mirrors that are tried before the location itself.
    pub mirrors: Mirrors,
    /// Local or private-network hosts that build files may refer to, each with an optional port.
    /// Mirrors do not need to be listed.
    pub private_hosts: Vec<String>,
    /// Disables network access. Only files on this machine are used.
    pub offline: bool,
    /// Timeout for establishing a connection, including TLS, in seconds.
    #[serde(with = "seconds")]
    pub connect_timeout: Duration,
    /// Interval within which at least [`super::STALL_BYTES_MIN`] bytes must arrive, in seconds.
    #[serde(with = "seconds")]
    pub stall_timeout: Duration,
    /// Time limit for npm, pip and cargo, in seconds.
    #[serde(with = "seconds")]
    pub client_timeout: Duration,
    /// Maximum length of a file, in bytes.
    pub limit: u64,
    /// Number of retries for each location after a temporary error.
    pub retries: u32,
    /// Delay before the first retry, in seconds. The delay doubles with each additional retry.
    #[serde(with = "seconds")]
    pub retry_delay: Duration,
}

impl Config {
    pub(crate) fn check_online(&self, name: &str) -> Result<(), crate::FetchError> {
        if self.offline { Err(crate::FetchError::Offline { name: name.into() }) } else { Ok(()) }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            mirrors: Mirrors::default(),
            private_hosts: Vec::new(),
            offline: false,
            connect_timeout: Duration::from_secs(20),
            // Some servers create archives on demand, so the first byte can take a long time to
            // arrive.
            stall_timeout: Duration::from_secs(60),
            client_timeout: Duration::from_secs(600),
            limit: 4 << 30,
            retries: 3,
            retry_delay: Duration::from_secs(1),
        }
    }
}

/// Mirrors that are tried first. They need not be trusted, because every file is checked against
/// its hash.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Mirrors {
    /// Template for `npm:` locations.
    pub npm: Option<Template>,
    /// Template for `pypi:` locations. A template that contains `{file}` applies only to locations
    /// that name a file.
    pub pypi: Option<Template>,
    /// Template for `crate:` locations.
    #[serde(rename = "crate")]
    pub crates: Option<Template>,
    /// The directory that contains `pool/`, for `debian:` locations.
    pub debian: Option<Prefix>,
    /// The directory with the files for `nar:` locations, under the names of their fetches.
    pub archive: Option<Prefix>,
    /// Replacements for URL prefixes. If several prefixes match, the longest one applies.
    pub url: BTreeMap<Prefix, Prefix>,
}

/// A URL with the placeholders `{name}`, `{version}` and `{file}`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Template(String);

/// The beginning of a URL, up to and including a `/`. Without the `/`, `https://a.example` would
/// also match `https://a.example.org/`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct Prefix(String);

/// The reason why a mirror's template or prefix is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MirrorError {
    #[error("`{0}` does not begin with `https://` or `http://`")]
    Scheme(String),
    #[error(
        "unknown placeholder `{{{found}}}` in `{template}`; expected `{{name}}`, `{{version}}` or `{{file}}`"
    )]
    Placeholder {
        template: String,
        /// The text between the braces.
        found: String,
    },
    /// The template has neither `{version}` nor `{file}`, so every version would have the same URL.
    #[error("`{0}` must contain `{{version}}` or `{{file}}`")]
    Constant(String),
    #[error("`{0}` must end with `/`")]
    MissingSlash(String),
}

fn check_scheme(text: &str) -> Result<(), MirrorError> {
    if ["https://", "http://"].iter().any(|scheme| text.starts_with(scheme)) {
        return Ok(());
    }
    Err(MirrorError::Scheme(text.to_owned()))
}

impl Template {
    /// Creates a template after validating its scheme and placeholders.
    pub fn new(text: impl Into<String>) -> Result<Self, MirrorError> {
        let text = text.into();
        check_scheme(&text)?;
        let mut has_version_or_file = false;
        for part in text.split('{').skip(1) {
            match part.split_once('}').map(|(found, _)| found) {
                Some("name") => {}
                Some("version" | "file") => has_version_or_file = true,
                found => {
                    let found = found.unwrap_or(part).to_owned();
                    return Err(MirrorError::Placeholder { template: text, found });
                }
            }
        }
        if has_version_or_file { Ok(Self(text)) } else { Err(MirrorError::Constant(text)) }
    }

    /// Returns the URL for a file. Returns `None` if the template contains `{file}` and there is no
    /// file name.
    pub(super) fn fill(&self, name: &str, version: &str, file: Option<&str>) -> Option<String> {
        if self.0.contains("{file}") && file.is_none() {
            return None;
        }
        // None of the values can contain a brace.
        let url = self.0.replace("{name}", name).replace("{version}", version);
        Some(url.replace("{file}", file.unwrap_or_default()))
    }
}

impl TryFrom<String> for Template {
    type Error = MirrorError;

    fn try_from(text: String) -> Result<Self, MirrorError> {
        Self::new(text)
    }
}

impl Prefix {
    pub(super) fn join(&self, name: &dyn std::fmt::Display) -> String {
        format!("{}{name}", self.0)
    }

    /// Creates a prefix after validating its scheme and its trailing `/`.
    pub fn new(text: impl Into<String>) -> Result<Self, MirrorError> {
        let text = text.into();
        check_scheme(&text)?;
        if text.ends_with('/') { Ok(Self(text)) } else { Err(MirrorError::MissingSlash(text)) }
    }
}

impl TryFrom<String> for Prefix {
    type Error = MirrorError;

    fn try_from(text: String) -> Result<Self, MirrorError> {
        Self::new(text)
    }
}

impl Mirrors {
    /// Returns the mirror URL to use in place of `url`, or `None` if no prefix matches.
    pub(super) fn rewrite(&self, url: &str) -> Option<String> {
        let fitting =
            self.url.iter().filter_map(|(from, to)| Some((from, to, url.strip_prefix(&from.0)?)));
        let (_, to, rest) = fitting.max_by_key(|(from, _, _)| from.0.len())?;
        Some(format!("{}{rest}", to.0))
    }
}

mod seconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer};

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_secs)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn missing_keys_use_defaults_and_unknown_keys_fail() {
        let text = r#"{ "limit": 10, "stallTimeout": 5, "mirrors": {
            "crate": "https://m.example/{name}/{file}", "url": { "https://a.example/": "http://[::1]:8/" } } }"#;
        let config: Config = serde_json::from_str(text).unwrap();
        assert_eq!((config.limit, config.stall_timeout.as_secs(), config.retries), (10, 5, 3));
        let filled =
            config.mirrors.crates.as_ref().unwrap().fill("a", "1.0.0", Some("a-1.0.0.crate"));
        assert_eq!(filled.unwrap(), "https://m.example/a/a-1.0.0.crate");
        assert_eq!(serde_json::from_str::<Config>("{}").unwrap(), Config::default());
        for bad in [r#"{ "lmit": 1 }"#, r#"{ "mirrors": { "gem": "" } }"#, r#"{ "limit": -1 }"#] {
            assert!(serde_json::from_str::<Config>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn invalid_templates_and_prefixes_fail() {
        assert_matches!(Template::new("ftp://a/{file}"), Err(MirrorError::Scheme(_)));
        assert_matches!(Template::new("http://a/{files}"), Err(MirrorError::Placeholder { .. }));
        assert_matches!(Template::new("http://a/{file"), Err(MirrorError::Placeholder { .. }));
        assert_matches!(Template::new("http://a/{name}"), Err(MirrorError::Constant(_)));
        assert_matches!(Prefix::new("http://a.example"), Err(MirrorError::MissingSlash(_)));
        let file = Template::new("http://a/{file}").unwrap();
        assert_eq!(file.fill("six", "1.16.0", None), None);
    }

    #[test]
    fn longest_prefix_is_replaced() {
        let prefix = |text: &str| Prefix::new(text).unwrap();
        let url = BTreeMap::from([
            (prefix("https://a.example/"), prefix("http://m/all/")),
            (prefix("https://a.example/b/"), prefix("http://m/b/")),
        ]);
        let mirrors = Mirrors { url, ..Mirrors::default() };
        assert_eq!(mirrors.rewrite("https://a.example/b/c").unwrap(), "http://m/b/c");
        assert_eq!(mirrors.rewrite("https://a.example/c").unwrap(), "http://m/all/c");
        assert_eq!(mirrors.rewrite("https://a.example.org/c"), None);
    }
}
