//! Keys, tickets and ids in capitals, as QR codes and some keyboards give them. The formats have
//! only lower case.

use crate::id::{ActionId, DerivationId, GroupId, NarHash, StatementId};

const KINDS: [&str; 7] = [
    "key",
    "peer",
    NarHash::KIND,
    ActionId::KIND,
    DerivationId::KIND,
    StatementId::KIND,
    GroupId::KIND,
];

/// Converts a key, a ticket or an id to lower case. A name after a `/` keeps its case, and so does
/// any other text.
pub fn lowered(text: &str) -> String {
    let (head, name) = text.split_at(text.find('/').unwrap_or(text.len()));
    let lower = head.to_ascii_lowercase();
    let is_identifier = lower.split_once(':').is_some_and(|(kind, body)| {
        KINDS.contains(&kind) && body.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'2'..=b'7'))
    });
    if is_identifier { lower + name } else { text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_identifiers_change() {
        assert_eq!(lowered("KEY:AB27"), "key:ab27");
        assert_eq!(lowered("Key:aB/Tally@1.0-RC"), "key:ab/Tally@1.0-RC");
        for other in ["Key: A note", "NAR:A.txt", "KEYS:AB", "HTTP://A/B", "Alice", "a/KEY:AB"] {
            assert_eq!(lowered(other), other);
        }
    }
}
