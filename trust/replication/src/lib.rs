//! A node's replication state machine (SPEC §17, §18). It decides which feeds and archives to
//! request from which peers, what to relay, and when to give up.
//!
//! ```text
//! network, store, clock ── Input ──▶ Replicator::handle ── Effect ──▶ network, store
//! ```
//!
//! * `input.rs`, `effect.rs`: the inputs and effects of the state machine.
//! * `peers.rs`: the state and the rate limits of each connected peer.
//! * `downloads.rs`: archive downloads, piece by piece, from several peers at once.
//! * `crowd.rs`: the pieces that peers have of unfinished downloads.
//! * `gaps.rs`: the feeds that a node skips, because it needs only their ends.
//! * `repair.rs`: early requests for heads, after news was lost.
//! * `peering.rs`: the choice of peers.
//! * `rebuild_requests.rs`: rebuild requests.
//! * `unknown.rs`: storage accounting for unknown keys.
//! * `lookups.rs`: lookups of actions and logs.
//! * `check.rs`: the invariants.
//!
//! Nodes keep feeds complete by requesting missing entries. A node requests a peer's heads on
//! connecting, and whenever they may have changed. It then requests the missing entries of each feed
//! from one peer at a time, until nothing is missing. Gossip merely speeds up replication, so a lost
//! message does no harm. Peers need not be trusted, because statements are signed and a false head
//! costs only one request.
//!
//! The state machine has no I/O, no clock and no randomness. The same inputs at the same times
//! always produce the same effects, whether on a node, in a simulation or in a browser. All queues
//! and rates are bounded by [`limits`].

#![forbid(unsafe_code)]

mod check;
mod crowd;
mod downloads;
mod effect;
#[doc(hidden)]
pub mod gaps;
mod input;
pub mod limits;
mod lookups;
#[doc(hidden)]
pub mod peering;
mod peers;
mod rebuild_requests;
mod repair;
#[doc(hidden)]
pub mod signals;
mod unknown;
mod values;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::IpAddr,
};

use protocol::{
    evidence::{Evidence, UnverifiedEvidence},
    key::AttesterKey,
    message::{FeedHead, Gossip, ProofsDigest, Request, Response, count_fitting},
    swarm::HeadsDigest,
    time::Time,
};

use self::{
    downloads::Downloads,
    lookups::Lookups,
    peers::{AnnouncedHead, Link, Links},
    rebuild_requests::RebuildRequests,
    unknown::UnknownFeeds,
};
pub use self::{
    effect::{Effect, Misbehaviour, Relay, Serve},
    input::{IngestResult, Input, PieceResult},
    values::{DownloadError, LookupKey, NodeId},
};

use self::limits::{
    FEED_REQUESTS_MAX, FOLLOWED_BYTES_PER_DAY, GOSSIP_INTERVAL, GOSSIP_ITEMS_MAX, HEADS_INTERVAL,
    HEADS_RESPONSES_MAX, OUTBOX_ITEMS_MAX, PROOF_REQUESTS_MAX, REQUEST_TIMEOUT,
    UNKNOWN_FEED_REQUESTS_MAX, UNKNOWN_PROOF_REQUESTS_MAX, VERIFICATIONS_MAX,
};

/// The state machine that replicates feeds and archives between this node and its peers.
#[derive(Debug, Clone)]
pub struct Replicator {
    /// Attesters whose feeds are kept complete.
    follow: BTreeSet<AttesterKey>,
    feeds: BTreeMap<AttesterKey, FeedHead>,
    /// The digest of `feeds`, if it has been computed since their last change.
    digest: Option<HeadsDigest>,
    /// Attesters that have equivocated. No more entries of their feeds are requested.
    equivocators: BTreeSet<AttesterKey>,
    /// For each revoked feed, the last entry that is still needed even if the key has equivocated.
    anchors: BTreeMap<AttesterKey, u64>,
    /// Followed feeds for which a connected peer has announced entries that this node does not have.
    /// `pull` removes the feeds for which this is no longer true.
    incomplete_feeds: BTreeSet<AttesterKey>,
    /// Maximum number of missing entries for which a feed is requested, if there is a limit.
    gap_max: Option<u64>,
    /// Number of bytes that each followed attester has added today.
    daily_bytes: BTreeMap<AttesterKey, DailyBytes>,
    unknown: UnknownFeeds,
    /// Number of statements in feeds that are not followed.
    unfollowed_statements: u64,
    links: Links,
    pending_requests: BTreeMap<u64, PendingRequest>,
    tasks: BTreeMap<u64, Task>,
    outbox: VecDeque<(Time, UnverifiedEvidence)>,
    downloads: Downloads,
    rebuild_requests: RebuildRequests,
    lookups: Lookups,
    /// Time of the next check for slow downloads.
    slow_check_at: Option<Time>,
    /// Earliest time of the next gossip message.
    publish_after: Time,
    /// The next unused id for a request or a task.
    next_id: u64,
    /// Time of the last input.
    now: Time,
}

/// The number of bytes that an attester added on its most recent day of activity.
#[derive(Debug, Clone, Copy, Default)]
struct DailyBytes {
    /// Number of days since the node started.
    day: u64,
    bytes: u64,
}

/// Length of a day in milliseconds.
const DAY_MILLIS: u64 = 24 * 3600 * 1000;

/// A request that has been sent but not answered yet.
#[derive(Debug, Clone)]
struct PendingRequest {
    node: NodeId,
    deadline: Time,
    request: Request,
}

