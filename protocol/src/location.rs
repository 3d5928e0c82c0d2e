//! Locations from which a file can be fetched (SPEC §5.3): URLs, registry packages and peers.
//!
//! ```text
//! https://example.org/a.tar.gz              any http or https URL, without user name or fragment
//! npm:is-number@7.0.0   npm:@types/node@20.1.0
//! pypi:six@1.16.0       pypi:six@1.16.0#six-1.16.0.tar.gz
//! crate:itoa@1.0.11
//! debian:xz-utils/xz-utils_5.8.1.orig.tar.xz
//! go:rsc.io/quote@v1.5.2
//! nar:l2wq…v33q+1024                        an archive with its size
//! ```
//!
//! A package location does not name a registry. The machine that fetches the file chooses one. The
//! file is checked against the expected hash ([`crate::sri`]), so a location is only a hint and
//! never part of an action.
//!
//! Parts of a location are used in command lines, URLs and file names. Each part therefore has a
//! restricted character set and does not begin with `-`. Versions must be exact, so ranges and tags
//! are rejected.

use std::{fmt, str::FromStr};

use crate::{limits, output::Output};

/// A location from which a file can be fetched.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Location {
    /// An `http://` or `https://` URL.
    Url(LocationPart),
    /// The archive of the file, which any peer may have.
    Archive(Output),
    /// The tarball of an npm package.
    Npm {
        /// The package name, including any scope: `@types/node`.
        name: LocationPart,
        /// A full semantic version.
        version: LocationPart,
    },
    /// A file from a Python package: a wheel, or a source distribution.
    Pypi {
        /// The package name as its author writes it. Registries also accept the normalised form.
        name: LocationPart,
        /// The version as defined by PEP 440, including epoch and local part.
        version: LocationPart,
        /// The name of the file. If `None`, the expected hash determines which file is used.
        file: Option<LocationPart>,
    },
    /// The `.crate` archive of a Rust package.
    Crate {
        /// The package name.
        name: LocationPart,
        /// A full semantic version.
        version: LocationPart,
    },
    /// A file in the pool of Debian's main archive.
    Debian {
        /// The name of the source package.
        source: LocationPart,
        /// The name of the file.
        file: LocationPart,
    },
    /// The files of a Go module.
    Go {
        /// The module path.
        name: LocationPart,
        /// A full semantic version, after a `v`.
        version: LocationPart,
    },
}

/// A validated part of a [`Location`]. It can only be created by parsing a location.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocationPart(String);

/// The reason why a string is not a valid location (SPEC §5.3).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    /// The location exceeds [`limits::LOCATION_BYTES_MAX`].
    #[error("a location has {found} bytes; at most {limit} are allowed", limit = limits::LOCATION_BYTES_MAX)]
    TooLong {
        /// The length of the location, in bytes.
        found: usize,
    },
    /// The location does not begin with a known prefix.
    #[error(
        "`{start}` must begin with `https://`, `http://`, `npm:`, `pypi:`, `crate:`, `debian:`, `go:` or `nar:`"
    )]
    Kind {
        /// The first few characters of the location, escaped.
        start: String,
    },
    /// The package name is not followed by `@` and a version.
    #[error("`{start}` must name an exact version: `{kind}:NAME@VERSION`")]
    NoVersion {
        /// The prefix of the location, for example `npm`.
        kind: &'static str,
        /// The first few characters of the package name, escaped.
        start: String,
    },
    /// A part of the location is invalid.
    #[error("{part} `{start}` of the location must be {rule}")]
    Part {
        /// The name of the part, for example `version` or `host`.
        part: &'static str,
        /// The first few characters of the invalid part, escaped.
        start: String,
        /// A description of valid values.
        rule: &'static str,
    },
}

impl FromStr for Location {
    type Err = LocationError;

