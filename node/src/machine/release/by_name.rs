//! Finds the release that a name stands for. With a link, the author's vote counts for that package
//! alone: only the call for it has the key.

use protocol::name::Name;
use serde_json::json;
use sync::SyncState;
use trust::roster::SELF;

use crate::machine::{AuthorLink, Call, Found, Result, package_name::PackageName};

/// A release, with the call that judges it.
pub struct OpenedRelease {
    pub call: Call,
    pub found: Found,
}

#[doc(hidden)]
impl Call {
    /// Returns the release that a name stands for, or `None` for an attribute.
    pub fn open_release(&self, name: &PackageName) -> Result<Option<OpenedRelease>> {
        let call = match name {
            PackageName::Link(author) => self.trusting(author)?,
            _ => self.clone(),
        };
        let found = match name {
            PackageName::Attribute(_) => return Ok(None),
            PackageName::Release(reference) => call.find_release(reference)?,
            PackageName::ReleaseFile(path) => call.open_release_file(path)?,
            PackageName::Link(author) => call.find_release(&author.reference())?,
        };
        Ok(Some(OpenedRelease { call, found }))
    }
}

impl Call {
    /// Returns a call that asks the author's mirror, and accepts the author's builds unless another
    /// voter disagrees.
    pub fn trusting(&self, author: &AuthorLink) -> Result<Self> {
        let store = self.machine.store()?;
        self.load_votes(&store)?;
        let call = self.beyond_group().with(|request| {
            request.author = Some(author.clone());
            request.sync_state = SyncState::default();
        });
        call.client()?.load_author(&store, self.request.depth)?;
        let trust = call.judgement(&store, Some("local-only".into()))?;
        let name = trust.voters().name_of(&author.key).map_or(SELF, Name::as_str);
        Ok(call.with_policy(Some(json!({ "rule": name, "dissent": "hold" }))))
    }
}
