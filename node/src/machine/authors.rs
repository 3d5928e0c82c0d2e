//! Installs a release from its author's mirror. The author's vote counts for that package alone:
//! only the request for it has the key.

use std::{fmt, str::FromStr, sync::Arc};

use attest::judgement::TrustStateError;
use mirror::{Address, LinkError};
use protocol::{id::bare, key::AttesterKey, name::Name};
use serde_json::json;
use trust::roster::{Attester, Roster, SELF};

use super::{Call, CallRequest, Result};
use crate::release::Reference;

/// A mirror, and a release on it: `https://example.org/#key:…/tally`, optionally with `@1.0`.
#[derive(Debug, Clone)]
pub struct AuthorLink {
    pub address: Address,
    pub key: AttesterKey,
    pub name: Name,
    pub version: Option<Name>,
}

impl AuthorLink {
    pub fn reference(&self) -> Reference {
        Reference {
            publisher: self.key.to_string(),
            name: self.name.clone(),
            version: self.version.clone(),
        }
    }

    pub(super) fn add_to(&self, roster: &mut Roster) -> Result<(), TrustStateError> {
        if roster.name_of(&self.key).is_some() {
            return Ok(());
        }
        let name =
            Name::new(format!("author-{:.8}", bare(&self.key))).expect("base32 is valid in a name");
        roster.add(name, Attester::new(self.key)).map_err(TrustStateError::Own)
    }
}

impl FromStr for AuthorLink {
    type Err = LinkError;

    fn from_str(text: &str) -> Result<Self, LinkError> {
        let (address, fragment) = Address::with_fragment(text)?;
        let Reference { publisher, name, version } =
            fragment.parse().map_err(|_| LinkError::Release)?;
        Ok(Self { address, key: publisher.parse().map_err(|_| LinkError::Release)?, name, version })
    }
}

impl fmt::Display for AuthorLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.address, self.reference())
    }
}

impl Call {
    /// Returns a call that asks the author's mirror, and accepts the author's builds unless another
    /// voter disagrees.
    pub fn trusting(&self, author: &AuthorLink) -> Result<Self> {
        let store = self.machine.store()?;
        self.ask_mirrors(&store)?;
        let call = self.machine.call(CallRequest {
            author: Some(author.clone()),
            contact: Arc::default(),
            ..self.request.clone()
        });
        call.ask_mirrors(&store)?;
        let trust = call.judgement(&store, Some("local-only".into()))?;
        let name = trust.voters().name_of(&author.key).map_or(SELF, Name::as_str);
        let policy = Some(json!({ "rule": name, "dissent": "hold" }));
        Ok(self.machine.call(CallRequest { policy, ..call.request }))
    }
}
