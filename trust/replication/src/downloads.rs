//! Downloads archives (SPEC §18.3): decides which peer to ask for which piece, and when to give up.
//!
//! ```text
//! Download ─▶ which peers have it? ─▶ pieces, from several peers at once ─▶ AddArchive ─▶ done
//!                 └─ none ─▶ Search ─ none ─▶ DownloadFailed
//! ```
//!
//! A peer is asked for as many pieces at a time as it can send in two seconds. Once all pieces have
//! been requested, a peer with spare capacity is also asked for pieces that another peer is sending
//! too slowly. The first copy to arrive is used. A peer that sends corrupt data is banned
//! immediately.

mod sources;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{
    id::NarHash,
    limits::{PIECE_BYTES, REQUEST_ARCHIVES_MAX},
    message::Request,
};

use super::{
    DownloadError, Effect, Misbehaviour, NodeId, PieceResult, Replicator, Time,
    crowd::Crowd,
    limits::{
        AVAILABILITY_BUSY_MAX, DOWNLOADS_MAX, PEERS_PER_PIECE_MAX, PIECE_BUSY_MAX,
        PIECE_FAILURES_MAX, PIECE_REQUESTS_MAX, PIECE_REQUESTS_PER_PEER_MAX, PIECE_TIMEOUT,
        RETRY_DELAY, SEARCH_GRACE, SLOW_CHECK_INTERVAL, SLOW_PIECE, SLOW_PIECE_MIN, ZSTD_SPEED_MAX,
    },
    peers::Link,
};

/// All downloads in progress.
#[derive(Debug, Clone, Default)]
pub(super) struct Downloads {
    archives: BTreeMap<NarHash, Download>,
    /// Pending piece requests, by task id.
    pieces: BTreeMap<u64, PendingPiece>,
    /// Shuffles the order of equally rare pieces, unless it is 0.
    pub(super) salt: u64,
}

/// An archive that is being downloaded.
#[derive(Debug, Clone)]
struct Download {
    size: u64,
    /// Pieces that are neither stored nor requested.
    unrequested: BTreeSet<u64>,
    /// Requested pieces, each with the number of peers that have been asked for it.
    requested: BTreeMap<u64, usize>,
    /// Peers that have the archive or a part of it, each with its failure counts since it last
    /// delivered a piece.
    sources: BTreeMap<NodeId, Failures>,
    /// Peers that have failed too often. Announcing the archive again does not bring them back.
    dropped: BTreeSet<NodeId>,
    crowd: Crowd,
    search: SearchState,
    /// Time of the last received piece, or of the start.
    progress_at: Time,
    /// Time of the next attempt to find further sources.
    widen_at: Time,
}

/// Counts a peer's consecutive failures to deliver a piece.
#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    failed: u32,
    busy: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SearchState {
    /// No search has been started yet, because connected peers may have the archive.
    NotStarted,
    /// The search is running.
    Running,
    /// The search has ended. The peers that it found have until this time to connect.
    Grace(Time),
    /// No more peers are expected. If no known peer has the archive, the download fails.
    Exhausted,
    /// No search is needed because all pieces are stored and the archive is being verified.
    Verifying,
}

/// A pending request for a piece.
#[derive(Debug, Clone)]
struct PendingPiece {
    node: NodeId,
    nar: NarHash,
    piece: u64,
    requested_at: Time,
}

impl Downloads {
    /// Returns the time at which the next piece request or grace period expires.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        let pieces = self.pieces.values().map(|pending| pending.requested_at.after(PIECE_TIMEOUT));
        let searches = self.archives.values().filter_map(|download| match download.search {
            SearchState::Grace(time) => Some(time),
            SearchState::NotStarted
            | SearchState::Running
            | SearchState::Exhausted
            | SearchState::Verifying => None,
        });
        pieces.chain(searches).min()
    }

    /// Returns the number of downloads.
    pub(super) fn len(&self) -> usize {
        self.archives.len()
    }

    /// Returns the hashes of all wanted archives. A newly connected peer is asked which of them it
    /// has.
    pub(super) fn wanted(&self) -> BTreeSet<NarHash> {
        self.archives.keys().copied().collect()
    }
}

impl Link {
    /// Returns the maximum number of pieces to request from this peer at a time: as many as it can
    /// send in two seconds.
    fn capacity(&self) -> usize {
        let two_seconds = usize::try_from(2 * self.speed / PIECE_BYTES);
        match self.speed {
            0 => 2,
            _ => two_seconds.unwrap_or(usize::MAX).clamp(1, PIECE_REQUESTS_PER_PEER_MAX),
        }
    }
}

