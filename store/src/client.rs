//! A client of the process that has the store open (docs/contributing/internals.md).
//!
//! The owner can change between two requests, and a request can be carried out twice (`link.rs`).

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};

use protocol::{
    action::Action,
    evidence::Evidence,
    feed::Head,
    id::{ActionId, NarHash},
    key::{AttesterKey, Signer},
    statement::{Body, Signed},
};

use crate::{
    AppendSignedError, IngestError, Kept, LookupError, Notice, PrefixMatch, Realisation,
    RecordError, ServedError, VerifyReport,
    entries::{in_chunks, new_entries, sign_next},
    fact::{FACT_BYTES_MAX, Fact},
    journal::Location,
    link::Link,
    lock::FileLock,
    wire::{self, ITEMS_MAX, Payload, Request, Response},
};

/// Maximum number of realisations per request.
const REALISATIONS_PER_REQUEST: usize = 256;

const _: () = assert!(REALISATIONS_PER_REQUEST <= ITEMS_MAX);

pub(crate) struct Client {
    link: Link,
    /// A shared lock, which protects `tmp/` and all archives from other processes.
    pub(crate) in_use: FileLock,
    changed_feeds: Mutex<BTreeSet<AttesterKey>>,
}

/// The error returned when the owner sends the wrong kind of response.
struct UnexpectedResponse;

impl Client {
    pub(crate) fn new(link: Link, in_use: FileLock) -> Self {
        Self { link, in_use, changed_feeds: Mutex::default() }
    }

    /// Returns the attesters for which this client has added evidence.
    pub(crate) fn changed_feeds(&self) -> MutexGuard<'_, BTreeSet<AttesterKey>> {
        self.changed_feeds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a request, and passes each part of the response to `each`.
    fn send_request(
        &self,
        request: &Request,
        mut each: impl FnMut(Response) -> Result<(), UnexpectedResponse>,
    ) -> Result<(), ServedError> {
        self.link.request(request)?.into_iter().try_for_each(|response| match response {
            Response::Failed(remote) => Err(remote.into()),
            answer => each(answer).map_err(|UnexpectedResponse| ServedError::InvalidResponse),
        })
    }

    fn request_done(&self, request: &Request) -> Result<(), ServedError> {
        self.send_request(request, |answer| match answer {
            Response::Done => Ok(()),
            _ => Err(UnexpectedResponse),
        })
    }

    fn request_bool(&self, request: &Request) -> Result<bool, ServedError> {
        let mut found = false;
        self.send_request(request, |answer| match answer {
            Response::Bool(value) => {
                found = value;
                Ok(())
            }
            _ => Err(UnexpectedResponse),
        })?;
        Ok(found)
    }

    fn request_facts(&self, request: &Request) -> Result<Vec<Fact>, ServedError> {
        let mut found = Vec::new();
        self.send_request(request, |answer| match answer {
            Response::Facts(facts) => {
                for fact in facts {
                    found.push(Fact::from_bytes(&fact).map_err(|_| UnexpectedResponse)?);
                }
                Ok(())
            }
            _ => Err(UnexpectedResponse),
        })?;
        Ok(found)
    }

    fn request_evidence(&self, request: &Request) -> Result<Vec<Evidence>, ServedError> {
        let evidence = |fact| match fact {
            Fact::Evidence(evidence) => Ok(evidence),
            _ => Err(ServedError::InvalidResponse),
        };
        self.request_facts(request)?.into_iter().map(evidence).collect()
    }

    fn request_statements(&self, request: &Request) -> Result<Vec<Signed>, ServedError> {
        let signed = |evidence| match evidence {
            Evidence::Statement(signed) => Ok(signed),
            _ => Err(ServedError::InvalidResponse),
        };
        self.request_evidence(request)?.into_iter().map(signed).collect()
    }

    fn request_ids<T>(
        &self,
        request: &Request,
        from_bytes: fn([u8; 32]) -> T,
    ) -> Result<Vec<T>, ServedError> {
        let mut found = Vec::new();
        self.send_request(request, |answer| match answer {
            Response::Ids(ids) => {
                found.extend(ids.into_iter().map(from_bytes));
                Ok(())
            }
            _ => Err(UnexpectedResponse),
        })?;
        Ok(found)
    }

