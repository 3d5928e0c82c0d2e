//! HTTP downloads, with support for redirects, proxies, resumption and stall detection.
//!
//! ```text
//! download ── thread ── exchange: connect, follow redirects, read ── chunks ──▶ partial.rs
//!    ▲ returns immediately if the fetch is cancelled or stalls
//! ```
//!
//! A separate thread reads from the connection, so that a cancelled fetch returns immediately. The
//! abandoned thread exits when it receives its next chunk or times out.
//!
//! Files are stored as received. Decoding a content encoding would change the file, so no encoding
//! is requested and none is decoded.

mod download;
mod retry;
mod roots;
mod transfer;
mod web;

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::{
        Arc, LazyLock, Mutex, PoisonError,
        atomic::AtomicBool,
        mpsc::{self, SyncSender},
    },
    time::Duration,
};

use access::address::private_network;
use ureq::{
    Agent, AsSendBody, Body,
    http::{Method, Request, Response, Uri, header},
    tls::{RootCerts, TlsConfig},
    unversioned::{
        resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver},
        transport::{DefaultConnector, NextTimeout},
    },
};
use url::{Host, Url};

pub(super) use self::download::{Document, document, download};
use self::transfer::{Head, Message, Transfer};
pub use self::web::{Reply, Web};
use super::{
    Config, Progress,
    error::{FetchError, quote},
    logins::{Logins, basic_auth},
    proxy::Proxies,
};

/// Maximum number of redirects that a request follows.
const REDIRECTS_MAX: usize = 10;

/// Number of bytes read from a connection at a time.
const CHUNK_BYTES: usize = 64 << 10;

/// Maximum number of received chunks waiting to be written to disk.
const QUEUED_CHUNKS_MAX: usize = 8;

/// Settings for HTTP requests.
#[derive(Debug, Clone)]
pub(super) struct Client {
    pub(super) proxies: Proxies,
    /// `None` stands for [`roots::usual`].
    roots: Option<RootCerts>,
    /// Hosts whose certificates are not checked, as `host` or `host:port`. They come from pip's
    /// `trusted-host` setting. Files from these hosts are still checked against their hashes.
    pub(super) unverified_hosts: Vec<String>,
    /// An `Authorization` header, and the only server that gets it.
    pub(super) login: Option<(url::Origin, String)>,
    logins: Logins,
    /// Hosts that are allowed to be on this machine or on a private network, as `host` or
    /// `host:port`.
    private_hosts: Vec<String>,
    connect_timeout: Duration,
    stall_timeout: Duration,
    /// Maximum time to wait for a server that has sent `Retry-After`.
    pause_timeout: Duration,
    /// `true` if the client uses [`AGENTS`], for which it must have the usual certificates.
    shares_connections: bool,
}

/// The open connections. A command creates several clients, which differ in timeouts and logins.
static AGENTS: LazyLock<Mutex<HashMap<Route, Agent>>> = LazyLock::new(Mutex::default);

/// Maximum number of routes in [`AGENTS`]. Redirects can lead a node to any number of servers.
const ROUTES_MAX: usize = 64;

/// The facts that must be equal for two requests to share a connection.
#[derive(PartialEq, Eq, Hash)]
struct Route {
    origin: url::Origin,
    may_be_private: bool,
    proxy: Option<Uri>,
}

fn shared_agent(
    route: Route,
    create: impl FnOnce() -> Result<Agent, FetchError>,
) -> Result<Agent, FetchError> {
    let mut agents = AGENTS.lock().unwrap_or_else(PoisonError::into_inner);
    if agents.len() >= ROUTES_MAX && !agents.contains_key(&route) {
        agents.clear();
    }

    Ok(match agents.entry(route) {
        Entry::Occupied(known) => known.get().clone(),
        Entry::Vacant(new) => new.insert(create()?).clone(),
    })
}

/// Context of a fetch: its settings, its progress callback and its cancellation flag.
pub(super) struct Job<'a> {
    pub(super) config: &'a Config,
    pub(super) progress: &'a mut dyn FnMut(Progress),
    pub(super) cancel: &'a AtomicBool,
}

/// Returns a URL for display, without its user name, password, query or fragment.
pub(super) fn redacted(url: &Url) -> String {
    let mut url = url.clone();
    let secret = url.query().is_some();
    url.set_query(None);
    url.set_fragment(None);
    let _ = url.set_username("");
    let _ = url.set_password(None);
    let text = quote(url.as_str(), 256);
    if secret { format!("{text}?…") } else { text }
}