impl Replicator {
    pub(super) fn start_download(
        &mut self,
        nar: NarHash,
        size: u64,
        missing: BTreeSet<u64>,
        effects: &mut Vec<Effect>,
    ) {
        if self.downloads.archives.contains_key(&nar) {
            return;
        }
        if self.downloads.archives.len() >= DOWNLOADS_MAX {
            return effects.push(Effect::DownloadFailed { nar, reason: DownloadError::TooMany });
        }
        self.downloads.archives.insert(
            nar,
            Download {
                size,
                unrequested: missing,
                requested: BTreeMap::new(),
                sources: BTreeMap::new(),
                dropped: BTreeSet::new(),
                crowd: Crowd::default(),
                search: SearchState::NotStarted,
                progress_at: self.now,
                widen_at: self.now.after(sources::WIDEN_DELAY),
            },
        );
        self.links.iter_mut().for_each(|(_, link)| _ = link.unqueried.insert(nar));
        self.add_if_complete(nar, effects);
    }

    pub(super) fn end_download(&mut self, nar: NarHash, effects: &mut Vec<Effect>) {
        self.downloads.archives.remove(&nar);
        self.links.iter_mut().for_each(|(_, link)| _ = link.unqueried.remove(&nar));
        self.cancel_pieces(|pending| pending.nar == nar, effects);
    }

    /// Cancels all pending piece requests that match `filter`.
    fn cancel_pieces(&mut self, filter: impl Fn(&PendingPiece) -> bool, effects: &mut Vec<Effect>) {
        let tasks: Vec<u64> = self
            .downloads
            .pieces
            .iter()
            .filter(|(_, pending)| filter(pending))
            .map(|(task, _)| *task)
            .collect();
        for task in tasks {
            self.take_pending(task);
            effects.push(Effect::CancelPiece { task });
        }
    }

    /// Removes a pending request. If no other peer has been asked for its piece, the piece can be
    /// requested again.
    fn take_pending(&mut self, task: u64) -> Option<PendingPiece> {
        let pending = self.downloads.pieces.remove(&task)?;
        if let Some(link) = self.links.get_mut(&pending.node) {
            link.pieces = link.pieces.saturating_sub(1);
        }
        let download = self.downloads.archives.get_mut(&pending.nar);
        if let Some(archive) = download
            && let Some(count) = archive.requested.get_mut(&pending.piece)
        {
            *count -= 1;
            if *count == 0 {
                archive.requested.remove(&pending.piece);
                archive.unrequested.insert(pending.piece);
            }
        }
        Some(pending)
    }

    /// Handles a response that lists which of the `asked` archives a peer has.
    pub(super) fn on_availability(
        &mut self,
        node: NodeId,
        asked: &[NarHash],
        nars: &[NarHash],
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        if nars.iter().any(|nar| asked.binary_search(nar).is_err()) {
            return self.strike(node, Misbehaviour::ProtocolViolation, now, effects);
        }
        if let Some(link) = self.links.get_mut(&node) {
            link.busy_count = 0;
        }
        for nar in nars {
            if let Some(download) = self.downloads.archives.get_mut(nar) {
                download.crowd.remove(&node);
                download.add_source(node);
            }
        }
    }

    /// Handles a peer that is too busy to list its archives. The peer is asked again, but only a
    /// limited number of times.
    pub(super) fn on_availability_busy(&mut self, node: NodeId, asked: Vec<NarHash>, now: Time) {
        let wanted = asked.into_iter().filter(|nar| self.downloads.archives.contains_key(nar));
        if let Some(link) = self.links.get_mut(&node) {
            link.busy_count += 1;
            if link.busy_count < AVAILABILITY_BUSY_MAX {
                link.unqueried.extend(wanted);
            }
            link.resume_at = now.after(RETRY_DELAY);
        }
    }

    /// Removes a disconnected peer from all downloads.
    pub(super) fn remove_source(&mut self, node: NodeId, effects: &mut Vec<Effect>) {
        self.downloads.archives.values_mut().for_each(|download| download.forget_peer(&node));
        self.cancel_pieces(|pending| pending.node == node, effects);
    }

