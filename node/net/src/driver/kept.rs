//! Gives the replicator access to the store. These functions block, so they run on the blocking
//! thread pool.

use std::{
    collections::BTreeSet,
    error::Error,
    fs,
    io::{self, Read as _, Seek as _, SeekFrom},
    panic::resume_unwind,
    sync::Arc,
    thread,
};

use attest::judgement::{TrustState, TrustStateError};
use protocol::{
    evidence::{Evidence, UnverifiedEvidence},
    feed::FeedError,
    id::{ActionId, NarHash},
    key::AttesterKey,
    limits,
    message::{FeedHead, ProofsDigest, Response, count_fitting},
};
use replication::{IngestResult, LookupKey, Replicator, Serve};
use store::{Kept, LookupError, Store};

use super::unknown::{FeedState, UnknownFeeds};

/// Maximum number of statements that are published when a feed in the store has grown. Of a longer
/// burst, only the last is published, and peers request the others.
const PUBLISHED_STATEMENTS_MAX: usize = 256;

/// Returns the attesters whose feeds are replicated in full: those in the roster, the group's former
/// members whose approvals may be needed, their successors, and `own`.
pub(super) fn followed_attesters(
    store: &Arc<Store>,
    own: Option<AttesterKey>,
) -> Result<BTreeSet<AttesterKey>, TrustStateError> {
    let roster = attest::agreement::with_former_members(store.home(), own)?;
    let trust = TrustState::new(store.clone(), roster, None, own)?;
    let roster = trust.roster().iter().map(|(_, attester)| attester.key);
    let mut keys =
        BTreeSet::from_iter(roster.chain(trust.voters().keys().map(|(key, _)| *key)).chain(own));

    keys.extend(attest::skipped_feed::load_all(store, keys.clone())?.into_keys());
    Ok(keys)
}

/// Creates the replicator for the feeds in a store.
pub(super) fn replicator(
    store: &Arc<Store>,
    unknown: &UnknownFeeds,
    own: Option<AttesterKey>,
) -> Result<Replicator, TrustStateError> {
    let mut followed = followed_attesters(store, own)?;
    for attester in unknown.among(&followed) {
        // If this fails, peers will resend the feed.
        let _ = unknown.move_to_store(store, &attester);
        followed = followed_attesters(store, own)?;
    }
    let mut heads = Vec::new();
    let mut equivocators = BTreeSet::new();
    store.take_changed_feeds();
    let sizes = unknown.sizes();
    for attester in BTreeSet::from_iter(store.attesters()?.into_iter().chain(sizes.keys().copied()))
    {
        let FeedState { head, has_equivocated } = feed_state(store, unknown, &attester)?;
        heads.push(head);
        equivocators.extend(has_equivocated.then_some(attester));
    }
    Ok(Replicator::new(followed, heads, equivocators).with_unknown(sizes))
}

/// Returns the state of a feed, whether its key is unknown or not.
pub(super) fn feed_state(
    store: &Store,
    unknown: &UnknownFeeds,
    attester: &AttesterKey,
) -> Result<FeedState, LookupError> {
    if let Some(found) = unknown.feed_state(attester) {
        return Ok(found);
    }
    let head = store.head(attester)?;
    let evidence = store.key_evidence(attester)?;
    let has_equivocated = evidence.iter().any(|proof| matches!(proof, Evidence::Equivocation(_)));
    let proofs = ProofsDigest::from_proofs(&evidence);
    let head = FeedHead { attester: *attester, len: head.len(), last: head.last(), proofs };
    Ok(FeedState { head, has_equivocated })
}

