//! The names of published crates as packages, such as `crate:just@1.40.0:x86_64-linux`.

use std::{fmt, str::FromStr};

pub use semver::Version;
use semver::VersionReq;

use crate::Platform;

const PREFIX: &str = "crate:";

/// Maximum length of a crate's name in the registry, in bytes.
const NAME_BYTES_MAX: usize = 64;

const SYSTEMS: [(&str, Platform); 2] =
    [("x86_64-linux", Platform::X86_64Linux), ("aarch64-linux", Platform::Aarch64Linux)];

/// The programs of a published crate, for WebAssembly or for one system.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CrateName {
    pub name: String,
    pub version: Option<Version>,
    pub target: Platform,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameError {
    #[error("it needs the form `crate:NAME`, with only letters, digits, `-` and `_` in NAME")]
    Name,
    #[error("its version needs three numbers, as in `@1.2.0`")]
    Version,
    #[error("its system must be `x86_64-linux` or `aarch64-linux`, and follow the version")]
    System,
}

impl CrateName {
    /// Returns `true` if a text can only be a crate's name, or a faulty one.
    pub fn is_meant(text: &str) -> bool {
        text.starts_with(PREFIX)
    }

    pub fn is_native(&self) -> bool {
        self.target.is_native()
    }

    pub fn triple(&self) -> String {
        self.target.triple()
    }

    #[must_use]
    pub fn with_version(&self, version: Option<Version>) -> Self {
        Self { version, ..self.clone() }
    }

    #[must_use]
    pub fn with_target(&self, target: Platform) -> Self {
        Self { target, ..self.clone() }
    }
}

impl FromStr for CrateName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let mut rest = text.strip_prefix(PREFIX).ok_or(NameError::Name)?;

        let mut target = Platform::Wasip1;
        if let Some((start, system)) = rest.split_once(':') {
            let known = SYSTEMS.iter().find(|(name, _)| *name == system);
            target = known.ok_or(NameError::System)?.1;
            rest = start;
        }

        let mut version = None;
        if let Some((start, numbers)) = rest.split_once('@') {
            version = Some(numbers.parse().map_err(|_| NameError::Version)?);
            rest = start;
        }

        let is_valid = rest.len() <= NAME_BYTES_MAX
            && rest.starts_with(|first: char| first.is_ascii_alphabetic())
            && rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if !is_valid {
            return Err(NameError::Name);
        }
        Ok(Self { name: rest.into(), version, target })
    }
}

impl fmt::Display for CrateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.name)?;
        if let Some(version) = &self.version {
            write!(f, "@{version}")?;
        }
        match SYSTEMS.iter().find(|(_, target)| *target == self.target) {
            Some((system, _)) => write!(f, ":{system}"),
            None => Ok(()),
        }
    }
}

/// Returns `true` if the `rust-version` of a manifest rules out a compiler.
pub fn needs_newer_rust(needed: &str, compiler: &str) -> bool {
    // Cargo ignores a suffix such as `-nightly`.
    let release = compiler.split('-').next().unwrap_or_default();
    match (VersionReq::parse(&format!(">={needed}")), release.parse()) {
        (Ok(range), Ok(version)) => !range.matches(&version),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_one_spelling() {
        for text in ["crate:a", "crate:a-b_2@1.0.0-rc.1+c", "crate:a@0.1.2:aarch64-linux"] {
            assert_eq!(text.parse::<CrateName>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn faulty_part_is_named() {
        for (text, expected) in [
            ("crate:", NameError::Name),
            ("crate:-h", NameError::Name),
            ("crate:a.version", NameError::Name),
            ("crate:a@1.2", NameError::Version),
            ("crate:a@", NameError::Version),
            ("crate:a:", NameError::System),
            ("crate:a:x86_64-darwin", NameError::System),
            ("crate:a:x86_64-linux@1.0.0", NameError::System),
        ] {
            assert_eq!(text.parse::<CrateName>(), Err(expected), "{text}");
        }
    }
}
