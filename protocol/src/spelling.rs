//! Suggestions for misspelt names.

/// The maximum number of characters that are compared. The time is quadratic, and names are input.
const COMPARED_MAX: usize = 128;

/// Returns the name in `known` that is most similar to `word`, if it is similar enough. A third of
/// the characters may be wrong, missing, extra or swapped, but at least one and at most three.
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let cut = |name: &str| name.chars().take(COMPARED_MAX).collect::<String>();
    let word = cut(word);
    let distances = known.into_iter().map(|name| (strsim::osa_distance(&word, &cut(name)), name));
    let (distance, name) = distances.min()?;
    (distance <= (word.chars().count() / 3).clamp(1, 3)).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_similar_name_is_suggested() {
        let known = ["alice", "bob", "majority", "buildUnconfined"];
        let suggested = |word| nearest(word, known);
        assert_eq!(suggested("alise").as_deref(), Some("alice"));
        assert_eq!(suggested("alcie").as_deref(), Some("alice"), "a swap is one mistake");
        assert_eq!(suggested("bo").as_deref(), Some("bob"));
        assert_eq!(suggested("majorityes").as_deref(), Some("majority"));
        assert_eq!(suggested("majo"), None);
        assert_eq!(suggested("guildUnconfirmed").as_deref(), Some("buildUnconfined"));
        assert_eq!(suggested("guildInconfirmed"), None, "four mistakes are too many in any name");
        assert_eq!(nearest("x", []), None);
    }

    #[test]
    fn mistakes_count_up_to_the_limit() {
        let name = "a".repeat(COMPARED_MAX + 1);
        let with_four_mistakes_after = |right| format!("{}bbbba", &name[..right]);
        assert_eq!(nearest(&with_four_mistakes_after(COMPARED_MAX - 4), [&*name]), None);
        assert_eq!(nearest(&with_four_mistakes_after(COMPARED_MAX - 3), [&*name]), Some(name));
    }
}