/// Returns the evidence about `attester` that is new to the replicator, or `None` if there is none.
pub(super) fn new_evidence(
    store: &Store,
    unknown: &UnknownFeeds,
    replicator: &Replicator,
    attester: &AttesterKey,
) -> Result<Option<(Vec<UnverifiedEvidence>, FeedHead)>, LookupError> {
    let now = feed_state(store, unknown, attester)?.head;
    let before = replicator.head(attester);
    if before == Some(&now) {
        return Ok(None);
    }
    let known = before.map_or(0, |head| head.len);
    let is_burst = now.len.saturating_sub(known) > PUBLISHED_STATEMENTS_MAX as u64;
    let from = if is_burst { now.len - 1 } else { known };
    let mut items = Vec::new();
    for signed in store.statements(attester, from).take(PUBLISHED_STATEMENTS_MAX) {
        items.push(Evidence::Statement(signed?).into());
    }
    if before.map(|head| head.proofs).unwrap_or_default() != now.proofs {
        items.extend(proofs(store, attester)?);
    }
    Ok(Some((items, now)))
}

fn proofs(store: &Store, attester: &AttesterKey) -> Result<Vec<UnverifiedEvidence>, LookupError> {
    let evidence = store.key_evidence(attester)?.into_iter();
    Ok(evidence
        .filter(|item| !matches!(item, Evidence::Statement(_)))
        .map(UnverifiedEvidence::from)
        .collect())
}

fn known_action(store: &Store, id: &ActionId) -> Result<Response, LookupError> {
    let Some(known) = attest::sharing::shared_action(store, id)? else {
        return Ok(Response::Absent);
    };
    let response = Response::Action(known.into());
    Ok(if response.to_bytes().len() <= limits::RESPONSE_BYTES_MAX {
        response
    } else {
        Response::Absent
    })
}

/// Returns the tail of a shared action's log, or [`Response::Absent`] if `own` has not signed a
/// statement about that action.
fn log(store: &Store, own: Option<&AttesterKey>, id: &ActionId) -> Result<Response, LookupError> {
    // Most requests are about actions that have no log, and can be answered without reading any
    // claims.
    if own.is_none() || !store.is_shared_action(id) || !store.log_path(id).exists() {
        return Ok(Response::Absent);
    }
    let mut claims = store.claims(id)?.into_iter();
    if !claims.any(|signed| Some(&signed.statement().attester) == own) {
        return Ok(Response::Absent);
    }
    let read = || -> io::Result<Response> {
        let mut file = fs::File::open(store.log_path(id))?;
        let before = file.metadata()?.len().saturating_sub(limits::RESPONSE_LOG_BYTES_MAX as u64);
        file.seek(SeekFrom::Start(before))?;
        let mut end = Vec::new();
        // Read no more than the limit, even if the log has grown in the meantime.
        file.take(limits::RESPONSE_LOG_BYTES_MAX as u64).read_to_end(&mut end)?;
        Ok(Response::Log { end, before })
    };
    // Fetches have no log, and garbage collection may have removed a build's log.
    Ok(read().unwrap_or(Response::Absent))
}

/// Returns `true` if this node serves the given archive to its peers.
pub(super) fn serves(store: &Store, nar: &NarHash) -> bool {
    store.is_shared_nar(nar) && store.contains(nar)
}

/// Looks up the response to a request. `own` is this node's key.
pub(super) fn look_up(
    store: &Store,
    unknown: &UnknownFeeds,
    own: Option<&AttesterKey>,
    serve: &Serve,
) -> Result<Response, Box<dyn Error + Send + Sync>> {
    let items = match serve {
        Serve::Statements { attester, from } => statements(store, unknown, attester, *from)?,
        Serve::Proofs { attester } => {
            let mut items = proofs(store, attester)?;
            items.extend(unknown.proofs(attester)?);
            items
        }
        Serve::Lookup(LookupKey::Action(action)) => return Ok(known_action(store, action)?),
        Serve::Lookup(LookupKey::Log(action)) => return Ok(log(store, own, action)?),
        Serve::Have { nars } => {
            return Ok(Response::Have(
                nars.iter().filter(|nar| serves(store, nar)).copied().collect(),
            ));
        }
    };
    let n = count_fitting(&items, limits::RESPONSE_BYTES_MAX);
    Ok(Response::Items(items.into_iter().take(n).collect()))
}

