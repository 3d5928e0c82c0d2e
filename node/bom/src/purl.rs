//! Package URLs: `pkg:KIND/NAME@VERSION?QUALIFIERS`.

use std::{collections::BTreeMap, fmt};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use protocol::location::Location;

const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_').remove(b'~').remove(b':');
const ESCAPED_IN_NAMES: &AsciiSet = &ESCAPED.remove(b'/');

pub(crate) struct Purl {
    pub(crate) kind: String,
    /// The name with its namespace.
    pub(crate) name: String,
    pub(crate) version: Option<String>,
    pub(crate) qualifiers: BTreeMap<String, String>,
}

/// The place that a package comes from, instead of the public registry of its kind.
pub(crate) enum Origin<'p> {
    /// An address such as `git+https://example.org/tea@COMMIT`.
    Repository(&'p str),
    Registry(&'p str),
}

/// Returns an address without its login, its query and its fragment. The user `git` is no secret.
fn without_secrets(url: &str) -> String {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    let Some((scheme, rest)) = url.split_once("://") else { return url.into() };
    let authority = rest.split('/').next().unwrap_or_default();
    match authority.rsplit_once('@') {
        Some((login, _)) if login != "git" => format!("{scheme}://{}", &rest[login.len() + 1..]),
        _ => url.into(),
    }
}

/// Returns the name under which PyPI knows a project (PEP 503).
pub(crate) fn python_name(name: &str) -> String {
    Vec::from_iter(name.split(['-', '_', '.']).filter(|word| !word.is_empty()))
        .join("-")
        .to_lowercase()
}

/// Returns `true` if a text can be a kind, or the key of a qualifier.
fn is_word(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

impl Purl {
    pub(crate) fn new(kind: &str, name: &str, version: Option<&str>) -> Self {
        let name = if kind == "pypi" { python_name(name) } else { name.into() };
        let version = version.filter(|version| !version.is_empty()).map(Into::into);
        Self { kind: kind.into(), name, version, qualifiers: BTreeMap::new() }
    }

    /// Returns the package URL of a location in a registry, apart from Debian's.
    pub(crate) fn from_location(location: &Location) -> Option<Self> {
        let (kind, name, version) = match location {
            Location::Npm { name, version } => ("npm", name, version),
            Location::Pypi { name, version, .. } => ("pypi", name, version),
            Location::Crate { name, version } => ("cargo", name, version),
            Location::Go { name, version } => ("golang", name, version),
            Location::Debian { .. } | Location::Url(_) | Location::Archive(_) => return None,
        };
        Some(Self::new(kind, name.as_str(), Some(version.as_str())))
    }

    /// Also accepts characters that should be escaped, because authors write such URLs by hand.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let decode = |escaped| percent_decode_str(escaped).decode_utf8_lossy().trim().to_owned();
        let (scheme, rest) = text.trim().split('#').next()?.split_once(':')?;
        let (kind, rest) = rest.trim_start_matches('/').split_once('/')?;
        let (rest, qualifiers) = rest.split_once('?').unwrap_or((rest, ""));
        let rest = rest.trim_matches('/');
        let (name, version) =
            rest.rsplit_once('@').filter(|(name, _)| !name.is_empty()).unwrap_or((rest, ""));
        let pairs = qualifiers
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .filter(|(key, value)| is_word(key) && !value.is_empty());
        let qualifier = |(key, value): (&str, _)| {
            let (key, value) = (key.to_lowercase(), decode(value));
            let is_origin = key == "vcs_url" || key == "repository_url";
            (key, if is_origin { without_secrets(&value) } else { value })
        };
        (scheme.eq_ignore_ascii_case("pkg") && is_word(kind) && !name.is_empty()).then(|| Self {
            qualifiers: pairs.map(qualifier).collect(),
            ..Self::new(&kind.to_lowercase(), &decode(name), Some(&decode(version)))
        })
    }

    pub(crate) fn origin(&self) -> Option<Origin<'_>> {
        let qualifier = |key: &str| self.qualifiers.get(key).map(String::as_str);
        let registry = qualifier("repository_url").map(Origin::Registry);
        registry.or(qualifier("vcs_url").map(Origin::Repository))
    }

    /// Returns `true` if `other` has all that this URL has. It may add a version and qualifiers.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        self.kind == other.kind
            && self.name == other.name
            && (self.version.is_none() || self.version == other.version)
            && self.qualifiers.iter().all(|(key, value)| other.qualifiers.get(key) == Some(value))
    }
}

impl fmt::Display for Purl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pkg:{}/{}", self.kind, utf8_percent_encode(&self.name, ESCAPED_IN_NAMES))?;
        if let Some(version) = &self.version {
            write!(f, "@{}", utf8_percent_encode(version, ESCAPED))?;
        }
        for (index, (key, value)) in self.qualifiers.iter().enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            write!(f, "{separator}{key}={}", utf8_percent_encode(value, ESCAPED))?;
        }
        Ok(())
    }
}