/// A batch of evidence that is being verified and stored.
#[derive(Debug, Clone)]
struct Task {
    from: NodeId,
    source: Source,
    /// Each item's attester and length in bytes.
    items: Vec<(AttesterKey, u64)>,
    /// The items in the batch that are proofs against keys, each with its index.
    proofs: Vec<(usize, UnverifiedEvidence)>,
}

/// The source of a batch of evidence.
#[derive(Debug, Clone)]
enum Source {
    /// A response with entries of this feed, starting at entry `from`.
    Statements { attester: AttesterKey, from: u64 },
    /// A response with proofs against a key.
    Proofs,
    /// A gossip message.
    Gossip { message: u64 },
}

/// A [`Replicator`]'s counters, used in status reports.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Number of connected peers.
    pub connected: usize,
    /// Number of followed feeds.
    pub followed: usize,
    /// Number of known feeds that have at least one statement.
    pub feeds: usize,
    /// Number of statements in all feeds.
    pub statements: u64,
    /// Number of statements in feeds that are not followed.
    pub unfollowed_statements: u64,
    /// Number of bytes that are stored for unknown keys.
    pub unknown_bytes: u64,
    /// Number of statements in followed feeds that connected peers have announced, but that this
    /// node does not have.
    pub missing: u64,
    /// Number of statements and proofs waiting to be published.
    pub outbox: usize,
    /// Number of archives that are being downloaded.
    pub downloads: usize,
}

impl Replicator {
    /// Creates a replicator. `feeds` are the heads of the feeds in the store. The replicator keeps
    /// the feeds of the attesters in `follow` complete, and ignores the attesters in
    /// `equivocators`.
    pub fn new(
        follow: BTreeSet<AttesterKey>,
        feeds: impl IntoIterator<Item = FeedHead>,
        equivocators: BTreeSet<AttesterKey>,
    ) -> Self {
        let mut replicator = Self {
            follow,
            feeds: BTreeMap::new(),
            digest: None,
            equivocators,
            anchors: BTreeMap::new(),
            incomplete_feeds: BTreeSet::new(),
            gap_max: None,
            daily_bytes: BTreeMap::new(),
            unknown: UnknownFeeds::default(),
            unfollowed_statements: 0,
            links: Links::default(),
            pending_requests: BTreeMap::new(),
            tasks: BTreeMap::new(),
            outbox: VecDeque::new(),
            downloads: Downloads::default(),
            rebuild_requests: RebuildRequests::default(),
            lookups: Lookups::default(),
            slow_check_at: None,
            publish_after: Time(0),
            next_id: 0,
            now: Time(0),
        };
        replicator.update_heads(feeds, Time(0), &mut Vec::new());
        replicator
    }

    /// Sets the number of bytes that are already stored for each unknown key.
    #[must_use]
    pub fn with_unknown(mut self, stored: impl IntoIterator<Item = (AttesterKey, u64)>) -> Self {
        stored.into_iter().for_each(|(attester, bytes)| self.unknown.count(attester, bytes));
        self
    }

    /// Processes one input and returns the resulting effects. `now` must not be earlier than in the
    /// previous call.
    pub fn handle(&mut self, input: Input, now: Time) -> Vec<Effect> {
        self.now = now;
        let mut effects = Vec::new();
        match input {
            Input::Connected { node, address } => {
                self.on_connected(node, address, now, &mut effects)
            }
            Input::Disconnected { node } => self.on_disconnected(node, now, &mut effects),
            Input::RequestReceived { node, reply_to, request } => {
                self.on_request(node, reply_to, request, now, &mut effects)
            }
            Input::ResponseReceived { request_id, response } => {
                self.on_response(request_id, response, now, &mut effects)
            }
            Input::GossipReceived { node, message, gossip } => {
                self.on_gossip(node, message, gossip, now, &mut effects)
            }
            Input::RebuildRequestReceived { node, message, request } => {
                self.on_rebuild_request(node, message, request, now, &mut effects)
            }
            Input::LocalRebuildRequest { request } => {
                self.publish_rebuild_request(request, now, &mut effects)
            }
            Input::Lookup { lookup } => self.start_lookup(lookup, now, &mut effects),
            Input::Ingested { task, results, heads } => {
                self.on_ingested(task, &results, heads, now, &mut effects)
            }
            Input::LocalAppend { items, heads } => {
                self.update_heads(heads, now, &mut effects);
                for item in items {
                    if let UnverifiedEvidence::Equivocation(_) = &item {
                        self.equivocators.insert(item.attester());
                    }
                    self.queue_gossip(item, now);
                }
            }
            Input::UnknownRemoved { attester } => self.unknown.forget(&attester),
            Input::Anchored { attester, seq } => {
                if self.anchors.insert(attester, seq).is_none() {
                    self.links.iter_mut().for_each(|(_, link)| link.next_heads = now);
                }
            }
            Input::Follow { attesters } => self.on_follow(attesters, now),
            Input::Download { nar, size, missing } => {
                self.start_download(nar, size, missing, &mut effects)
            }
            Input::CancelDownload { nar } => self.end_download(nar, &mut effects),
            Input::PieceFinished { task, result: piece } => {
                self.on_piece(task, piece, now, &mut effects)
            }
            Input::ArchiveAdded { nar, result } => self.on_archive_added(nar, result, &mut effects),
            Input::SearchEnded { nar } => self.on_search_ended(nar, now),
            Input::Tick => {}
        }
        // Expire requests first, so that the following steps can try other peers.
        self.expire_requests(now, &mut effects);
        self.advance_downloads(now, &mut effects);
        self.request_heads(now, &mut effects);
        self.request_proofs(now, &mut effects);
        self.pull(now, &mut effects);
        self.publish(now, &mut effects);
        self.slow_check_at = self.next_slow_check(now);
        effects
    }

