//! Notices the changes that other processes make to the store and to its files.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use attest::group::GroupFile;
use protocol::{
    evidence::{Evidence, KeyProofs},
    key::AttesterKey,
};
use replication::{DownloadError, Input};
use tokio::task::spawn_blocking;

use super::{DownloadState, Driver, Event, LostFeed, group::Group, kept};

/// A file and its last known modification time.
pub(super) struct Watched<F> {
    pub(super) file: F,
    path: PathBuf,
    changed: Option<SystemTime>,
}

impl<F> Watched<F> {
    pub(super) fn new(file: F, path: PathBuf) -> Self {
        let changed = modified(&path);
        Self { file, path, changed }
    }

    /// Like [`Self::new`], but an existing file counts as changed.
    pub(super) fn unread(file: F, path: PathBuf) -> Self {
        Self { file, path, changed: None }
    }

    /// Returns `true` if the file has changed since the last call.
    fn has_changed(&mut self) -> bool {
        let now = modified(&self.path);
        std::mem::replace(&mut self.changed, now) != now
    }
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

impl Driver {
    /// Handles changes that other processes have made to the roster, the peers and the store. Also
    /// dials peers and announces archives.
    pub(super) fn poll_files(&mut self) {
        if self.keys.has_changed() {
            self.read_own_key();
        }
        // Evidence may arrive while its attester is being added to the roster.
        let is_misplaced = !self.unknown.among(self.replicator.followed()).is_empty();
        self.read_changed_group();
        self.limit_gaps();
        if self.roster.has_changed() | self.checkpoints.has_changed() || is_misplaced {
            self.follow();
        }
        if self.peers.has_changed()
            && let Err(error) = self.read_peers()
        {
            self.warn(&error);
        }
        // Peers mistook this node for the temporary node that has just exited. Disconnect them, so
        // that they resend their subscriptions when they reconnect.
        if !self.store.is_client() && self.unknown.inherit_lock() {
            self.connected.keys().for_each(|peer| _ = self.swarm.disconnect_peer_id(*peer));
        }
        self.read_changed_feeds();
        for nar in self.downloads.unwatched() {
            self.input(Input::CancelDownload { nar });
            self.downloads.end(&nar, DownloadState::Failed { reason: DownloadError::NotFound });
        }
        for nar in self.tree_cache.take_damaged() {
            self.warn(&format!("{nar} was damaged on the disk, and is now in the quarantine"));
            self.vitals.add_news();
        }
        self.listen_again();
        self.update_reach();
        self.tend_downloads();
        self.choose_peers();
        self.greet_all();
        self.announce();
        self.notify_sync_waiters();
    }

    pub(super) fn read_changed_group(&mut self) {
        if !self.group_files.each_mut().map(Watched::has_changed).contains(&true) {
            return;
        }
        let old = std::mem::replace(&mut self.group, Group::read(self.store.home()));
        if old.first().is_some() && !GroupFile::new(self.store.home()).path().exists() {
            self.forget_group_nodes();
        }
        if old.read_access != self.group.read_access {
            self.table.repeat_announcements();
        }
        self.follow();
        // A damaged `peers.json` must not keep a removed reader admitted.
        self.classify_all();
        if let Err(error) = self.read_peers() {
            self.warn(&error);
        }
    }

    /// Handles evidence that this process or one of its store clients has added to the store.
    pub(super) fn read_changed_feeds(&mut self) {
        for attester in self.store.take_changed_feeds() {
            let before = self.replicator.head(&attester).map_or(0, |head| head.len);
            // The key's file in `unknown` may no longer line up with the feed in the store. Peers
            // will resend the remaining entries.
            if let Err(error) = self.unknown.remove(&attester) {
                self.warn(&error);
            }
            self.input(Input::UnknownRemoved { attester });
            match kept::new_evidence(&self.store, &self.unknown, &self.replicator, &attester) {
                Ok(Some((items, head))) => {
                    self.input(Input::LocalAppend { items, heads: vec![head] })
                }
                Ok(None) => {}
                Err(error) => self.warn(&error),
            }
            let evidence = self.store.key_evidence(&attester).unwrap_or_default();
            self.read_anchor(attester, &evidence);
            // If the key has a successor, the successor's feed must be followed, too.
            let affects_keys = evidence.iter().any(|item| !matches!(item, Evidence::Head(_)));
            if self.replicator.followed().contains(&attester) && affects_keys {
                self.follow();
            }
            if Some(attester) == self.own
                && let Err(error) = self.provide_own(before)
            {
                self.warn(&error);
            }
        }
    }

    pub(super) fn read_anchor(&mut self, attester: AttesterKey, evidence: &[Evidence]) {
        if let Some((seq, _)) = KeyProofs::from_iter(evidence).anchor {
            self.input(Input::Anchored { attester, seq });
        }
    }

    /// Updates the set of attesters whose feeds are followed.
    pub(super) fn follow(&mut self) {
        match kept::followed_attesters(&self.store, self.own) {
            Ok(attesters) if !self.unknown.among(&attesters).is_empty() => {
                self.move_feeds(attesters);
            }
            Ok(attesters) if *self.replicator.followed() == attesters => {}
            Ok(attesters) => self.input(Input::Follow { attesters }),
            // Keep following the previous attesters.
            Err(error) => self.warn(&error),
        }
    }

    /// Moves the feeds of newly followed attesters into the store. Then calls [`Self::follow`]
    /// again, because these feeds may name successors.
    fn move_feeds(&mut self, attesters: BTreeSet<AttesterKey>) {
        if std::mem::replace(&mut self.is_moving_feeds, true) {
            return;
        }
        let store = self.store.clone();
        let unknown = self.unknown.clone();
        let events = self.sender.clone();
        spawn_blocking(move || {
            let move_feed = |attester: &AttesterKey| {
                unknown.move_to_store(&store, attester).map_err(|error| LostFeed {
                    attester: *attester,
                    warning: format!("cannot store the feed of {attester}: {error}"),
                })
            };
            let result = unknown.among(&attesters).iter().try_for_each(move_feed);
            let _ = events.blocking_send(Event::FeedsMoved { result });
        });
    }
}
