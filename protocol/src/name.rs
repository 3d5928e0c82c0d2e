//! Validated names and guest paths (SPEC §5.1).

use std::{fmt, sync::Arc};

use crate::{encode::refuse, limits};

/// An error in a name or a path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty.
    #[error("a name must not be empty")]
    Empty,
    /// The name or path is too long.
    #[error("`{start}…` has {found} bytes; at most {limit} are allowed")]
    TooLong {
        /// The first few characters of the text.
        start: String,
        /// The length of the text, in bytes.
        found: usize,
        /// The maximum length, in bytes.
        limit: usize,
    },
    /// The name contains an invalid character.
    #[error(
        "invalid character {character:?} in `{name}`; names consist of letters, digits and `_.+-`, and begin with a letter, a digit or `_`"
    )]
    Character {
        /// The invalid name.
        name: String,
        /// The first invalid character.
        character: char,
    },
    /// The path does not begin with `/`.
    #[error("`{0}` must begin with `/`")]
    Relative(String),
    /// The path has a component that is empty, `.`, `..` or too long, or that contains a NUL.
    #[error("`{0}` must be a plain path: no `//`, `.`, `..`, NUL or `/` at the end")]
    NotPlain(String),
    /// The path is outside the allowed directories.
    #[error("`{path}` must be below {allowed}")]
    Outside {
        /// The invalid path.
        path: String,
        /// The allowed directories.
        allowed: &'static str,
    },
}

fn too_long(text: &str, limit: usize) -> NameError {
    NameError::TooLong { start: text.chars().take(32).collect(), found: text.len(), limit }
}

/// The name of an input (`/in/<name>`), an output (`/out-<name>`) or a derivation.
///
/// A name consists of 1 to [`limits::NAME_BYTES_MAX`] characters from `A-Z a-z 0-9 _ . + -`. The
/// first one is a letter, a digit or `_`.
///
/// Clones share the text, because many votes and claims contain the same name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Arc<str>);

impl Name {
    /// Returns a value that differs from every valid name, and sorts before them.
    pub(crate) fn empty() -> Self {
        Self("".into())
    }

    /// Parses a name.
    pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
        let text = text.into();
        let Some(first) = text.chars().next() else {
            return Err(NameError::Empty);
        };
        if text.len() > limits::NAME_BYTES_MAX {
            return Err(too_long(&text, limits::NAME_BYTES_MAX));
        }
        let plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let bad = text.chars().find(|c| !(plain(*c) || ['.', '+', '-'].contains(c)));
        match bad.or_else(|| (!plain(first)).then_some(first)) {
            Some(character) => Err(NameError::Character { name: text, character }),
            None => Ok(Self(text.into())),
        }
    }

    /// Returns `out`, the name of the default output.
    pub fn out() -> Self {
        Self("out".into())
    }

    /// Returns `_`, which stands for an unknown package name.
    pub fn unknown() -> Self {
        Self("_".into())
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the mount point of an output with this name: `/out` or `/out-<name>`.
    pub fn output_mount(&self) -> String {
        if &*self.0 == "out" { "/out".into() } else { format!("/out-{}", self.0) }
    }

    /// Returns the mount point of an input with this name: `/in/<name>`.
    pub fn input_mount(&self) -> String {
        format!("/in/{}", self.0)
    }
}

/// An absolute path in a guest's file system. No component is empty, `.` or `..`. The length is at
/// most [`limits::PATH_BYTES_MAX`] bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GuestPath(String);

impl GuestPath {
    /// Parses a path.
    pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
        let text = text.into();
        if text.len() > limits::PATH_BYTES_MAX {
            return Err(too_long(&text, limits::PATH_BYTES_MAX));
        }
        let Some(rest) = text.strip_prefix('/') else {
            return Err(NameError::Relative(text));
        };
        let plain = |c: &str| {
            !c.is_empty()
                && c != "."
                && c != ".."
                && c.len() <= limits::NAR_NAME_BYTES_MAX
                && !c.contains('\0')
        };
        if rest.is_empty() || rest.split('/').all(plain) {
            return Ok(Self(text));
        }
        Err(NameError::NotPlain(text))
    }

    /// Returns the path as text, which begins with `/`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the components of the path. The root has none.
    pub fn components(&self) -> impl Iterator<Item = &str> {
        self.0.split('/').filter(|c| !c.is_empty())
    }

    /// Returns the name of the input that contains the path, and the path relative to that input.
    /// For the input itself, the relative path is empty.
    pub fn in_input(&self) -> Option<(&str, &str)> {
        let rest = self.0.strip_prefix("/in/")?;
        Some(rest.split_once('/').unwrap_or((rest, "")))
    }
}

/// Allows lookups by `&str` in sets and maps of names. As `Borrow` requires, names sort in the same
/// order as their text.
impl std::borrow::Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

macro_rules! as_text {
    ($type:ident) => {
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::str::FromStr for $type {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::new(text)
            }
        }

        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(deserializer)?;
                Self::new(text).map_err(serde::de::Error::custom)
            }
        }

        impl<C> minicbor::Encode<C> for $type {
            fn encode<W: minicbor::encode::Write>(
                &self,
                e: &mut minicbor::Encoder<W>,
                _: &mut C,
            ) -> Result<(), minicbor::encode::Error<W::Error>> {
                e.str(&self.0)?.ok()
            }
        }

        impl<'b, C> minicbor::Decode<'b, C> for $type {
            fn decode(
                d: &mut minicbor::Decoder<'b>,
                _: &mut C,
            ) -> Result<Self, minicbor::decode::Error> {
                let at = d.position();
                Self::new(d.str()?).map_err(|e| refuse(at, e))
            }
        }
    };
}

as_text!(Name);
as_text!(GuestPath);

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn invalid_names_are_refused() {
        for good in ["a", "out", "lua-5.4.9", "_x", "c++", "0"] {
            Name::new(good).unwrap();
        }
        assert_eq!(Name::new(""), Err(NameError::Empty));
        for (bad, c) in
            [(".", '.'), ("-x", '-'), ("a/b", '/'), ("é", 'é'), ("a b", ' '), ("a\0", '\0')]
        {
            assert_eq!(
                Name::new(bad),
                Err(NameError::Character { name: bad.into(), character: c })
            );
        }
        assert!(Name::new("x".repeat(128)).is_ok());
        assert_matches!(Name::new("x".repeat(129)), Err(NameError::TooLong { found: 129, .. }));
    }

    #[test]
    fn invalid_paths_are_refused() {
        for good in ["/", "/in/a", "/build/ü.c"] {
            GuestPath::new(good).unwrap();
        }
        assert_matches!(GuestPath::new("in"), Err(NameError::Relative(_)));
        for bad in ["//", "/a/", "/a//b", "/.", "/a/../b", "/a\0b"] {
            assert_matches!(GuestPath::new(bad), Err(NameError::NotPlain(_)), "{bad:?}");
        }
        assert_eq!(GuestPath::new("/in/a/b/c").unwrap().in_input(), Some(("a", "b/c")));
        assert_eq!(GuestPath::new("/in/a").unwrap().in_input(), Some(("a", "")));
        assert_eq!(GuestPath::new("/build/a").unwrap().in_input(), None);
    }
}