    pub(crate) fn action(&self, id: &ActionId) -> Result<Option<Action>, LookupError> {
        match self.request_facts(&Request::Action(*id))?.pop() {
            None => Ok(None),
            Some(Fact::Action(action)) if action.id() == *id => Ok(Some(action)),
            Some(_) => Err(ServedError::InvalidResponse.into()),
        }
    }

    pub(crate) fn realisation(&self, id: &ActionId) -> Result<Option<Realisation>, LookupError> {
        if let Some(found) = self.link.if_hosting(|store| store.realisation(id)) {
            return found;
        }
        match self.request_facts(&Request::Realisation(*id))?.pop() {
            None => Ok(None),
            Some(Fact::Built(built)) if built.action == *id => Ok(Some(built)),
            Some(_) => Err(ServedError::InvalidResponse.into()),
        }
    }

    pub(crate) fn realisations(
        &self,
    ) -> Result<impl Iterator<Item = Result<Realisation, LookupError>> + Send + '_, LookupError>
    {
        let mut locations = VecDeque::new();
        self.send_request(&Request::LatestRealisations, |answer| match answer {
            Response::Locations(found) => {
                locations.extend(found);
                Ok(())
            }
            _ => Err(UnexpectedResponse),
        })?;
        let mut ready = VecDeque::new();
        Ok(std::iter::from_fn(move || {
            if ready.is_empty() && !locations.is_empty() {
                match self.next_realisations(&mut locations) {
                    Ok(found) => ready.extend(found),
                    Err(error) => return Some(Err(error.into())),
                }
            }
            ready.pop_front().map(Ok)
        }))
    }

    /// Reads realisations from the locations at the front of the queue, and removes these
    /// locations. If the first realisation cannot be read, only its location is removed. After any
    /// other error, the queue is cleared.
    fn next_realisations(
        &self,
        locations: &mut VecDeque<Location>,
    ) -> Result<Vec<Realisation>, ServedError> {
        let batch: Vec<_> = locations.iter().take(REALISATIONS_PER_REQUEST).copied().collect();
        let limit = batch.len();
        let realisation = |fact| match fact {
            Fact::Built(built) => Ok(built),
            _ => Err(ServedError::InvalidResponse),
        };
        let found = self.request_facts(&Request::RealisationsAt(batch));
        let found = found
            .and_then(|facts| facts.into_iter().map(realisation).collect::<Result<Vec<_>, _>>());
        match found {
            Ok(found) if (1..=limit).contains(&found.len()) => {
                locations.drain(..found.len());
                Ok(found)
            }
            Err(error) if error.affects_single_fact() => {
                locations.pop_front();
                Err(error)
            }
            other => {
                locations.clear();
                other.and(Err(ServedError::InvalidResponse))
            }
        }
    }

    pub(crate) fn producers(&self, nar: &NarHash) -> Result<Vec<ActionId>, ServedError> {
        self.request_ids(&Request::Producers(*nar), ActionId::from_bytes)
    }

    pub(crate) fn record_all(&self, facts: &[Fact]) -> Result<(), RecordError> {
        // Check all facts before sending the first, so that nothing is recorded if any fact is
        // refused.
        let entries = new_entries(facts, |id| Ok(self.request_bool(&Request::HasAction(*id))?))?;
        in_chunks(entries, FACT_BYTES_MAX, ITEMS_MAX, |chunk| {
            let payloads = chunk.into_iter().map(|entry| entry.payload).collect();
            Ok(self.request_done(&Request::Record(payloads))?)
        })
    }

    pub(crate) fn unpin(&self, name: &str) -> Result<bool, ServedError> {
        // Look up the pin first. If the request is carried out twice, the second response reports
        // that the pin does not exist.
        let existed = self.pins().is_ok_and(|pins| pins.contains_key(name));
        Ok(self.request_bool(&Request::Unpin(name.to_owned()))? || existed)
    }

