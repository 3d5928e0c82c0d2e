//! Suggestions for misspelt names.

/// Returns the name in `known` that is most similar to `text`, if it is similar enough. A third of
/// the characters may be wrong, missing or extra, up to a maximum of three characters. One error is
/// always allowed, however short `text` is.
pub(crate) fn nearest<'a>(text: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let max_distance = (text.chars().count() / 3).clamp(1, 3);
    let distances = known.into_iter().map(|name| (distance(text, name), name));
    let (distance, name) = distances.min()?;
    (distance <= max_distance).then(|| name.to_owned())
}

/// Returns the edit distance: the number of characters that must be inserted, removed or replaced
/// to turn `text` into `name`.
fn distance(text: &str, name: &str) -> usize {
    let name: Vec<char> = name.chars().collect();
    let mut row: Vec<usize> = (0..=name.len()).collect();
    for (n, a) in text.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = n + 1;
        for (m, b) in name.iter().enumerate() {
            let replaced = diagonal + usize::from(a != *b);
            diagonal = row[m + 1];
            row[m + 1] = replaced.min(row[m] + 1).min(diagonal + 1);
        }
    }
    row[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_counts_edits() {
        for (one, other, expected) in [
            ("", "", 0),
            ("abc", "abc", 0),
            ("", "abc", 3),
            ("abc", "", 3),
            ("kitten", "sitting", 3),
        ] {
            assert_eq!(distance(one, other), expected, "{one} {other}");
        }
    }

    #[test]
    fn only_similar_name_is_suggested() {
        let known = ["alice", "bob", "majority"];
        assert_eq!(nearest("alcie", known), None, "two of five characters are wrong");
        assert_eq!(nearest("alise", known).as_deref(), Some("alice"));
        assert_eq!(nearest("bo", known).as_deref(), Some("bob"));
        assert_eq!(nearest("majorityes", known).as_deref(), Some("majority"));
        assert_eq!(nearest("majo", known), None);
        assert_eq!(nearest("x", []), None);
    }
}
