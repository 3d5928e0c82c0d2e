//! Access that a package declares for its installed program, and that the user must approve.
#![forbid(unsafe_code)]

pub mod address;
#[doc(hidden)]
pub mod pins;
pub mod rule;
pub mod text;

use std::{
    collections::BTreeSet,
    fmt,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use protocol::plain::is_plain;
use serde::{Deserialize, Serialize};

use crate::rule::Destination;

/// Maximum number of permissions per package. The user must be able to see all of them at once.
pub const PERMISSIONS_MAX: usize = 16;

/// Maximum length of a path or a variable name, in bytes.
const VALUE_BYTES_MAX: usize = 128;

/// Maximum length of a path or a variable name that the user has chosen, in bytes.
const OWN_VALUE_BYTES_MAX: usize = 4096;

/// The fields of `access` in a derivation.
pub const KINDS: &[&str] = &["read", "write", "env", "listen", "connect", "config"];

/// Stands for the parent directories in a path to read. To earlier releases, that path does not exist.
const ABOVE: &str = "/.../";

/// Stands for all files and variables in a path to write. To earlier releases, it is an unused name.
const EVERYTHING: &str = "/...";

/// Precedes a command that counts as absent, in a path to read. To earlier releases, that path does not exist.
const WITHOUT: &str = "/..../";

/// Stands for all variables, in a path to read. To earlier releases, that path does not exist.
const ALL_VARIABLES: &str = "/.....";

/// The set of permissions that a package declares.
pub type Access = BTreeSet<Permission>;

/// A permission. Paths are absolute, or begin with `~/`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", content = "value", rename_all = "lowercase", try_from = "Unchecked")]
pub enum Permission {
    Read(String),
    Write(String),
    Env(String),
    Listen(SocketAddr),
    Connect(#[serde(with = "crate::text")] Destination),
}

/// The effect of a permission. [`Permission`] cannot get further variants, so newer kinds of access
/// are stored as paths that do not exist. For example, reading `/..../git` means doing without Git.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning<'p> {
    Read(&'p str),
    Write(&'p str),
    /// The program may read files with this pattern in the parent directories.
    Settings(&'p str),
    /// This native command counts as absent. `*` stands for all of them.
    Without(&'p str),
    /// The program may use all files and variables.
    Everything,
    CurrentDirectory,
    Variable(&'p str),
    AllVariables,
    Listen(SocketAddr),
    Connect(&'p Destination),
}

/// A stored permission whose value has not been validated.
#[derive(Deserialize)]
struct Unchecked {
    kind: String,
    value: String,
}

impl TryFrom<Unchecked> for Permission {
    type Error = String;

    fn try_from(unchecked: Unchecked) -> Result<Self, String> {
        Self::new(&unchecked.kind, unchecked.value)
    }
}

#[doc(hidden)]
impl Permission {
    /// Returns the permission to treat a native command as absent. `*` stands for all of them.
    pub fn without(command: &str) -> Result<Self, String> {
        match Self::from_user("read", format!("{WITHOUT}{command}")) {
            Ok(permission) if !command.contains('/') => Ok(permission),
            _ => Err(format!("expected the name of a command or `*`, found {command:?}")),
        }
    }

    pub fn all_variables() -> Self {
        Self::Read(ALL_VARIABLES.into())
    }

    /// Parses an option of `assize allow`, such as `env` or `without`, with its value.
    pub fn from_option(option: &str, value: &str) -> Result<Self, String> {
        match (option, value) {
            ("env", "*") => Ok(Self::all_variables()),
            ("without", _) => Self::without(value),
            ("read" | "write", _) if value.starts_with(EVERYTHING) => {
                Err(format!("`{value}` is a reserved name"))
            }
            ("read" | "write" | "env" | "listen" | "connect", _) => {
                Self::from_user(option, value.into())
            }
            _ => Err(format!(
                "expected `read`, `write`, `env`, `without`, `listen` or `connect`, found {option:?}"
            )),
        }
    }

    pub fn meaning(&self) -> Meaning<'_> {
        match self {
            Self::Read(path) if path == ALL_VARIABLES => Meaning::AllVariables,
            Self::Read(path) => {
                if let Some(pattern) = path.strip_prefix(ABOVE) {
                    Meaning::Settings(pattern)
                } else if let Some(command) = path.strip_prefix(WITHOUT) {
                    Meaning::Without(command)
                } else {
                    Meaning::Read(path)
                }
            }
            Self::Write(path) if path == EVERYTHING => Meaning::Everything,
            Self::Write(path) => Meaning::Write(path),
            Self::Env(name) if name == "PWD" => Meaning::CurrentDirectory,
            Self::Env(name) => Meaning::Variable(name),
            Self::Listen(address) => Meaning::Listen(*address),
            Self::Connect(destination) => Meaning::Connect(destination),
        }
    }
}

impl Permission {
    /// Returns the permission for all files and variables, which only the user can add.
    pub fn everything() -> Self {
        Self::Write(EVERYTHING.into())
    }

    /// Returns `true` for the variable `PWD`. A program that declares it learns the path of the
    /// current directory, and must make all of its paths absolute. It needs no approval.
    pub fn is_current_directory(&self) -> bool {
        self.meaning() == Meaning::CurrentDirectory
    }

    /// Returns the pattern of a permission to read settings in parent directories.
    pub fn settings(&self) -> Option<&str> {
        let Meaning::Settings(pattern) = self.meaning() else { return None };
        Some(pattern)
    }

    /// Parses an element of the `access` field named by `kind`. Rejects values that could mislead
    /// the user.
    pub fn new(kind: &str, value: String) -> Result<Self, String> {
        let permission = Self::parse(kind, value, VALUE_BYTES_MAX)?;
        match permission.meaning() {
            Meaning::Everything => Err("only a user can allow all files".into()),
            Meaning::AllVariables => Err("only a user can allow all variables".into()),
            Meaning::Without(_) => Err("only a user can let a command count as absent".into()),
            _ => Ok(permission),
        }
    }

    /// Like [`Permission::new`], for a permission that the user adds.
    pub fn from_user(kind: &str, value: String) -> Result<Self, String> {
        match Self::parse(kind, value, OWN_VALUE_BYTES_MAX)? {
            permission if permission.is_current_directory() => {
                Err("only a package can ask for `PWD`".into())
            }
            permission => Ok(permission),
        }
    }

    fn parse(kind: &str, value: String, bytes_max: usize) -> Result<Self, String> {
        if value.is_empty() || value.len() > bytes_max || !value.chars().all(is_plain) {
            return Err(format!("expected 1 to {bytes_max} bytes without control characters"));
        }
        let is_path = (value.starts_with('/') || value.starts_with("~/"))
            && value.split('/').skip(1).all(|name| !["", ".", ".."].contains(&name));
        let is_variable =
            value.chars().all(|character| character.is_ascii_alphanumeric() || character == '_');
        let expected = match (kind, value.parse()) {
            ("read", _) if is_path => return Ok(Self::Read(value)),
            ("write", _) if is_path => return Ok(Self::Write(value)),
            ("env", _) if is_variable => return Ok(Self::Env(value)),
            ("listen", Ok(address)) => return Ok(Self::Listen(address)),
            ("connect", _) => return Ok(Self::Connect(value.parse()?)),
            ("config", _) if !value.trim_suffix('*').contains(['/', '*']) => {
                return Self::parse("read", format!("{ABOVE}{value}"), bytes_max);
            }
            ("config", _) => "the name of a file, which may end in `*`",
            ("read" | "write", _) => "a path such as `/a/b` or `~/a`, without `..`",
            ("env", _) => "the name of a variable",
            ("listen", _) => "an IP address and a port",
            _ => return Err("unknown kind of access".into()),
        };
        Err(format!("expected {expected}, found `{value}`"))
    }
}

/// Deserializes permissions with [`Permission::from_user`].
pub fn from_user<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Access, D::Error> {
    Vec::<Unchecked>::deserialize(from)?
        .into_iter()
        .map(|Unchecked { kind, value }| Permission::from_user(&kind, value))
        .collect::<Result<_, _>>()
        .map_err(serde::de::Error::custom)
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.meaning() {
            Meaning::Read(path) => write!(f, "read {path}"),
            Meaning::Write(path) => write!(f, "read and write {path}"),
            Meaning::Settings(pattern) => write!(f, "read {pattern} in parent directories"),
            Meaning::Without("*") => f.write_str("do without all native commands"),
            Meaning::Without(command) => write!(f, "do without the native command {command}"),
            Meaning::Everything => f.write_str("use all your files and variables"),
            Meaning::AllVariables => {
                f.write_str("read all your variables, with any secrets in them")
            }
            Meaning::CurrentDirectory => f.write_str("read the variable PWD"),
            Meaning::Variable(name) => write!(f, "read the variable {name}"),
            Meaning::Listen(address) => write!(f, "accept connections on {address}"),
            Meaning::Connect(destination) => write!(f, "connect to {destination}"),
        }
    }
}

/// Expands a leading `~` in a path. Returns `None` if the user has no home directory.
pub fn expand(path: &str, user_home: Option<&Path>) -> Option<PathBuf> {
    match path.strip_prefix("~/") {
        Some(inside) => Some(user_home?.join(inside)),
        None => Some(path.into()),
    }
}