    /// Returns the time at which the next [`Input::Tick`] is due, or `None` if nothing is pending.
    /// Any input may change this time.
    pub fn next_tick(&self) -> Option<Time> {
        let request_deadlines = self.pending_requests.values().map(|pending| pending.deadline);
        let rounds = self.links.iter().map(|(_, link)| link.next_heads);
        let publish = self.outbox.front().map(|(since, _)| {
            let due = if self.outbox.len() < GOSSIP_ITEMS_MAX {
                since.after(GOSSIP_INTERVAL)
            } else {
                *since
            };
            due.max(self.publish_after)
        });
        request_deadlines
            .chain(rounds)
            .chain(publish)
            .chain(self.downloads.next_timeout())
            .chain(self.slow_check_at)
            .min()
    }

    /// Returns the current counters.
    pub fn status(&self) -> Status {
        let missing = self.incomplete_feeds.iter().map(|attester| {
            self.longest_announced(attester).saturating_sub(self.feed_len(attester))
        });
        Status {
            connected: self.links.len(),
            followed: self.follow.len(),
            feeds: self.feeds.values().filter(|head| head.len > 0).count(),
            statements: self.feeds.values().map(|head| head.len).fold(0, u64::saturating_add),
            unfollowed_statements: self.unfollowed_statements,
            unknown_bytes: self.unknown.total(),
            missing: missing.fold(0, u64::saturating_add),
            outbox: self.outbox.len(),
            downloads: self.downloads.len(),
        }
    }

    /// Returns the attesters whose feeds are kept complete.
    pub fn followed(&self) -> &BTreeSet<AttesterKey> {
        &self.follow
    }

    /// Returns `true` if all connected peers have been asked for their heads, and every statement
    /// they announced for a followed feed has been stored or refused.
    pub fn is_synced(&self, now: Time) -> bool {
        let is_followed = |attester: &AttesterKey| self.follow.contains(attester);
        let about_feeds = |pending: &PendingRequest| match &pending.request {
            Request::Heads { .. } => true,
            Request::Statements { attester, .. } | Request::Proofs { attester } => {
                is_followed(attester)
            }
            Request::Have { .. } | Request::Action { .. } | Request::Log { .. } => false,
        };
        self.links.iter().all(|(_, link)| {
            link.next_heads > now && !matches!(link.queued_proofs.last(), Some((true, _)))
        }) && !self.pending_requests.values().any(about_feeds)
            && !self.tasks.values().flat_map(|task| &task.items).any(|(key, _)| is_followed(key))
            && self.incomplete_feeds.is_empty()
    }

    /// Returns the head of a feed in the local store.
    pub fn head(&self, attester: &AttesterKey) -> Option<&FeedHead> {
        self.feeds.get(attester)
    }

    fn feed_len(&self, attester: &AttesterKey) -> u64 {
        self.feeds.get(attester).map_or(0, |head| head.len)
    }

    fn update_heads(
        &mut self,
        heads: impl IntoIterator<Item = FeedHead>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        for head in heads {
            self.digest = None;
            let before = self.feeds.insert(head.attester, head).map_or(0, |before| before.len);
            if !self.follow.contains(&head.attester) {
                self.unfollowed_statements =
                    self.unfollowed_statements.saturating_add(head.len).saturating_sub(before);
            }
            self.check_for_fork(&head.attester, now, effects);
        }
    }

    fn count_unfollowed_statements(&mut self) {
        let unfollowed = self.feeds.values().filter(|head| !self.follow.contains(&head.attester));
        self.unfollowed_statements = unfollowed.map(|head| head.len).fold(0, u64::saturating_add);
    }

    /// Returns `true` if statements by `attester` may be requested and stored.
    fn is_wanted(&self, attester: &AttesterKey) -> bool {
        let lacks_anchor =
            || self.anchors.get(attester).is_some_and(|seq| self.feed_len(attester) <= *seq);
        if self.equivocators.contains(attester) && !lacks_anchor() {
            false
        } else if self.follow.contains(attester) {
            self.bytes_today(attester) < FOLLOWED_BYTES_PER_DAY
        } else {
            self.unknown.admits(attester)
        }
    }

    /// Returns `true` if an item may be stored. Proofs against followed keys may always be stored.
    fn is_item_wanted(&self, item: &UnverifiedEvidence) -> bool {
        let attester = item.attester();
        let may_have_effect = match item {
            UnverifiedEvidence::Revocation(_) => true,
            UnverifiedEvidence::Equivocation(_) => !self.equivocators.contains(&attester),
            UnverifiedEvidence::Statement(_) | UnverifiedEvidence::Head(_) => false,
        };
        self.is_wanted(&attester) || may_have_effect && self.follow.contains(&attester)
    }

    /// Returns the number of bytes that a followed attester has added today.
    fn bytes_today(&self, attester: &AttesterKey) -> u64 {
        let today = self.now.0 / DAY_MILLIS;
        self.daily_bytes.get(attester).filter(|added| added.day == today).map_or(0, |a| a.bytes)
    }

