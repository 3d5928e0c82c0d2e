//! The reasons why a crate's name gives no package.

use protocol::plain::escape_line;

use crate::crates::{CrateName, NameError};

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CrateError {
    #[error("`{}` is not the name of a crate: {reason}", escape_line(.text))]
    Name { text: String, reason: NameError },
    #[error("the registry has no crate `{}`", .name.name)]
    Unknown { name: CrateName, similar: Option<CrateName> },
    #[error("the registry has no version {version} of `{name}`")]
    NoVersion { name: String, version: String },
    #[error("`{name}` {version} is yanked")]
    Yanked { name: String, version: String },
    #[error("cargo has different files for `{name}` {version}, from several registries")]
    Ambiguous { name: String, version: String },
    #[error("`{name}` {version} has no program with its default features")]
    Library { name: String, version: String },
    #[error(
        "`{name}` {version} has no `Cargo.lock`, so builders could choose different dependencies"
    )]
    NoLock { name: String, version: String },
    #[error("`{name}` {version} needs Rust {}, but the compiler is Rust {}", escape_line(.needed), escape_line(.compiler))]
    NeedsRust { name: String, version: String, needed: String, compiler: String },
    #[error("the package set cannot build crates by their names")]
    OldSet,
    #[error("your group's set does not list `{0}`")]
    Unlisted(CrateName),
    #[error("no version of `{0}` has been chosen, because you have no group that lists it")]
    NoGroup(CrateName),
    #[error("`{0}` is a native program, and Assize runs only WebAssembly")]
    Native(CrateName),
}

impl CrateError {
    pub(crate) fn is_missing(&self) -> bool {
        matches!(self, Self::Unlisted(_) | Self::NoGroup(_))
    }
}
