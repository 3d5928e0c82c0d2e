//! The roster (SPEC §13): the attesters that this machine knows by name. It is stored in
//! `trust.json`.
//!
//! ```text
//! trust.json ── parse ──▶ Roster ──▶ policy.rs (names in rules), ledger.rs (names of voters)
//!                └─────── to_json ◀── add, remove, regroup
//! ```
//!
//! The owner of this machine chooses the names, so external data cannot add or change them.
//! This machine is called `self`, and is not in the file.
//!
//! Two features are deliberately left out: weights and transitive trust. Groups and nested
//! thresholds can replace weights, and are easier to validate.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use protocol::{
    key::{AttesterKey, KeyError},
    limits::LATEST_TIME,
    name::{Name, NameError},
    spelling,
};
use serde::{Deserialize, Deserializer, Serialize, de};

use crate::{limits, preset::Preset};

/// Version of the file format.
const VERSION: u64 = 1;

/// The name of this machine in policies and verdicts.
pub const SELF: &str = "self";

/// The name for all voters, which are the attesters in the roster and `self`. It can be used in
/// rules with a threshold.
pub const EVERYONE: &str = "everyone";

/// Returns `true` if the name is reserved for policies, so that no attester or group can use it.
pub fn is_reserved(name: &str) -> bool {
    name == SELF || name == EVERYONE || Preset::from_name(name).is_some()
}

/// Returns [`SELF`] as a name.
pub(crate) fn self_name() -> Name {
    Name::new(SELF).expect("`self` is a valid name")
}

/// An attester, as described by the owner of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Attester {
    /// The attester's key. This remains the original key even after the attester has replaced it.
    pub key: AttesterKey,
    /// The groups that the attester is in, at most [`limits::GROUPS_MAX`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: BTreeSet<Name>,
    /// The operator that controls the attester, or `None` if the attester is its own operator.
    /// Attesters with the same operator are not independent of each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<Name>,
    /// Time from which the attester can no longer vote, in seconds since the Unix epoch. The
    /// attester is still included when computing thresholds such as a majority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// A human-readable note of at most [`limits::NOTE_BYTES_MAX`] bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

impl Attester {
    /// Creates an attester that has only a key.
    pub fn new(key: AttesterKey) -> Self {
        Self { key, groups: BTreeSet::new(), operator: None, until: None, note: None }
    }

    /// Returns `true` if the attester can no longer vote at `now`, which is given in seconds since
    /// the Unix epoch.
    pub fn expired(&self, now: u64) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
}

/// A roster that meets all requirements of SPEC §13.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Roster {
    attesters: BTreeMap<Name, Attester>,
    /// This machine's entry in the group that it has joined. In a policy, the name means `self`.
    pub(crate) own: Option<(Name, Attester)>,
}