    /// Counts stored evidence against its attester's limits.
    fn count_bytes(&mut self, attester: AttesterKey, bytes: u64, effects: &mut Vec<Effect>) {
        if self.follow.contains(&attester) {
            let before = self.bytes_today(&attester);
            let after = before.saturating_add(bytes);
            let day = self.now.0 / DAY_MILLIS;
            self.daily_bytes.insert(attester, DailyBytes { day, bytes: after });
            if before < FOLLOWED_BYTES_PER_DAY && after >= FOLLOWED_BYTES_PER_DAY {
                effects.push(Effect::DailyLimitReached { attester });
            }
            return;
        }
        if self.unknown.is_removed(&attester) {
            // The evidence was already being stored when the key was evicted.
            self.equivocators.remove(&attester);
            return effects.push(Effect::Forget { attester });
        }
        for removed in self.unknown.add(attester, bytes) {
            self.digest = None;
            let head = self.feeds.remove(&removed).map_or(0, |head| head.len);
            self.unfollowed_statements = self.unfollowed_statements.saturating_sub(head);
            self.equivocators.remove(&removed);
            effects.push(Effect::Forget { attester: removed });
        }
    }

    /// Returns the quota cost, in bytes, of the items about unknown keys.
    fn unknown_cost(&self, items: &[UnverifiedEvidence]) -> u64 {
        let mut bytes = BTreeMap::<AttesterKey, u64>::new();
        for item in items.iter().filter(|item| !self.follow.contains(&item.attester())) {
            *bytes.entry(item.attester()).or_default() += item.encoded_len() as u64;
        }
        bytes.iter().map(|(attester, new)| self.unknown.cost(attester, *new)).sum()
    }

    fn on_follow(&mut self, attesters: BTreeSet<AttesterKey>, now: Time) {
        attesters.iter().for_each(|attester| self.unknown.forget(attester));
        self.incomplete_feeds.retain(|attester| attesters.contains(attester));
        self.daily_bytes.retain(|attester, _| attesters.contains(attester));
        // Request all heads again, because previously ignored feeds may now be
        // followed.
        self.links.iter_mut().for_each(|(_, link)| link.follow(&attesters, now));
        self.follow = attesters;
        self.count_unfollowed_statements();
    }

    fn on_connected(
        &mut self,
        node: NodeId,
        address: Option<IpAddr>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        if let Err(reason) = self.links.add(node, address, self.downloads.wanted(), now) {
            effects.push(Effect::Disconnect { node, reason });
        }
    }

    fn on_disconnected(&mut self, node: NodeId, now: Time, effects: &mut Vec<Effect>) {
        self.links.remove(node);
        self.remove_source(node, effects);
        let cancelled = self.pending_requests.extract_if(.., |_, pending| pending.node == node);
        for (_, pending) in cancelled.collect::<Vec<_>>() {
            if let Some(lookup) = LookupKey::from_request(&pending.request) {
                self.continue_lookup(lookup, now, effects);
            }
        }
    }

    /// Requests heads from each peer for which the next request is due.
    fn request_heads(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let due: Vec<_> = self
            .links
            .iter()
            .filter(|(_, link)| link.next_heads <= now)
            .map(|(node, _)| *node)
            .collect();
        for node in due {
            let link = self.links.get_mut(&node).expect("`due` contains only connected peers");
            (link.next_heads, link.pages_left) = (now.after(HEADS_INTERVAL), HEADS_RESPONSES_MAX);
            self.send_request(node, Request::Heads { after: None }, now, effects);
        }
    }

    fn send_request(
        &mut self,
        node: NodeId,
        request: Request,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let Some(link) = self.links.get_mut(&node) else { return };
        link.pending += 1;
        let request_id = self.next_id;
        self.next_id += 1;
        let deadline = now.after(REQUEST_TIMEOUT);
        self.pending_requests
            .insert(request_id, PendingRequest { node, deadline, request: request.clone() });
        effects.push(Effect::SendRequest { node, request_id, request });
    }

    fn on_request(
        &mut self,
        node: NodeId,
        reply_to: u64,
        request: Request,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let is_allowed = self.links.get_mut(&node).is_some_and(|link| link.requests.take(1, now));
        effects.push(match request {
            _ if !is_allowed => Effect::SendResponse { reply_to, response: Response::Busy },
            Request::Heads { after } => {
                Effect::SendResponse { reply_to, response: self.heads_page(after) }
            }
            Request::Statements { attester, from } if from < self.feed_len(&attester) => {
                Effect::Serve { reply_to, serve: Serve::Statements { attester, from } }
            }
            Request::Proofs { attester } if self.feeds.contains_key(&attester) => {
                Effect::Serve { reply_to, serve: Serve::Proofs { attester } }
            }
            Request::Have { nars } => Effect::Serve { reply_to, serve: Serve::Have { nars } },
            Request::Action { action } => {
                Effect::Serve { reply_to, serve: Serve::Lookup(LookupKey::Action(action)) }
            }
            Request::Log { action } => {
                Effect::Serve { reply_to, serve: Serve::Lookup(LookupKey::Log(action)) }
            }
            Request::Statements { .. } | Request::Proofs { .. } => {
                Effect::SendResponse { reply_to, response: Response::Items(Vec::new()) }
            }
        });
    }

