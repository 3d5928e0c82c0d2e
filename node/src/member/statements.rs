//! Finds the statements that a member owes its group (SPEC §24.3, §24.4, §24.6).

use attest::{agreement::Agreement, summary::Summary};
use protocol::statement::Body;
use store::Store;
use trust::group::{Chain, Document};

use crate::machine::{Machine, Result};

/// Returns the group's version if this machine is a member, and has not acknowledged it yet.
/// Also returns it if the feed was signed while the clock was ahead, because only another
/// acknowledgement makes that feed fresh again.
pub(crate) fn unacknowledged(machine: &Machine, store: &Store) -> Result<Option<Document>> {
    let Some((group, key)) = machine.group()?.zip(machine.keys().attester()?) else {
        return Ok(None);
    };

    let last = Summary::read(store, machine.cache(), &key, Some(&group))?.acknowledged;
    let is_member = group.member(&machine.keys().attesters()?).is_some();
    let is_ahead = attest::news::is_ahead(&attest::key_status(store, &key)?, &store.head(&key)?);

    let is_due = is_ahead || last.is_none_or(|last| last.number < group.terms().number);
    if is_member && is_due { Ok(Some(group)) } else { Ok(None) }
}

/// Returns the acknowledgement, the approval and the name of the node that the feed lacks.
pub(crate) fn owed(machine: &Machine, store: &Store) -> Result<Vec<Body>> {
    let Some((group, key)) = machine.group_file().read()?.zip(machine.keys().attester()?) else {
        return Ok(Vec::new());
    };
    let chain = &group.chain;
    let current = chain.current();
    let own = machine.keys().attesters()?;

    // A member who has just been removed may still approve that.
    if chain.versions().iter().all(|version| version.member(&own).is_none()) {
        return Ok(Vec::new());
    }

    let signed = Summary::read(store, machine.cache(), &key, Some(current))?;
    let mut owed = Vec::from_iter(unacknowledged(machine, store)?.map(|group| group.acknowledge()));
    if let Some(chosen) = Agreement::read(machine.home(), chain)?.chosen(chain)
        && signed.approved.values().all(|version| *version != chosen.acknowledgement())
    {
        owed.push(chosen.approve());
    }

    // A public group may become private, and the node must then be known already.
    if current.member(&own).is_some()
        && machine.keys().has_node()
        && machine.group_files().has_nodes()?
    {
        let node = machine.keys().node()?.verifying_key().to_bytes();
        if signed.node.is_none_or(|named| named.tag != current.node_tag(&node)) {
            owed.push(current.name_node(&node));
        }
    }
    Ok(owed)
}

/// Returns the statements about the group for a member whose key is in a file.
pub(super) fn for_builder(machine: &Machine, chain: &Chain) -> Result<Vec<Body>> {
    let approval = Agreement::read(machine.home(), chain)?.chosen(chain).map(Document::approve);
    Ok([chain.current().acknowledge()].into_iter().chain(approval).collect())
}