/// The reason why a roster is invalid, or cannot be changed.
#[derive(Debug, thiserror::Error)]
pub enum RosterError {
    /// The file is longer than [`limits::ROSTER_BYTES_MAX`].
    #[error("{found} bytes, but at most {limit} are allowed", limit = limits::ROSTER_BYTES_MAX)]
    TooLong {
        /// Length of the file.
        found: usize,
    },
    /// The file is not valid JSON, or does not have the expected fields.
    #[error("invalid format")]
    Json(#[source] serde_json::Error),
    /// The file version is not supported.
    #[error(
        "unsupported version {found}, expected {VERSION}; a later format {}",
        protocol::format::Newer::WORDS
    )]
    UnsupportedVersion {
        /// Version of the file.
        found: u64,
    },
    /// The roster has too many attesters.
    #[error("{found} builders, but at most {limit} are allowed", limit = limits::ATTESTERS_MAX)]
    TooMany {
        /// Number of attesters.
        found: usize,
    },
    /// The name of an attester, group or operator is invalid.
    #[error("invalid name")]
    InvalidName(#[source] NameError),
    /// The name of an attester or group is reserved for policies.
    #[error("`{name}` is reserved for policies; choose another name")]
    Reserved {
        /// The reserved name.
        name: Name,
    },
    /// A key is malformed or weak.
    #[error("invalid key of `{name}`")]
    InvalidKey {
        /// Name of the attester.
        name: Name,
        /// The reason why the key is invalid.
        #[source]
        source: KeyError,
    },
    /// Anyone can forge signatures for this key.
    #[error("the key of `{name}` is weak: anyone can create signatures for it")]
    WeakKey {
        /// Name of the attester.
        name: Name,
    },
    /// Two names have the same key, which would give one attester two votes.
    #[error("`{first}` and `{second}` have the same key, {key}")]
    KeyTwice {
        /// The key.
        key: AttesterKey,
        /// The first name that has the key.
        first: Name,
        /// The second name that has the same key.
        second: Name,
    },
    /// An attester has this machine's own key, which would give `self` a second vote.
    #[error("`{name}` has this machine's own key, which votes as `self`; remove `{name}`")]
    OwnKey {
        /// Name of the attester.
        name: Name,
    },
    /// The roster already has an attester with this name.
    #[error("`{name}` already exists with the key {first}; the new key is {second}")]
    NameTwice {
        /// The name that the two attesters share.
        name: Name,
        /// Key of the attester in the roster.
        first: AttesterKey,
        /// Key of the new attester.
        second: AttesterKey,
    },
    /// An attester and a group have the same name.
    #[error("`{name}` is a builder and also a group that `{member}` is in; rename one of them")]
    NameIsGroup {
        /// The name.
        name: Name,
        /// A member of the group.
        member: Name,
    },
    /// An attester is in too many groups.
    #[error("`{name}` is in {found} groups; at most {limit} are allowed", limit = limits::GROUPS_MAX)]
    TooManyGroups {
        /// Name of the attester.
        name: Name,
        /// Number of groups.
        found: usize,
    },
    /// An attester's list of groups contains the same group twice.
    #[error("`{name}` is in the group `{group}` twice")]
    GroupTwice {
        /// Name of the attester.
        name: Name,
        /// Name of the group.
        group: Name,
    },
    /// The time is too far in the future to be formatted as a date.
    #[error("`{name}` is trusted until {until}, which is after the year 9999 ({LATEST_TIME})")]
    UntilTooLate {
        /// Name of the attester.
        name: Name,
        /// The time, in seconds since the Unix epoch.
        until: u64,
    },
    /// A note is too long.
    #[error("the note about `{name}` has {found} bytes; at most {limit} are allowed", limit = limits::NOTE_BYTES_MAX)]
    NoteTooLong {
        /// Name of the attester.
        name: Name,
        /// Length of the note in bytes.
        found: usize,
    },
    /// A note contains a character that could control a terminal.
    #[error("the note about `{name}` contains the control character {character:?}")]
    NoteControl {
        /// Name of the attester.
        name: Name,
        /// The first control character in the note.
        character: char,
    },
    /// The roster has no attester with this name.
    #[error("unknown builder `{name}`{}", did_you_mean(.meant))]
    UnknownAttester {
        /// The unknown name.
        name: Name,
        /// The most similar name in the roster, if any.
        meant: Option<String>,
    },
}

/// Formats a suggestion to append to a message about an unknown name.
pub(crate) fn did_you_mean(meant: &Option<String>) -> String {
    meant.as_ref().map_or_else(String::new, |meant| format!("; did you mean `{meant}`?"))
}

/// The parsed file, before validation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    version: u64,
    #[serde(default)]
    attesters: Pairs,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    key: String,
    #[serde(default)]
    groups: Vec<String>,
    operator: Option<String>,
    until: Option<u64>,
    note: Option<String>,
}

/// The fields of an object, in file order. A map would silently drop one of two fields
/// with the same name.
#[derive(Default)]
struct Pairs(Vec<(String, Entry)>);

impl<'de> Deserialize<'de> for Pairs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Pairs;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object that maps names to builders")
            }

            fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<Pairs, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(Pairs(pairs))
            }
        }

        deserializer.deserialize_map(Visitor)
    }
}

impl Roster {
    /// Parses `trust.json`.
    ///
    /// # Errors
    ///
    /// Returns the first violation of SPEC §13, in file order.
    pub fn parse(json: &str) -> Result<Self, RosterError> {
        if json.len() > limits::ROSTER_BYTES_MAX {
            return Err(RosterError::TooLong { found: json.len() });
        }
        let file: File = serde_json::from_str(json).map_err(|error| {
            // A later version may have other fields.
            let value = serde_json::from_str::<serde_json::Value>(json).unwrap_or_default();
            match value["version"].as_u64() {
                Some(found) if found > VERSION => RosterError::UnsupportedVersion { found },
                _ => RosterError::Json(error),
            }
        })?;
        if file.version != VERSION {
            return Err(RosterError::UnsupportedVersion { found: file.version });
        }
        let mut roster = Self::default();
        for (name, entry) in file.attesters.0 {
            let name = Name::new(name).map_err(RosterError::InvalidName)?;
            roster.add(name.clone(), entry.check(&name)?)?;
        }
        Ok(roster)
    }

