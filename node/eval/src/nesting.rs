//! Scans each file before it is parsed, to check how deeply it is nested and to find its imports.
//!
//! The jrsonnet parser is recursive and has no depth limit. A file full of brackets or operators
//! would overflow the stack and abort the process. This check reads the file once, without
//! recursion, and computes an upper bound on the depth of any syntax tree that the parser could
//! create.
//!
//! The scan also detects brackets that are never closed. The parser would take exponential time to
//! report them.

mod lexer;

use std::ops::Range;

use self::lexer::{Lexer, Token};
use super::error::{Fault, SourceLocation};

/// Maximum depth of nested brackets. In measurements, the worker's stack (`worker.rs`) had room for
/// 100,000 nested brackets of any kind. Real files do not come close to this limit.
pub(super) const BRACKET_DEPTH_MAX: usize = 500;

/// Maximum depth of the syntax tree. Brackets, operators and keywords all add to the depth. The
/// measurement for [`BRACKET_DEPTH_MAX`] applies here, too. A long sum or a file with many `local`s
/// may come close to this limit.
pub(super) const TREE_DEPTH_MAX: usize = 10_000;

/// The kind of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// `import`: the file is parsed and evaluated.
    Code,
    /// `importstr`: the file becomes a string.
    Text,
    /// `importbin`: the file becomes an array of bytes.
    Data,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Import {
    /// The path as written between the quotes.
    pub(super) path: String,
    pub(super) kind: Kind,
    /// The byte offset of the keyword.
    pub(super) byte: usize,
}

/// A fault and its byte offset.
#[derive(Debug)]
pub(super) struct ScanError {
    byte: usize,
    fault: Fault,
}

impl ScanError {
    pub(super) fn at(&self, file: &str, text: &str) -> SourceLocation {
        SourceLocation::from_byte_offset(file.to_owned(), text, self.byte)
    }

    pub(super) fn fault(self) -> Fault {
        self.fault
    }
}

/// Checks a Jsonnet file and returns its imports.
pub(super) fn scan(text: &str) -> Result<Vec<Import>, ScanError> {
    let mut scan = Scan { imports: Vec::new(), import: None, open: vec![Bracket::new(b' ', 0)] };
    let mut lexer = Lexer::new(text);
    while let Some((byte, token)) = lexer.next() {
        scan.token(byte, token)?;
    }
    scan.end(text.len())?;
    match scan.open.pop() {
        Some(bracket) if !scan.open.is_empty() => Err(syntax(
            bracket.byte,
            format!("a `{}` for this `{}`", closing(bracket.open), char::from(bracket.open)),
            "none",
        )),
        _ => Ok(scan.imports),
    }
}

/// Returns the range of the innermost pair of braces around `byte`. Braces in strings and comments
/// do not count.
pub fn braces_around(text: &str, byte: usize) -> Option<Range<usize>> {
    let mut lexer = Lexer::new(text);
    let mut open = Vec::new();
    while let Some((at, token)) = lexer.next() {
        match token {
            Token::Open(b'{') => open.push(at),
            Token::Close(b'}') => {
                let braces = open.pop()?..at;
                if braces.contains(&byte) {
                    return Some(braces);
                }
            }
            _ => {}
        }
    }
    None
}

fn syntax(byte: usize, expected: impl Into<String>, found: impl Into<String>) -> ScanError {
    ScanError { byte, fault: Fault::Parse { expected: expected.into(), found: found.into() } }
}

fn closing(open: u8) -> char {
    match open {
        b'(' => ')',
        b'[' => ']',
        _ => '}',
    }
}

struct Scan {
    imports: Vec<Import>,
    /// If the previous token was an import keyword, its offset and the kind of import.
    import: Option<(usize, Kind)>,
    open: Vec<Bracket>,
}

/// An open bracket. The outermost one stands for the file itself.
struct Bracket {
    open: u8,
    byte: usize,
    /// The expressions that are being read. Each expression after the first is the value of a
    /// `local` in the preceding expression.
    expressions: Vec<Expression>,
    /// The maximum depth of the expressions that have been read.
    max_depth: usize,
    /// `true` at the start of an object member.
    is_at_member: bool,
}

/// An expression that is being read. Its syntax tree has a depth of at most `nodes + child`.
#[derive(Default)]
struct Expression {
    nodes: usize,
    child: usize,
}

impl Bracket {
    fn new(open: u8, byte: usize) -> Self {
        Self {
            open,
            byte,
            expressions: vec![Expression::default()],
            max_depth: 0,
            is_at_member: true,
        }
    }

