//! Errors that can occur during a fetch, and hints for fixing them.
//!
//! Text from servers and package managers is shortened and escaped before it is stored in an error.
//! URLs are shown without the user name, password or query, because any of these may contain a
//! secret.

use std::{fmt, path::PathBuf, time::Duration};

use protocol::{id::NarHash, location::LocationError, plain::is_plain, sri::Sri};

pub(super) const GIT: &str = "git";

/// The reason for a failed fetch.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The derivation contains an invalid location (SPEC §5.3).
    #[error("invalid location in the fetch")]
    Location(#[source] LocationError),

    #[error("the fetch was cancelled")]
    Cancelled,

    /// The file is not on this machine, and the configuration forbids network access.
    #[error("`{name}` is not on this machine, and network access is disabled")]
    Offline {
        /// Name of the derivation.
        name: String,
    },

    #[error("neither the store nor a connected peer has the file as {nar}")]
    NoArchive { name: String, nar: NarHash },

    /// The hash of the received file does not match the hash in the derivation (SPEC §5.3). The
    /// file has been deleted.
    #[error("hash mismatch for {location}: expected {expected}, found {found}")]
    Hash {
        expected: Sri,
        found: Sri,
        /// The URL or package that the file came from.
        location: String,
    },

    /// The file is larger than this node allows.
    #[error("{location} exceeds the limit of {limit} bytes{}", Length(*.found))]
    TooLong {
        location: String,
        /// Length of the file, or `None` if the server did not declare it.
        found: Option<u64>,
        limit: u64,
    },

    /// A package index page is too large to parse.
    #[error("{url} exceeds the limit of {limit} bytes for pages of a package index")]
    PageTooLong { url: String, limit: u64 },

    /// The host is on this machine or on a private network, and the configuration does not list it.
    /// Without this check, the author of a build file could send requests to routers and local
    /// services.
    #[error("{url} is on this machine or in a private network")]
    PrivateHost {
        url: String,
        /// The host and the port.
        host: String,
    },

    /// The server responded with an error status.
    #[error("{url} returned status {status}")]
    Status {
        url: String,
        status: u16,
        /// The delay that the server requested with `Retry-After`.
        retry_after: Option<Duration>,
    },

    /// The download failed because of a connection, TLS or HTTP error.
    #[error("cannot download {url}")]
    Transport {
        url: String,
        #[source]
        source: Box<ureq::Error>,
    },

    /// The server sent fewer than [`super::STALL_BYTES_MIN`] bytes within the timeout.
    #[error("download stalled: almost no data from {url} for {} s", .timeout.as_secs_f32())]
    Stalled { url: String, timeout: Duration },

    /// The connection was closed before the file was complete.
    #[error("connection to {url} closed after {found} of {expected} bytes")]
    Truncated {
        url: String,
        /// Length that the server declared.
        expected: u64,
        /// Number of bytes received, including bytes from earlier attempts.
        found: u64,
    },

    #[error("{url} redirects more than {limit} times")]
    TooManyRedirects { url: String, limit: usize },

    /// An https URL redirects to an http URL.
    #[error("{from} redirects to {to}, which is not encrypted")]
    Downgrade { from: String, to: String },

    /// A redirect or a mirror's template leads to something other than an http or https URL.
    #[error("`{text}` is not an http or https URL")]
    NotUrl {
        /// The text that is not a URL, escaped and without secrets.
        text: String,
    },

    /// A proxy address cannot be parsed.
    #[error("invalid proxy address in {variable}")]
    InvalidProxy {
        /// The environment variable or package manager setting.
        variable: String,
    },

    /// A setting or a variable refers to an unusable CA certificate file.
    #[error("no valid certificates in `{path}`")]
    Certificates { path: PathBuf },

    /// The package manager is not installed.
    #[error("{client} not found; it is needed to fetch {location}")]
    MissingClient { client: &'static str, location: String },

    #[error("apt uses no Debian mirror; one is needed to fetch {location}")]
    NoDebianMirror { location: String },

    /// The package manager could not be started.
    #[error("cannot run {client}")]
    Client {
        client: &'static str,
        #[source]
        source: std::io::Error,
    },

    /// The package manager exited with an error.
    #[error("{client} failed ({status}): {output}")]
    ClientFailed {
        client: &'static str,
        status: std::process::ExitStatus,
        /// End of the package manager's output, on one line.
        output: String,
    },

    /// The package manager exceeded its time limit and was killed.
    #[error("{client} timed out after {} s", .timeout.as_secs())]
    ClientTimeout { client: &'static str, timeout: Duration },

    /// The package manager succeeded, but its result is missing.
    #[error("{client} did not provide the {missing}")]
    MissingResult {
        client: &'static str,
        /// The expected result, such as "tarball".
        missing: &'static str,
    },

    /// The server's response is not a valid package index page.
    #[error("{url} is not a package index")]
    Index {
        url: String,
        /// The error from the JSON parser. `None` if the page is not valid UTF-8 or gzip.
        #[source]
        source: Option<serde_json::Error>,
    },

    /// No package index contains a file with the right name or hash.
    #[error("{location} not found in pip's package indexes; files of that version: {}", List(.found))]
    NoFile {
        location: String,
        /// All files available for the requested version.
        found: Vec<String>,
    },

    /// The index lists files for this version, but none of them has the expected hash.
    #[error("no file of {location} has the hash {expected}; files of that version: {}", List(.found))]
    NoFileWithHash { location: String, expected: Sri, found: Vec<String> },

    /// The version has several files, and the index lacks the hashes that would identify the right
    /// one.
    #[error("{location} has several files, and the index has no {} hashes to identify the right one: {}", .algorithm, List(.found))]
    AmbiguousFile {
        location: String,
        /// The hash algorithm that the derivation uses.
        algorithm: &'static str,
        /// All files available for the requested version.
        found: Vec<String>,
    },

    /// A local file or directory cannot be used.
    #[error("cannot read or write `{path}`")]
    Disk {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },

    #[error("all locations of `{name}` failed:{}", Attempts(.attempts))]
    AllFailed {
        /// Name of the derivation.
        name: String,
        /// The locations that were tried, in order, each with its error. Contains at least two
        /// entries.
        attempts: Vec<(String, FetchError)>,
    },
}

/// The name of the client for Go modules.
pub(super) const GO: &str = "go";

impl FetchError {
    /// Returns the safest next step for the user, if any.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Offline { .. } => {
                Some("run again without `--offline`, or unset `fetch.offline` in the configuration".into())
            }
            Self::NoArchive { name, nar } => Some(format!(
                "for Rust or Go, run `assize bootstrap {nar}`; otherwise, connect to a peer that has it, or make the file as its package describes and run `assize nar dump {name} | assize store import -`"
            )),
            Self::Hash { found, .. } => Some(format!(
                "find out why the file has changed; if the change is intended, use the hash `{found}` in the derivation"
            )),
            Self::TooLong { .. } => Some("if the file is expected to be this large, increase `fetch.limit`".into()),
            Self::PrivateHost { host, .. } => Some(format!(
                "if you expect this host, add `'{host}'` to `fetch.privateHosts` in the configuration"
            )),
            Self::Status { retry_after: Some(pause), .. } if !pause.is_zero() => {
                Some(format!("the server asks for a pause of {} seconds; run the same command again after that", pause.as_secs().max(1)))
            }
            Self::Status { status: 407, .. } => Some(PROXY_LOGIN.into()),
            Self::Transport { source, .. } if let Some(hint) = transport_hint(source) => Some(hint.into()),
            Self::Status { status: 401 | 403, .. } => Some(
                "the server or a proxy requires credentials; set a mirror that requires none in `fetch.mirrors`".into(),
            ),
            Self::Status { status: 404 | 410, .. } => {
                Some("add another location to the derivation, and keep its hash".into())
            }
            Self::NoFileWithHash { .. } => {
                Some("check the hash; to see the hash of one of these files, name it in the field `file`".into())
            }
            Self::Status { .. }
            | Self::Transport { .. }
            | Self::Stalled { .. }
            | Self::Truncated { .. }
            | Self::ClientTimeout { .. } => Some(TRY_AGAIN.into()),
            Self::Downgrade { .. } => Some("replace the location with an https URL that leads directly to the file".into()),
            Self::InvalidProxy { variable } => Some(format!("set {variable} to `http://HOST:PORT`, or unset it")),
            Self::NoDebianMirror { .. } => {
                Some("set `fetch.mirrors.debian` to the URL of a Debian mirror".into())
            }
            Self::MissingClient { client: GIT, .. } => Some("install Git".into()),
            Self::MissingResult { client: GIT, .. } => Some("check that the commit has been pushed; write a tag that looks like a hash as `tags/NAME`".into()),
            Self::MissingClient { client: GO, .. } => Some("install Go".into()),
            Self::MissingClient { .. } => {
                Some("install Rust's cargo, or set a URL template in `fetch.mirrors.crate`".into())
            }
            Self::ClientFailed { client, .. } => {
                Some(format!("check the network, and that {client} itself can download the package; Assize uses its configuration"))
            }
            Self::NoFile { .. } | Self::AmbiguousFile { .. } => {
                Some("name the file: `pypi:NAME@VERSION#FILE`".into())
            }
            Self::AllFailed { attempts, .. } => combined_hint(attempts),
            Self::Location(_)
            | Self::Cancelled
            | Self::PageTooLong { .. }
            | Self::TooManyRedirects { .. }
            | Self::NotUrl { .. }
            | Self::Certificates { .. }
            | Self::Client { .. }
            | Self::MissingResult { .. }
            | Self::Index { .. }
            | Self::Disk { .. } => None,
        }
    }

    /// Like [`FetchError::hint`], unless the user can only try again.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<String> {
        self.hint().filter(|hint| hint != TRY_AGAIN)
    }

    /// Returns the cause in a few words, for a message that names the server already.
    #[doc(hidden)]
    pub fn brief(&self) -> String {
        match self {
            Self::Status { status, .. } => format!("status {status}"),
            Self::Stalled { .. } => "timeout".into(),
            Self::PrivateHost { host, .. } => format!("{host} is in a private network"),
            Self::Transport { source, .. } => match &**source {
                error if is_offline(error) => "host not found".into(),
                ureq::Error::Timeout(_) => "timeout".into(),
                ureq::Error::Io(error) if is_transient(source) => error.kind().to_string(),
                error => Chain(error).to_string(),
            },
            other => Chain(other).to_string(),
        }
    }

    /// Returns `true` if a location sent a file with the wrong hash. Such errors have their own
    /// exit code, because they mean that the file has been changed.
    pub fn is_mismatch(&self) -> bool {
        match self {
            Self::Hash { .. } => true,
            Self::AllFailed { attempts, .. } => {
                attempts.iter().any(|(_, error)| error.is_mismatch())
            }
            _ => false,
        }
    }

    /// Returns `true` if the same request may succeed after a short delay.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Stalled { .. } | Self::Truncated { .. } => true,
            Self::Status { status, .. } => {
                // 501, 505 and 511 say that the request itself can never succeed.
                matches!(status, 408 | 425 | 429 | 500..=599) && !matches!(status, 501 | 505 | 511)
            }
            Self::Transport { source, .. } => is_transient(source),
            _ => false,
        }
    }

    /// Returns `true` if trying another location would be pointless.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Self::Cancelled | Self::Disk { .. })
    }
}