    /// Parses a location of at most [`limits::LOCATION_BYTES_MAX`] bytes.
    ///
    /// Returns an error for the first rule that the text violates. It is safe to pass untrusted
    /// text.
    ///
    /// URLs follow RFC 3986. They must have a host, and special characters must be percent-encoded.
    /// Names follow the rules of `validate-npm-package-name`, PEP 508 and cargo, but must not begin
    /// with a punctuation mark other than `_`.
    fn from_str(text: &str) -> Result<Self, LocationError> {
        if text.len() > limits::LOCATION_BYTES_MAX {
            return Err(LocationError::TooLong { found: text.len() });
        }
        if let Some(rest) = ["https://", "http://"].into_iter().find_map(|s| text.strip_prefix(s)) {
            check_url(rest)?;
            return Ok(Self::Url(LocationPart(text.to_owned())));
        }
        match text.split_once(':') {
            Some(("npm", package)) => {
                let (name, version) = split_version("npm", package)?;
                Ok(Self::Npm { name: npm_name(name)?, version: semantic(version)? })
            }
            Some(("pypi", package)) => {
                let (package, file) = match package.split_once('#') {
                    Some((package, file)) => (package, Some(file_name(file)?)),
                    None => (package, None),
                };
                let (name, version) = split_version("pypi", package)?;
                Ok(Self::Pypi { name: pypi_name(name)?, version: pep_440(version)?, file })
            }
            Some(("crate", package)) => {
                let (name, version) = split_version("crate", package)?;
                Ok(Self::Crate { name: crate_name(name)?, version: semantic(version)? })
            }
            Some(("debian", path)) => {
                let (source, file) = path.split_once('/').unwrap_or((path, ""));
                let rule = "made of letters, digits and `._+~-`, as in `debian:SOURCE/FILE`";
                let part = |part, text| {
                    check_part(part, text, plain(text, "._+~-", limits::NAR_NAME_BYTES_MAX), rule)
                };
                Ok(Self::Debian { source: part("name", source)?, file: part("file", file)? })
            }
            Some(("go", module)) => {
                let (name, version) = split_version("go", module)?;
                let good = name.len() <= PACKAGE_BYTES_MAX
                    && !name.contains("...")
                    && name.split('/').all(|segment| plain(segment, "._~-", PACKAGE_BYTES_MAX));
                let name = check_part("name", name, good, "a module path, such as `rsc.io/quote`")?;
                let good = version.strip_prefix('v').is_some_and(|number| semantic(number).is_ok());
                let version = check_part("version", version, good, "a version, such as `v1.2.3`")?;
                Ok(Self::Go { name, version })
            }
            Some(("nar", _)) => {
                let parse = |(nar, size): (&str, &str)| {
                    Some(Self::Archive(Output { nar: nar.parse().ok()?, size: size.parse().ok()? }))
                };
                let parsed = text
                    .split_once('+')
                    .and_then(parse)
                    .filter(|location| location.to_string() == text);
                parsed.ok_or(LocationError::Part {
                    part: "archive",
                    start: start(text),
                    rule: "`nar:HASH+SIZE`",
                })
            }
            _ => Err(LocationError::Kind { start: start(text) }),
        }
    }
}

impl Location {
    /// Returns a readable name for the file. It is not always a valid [`crate::name::Name`].
    pub fn suggested_name(&self) -> String {
        let text = match self {
            Self::Url(url) => {
                let path =
                    url.0.split('?').next().unwrap_or("").splitn(4, '/').nth(3).unwrap_or("");
                path.rsplit('/').find(|part| !part.is_empty()).unwrap_or("").to_owned()
            }
            Self::Npm { name, version } => format!("{}-{version}", name.0.trim_start_matches('@')),
            Self::Crate { name, version }
            | Self::Go { name, version }
            | Self::Pypi { name, version, file: None } => {
                format!("{name}-{version}")
            }
            Self::Archive(_) => String::new(),
            Self::Pypi { file: Some(file), .. } | Self::Debian { file, .. } => file.0.clone(),
        };
        let plain = |c: char| if c.is_ascii_alphanumeric() || "_.+-".contains(c) { c } else { '-' };
        let text: String = text.chars().map(plain).take(limits::NAME_BYTES_MAX).collect();
        text.trim_start_matches(['.', '+', '-']).to_owned()
    }