    fn heads_page(&self, after: Option<AttesterKey>) -> Response {
        use std::ops::Bound::{Excluded, Unbounded};
        let from = after.map_or(Unbounded, Excluded);
        let mut remaining = self.feeds.range((from, Unbounded)).map(|(_, head)| *head);
        let heads: Vec<_> = remaining.by_ref().take(protocol::limits::RESPONSE_HEADS_MAX).collect();
        Response::Heads { heads, more: remaining.next().is_some() }
    }

    fn on_response(
        &mut self,
        request_id: u64,
        response: Option<Response>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        // If the request is no longer pending, it has expired or the peer has disconnected. Both
        // cases have already been handled.
        let Some(PendingRequest { node, request, .. }) = self.pending_requests.remove(&request_id)
        else {
            return;
        };
        let unknown_cost = match &response {
            Some(Response::Items(items)) => self.unknown_cost(items),
            _ => 0,
        };
        self.links.charge_unknown(&node, unknown_cost, now);
        let Some(link) = self.links.get_mut(&node) else { return };
        link.pending = link.pending.saturating_sub(1);
        link.availability_pending &= !matches!(request, Request::Have { .. });
        if let Some(lookup) = LookupKey::from_request(&request) {
            return self.on_lookup_response(node, lookup, response, now, effects);
        }
        match (request, response) {
            (Request::Heads { after }, Some(Response::Heads { heads, more })) => {
                if heads.first().is_some_and(|head| after >= Some(head.attester)) {
                    return self.strike(node, Misbehaviour::ProtocolViolation, now, effects);
                }
                link.owes_heads = false;
                self.on_heads(node, heads, more, now, effects);
            }
            (Request::Have { nars: asked }, Some(Response::Have(nars))) => {
                self.on_availability(node, &asked, &nars, now, effects);
            }
            (Request::Statements { attester, from }, Some(Response::Items(items))) => {
                self.on_statements(node, attester, from, items, effects);
            }
            (Request::Proofs { attester }, Some(Response::Items(items))) => {
                let proof = |item: &UnverifiedEvidence| {
                    !matches!(item, UnverifiedEvidence::Statement(_)) && item.attester() == attester
                };
                if items.iter().all(proof) {
                    if !items.is_empty() {
                        self.ingest(node, items, Source::Proofs, effects);
                    }
                } else {
                    self.strike(node, Misbehaviour::ProtocolViolation, now, effects);
                }
            }
            (Request::Have { nars }, Some(Response::Busy)) => {
                self.on_availability_busy(node, nars, now)
            }
            (Request::Statements { attester, .. }, Some(Response::Busy) | None) => {
                // Another peer may have the entries. This peer will announce them again with its
                // next heads.
                link.forget_head(&attester);
                self.repair_after_failure(node);
            }
            (Request::Proofs { attester }, Some(Response::Busy) | None) => {
                link.forget_proofs(&attester);
                self.repair_after_failure(node);
            }
            (Request::Heads { .. }, Some(Response::Busy) | None) => {
                link.owes_heads = true;
                self.repair_after_failure(node);
            }
            (_, Some(Response::Busy) | None) => {}
            (_, Some(_)) => self.strike(node, Misbehaviour::ProtocolViolation, now, effects),
        }
    }

    /// Handles the answer to a request for a feed's entries, beginning with the entry `from`.
    fn on_statements(
        &mut self,
        node: NodeId,
        attester: AttesterKey,
        from: u64,
        items: Vec<UnverifiedEvidence>,
        effects: &mut Vec<Effect>,
    ) {
        let fits = |(n, item): (usize, &UnverifiedEvidence)| {
            matches!(item,
            UnverifiedEvidence::Statement(s)
                if s.statement().attester == attester && s.statement().seq == from + n as u64)
        };
        let Some(link) = self.links.get_mut(&node) else { return };

        if items.is_empty() {
            // The announcement may have been outdated, so this is not misbehaviour.
            link.forget_head(&attester);
        } else if items.iter().enumerate().all(fits) {
            self.ingest(node, items, Source::Statements { attester, from }, effects);
        } else {
            link.forget_head(&attester);
            self.strike(node, Misbehaviour::ProtocolViolation, self.now, effects);
        }
    }

    /// Handles the heads that a peer announces, and requests the next page if there is one.
    fn on_heads(
        &mut self,
        node: NodeId,
        heads: Vec<FeedHead>,
        more: bool,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let last = heads.last().map(|head| head.attester);
        self.pace_repairs(node, heads.len());
        for head in heads {
            self.on_head(node, head, now, effects);
        }
        let link = self.links.get_mut(&node).filter(|link| link.pages_left > 1);
        if let (true, Some(last), Some(link)) = (more, last, link) {
            link.pages_left -= 1;
            self.send_request(node, Request::Heads { after: Some(last) }, now, effects);
        }
    }

    /// Handles the head that a peer announces for one feed.
    fn on_head(&mut self, node: NodeId, head: FeedHead, now: Time, effects: &mut Vec<Effect>) {
        let attester = head.attester;
        let is_followed = self.follow.contains(&attester);
        let is_wanted = self.is_wanted(&attester);
        // Proofs against a followed key are requested even if the key has equivocated or reached
        // its daily limit.
        if !is_wanted && !is_followed {
            return;
        }
        let known = self.feeds.get(&attester).copied();
        if is_wanted {
            let announced = AnnouncedHead { len: head.len, last: Some(head.last) };
            self.record_announcement(node, attester, announced);
            if known.is_some_and(|known| announced.contradicts(&known)) {
                self.request_rival(node, &attester, now, effects);
            }
        }
        let Some(link) = self.links.get_mut(&node) else { return };
        if head.proofs != known.map(|known| known.proofs).unwrap_or_default()
            && (is_followed
                || link.pending + (link.queued_proofs.len() as u32) < UNKNOWN_PROOF_REQUESTS_MAX)
            && link.needs_proofs(head, is_followed)
        {
            link.queued_proofs.insert((is_followed, attester));
        }
    }

