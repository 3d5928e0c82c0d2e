//! One version of a group as a file: JSON, followed by signatures (SPEC §24.1).

use std::{collections::BTreeMap, fmt};

use protocol::{
    format::Format,
    id::GroupId,
    key::{AttesterKey, Signature, Verifier},
    name::Name,
    secret::Secret,
};
use serde_json::Value;

use super::{GroupError, PackageSet, Terms, catalogue};
use crate::{
    limits::{GROUP_BYTES_MAX, GROUP_LIFE_MAX},
    roster::Roster,
};

const FORMAT: Format = Format { name: "group", version: 3 };

/// The field that format 2 adds. It is no part of [`Terms`], because programs construct that type.
const SECRET: &str = "secret";

/// A well-formed version with valid signatures, which may be too few.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    body: String,
    id: GroupId,
    terms: Terms,
    members: Roster,
    pub(crate) secret: Option<Secret>,
    pub(crate) signatures: BTreeMap<AttesterKey, Signature>,
}

impl Document {
    /// Creates a version of format 1, without signatures.
    pub fn new(terms: &Terms) -> Result<Self, GroupError> {
        Self::parse(&serde_json::to_vec_pretty(terms)?)
    }

    /// Returns the secret of a group that its admins have made private.
    #[doc(hidden)]
    pub fn secret(&self) -> Option<Secret> {
        self.secret
    }

    /// Returns a secret that only the readers of this version's file know. The body would not do,
    /// because its hash is public and its fields can be guessed.
    #[doc(hidden)]
    pub fn secret_from_signature(&self) -> Option<Secret> {
        let signature = self.terms().admins.iter().find_map(|admin| self.signatures.get(admin))?;
        Some(Secret::derive(signature.to_text().as_bytes()))
    }

    /// Creates a version without signatures, in the oldest format that can express it.
    #[doc(hidden)]
    pub fn draft(terms: &Terms, secret: Option<Secret>) -> Result<Self, GroupError> {
        #[derive(serde::Serialize)]
        struct Body {
            #[serde(flatten)]
            terms: Terms,
            secret: Option<String>,
        }
        let secret = secret.as_ref().map(Secret::to_text);
        if terms.packages.iter().any(|set| set.catalogue().is_some()) {
            return Self::parse(&catalogue::encode(terms, secret)?);
        }
        if secret.is_none() && !terms.mirrors.is_empty() {
            return Self::new(&Terms { format: 1, ..terms.clone() });
        }
        let terms = Terms { format: 2, ..terms.clone() };
        Self::parse(&serde_json::to_vec_pretty(&Body { terms, secret })?)
    }

    /// Returns `true` if the members sign their results (SPEC §26).
    #[doc(hidden)]
    pub fn has_results(&self) -> bool {
        self.terms.format >= 3
    }

    /// Returns a copy for display, whose sets have the lists from their catalogues.
    #[doc(hidden)]
    #[must_use]
    pub fn with_lists(mut self, sets: Vec<PackageSet>) -> Self {
        self.terms.packages = sets;
        self
    }