    /// Ends the innermost expression. If an enclosing expression is still open, the innermost
    /// expression was the value of a `local`.
    fn end_expression(&mut self) {
        let Some(Expression { nodes, child }) = self.expressions.pop() else {
            return;
        };
        let depth = nodes + child;
        match self.expressions.last_mut() {
            Some(outer) => outer.child = outer.child.max(depth),
            None => self.max_depth = self.max_depth.max(depth),
        }
    }
}

impl Scan {
    fn token(&mut self, byte: usize, token: Token<'_>) -> Result<(), ScanError> {
        if let (Some((byte, kind)), Token::Text(path)) = (self.import.take(), token) {
            self.imports.push(Import {
                path: String::from_utf8_lossy(path).into_owned(),
                kind,
                byte,
            });
        }
        let begins_member = std::mem::replace(&mut self.innermost().is_at_member, false);
        match token {
            Token::Word(word) => self.word(byte, word, begins_member),
            Token::Operator => self.node(byte),
            Token::Comma => {
                let bracket = self.innermost();
                bracket.end_expression();
                bracket.is_at_member = bracket.expressions.is_empty();
                bracket.expressions.push(Expression::default());
                Ok(())
            }
            Token::Semicolon => {
                let bracket = self.innermost();
                bracket.end_expression();
                if bracket.expressions.is_empty() {
                    bracket.expressions.push(Expression::default());
                }
                self.check(byte)
            }
            Token::Open(open) => {
                self.open.push(Bracket::new(open, byte));
                match self.open.len() - 1 {
                    depth if depth > BRACKET_DEPTH_MAX => {
                        Err(too_deep(byte, "brackets", depth, BRACKET_DEPTH_MAX))
                    }
                    _ => Ok(()),
                }
            }
            Token::Close(close) => self.close(byte, close),
            Token::BadNumber => Err(syntax(byte, "a number without leading zeros", "a zero")),
            Token::BadText => Err(syntax(byte, "a closing quote for this string", "none")),
            Token::BadBlock => Err(syntax(
                byte,
                "a text block: indented lines below `|||`, and `|||` indented less at its end",
                "none",
            )),
            Token::Text(_) | Token::Other => Ok(()),
        }
    }

    fn innermost(&mut self) -> &mut Bracket {
        self.open.last_mut().expect("the file itself is never closed")
    }

    fn word(&mut self, byte: usize, word: &[u8], begins_member: bool) -> Result<(), ScanError> {
        match word {
            b"import" => self.import = Some((byte, Kind::Code)),
            b"importstr" => self.import = Some((byte, Kind::Text)),
            b"importbin" => self.import = Some((byte, Kind::Data)),
            b"local" | b"assert" => {
                self.node(byte)?;
                let bracket = self.innermost();
                // A `local` or `assert` that is a member of an object ends with a comma. Anywhere
                // else, it ends with a semicolon.
                if !(begins_member && bracket.open == b'{') {
                    bracket.expressions.push(Expression::default());
                }
                return Ok(());
            }
            b"if" | b"then" | b"else" | b"function" | b"error" | b"for" | b"in" => {}
            _ => return Ok(()),
        }
        self.node(byte)
    }

    fn node(&mut self, byte: usize) -> Result<(), ScanError> {
        self.expression().nodes += 1;
        self.check(byte)
    }

    fn expression(&mut self) -> &mut Expression {
        self.innermost().expressions.last_mut().expect("a bracket always has an open expression")
    }

    fn check(&mut self, byte: usize) -> Result<(), ScanError> {
        match self.expression() {
            Expression { nodes, child } if *nodes + *child > TREE_DEPTH_MAX => {
                let depth = *nodes + *child;
                Err(too_deep(byte, "expressions", depth, TREE_DEPTH_MAX))
            }
            _ => Ok(()),
        }
    }

    /// Ends all open expressions in the innermost bracket, and checks their depth.
    fn end(&mut self, byte: usize) -> Result<(), ScanError> {
        let bracket = self.innermost();
        while !bracket.expressions.is_empty() {
            bracket.end_expression();
        }
        match bracket.max_depth {
            depth if depth > TREE_DEPTH_MAX => {
                Err(too_deep(byte, "expressions", depth, TREE_DEPTH_MAX))
            }
            _ => Ok(()),
        }
    }