/// Returns the most useful hint for a fetch whose locations have all failed.
fn combined_hint(attempts: &[(String, FetchError)]) -> Option<String> {
    // The file is pinned twice, so another hash in the derivation cannot be the remedy.
    if let [.., (_, failed), (_, last @ FetchError::NoArchive { .. })] = attempts
        && let FetchError::Hash { .. } | FetchError::Status { status: 404 | 410, .. } = failed
    {
        return Some(format!("that copy is damaged or missing; {}", last.hint()?));
    }
    let mut errors = attempts.iter().map(|(_, error)| error);
    match errors.clone().find(|error| error.is_mismatch()) {
        Some(mismatch) => mismatch.hint(),
        None => errors.find_map(FetchError::hint),
    }
}

const TRY_AGAIN: &str =
    "run the same command again later; the download continues if the server supports it";

const PROXY_LOGIN: &str =
    "the proxy needs a login; set its variable to `http://USER:PASSWORD@HOST:PORT`";

fn transport_hint(error: &ureq::Error) -> Option<&'static str> {
    let says = |word| format!("{error:?}").contains(word);
    Some(match error {
        ureq::Error::ConnectProxyFailed(reason) if reason.contains("407") => PROXY_LOGIN,
        _ if is_offline(error) => {
            "there is no network, or the host is unknown; check the connection, or add `--offline` to use only files on this machine"
        }
        _ if !is_certificate(error) => return None,
        _ if says("CaUsedAsEndEntity") => {
            "a self-signed certificate must not be that of an authority; let the server's owner make it with `-addext basicConstraints=CA:FALSE`"
        }
        _ if says("Expired") || says("NotValidYet") => {
            "check your clock; if it is right, the server needs a new certificate"
        }
        _ if says("NotValidForName") => {
            "use a name that the server's certificate has in its `subjectAltName`"
        }
        _ => {
            "if your network has its own CA, set SSL_CERT_FILE to the file that contains its certificate"
        }
    })
}

