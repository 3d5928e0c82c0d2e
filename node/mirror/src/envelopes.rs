//! Writes a member's votes a second time, as Sigstore bundles (SPEC §25.1).

use std::collections::BTreeSet;

use attest::envelope::Envelope;
use protocol::{
    evidence::Evidence,
    id::ActionId,
    key::AttesterKey,
    statement::{Body, Signed},
};
use store::Store;
use trust::key_status::KeyStatuses;

use crate::{
    Destination, PushError, envelope_path, feed_file::FeedFile, feed_path, push::parse_copy,
};

/// Returns the valid attestations of `key` about `actions` that have no bundle at the destination.
/// They come from the feed there, because a builder without a disk has no other.
pub fn unwritten(
    to: &Destination,
    store: &Store,
    key: AttesterKey,
    actions: &BTreeSet<ActionId>,
) -> Result<Vec<Signed>, PushError> {
    let Some(file) = to.read(&feed_path(&key))? else { return Ok(Vec::new()) };
    let FeedFile { statements, mut proofs, .. } =
        parse_copy(&FeedFile::from_store(store, key)?, &file)?;
    proofs.extend(statements.iter().cloned().map(Evidence::Statement));
    let statuses = KeyStatuses::from_iter(&proofs);
    let mut votes = Vec::new();
    for signed in statements {
        let statement = signed.statement();
        if matches!(&statement.body, Body::Built(built) if actions.contains(&built.action))
            && statuses.get(&key).is_none_or(|status| status.invalidation(statement.seq).is_none())
            && !to.exists(&envelope_path(&signed))?
        {
            votes.push(signed);
        }
    }
    Ok(votes)
}

pub fn write(to: &Destination, vote: &Signed, envelope: &Envelope) -> Result<(), PushError> {
    to.create(&envelope_path(vote), format!("{}\n", envelope.bundle()).as_bytes())
}