    /// Sends queued proof requests, giving priority to followed keys.
    fn request_proofs(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let mut due = Vec::new();
        for (node, link) in self.links.iter_mut() {
            let free_slots = link.pending..PROOF_REQUESTS_MAX;
            due.extend(free_slots.map_while(|_| Some((*node, link.queued_proofs.pop_last()?.1))));
        }
        for (node, attester) in due {
            self.send_request(node, Request::Proofs { attester }, now, effects);
        }
    }

    /// Records the head that a peer announces for a feed.
    fn record_announcement(&mut self, node: NodeId, attester: AttesterKey, head: AnnouncedHead) {
        let is_longer = self.is_within_reach(&attester, head.len);
        let Some(link) = self.links.get_mut(&node) else { return };
        if self.follow.contains(&attester) {
            link.announced.insert(attester, head);
            if is_longer {
                self.incomplete_feeds.insert(attester);
            }
        } else if is_longer && self.gap_max.is_none() {
            link.record_unknown(attester, head.len);
        }
    }

    /// Looks for peers that announce a feed with the same length as the local copy, but a different
    /// last entry. Requests that entry, because two entries with the same sequence number prove an
    /// equivocation.
    fn check_for_fork(&mut self, attester: &AttesterKey, now: Time, effects: &mut Vec<Effect>) {
        let Some(known) = self.feeds.get(attester).copied() else { return };
        let rival = |link: &Link| {
            link.announced.get(attester).is_some_and(|announced| announced.contradicts(&known))
        };
        let rivals = self.links.iter().filter(|(_, link)| rival(link)).map(|(node, _)| *node);
        for node in rivals.collect::<Vec<_>>() {
            self.request_rival(node, attester, now, effects);
        }
    }

    /// Requests the last entry of a feed from a peer that has announced a different last entry.
    fn request_rival(
        &mut self,
        node: NodeId,
        attester: &AttesterKey,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let Some(link) = self.links.get_mut(&node) else { return };
        link.forget_head(attester);
        let is_allowed =
            self.follow.contains(attester) || link.pending < UNKNOWN_PROOF_REQUESTS_MAX;
        if is_allowed && self.is_wanted(attester) {
            let from = self.feed_len(attester).saturating_sub(1);
            let request = Request::Statements { attester: *attester, from };
            self.send_request(node, request, now, effects);
        }
    }

    fn longest_announced(&self, attester: &AttesterKey) -> u64 {
        let announced = self.links.iter().filter_map(|(_, link)| link.announced.get(attester));
        announced.map(|head| head.len).max().unwrap_or(0)
    }

    /// Returns the feeds whose entries are being requested or stored.
    fn feeds_in_progress(&self) -> BTreeSet<AttesterKey> {
        let requested =
            self.pending_requests.values().filter_map(|pending| match pending.request {
                Request::Statements { attester, .. } => Some(attester),
                _ => None,
            });
        let arrived = self.tasks.values().filter_map(|task| match task.source {
            Source::Statements { attester, .. } => Some(attester),
            Source::Proofs | Source::Gossip { .. } => None,
        });
        requested.chain(arrived).collect()
    }

    /// Requests missing entries. Each feed is requested from one peer at a time: the one with the
    /// fewest strikes and, among those, the least busy one. Followed feeds come first.
    fn pull(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let mut in_progress = self.feeds_in_progress();
        self.pull_followed(&mut in_progress, now, effects);
        self.pull_unknown(&mut in_progress, now, effects);
    }

    fn pull_followed(
        &mut self,
        in_progress: &mut BTreeSet<AttesterKey>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let mut free_slots = FEED_REQUESTS_MAX.saturating_sub(in_progress.len());
        if free_slots == 0 || self.incomplete_feeds.is_empty() {
            return;
        }
        // Prefer peers without strikes: a few unresponsive peers could otherwise hold every request
        // slot for 30 seconds.
        let feeds: Vec<_> = self.incomplete_feeds.difference(in_progress).copied().collect();
        for without_strikes in [true, false] {
            for attester in &feeds {
                if free_slots == 0 {
                    return;
                }
                if in_progress.contains(attester) || !self.incomplete_feeds.contains(attester) {
                    continue;
                }
                let len = self.feed_len(attester);
                let has = |link: &Link| {
                    link.announced
                        .get(attester)
                        .is_some_and(|head| self.is_within_reach(attester, head.len))
                };
                let candidates = self.links.iter().filter(|(_, link)| has(link));
                let best =
                    candidates.min_by_key(|(node, link)| (link.strikes(now), link.pending, **node));
                let Some((node, link)) = best.filter(|_| self.is_wanted(attester)) else {
                    self.incomplete_feeds.remove(attester);
                    continue;
                };
                if without_strikes && link.strikes(now) > 0 {
                    continue;
                }
                self.send_request(
                    *node,
                    Request::Statements { attester: *attester, from: len },
                    now,
                    effects,
                );
                in_progress.insert(*attester);
                free_slots -= 1;
            }
        }
    }