    fn close(&mut self, byte: usize, close: u8) -> Result<(), ScanError> {
        let open = self.innermost().open;
        if self.open.len() == 1 {
            return Err(syntax(byte, "an expression", format!("`{}`", char::from(close))));
        }
        if closing(open) != char::from(close) {
            return Err(syntax(
                byte,
                format!("`{}`", closing(open)),
                format!("`{}`", char::from(close)),
            ));
        }
        self.end(byte)?;
        let bracket = self.open.pop().expect("at least two brackets are open");
        let outer = self.expression();
        outer.child = outer.child.max(bracket.max_depth);
        self.node(byte)
    }
}

fn too_deep(byte: usize, what: &str, found: usize, limit: usize) -> ScanError {
    ScanError { byte, fault: Fault::TooDeep { items: what.into(), found, limit } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn assert_refused(text: &str, place: &str, why: &str) {
        let found = scan(text).unwrap_err();
        assert_eq!(found.at("f", text).to_string(), place);
        assert!(found.fault.to_string().contains(why), "{}", found.fault);
    }

    #[test]
    fn unbalanced_and_deep_brackets_are_refused() {
        assert_refused("[1, {a: 2}", "f:1:1", "expected a `]` for this `[`");
        assert_refused("{\n a: [}", "f:2:6", "expected `]`, found `}`");
        assert_refused("[ 'a]", "f:1:3", "a closing quote");
        assert_refused("a)", "f:1:2", "found `)`");
        for open in ["[", "(", "{a:"] {
            assert_refused(
                &open.repeat(501),
                &format!("f:1:{}", 500 * open.len() + 1),
                "501 levels deep",
            );
        }
        for fine in
            ["'['", "\"[\\\"[\"", "@'['''", "// [\n1", "/* [ */ 1", "# [", "|||\n  [\n|||", "1e-5"]
        {
            scan(fine).unwrap();
        }
    }

    #[test]
    fn deep_expressions_are_refused() {
        let over = TREE_DEPTH_MAX + 1;
        for (text, why) in [
            (format!("1{}", "+1".repeat(over)), "expressions"),
            (format!("{}1", "-".repeat(over)), "expressions"),
            (format!("{}1", "if a then ".repeat(over)), "expressions"),
            (format!("{}1", "local a = 1; ".repeat(over)), "expressions"),
            (format!("{}1", "local a = 1, b = 1; ".repeat(over)), "expressions"),
            (format!("{}1{}", "local a = ".repeat(over), "; a".repeat(over)), "expressions"),
            (format!("{}1", "local a = ".repeat(over)), "expressions"),
            (format!("[{}1]", "local a = ".repeat(over)), "expressions"),
            (format!("{}1", "local a = 1, b = ".repeat(over)), "expressions"),
            (format!("{}1", "function(a) ".repeat(over)), "expressions"),
            (format!("{}1", "assert true; ".repeat(over)), "expressions"),
            (format!("{}1", "error ".repeat(over)), "expressions"),
            (format!("{}'a'", "import ".repeat(over)), "expressions"),
            (format!("a{}", "()".repeat(over)), "expressions"),
            (format!("a{}", "{}".repeat(over)), "expressions"),
            (format!("a{}", "[1:]".repeat(over)), "expressions"),
            // Each part is within the limit on its own, but the sum of their depths is not.
            (
                format!(
                    "{}{}{}",
                    "(".repeat(400),
                    "1+1".repeat(400),
                    ")+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1".repeat(400)
                ),
                "expressions",
            ),
        ] {
            let found = scan(&text).unwrap_err();
            assert!(found.fault.to_string().contains(why), "{}: {}", &text[..40], found.fault);
        }
    }

    #[test]
    fn wide_expressions_are_allowed() {
        let wide = 3 * TREE_DEPTH_MAX;
        for text in [
            format!("[{}]", "1 + 1, ".repeat(wide)),
            format!("{{{}}}", "local a = 1 + 1, ".repeat(wide)),
            format!("{{{}}}", "a: if b then c else d, ".repeat(wide)),
            format!("local {} a = 1; a", "b(x) = x + [1], ".repeat(wide)),
            format!("a{}", ".b".repeat(wide)),
            "#".repeat(wide),
        ] {
            scan(&text).unwrap();
        }
    }

    #[test]
    fn imports_are_found() {
        let found =
            scan("local a = import 'a.libsonnet'; importstr @\"b\" + (import 'c')").unwrap();
        let found: Vec<_> =
            found.iter().map(|import| (import.path.as_str(), import.kind, import.byte)).collect();
        assert_eq!(
            found,
            [("a.libsonnet", Kind::Code, 10), ("b", Kind::Text, 32), ("c", Kind::Code, 50)]
        );
    }
}