    /// Formats the roster as the contents of `trust.json`, including a trailing newline. Equal
    /// rosters produce equal text.
    pub fn to_json(&self) -> String {
        #[derive(Serialize)]
        struct File<'a> {
            version: u64,
            attesters: &'a BTreeMap<Name, Attester>,
        }
        let file = File { version: VERSION, attesters: &self.attesters };
        let text = serde_json::to_string_pretty(&file).expect("the keys of all maps are strings");
        text + "\n"
    }

    /// Adds an attester. To replace an attester, remove it first.
    ///
    /// # Errors
    ///
    /// Fails if the new roster would violate SPEC §13. In that case, the roster is unchanged.
    pub fn add(&mut self, name: Name, attester: Attester) -> Result<(), RosterError> {
        if is_reserved(name.as_str()) {
            return Err(RosterError::Reserved { name });
        }
        if let Some(first) = self.attesters.get(&name) {
            return Err(RosterError::NameTwice { name, first: first.key, second: attester.key });
        }
        if let Some(first) = self.name_of(&attester.key) {
            return Err(RosterError::KeyTwice {
                key: attester.key,
                first: first.clone(),
                second: name,
            });
        }
        if protocol::key::Verifier::new(attester.key).is_err() {
            return Err(RosterError::WeakKey { name });
        }
        let member = self.group(&name).next().cloned();
        if let Some(member) = member {
            return Err(RosterError::NameIsGroup { name, member });
        }
        self.check_groups(&name, &attester.groups)?;
        if let Some(until) = attester.until.filter(|until| *until > LATEST_TIME) {
            return Err(RosterError::UntilTooLate { name, until });
        }
        let note = attester.note.as_deref().unwrap_or_default();
        if note.len() > limits::NOTE_BYTES_MAX {
            return Err(RosterError::NoteTooLong { name, found: note.len() });
        }
        if let Some(character) = note.chars().find(|c| c.is_control()) {
            return Err(RosterError::NoteControl { name, character });
        }
        if self.attesters.len() == limits::ATTESTERS_MAX {
            return Err(RosterError::TooMany { found: limits::ATTESTERS_MAX + 1 });
        }
        self.attesters.insert(name, attester);
        Ok(())
    }

    /// Removes an attester and returns it.
    pub fn remove(&mut self, name: &Name) -> Result<Attester, RosterError> {
        self.attesters.remove(name).ok_or_else(|| self.unknown(name))
    }

    /// Replaces all of an attester's groups.
    ///
    /// # Errors
    ///
    /// Fails if the attester is unknown, or if the groups are invalid. In that case, the roster is
    /// unchanged.
    pub fn regroup(&mut self, name: &Name, groups: BTreeSet<Name>) -> Result<(), RosterError> {
        self.check_groups(name, &groups)?;
        match self.attesters.get_mut(name) {
            Some(attester) => {
                attester.groups = groups;
                Ok(())
            }
            None => Err(self.unknown(name)),
        }
    }

    fn check_groups(&self, name: &Name, groups: &BTreeSet<Name>) -> Result<(), RosterError> {
        if groups.len() > limits::GROUPS_MAX {
            return Err(RosterError::TooManyGroups { name: name.clone(), found: groups.len() });
        }
        for group in groups {
            if is_reserved(group.as_str()) {
                return Err(RosterError::Reserved { name: group.clone() });
            }
            if group == name || self.attesters.contains_key(group) {
                return Err(RosterError::NameIsGroup { name: group.clone(), member: name.clone() });
            }
        }
        Ok(())
    }

    fn unknown(&self, name: &Name) -> RosterError {
        let meant = spelling::nearest(name.as_str(), self.attesters.keys().map(Name::as_str));
        RosterError::UnknownAttester { name: name.clone(), meant }
    }

    /// Checks that no attester has this node's own key.
    pub fn check_own(&self, key: &AttesterKey) -> Result<(), RosterError> {
        match self.name_of(key) {
            Some(name) => Err(RosterError::OwnKey { name: name.clone() }),
            None => Ok(()),
        }
    }

    /// Returns the attester with this name.
    pub fn get(&self, name: &Name) -> Option<&Attester> {
        self.attesters.get(name)
    }

    /// Returns the name of the attester with this key.
    pub fn name_of(&self, key: &AttesterKey) -> Option<&Name> {
        self.attesters.iter().find_map(|(name, attester)| (attester.key == *key).then_some(name))
    }

    /// Returns all attesters, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Name, &Attester)> {
        self.attesters.iter()
    }

    /// Returns the members of a group, sorted by name. An unknown group has no members.
    pub fn group(&self, group: &Name) -> impl Iterator<Item = &Name> {
        let members =
            self.attesters.iter().filter(move |(_, attester)| attester.groups.contains(group));
        members.map(|(name, _)| name)
    }

    /// Returns the names of all groups.
    pub fn groups(&self) -> BTreeSet<&Name> {
        self.attesters.values().flat_map(|attester| &attester.groups).collect()
    }

    /// Returns the number of attesters.
    pub fn len(&self) -> usize {
        self.attesters.len()
    }

    /// Returns `true` if there are no attesters.
    pub fn is_empty(&self) -> bool {
        self.attesters.is_empty()
    }
}

