//! Answers the commands and queries of this machine's processes.

use protocol::secret::Secret;
use replication::Input;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::{Command, Driver};
use crate::query::Query;

/// Maximum number of callers that can wait for the feeds to be in sync, and maximum number of
/// callers that can wait for the same lookup.
const SYNC_WAITERS_MAX: usize = 64;
const LOOKUP_WAITERS_MAX: usize = 16;

impl Driver {
    pub(super) fn on_command(&mut self, command: Command) {
        match command {
            Command::Status(reply) => {
                // The caller may have just changed the key or the peers.
                self.poll_files();
                let _ = reply.send(self.status());
            }
            Command::Metrics(reply) => {
                let status = self.status();
                let _ = reply.send(self.metrics.text(&status));
            }
            Command::WaitForSync(reply) => {
                // The caller may have just changed the roster or the peers.
                self.poll_files();
                self.sync_waiters.retain(|waiter| !waiter.is_closed());
                // If too many callers are waiting, give up immediately.
                if self.sync_waiters.len() >= SYNC_WAITERS_MAX {
                    let _ = reply.send(false);
                } else {
                    self.sync_waiters.push(reply);
                    self.notify_sync_waiters();
                }
            }
            Command::Download { nar, size, reply } => self.start_download(nar, size, reply),
            Command::PublishRebuildRequest(request) => {
                self.input(Input::LocalRebuildRequest { request })
            }
            Command::RebuildRequests(reply) => {
                let _ = reply.send(self.replicator.rebuild_requests(self.now()).cloned().collect());
            }
            Command::Lookup { key, reply } => {
                let waiters = self.lookup_waiters.entry(key).or_default();
                // If too many callers are waiting for the same lookup, respond immediately that
                // nothing was found.
                if waiters.len() < LOOKUP_WAITERS_MAX {
                    waiters.push(reply);
                    self.input(Input::Lookup { lookup: key });
                } else {
                    let _ = reply.send(None);
                }
            }
            // `run` handles this command.
            Command::Stop => {}
        }
    }

    pub(super) fn on_query(&mut self, query: Query, reply: oneshot::Sender<Value>) {
        let answer = match query {
            Query::Introduce(tickets) => {
                self.introduce(&tickets);
                self.choose_peers();
                Value::Null
            }
            Query::Versions { number, secret } => {
                let files = self.request_version(number, secret.map(Secret));
                tokio::spawn(async move { reply.send(json!(files.await)) });
                return;
            }
            Query::Tails => {
                let tails = self.request_tails();
                tokio::spawn(async move { reply.send(json!(tails.await)) });
                return;
            }
            Query::Holdings(nars) => {
                let held = self.request_holdings(nars);
                tokio::spawn(async move { reply.send(json!(held.await)) });
                return;
            }
            Query::Base { nar, base } => {
                self.downloads.set_base(nar, base);
                Value::Null
            }
            Query::GroupPeers => json!(self.group_peers()),
            Query::Shortage(nar) => json!(self.downloads.shortage(&nar)),
        };
        let _ = reply.send(answer);
    }

    /// Notifies the waiting callers if the feeds are in sync.
    pub(super) fn notify_sync_waiters(&mut self) {
        let has_tried_all = || {
            self.dials.peering.is_settled(self.now())
                && !self.connected.values().any(|link| link.conversation.is_opening())
        };
        if !self.sync_waiters.is_empty() && has_tried_all() && self.replicator.is_synced(self.now())
        {
            self.sync_waiters.drain(..).for_each(|waiter| _ = waiter.send(true));
        }
    }
}
