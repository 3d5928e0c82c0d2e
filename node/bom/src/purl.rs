//! Package URLs: `pkg:KIND/NAME@VERSION?QUALIFIERS`.

use std::{collections::BTreeMap, fmt};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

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

/// Returns the name under which PyPI knows a project (PEP 503).
pub(crate) fn python_name(name: &str) -> String {
    Vec::from_iter(name.split(['-', '_', '.']).filter(|word| !word.is_empty()))
        .join("-")
        .to_lowercase()
}

/// Returns `true` if a text can be a kind, or the key of a qualifier.
fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

impl Purl {
    pub(crate) fn new(kind: &str, name: &str, version: Option<&str>) -> Self {
        let name = if kind == "pypi" { python_name(name) } else { name.into() };
        let version = version.filter(|version| !version.is_empty()).map(Into::into);
        Self { kind: kind.into(), name, version, qualifiers: BTreeMap::new() }
    }

    /// Also accepts characters that should be escaped, because authors write such URLs by hand.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let decode = |escaped| percent_decode_str(escaped).decode_utf8_lossy().into_owned();
        let (kind, rest) = text.split('#').next()?.strip_prefix("pkg:")?.split_once('/')?;
        let (rest, qualifiers) = rest.split_once('?').unwrap_or((rest, ""));
        let (name, version) =
            rest.rsplit_once('@').filter(|(name, _)| !name.is_empty()).unwrap_or((rest, ""));
        let pairs = qualifiers
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .filter(|(key, _)| is_word(key));
        (is_word(kind) && !name.is_empty()).then(|| Self {
            qualifiers: pairs.map(|(key, value)| (key.into(), decode(value))).collect(),
            ..Self::new(kind, &decode(name), Some(&decode(version)))
        })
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