impl Entry {
    /// Validates this entry in isolation, without comparing it with other entries. `name` is the
    /// entry's name.
    fn check(self, name: &Name) -> Result<Attester, RosterError> {
        let key = self
            .key
            .parse()
            .map_err(|source| RosterError::InvalidKey { name: name.clone(), source })?;
        let mut groups = BTreeSet::new();
        for group in self.groups {
            let group = Name::new(group).map_err(RosterError::InvalidName)?;
            if !groups.insert(group.clone()) {
                return Err(RosterError::GroupTwice { name: name.clone(), group });
            }
        }
        let operator =
            self.operator.map(Name::new).transpose().map_err(RosterError::InvalidName)?;
        Ok(Attester { key, groups, operator, until: self.until, note: self.note })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use protocol::key::SigningKey;

    use super::*;

    fn key(n: u8) -> AttesterKey {
        AttesterKey::from_signing_key(&SigningKey::from_bytes(&[n; 32]))
    }

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    fn groups(text: &str) -> BTreeSet<Name> {
        text.split_whitespace().map(name).collect()
    }

    /// Returns a roster in which `a` has key 1 and is in the group `g`, and `b` has key 2.
    fn roster() -> Roster {
        let mut roster = Roster::default();
        roster.add(name("a"), Attester { groups: groups("g"), ..Attester::new(key(1)) }).unwrap();
        roster.add(name("b"), Attester::new(key(2))).unwrap();
        roster
    }

    #[test]
    fn formatted_roster_is_parsed_again() {
        let mut all = Attester { groups: groups("h g"), ..Attester::new(key(3)) };
        (all.operator, all.until, all.note) =
            (Some(name("op")), Some(LATEST_TIME), Some("é".into()));
        let mut roster = roster();
        roster.add(name("c"), all).unwrap();
        let text = roster.to_json();
        assert_eq!(Roster::parse(&text).unwrap(), roster);
        assert_eq!(Roster::parse(&text).unwrap().to_json(), text);
        assert!(text.ends_with("}\n") && text.starts_with("{\n  \"version\": 1,\n"));
        assert_eq!(Roster::parse("{\"version\":1}").unwrap(), Roster::default());
        assert_eq!(
            (roster.len(), roster.is_empty(), Roster::default().is_empty()),
            (3, false, true)
        );
        assert_eq!(roster.groups(), BTreeSet::from([&name("g"), &name("h")]));
        assert_eq!(roster.group(&name("g")).map(Name::as_str).collect::<Vec<_>>(), ["a", "c"]);
    }

    /// SPEC §13: the key bound to a name cannot be replaced, and a key has only one name.
    #[test]
    fn existing_name_or_key_is_refused() {
        let mut roster = roster();
        let before = roster.clone();
        let error = roster.add(name("a"), Attester::new(key(9))).unwrap_err();
        assert_matches!(error, RosterError::NameTwice { first, second, .. } if (first, second) == (key(1), key(9)));
        let error = roster.add(name("z"), Attester::new(key(1))).unwrap_err();
        assert!(error.to_string().starts_with("`a` and `z` have the same key, key:"), "{error}");
        assert_eq!(roster, before);
    }

    #[test]
    fn names_of_attesters_groups_and_policies_differ() {
        let mut roster = roster();
        let error = roster.add(name("g"), Attester::new(key(9))).unwrap_err();
        assert_matches!(&error, RosterError::NameIsGroup { name, member } if name.as_str() == "g" && member.as_str() == "a");
        let with = |text| Attester { groups: groups(text), ..Attester::new(key(9)) };
        for bad in ["z", "b"] {
            let error = roster.add(name("z"), with(bad)).unwrap_err();
            assert_matches!(error, RosterError::NameIsGroup { .. }, "{bad}");
        }
        for reserved in ["self", "everyone", "majority", "local-only"] {
            assert_matches!(
                roster.add(name("z"), with(reserved)),
                Err(RosterError::Reserved { .. })
            );
            assert_matches!(
                roster.add(name(reserved), with("g")),
                Err(RosterError::Reserved { .. })
            );
            assert_matches!(
                roster.regroup(&name("a"), groups(reserved)),
                Err(RosterError::Reserved { .. })
            );
        }
    }

    #[test]
    fn attester_is_regrouped_and_removed() {
        let mut roster = roster();
        roster.regroup(&name("a"), groups("h")).unwrap();
        assert_eq!(roster.get(&name("a")).unwrap().groups, groups("h"));
        let error = roster.regroup(&name("aa"), groups("h")).unwrap_err();
        assert_eq!(error.to_string(), "unknown builder `aa`; did you mean `a`?");
        assert_eq!(roster.remove(&name("a")).unwrap().key, key(1));
        assert_matches!(roster.remove(&name("a")), Err(RosterError::UnknownAttester { .. }));
        assert_eq!(roster.name_of(&key(1)), None);
        roster.check_own(&key(1)).unwrap();
        assert_matches!(roster.check_own(&key(2)), Err(RosterError::OwnKey { name }) if name.as_str() == "b");
    }

    #[test]
    fn values_beyond_limits_are_refused() {
        let mut roster = Roster::default();
        let mut with = Attester::new(key(1));
        with.groups = (0..=limits::GROUPS_MAX).map(|n| name(&format!("g{n}"))).collect();
        let error = roster.add(name("a"), with.clone()).unwrap_err();
        assert_matches!(error, RosterError::TooManyGroups { found, .. } if found == limits::GROUPS_MAX + 1);
        with.groups.pop_first();
        with.until = Some(LATEST_TIME + 1);
        assert_matches!(roster.add(name("a"), with.clone()), Err(RosterError::UntilTooLate { .. }));
        with.until = Some(LATEST_TIME);
        with.note = Some("x".repeat(limits::NOTE_BYTES_MAX + 1));
        assert_matches!(roster.add(name("a"), with.clone()), Err(RosterError::NoteTooLong { .. }));
        with.note = Some("\u{1b}[2J".into());
        assert_matches!(roster.add(name("a"), with.clone()), Err(RosterError::NoteControl { .. }));
        with.note = Some("x".repeat(limits::NOTE_BYTES_MAX));
        roster.add(name("a"), with).unwrap();
        assert_matches!(
            roster.add(name("w"), Attester::new(AttesterKey::from_bytes([0; 32]))),
            Err(RosterError::WeakKey { .. })
        );
        for n in 1..limits::ATTESTERS_MAX {
            let mut seed = [7; 32];
            seed[..8].copy_from_slice(&n.to_le_bytes());
            let key = AttesterKey::from_signing_key(&SigningKey::from_bytes(&seed));
            roster.add(name(&format!("m{n}")), Attester::new(key)).unwrap();
        }
        assert_matches!(
            roster.add(name("z"), Attester::new(key(9))),
            Err(RosterError::TooMany { .. })
        );
        let parsed = Roster::parse(&roster.to_json()).unwrap();
        assert_eq!(parsed.len(), limits::ATTESTERS_MAX);
        let long = " ".repeat(limits::ROSTER_BYTES_MAX + 1);
        assert_matches!(Roster::parse(&long), Err(RosterError::TooLong { .. }));
        assert_matches!(Roster::parse(&long[1..]), Err(RosterError::Json(_)));
    }

    #[test]
    fn attester_expires_at_exact_second() {
        let mut attester = Attester::new(key(1));
        assert!(!attester.expired(u64::MAX));
        attester.until = Some(10);
        assert!(!attester.expired(9) && attester.expired(10) && attester.expired(11));
    }
}
