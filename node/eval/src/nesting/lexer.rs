//! Splits Jsonnet code into the tokens that matter for its nesting.

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Token<'a> {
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

/// A lexer that finds the end of a string or comment exactly where the parser does. Text that the
/// parser rejects may be split in any way.
pub(super) struct Lexer<'a> {
    text: &'a [u8],
    at: usize,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text: text.as_bytes(), at: 0 }
    }

    /// Returns the offset of the next token, and the token.
    pub(super) fn next(&mut self) -> Option<(usize, Token<'a>)> {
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
                let word = |byte: &u8| *byte == b'_' || byte.is_ascii_alphanumeric();
                let len = rest.iter().take_while(|byte| word(byte)).count();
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
                    rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len())
                }
                [b'/', b'*', tail @ ..] => match tail.windows(2).position(|pair| pair == b"*/") {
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
                byte if byte == quote && !escapes && self.text.get(at + 1) == Some(&quote) => {
                    at += 2
                }
                byte if byte == quote => break,
                _ => at += 1,
            }
        }
        self.at = (at + 1).min(self.text.len());
        if at < self.text.len() { Token::Text(&self.text[start..at]) } else { Token::BadText }
    }
}

/// Returns the length of the number at the start of `text`: digits, a fraction and an exponent.
fn number_len(text: &[u8]) -> usize {
    let digits = |from: usize| text[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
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
    let blank = |byte: &&u8| matches!(byte, b' ' | b'\t');
    let line_end =
        |at: usize| text[at..].iter().position(|byte| *byte == b'\n').map(|n| at + n + 1);
    let mut at = 3 + usize::from(text.get(3) == Some(&b'-'));
    // The parser would also accept a comment here, but this check rejects it.
    at += text[at..].iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r')).count();
    if text.get(at) != Some(&b'\n') {
        return None;
    }
    at += text[at..].iter().take_while(|byte| **byte == b'\n').count();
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