    /// Requests missing entries of feeds that are not followed. Each peer is asked for one such feed
    /// at a time, so that a peer that announces many feeds cannot delay another peer's feeds.
    fn pull_unknown(
        &mut self,
        in_progress: &mut BTreeSet<AttesterKey>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let unknown = in_progress.iter().filter(|attester| !self.follow.contains(attester)).count();
        let mut free_slots = UNKNOWN_FEED_REQUESTS_MAX
            .saturating_sub(unknown)
            .min(FEED_REQUESTS_MAX.saturating_sub(in_progress.len()));
        if free_slots == 0 {
            return;
        }
        let asked: BTreeSet<NodeId> = self
            .pending_requests
            .values()
            .filter(|sent| {
                matches!(&sent.request,
                    Request::Statements { attester, .. } if !self.follow.contains(attester))
            })
            .map(|sent| sent.node)
            .collect();
        let has_feeds = |(node, link): &(&NodeId, &Link)| {
            !link.unknown.is_empty()
                && !asked.contains(node)
                && self.links.may_send_unknown(node, now)
        };
        let mut links: Vec<_> = self
            .links
            .iter()
            .filter(has_feeds)
            .map(|(node, link)| (link.strikes(now), link.pending, *node))
            .collect();
        links.sort_unstable();
        for (.., node) in links {
            if free_slots == 0 {
                return;
            }
            if let Some(attester) = self.next_unknown(node, in_progress) {
                let request = Request::Statements { attester, from: self.feed_len(&attester) };
                self.send_request(node, request, now, effects);
                in_progress.insert(attester);
                free_slots -= 1;
            }
        }
    }

    /// Returns the next unfollowed feed to request from a peer, discarding outdated announcements
    /// along the way.
    fn next_unknown(
        &mut self,
        node: NodeId,
        in_progress: &BTreeSet<AttesterKey>,
    ) -> Option<AttesterKey> {
        let announced = &self.links.get(&node)?.unknown;
        let is_needed = |attester: &AttesterKey, len: u64| {
            len > self.feed_len(attester) && self.is_wanted(attester)
        };
        let mut outdated = Vec::new();
        let mut next = None;
        for (attester, len) in announced {
            if !is_needed(attester, *len) {
                outdated.push(*attester);
            } else if !in_progress.contains(attester) {
                next = Some(*attester);
                break;
            }
        }
        let link = self.links.get_mut(&node)?;
        outdated.iter().for_each(|attester| link.forget_head(attester));
        next
    }

    fn on_gossip(
        &mut self,
        node: NodeId,
        message: u64,
        gossip: Option<Gossip>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let Some(Gossip(items)) = gossip else {
            effects.push(Effect::Relay { message, decision: Relay::Reject });
            return self.strike(node, Misbehaviour::ProtocolViolation, now, effects);
        };
        let is_allowed =
            self.links.get_mut(&node).is_some_and(|link| link.gossip.take(items.len() as u64, now));
        // Accept or ignore a message as a whole. Otherwise, unwanted statements could bypass the
        // limits by arriving in the same message as wanted ones.
        let wanted = items.iter().all(|item| self.is_item_wanted(item))
            && !items.iter().all(|item| self.is_known(item));
        let can_verify = is_allowed && wanted && self.tasks.len() < VERIFICATIONS_MAX;
        let unknown_cost = if can_verify { self.unknown_cost(&items) } else { 0 };
        if !can_verify || !self.links.take_unknown(&node, unknown_cost, now) {
            if wanted && items.iter().any(|item| self.follow.contains(&item.attester())) {
                self.repair(node);
            }
            return effects.push(Effect::Relay { message, decision: Relay::Ignore });
        }
        self.ingest(node, items, Source::Gossip { message }, effects);
    }

    /// Returns `true` if `item` is the last known entry of its feed, as is usually the case for
    /// duplicate gossip.
    fn is_known(&self, item: &UnverifiedEvidence) -> bool {
        let UnverifiedEvidence::Statement(item) = item else { return false };
        let statement = item.statement();
        let head = self.feeds.get(&statement.attester);
        head.is_some_and(|head| {
            statement.seq.checked_add(1) == Some(head.len) && item.id() == head.last
        })
    }

    fn ingest(
        &mut self,
        from: NodeId,
        items: Vec<UnverifiedEvidence>,
        source: Source,
        effects: &mut Vec<Effect>,
    ) {
        let task = self.next_id;
        self.next_id += 1;
        let sizes = items.iter().map(|item| (item.attester(), item.encoded_len() as u64)).collect();
        let proofs = items.iter().cloned().enumerate();
        let proofs =
            proofs.filter(|(_, item)| !matches!(item, UnverifiedEvidence::Statement(_))).collect();
        self.tasks.insert(task, Task { from, source, items: sizes, proofs });
        effects.push(Effect::Ingest { task, items });
    }

