//! Requests to a public service, whose address the setting `mirrors.url` can replace.

use url::Url;

use crate::{Config, FetchError, Reply, Web, http};

pub struct Service {
    web: Web,
    base: Url,
}

/// Returns a URL without its login and its query.
pub fn without_secrets(url: &str) -> String {
    let Ok(url) = Url::parse(url) else { return String::new() };
    url.origin().ascii_serialization() + url.path()
}

impl Service {
    pub fn new(config: &Config, address: &str) -> Result<Self, FetchError> {
        config.check_online(address)?;
        let own = config.mirrors.rewrite(address);
        let base = http::parse(own.as_deref().unwrap_or(address))?;
        Ok(Self { web: Web::new(config, own.map(|_| &base)), base })
    }

    fn url(&self, path: &[&str]) -> Url {
        let mut url = self.base.clone();
        url.path_segments_mut().expect("an HTTP URL has a path").pop_if_empty().extend(path);
        url
    }

    pub fn get(&self, path: &[&str]) -> Result<Reply, FetchError> {
        self.web.get(&self.url(path), 0..u64::MAX)
    }

    /// The request is repeated after a passing fault, so it must change nothing.
    pub fn post(&self, path: &[&str], body: &serde_json::Value) -> Result<Reply, FetchError> {
        self.web.post(&self.url(path), body)
    }
}
