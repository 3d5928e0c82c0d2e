//! npm's variables and configuration files.

use std::{collections::BTreeMap, env, path::PathBuf};

use data_encoding::BASE64;
use url::Url;

use platform::host::expand_home;

use super::{FetchError, in_home, variables};
use crate::{Config, http};

pub(crate) const PUBLIC_REGISTRY: &str = "https://registry.npmjs.org/";

/// Returns the registry of a package, which ends with `/`, and a client that is set up for it.
pub(crate) fn registry(package: &str, config: &Config) -> Result<(http::Client, Url), FetchError> {
    let settings = Settings::read()?;
    let scoped =
        package.split_once('/').and_then(|(scope, _)| settings.get(&format!("{scope}:registry")));
    let registry = scoped.or(settings.get("registry")).unwrap_or(PUBLIC_REGISTRY);
    let url = http::parse(&format!("{}/", registry.trim_end_matches('/')))?;
    let mut client = http::Client::new(config);
    client.allow_private_host(&url);
    client.login = settings.login(&url).map(|header| (url.origin(), header));
    if let Some(proxy) = settings.get("https-proxy").or(settings.get("proxy")) {
        client.proxies = client.proxies.with_override("npm's setting `proxy`", proxy.into());
    }
    if let Some(hosts) = settings.get("noproxy") {
        client.proxies.exclude(hosts);
    }
    if let Some(path) = settings.get("cafile") {
        client.trust_only(&expand_home(path))?;
    }
    if settings.0.get("strict-ssl").is_some_and(|value| value == "false") {
        client.unverified_hosts.extend(url.host_str().map(Into::into));
    }
    Ok((client, url))
}

struct Settings(BTreeMap<String, String>);

impl Settings {
    fn read() -> Result<Self, FetchError> {
        let key = |name: String| {
            if name.starts_with("//") { name } else { name.to_lowercase().replace('_', "-") }
        };
        let mut settings =
            Self(variables("npm_config_").map(|(name, value)| (key(name), value)).collect());
        settings.add_defaults(
            settings.get("userconfig").map(expand_home).or_else(|| in_home(".npmrc")),
        )?;
        let in_prefix = settings.get("prefix").map(|prefix| expand_home(prefix).join("etc/npmrc"));
        match settings.get("globalconfig").map(expand_home).or(in_prefix) {
            Some(named) => settings.add_defaults([named])?,
            // The place depends on where Node.js would be installed.
            None => settings.add_defaults(
                ["/usr/local/etc/npmrc", "/usr/etc/npmrc", "/etc/npmrc"].map(PathBuf::from),
            )?,
        }
        Ok(settings)
    }

    fn add_defaults(&mut self, files: impl IntoIterator<Item = PathBuf>) -> Result<(), FetchError> {
        for file in files {
            for (name, value) in super::read(&file)?.lines().rev().filter_map(parse_line) {
                self.0.entry(name).or_insert(value);
            }
        }
        Ok(())
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0
            .get(name)
            .map(String::as_str)
            .filter(|value| !matches!(*value, "" | "null" | "false"))
    }

    /// Returns the `Authorization` header that is configured for the longest prefix of `registry`.
    fn login(&self, registry: &Url) -> Option<String> {
        let address = &registry[url::Position::BeforeHost..url::Position::AfterPath];
        let mut prefixes =
            address.rmatch_indices('/').flat_map(|(at, _)| [&address[..=at], &address[..at]]);
        prefixes.find_map(|prefix| {
            let get = |name| self.get(&format!("//{prefix}:{name}"));
            let token = get("_authToken").map(|token| format!("Bearer {token}"));
            token.or_else(|| Some(format!("Basic {}", get("_auth")?))).or_else(|| {
                let password = BASE64.decode(get("_password")?.as_bytes()).ok()?;
                Some(crate::logins::basic_auth(get("username")?, str::from_utf8(&password).ok()?))
            })
        })
    }
}

fn parse_line(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    Some((expand(unquote(name)), expand(unquote(value))))
}

/// Removes the quotes around a word, or else the comment after it.
fn unquote(word: &str) -> &str {
    let word = word.trim();
    let quoted =
        ['"', '\''].into_iter().find_map(|quote| word.strip_prefix(quote)?.rsplit_once(quote));
    quoted.or(word.split_once([';', '#'])).map_or(word, |(inner, _)| inner.trim())
}

/// Replaces `${NAME}` if the variable is set, and `${NAME?}` in any case.
fn expand(text: &str) -> String {
    let mut parts = text.split("${");
    let start = parts.next().unwrap_or_default().to_owned();
    let replace = |part: &str| {
        let (name, rest) = part.split_once('}')?;
        let value = env::var(name.trim_end_matches('?')).ok();
        Some(value.or(name.ends_with('?').then(String::new))? + rest)
    };
    parts.fold(start, |all, part| all + &replace(part).unwrap_or_else(|| format!("${{{part}")))
}
