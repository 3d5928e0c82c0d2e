//! Glob patterns (SPEC §5.4) for excluded source files and executable output files.
//!
//! The pattern and the path are split at `/`. A `**` component matches zero or more components.
//! Within a component, `*` matches any number of bytes and `?` matches one byte. All other
//! characters are literal. There are no character classes, braces or escapes, so all
//! implementations interpret a pattern in the same way.

use crate::limits;

/// An error in a pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GlobError {
    /// The pattern is empty or has an empty component, so it could not match anything.
    #[error("pattern `{0}` has an empty component")]
    Empty(String),
    /// The pattern exceeds [`limits::GLOB_BYTES_MAX`].
    #[error("the pattern has {0} bytes; at most {max} are allowed", max = limits::GLOB_BYTES_MAX)]
    TooLong(usize),
}

/// A pattern for relative paths.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Glob(String);

impl std::str::FromStr for Glob {
    type Err = GlobError;

    fn from_str(text: &str) -> Result<Self, GlobError> {
        Self::new(text)
    }
}

impl<'de> serde::Deserialize<'de> for Glob {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <String as serde::Deserialize>::deserialize(deserializer)?;
        Self::new(text).map_err(serde::de::Error::custom)
    }
}

impl Glob {
    /// Parses a pattern.
    pub fn new(pattern: impl Into<String>) -> Result<Self, GlobError> {
        let pattern = pattern.into();
        if pattern.len() > limits::GLOB_BYTES_MAX {
            return Err(GlobError::TooLong(pattern.len()));
        }
        if pattern.split('/').any(str::is_empty) {
            return Err(GlobError::Empty(pattern));
        }
        Ok(Self(pattern))
    }

    /// Returns the pattern as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns `true` if the pattern matches all of `path`, which is a `/`-separated relative path.
    ///
    /// The running time is at most proportional to the product of the pattern and path lengths,
    /// even for malicious patterns.
    pub fn matches(&self, path: &[u8]) -> bool {
        let pattern: Vec<&[u8]> = self.0.as_bytes().split(|b| *b == b'/').collect();
        let path: Vec<&[u8]> = path.split(|b| *b == b'/').collect();
        wildcard(
            &pattern,
            &path,
            |p| *p == b"**",
            |p, c| wildcard(p, c, |b| *b == b'*', |p, c| *p == b'?' || p == c),
        )
    }

    /// Returns `true` if a package name can match both patterns. A package name never contains `/`.
    pub fn overlaps(&self, other: &Self) -> bool {
        let (Some(first), Some(second)) = (self.component(), other.component()) else {
            return false;
        };
        // `common[n]` is `true` if some string matches both the part of `first` read so far and
        // the first `n` bytes of `second`.
        let leading_wildcards = second.iter().take_while(|b| **b == b'*').count();
        let mut common: Vec<bool> = (0..=second.len()).map(|n| n <= leading_wildcards).collect();
        for a in first {
            let mut next = vec![common[0] && *a == b'*'];
            for (n, b) in second.iter().enumerate() {
                let wildcard = *a == b'*' || *b == b'*';
                let same = a == b || *a == b'?' || *b == b'?';
                next.push(wildcard && (common[n + 1] || next[n]) || same && common[n]);
            }
            common = next;
        }
        common[second.len()]
    }

    /// Returns `true` if every package name that matches `other` also matches this pattern.
    pub fn covers(&self, other: &Self) -> bool {
        let (Some(pattern), Some(other)) = (self.component(), other.component()) else {
            return false;
        };
        // A wildcard in `other` stands for any text, which only a wildcard can match.
        wildcard(pattern, other, |b| *b == b'*', |p, c| *c != b'*' && (*p == b'?' || p == c))
    }

    /// Returns the part of the pattern that a single-component path must match. Returns `None` if
    /// the pattern matches no such path.
    fn component(&self) -> Option<&[u8]> {
        let mut components = self.0.split('/').filter(|component| *component != "**");
        match (components.next(), components.next()) {
            (None, _) => Some(b"*"),
            (Some(only), None) => Some(only.as_bytes()),
            (Some(_), Some(_)) => None,
        }
    }
}