    pub(super) fn on_piece(
        &mut self,
        task: u64,
        piece: PieceResult,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let concurrent =
            self.downloads.pieces.get(&task).and_then(|pending| self.links.get(&pending.node));
        let concurrent = concurrent.map_or(1, |link| link.pieces);
        // A task that is no longer pending was cancelled, so its result is ignored.
        let Some(PendingPiece { node, nar, piece: number, requested_at }) = self.take_pending(task)
        else {
            return;
        };
        let Some(download) = self.downloads.archives.get_mut(&nar) else { return };
        match piece {
            PieceResult::Received { bytes } => {
                download.unrequested.remove(&number);
                download.requested.remove(&number);
                download.crowd.stored.insert(number);
                download.progress_at = now;
                // If this source goes away, another search may find it again.
                if download.search != SearchState::Running {
                    download.search = SearchState::NotStarted;
                }
                download.sources.entry(node).and_modify(|failures| *failures = Failures::default());
                if let Some(link) = self.links.get_mut(&node) {
                    let millis = now.0.saturating_sub(requested_at.0).max(1);
                    let speed =
                        bytes.saturating_mul(1000).saturating_mul(concurrent as u64) / millis;
                    link.speed =
                        if link.speed == 0 { speed } else { (3 * link.speed + speed) / 4 }.max(1);
                }
                // Cancel requests to other peers for the same piece.
                self.cancel_pieces(
                    |pending| pending.nar == nar && pending.piece == number,
                    effects,
                );
                self.add_if_complete(nar, effects);
            }
            PieceResult::Absent => download.drop_source(node),
            PieceResult::Busy | PieceResult::Failed => {
                if let Some(failures) = download.sources.get_mut(&node) {
                    match piece {
                        PieceResult::Busy => failures.busy += 1,
                        _ => failures.failed += 1,
                    }
                    if failures.failed >= PIECE_FAILURES_MAX || failures.busy >= PIECE_BUSY_MAX {
                        download.drop_source(node);
                    }
                }
                if let Some(link) = self.links.get_mut(&node) {
                    link.resume_at = now.after(RETRY_DELAY);
                }
            }
            PieceResult::Corrupt => self.strike(node, Misbehaviour::CorruptPiece, now, effects),
            PieceResult::Disk => self.fail_download(nar, DownloadError::Disk, effects),
        }
    }

    /// Adds the archive to the store if all its pieces have arrived.
    fn add_if_complete(&mut self, nar: NarHash, effects: &mut Vec<Effect>) {
        let Some(download) = self.downloads.archives.get_mut(&nar) else { return };
        if download.unrequested.is_empty()
            && download.requested.is_empty()
            && download.search != SearchState::Verifying
        {
            download.search = SearchState::Verifying;
            effects.push(Effect::AddArchive { nar });
        }
    }

    /// Handles the result of adding an archive to the store.
    pub(super) fn on_archive_added(
        &mut self,
        nar: NarHash,
        result: Result<(), DownloadError>,
        effects: &mut Vec<Effect>,
    ) {
        match result {
            Ok(()) => self.end_download(nar, effects),
            // The guard ignores a late result from an earlier, cancelled download of the same
            // archive.
            Err(reason)
                if self
                    .downloads
                    .archives
                    .get(&nar)
                    .is_some_and(|download| download.search == SearchState::Verifying) =>
            {
                self.fail_download(nar, reason, effects);
            }
            Err(_) => {}
        }
    }

    fn fail_download(&mut self, nar: NarHash, reason: DownloadError, effects: &mut Vec<Effect>) {
        self.end_download(nar, effects);
        effects.push(Effect::DownloadFailed { nar, reason });
    }

    /// Handles the end of a search for nodes that have an archive. The node may still be connecting
    /// to the peers that were found.
    pub(super) fn on_search_ended(&mut self, nar: NarHash, now: Time) {
        if let Some(download) = self.downloads.archives.get_mut(&nar)
            && download.search == SearchState::Running
        {
            download.search = SearchState::Grace(now.after(SEARCH_GRACE));
        }
    }

    /// Advances all downloads: asks peers which archives they have, requests pieces, and gives up
    /// on archives that no peer has.
    pub(super) fn advance_downloads(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let is_late =
            |(_, pending): &(&u64, &PendingPiece)| pending.requested_at.after(PIECE_TIMEOUT) <= now;
        let late: Vec<u64> =
            self.downloads.pieces.iter().filter(is_late).map(|(task, _)| *task).collect();
        for task in late {
            effects.push(Effect::CancelPiece { task });
            self.on_piece(task, PieceResult::Failed, now, effects);
        }
        self.request_availability(now, effects);
        // A download that fails here frees its slots for other downloads.
        self.search(now, effects);
        self.request_pieces(now, effects);
    }

