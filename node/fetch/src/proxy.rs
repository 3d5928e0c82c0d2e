//! Chooses the proxy for a URL from `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`. The
//! names may be in upper or lower case, as in curl and most other programs.
//!
//! ureq's own support for these variables is not used. It sends http URLs through the https proxy,
//! and it ignores networks in `NO_PROXY`.

use std::net::IpAddr;

use url::{Host, Url};

use super::error::FetchError;

/// The address of a proxy.
#[derive(Debug, Clone)]
struct Setting {
    /// The name of the variable or setting, for error messages.
    name: String,
    value: String,
}

/// Proxies from the environment.
#[derive(Debug, Clone, Default)]
pub(super) struct Proxies {
    http: Option<Setting>,
    https: Option<Setting>,
    all: Option<Setting>,
    no_proxy: String,
}

impl Proxies {
    pub(super) fn from_env() -> Self {
        Self::read(|name| std::env::var(name).ok())
    }

    /// Reads the proxy settings, calling `variable` to look up each environment variable.
    /// Lower-case names take precedence, as in curl, because a web server may set `HTTP_PROXY` from
    /// a request header.
    fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        let named = |name: &str| {
            let both = [name.to_ascii_lowercase(), name.to_ascii_uppercase()];
            both.into_iter().find_map(|name| {
                let value = variable(&name).filter(|value| !value.trim().is_empty())?;
                Some(Setting { name, value })
            })
        };
        Self {
            http: named("http_proxy"),
            https: named("https_proxy"),
            all: named("all_proxy"),
            no_proxy: named("no_proxy").map(|setting| setting.value).unwrap_or_default(),
        }
    }

    /// Replaces all proxies with the one from a package manager's settings. `NO_PROXY` still
    /// applies.
    pub(super) fn with_override(self, setting: &str, address: String) -> Self {
        let all = Some(Setting { name: setting.to_owned(), value: address });
        Self { http: None, https: None, all, ..self }
    }

    /// Adds hosts that are reached directly, in the format of `no_proxy`.
    pub(super) fn exclude(&mut self, hosts: &str) {
        self.no_proxy.extend([",", hosts]);
    }

    /// Returns the proxy for `url`, if any.
    pub(super) fn choose(&self, url: &Url) -> Result<Option<ureq::Proxy>, FetchError> {
        let own = if url.scheme() == "http" { &self.http } else { &self.https };
        let Some(setting) = own.as_ref().or(self.all.as_ref()) else {
            return Ok(None);
        };
        if self.is_excluded(url) {
            return Ok(None);
        }
        let proxy = ureq::Proxy::new(setting.value.trim());
        proxy.map(Some).map_err(|_| FetchError::InvalidProxy { variable: setting.name.clone() })
    }

    fn is_excluded(&self, url: &Url) -> bool {
        let entries = self.no_proxy.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
        entries.into_iter().any(|entry| entry_matches(entry, url))
    }
}

/// Returns `true` if a `NO_PROXY` entry matches `url`. An entry is one of:
///
/// * `*`, which matches everything
/// * a host, which also matches its subdomains
/// * an address
/// * a network, such as `10.0.0.0/8`
///
/// A host or an address may be followed by a port.
fn entry_matches(entry: &str, url: &Url) -> bool {
    let Some(host) = url.host() else {
        return false;
    };
    if entry == "*" {
        return true;
    }
    let address = match host {
        Host::Ipv4(v4) => Some(IpAddr::from(v4)),
        Host::Ipv6(v6) => Some(IpAddr::from(v6)),
        Host::Domain(_) => None,
    };
    if let Ok(network) = entry.parse::<ipnet::IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }
    let (entry, port) = match entry.rsplit_once(':') {
        Some((name, port)) if !name.contains(':') || name.ends_with(']') => {
            (name, port.parse::<u16>().ok())
        }
        _ => (entry, None),
    };
    if port.is_some() && port != url.port_or_known_default() {
        return false;
    }
    match host {
        Host::Domain(domain) => {
            let entry = entry.trim_start_matches("*.").trim_start_matches('.').to_ascii_lowercase();
            let subdomain = domain.strip_suffix(&entry);
            !entry.is_empty()
                && subdomain.is_some_and(|start| start.is_empty() || start.ends_with('.'))
        }
        _ => entry.trim_matches(['[', ']']).parse().ok() == address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scheme_uses_its_own_proxy() {
        let both = "HTTP_PROXY=http://h:1 HTTPS_PROXY=http://s:2";
        check(both, "http://a.example/", Some("h"));
        check(both, "https://a.example/", Some("s"));
        check("all_proxy=socks5://all:3 https_proxy=s:2", "http://a.example/", Some("all"));
        check("all_proxy=socks5://all:3 https_proxy=s:2", "https://a.example/", Some("s"));
        check("http_proxy=http://low:1 HTTP_PROXY=http://up:1", "http://a.example/", Some("low"));
        check("http_proxy= HTTPS_PROXY=http://s:1", "http://a.example/", None);
    }

    #[test]
    fn no_proxy_entry_excludes_matching_urls() {
        for (none, url, excepted) in [
            ("*", "http://a.example/", true),
            ("a.example", "http://a.example/", true),
            ("A.Example", "http://b.a.example/", true),
            (".a.example", "http://a.example/", true),
            ("*.a.example", "http://b.a.example/", true),
            ("a.example", "http://ba.example/", false),
            ("a.example:8080", "http://a.example/", false),
            ("a.example:80", "http://a.example/", true),
            ("x,127.0.0.1", "http://127.0.0.1:8080/", true),
            ("127.0.0.1:8081", "http://127.0.0.1:8080/", false),
            ("10.0.0.0/8", "http://10.1.2.3/", true),
            ("10.0.0.0/8", "http://11.1.2.3/", false),
            ("0.0.0.0/0", "http://11.1.2.3/", true),
            ("::1", "http://[::1]/", true),
            ("[::1]:80", "http://[::1]/", true),
            ("fd00::/8", "http://[fd00::1]/", true),
            ("10.0.0.0/99", "http://10.0.0.0/", false),
            (",", "http://a.example/", false),
        ] {
            let proxies =
                Proxies::read(environment(&format!("http_proxy=http://h:1 no_proxy={none}")));
            assert_eq!(
                proxies.choose(&url.parse().unwrap()).unwrap().is_none(),
                excepted,
                "{none} {url}"
            );
        }
    }

    #[test]
    fn invalid_proxy_error_hides_address() {
        let proxies = Proxies::read(environment("HTTPS_PROXY=gopher://user:secret@p"));
        let error = proxies.choose(&"https://a.example/".parse().unwrap()).unwrap_err();
        assert_eq!(error.to_string(), "invalid proxy address in HTTPS_PROXY");
    }

    fn environment(text: &str) -> impl Fn(&str) -> Option<String> + '_ {
        move |name| {
            text.split(' ')
                .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=').map(str::to_owned))
        }
    }

    #[track_caller]
    fn check(text: &str, url: &str, expected: Option<&str>) {
        let proxy = Proxies::read(environment(text)).choose(&url.parse().unwrap()).unwrap();
        assert_eq!(proxy.as_ref().map(|proxy| proxy.host()), expected);
    }
}
