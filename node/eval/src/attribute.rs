//! Attribute paths such as `a.b.c`. A name that contains a dot, a quote or a space is quoted: `a."x
//! y".b`. The name of a crate, such as `crate:a@1.0.0`, needs no quotes if it stands alone.

use std::fmt;

use cargo_plan::published::CrateName;

use super::error::Fault;

/// The names that lead from a file's top-level value to a nested value. Empty for the top-level
/// value itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Path(pub(super) Vec<String>);

impl Path {
    pub(super) fn parse(text: &str) -> Result<Self, Fault> {
        if text.parse::<CrateName>().is_ok() {
            return Ok(Self(vec![text.into()]));
        }

        let wrong =
            |why: &str| Fault::Attribute { attribute: text.to_owned(), why: why.to_owned() };
        let mut names = Vec::new();
        let mut rest = text;
        loop {
            let name;
            (name, rest) = match rest.strip_prefix('"') {
                Some(quoted) => {
                    unquote(quoted).ok_or_else(|| wrong("a closing quote is missing"))?
                }
                None => {
                    let end = rest.find('.').unwrap_or(rest.len());
                    if rest[..end].contains('"') {
                        return Err(wrong("an unquoted name contains a quote"));
                    }
                    (rest[..end].to_owned(), &rest[end..])
                }
            };
            if name.is_empty() {
                return Err(wrong("a name is empty"));
            }
            names.push(name);
            rest = match rest.strip_prefix('.') {
                Some(after) => after,
                None if rest.is_empty() => return Ok(Self(names)),
                None => return Err(wrong("a dot is missing after a quote")),
            };
        }
    }

    /// Returns the path extended by `name`.
    pub(super) fn join(&self, name: &str) -> Self {
        let mut names = self.0.clone();
        names.push(name.to_owned());
        Self(names)
    }
}

/// Parses a quoted name after its opening quote. Returns the name and the text after the closing
/// quote.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut name = String::new();
    let mut chars = text.char_indices();
    while let Some((at, character)) = chars.next() {
        match character {
            '"' => return Some((name, &text[at + 1..])),
            '\\' => {
                let (_, escaped) = chars.next()?;
                name.push(escaped);
            }
            other => name.push(other),
        }
    }
    None
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [name] = &self.0[..]
            && name.parse::<CrateName>().is_ok()
        {
            return f.write_str(name);
        }

        for (n, name) in self.0.iter().enumerate() {
            if n > 0 {
                f.write_str(".")?;
            }
            let plain = |character: char| {
                character.is_alphanumeric() || matches!(character, '_' | '-' | '+')
            };
            if name.chars().all(plain) && !name.is_empty() {
                f.write_str(name)?;
            } else {
                write!(f, "\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[track_caller]
    fn assert_parses(text: &str, names: &[&str]) {
        let path = Path::parse(text).unwrap();
        assert_eq!(path.0, names);
        assert_eq!(Path::parse(&path.to_string()).unwrap(), path);
    }

    #[test]
    fn printed_paths_parse_to_the_same_names() {
        assert_parses("a", &["a"]);
        assert_parses("a.b-1.c_+", &["a", "b-1", "c_+"]);
        assert_parses("a.\"x y\".b", &["a", "x y", "b"]);
        assert_parses(r#""a.b"."\"\\""#, &["a.b", "\"\\"]);
        assert_parses("crate:a@1.0.0:x86_64-linux", &["crate:a@1.0.0:x86_64-linux"]);
        assert_parses("crate:a.version", &["crate:a", "version"]);
        for bad in ["", ".", "a.", ".a", "a..b", "\"a", "\"a\"b", "a\"b", "\"\"", "\"\\"] {
            assert_matches!(Path::parse(bad), Err(Fault::Attribute { .. }), "{bad}");
        }
    }
}
