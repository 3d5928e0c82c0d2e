//! A client of the process that has the store open (docs/internals.md).
//!
//! Each open [`crate::Store`] has one connection, which handles one request at a time. The owner
//! counts the connections before it collects garbage, so a client keeps its connection until it
//! closes the store. A failed connection is not replaced, because data read from one owner may be
//! invalid for the next.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs::{File, OpenOptions},
    os::unix::net::UnixStream,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use protocol::{
    action::Action,
    evidence::Evidence,
    feed::Head,
    id::{ActionId, NarHash},
    key::{AttesterKey, Signer},
    statement::{Body, Signed},
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::{
    AppendSignedError, GcOptions, GcReport, IngestError, Kept, LookupError, Notice, OpenError,
    PrefixMatch, Realisation, RecordError, ServedError, VerifyReport,
    entries::{in_chunks, new_entries},
    fact::{FACT_BYTES_MAX, Fact},
    home::Home,
    journal::Location,
    wire::{
        self, FRAME_BYTES_MAX, FrameError, Greeting, Hello, ITEMS_MAX, Part, Payload, Request,
        Response, VERSION,
    },
};

/// Maximum number of realisations per request.
const REALISATIONS_PER_REQUEST: usize = 256;

const _: () = assert!(REALISATIONS_PER_REQUEST <= ITEMS_MAX);

/// A connection to the owner, over which the client has already sent its greeting.
pub(crate) struct ClientConnection {
    stream: UnixStream,
    clients_lock: File,
}

/// The outcome of waiting for the owner's greeting.
pub(crate) enum GreetingResult {
    Accepted(Client),
    /// The owner has exited, or has stopped serving the store.
    Closed,
}

/// Timeout for receiving the rest of a greeting after its first bytes have arrived.
const GREETING_TIMEOUT: Duration = Duration::from_secs(5);

impl ClientConnection {
    /// Connects to the process that serves the store in `home`. Returns `None` if no process does.
    pub(crate) fn connect(home: &Home) -> Option<Self> {
        if !home.socket().exists() {
            return None;
        }
        // Acquire the lock before this process can create files in `tmp/`. The next owner empties
        // `tmp/` only if it can lock this file exclusively.
        let mut options = OpenOptions::new();
        let clients_lock = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(home.clients_lock())
            .ok()?;
        clients_lock.lock_shared().ok()?;
        let stream = crate::socket::connect(&home.socket()).ok()?;
        let hello = wire::frame(&Hello { version: VERSION })?;
        // Ignore errors: an owner that refuses the connection may respond without reading the
        // greeting.
        let _ = wire::send(&stream, &hello);
        Some(Self { stream, clients_lock })
    }

    /// Waits for the owner's greeting. Returns `None` if it does not arrive in time.
    pub(crate) fn wait_for_greeting(
        &mut self,
        max_wait: Duration,
    ) -> Result<Option<GreetingResult>, OpenError> {
        let timeout = Timespec::try_from(max_wait).ok();
        loop {
            match poll(&mut [PollFd::new(&self.stream, PollFlags::IN)], timeout.as_ref()) {
                Ok(0) => return Ok(None),
                Ok(_) => break,
                Err(rustix::io::Errno::INTR) => {}
                Err(_) => return Ok(Some(GreetingResult::Closed)),
            }
        }
        let (Ok(stream), Ok(clients_lock)) =
            (self.stream.try_clone(), self.clients_lock.try_clone())
        else {
            return Ok(Some(GreetingResult::Closed));
        };
        let timed = stream.set_read_timeout(Some(GREETING_TIMEOUT)).is_ok();
        match wire::receive::<Greeting>(&stream, FRAME_BYTES_MAX) {
            Ok(Greeting(Ok(()))) if timed && stream.set_read_timeout(None).is_ok() => {
                let client = Client { connection: Mutex::new(Some(stream)), clients_lock };
                Ok(Some(GreetingResult::Accepted(client)))
            }
            Ok(Greeting(Ok(()))) | Err(FrameError::Io(_)) => Ok(Some(GreetingResult::Closed)),
            Ok(Greeting(Err(unwelcome))) => Err(unwelcome.into()),
            Err(FrameError::Malformed(_)) => Err(ServedError::InvalidResponse.into()),
        }
    }
}

pub(crate) struct Client {
    /// `None` after the connection has failed.
    connection: Mutex<Option<UnixStream>>,
    /// A shared lock, which prevents the next owner from emptying `tmp/`.
    #[expect(dead_code, reason = "held, not read")]
    clients_lock: File,
}

/// The error for a response of the wrong kind.
struct UnexpectedResponse;

impl Client {
    /// Sends a request, and passes each part of the response to `each`.
    fn send_request(
        &self,
        request: &Request,
        mut each: impl FnMut(Response) -> Result<(), UnexpectedResponse>,
    ) -> Result<(), ServedError> {
        let frame = wire::frame(request).ok_or(ServedError::TooLong { limit: FRAME_BYTES_MAX })?;
        let mut connection = self.connection.lock().unwrap_or_else(PoisonError::into_inner);
        // Take the connection, and put it back only after the complete response has been read.
        let stream = connection.take().ok_or(ServedError::Disconnected)?;
        wire::send(&stream, &frame).map_err(|_| ServedError::Disconnected)?;
        loop {
            let part: Part =
                wire::receive(&stream, FRAME_BYTES_MAX).map_err(|error| match error {
                    FrameError::Io(_) => ServedError::Disconnected,
                    FrameError::Malformed(_) => ServedError::InvalidResponse,
                })?;
            match (part.more, part.response) {
                (false, Response::Failed(remote)) => {
                    *connection = Some(stream);
                    return Err(remote.into());
                }
                (more, answer) => {
                    each(answer).map_err(|UnexpectedResponse| ServedError::InvalidResponse)?;
                    if !more {
                        *connection = Some(stream);
                        return Ok(());
                    }
                }
            }
        }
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
        // Check all facts before sending the first, so that none is recorded if one is refused.
        let entries = new_entries(facts, |id| Ok(self.request_bool(&Request::HasAction(*id))?))?;
        in_chunks(entries, FACT_BYTES_MAX, ITEMS_MAX, |chunk| {
            let payloads = chunk.into_iter().map(|entry| entry.payload).collect();
            Ok(self.request_done(&Request::Record(payloads))?)
        })
    }

    pub(crate) fn unpin(&self, name: &str) -> Result<bool, ServedError> {
        self.request_bool(&Request::Unpin(name.to_owned()))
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
        let mut kept = Vec::new();
        let payloads = evidence.into_iter().map(|item| item.to_bytes());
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
        while appended.len() < bodies.len() {
            let head = self.head(&attester).map_err(IngestError::from)?;
            // Sign all statements before sending any, so that nothing is sent if one of them is
            // invalid.
            let next = crate::feeds::sign_next(key, head, time, &bodies[appended.len()..])?;
            for list in wire::lists(next, |signed| signed.bytes().len()) {
                let payloads =
                    list.iter().map(|signed| Evidence::Statement(signed.clone()).to_bytes());
                let follows = self.request_bool(&Request::AppendStatements(payloads.collect()));
                if !follows.map_err(|error| IngestError::from(RecordError::from(error)))? {
                    break;
                }
                appended.extend(list);
            }
        }
        Ok(appended)
    }

    pub(crate) fn head(&self, attester: &AttesterKey) -> Result<Head, LookupError> {
        match self.request_statements(&Request::LastStatement(*attester))?.pop() {
            None => Ok(Head::empty(*attester)),
            Some(last) if last.statement().attester == *attester => Ok(Head::after(&last)),
            Some(_) => Err(ServedError::InvalidResponse.into()),
        }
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

    pub(crate) fn gc(&self, options: &GcOptions) -> Result<GcReport, LookupError> {
        let mut report = GcReport::default();
        let mut in_use = None;
        self.send_request(&Request::CollectGarbage(options.clone()), |answer| {
            match answer {
                Response::RemovedNars(nars) => report.nars.extend(nars),
                Response::GcAreas(bytes, [logs, modules, temp, kept]) => {
                    report = GcReport {
                        nars: std::mem::take(&mut report.nars),
                        nar_bytes: bytes,
                        logs,
                        modules,
                        temp,
                        kept,
                    };
                }
                Response::InUse(processes) => in_use = Some(processes as usize),
                _ => return Err(UnexpectedResponse),
            }
            Ok(())
        })?;
        match in_use {
            Some(processes) => Err(LookupError::InUse { processes }),
            None => Ok(report),
        }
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
