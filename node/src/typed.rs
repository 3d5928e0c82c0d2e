//! Gives a value one meaning, whether the user has typed it as an option, in the settings or in a
//! file, and finds the values that cannot mean what they seem to.
//!
//! The command line refuses an option with such a doubt. A file or a signed document only gets a
//! warning, because it has worked so far, and its reader may be unable to change it.

use std::{collections::BTreeMap, path::Path, time::Duration};

use protocol::{glob::Glob, name::Name};
use serde_json::{Value, json};
use trust::roster::{EVERYONE, Roster};

/// The fields of a policy whose entries each have a pattern and a rule.
const POLICY_LISTS: [&str; 2] = ["overrides", "exemptions"];

/// Parses a time such as `90m` or `7 days`.
pub fn duration(text: &str) -> Result<Duration, &'static str> {
    const EXPECTED: &str = "expected a time such as 30s, 90m, 5h or 3d";
    let unit = text.trim_start_matches(|character: char| character.is_ascii_digit());
    let number: u32 = text[..text.len() - unit.len()].parse().or(Err(EXPECTED))?;

    let seconds = match unit.trim_start() {
        "" if number == 0 => 0,
        "s" | "second" | "seconds" => 1,
        "m" | "minute" | "minutes" => 60,
        "h" | "hour" | "hours" => 3600,
        "d" | "day" | "days" => 86_400,
        _ => return Err(EXPECTED),
    };
    Ok(Duration::from_secs(seconds * u64::from(number)))
}

/// Returns a time as the field `fresh` of a policy has it, which knows no unit below hours.
pub fn age(time: Duration) -> Value {
    match time.as_secs().div_ceil(3600) {
        1 => json!("1 hour"),
        hours if hours > 24 && hours % 24 == 0 => json!(format!("{} days", hours / 24)),
        hours => json!(format!("{hours} hours")),
    }
}

/// Parses a rule such as `2 of alice,bob,carol` or `majority of everyone`.
pub fn threshold(text: &str) -> Option<Value> {
    let (count, names) = text.split_once(" of ")?;
    let count = match count.trim() {
        share @ ("all" | "majority" | "two-thirds") => json!(share),
        number => json!(number.parse::<u32>().ok()?),
    };

    // `assize trust list` marks a roster group with `@`.
    let names = Vec::from_iter(names.split(',').map(|name| name.trim().trim_start_matches('@')));
    let voters = match names[..] {
        // In a list, a roster group has only one vote.
        [pool] if pool == EVERYONE || count != 1 => json!(pool),
        _ => json!(names),
    };
    Some(json!({ "atLeast": count, "of": voters }))
}

/// Replaces the short forms in a policy, which its specification does not know. Those are the
/// forms of the options `--policy` and `--fresh`.
pub fn spell_out(policy: &mut Value) {
    if let Some(rule) = policy.as_str().and_then(threshold) {
        *policy = json!({ "rule": rule });
    }

    let spell_rule = |rule: &mut Value| {
        if let Some(spelt) = rule.as_str().and_then(threshold) {
            *rule = spelt;
        }
    };
    policy.get_mut("rule").into_iter().for_each(spell_rule);
    if let Some(Value::Object(rules)) = policy.get_mut("rules") {
        rules.values_mut().for_each(spell_rule);
    }
    for list in POLICY_LISTS {
        let entries = policy.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        entries.filter_map(|entry| entry.get_mut("rule")).for_each(spell_rule);
    }

    if let Some(fresh) = policy.get_mut("fresh")
        && let Some(text) = fresh.as_str()
        && !text.ends_with("hours")
        && let Ok(time) = duration(text)
    {
        *fresh = age(time);
    }
}

/// Returns the reason why a pattern matches no possible name of a package.
pub fn pattern_doubt(pattern: &Glob) -> Option<String> {
    let mut components = pattern.as_str().split('/').filter(|component| *component != "**");
    let example = components.next().unwrap_or("*").replace(['*', '?'], "x");
    if components.next().is_none() && Name::new(example).is_ok() {
        return None;
    }
    Some(format!(
        "no package can match `{}`; write one name in each pattern, with `*` or `?` for any characters",
        pattern.as_str()
    ))
}

pub(crate) fn policy_doubts(policy: &Value) -> Vec<String> {
    let mut doubts = Vec::new();
    for list in POLICY_LISTS {
        let entries = policy[list].as_array().into_iter().flatten();
        let patterns = entries.filter_map(|entry| Glob::new(entry["package"].as_str()?).ok());
        let found = patterns.filter_map(|pattern| pattern_doubt(&pattern));
        doubts.extend(found.map(|doubt| format!("in the policy's `{list}`, {doubt}")));
    }
    doubts
}