    fn request_availability(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let is_ready = |link: &Link| {
            !link.unqueried.is_empty() && !link.availability_pending && link.resume_at <= now
        };
        let nodes: Vec<_> =
            self.links.iter().filter(|(_, l)| is_ready(l)).map(|(node, _)| *node).collect();
        for node in nodes {
            let Some(link) = self.links.get_mut(&node) else { continue };
            let nars: Vec<_> = link.unqueried.iter().take(REQUEST_ARCHIVES_MAX).copied().collect();
            nars.iter().for_each(|nar| _ = link.unqueried.remove(nar));
            link.availability_pending = true;
            self.send_request(node, Request::Have { nars }, now, effects);
        }
    }

    fn request_pieces(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let wanted: Vec<NarHash> = self.downloads.archives.keys().copied().collect();
        for nar in wanted {
            // Start with the fastest peer. Request one piece from each peer in turn, to keep them
            // all busy.
            let mut sources: Vec<NodeId> =
                self.downloads.archives[&nar].sources.keys().copied().collect();
            sources.sort_by_key(|node| {
                std::cmp::Reverse(self.links.get(node).map_or(0, |link| link.speed))
            });
            loop {
                let mut requested = false;
                for node in &sources {
                    if self.downloads.pieces.len() >= PIECE_REQUESTS_MAX {
                        return;
                    }
                    requested |= self.request_piece(nar, *node, now, effects);
                }
                if !requested {
                    break;
                }
            }
        }
    }

    /// Requests one more piece from a peer. Returns `false` if the peer has no spare capacity, or
    /// if there is no piece left to request.
    fn request_piece(
        &mut self,
        nar: NarHash,
        node: NodeId,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let Some(link) = self
            .links
            .get(&node)
            .filter(|link| link.pieces < link.capacity() && link.resume_at <= now)
        else {
            return false;
        };
        let speed = link.speed;
        // A new link has the speed 0. Most programs have only one piece, so they would never be
        // compressed if the link had to prove slow first.
        let zstd = speed < ZSTD_SPEED_MAX;
        let download = &self.downloads.archives[&nar];
        let Some(piece) = download
            .crowd
            .rarest(&node, &download.unrequested, self.downloads.salt)
            .or_else(|| self.slow_piece(nar, node, speed, now))
        else {
            return false;
        };
        let task = self.next_id;
        self.next_id += 1;
        let size = download.size;
        if let Some(archive) = self.downloads.archives.get_mut(&nar) {
            archive.unrequested.remove(&piece);
            *archive.requested.entry(piece).or_default() += 1;
        }
        if let Some(link) = self.links.get_mut(&node) {
            link.pieces += 1;
        }
        self.downloads.pieces.insert(task, PendingPiece { node, nar, piece, requested_at: now });
        effects.push(Effect::DownloadPiece { task, node, nar, size, piece, zstd });
        true
    }

    /// Returns a piece that another peer is sending too slowly. A piece is too slow if it has
    /// already taken at least twice as long as this peer would need.
    fn slow_piece(&self, nar: NarHash, node: NodeId, speed: u64, now: Time) -> Option<u64> {
        let expected = match (PIECE_BYTES * 1000).checked_div(speed) {
            Some(millis) => Duration::from_millis(millis).max(SLOW_PIECE_MIN),
            None => SLOW_PIECE,
        };
        // Until the end, a second copy would only take the place of a missing piece.
        let download =
            self.downloads.archives.get(&nar).filter(|download| download.unrequested.is_empty())?;
        let from_others = self
            .downloads
            .pieces
            .values()
            .filter(|pending| pending.nar == nar && pending.node != node)
            .filter(|pending| download.crowd.has(&node, pending.piece));
        let slow = from_others.filter(|pending| pending.requested_at.after(2 * expected) <= now);
        let slow = slow.filter(|pending| {
            download.requested.get(&pending.piece).is_some_and(|peers| *peers < PEERS_PER_PIECE_MAX)
        });
        slow.min_by_key(|pending| (pending.requested_at, pending.piece)).map(|coming| coming.piece)
    }

    /// Starts a search for each archive that no connected peer has. If the search has already ended
    /// without success, the download fails.
    fn search(&mut self, now: Time, effects: &mut Vec<Effect>) {
        for download in self.downloads.archives.values_mut() {
            if matches!(download.search, SearchState::Grace(time) if time <= now) {
                download.search = SearchState::Exhausted;
            }
        }
        let has_no_source = |download: &Download| {
            download.is_starved(now) && download.search != SearchState::Verifying
        };
        let downloads =
            self.downloads.archives.iter().filter(|(_, download)| has_no_source(download));
        for nar in downloads.map(|(nar, _)| *nar).collect::<Vec<_>>() {
            if self.may_get_source(&nar) {
                continue;
            }
            let Some(download) = self.downloads.archives.get_mut(&nar) else { continue };
            match download.search {
                SearchState::NotStarted => {
                    download.search = SearchState::Running;
                    effects.push(Effect::Search { nar });
                }
                SearchState::Exhausted => self.fail_download(nar, DownloadError::NotFound, effects),
                SearchState::Running | SearchState::Grace(_) | SearchState::Verifying => {}
            }
        }
    }