    pub(crate) fn pins(&self) -> Result<BTreeMap<String, BTreeSet<NarHash>>, LookupError> {
        let pin = |fact| match fact {
            Fact::Pinned { name, nars } => Ok((name, nars)),
            _ => Err(ServedError::InvalidResponse.into()),
        };
        self.request_facts(&Request::Pins)?.into_iter().map(pin).collect()
    }

    pub(crate) fn find_prefix(&self, text: &str) -> Result<PrefixMatch, ServedError> {
        if text.len() > wire::TEXT_BYTES_MAX {
            return Ok(PrefixMatch::Nothing);
        }
        let mut found = PrefixMatch::Nothing;
        self.send_request(&Request::FindPrefix(text.to_owned()), |answer| match answer {
            Response::PrefixMatch(prefix_match) => {
                found = prefix_match;
                Ok(())
            }
            _ => Err(UnexpectedResponse),
        })?;
        Ok(found)
    }

    pub(crate) fn ingest(
        &self,
        evidence: impl IntoIterator<Item = Evidence>,
    ) -> Result<Vec<Kept>, IngestError> {
        let mut evidence: Vec<_> = evidence.into_iter().collect();
        let attesters: Vec<_> = evidence.iter().map(Evidence::attester).collect();
        let direct = self.link.if_hosting(|store| store.ingest(std::mem::take(&mut evidence)));
        let kept = direct.unwrap_or_else(|| self.send_evidence(&evidence))?;
        let stored =
            attesters.iter().zip(&kept).filter(|(_, result)| !matches!(result, Kept::Refused(_)));
        self.changed_feeds().extend(stored.map(|(attester, _)| attester));
        Ok(kept)
    }

    fn send_evidence(&self, evidence: &[Evidence]) -> Result<Vec<Kept>, IngestError> {
        let mut kept = Vec::new();
        let payloads: Vec<_> = evidence.iter().map(Evidence::to_bytes).collect();
        for list in wire::lists(payloads, Payload::len) {
            if list.is_empty() {
                continue;
            }
            let expected_len = kept.len() + list.len();
            self.send_request(&Request::Ingest(list), |answer| match answer {
                Response::IngestResults(found) => {
                    kept.extend(found);
                    Ok(())
                }
                _ => Err(UnexpectedResponse),
            })
            .map_err(RecordError::from)?;
            if kept.len() != expected_len {
                return Err(RecordError::from(ServedError::InvalidResponse).into());
            }
        }
        Ok(kept)
    }

    /// Signs statements that follow the feed's current head. If another process extends the feed in
    /// the meantime, the owner refuses the statements, and they are signed again. Refused
    /// statements are never published.
    pub(crate) fn append_signed(
        &self,
        key: &dyn Signer,
        time: u64,
        bodies: impl IntoIterator<Item = Body>,
    ) -> Result<Vec<Signed>, AppendSignedError> {
        let attester = key.attester();
        let bodies: Vec<_> = bodies.into_iter().collect();
        let mut appended: Vec<Signed> = Vec::new();
        let mut tried = None;
        while appended.len() < bodies.len() {
            let head = self.head(&attester).map_err(IngestError::from)?;
            // The owner refuses to reuse the sequence number of a statement that was removed during
            // a repair.
            if tried.replace(head) == Some(head) {
                return Err(IngestError::from(RecordError::from(ServedError::FeedShortened)).into());
            }
            // Sign all statements before sending any, so that nothing is sent if one of them is
            // invalid.
            let next = sign_next(key, head, time, &bodies[appended.len()..])?;
            for list in wire::lists(next, |signed| signed.bytes().len()) {
                let len = list.len();
                let kept = self.append_statements(&list);
                let kept = kept.map_err(|error| IngestError::from(RecordError::from(error)))?;
                appended.extend(list.into_iter().take(kept));
                if kept < len {
                    break;
                }
            }
        }
        self.changed_feeds().insert(attester);
        Ok(appended)
    }

