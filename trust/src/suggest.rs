//! Suggestions for misspelt names.

/// Returns the name in `known` that is most similar to `text`, if it is similar enough. A third of
/// the characters may be wrong, missing or extra, up to a maximum of three characters. One error is
/// always allowed, however short `text` is.
pub(crate) fn nearest<'a>(text: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let max_distance = (text.chars().count() / 3).clamp(1, 3);
    let distances = known.into_iter().map(|name| (strsim::levenshtein(text, name), name));
    let (distance, name) = distances.min()?;
    (distance <= max_distance).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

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