/// Parses an http or https URL.
pub(super) fn parse(text: &str) -> Result<Url, FetchError> {
    let url = Url::parse(text).map_err(|_| not_url(text))?;
    if matches!(url.scheme(), "http" | "https") { Ok(url) } else { Err(not_url(text)) }
}

/// Creates the error for an invalid URL. If the text cannot be parsed, there may be secrets
/// anywhere after the scheme, so only the scheme is shown.
fn not_url(text: &str) -> FetchError {
    let start = || format!("{}:…", quote(text.split(':').next().unwrap_or_default(), 64));
    FetchError::NotUrl { text: Url::parse(text).map_or_else(|_| start(), |url| redacted(&url)) }
}

impl Client {
    /// Creates a client that uses the proxies from the environment and the operating system's
    /// certificates.
    pub(super) fn new(config: &Config) -> Self {
        Self {
            proxies: Proxies::from_env(),
            roots: None,
            unverified_hosts: Vec::new(),
            login: None,
            logins: Logins::default(),
            shares_connections: false,
            pause_timeout: retry::WAIT_MAX,
            private_hosts: config.private_hosts.clone(),
            connect_timeout: config.connect_timeout,
            stall_timeout: config.stall_timeout,
        }
    }

    /// Allows requests to the host of a URL that the owner of this machine has configured, even if
    /// the host is on a private network.
    pub(super) fn allow_private_host(&mut self, url: &Url) {
        self.private_hosts.push(host_and_port(url));
    }

    /// Returns `false` for an address that has credentials, or is known to be in a private network.
    pub(super) fn is_public(&self, url: &Url) -> bool {
        url.username().is_empty()
            && !names_private_address(url)
            && !is_listed(&self.private_hosts, url)
    }

    /// Replaces the system's root certificates with those in a PEM file.
    pub(super) fn trust_only(&mut self, path: &std::path::Path) -> Result<(), FetchError> {
        self.roots = Some(roots::read(path, Vec::new())?);
        Ok(())
    }

    fn send(&self, call: Call) -> Transfer {
        let (sender, receiver) = mpsc::sync_channel(QUEUED_CHUNKS_MAX);
        let client = self.clone();
        let url = redacted(&call.url);
        std::thread::spawn(move || {
            let end =
                client.exchange(&call, &sender).map_or_else(Message::Failed, |()| Message::End);
            // If the fetch was cancelled, the receiver has been dropped and sending fails.
            let _ = sender.send(end);
        });
        Transfer::new(receiver, url, self.stall_timeout)
    }

    /// Sends a request, follows its redirects, and forwards the final response to the fetching
    /// thread.
    fn exchange(&self, call: &Call, sender: &SyncSender<Message>) -> Result<(), FetchError> {
        let mut url = call.url.clone();
        for _ in 0..=REDIRECTS_MAX {
            retry::await_pause(&url, self.pause_timeout)?;
            let response = self.request(call, &url)?;
            match redirect(&url, &response)? {
                Some(next) if call.follows(response.status().as_u16()) => url = next,
                _ => return self.forward_response(&url, response, sender),
            }
        }
        Err(FetchError::TooManyRedirects { url: redacted(&call.url), limit: REDIRECTS_MAX })
    }

    /// Sends one request, without following redirects.
    fn request(&self, call: &Call, url: &Url) -> Result<Response<Body>, FetchError> {
        let failed = |source| self.failed(url, source);
        let may_be_private = is_listed(&self.private_hosts, url);
        if !may_be_private && names_private_address(url) {
            return Err(private_host(url));
        }
        let proxy = self.proxies.choose(url)?;
        let route = Route {
            origin: url.origin(),
            may_be_private,
            proxy: proxy.as_ref().map(|proxy| proxy.uri().clone()),
        };
        let create = || self.agent(url, proxy);
        let agent = if self.shares_connections { shared_agent(route, create)? } else { create()? };
        let mut request = Request::get(target(url).map_err(failed)?)
            .method(&call.method)
            .header(header::ACCEPT, call.accept)
            .header(header::ACCEPT_ENCODING, "identity");
        if !url.username().is_empty() || url.password().is_some() {
            let password = percent_decode(url.password().unwrap_or_default());
            let login = basic_auth(&percent_decode(url.username()), &password);
            request = request.header(header::AUTHORIZATION, login);
        } else if let Some((_, login)) = self.login.as_ref().filter(|(to, _)| *to == url.origin()) {
            request = request.header(header::AUTHORIZATION, login);
        } else if !self.is_exposed(url) {
            for (name, secret) in self.logins.headers(url) {
                request = request.header(name, secret);
            }
        }
        for (name, value) in &call.headers {
            request = request.header(*name, value);
        }
        let response = match &call.body {
            Some(body) => request.body(&body[..]).map(|request| self.run(&agent, request)),
            None => request.body(()).map(|request| self.run(&agent, request)),
        };
        response.map_err(|error| failed(error.into()))?.map_err(failed)
    }

