//! Finds the preprocessor directives that can make a compiler read a file.
//!
//! Conditions are not evaluated, and directives in comments count. A needless header costs only a
//! recompilation, while a missing one changes the build.

/// The operand of `#include`, or the body of a macro.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Operand {
    /// `"name"` or `<name>`.
    File(String),
    /// Text that begins with an identifier. It names a file only if a macro has that name.
    Macro(String),
    /// Text that could expand to any name.
    Unknown,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Directives {
    pub(crate) includes: Vec<Operand>,
    pub(crate) macros: Vec<(String, Operand)>,
}

impl Directives {
    pub(crate) fn parse(text: &[u8]) -> Self {
        let text = String::from_utf8_lossy(text).replace("\\\r\n", "").replace("\\\n", "");
        let text = text.trim_start_matches('\u{feff}');
        let mut found = Self::default();
        for (at, _) in text.match_indices('#') {
            let before = text[..at].trim_end_matches(is_blank);
            if !(before.is_empty() || before.ends_with(['\n', '\r']) || before.ends_with("*/")) {
                continue;
            }
            match word(skip_blanks(&text[at + 1..])) {
                ("include" | "include_next" | "import" | "embed", rest) => {
                    found.includes.extend(operand(rest));
                }
                ("define", rest) => found.define(skip_blanks(rest)),
                _ => {}
            }
        }
        for (at, _) in text.match_indices("__has_") {
            let (name, rest) = word(&text[at..]);
            let is_test = matches!(name, "__has_include" | "__has_include_next" | "__has_embed");
            let is_fallback = text[..at].trim_end().ends_with("define");
            if let Some(rest) = skip_blanks(rest).strip_prefix('(')
                && is_test
                && !is_fallback
            {
                // An identifier can be the parameter of a macro here.
                let file = operand(rest).filter(|it| matches!(it, Operand::File(_)));
                found.includes.push(file.unwrap_or(Operand::Unknown));
            }
        }
        found
    }

    /// Adds a macro from `NAME BODY`.
    pub(crate) fn define(&mut self, text: &str) {
        let (name, rest) = word(text);
        let body = match operand(rest) {
            // `##` could join the identifier with another one.
            Some(Operand::Macro(_)) if skip_blanks(word(skip_blanks(rest)).1).starts_with('#') => {
                None
            }
            body => body,
        };
        self.macros.push((name.to_owned(), body.unwrap_or(Operand::Unknown)));
    }
}

fn operand(text: &str) -> Option<Operand> {
    let text = skip_blanks(text);
    let end = match text.chars().next()? {
        '"' => '"',
        '<' => '>',
        _ => {
            return Some(word(text).0)
                .filter(|it| !it.is_empty())
                .map(|it| Operand::Macro(it.into()));
        }
    };
    let (name, _) = text[1..].lines().next()?.split_once(end)?;
    Some(Operand::File(name.to_owned()))
}

/// Splits `text` after its leading identifier.
fn word(text: &str) -> (&str, &str) {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '$';
    text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()))
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0b' | '\x0c')
}

/// Skips blanks and block comments.
fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(is_blank);
        match text.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
            Some((_, rest)) => text = rest,
            None => return text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn includes(text: &str) -> Vec<Operand> {
        Directives::parse(text.as_bytes()).includes
    }

    #[test]
    fn all_spellings_are_found() {
        for text in [
            "#include \"a.h\"",
            "\u{feff}#include<a.h>",
            "int x;\r\n\t# include_next <a.h> // b.h",
            "/* x\n */ # /* y\n */ include /* z */ \"a.h\"",
            "#inc\\\nlude \\\r\n \"a.h\"",
            "#embed \"a.h\" limit(1)",
            "#if 1 && __has_include ( <a.h> )",
        ] {
            assert_eq!(includes(text), [Operand::File("a.h".into())], "{text}");
        }
    }

    #[test]
    fn other_text_is_ignored() {
        for text in [
            "// #include \"a.h\"",
            "puts(\"#include <a.h>\");",
            "#included <a.h>",
            "#include \"a.h\n\"",
            "#if defined(__has_include)\n#define __has_include(x) 0",
            "#include",
        ] {
            assert_eq!(includes(text), [], "{text}");
        }
    }

    #[test]
    fn computed_names_are_marked() {
        assert_eq!(includes("#include NAME(x)"), [Operand::Macro("NAME".into())]);
        assert_eq!(includes("#define HAS(x) __has_include(x)"), [Operand::Unknown]);
        let text = b"#define A <a.h>\n#define B A\n#define C(x) #x\n#define D A ## B";
        let bodies: Vec<_> = Directives::parse(text).macros.into_iter().map(|it| it.1).collect();
        let known = [Operand::File("a.h".into()), Operand::Macro("A".into())];
        assert_eq!(bodies, [known, [Operand::Unknown, Operand::Unknown]].concat());
    }
}
