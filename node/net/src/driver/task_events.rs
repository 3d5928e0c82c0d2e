//! Dispatches the events that tasks send to the event loop.

use replication::{IngestResult, Input};
use tracing::debug;

use super::{
    Driver, Event, LostFeed, NodeEvent,
    kept::{self, Ingested},
};

impl Driver {
    pub(super) fn on_task_event(&mut self, event: Event) {
        match event {
            Event::RequestReceived { peer, request, reply } => {
                self.on_request(peer, request, reply)
            }
            Event::MessageReceived { peer, request, reply } => {
                _ = reply.send(self.answer_message(peer, request))
            }
            Event::Greeted(greeted) => self.on_greeted(greeted),
            Event::HoldingsReceived { peer, signals } => {
                if let Some(link) = self.connected.get_mut(&peer) {
                    link.conversation.awaits_holdings = false;
                }
                signals.into_iter().for_each(|signal| self.signal(signal));
            }
            Event::FindPartial { nar, reply } => _ = reply.send(self.downloads.file(&nar)),
            Event::Query { query, reply } => self.on_query(query, reply),
            Event::ResponseReceived { request_id, response } => {
                self.input(Input::ResponseReceived { request_id, response })
            }
            Event::Ingested { task, result } => self.on_ingested(task, result),
            Event::FeedsMoved { result } => self.on_feeds_moved(result),
            Event::PartialOpened { nar, size, result } => self.on_partial_opened(nar, size, result),
            Event::PieceFinished { task, nar, result } => {
                debug!(%nar, ?result, "a request for a piece has ended");
                self.metrics.piece(result);
                self.downloads.task_ended(task, &nar, result);
                self.input(Input::PieceFinished { task, result });
            }
            Event::CompressedEnded { peer, archive, bytes } => {
                self.on_compressed_ended(peer, archive, bytes)
            }
            Event::ArchiveAdded { nar, result } => self.on_archive_added(nar, result),
            Event::Reported { peer, own, report } => self.on_report(&peer, own, report),
            Event::Warning(message) => self.warn(&message),
            Event::Open { peer, protocol, reply } => _ = reply.send(self.open(peer, protocol)),
            Event::PieceSent { bytes } => {
                self.upload.sent(bytes);
                self.metrics.sent(bytes);
            }
        }
    }

    fn on_ingested(&mut self, task: u64, result: Result<Ingested, String>) {
        let Ingested { results, heads } = result.unwrap_or_else(|warning| {
            self.warn(&warning);
            Ingested::default()
        });
        for head in &heads {
            debug!(key = %head.attester, entries = head.len, "received statements");
        }
        for result in &results {
            self.metrics.ingested(result);
            if let IngestResult::Equivocation(proof) = result {
                self.emit(NodeEvent::Equivocation { attester: proof.attester() });
            }
        }
        self.input(Input::Ingested { task, results, heads });
    }

    fn on_feeds_moved(&mut self, result: Result<(), LostFeed>) {
        self.is_moving_feeds = false;
        if let Err(LostFeed { attester, warning }) = result {
            self.warn(&warning);
            // Request the lost evidence again.
            if let Ok(feed) = kept::feed_state(&self.store, &self.unknown, &attester) {
                self.input(Input::LocalAppend { items: Vec::new(), heads: vec![feed.head] });
            }
        }
        self.follow();
    }
}