fn is_certificate(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::Rustls(_) | ureq::Error::Tls(_) => true,
        ureq::Error::Io(error) => error.kind() == std::io::ErrorKind::InvalidData,
        _ => false,
    }
}

fn is_offline(error: &ureq::Error) -> bool {
    use std::io::ErrorKind::{NetworkDown, NetworkUnreachable};
    match error {
        ureq::Error::HostNotFound | ureq::Error::Timeout(ureq::Timeout::Resolve) => true,
        // Failed DNS lookups have no dedicated error kind.
        ureq::Error::Io(error) => {
            matches!(error.kind(), NetworkUnreachable | NetworkDown)
                || error.to_string().starts_with("failed to lookup address")
        }
        _ => false,
    }
}

/// Failed DNS lookups do not count as transient. A retry would take just as long to fail, and
/// usually the name is wrong or the machine is offline.
fn is_transient(error: &ureq::Error) -> bool {
    use std::io::ErrorKind as Kind;
    match error {
        ureq::Error::Io(error) => matches!(
            error.kind(),
            Kind::ConnectionRefused
                | Kind::ConnectionReset
                | Kind::ConnectionAborted
                | Kind::NotConnected
                | Kind::BrokenPipe
                | Kind::UnexpectedEof
                | Kind::TimedOut
                | Kind::WouldBlock
                | Kind::HostUnreachable
        ),
        ureq::Error::Timeout(ureq::Timeout::Resolve) => false,
        ureq::Error::Timeout(_) | ureq::Error::ConnectionFailed => true,
        _ => false,
    }
}