    /// Asks the owner to append the statements. Returns how many of them, counting from the start
    /// of `list`, are now in the feed.
    fn append_statements(&self, list: &[Signed]) -> Result<usize, ServedError> {
        let payloads = list.iter().map(|signed| Evidence::Statement(signed.clone()).to_bytes());
        let mut kept = 0;
        self.send_request(&Request::AppendStatements(payloads.collect()), |answer| {
            let Response::Count(count) = answer else { return Err(UnexpectedResponse) };
            kept = count as usize;
            Ok(())
        })?;
        Ok(kept)
    }

    pub(crate) fn head(&self, attester: &AttesterKey) -> Result<Head, LookupError> {
        match self.request_statements(&Request::LastStatement(*attester))?.pop() {
            None => Ok(Head::empty(*attester)),
            Some(last) if last.statement().attester == *attester => Ok(Head::after(&last)),
            Some(_) => Err(ServedError::InvalidResponse.into()),
        }
    }

    pub(crate) fn revision(&self) -> Result<Option<[u8; 32]>, ServedError> {
        Ok(self.request_ids(&Request::Revision, |bytes| bytes)?.pop())
    }

    pub(crate) fn attesters(&self) -> Result<Vec<AttesterKey>, ServedError> {
        self.request_ids(&Request::Attesters, AttesterKey::from_bytes)
    }

    pub(crate) fn statements(
        &self,
        attester: AttesterKey,
        from: u64,
    ) -> impl Iterator<Item = Result<Signed, LookupError>> + Send + '_ {
        let mut next = Some(from);
        let mut ready = VecDeque::new();
        std::iter::from_fn(move || {
            if let Some(signed) = ready.pop_front() {
                return Some(Ok(signed));
            }
            let from = next?;
            match self.request_statements(&Request::Statements(attester, from)) {
                Ok(page) => {
                    let last = page.last()?.statement().seq;
                    next = last.checked_add(1).filter(|_| last >= from);
                    ready = page.into();
                    ready.pop_front().map(Ok)
                }
                Err(error) => {
                    next = from.checked_add(1).filter(|_| error.affects_single_fact());
                    Some(Err(error.into()))
                }
            }
        })
    }

    pub(crate) fn claims(&self, action: &ActionId) -> Result<Vec<Signed>, LookupError> {
        Ok(self.request_statements(&Request::Claims(*action))?)
    }

    pub(crate) fn attested_actions(&self) -> Result<Vec<ActionId>, ServedError> {
        self.request_ids(&Request::AttestedActions, ActionId::from_bytes)
    }

    pub(crate) fn disputed_actions(&self) -> Result<Vec<ActionId>, ServedError> {
        self.request_ids(&Request::DisputedActions, ActionId::from_bytes)
    }

    pub(crate) fn key_evidence(
        &self,
        attester: &AttesterKey,
    ) -> Result<Vec<Evidence>, LookupError> {
        Ok(self.request_evidence(&Request::KeyEvidence(*attester))?)
    }

    pub(crate) fn verify(
        &self,
        repair: bool,
        report: &mut VerifyReport,
    ) -> Result<(), ServedError> {
        let mut checked = false;
        self.send_request(&Request::Verify { repair }, |answer| {
            match answer {
                Response::Notices(notices) if checked => report.repaired.extend(notices),
                Response::Notices(notices) => report.journal.extend(notices),
                Response::Verified(facts, faults) => {
                    (report.facts, report.index_faults) = (facts, faults);
                    checked = true;
                }
                _ => return Err(UnexpectedResponse),
            }
            Ok(())
        })?;
        if checked { Ok(()) } else { Err(ServedError::InvalidResponse) }
    }

    pub(crate) fn forget(&self, attester: &AttesterKey) -> Result<Vec<Notice>, ServedError> {
        self.request_notices(&Request::Forget(*attester))
    }

    pub(crate) fn reindex(&self) -> Result<Vec<Notice>, ServedError> {
        self.request_notices(&Request::Reindex)
    }

    fn request_notices(&self, request: &Request) -> Result<Vec<Notice>, ServedError> {
        let mut notices = Vec::new();
        self.send_request(request, |answer| match answer {
            Response::Notices(found) => {
                notices.extend(found);
                Ok(())
            }
            _ => Err(UnexpectedResponse),
        })?;
        Ok(notices)
    }
}