    /// Parses a file. Editors and mail programs may have changed its line ends.
    pub fn parse(file: &[u8]) -> Result<Self, GroupError> {
        if file.len() > GROUP_BYTES_MAX {
            return Err(GroupError::TooLong);
        }
        let text = str::from_utf8(file).map_err(|_| GroupError::Encoding)?;
        let lines =
            text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim_ascii_end);
        let lines = Vec::from_iter(lines.filter(|line| !line.is_empty()));
        let end = lines.iter().position(|line| line.starts_with("key:")).unwrap_or(lines.len());
        let body = lines[..end].join("\n");
        let mut value: Value = protocol::json::from_str(&body)?;
        FORMAT.check(value["format"].as_u64().unwrap_or(0))?;
        if value["format"] == 3 {
            catalogue::decode(&mut value)?;
        }
        let (secret, terms): (_, Terms) = match value["format"].as_u64() {
            Some(2 | 3) => (take_secret(&mut value)?, serde_json::from_value(value.clone())?),
            _ => (None, serde_json::from_str(&body)?),
        };
        if !has_only_objects(&value) {
            return Err(GroupError::Json(serde::de::Error::custom("expected an object")));
        }
        let id = GroupId::from_body(&body);
        let mut document =
            Self { body, id, members: terms.check()?, terms, secret, signatures: [].into() };
        for line in &lines[end..] {
            let (key, signature) = line.split_once(' ').ok_or(GroupError::Line)?;
            let key = key.parse().ok().filter(|key| !document.signatures.contains_key(key));
            let (key, signature) =
                key.zip(Signature::from_text(signature)).ok_or(GroupError::Line)?;
            document.add_signature(key, signature)?;
        }
        // The empty line could take a stored copy beyond the limit.
        match document.to_string().len() {
            ..=GROUP_BYTES_MAX => Ok(document),
            _ => Err(GroupError::TooLong),
        }
    }

    /// Returns the bytes that an admin signs.
    pub fn message(&self) -> Vec<u8> {
        [b"assize 2026-12 group\n", &self.id.as_bytes()[..]].concat()
    }

    /// Verifies a signature over [`Document::message`], and adds it.
    pub fn add_signature(
        &mut self,
        key: AttesterKey,
        signature: Signature,
    ) -> Result<(), GroupError> {
        let verified = Verifier::new(key)
            .and_then(|verifier| verifier.verify_message(&self.message(), &signature));
        verified.map_err(|_| GroupError::Signature(key))?;
        self.signatures.insert(key, signature);
        Ok(())
    }

    /// Returns `true` if this copy has the signature of a key.
    #[doc(hidden)]
    pub fn is_signed_by(&self, key: &AttesterKey) -> bool {
        self.signatures.contains_key(key)
    }

    /// Adds the signatures of another copy of this version.
    #[must_use]
    pub fn with_signatures_of(mut self, copy: &Self) -> Self {
        if copy.id == self.id {
            self.signatures.extend(&copy.signatures);
        }
        self
    }

    /// Drops the signatures that count for nothing, because anyone can add those.
    pub(super) fn without_strangers(mut self, previous: &Self) -> Self {
        self.signatures.retain(|key, _| {
            [&self.terms, &previous.terms].iter().any(|terms| terms.admins.contains(key))
        });
        self
    }

    /// Returns the hash of this version.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Returns the hash of version 1.
    pub fn first(&self) -> GroupId {
        self.terms.first.unwrap_or(self.id)
    }

    /// Returns the fields.
    pub fn terms(&self) -> &Terms {
        &self.terms
    }

    /// Returns the members.
    pub fn members(&self) -> &Roster {
        &self.members
    }

    /// Returns the name of the member that has one of these keys.
    pub fn member(&self, keys: &[AttesterKey]) -> Option<&Name> {
        keys.iter().find_map(|key| self.members.name_of(key))
    }

    /// Returns the set that is due at `now`.
    pub fn packages(&self, now: u64) -> &PackageSet {
        let sets = &self.terms.packages;
        sets.iter().rfind(|set| set.from <= now).unwrap_or(&sets[0])
    }

    /// Returns the terms of a next version that changes nothing else.
    pub fn next_terms(&self) -> Terms {
        let number = self.terms.number + 1;
        Terms { number, previous: Some(self.id), first: Some(self.first()), ..self.terms.clone() }
    }

    /// Returns `true` if this version claims to come directly after `previous`.
    pub fn follows(&self, previous: &Self) -> bool {
        let expected = previous.next_terms();
        self.terms.number == expected.number
            && self.terms.previous == expected.previous
            && self.terms.first == expected.first
    }

    /// Fails unless a machine that has `previous`, or else a link to this version, may adopt it.
    pub fn check_adoption(&self, previous: Option<&Self>, now: u64) -> Result<(), GroupError> {
        if let Some(previous) = previous.filter(|previous| !self.follows(previous)) {
            return Err(GroupError::NotNext(previous.terms.number));
        }
        if self.terms.expires.saturating_sub(now) > GROUP_LIFE_MAX.as_secs() {
            return Err(GroupError::Field { field: "expires", rule: "be at most a year ahead" });
        }
        for Self { terms, .. } in previous.into_iter().chain([self]) {
            let have = terms.admins.iter().filter(|key| self.signatures.contains_key(key)).count();
            if have < terms.threshold {
                return Err(GroupError::Threshold {
                    number: terms.number,
                    have,
                    need: terms.threshold,
                });
            }
        }
        Ok(())
    }

    /// Fails if the version has expired at `now`.
    pub fn check_expiry(&self, now: u64) -> Result<(), GroupError> {
        (now < self.terms.expires).ok_or(GroupError::Expired(self.terms.expires))
    }
}

/// Returns `true` if the roster, its members and the package sets are JSON objects. serde would
/// also take a list for a struct.
fn has_only_objects(body: &Value) -> bool {
    let roster = &body["roster"];
    let members = roster["attesters"].as_object().into_iter().flat_map(|members| members.values());
    let sets = body["packages"].as_array().into_iter().flatten();
    sets.chain(members).chain([roster]).all(Value::is_object)
}

/// The field is required, so that a program which does not know it cannot make a group public.
fn take_secret(body: &mut Value) -> Result<Option<Secret>, GroupError> {
    let invalid = GroupError::Field { field: SECRET, rule: "be null, or 32 bytes in base32" };
    match body.as_object_mut().and_then(|fields| fields.remove(SECRET)) {
        Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Secret::from_text(&text).map(Some).ok_or(invalid),
        _ => Err(invalid),
    }
}

impl fmt::Display for Document {
    /// Formats the file.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\n", self.body)?;
        self.signatures
            .iter()
            .try_for_each(|(key, signature)| writeln!(f, "{key} {}", signature.to_text()))
    }
}