/// An error and its causes, formatted on one line.
pub(super) struct Chain<'a>(pub(super) &'a dyn std::error::Error);

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)?;
        let mut next = self.0.source();
        while let Some(source) = next {
            write!(f, ": {source}")?;
            next = source.source();
        }
        Ok(())
    }
}

struct Attempts<'a>(&'a [(String, FetchError)]);

impl fmt::Display for Attempts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .try_for_each(|(location, error)| write!(f, "\n  {location}: {}", Chain(error)))
    }
}

struct Length(Option<u64>);

impl fmt::Display for Length {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(bytes) => write!(f, " (it has {bytes} bytes)"),
            None => Ok(()),
        }
    }
}

/// Maximum number of file names in an error message.
const LISTED_FILES_MAX: usize = 12;

struct List<'a>(&'a [String]);

impl fmt::Display for List<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        let shown = &self.0[..self.0.len().min(LISTED_FILES_MAX)];
        f.write_str(&shown.join(", "))?;
        if self.0.len() > LISTED_FILES_MAX {
            write!(f, " and {} more", self.0.len() - LISTED_FILES_MAX)?;
        }
        Ok(())
    }
}

/// Returns at most the last `max_chars` characters of `text`, on one line and without control
/// characters.
pub(super) fn quote(text: &str, max_chars: usize) -> String {
    let plain = |character: char| if is_plain(character) { character } else { ' ' };
    let words: Vec<_> = text
        .split(|character: char| plain(character).is_whitespace())
        .filter(|word| !word.is_empty())
        .collect();
    let line = words.join(" ");
    let skipped = line.chars().count().saturating_sub(max_chars);
    if skipped == 0 {
        line
    } else {
        format!("…{}", line.chars().skip(skipped).collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quote_removes_control_characters() {
        assert_eq!(quote("a\u{1b}[2Jb\r\n\n c\u{202e}d", 99), "a [2Jb c d");
        assert_eq!(quote("abcdef", 3), "…def");
    }

    #[test]
    fn all_failed_lists_causes_and_hints_at_mismatch() {
        let status =
            |status| FetchError::Status { url: "http://a/b".into(), status, retry_after: None };
        let sri = |n: u8| Sri::new(protocol::sri::Algorithm::Sha256, vec![n; 32]).unwrap();
        let hash =
            FetchError::Hash { expected: sri(1), found: sri(2), location: "npm:a@1.0.0".into() };
        let attempts =
            vec![("http://a/b".to_owned(), status(500)), ("npm:a@1.0.0".to_owned(), hash)];
        let error = FetchError::AllFailed { name: "a".into(), attempts };
        let text = error.to_string();
        assert!(
            text.contains("\n  http://a/b: http://a/b returned status 500\n  npm:a@1.0.0: "),
            "{text}"
        );
        assert!(error.is_mismatch());
        assert!(error.hint().unwrap().contains(&sri(2).to_string()));
    }

    #[test]
    fn only_temporary_failures_are_transient() {
        let status = |status| FetchError::Status { url: String::new(), status, retry_after: None };
        let io = |kind: std::io::ErrorKind| FetchError::Transport {
            url: String::new(),
            source: Box::new(ureq::Error::Io(kind.into())),
        };
        assert!(status(503).is_transient() && status(429).is_transient());
        assert!((520..=530).all(|code| status(code).is_transient()) && !status(501).is_transient());
        assert!(!status(404).is_transient() && !status(403).is_transient());
        assert!(io(std::io::ErrorKind::ConnectionRefused).is_transient());
        assert!(!io(std::io::ErrorKind::InvalidData).is_transient());
    }
}
