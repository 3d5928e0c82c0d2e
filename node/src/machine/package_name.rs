//! Parses the ways in which a user can name a package.

use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

use mirror::{Address, LinkError};
use protocol::{key::AttesterKey, name::Name};
use run::profile::Installed;

use crate::release::Reference;

/// The meaning of a text that names a package.
#[derive(Debug, Clone)]
pub enum PackageName {
    /// An attribute of a project or of the package set, such as `jq`.
    Attribute(String),
    /// A release in the feed of a voter, such as `alice/tally@1.0`.
    Release(Reference),
    /// A file such as `tally.assize`.
    ReleaseFile(PathBuf),
    /// A release on its author's mirror.
    Link(AuthorLink),
}

impl PackageName {
    /// Parses a name. With the `file` of a project, every name is one of its attributes.
    pub fn parse(text: &str, file: Option<&Path>) -> Result<Self, LinkError> {
        Ok(match text.parse() {
            _ if file.is_some() => Self::Attribute(text.into()),
            _ if Address::is_meant(text) => Self::Link(text.parse()?),
            _ if is_release_file(text) => Self::ReleaseFile(text.into()),
            Ok(reference) => Self::Release(reference),
            Err(_) => Self::Attribute(text.into()),
        })
    }

    /// Returns the release for a command that takes no files. Its name may end like that of one.
    pub(crate) fn as_release(&self) -> Option<Reference> {
        match self {
            Self::Release(reference) => Some(reference.clone()),
            Self::ReleaseFile(path) => path.to_str()?.parse().ok(),
            Self::Attribute(_) | Self::Link(_) => None,
        }
    }

    /// Returns the name by which a program was installed.
    pub fn from_installed(program: &Installed) -> Result<Self, LinkError> {
        let from = &program.from;
        // A generation records a release file in the place of a project, beside the release's name.
        let is_release = program.version.is_some() && from.attribute.parse::<Reference>().is_ok();
        match &from.file {
            Some(file) if is_release && !file.is_dir() => Ok(Self::ReleaseFile(file.clone())),
            file => Self::parse(&from.attribute, file.as_deref()),
        }
    }
}

/// Returns `true` if an argument names a release file.
pub fn is_release_file(text: &str) -> bool {
    text.ends_with(".assize")
}

/// A mirror, and a release on it: `https://example.org/#key:…/tally`, optionally with `@1.0`.
#[derive(Debug, Clone)]
pub struct AuthorLink {
    pub address: Address,
    pub key: AttesterKey,
    pub name: Name,
    pub version: Option<Name>,
}

impl AuthorLink {
    pub fn reference(&self) -> Reference {
        Reference {
            publisher: self.key.to_string(),
            name: self.name.clone(),
            version: self.version.clone(),
        }
    }
}

impl FromStr for AuthorLink {
    type Err = LinkError;

    fn from_str(text: &str) -> Result<Self, LinkError> {
        let (address, fragment) = Address::with_fragment(text)?;
        let Reference { publisher, name, version } =
            fragment.parse().map_err(|_| LinkError::Release)?;
        Ok(Self { address, key: publisher.parse().map_err(|_| LinkError::Release)?, name, version })
    }
}

impl fmt::Display for AuthorLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.address, self.reference())
    }
}

#[cfg(test)]
mod tests {
    use protocol::key::SigningKey;

    use super::*;

    fn kind(text: &str, file: Option<&str>) -> &'static str {
        match PackageName::parse(text, file.map(Path::new)) {
            Ok(PackageName::Attribute(_)) => "attribute",
            Ok(PackageName::Release(_)) => "release",
            Ok(PackageName::ReleaseFile(_)) => "file",
            Ok(PackageName::Link(_)) => "link",
            Err(_) => "error",
        }
    }

    #[test]
    fn release_can_be_named_like_a_file() {
        let release = |text| PackageName::parse(text, None).unwrap().as_release();
        assert_eq!(release("alice/tally.assize").unwrap().name.as_str(), "tally.assize");
        assert_eq!(release("tally.assize"), None);
    }

    #[test]
    fn each_form_has_one_meaning_unless_a_project_is_named() {
        let key = AttesterKey::from_signing_key(&SigningKey::from_bytes(&[1; 32]));
        for (text, expected) in [
            ("jq", "attribute"),
            ("numbers.primes", "attribute"),
            ("jq@1.7", "attribute"),
            ("a/b/c", "attribute"),
            ("alice/tally", "release"),
            ("alice/tally@1.0", "release"),
            (&format!("{key}/tally"), "release"),
            ("tally.assize", "file"),
            ("downloads/tally.assize", "file"),
            (&format!("https://example.org/#{key}/tally@1.0"), "link"),
            ("https://example.org/#alice/tally", "error"),
            ("https://example.org/tally.assize", "error"),
        ] {
            assert_eq!(kind(text, None), expected, "{text}");
            assert_eq!(kind(text, Some("project")), "attribute", "{text}");
        }
    }
}
