//! Breaks a message between its words, because a terminal would break it anywhere.

use super::Line;

/// The start of each line after the first.
const INDENT: &str = "    ";

/// Returns lines of at most `width` characters. A longer word stays whole, and so does code in
/// backticks, so that both can be copied.
pub(super) fn lines(Line(pieces): Line, width: usize) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut line = Line::default();
    let mut used = 0;
    for (style, text) in pieces {
        let mut is_code = false;
        let ends_word = |character| {
            is_code ^= character == '`';
            character == ' ' && !is_code
        };
        for word in text.split_inclusive(ends_word) {
            let length = word.trim_end().chars().count();
            if length > 0 && used > INDENT.len() && used + length >= width {
                lines.push(std::mem::replace(&mut line, Line::default().plain(INDENT)));
                used = INDENT.len();
            }
            used += word.chars().count();
            line = line.piece(style, word);
        }
    }
    lines.push(line);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Style;

    #[test]
    fn words_and_commands_stay_whole() {
        let text = " not signed: the key is locked; run `assize key decrypt` first";
        let wrapped = |width| {
            let message = Line::default().styled(Style::Busy, "!").plain(text);
            Vec::from_iter(
                lines(message, width).iter().map(|line| line.text().trim_end().to_owned()),
            )
        };
        assert_eq!(wrapped(80), [format!("!{text}")]);
        assert_eq!(
            wrapped(22),
            [
                "! not signed: the key",
                "    is locked; run",
                "    `assize key decrypt`",
                "    first"
            ]
        );
    }
}