    /// Returns the prefix of the text form without the colon, or `url` for both kinds of URL.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Url(_) => "url",
            Self::Archive(_) => "nar",
            Self::Npm { .. } => "npm",
            Self::Pypi { .. } => "pypi",
            Self::Crate { .. } => "crate",
            Self::Debian { .. } => "debian",
            Self::Go { .. } => "go",
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(url) => write!(f, "{url}"),
            Self::Archive(Output { nar, size }) => write!(f, "{nar}+{size}"),
            Self::Pypi { name, version, file: Some(file) } => {
                write!(f, "pypi:{name}@{version}#{file}")
            }
            Self::Debian { source, file } => write!(f, "debian:{source}/{file}"),
            Self::Npm { name, version }
            | Self::Go { name, version }
            | Self::Pypi { name, version, file: None }
            | Self::Crate { name, version } => write!(f, "{}:{name}@{version}", self.kind()),
        }
    }
}

impl LocationPart {
    /// Returns the text. It consists of printable ASCII characters, is not empty and does not begin
    /// with `-`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for LocationPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for LocationPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

/// Maximum length of a package name, in bytes. Of the three registries, npm has the highest limit.
const PACKAGE_BYTES_MAX: usize = 214;

/// Maximum length of a version, in bytes. This is npm's limit.
const VERSION_BYTES_MAX: usize = 256;

/// Returns the beginning of an invalid string, escaped for display in a terminal.
fn start(text: &str) -> String {
    text.chars().take(64).flat_map(char::escape_debug).collect()
}

/// Returns `text` as a part of a location if `good` is `true`, and an error otherwise.
fn check_part(
    part: &'static str,
    text: &str,
    good: bool,
    rule: &'static str,
) -> Result<LocationPart, LocationError> {
    if good {
        Ok(LocationPart(text.to_owned()))
    } else {
        Err(LocationError::Part { part, start: start(text), rule })
    }
}

/// Splits a package specifier into name and version. A leading `@` introduces a scope and is part
/// of the name.
fn split_version<'a>(
    kind: &'static str,
    package: &'a str,
) -> Result<(&'a str, &'a str), LocationError> {
    match package.rsplit_once('@') {
        Some((name, version)) if !name.is_empty() => Ok((name, version)),
        _ => Err(LocationError::NoVersion { kind, start: start(package) }),
    }
}

/// Returns `true` if `text` consists of 1 to `longest` letters, digits and characters from `marks`,
/// and begins with a letter, a digit or `_`.
fn plain(text: &str, marks: &str, longest: usize) -> bool {
    let first = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_');
    first
        && text.len() <= longest
        && text.chars().all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
}

fn npm_name(name: &str) -> Result<LocationPart, LocationError> {
    let parts = match name.strip_prefix('@') {
        Some(scoped) => scoped.split_once('/').map(|(scope, name)| [scope, name]),
        None => Some([name, name]),
    };
    let good = name.len() <= PACKAGE_BYTES_MAX
        && parts.is_some_and(|parts| parts.iter().all(|p| plain(p, "._~-", PACKAGE_BYTES_MAX)));
    check_part(
        "name",
        name,
        good,
        "`name` or `@scope/name` of letters, digits and `._~-`, not beginning with `.`, `~` or `-`",
    )
}

fn pypi_name(name: &str) -> Result<LocationPart, LocationError> {
    let ends = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    let good = plain(name, "._-", PACKAGE_BYTES_MAX)
        && ends(name.chars().next())
        && ends(name.chars().last());
    check_part(
        "name",
        name,
        good,
        "made of letters, digits and `._-`, beginning and ending with a letter or a digit",
    )
}

fn crate_name(name: &str) -> Result<LocationPart, LocationError> {
    let good = plain(name, "_-", 64) && name.starts_with(|c: char| c.is_ascii_alphabetic());
    check_part("name", name, good, "1 to 64 letters, digits, `_` and `-`, beginning with a letter")
}

/// Checks the name of a wheel or source distribution. Only the punctuation used in versions and
/// wheel tags is allowed.
fn file_name(name: &str) -> Result<LocationPart, LocationError> {
    let good = plain(name, "._+!-", limits::NAR_NAME_BYTES_MAX);
    check_part(
        "file",
        name,
        good,
        "made of letters, digits and `._+!-`, beginning with a letter, a digit or `_`",
    )
}