    /// Returns `true` if at least one connected peer has not yet reported whether it has the
    /// archive.
    fn may_get_source(&self, nar: &NarHash) -> bool {
        let asks_about =
            |request: &Request| matches!(request, Request::Have { nars } if nars.contains(nar));
        self.links.iter().any(|(_, link)| link.unqueried.contains(nar))
            || self.pending_requests.values().any(|pending| asks_about(&pending.request))
    }

    /// Returns the time of the next check for slow pieces, and for peers that can be asked again.
    pub(super) fn next_slow_check(&self, now: Time) -> Option<Time> {
        let may_duplicate = self
            .downloads
            .archives
            .values()
            .any(|download| download.unrequested.is_empty() && download.sources.len() > 1);
        let resting =
            self.links.iter().map(|(_, link)| link.resume_at).filter(|rest| *rest > now).min();
        let has_unrequested =
            self.downloads.archives.values().any(|download| !download.unrequested.is_empty());
        let rest = resting.filter(|_| has_unrequested);
        let recheck = (may_duplicate && !self.downloads.pieces.is_empty())
            .then(|| now.after(SLOW_CHECK_INTERVAL));
        rest.into_iter().chain(recheck).min()
    }

    pub(super) fn check_downloads(&self) {
        let Downloads { archives, pieces, .. } = &self.downloads;
        assert!(archives.len() <= DOWNLOADS_MAX, "{} downloads", archives.len());
        assert!(pieces.len() <= PIECE_REQUESTS_MAX, "{} requested pieces", pieces.len());
        let mut requested: BTreeMap<NarHash, BTreeMap<u64, BTreeSet<NodeId>>> = BTreeMap::new();
        for PendingPiece { node, nar, piece, .. } in pieces.values() {
            assert!(
                self.links.get(node).is_some(),
                "a piece is requested from a disconnected peer"
            );
            assert!(archives.contains_key(nar), "a piece of an archive that is not downloaded");
            let nodes = requested.entry(*nar).or_default().entry(*piece).or_default();
            assert!(nodes.insert(*node), "{node:?} is asked twice for one piece");
        }
        for (node, link) in self.links.iter() {
            let count = pieces.values().filter(|pending| pending.node == *node).count();
            assert_eq!(link.pieces, count, "pieces that are requested from {node:?}");
            assert!(count <= PIECE_REQUESTS_PER_PEER_MAX, "{count} pieces from {node:?}");
            assert!(
                link.unqueried.iter().all(|nar| archives.contains_key(nar)),
                "{node:?} is to be asked about an archive that is not downloaded"
            );
        }
        for (nar, download) in archives {
            let requested = requested.remove(nar).unwrap_or_default();
            download.check(requested.iter().map(|(piece, nodes)| (*piece, nodes.len())).collect());
            assert!(
                download.sources.keys().all(|node| self.links.get(node).is_some()),
                "a disconnected peer is a source"
            );
            assert!(
                !download.sources.is_empty()
                    || !matches!(download.search, SearchState::NotStarted | SearchState::Exhausted)
                    || self.may_get_source(nar),
                "nothing is done for a download without a source"
            );
        }
    }
}

impl Download {
    /// Panics if an invariant does not hold. `requested` contains each requested piece, with the
    /// number of peers that have been asked for it.
    fn check(&self, requested: BTreeMap<u64, usize>) {
        assert_eq!(self.requested, requested, "the numbers of requests for pieces");
        for (piece, nodes) in &requested {
            assert!(*nodes <= PEERS_PER_PIECE_MAX, "{nodes} peers are asked for piece {piece}");
            assert!(!self.unrequested.contains(piece), "piece {piece} is requested and is not");
        }
        assert_eq!(
            self.unrequested.is_empty() && self.requested.is_empty(),
            self.search == SearchState::Verifying,
            "an archive is verified once all its pieces are there"
        );
        for Failures { failed, busy } in self.sources.values() {
            assert!(*failed < PIECE_FAILURES_MAX, "a source has failed {failed} times");
            assert!(*busy < PIECE_BUSY_MAX, "a source was busy {busy} times");
        }
    }
}
