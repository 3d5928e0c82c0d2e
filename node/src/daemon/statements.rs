//! Signs what a member owes its group, and the heads that keep its votes fresh (SPEC §10.8).

use std::sync::Arc;

use store::Store;
use sync::Depth;
use tracing::debug;

use crate::{
    machine::{Call, Reach, Result},
    member::statements,
};

pub fn sign_due_statements(call: &Call, store: &Arc<Store>) -> Result<()> {
    let machine = &call.machine;
    let Some(own) = machine.keys().attester()? else { return Ok(()) };
    if statements::owed(machine, store)?.is_empty() && !attest::is_head_due(store, &own)? {
        return Ok(());
    }

    // A mirror may know entries of this key that the store has lost. Another task reports the
    // failure to ask.
    if let Err(error) = call.refresh_unless_recent(store, Depth::WholeFeeds) {
        debug!(%error, "cannot refresh the group before signing");
    }

    let attester = call.attester(machine.unlock_silently(machine.key()?)?, Reach::Peers);
    for body in statements::owed(machine, store)? {
        attester.append(store, body)?;
    }
    attester.refresh_head(store)?;
    Ok(())
}
