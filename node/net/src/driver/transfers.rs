//! Starts and ends downloads and uploads, and exchanges holdings with peers (SPEC §18.3).

use std::time::Instant;

use futures::future::join_all;
use libp2p::{PeerId, Stream, multiaddr::Protocol};
use protocol::{id::NarHash, message::PieceRequest, output::Output, swarm::Message};
use replication::{DownloadError, Input, NodeId, signals::Signal};
use store::AddArchiveError;
use tokio::{
    sync::{OwnedSemaphorePermit, oneshot, watch},
    task::spawn_blocking,
};
use tracing::debug;

use super::{
    DownloadState, Driver, Event, NodeEvent, STREAM_TIMEOUT,
    blobs::{self, PartialFile},
    compressed, requests,
    uploads::{self, Supply},
};
use crate::node_id;

/// Maximum number of archives whose holdings one peer gets at once.
const HOLDINGS_AT_ONCE_MAX: usize = 4;

impl Driver {
    pub(super) fn start_download(
        &mut self,
        nar: NarHash,
        size: u64,
        reply: oneshot::Sender<watch::Receiver<DownloadState>>,
    ) {
        if let Some(watch) = self.downloads.watch(&nar) {
            let _ = reply.send(watch);
            return;
        }
        let _ = reply.send(self.downloads.begin(nar, size));
        if self.store.contains(&nar) {
            return self.downloads.end(&nar, DownloadState::Done);
        }

        let archive = Output { nar, size };
        if !self.request_compressed(archive) {
            self.open_partial(archive);
        }
    }

    /// Begins to download an archive in pieces.
    pub(super) fn open_partial(&self, Output { nar, size }: Output) {
        let store = self.store.clone();
        let events = self.sender.clone();
        spawn_blocking(move || {
            let result = PartialFile::new(&store, &nar, size).map_err(|error| error.to_string());
            let _ = events.blocking_send(Event::PartialOpened { nar, size, result });
        });
    }

    pub(super) fn on_partial_opened(
        &mut self,
        nar: NarHash,
        size: u64,
        result: Result<Option<PartialFile>, String>,
    ) {
        match result {
            Ok(Some(file)) => {
                if let Some(missing) = self.downloads.opened(&nar, file) {
                    self.input(Input::Download { nar, size, missing });
                }
            }
            // The archive was completed elsewhere while this download was waiting for the partial
            // file.
            Ok(None) => self.downloads.end(&nar, DownloadState::Done),
            Err(warning) => {
                self.warn(&warning);
                self.download_failed(nar, DownloadError::Disk);
            }
        }
    }

    pub(super) fn start_piece(&mut self, task: u64, node: NodeId, request: PieceRequest) {
        let Some(peer) = node_id::to_peer_id(&node) else { return };
        let Some(file) = self.downloads.file(&request.nar) else { return };
        self.keep_for_transfer(peer);
        self.downloads.provider_found(&request.nar, peer);
        // Others that download the archive can now find this node.
        self.table.provide([request.nar]);
        let stream = self.open(peer, crate::BLOB);
        let events = self.sender.clone();
        let handle = tokio::spawn(async move {
            let result = blobs::download_piece(stream, request, file).await;
            let _ = events.send(Event::PieceFinished { task, nar: request.nar, result }).await;
        });
        self.downloads.add_task(task, peer, handle.abort_handle());
    }

    /// Moves an archive whose pieces have all arrived into the store.
    pub(super) fn add_archive(&self, nar: NarHash) {
        let Some(file) = self.downloads.file(&nar) else { return };
        let store = self.store.clone();
        let events = self.sender.clone();
        spawn_blocking(move || {
            let result = blobs::add_to_store(&store, &file);
            let _ = events.blocking_send(Event::ArchiveAdded { nar, result });
        });
    }

    pub(super) fn on_archive_added(&mut self, nar: NarHash, result: Result<(), AddArchiveError>) {
        let result = match result {
            Ok(()) => {
                self.finish_download(nar);
                Ok(())
            }
            Err(error) => {
                self.warn(&error);
                Err(if error.blames_sender() {
                    DownloadError::Corrupt
                } else {
                    DownloadError::Disk
                })
            }
        };
        self.input(Input::ArchiveAdded { nar, result });
    }

    pub(super) fn finish_download(&mut self, nar: NarHash) {
        self.downloads.end(&nar, DownloadState::Done);
        self.emit(NodeEvent::Fetched { nar });
        self.table.provide([nar]);
    }

    pub(super) fn download_failed(&mut self, nar: NarHash, reason: DownloadError) {
        self.metrics.download_failed(reason);
        self.downloads.explain(nar, &self.connected.keys().copied().collect());
        self.downloads.end(&nar, DownloadState::Failed { reason });
        self.emit(NodeEvent::NotFetched { nar, reason });
    }