    /// Handles the result of verifying and storing a batch from a peer.
    fn on_ingested(
        &mut self,
        task: u64,
        results: &[IngestResult],
        heads: Vec<FeedHead>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let Some(Task { from, source, items, proofs }) = self.tasks.remove(&task) else { return };
        // Refused items can mention any number of keys, so a key without evidence must not use
        // memory or appear in the list of heads.
        let has_evidence = |head: &FeedHead| head.len > 0 || head.proofs != ProofsDigest::default();
        let is_relevant = |head: &FeedHead| {
            !self.unknown.is_removed(&head.attester)
                && (has_evidence(head) || self.feeds.contains_key(&head.attester))
        };
        let heads: Vec<FeedHead> = heads.into_iter().filter(is_relevant).collect();
        self.update_heads(heads, now, effects);
        for (n, proof) in proofs {
            if let Some(result) = results.get(n) {
                self.on_proof_ingested(proof, result, &source, now);
            }
        }
        for result in results {
            match result {
                IngestResult::Equivocation(proof) => {
                    self.equivocators.insert(proof.attester());
                    // This node created the proof, so publish it no matter how the statements
                    // arrived.
                    self.queue_gossip(Evidence::Equivocation(proof.clone()).into(), now);
                }
                IngestResult::Missing { attester, seq } if self.is_wanted(attester) => {
                    let announced = AnnouncedHead { len: seq.saturating_add(1), last: None };
                    self.record_announcement(from, *attester, announced);
                }
                IngestResult::New
                | IngestResult::Missing { .. }
                | IngestResult::Known
                | IngestResult::Refused
                | IngestResult::Forged
                | IngestResult::Failed => {}
            }
        }
        // This step may evict keys, so all other changes to those keys must be recorded first.
        for ((attester, bytes), result) in items.into_iter().zip(results) {
            if matches!(result, IngestResult::New | IngestResult::Equivocation(_)) {
                self.count_bytes(attester, bytes, effects);
            }
        }
        match source {
            Source::Gossip { message } => {
                effects.push(Effect::Relay { message, decision: relay_decision(results) });
            }
            Source::Statements { attester, from: first } => {
                let has_grown = self.feed_len(&attester) > first;
                if let Some(link) = self.links.get_mut(&from) {
                    if !has_grown {
                        // The peer's entries do not extend the local feed, so there is nothing to
                        // request.
                        link.forget_head(&attester);
                    } else if results.contains(&IngestResult::New) {
                        link.forgive_timeout();
                    }
                }
            }
            Source::Proofs => {}
        }
        if results.contains(&IngestResult::Forged) {
            self.strike(from, Misbehaviour::Forged, now, effects);
        }
    }

    fn on_proof_ingested(
        &mut self,
        proof: UnverifiedEvidence,
        result: &IngestResult,
        source: &Source,
        now: Time,
    ) {
        if matches!(proof, UnverifiedEvidence::Equivocation(_))
            && matches!(result, IngestResult::New | IngestResult::Known)
        {
            self.equivocators.insert(proof.attester());
        }
        // Publish new proofs from a response, because other peers may not have them yet. Proofs
        // from gossip are relayed anyway, and signed heads are not urgent.
        if matches!((source, result), (Source::Proofs, IngestResult::New))
            && !matches!(proof, UnverifiedEvidence::Head(_))
        {
            self.queue_gossip(proof, now);
        }
    }

    /// Treats overdue requests as failed, and gives the peer one strike for each of them.
    fn expire_requests(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let expired: Vec<u64> = self
            .pending_requests
            .iter()
            .filter(|(_, q)| q.deadline <= now)
            .map(|(request_id, _)| *request_id)
            .collect();
        for request_id in expired {
            // A strike for an earlier request may have disconnected the peer and removed this
            // request.
            let Some(node) = self.pending_requests.get(&request_id).map(|pending| pending.node)
            else {
                continue;
            };
            self.on_response(request_id, None, now, effects);
            self.strike(node, Misbehaviour::Timeout, now, effects);
        }
    }

    fn strike(&mut self, node: NodeId, reason: Misbehaviour, now: Time, effects: &mut Vec<Effect>) {
        if self.links.strike(node, reason, now) {
            self.on_disconnected(node, now, effects);
            effects.push(Effect::Disconnect { node, reason });
        }
    }

    /// Queues an item for publication. If the outbox is full, the item is dropped, but peers can
    /// still request it.
    fn queue_gossip(&mut self, item: UnverifiedEvidence, now: Time) {
        if self.outbox.len() < OUTBOX_ITEMS_MAX {
            self.outbox.push_back((now, item));
        }
    }

    fn publish(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let Some((since, _)) = self.outbox.front() else { return };
        let due = self.outbox.len() >= GOSSIP_ITEMS_MAX || since.after(GOSSIP_INTERVAL) <= now;
        if !due || now < self.publish_after {
            return;
        }
        let batch: Vec<_> =
            self.outbox.iter().take(GOSSIP_ITEMS_MAX).map(|(_, item)| item.clone()).collect();
        let n = count_fitting(&batch, protocol::limits::GOSSIP_BYTES_MAX);
        self.outbox.drain(..n);
        self.publish_after = now.after(GOSSIP_INTERVAL);
        let gossip = Gossip(batch.into_iter().take(n).collect());
        // A statement that is too large for gossip is sent only on request.
        if gossip.to_bytes().len() <= protocol::limits::GOSSIP_BYTES_MAX {
            effects.push(Effect::Publish { gossip });
        }
    }
}

/// Returns the decision about a gossip message, based on the results for its items.
fn relay_decision(results: &[IngestResult]) -> Relay {
    let is_news = |result: &IngestResult| {
        matches!(
            result,
            IngestResult::New | IngestResult::Missing { .. } | IngestResult::Equivocation(_)
        )
    };
    if results.contains(&IngestResult::Forged) {
        Relay::Reject
    } else if results.iter().any(is_news) {
        Relay::Accept
    } else {
        Relay::Ignore
    }
}