/// Finds the builders and the operators whose names differ only in their capitals. People read
/// `Acme` and `acme` as one, but a policy counts two.
pub fn roster_doubts(roster: &Roster) -> Vec<String> {
    let mut spellings = BTreeMap::new();
    let mut doubts = Vec::new();
    for name in
        roster.iter().flat_map(|(name, builder)| [Some(name), builder.operator.as_ref()]).flatten()
    {
        let first = *spellings.entry(name.as_str().to_ascii_lowercase()).or_insert(name);
        if first != name {
            let [first, second] = [first.min(name), first.max(name)];
            doubts.push(format!(
                "`{first}` and `{second}` differ only in their capitals, but count as two; spell them alike, or choose another name"
            ));
        }
    }
    doubts
}

/// Returns a doubt about a changed roster that is not among the `known` ones.
pub fn new_doubt(roster: &Roster, known: &[String]) -> Option<String> {
    roster_doubts(roster).into_iter().find(|doubt| !known.contains(doubt))
}

/// Returns the reason why a path for a permission probably means something else than it says. A
/// part that exists is taken as it is.
pub fn path_doubt(path: &Path) -> Option<String> {
    let missing = path.ancestors().take_while(|part| part.symlink_metadata().is_err());
    let advice = missing.filter_map(|part| part.file_name()?.to_str()).find_map(|name| {
        if name.contains(['*', '?']) {
            Some("patterns are not expanded, so name the directory")
        } else if name.contains(',') {
            Some("name one path at a time")
        } else if name.contains('\\') {
            Some("separate directories with `/`")
        } else if name.contains(['"', '“', '”', '‘', '’']) || name.starts_with('\'') {
            Some("put plain quotes on both sides of the path, or none")
        } else if name.starts_with('~') {
            Some("only `~/` at the start stands for your home directory")
        } else {
            None
        }
    })?;
    Some(format!("`{}` does not exist; {advice}", path.display()))
}

/// Returns the reason why an entry of `fetch.privateHosts` matches no address.
pub(crate) fn host_doubt(host: &str) -> Option<String> {
    let is_network_or_url = host.contains(['/', '*', ',', ' ', '@']);
    let is_bare_ipv6 = host.parse::<std::net::Ipv6Addr>().is_ok();
    (is_network_or_url || is_bare_ipv6 || host.is_empty()).then(|| {
        format!("no address has the host `{host}`; list each host, as in `10.0.0.5`, `[fd00::5]` or `build:8080`")
    })
}

/// Returns `true` for a Jsonnet file that has only comments.
pub(crate) fn is_blank(mut text: &str) -> bool {
    loop {
        text = text.trim_start();
        let rest = if text.starts_with("//") || text.starts_with('#') {
            Some(text.split_once('\n').map_or("", |(_, rest)| rest))
        } else {
            text.strip_prefix("/*").and_then(|comment| Some(comment.split_once("*/")?.1))
        };
        match rest {
            Some(rest) => text = rest,
            None => return text.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_needs_a_possible_name() {
        for (pattern, has_doubt) in [
            ("lua*", false),
            ("**", false),
            ("**/g++", false),
            ("alice+?", false),
            ("one, two", true),
            ("{one,two}", true),
            ("one|two", true),
            ("lib[ab]", true),
            ("alice/tally", true),
            ("crate:just", true),
            (".*", true),
        ] {
            assert_eq!(pattern_doubt(&pattern.parse().unwrap()).is_some(), has_doubt, "{pattern}");
        }
    }

    #[test]
    fn short_forms_are_spelt_out_everywhere_in_a_policy() {
        let short = "2 of a, b";
        let long = json!({ "atLeast": 2, "of": ["a", "b"] });
        let policy = |rule: Value, fresh: &str| {
            json!({
                "rule": rule, "rules": { "own": rule }, "fresh": fresh,
                "overrides": [{ "rule": rule }], "exemptions": [{ "rule": rule }, 7],
            })
        };

        for (mut typed, expected) in [
            (json!(short), json!({ "rule": long })),
            (json!("majority"), json!("majority")),
            (policy(json!(short), "7d"), policy(long.clone(), "7 days")),
            (policy(json!("alice"), "90m"), policy(json!("alice"), "2 hours")),
            (policy(long.clone(), "72 hours"), policy(long.clone(), "72 hours")),
        ] {
            spell_out(&mut typed);
            assert_eq!(typed, expected);
        }
    }

    #[test]
    fn time_has_a_short_and_a_long_unit() {
        for text in ["3d", "3 days", "72h", "4320 minutes"] {
            assert_eq!(duration(text), Ok(Duration::from_hours(72)), "{text}");
        }
        for text in ["3", "d", "", "-3d", "1.5h", "3 weeks", "99999999999s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_comments_are_blank() {
        for (text, expected) in
            [("", true), ("// a\r\n# b\n/* c\n*/ ", true), ("/* a", false), ("// a\n{}", false)]
        {
            assert_eq!(is_blank(text), expected, "{text:?}");
        }
    }
}
