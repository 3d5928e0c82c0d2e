//! The addresses of downloads, for documents that other people read. No setting changes them.

use protocol::location::Location;

use crate::{debian, service::without_secrets, settings::npm::PUBLIC_REGISTRY};

/// Returns the address of a file at its public source. Returns `None` for an archive that only peers
/// have, and for a package whose address only its package manager knows.
pub fn public_url(location: &Location) -> Option<String> {
    Some(match location {
        Location::Url(url) => without_secrets(url.as_str()),
        Location::Archive(_)
        | Location::Pypi { .. }
        | Location::Crate { .. }
        | Location::Go { .. } => return None,
        Location::Npm { name, version } => {
            let unscoped = name.as_str().rsplit('/').next()?;
            format!("{PUBLIC_REGISTRY}{name}/-/{unscoped}-{version}.tgz")
        }
        Location::Debian { source, file } => {
            let path = debian::path(&debian::MAIN, source.as_str(), file.as_str());
            format!("{}{path}", crate::settings::apt::PUBLIC_MIRROR)
        }
    })
}