/// Returns `true` if `pattern` matches all of `text`. Elements of `pattern` for which `is_wildcard`
/// returns `true` match zero or more elements.
///
/// This is the usual two-pointer algorithm. After a mismatch, only the latest wildcard's match is
/// extended, by one element. Extending an earlier wildcard's match would not help, because it would
/// only leave fewer elements for the latest one.
fn wildcard<T>(
    pattern: &[T],
    text: &[T],
    is_wildcard: impl Fn(&T) -> bool,
    matches_one: impl Fn(&T, &T) -> bool,
) -> bool {
    let (mut p, mut t) = (0, 0);
    let mut retry: Option<(usize, usize)> = None;
    while t < text.len() {
        if p < pattern.len() && is_wildcard(&pattern[p]) {
            retry = Some((p + 1, t));
            p += 1;
        } else if p < pattern.len() && matches_one(&pattern[p], &text[t]) {
            p += 1;
            t += 1;
        } else if let Some((after, from)) = retry {
            retry = Some((after, from + 1));
            p = after;
            t = from + 1;
        } else {
            return false;
        }
    }
    pattern[p..].iter().all(is_wildcard)
}

impl std::fmt::Display for Glob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[track_caller]
    fn check(pattern: &str, yes: &[&str], no: &[&str]) {
        let glob = Glob::new(pattern).unwrap();
        for path in yes {
            assert!(glob.matches(path.as_bytes()), "{pattern} should match {path}");
        }
        for path in no {
            assert!(!glob.matches(path.as_bytes()), "{pattern} should not match {path}");
        }
    }

    #[test]
    fn patterns_match_whole_paths() {
        check("*.c", &["a.c", ".c"], &["a.h", "d/a.c", "a.cc"]);
        check("**/*.c", &["a.c", "d/a.c", "d/e/a.c"], &["a.h"]);
        check("bin/**", &["bin", "bin/a", "bin/a/b"], &["sbin/a"]);
        check("a/**/b", &["a/b", "a/x/b", "a/x/y/b"], &["a", "b", "a/bx"]);
        check("a?c*", &["abc", "axcdef"], &["ac", "xabc"]);
        check("**", &["a", "a/b"], &[]);
        check("[a]{b}", &["[a]{b}"], &["ab"]);
    }

    #[test]
    fn patterns_for_names_are_compared() {
        // Each case states whether the patterns overlap, and whether the first also covers the
        // second.
        for (first, second, overlaps, covers) in [
            ("fonts-*", "fonts-noto", true, true),
            ("fonts-noto", "fonts-*", true, false),
            ("lua*", "*jit", true, false),
            ("lua*", "lua-*", true, true),
            ("*a*", "b", false, false),
            ("?", "**", true, false),
            ("?", "*", true, false),
            ("**", "?*", true, true),
            ("a?", "?b", true, false),
            ("a?", "ab?", false, false),
            ("**/a", "a/**", true, true),
            ("a/b", "**", false, false),
        ] {
            let (one, other) = (Glob::new(first).unwrap(), Glob::new(second).unwrap());
            assert_eq!(one.overlaps(&other), overlaps, "{first} {second}");
            assert_eq!(other.overlaps(&one), overlaps, "{second} {first}");
            assert_eq!(one.covers(&other), covers, "{first} {second}");
        }
    }

    /// Checks `overlaps` and `covers` against `matches` for all short names.
    #[test]
    fn comparison_agrees_with_matches() {
        let texts = |alphabet: &str, length: usize| {
            let mut texts = vec![String::new()];
            let mut longest = texts.clone();
            for _ in 0..length {
                let longer =
                    |text: &String| alphabet.chars().map(|c| format!("{text}{c}")).collect();
                longest = longest.iter().flat_map(|text| -> Vec<_> { longer(text) }).collect();
                texts.extend_from_slice(&longest);
            }
            texts.split_off(1)
        };
        let patterns = texts("ab?*", 3).into_iter().map(|text| Glob::new(text).unwrap());
        let names = texts("abc", 6);
        let matches = |glob: &Glob| -> Vec<bool> {
            names.iter().map(|name| glob.matches(name.as_bytes())).collect()
        };
        let patterns: Vec<_> = patterns.map(|glob| (matches(&glob), glob)).collect();
        for (first_matches, first) in &patterns {
            for (second_matches, second) in &patterns {
                let both = || first_matches.iter().zip(second_matches);
                assert_eq!(
                    first.overlaps(second),
                    both().any(|(a, b)| *a && *b),
                    "{first} {second}"
                );
                if first.covers(second) {
                    assert!(both().all(|(a, b)| *a || !b), "{first} {second}");
                }
            }
        }
    }

    #[test]
    fn invalid_patterns_are_refused() {
        for bad in ["", "/a", "a/", "a//b"] {
            assert_matches!(Glob::new(bad), Err(GlobError::Empty(_)), "{bad}");
        }
        assert_matches!(Glob::new("x".repeat(1025)), Err(GlobError::TooLong(1025)));
    }

    #[test]
    fn hostile_pattern_is_quick() {
        let glob = Glob::new("*a".repeat(500)).unwrap();
        assert!(!glob.matches(&[b'a'; 400]));
    }
}
