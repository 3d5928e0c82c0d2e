//! Prepares facts for the journal: signs statements, checks facts, and divides them into chunks.

use std::collections::BTreeSet;

use protocol::{
    feed::Head,
    id::ActionId,
    key::Signer,
    statement::{Body, Signed, Statement},
};

use crate::{
    error::{AppendSignedError, RecordError},
    fact::{FACT_BYTES_MAX, Fact, check_pin},
    index_update::IndexUpdate,
    journal::Entry,
};

/// Checks facts that are about to be recorded, and encodes those that are new. A realisation must
/// come after its action.
pub(crate) fn new_entries(
    facts: &[Fact],
    mut knows: impl FnMut(&ActionId) -> Result<bool, RecordError>,
) -> Result<Vec<Entry>, RecordError> {
    let mut entries = Vec::new();
    let mut actions = BTreeSet::new();
    for fact in facts {
        let update = IndexUpdate::from_fact(fact);
        match (&update, fact) {
            // Each action is recorded only once.
            (IndexUpdate::Action(id), _) if !actions.insert(*id) || knows(id)? => continue,
            (IndexUpdate::Built { action, .. }, _)
                if !actions.contains(action) && !knows(action)? =>
            {
                return Err(RecordError::ActionMissing { action: *action });
            }
            (_, Fact::Pinned { name, nars }) => check_pin(name, nars.len())?,
            (_, Fact::Unpinned { name }) => check_pin(name, 0)?,
            _ => {}
        }
        let payload = fact.to_bytes();
        // Evidence needs no check, because it was either decoded from its canonical encoding or
        // checked before it was signed.
        if !matches!(fact, Fact::Evidence(_)) {
            Fact::from_bytes(&payload).map_err(RecordError::Refused)?;
        }
        entries.push(Entry { payload, update });
    }
    Ok(entries)
}

/// Passes the entries to `give` in order, in chunks of at most `bytes` bytes and `count` entries.
/// The byte limit is raised to [`FACT_BYTES_MAX`] if necessary, so that every fact fits into a
/// chunk.
pub(crate) fn in_chunks(
    entries: Vec<Entry>,
    bytes: usize,
    count: usize,
    mut give: impl FnMut(Vec<Entry>) -> Result<(), RecordError>,
) -> Result<(), RecordError> {
    let mut entries = entries.into_iter().peekable();
    while entries.peek().is_some() {
        let mut size = 0;
        let mut taken = 0;
        let chunk = std::iter::from_fn(|| {
            size += entries.peek()?.payload.len();
            taken += 1;
            let full = size > bytes.max(FACT_BYTES_MAX) || taken > count;
            if full { None } else { entries.next() }
        });
        give(chunk.collect())?;
    }
    Ok(())
}

/// Signs the statements that follow `head`.
pub(crate) fn sign_next(
    key: &dyn Signer,
    mut head: Head,
    time: u64,
    bodies: &[Body],
) -> Result<Vec<Signed>, AppendSignedError> {
    let sign = |body| {
        let attester = head.attester();
        let signed =
            Statement { attester, seq: head.len(), prev: head.last(), time, body }.sign(key)?;
        head = head.follow(&signed)?;
        Ok(signed)
    };
    bodies.iter().cloned().map(sign).collect()
}
