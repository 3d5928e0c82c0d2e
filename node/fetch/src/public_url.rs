//! The addresses of downloads, for documents that other people read. No setting changes them.

use protocol::location::Location;

use crate::{debian, service::without_secrets, settings::npm::PUBLIC_REGISTRY};

/// Returns the address at the public registry, or `None` for an archive that only peers have. The
/// path of a file on PyPI cannot be derived, so that address is the page of its release.
pub fn public_url(location: &Location) -> Option<String> {
    Some(match location {
        Location::Url(url) => without_secrets(url.as_str()),
        Location::Archive(_) => return None,
        Location::Npm { name, version } => {
            let unscoped = name.as_str().rsplit('/').next()?;
            format!("{PUBLIC_REGISTRY}{name}/-/{unscoped}-{version}.tgz")
        }
        Location::Pypi { name, version, .. } => {
            format!("https://pypi.org/project/{name}/{version}/")
        }
        Location::Crate { name, version } => {
            let file = format!("{name}-{version}.crate").replace('+', "%2B");
            format!("https://static.crates.io/crates/{name}/{file}")
        }
        Location::Debian { source, file } => {
            let path = debian::path(&debian::MAIN, source.as_str(), file.as_str());
            format!("{}{path}", crate::settings::apt::PUBLIC_MIRROR)
        }
        Location::Go { name, version } => {
            // The protocol of proxies writes a capital as `!` and the small letter.
            let escape = |letter: char| {
                let mark = letter.is_ascii_uppercase().then_some('!');
                mark.into_iter().chain([letter.to_ascii_lowercase()])
            };
            let path = String::from_iter(format!("{name}/@v/{version}").chars().flat_map(escape));
            format!("https://proxy.golang.org/{path}.zip")
        }
    })
}