    fn run(
        &self,
        agent: &Agent,
        request: Request<impl AsSendBody>,
    ) -> Result<Response<Body>, ureq::Error> {
        let timeout = Some(self.stall_timeout);
        let request = agent
            .configure_request(request)
            .timeout_resolve(Some(self.connect_timeout))
            .timeout_connect(Some(self.connect_timeout))
            .timeout_send_request(timeout)
            .timeout_recv_response(timeout)
            .timeout_per_read(timeout)
            .timeout_per_write(timeout);
        agent.run(request.build())
    }

    /// Returns `true` if a proxy can read a request, because it has no TLS.
    fn is_exposed(&self, url: &Url) -> bool {
        url.scheme() == "http" && !matches!(self.proxies.choose(url), Ok(None))
    }

    fn agent(&self, url: &Url, proxy: Option<ureq::Proxy>) -> Result<Agent, FetchError> {
        let is_unverified = is_listed(&self.unverified_hosts, url);
        let roots = match &self.roots {
            None if url.scheme() == "https" && !is_unverified => roots::usual()?,
            roots => roots.clone().unwrap_or(RootCerts::PlatformVerifier),
        };
        let tls = TlsConfig::builder().root_certs(roots).disable_verification(is_unverified);
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_idle_connections_per_host(web::CONNECTIONS_MAX)
            .proxy(proxy)
            .tls_config(tls.build())
            .user_agent(concat!("assize/", env!("CARGO_PKG_VERSION")))
            .build();

        // A proxy resolves host names itself and decides where to connect.
        if is_listed(&self.private_hosts, url) || config.proxy().is_some() {
            return Ok(config.new_agent());
        }
        Ok(Agent::with_parts(config, DefaultConnector::new(), PublicResolver::default()))
    }

    /// Sends the response head and body to the fetching thread.
    fn forward_response(
        &self,
        url: &Url,
        response: Response<Body>,
        sender: &SyncSender<Message>,
    ) -> Result<(), FetchError> {
        let (parts, body) = response.into_parts();
        let head = Head { status: parts.status, headers: parts.headers, url: url.clone() };
        if sender.send(Message::Head(Box::new(head))).is_err() {
            return Ok(());
        }
        let mut reader = body.into_reader();
        loop {
            let mut chunk = vec![0; CHUNK_BYTES];
            let n = std::io::Read::read(&mut reader, &mut chunk)
                .map_err(|error| self.failed(url, error.into()))?;
            chunk.truncate(n);
            if n == 0 || sender.send(Message::Chunk(chunk)).is_err() {
                return Ok(());
            }
        }
    }

    fn failed(&self, url: &Url, source: ureq::Error) -> FetchError {
        match source {
            ureq::Error::Timeout(
                ureq::Timeout::PerRead | ureq::Timeout::RecvResponse | ureq::Timeout::PerWrite,
            ) => FetchError::Stalled { url: redacted(url), timeout: self.stall_timeout },
            ureq::Error::Other(error) if error.is::<OnlyPrivateAddresses>() => private_host(url),
            source => FetchError::Transport { url: redacted(url), source: Box::new(source) },
        }
    }
}

/// Resolves host names and filters out private addresses. The connection uses the filtered result,
/// so a DNS server cannot change its answer after the check.
#[derive(Debug, Default)]
struct PublicResolver(DefaultResolver);

#[derive(Debug, thiserror::Error)]
#[error("the host has only private addresses")]
struct OnlyPrivateAddresses;

impl Resolver for PublicResolver {
    fn resolve(
        &self,
        uri: &Uri,
        config: &ureq::config::Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let found = self.0.resolve(uri, config, timeout)?;
        let mut public = self.empty();
        for address in found.iter().filter(|address| private_network(address.ip()).is_none()) {
            public.push(*address);
        }
        match public.is_empty() {
            true => Err(ureq::Error::Other(Box::new(OnlyPrivateAddresses))),
            false => Ok(public),
        }
    }
}