    /// Keeps a peer, and the relay through which it is connected, from being shed.
    pub(super) fn keep_for_transfer(&mut self, peer: PeerId) {
        let now = self.now();
        self.dials.peering.used(&peer, now);
        for part in self.connected.get(&peer).iter().flat_map(|link| &link.address) {
            if let Protocol::P2p(relay) = part {
                self.dials.peering.used(&relay, now);
            }
        }
    }

    /// Sends the holdings that are due, and looks for further sources.
    pub(super) fn tend_downloads(&mut self) {
        if self.downloads.is_empty() {
            return;
        }
        self.signal(Signal::Widen);
        self.downloads.senders().into_iter().for_each(|peer| self.keep_for_transfer(peer));
        let ready = self.connected.iter().filter(|(peer, link)| {
            !link.conversation.awaits_holdings
                && !link.conversation.is_mute()
                && self.uploads_to(peer)
        });
        for peer in Vec::from_iter(ready.map(|(peer, _)| *peer)) {
            self.send_holdings(peer);
        }
    }

    fn send_holdings(&mut self, peer: PeerId) {
        let Some(node) = node_id::from_peer_id(&peer) else { return };
        let due = self.replicator.due_holdings(node).into_iter().take(HOLDINGS_AT_ONCE_MAX);
        let exchanges = Vec::from_iter(due.filter_map(|nar| {
            let ours = Message::Holdings(nar, self.replicator.holdings_for(node, &nar)?);
            let response = self.exchange(peer, ours, STREAM_TIMEOUT);
            Some(async move {
                let holdings = match response.await.ok()? {
                    Message::Holdings(about, theirs) if about == nar => Some(theirs),
                    _ => None,
                };
                Some(Signal::Holdings { node, nar, holdings })
            })
        }));
        let Some(link) = self.connected.get_mut(&peer).filter(|_| !exchanges.is_empty()) else {
            return;
        };
        link.conversation.awaits_holdings = true;
        let events = self.sender.clone();
        tokio::spawn(async move {
            let signals = join_all(exchanges).await.into_iter().flatten().collect();
            let _ = events.send(Event::HoldingsReceived { peer, signals }).await;
        });
    }

    /// Returns `false` if this node must seem to have no archives.
    pub(super) fn uploads_to(&self, peer: &PeerId) -> bool {
        self.upload.is_enabled() && self.is_reader(peer)
    }

    /// Returns `None` if a peer may not download, or if there are too many uploads.
    fn reserve_upload(&mut self, peer: PeerId) -> Option<[OwnedSemaphorePermit; 2]> {
        let of_peer = self.connected.get(&peer)?.upload_slots.clone();
        let of_class = self.slots[self.classes.class(&peer)].uploads.clone();
        let slots = [of_peer.try_acquire_owned().ok()?, of_class.try_acquire_owned().ok()?];

        let percent = self.classes.budget(&peer).rate_percent;
        if !self.uploads_to(&peer) || !self.upload.reserve(Instant::now(), percent) {
            return None;
        }
        self.keep_for_transfer(peer);
        Some(slots)
    }

    /// Handles a request for a small archive or a patch. A peer whose stream is dropped asks for
    /// pieces next.
    pub(super) fn handle_compressed_request(&mut self, peer: PeerId, mut stream: Stream) {
        let Some(slots) = self.reserve_upload(peer) else { return };
        let store = self.store.clone();
        let events = self.sender.clone();
        tokio::spawn(async move {
            let bytes = compressed::send(store, &mut stream).await.unwrap_or(0);
            drop(slots);
            let _ = events.send(Event::PieceSent { bytes }).await;
        });
    }

    /// Handles a request for a piece of an archive. If there are too many uploads, responds that
    /// this node is busy.
    pub(super) fn handle_piece_request(&mut self, peer: PeerId, mut stream: Stream) {
        let Some(slots) = self.reserve_upload(peer) else {
            let refusals = self.slots[self.classes.class(&peer)].refusals.clone();
            if let Ok(slot) = refusals.try_acquire_owned() {
                tokio::spawn(uploads::refuse(stream, self.uploads_to(&peer), slot));
            }
            return;
        };
        let store = self.store.clone();
        let trees = self.tree_cache.clone();
        let events = self.sender.clone();
        tokio::spawn(async move {
            let upload = async {
                let request = uploads::read_request(&mut stream).await?;
                debug!(%peer, nar = %request.nar, piece = request.piece, "a peer requests a piece");
                let partial =
                    requests::ask(&events, |reply| Event::FindPartial { nar: request.nar, reply })
                        .await?;
                Supply { store, trees, partial }.send(&mut stream, request).await.ok()
            };
            let bytes = upload.await.unwrap_or(0);
            drop(slots);
            let _ = events.send(Event::PieceSent { bytes }).await;
        });
    }
}