/// Checks a semantic version: `1.2.3`, `1.2.3-rc.1` or `1.2.3+build`. A version with fewer
/// components would be a range, and a word such as `latest` would be a tag.
fn semantic(version: &str) -> Result<LocationPart, LocationError> {
    let (rest, build) = version.split_once('+').map_or((version, None), |(v, b)| (v, Some(b)));
    let (numbers, pre) = rest.split_once('-').map_or((rest, None), |(n, p)| (n, Some(p)));
    let number = |n: &str| {
        let digits = !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit());
        digits && (n == "0" || !n.starts_with('0'))
    };
    let label = |l: &str| {
        l.split('.')
            .all(|i| !i.is_empty() && i.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'))
    };
    let good = version.len() <= VERSION_BYTES_MAX
        && numbers.split('.').count() == 3
        && numbers.split('.').all(number)
        && [pre, build].into_iter().flatten().all(label);
    check_part(
        "version",
        version,
        good,
        "a full version, such as `1.2.3` or `1.2.3-rc.1`, not a range or a tag",
    )
}

fn pep_440(version: &str) -> Result<LocationPart, LocationError> {
    let good = version.starts_with(|c: char| c.is_ascii_digit())
        && plain(version, "._+!-", VERSION_BYTES_MAX);
    check_part(
        "version",
        version,
        good,
        "a version, such as `1.2` or `1!2.0.post1+local`, beginning with a digit",
    )
}

