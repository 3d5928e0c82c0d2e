//! The keys and the signed versions of the modelled group.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock, Mutex},
};

use protocol::{
    id::NarHash,
    key::{AttesterKey, Signature, Signer as _, SigningKey},
    name::Name,
    secret::Secret,
    ticket::Ticket,
};
use serde_json::{Value, json};
use trust::group::{Chain, Document, PackageSet, Terms};

/// Each has a key and a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Party {
    /// A member with the listed server and the only admin's key.
    Alice,
    Bob,
    Carol,
    /// A further key of the attacker.
    Puppet,
    User,
    /// The key with which Bob continues after a rotation.
    Successor,
}

impl Party {
    const ALL: [Self; 6] =
        [Self::Alice, Self::Bob, Self::Carol, Self::Puppet, Self::User, Self::Successor];

    pub(crate) fn name(self) -> Name {
        Name::new(format!("{self:?}").to_lowercase()).unwrap()
    }

    pub(crate) fn signing_key(self) -> SigningKey {
        SigningKey::from_bytes(&[self as u8 + 1; 32])
    }

    pub(crate) fn key(self) -> AttesterKey {
        static KEYS: LazyLock<[AttesterKey; 6]> =
            LazyLock::new(|| Party::ALL.map(|party| party.signing_key().attester()));
        KEYS[self as usize]
    }

    pub(crate) fn node(self) -> [u8; 32] {
        *self.key().as_bytes()
    }
}

/// The difference between a version and the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    /// Adds the puppet as a member.
    Add,
    /// Removes a member, and replaces the secret.
    Remove(Party),
    /// Lets the vote of any one member suffice.
    OneVote,
    /// Lets a dissent stop nothing.
    IgnoreDissent,
    /// Gives the puppet the name of another member.
    Impersonate,
    /// Makes Alice the only member.
    TakeOver,
}

/// Returns the versions that result from some changes. Signing is slow, so each chain is made once.
pub(crate) fn chain(changes: &[Change]) -> Arc<Chain> {
    static CHAINS: LazyLock<Mutex<HashMap<Vec<Change>, Arc<Chain>>>> =
        LazyLock::new(Mutex::default);
    if let Some(known) = CHAINS.lock().unwrap().get(changes) {
        return known.clone();
    }

    let new = match changes.split_last() {
        None => Chain::new(sign(&first_terms(), Secret([0; 32])), 0).unwrap(),
        Some((last, earlier)) => {
            let mut longer = Chain::clone(&chain(earlier));
            longer.adopt(apply(longer.current(), *last), 0).unwrap();
            longer
        }
    };
    CHAINS.lock().unwrap().entry(changes.into()).or_insert(Arc::new(new)).clone()
}

fn apply(last: &Document, change: Change) -> Document {
    let mut terms = last.next_terms();
    let mut secret = last.secret().unwrap();
    let members = terms.roster["attesters"].as_object_mut().unwrap();
    let puppet = json!({ "key": Party::Puppet.key() });

    match change {
        Change::Add => _ = members.insert("puppet".into(), puppet),
        Change::Impersonate => _ = members.insert("bob".into(), puppet),
        Change::Remove(party) => {
            members.retain(|_, member| member["key"] != json!(party.key()));
            secret = Secret([terms.number as u8; 32]);
        }
        Change::OneVote => terms.policy["rule"]["atLeast"] = json!(1),
        Change::IgnoreDissent => terms.policy["dissent"] = json!("ignore"),
        Change::TakeOver => members.retain(|name, _| name == "alice"),
    }

    let names = terms.roster["attesters"].as_object().unwrap().keys().cloned();
    terms.policy["rule"]["of"] = Value::from_iter(names);
    sign(&terms, secret)
}

pub(crate) fn sign(terms: &Terms, secret: Secret) -> Document {
    let mut document = Document::draft(terms, Some(secret)).unwrap();
    let signature = Signature::sign_message(&Party::Alice.signing_key(), &document.message());
    document.add_signature(Party::Alice.key(), signature).unwrap();
    document
}

pub(crate) fn first_terms() -> Terms {
    let members = [Party::Alice, Party::Bob, Party::Carol];
    let attesters = members.map(|party| (party.name().to_string(), json!({ "key": party.key() })));
    let addresses = vec!["/ip4/192.0.2.1/tcp/4720".into()];
    let rule = json!({ "atLeast": "majority", "of": members.map(Party::name) });

    Terms {
        format: 2,
        name: Name::new("club").unwrap(),
        number: 1,
        previous: None,
        first: None,
        expires: 86_400,
        admins: vec![Party::Alice.key()],
        threshold: 1,
        roster: json!({ "version": 1, "attesters": serde_json::Map::from_iter(attesters) }),
        policy: json!({ "rule": rule, "dissent": "hold", "fresh": "30 days" }),
        mirrors: Vec::new(),
        peers: vec![Ticket { node: Party::Alice.node(), attester: None, addresses }.to_string()],
        packages: vec![PackageSet {
            nar: NarHash::from_bytes([0; 32]),
            size: 1,
            from: 0,
            attributes: Vec::new(),
        }],
        assize: Name::new("1").unwrap(),
    }
}