/// Returns as many statements of a feed as fit into one response. Reads at most one extra
/// statement.
fn statements(
    store: &Store,
    unknown: &UnknownFeeds,
    attester: &AttesterKey,
    from: u64,
) -> Result<Vec<UnverifiedEvidence>, Box<dyn Error + Send + Sync>> {
    let mut items = Vec::new();
    let mut left = limits::RESPONSE_BYTES_MAX;
    for signed in store.statements(attester, from).take(limits::MESSAGE_ITEMS_MAX) {
        let item = UnverifiedEvidence::from(Evidence::Statement(signed?));
        let len = item.encoded_len();
        items.push(item);
        match left.checked_sub(len) {
            Some(rest) => left = rest,
            None => return Ok(items),
        }
    }
    // Later entries of an unknown key's feed may be kept outside the store.
    items.extend(unknown.statements(attester, from + items.len() as u64, left)?);
    Ok(items)
}

/// Minimum number of statements and proofs for each thread to verify. Verifying that many takes a
/// few milliseconds.
const ITEMS_PER_THREAD_MIN: usize = 128;

/// Maximum number of threads that verify one response.
const VERIFY_THREADS_MAX: usize = 4;

/// Verifies evidence on several threads. A forged item becomes `None`.
fn verify(items: Vec<UnverifiedEvidence>) -> Vec<Option<Evidence>> {
    let threads = platform::priority::processors().min(VERIFY_THREADS_MAX);
    let share = items.len().div_ceil(threads).max(ITEMS_PER_THREAD_MIN);
    let mut items = items.into_iter();
    let shares = std::iter::from_fn(|| Some(items.by_ref().take(share).collect::<Vec<_>>()));
    let shares = shares.take_while(|share| !share.is_empty());
    thread::scope(|scope| {
        let verify = |share: Vec<UnverifiedEvidence>| {
            share.into_iter().map(attest::verifier()).map(Result::ok).collect()
        };
        let verifying: Vec<_> =
            shares.map(|share| scope.spawn(move || -> Vec<_> { verify(share) })).collect();
        let verified = verifying.into_iter().map(|thread| thread.join());
        verified.flat_map(|share| share.unwrap_or_else(|panic| resume_unwind(panic))).collect()
    })
}

/// The result of storing a batch of evidence.
#[derive(Default)]
pub(super) struct Ingested {
    /// One result for each item.
    pub(super) results: Vec<IngestResult>,
    /// The heads of the batch's feeds afterwards.
    pub(super) heads: Vec<FeedHead>,
}

/// Verifies evidence from peers and stores it. Only evidence about the attesters in `followed`
/// becomes part of the store.
pub(super) fn ingest(
    store: &Store,
    unknown: &UnknownFeeds,
    followed: &BTreeSet<AttesterKey>,
    items: Vec<UnverifiedEvidence>,
) -> Result<Ingested, Box<dyn Error + Send + Sync>> {
    let attesters: BTreeSet<AttesterKey> = items.iter().map(UnverifiedEvidence::attester).collect();
    let verified = verify(items);
    let is_followed = |evidence: &&Evidence| followed.contains(&evidence.attester());
    let to_store = verified.iter().flatten().filter(is_followed).cloned();
    let mut ingested = store.ingest(to_store)?.into_iter();
    let result = |evidence: &Option<Evidence>| match evidence {
        None => IngestResult::Forged,
        Some(evidence) if !is_followed(&evidence) => {
            unknown.ingest(store, evidence.clone()).unwrap_or(IngestResult::Failed)
        }
        Some(evidence) => match ingested.next() {
            Some(Kept::New) => IngestResult::New,
            Some(Kept::Known) => IngestResult::Known,
            Some(Kept::Equivocation(proof)) => IngestResult::Equivocation(proof),
            Some(Kept::Refused(FeedError::Gap { seq, .. })) => {
                IngestResult::Missing { attester: evidence.attester(), seq }
            }
            Some(Kept::Refused(_)) => IngestResult::Refused,
            None => IngestResult::Failed,
        },
    };
    let results = verified.iter().map(result).collect();
    let heads = attesters
        .iter()
        .map(|attester| Ok(feed_state(store, unknown, attester)?.head))
        .collect::<Result<_, LookupError>>()?;
    Ok(Ingested { results, heads })
}