/// Checks the part of a URL after `http://` or `https://`.
fn check_url(rest: &str) -> Result<(), LocationError> {
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let (host, port) = match authority.rfind(':') {
        Some(colon) if !authority.ends_with(']') && !authority.contains('@') => {
            (&authority[..colon], Some(&authority[colon + 1..]))
        }
        _ => (authority, None),
    };
    let v6 = host.strip_circumfix('[', ']');
    let good = match v6 {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => host.len() <= 253 && host.split('.').all(|label| plain(label, "_-", 63)),
    };
    check_part(
        "host",
        host,
        good,
        "a host name or an IP address, without a user name; names that are not ASCII need punycode",
    )?;
    if let Some(port) = port {
        let digits = port.bytes().all(|b| b.is_ascii_digit());
        let good = digits && port.len() <= 5 && port.parse::<u16>().is_ok_and(|p| p != 0);
        check_part("port", port, good, "1 to 65535")?;
    }
    let escapes = |text: &str| {
        let hex = |code: &str| code.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
        text.split('%').skip(1).all(hex)
    };
    let good =
        path.chars().all(|c| c.is_ascii_alphanumeric() || "-._~/?:@!$&'()*+,;=%[]".contains(c));
    let rule = "printable ASCII with percent-encoding and without `#`";
    check_part("path", path, good && escapes(path), rule).map(drop)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn suggested_name_is_readable() {
        let name = |text: &str| text.parse::<Location>().unwrap().suggested_name();
        assert_eq!(name("https://example.org/a/b-1.2.tar.gz?x=1"), "b-1.2.tar.gz");
        assert_eq!(name("https://example.org/a/"), "a");
        assert_eq!(name("npm:@yowasp/clang@22.0.0"), "yowasp-clang-22.0.0");
        assert_eq!(name("pypi:a@1#a-1.whl"), "a-1.whl");
        assert_eq!(name("crate:lua-src@550.0.0"), "lua-src-550.0.0");
    }

    #[test]
    fn valid_locations_round_trip() {
        for (text, kind) in [
            ("https://example.org", "url"),
            ("http://127.0.0.1:8080/a%20b?c=d&e", "url"),
            ("https://[::1]:443/x", "url"),
            ("https://xn--bcher-kva.example/a+b/c~d@1.0/-/e.tgz", "url"),
            ("https://example.org/a?redirect=http://b:c@d/", "url"),
            ("npm:is-number@7.0.0", "npm"),
            ("npm:@types/node@20.1.0-rc.1+b.2", "npm"),
            ("npm:JSONStream@1.3.5", "npm"),
            ("pypi:six@1.16.0", "pypi"),
            ("pypi:zope.interface@1!2.0.post1+cpu#zope.interface-5.0-cp39-none-any.whl", "pypi"),
            ("pypi:PyYAML@6", "pypi"),
            ("debian:zip/zip_3.0+dfsg~1.orig.tar.gz", "debian"),
            ("go:example.org/A/v2@v2.0.0-20240101-abc+incompatible", "go"),
            ("crate:itoa@1.0.11", "crate"),
            ("crate:serde_json@1.0.0-alpha-2", "crate"),
        ] {
            let location: Location = text.parse().unwrap();
            assert_eq!((location.to_string().as_str(), location.kind()), (text, kind));
        }
    }

    #[test]
    fn unknown_prefix_is_refused() {
        for text in
            ["", "file:///etc/passwd", "HTTPS://a", "ftp://a", "npm", " npm:a@1.0.0", "gem:a@1.0.0"]
        {
            assert_matches!(parse(text), LocationError::Kind { .. }, "{text:?}");
        }
        let long = format!("https://a/{}", "b".repeat(limits::LOCATION_BYTES_MAX));
        assert_eq!(parse(&long), LocationError::TooLong { found: limits::LOCATION_BYTES_MAX + 10 });
    }

    #[test]
    fn inexact_version_is_refused() {
        for text in ["npm:a", "npm:@a/b", "pypi:six", "crate:itoa", "npm:@1.0.0"] {
            assert_matches!(parse(text), LocationError::NoVersion { .. }, "{text:?}");
        }
        for version in [
            "",
            "1",
            "1.2",
            "latest",
            "^1.0.0",
            "1.x.0",
            "01.0.0",
            "1.0.0-",
            "1.0.0+",
            "1.0.0 ",
            "1.0.0-a..b",
        ] {
            broken("version", &format!("npm:a@{version}"));
            broken("version", &format!("crate:a@{version}"));
        }
        for version in ["", "-1", "1.*", "==1", "v1", "1 ", "1;b", "1\n"] {
            broken("version", &format!("pypi:a@{version}"));
        }
    }

    #[test]
    fn unsafe_name_is_refused() {
        for name in [
            "-g", "--help", ".a", "../a", "a/b", "@a", "@a/", "@/a", "@a/b/c", "@-a/b", "@a/-b",
            "a b", "é",
        ] {
            broken("name", &format!("npm:{name}@1.0.0"));
        }
        for name in ["-r", "a-", ".a", "_a", "a/b", "a[b]", "a@b"] {
            broken("name", &format!("pypi:{name}@1.0"));
        }
        for name in ["-q", "1a", "_a", "a.b", "a/b", "a\"b"] {
            broken("name", &format!("crate:{name}@1.0.0"));
        }
        for name in ["-a", "/a", "a/../b", "a//b", "a/b...", "a b"] {
            broken("name", &format!("go:{name}@v1.0.0"));
        }
        for file in ["", "../a", "a/b", "a?b"] {
            broken("file", &format!("debian:a/{file}"));
        }
        for file in ["", "-a", ".a", "a/b", "a\\b", "a b", "a#b"] {
            broken("file", &format!("pypi:a@1.0#{file}"));
        }
    }

    #[test]
    fn invalid_url_is_refused() {
        for url in [
            "https://",
            "https:///a",
            "http://u@h/",
            "http://u:p@h/",
            "http://-h",
            "http://h..i",
            "http://[a]",
        ] {
            broken("host", url);
        }
        for url in ["http://h:", "http://h:0", "http://h:65536", "http://h:+80", "http://[::1]:x"] {
            broken("port", url);
        }
        for url in [
            "http://h/a b",
            "http://h/\r\nX: y",
            "http://h/\\",
            "http://h/#a",
            "http://h/%",
            "http://h/%2g/ü",
        ] {
            broken("path", url);
        }
    }

    #[test]
    fn error_escapes_refused_text() {
        let text = parse("npm:\u{1b}[2J\u{202e}@1.0.0").to_string();
        assert!(text.contains("\\u{1b}[2J\\u{202e}"), "{text}");
    }

    fn parse(text: &str) -> LocationError {
        text.parse::<Location>().unwrap_err()
    }

    #[track_caller]
    fn broken(expected: &str, text: &str) {
        match parse(text) {
            LocationError::Part { part, .. } => assert_eq!(part, expected, "{text:?}"),
            other => panic!("{text:?}: {other}"),
        }
    }

    proptest::proptest! {
        /// SPEC §5.3: every string is either rejected, or parsed and displayed unchanged.
        #[test]
        fn accepted_text_round_trips(text in "(https?://|npm:|pypi:|crate:|debian:|go:)?[a-z0-9@:/.#%+!\\[\\] -]{0,24}") {
            if let Ok(location) = text.parse::<Location>() {
                proptest::prop_assert_eq!(location.to_string(), text);
            }
        }
    }
}
