//! Suggestions for misspelt names.

/// Returns the known word that is most similar to `word`, if any is similar enough.
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let allowed = (word.chars().count() / 3).max(1);
    let scored = known.into_iter().map(|k| (distance(word, k), k));
    scored.filter(|(d, _)| *d <= allowed).min().map(|(_, k)| k.to_owned())
}

/// Returns the number of insertions, deletions, substitutions and adjacent transpositions needed to
/// turn `a` into `b`.
fn distance(a: &str, b: &str) -> usize {
    // The time is quadratic, and the names come from a build file.
    let [a, b] = [a, b].map(|word| word.chars().take(128).collect::<String>());
    strsim::osa_distance(&a, &b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_words_have_a_nearest_word() {
        let known = ["name", "steps", "inputs", "outputs"];
        assert_eq!(nearest("step", known), Some("steps".into()));
        assert_eq!(nearest("inptus", known), Some("inputs".into()));
        assert_eq!(nearest("anme", known), Some("name".into()));
        assert_eq!(nearest("colour", known), None);
    }
}
