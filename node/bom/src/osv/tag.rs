//! The tags of Git repositories, which projects and authors spell in many ways.

use std::ops::RangeInclusive;

/// The lengths of a commit's id, also if it is abbreviated.
const COMMIT_DIGITS: RangeInclusive<usize> = 7..=64;

/// The words that a release can have after its first number, apart from single letters.
const RELEASE_WORDS: [&str; 8] =
    ["alpha", "beta", "final", "patch", "post", "pre", "rc", "release"];

/// The numbers and the words of a tag, from its first number on.
pub(super) struct Tag {
    parts: Vec<String>,
}

fn is_number(part: &str) -> bool {
    part.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns `true` for the whole id of a commit.
pub(super) fn is_commit(text: &str) -> bool {
    matches!(text.len(), 40 | 64) && is_hex(text)
}

impl Tag {
    pub(super) fn new(repository: &str, text: &str) -> Self {
        // The name of a project can have digits, as in `pcre2-10.42`.
        let project = repository.rsplit('/').next().unwrap_or_default().to_lowercase();
        let text = text.to_lowercase();
        let text = text.trim_prefix(&project);
        let text = text.trim_start_matches(|letter: char| !letter.is_ascii_digit());
        let runs = text.split(|letter: char| !letter.is_ascii_alphanumeric()).flat_map(|word| {
            word.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit())
        });
        let part = |run| String::from_utf8_lossy(run).trim_start_matches('0').to_owned();
        Self { parts: runs.map(part).collect() }
    }

    /// Returns the count of the numbers before the first word.
    pub(super) fn numbers(&self) -> usize {
        self.parts.iter().take_while(|part| is_number(part)).count()
    }

    /// Returns `true` if both name the same release, as `tea-1.2` and `v1.2.0` do.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        !self.parts.is_empty() && !other.parts.is_empty() && self.essence() == other.essence()
    }

    /// Returns the parts without the zeros that end the numbers.
    fn essence(&self) -> Vec<&String> {
        let (numbers, rest) = self.parts.split_at(self.numbers());
        let kept = numbers.iter().rposition(|number| !number.is_empty()).map_or(0, |last| last + 1);
        numbers[..kept].iter().chain(rest).collect()
    }

    /// Returns `false` for a text that looks like a branch, such as `main` or `1.x`, or a commit.
    pub(super) fn is_release(repository: &str, text: &str) -> bool {
        let Self { parts } = Self::new(repository, text);
        let is_usual = |part: &String| {
            is_number(part) || part.len() == 1 && part != "x" || RELEASE_WORDS.contains(&&**part)
        };
        // `git describe` puts a `g` before the commit.
        let has_commit = text.split('-').any(|word| {
            let word = word.trim_prefix('g');
            COMMIT_DIGITS.contains(&word.len()) && is_hex(word) && !is_number(word)
        });
        !parts.is_empty() && parts.iter().all(is_usual) && !has_commit
    }
}
