//! Describes a group for people who use it, without keys, hashes or formats. The parent module has
//! all facts, for those who ask.

use protocol::{key::AttesterKey, name::Name, plain::escape_line};
use trust::{
    coalition::{Exposure, who_can_fool},
    group::Document,
    policy::Policy,
};

use super::rules;
use crate::{output::count, packages::builders, policy};

/// Maximum number of names in one sentence.
const NAMES_MAX: usize = 6;

/// Joins names for a sentence, as in `jq, lua and xz`, or `jq, lua and 40 more`.
pub fn enumeration(names: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names = Vec::from_iter(names.into_iter().map(|name| name.to_string()));
    if names.len() > NAMES_MAX {
        let more = names.split_off(NAMES_MAX - 1).len();
        names.push(format!("{more} more"));
    }

    match &names[..] {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        single => single.concat(),
    }
}

/// Returns a clause such as `jq is new`, or `jq and xz are new`. Without names, returns `None`.
pub(crate) fn clause(names: &[impl ToString], [singular, plural]: [&str; 2]) -> Option<String> {
    let predicate = if names.len() == 1 { singular } else { plural };
    let subject = enumeration(names.iter().map(ToString::to_string));
    (!names.is_empty()).then(|| format!("{subject} {predicate}"))
}

/// Returns the members, the rule, and those who could deceive a user. `policy` is the user's.
pub fn introduction(document: &Document, policy: &Policy) -> Vec<String> {
    let terms = document.terms();
    let members = document.members().iter().map(|(name, member)| match &member.operator {
        Some(operator) => format!("{name} (run by {operator})"),
        None => name.to_string(),
    });
    let kind = if document.secret().is_some() { "private group" } else { "group" };
    let mut lines = vec![format!(
        "The members of the {kind} {} are {}. They build {}.",
        terms.name,
        Vec::from_iter(members).join(", "),
        count(document.packages(u64::MAX).count(), "package"),
    )];

    lines.extend(rules(document).iter().map(|rule| sentence(rule)));
    lines.extend(deceivers(document, policy));
    lines.iter().map(|line| escape_line(line)).collect()
}

fn sentence(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().unwrap_or(' ').to_uppercase();
    format!("{first}{}.", characters.as_str())
}

fn deceivers(document: &Document, policy: &Policy) -> Vec<String> {
    let mut lines = vec!["These could deceive you:".to_owned()];
    lines.push(format!("  {}, by publishing a bad source that the members see", admins(document)));
    lines.push("  the makers of the prebuilt compilers".into());

    let mut safe = Vec::new();
    let has_one_rule = policy.package_policies().count() == 1;
    for part in policy.package_policies() {
        let packages = policy::packages(&part);
        let Exposure::Coalition { operators, .. } = who_can_fool(&part, &[].into()) else {
            safe.push(format!(
                "For {packages}, your own build must agree, so no other member can deceive you."
            ));
            continue;
        };

        let scope = if has_one_rule { String::new() } else { format!(", for {packages}") };
        lines.push(match operators.len() {
            1 => format!("  one member alone, such as {}{scope}", builders(&operators)),
            size => format!("  {size} members together, such as {}{scope}", builders(&operators)),
        });
    }
    [lines, safe].concat()
}

fn admins(document: &Document) -> String {
    let terms = document.terms();
    match &terms.admins[..] {
        [only] => match member_name(document, only) {
            Some(name) => format!("the admin, {name}"),
            None => "the admin".into(),
        },
        all => format!("{} of the {} admins", terms.threshold, all.len()),
    }
}

fn member_name<'d>(document: &'d Document, key: &AttesterKey) -> Option<&'d Name> {
    document.members().name_of(key)
}

/// Returns the clauses that tell a user what a new version changes, apart from its packages.
pub fn changes(old: &Document, new: &Document) -> Vec<String> {
    let only_in = |this: &Document, other: &Document| {
        let names = this.members().iter().map(|(name, _)| name.clone());
        Vec::from_iter(names.filter(|name| other.members().get(name).is_none()))
    };
    let rekeyed = new.members().iter().filter(|(name, member)| {
        old.members().get(name).is_some_and(|earlier| earlier.key != member.key)
    });
    let rekeyed = Vec::from_iter(rekeyed.map(|(name, _)| name));

    let mut clauses = Vec::new();
    clauses.extend(clause(&only_in(new, old), ["has joined", "have joined"]));
    clauses.extend(clause(&only_in(old, new), ["is no longer a member", "are no longer members"]));
    clauses.extend(clause(&rekeyed, ["votes from another machine", "vote from other machines"]));

    let [before, after] = [old, new].map(Document::terms);
    if (&before.admins, before.threshold) != (&after.admins, after.threshold) {
        clauses.push("the admins have changed".into());
    }
    if !old.has_same_rule(new) && (clauses.is_empty() || own_rule(old) != own_rule(new)) {
        clauses.push("the rule for votes has changed".into());
    }
    if before.name != after.name {
        clauses.push(format!("this is the new name of {}", before.name));
    }
    if old.secret() != new.secret() {
        clauses.push("earlier links no longer work".into());
    }
    if new.withdrawals().len() > old.withdrawals().len() {
        clauses.push("the admins have withdrawn some packages".into());
    }
    clauses
}

/// Returns the policy without its list of members, whose changes are news of their own.
fn own_rule(document: &Document) -> serde_json::Value {
    let mut policy = document.terms().policy.clone();
    let members = Vec::from_iter(document.members().iter().map(|(name, _)| name));
    if let Some(voters) = policy.pointer_mut("/rule/of")
        && *voters == serde_json::json!(members)
    {
        voters.take();
    }
    policy
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_enumeration_is_cut() {
        assert_eq!(enumeration(["a"]), "a");
        assert_eq!(enumeration(1..=6), "1, 2, 3, 4, 5 and 6");
        assert_eq!(enumeration(1..=7), "1, 2, 3, 4, 5 and 2 more");
    }
}
