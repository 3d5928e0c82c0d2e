//! Decides the policy of a draft, from the change of members and the fields that the admin states.

use serde_json::{Value, json};
use trust::roster::EVERYONE;

/// The names of the members in the current version and in the draft.
pub(super) struct MemberChange {
    pub(super) before: Vec<String>,
    pub(super) after: Vec<String>,
}

pub(super) fn update(policy: &mut Value, members: &MemberChange, stated: Option<&Value>) {
    // A rule that has named all members continues to do so.
    if policy["rule"]["of"] == json!(members.before) {
        // Earlier versions of Assize stored a number instead of "majority". When a lone founder
        // adds members, one vote must no longer be enough.
        if members.before.len() == 1 && policy["rule"]["atLeast"].is_number() {
            policy["rule"]["atLeast"] = json!(members.after.len() / 2 + 1);
        }
        policy["rule"]["of"] = json!(members.after);
    }

    match stated {
        Some(Value::Object(fields)) => {
            for (key, value) in fields {
                policy[key] = value.clone();
            }
        }
        Some(other) => *policy = other.clone(),
        None => {}
    }

    // In a document, `everyone` would include each user's own builders.
    if policy["rule"]["of"] == EVERYONE {
        policy["rule"]["of"] = json!(members.after);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is the name of one member.
    fn names(letters: &str) -> Vec<String> {
        letters.chars().map(String::from).collect()
    }

    fn rule(at_least: impl Into<Value>, letters: &str) -> Value {
        json!({ "rule": { "atLeast": at_least.into(), "of": names(letters) } })
    }

    #[test]
    fn rule_follows_the_members_unless_it_selects_some() {
        let everyone = json!({ "rule": { "atLeast": 3, "of": EVERYONE } });
        for (mut policy, before, after, stated, expected) in [
            (rule("majority", ""), "", "ab", None, rule("majority", "ab")),
            (rule("majority", "a"), "a", "abc", None, rule("majority", "abc")),
            (rule(1, "a"), "a", "abc", None, rule(2, "abc")),
            (rule(1, "ab"), "ab", "abc", None, rule(1, "abc")),
            (rule(1, "a"), "ab", "abc", None, rule(1, "a")),
            (rule(1, "a"), "a", "abc", Some(rule(1, "b")), rule(1, "b")),
            (rule(1, "a"), "ab", "abc", Some(everyone), rule(3, "abc")),
        ] {
            let members = MemberChange { before: names(before), after: names(after) };
            update(&mut policy, &members, stated.as_ref());
            assert_eq!(policy, expected, "from {before} to {after}");
        }
    }
}