/// Returns `true` if the host of a URL is a private address, or a name that stands for one.
fn names_private_address(url: &Url) -> bool {
    match url.host() {
        Some(Host::Ipv4(address)) => private_network(address.into()).is_some(),
        Some(Host::Ipv6(address)) => private_network(address.into()).is_some(),
        Some(Host::Domain(name)) => name == "localhost" || name.ends_with(".localhost"),
        None => false,
    }
}

fn private_host(url: &Url) -> FetchError {
    FetchError::PrivateHost { url: redacted(url), host: host_and_port(url) }
}

/// Parameters of a request.
#[derive(Clone)]
struct Call {
    method: Method,
    url: Url,
    accept: &'static str,
    headers: Vec<(&'static str, String)>,
    body: Option<Arc<[u8]>>,
}

impl Call {
    fn get(url: &Url) -> Self {
        Self {
            method: Method::GET,
            url: url.clone(),
            accept: "*/*",
            headers: Vec::new(),
            body: None,
        }
    }

    /// Returns `true` if a redirect with this status is followed. Only 307 and 308 keep the method.
    /// The other methods go to buckets, whose signatures hold for one address.
    fn follows(&self, status: u16) -> bool {
        self.method == Method::GET || self.method == Method::POST && matches!(status, 307 | 308)
    }
}

/// Returns the target of a redirect, or `None` for any other response.
fn redirect(url: &Url, response: &Response<Body>) -> Result<Option<Url>, FetchError> {
    if !matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308) {
        return Ok(None);
    }
    let to = response
        .headers()
        .get(header::LOCATION)
        .map(|value| String::from_utf8_lossy(value.as_bytes()));
    let Some(to) = to else { return Ok(None) };
    let mut next = url.join(&to).map_err(|_| not_url(&to))?;
    match (url.scheme(), next.scheme()) {
        ("https", "http") => {
            return Err(FetchError::Downgrade { from: redacted(url), to: redacted(&next) });
        }
        (_, "http" | "https") => {}
        _ => return Err(not_url(next.as_str())),
    }
    // Credentials are sent only to the origin for which they are intended.
    let (username, password) =
        if next.origin() == url.origin() { (url.username(), url.password()) } else { ("", None) };
    next.set_username(username)
        .and_then(|()| next.set_password(password))
        .map_err(|()| not_url(&to))?;
    Ok(Some(next))
}

/// Returns the URI to request, which is the URL without its credentials or fragment.
fn target(url: &Url) -> Result<Uri, ureq::Error> {
    let place = &url[url::Position::BeforeHost..url::Position::AfterQuery];
    format!("{}://{place}", url.scheme())
        .parse::<Uri>()
        .map_err(|error| ureq::Error::Http(error.into()))
}

fn host_and_port(url: &Url) -> String {
    let port = url.port_or_known_default().unwrap_or_default();
    format!("{}:{port}", url.host_str().unwrap_or_default())
}

/// Returns `true` if `hosts` contains the host of a URL, with or without its port.
fn is_listed(hosts: &[String], url: &Url) -> bool {
    let names = [url.host_str().unwrap_or_default(), &host_and_port(url)];
    hosts.iter().any(|host| names.iter().any(|name| name.eq_ignore_ascii_case(host)))
}

fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn redacted_url_has_no_secrets() {
        let url = parse("https://user:secret@h.example/a?token=secret#secret").unwrap();
        assert_eq!(redacted(&url), "https://h.example/a?…");
        let error = parse("gopher://user:secret@h/?secret").unwrap_err();
        assert!(!error.to_string().contains("secret"), "{error}");
    }

    #[test]
    fn resolver_leaves_out_private_addresses() {
        let resolve = |url: &str| {
            let timeout = NextTimeout {
                after: ureq::unversioned::transport::time::Duration::NotHappening,
                reason: ureq::Timeout::Resolve,
                ..NextTimeout::default()
            };
            let config = ureq::config::Config::default();
            PublicResolver::default().resolve(&url.parse().unwrap(), &config, timeout)
        };
        assert_eq!(resolve("http://1.1.1.1/").unwrap()[..], ["1.1.1.1:80".parse().unwrap()]);
        let error = resolve("http://localhost/").unwrap_err();
        assert_matches!(error, ureq::Error::Other(error) if error.is::<OnlyPrivateAddresses>());
    }

    #[test]
    fn login_is_decoded_and_encoded() {
        assert_eq!(percent_decode("a%40b%2"), "a@b%2");
        assert_eq!(basic_auth("Aladdin", "open sesame"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    }
}
