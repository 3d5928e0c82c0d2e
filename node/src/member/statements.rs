//! Finds the statements that a member owes its group (SPEC §24.3, §24.4, §24.6).

use attest::{agreement::Agreement, summary::Summary};
use protocol::statement::Body;
use store::Store;
use trust::group::{Chain, Document};

use crate::machine::{Machine, Result};

impl Machine {
    /// Returns the group's version if this machine is a member, and has not acknowledged it yet.
    /// Also returns it if the feed was signed while the clock was ahead, because only another
    /// acknowledgement makes that feed fresh again.
    pub fn unacknowledged(&self, store: &Store) -> Result<Option<Document>> {
        let Some((group, key)) = self.group()?.zip(self.keys().attester()?) else {
            return Ok(None);
        };

        let last = Summary::read(store, self.cache(), &key, Some(&group))?.acknowledged;
        let is_member = group.member(&self.keys().attesters()?).is_some();
        let is_ahead =
            attest::news::is_ahead(&attest::key_status(store, &key)?, &store.head(&key)?);

        let is_due = is_ahead || last.is_none_or(|last| last.number < group.terms().number);
        if is_member && is_due { Ok(Some(group)) } else { Ok(None) }
    }

    /// Returns the acknowledgement, the approval and the name of the node that the feed lacks.
    #[doc(hidden)]
    pub fn owed_statements(&self, store: &Store) -> Result<Vec<Body>> {
        let Some((group, key)) = self.group_file().read()?.zip(self.keys().attester()?) else {
            return Ok(Vec::new());
        };
        let chain = &group.chain;
        let current = chain.current();
        let own = self.keys().attesters()?;

        // A member who has just been removed may still approve that.
        if chain.versions().iter().all(|version| version.member(&own).is_none()) {
            return Ok(Vec::new());
        }

        let signed = Summary::read(store, self.cache(), &key, Some(current))?;
        let mut owed = Vec::from_iter(self.unacknowledged(store)?.map(|group| group.acknowledge()));
        if let Some(chosen) = Agreement::read(self.home(), chain)?.chosen(chain)
            && signed.approved.values().all(|version| *version != chosen.acknowledgement())
        {
            owed.push(chosen.approve());
        }

        // A public group may become private, and the node must then be known already.
        if current.member(&own).is_some()
            && self.keys().has_node()
            && self.group_files().has_nodes()?
        {
            let node = self.keys().node()?.verifying_key().to_bytes();
            if signed.node.is_none_or(|named| named.tag != current.node_tag(&node)) {
                owed.push(current.name_node(&node));
            }
        }
        Ok(owed)
    }

    /// Returns the statements about the group for a member whose key is in a file.
    pub(super) fn builder_statements(&self, chain: &Chain) -> Result<Vec<Body>> {
        let approval = Agreement::read(self.home(), chain)?.chosen(chain).map(Document::approve);
        Ok([chain.current().acknowledge()].into_iter().chain(approval).collect())
    }
}
