//! Decides which statements of a release file count beside the stored feeds (SPEC §12.2).

use protocol::{
    evidence::Evidence,
    id::ActionId,
    key::AttesterKey,
    statement::{Body, Signed, Statement},
};
use store::{LookupError, Store};
use trust::{key_status::KeyStatuses, ledger::ActionClaim};

use super::{Detached, Excerpts, excerpted_claims};

/// Applies the evidence in a release file, and returns its claims. Its statements are not part of
/// any feed here, so they can neither retract nor contradict statements in the store.
pub(super) fn apply_detached(
    store: &Store,
    excerpts: Option<&dyn Excerpts>,
    evidence: &[Evidence],
    statuses: &mut KeyStatuses,
) -> Result<Detached, LookupError> {
    let mut in_file = KeyStatuses::default();
    for item in evidence {
        in_file.apply(item);
    }

    let mut detached = Detached::new();
    for item in evidence {
        let Evidence::Statement(signed) = item else {
            statuses.apply(item);
            continue;
        };
        let Statement { attester, seq, body, .. } = signed.statement();
        if !is_after_feed(store, excerpts, signed)? {
            continue;
        }
        if matches!(body, Body::Succeed { .. }) {
            statuses.apply(item);
        } else if let Some(claim) = ActionClaim::from_statement(signed)
            && in_file.get(attester).is_none_or(|status| status.retraction(*seq).is_none())
            && is_first_claim(store, excerpts, attester, &claim.action)?
        {
            detached.entry(claim.action).or_default().push(claim);
        }
    }

    crate::check_anchors(store, statuses)?;
    Ok(detached)
}

/// Returns `true` if the local copy of a key's feed is known to have no claim about an action.
fn is_first_claim(
    store: &Store,
    excerpts: Option<&dyn Excerpts>,
    key: &AttesterKey,
    action: &ActionId,
) -> Result<bool, LookupError> {
    let Some(light) = excerpted_claims(excerpts, action) else { return Ok(false) };
    let stored = store.claims(action)?;
    Ok(stored.iter().chain(&light).all(|other| other.statement().attester != *key))
}

/// Returns `true` if a statement comes after the local copy of its feed. For all earlier entries,
/// the local copy decides, because a thief could have signed other versions of them.
pub(super) fn is_after_feed(
    store: &Store,
    excerpts: Option<&dyn Excerpts>,
    signed: &Signed,
) -> Result<bool, LookupError> {
    let key = signed.statement().attester;
    let mut light = excerpts.iter().flat_map(|excerpts| excerpts.feeds()).map(|(head, _)| head);
    let head = light.find(|head| head.attester() == key).map_or_else(|| store.head(&key), Ok)?;
    Ok(!head.has_ended() && signed.statement().seq >= head.len())
}
