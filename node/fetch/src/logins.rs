//! The secrets of private mirrors. Each is sent only to the addresses below its own.

use std::{collections::BTreeMap, fmt};

use url::Url;

/// Maximum length of a secret, in bytes.
pub const SECRET_BYTES_MAX: usize = 4096;

/// The variable with further logins. Each line has an address, a space and a secret.
pub const VARIABLE: &str = "ASSIZE_LOGINS";

/// The header for a private group's token, if `Authorization` has another login.
pub const TOKEN_HEADER: &str = "assize-token";

#[derive(Clone, Default)]
pub struct Logins {
    own: BTreeMap<Url, Login>,
    /// The token for each mirror of a private group. The admins have chosen these
    /// addresses, so they do not count as hosts that the user has allowed.
    of_group: BTreeMap<Url, String>,
}

#[derive(Clone)]
struct Login {
    /// The value of `Authorization`.
    header: String,
    source: Source,
}

/// The place from which a secret comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Store,
    Variable,
}

/// The fate of the login for an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Sent(Source),
    /// A proxy could have read the secret.
    Withheld,
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.addresses()).finish()
    }
}

impl Logins {
    /// Adds `USER:PASSWORD` or a token, for an address that ends with `/`. Returns `None` if either
    /// is malformed.
    pub fn add(&mut self, address: &str, secret: &str, source: Source) -> Option<()> {
        let header = match secret.split_once(':') {
            _ if !(1..=SECRET_BYTES_MAX).contains(&secret.len()) => return None,
            _ if secret.contains(char::is_control) => return None,
            Some((user, password)) => basic_auth(user, password),
            None if secret.bytes().all(|byte| byte.is_ascii_graphic()) => {
                format!("Bearer {secret}")
            }
            None => return None,
        };
        self.own.insert(address.parse().ok()?, Login { header, source });
        Some(())
    }

    /// Adds the token of a private group for one of its mirrors.
    #[doc(hidden)]
    pub fn add_for_group(&mut self, address: &str, token: &str) {
        self.of_group.extend(address.parse().map(|url| (url, token.into())));
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Url> {
        self.own.keys()
    }

    /// Returns the headers with all secrets for an address. The user's login may be for a proxy in
    /// front of a node, so it does not displace the group's token.
    pub(crate) fn headers(&self, url: &Url) -> Vec<(&'static str, String)> {
        let is_below = |address: &Url| url.as_str().starts_with(address.as_str());
        let token =
            self.of_group.iter().find(|(address, _)| is_below(address)).map(|(_, token)| token);

        let Some(login) = self.find(url.as_str()) else {
            return Vec::from_iter(token.map(|token| ("authorization", format!("Bearer {token}"))));
        };
        let beside_login = token.map(|token| (TOKEN_HEADER, token.clone()));
        [("authorization", login.header.clone())].into_iter().chain(beside_login).collect()
    }

    /// Returns the source of the secret that applies to an address.
    pub fn source(&self, url: &str) -> Option<Source> {
        self.find(url).map(|login| login.source)
    }

    /// The longest address applies.
    fn find(&self, url: &str) -> Option<&Login> {
        self.own
            .iter()
            .rfind(|(address, _)| url.starts_with(address.as_str()))
            .map(|(_, login)| login)
    }
}

pub(super) fn basic_auth(name: &str, password: &str) -> String {
    format!("Basic {}", data_encoding::BASE64.encode(format!("{name}:{password}").as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_stays_below_its_address() {
        let mut logins = Logins::default();
        logins.add("https://a.example/team/", "token", Source::Store).unwrap();
        logins.add("https://a.example/team/b/", "b:c", Source::Variable).unwrap();
        let header =
            |url: &str| logins.headers(&url.parse().unwrap()).pop().map(|(_, value)| value);
        assert_eq!(header("https://a.example/team/heads"), Some("Bearer token".into()));
        assert_eq!(header("https://a.example/team/b/heads"), Some("Basic Yjpj".into()));
        for other in [
            "https://a.example/teams/",
            "https://a.example/team/../x",
            "http://a.example/team/",
            "https://a.example:1/team/",
        ] {
            assert_eq!(header(other), None, "{other}");
        }
        assert!(!format!("{logins:?}").contains("token"));
        assert_eq!(logins.add("https://a.example/", "a\r\nb: c", Source::Store), None);
    }
}
