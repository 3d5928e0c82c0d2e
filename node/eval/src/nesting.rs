//! Scans each file before it is parsed, to check how deeply it is nested and to find its imports.
//!
//! The jrsonnet parser is recursive and has no depth limit. A file full of brackets or operators
//! would overflow the stack and abort the process. This check reads the file once, without
//! recursion, and computes an upper bound on the depth of any syntax tree that the parser could
//! create.
//!
//! The scan also detects brackets that are never closed. The parser would take exponential time to
//! report them.

use std::ops::Range;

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
    let mut lexer = Lexer { text: text.as_bytes(), at: 0 };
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
    let mut lexer = Lexer { text: text.as_bytes(), at: 0 };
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

#[derive(Debug, Clone, Copy, PartialEq)]
enum Token<'a> {
    Word(&'a [u8]),
    /// The content of a plain string, as written in the file.
    Text(&'a [u8]),
    Open(u8),
    Close(u8),
    Comma,
    Semicolon,
    /// A character that is part of an operator.
    Operator,
    /// A number, a text block, `:`, `.`, `$`, or a character that the parser will reject.
    Other,
    /// A number with a leading zero, which other Jsonnet implementations reject.
    BadNumber,
    /// An unterminated string.
    BadText,
    /// `|||` that does not start a valid text block. It is not an operator either.
    BadBlock,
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
    member: bool,
}

/// An expression that is being read. Its syntax tree has a depth of at most `nodes + child`.
#[derive(Default)]
struct Expression {
    nodes: usize,
    child: usize,
}

impl Bracket {
    fn new(open: u8, byte: usize) -> Self {
        Self { open, byte, expressions: vec![Expression::default()], max_depth: 0, member: true }
    }

    /// Ends the innermost expression. If an enclosing expression is still open, the innermost
    /// expression was the value of a `local`.
    fn end_expression(&mut self) {
        let Some(Expression { nodes, child }) = self.expressions.pop() else {
            return;
        };
        let deep = nodes + child;
        match self.expressions.last_mut() {
            Some(outer) => outer.child = outer.child.max(deep),
            None => self.max_depth = self.max_depth.max(deep),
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
        let first = std::mem::replace(&mut self.innermost().member, false);
        match token {
            Token::Word(word) => self.word(byte, word, first),
            Token::Operator => self.node(byte),
            Token::Comma => {
                let bracket = self.innermost();
                bracket.end_expression();
                bracket.member = bracket.expressions.is_empty();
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
                    deep if deep > BRACKET_DEPTH_MAX => {
                        Err(too_deep(byte, "brackets", deep, BRACKET_DEPTH_MAX))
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

    fn word(&mut self, byte: usize, word: &[u8], first: bool) -> Result<(), ScanError> {
        match word {
            b"import" => self.import = Some((byte, Kind::Code)),
            b"importstr" => self.import = Some((byte, Kind::Text)),
            b"importbin" => self.import = Some((byte, Kind::Data)),
            b"local" | b"assert" => {
                self.node(byte)?;
                let bracket = self.innermost();
                // A `local` or `assert` that is a member of an object ends with a comma. Anywhere
                // else, it ends with a semicolon.
                if !(first && bracket.open == b'{') {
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
                let deep = *nodes + *child;
                Err(too_deep(byte, "expressions", deep, TREE_DEPTH_MAX))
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
            deep if deep > TREE_DEPTH_MAX => {
                Err(too_deep(byte, "expressions", deep, TREE_DEPTH_MAX))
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

/// Splits Jsonnet code into tokens. The lexer finds the end of a string or comment exactly where
/// the parser does. Text that the parser rejects may be split in any way.
struct Lexer<'a> {
    text: &'a [u8],
    at: usize,
}

impl<'a> Lexer<'a> {
    fn next(&mut self) -> Option<(usize, Token<'a>)> {
        self.skip_blank();
        let start = self.at;
        let rest = &self.text[start..];
        let token = match *rest.first()? {
            b'"' | b'\'' => self.string(rest[0], true),
            b'@' if matches!(rest.get(1), Some(b'"' | b'\'')) => {
                self.at += 1;
                self.string(rest[1], false)
            }
            b'|' if rest.starts_with(b"|||") => match text_block_len(rest) {
                Some(len) => {
                    self.at += len;
                    Token::Other
                }
                None => self.one(Token::BadBlock),
            },
            digit @ b'0'..=b'9' => {
                self.at += number_len(rest);
                let leading_zero = digit == b'0' && rest.get(1).is_some_and(u8::is_ascii_digit);
                if leading_zero { Token::BadNumber } else { Token::Other }
            }
            b'_' | b'a'..=b'z' | b'A'..=b'Z' => {
                let word = |b: &u8| *b == b'_' || b.is_ascii_alphanumeric();
                let len = rest.iter().take_while(|b| word(b)).count();
                self.at += len;
                Token::Word(&rest[..len])
            }
            open @ (b'(' | b'[' | b'{') => self.one(Token::Open(open)),
            close @ (b')' | b']' | b'}') => self.one(Token::Close(close)),
            b',' => self.one(Token::Comma),
            b';' => self.one(Token::Semicolon),
            b'!' | b'~' | b'+' | b'-' | b'*' | b'/' | b'%' | b'&' | b'|' | b'^' | b'<' | b'>'
            | b'=' | b'?' => self.one(Token::Operator),
            _ => self.one(Token::Other),
        };
        Some((start, token))
    }

    fn one(&mut self, token: Token<'a>) -> Token<'a> {
        self.at += 1;
        token
    }

    fn skip_blank(&mut self) {
        loop {
            let rest = &self.text[self.at..];
            let skipped = match rest {
                [b' ' | b'\t' | b'\r' | b'\n', ..] => 1,
                [b'#', ..] | [b'/', b'/', ..] => {
                    rest.iter().position(|b| *b == b'\n').unwrap_or(rest.len())
                }
                [b'/', b'*', tail @ ..] => match tail.windows(2).position(|w| w == b"*/") {
                    Some(len) => len + 4,
                    None => rest.len(),
                },
                _ => return,
            };
            self.at += skipped;
        }
    }

    /// Reads a string that starts at the current position. Escaped quotes do not end it. In a
    /// verbatim string, doubled quotes do not end it either.
    fn string(&mut self, quote: u8, escapes: bool) -> Token<'a> {
        let start = self.at + 1;
        let mut at = start;
        while at < self.text.len() {
            match self.text[at] {
                b'\\' if escapes => at += 2,
                b if b == quote && !escapes && self.text.get(at + 1) == Some(&quote) => at += 2,
                b if b == quote => break,
                _ => at += 1,
            }
        }
        self.at = (at + 1).min(self.text.len());
        if at < self.text.len() { Token::Text(&self.text[start..at]) } else { Token::BadText }
    }
}

/// Returns the length of the number at the start of `text`: digits, a fraction and an exponent.
fn number_len(text: &[u8]) -> usize {
    let digits = |from: usize| text[from..].iter().take_while(|b| b.is_ascii_digit()).count();
    let mut len = digits(0);
    if text.get(len) == Some(&b'.') && digits(len + 1) > 0 {
        len += 1 + digits(len + 1);
    }
    if matches!(text.get(len), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(text.get(len + 1), Some(b'+' | b'-')));
        if len + 1 + sign < text.len() && digits(len + 1 + sign) > 0 {
            len += 1 + sign + digits(len + 1 + sign);
        }
    }
    len
}

/// Returns the length of the text block at the start of `text`, or `None` if the parser would
/// reject the block.
fn text_block_len(text: &[u8]) -> Option<usize> {
    let blank = |b: &&u8| matches!(b, b' ' | b'\t');
    let line_end = |at: usize| text[at..].iter().position(|b| *b == b'\n').map(|n| at + n + 1);
    let mut at = 3 + usize::from(text.get(3) == Some(&b'-'));
    // The parser would also accept a comment here, but this check rejects it.
    at += text[at..].iter().take_while(|b| matches!(b, b' ' | b'\t' | b'\r')).count();
    if text.get(at) != Some(&b'\n') {
        return None;
    }
    at += text[at..].iter().take_while(|b| **b == b'\n').count();
    let prefix = text[at..].iter().take_while(blank).count();
    if prefix == 0 {
        return None;
    }
    at = line_end(at)?;
    loop {
        let indent = text[at..].iter().take_while(blank).count();
        if text.get(at) == Some(&b'\n') {
            at += 1;
        } else if indent >= prefix {
            at = line_end(at)?;
        } else {
            return text[at + indent..].starts_with(b"|||").then_some(at + indent + 3);
        }
    }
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
        let found: Vec<_> = found.iter().map(|i| (i.path.as_str(), i.kind, i.byte)).collect();
        assert_eq!(
            found,
            [("a.libsonnet", Kind::Code, 10), ("b", Kind::Text, 32), ("c", Kind::Code, 50)]
        );
    }
}
