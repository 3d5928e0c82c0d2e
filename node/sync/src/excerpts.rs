//! Keeps excerpts of long feeds, whose other parts are downloaded when a verdict needs them.

use std::sync::Arc;

use attest::group::Membership;
use mirror::{LightFeeds, Mirrors};
use protocol::key::AttesterKey;
use store::Store;

use crate::{Error, Event, GroupClient, Result, checkpoints::Gaps};

impl GroupClient {
    /// Fails unless the store has all entries of the voters' feeds.
    pub fn check_whole_feeds(&self, store: &Store) -> Result<()> {
        self.partial_feed(store)?.map_or(Ok(()), |key| Err(Error::PartialFeed(key)))
    }

    /// Returns a key whose feed is known to have entries that the store lacks.
    pub fn partial_feed(&self, store: &Store) -> Result<Option<AttesterKey>> {
        let excerpts = self.excerpts(self.files.membership()?.as_ref(), store, Gaps::Doubted)?;
        Ok(excerpts.and_then(|excerpts| Some(excerpts.feeds().first()?.0.attester())))
    }

    /// Returns the excerpts that go beyond the feeds in the store.
    pub fn light_feeds(&self, store: &Store) -> Result<Option<Arc<LightFeeds>>> {
        self.light_feeds_in(self.files.membership()?.as_ref(), store)
    }

    pub(crate) fn light_feeds_in(
        &self,
        group: Option<&Membership>,
        store: &Store,
    ) -> Result<Option<Arc<LightFeeds>>> {
        if let Some(last) = self.state.last() {
            return Ok(last.light);
        }
        if group.is_none() {
            return Ok(None);
        }
        self.load_light_feeds(store, None).map(Some)
    }

    pub(crate) fn load_light_feeds(
        &self,
        store: &Store,
        mirrors: Option<Arc<Mirrors>>,
    ) -> Result<Arc<LightFeeds>> {
        let roster = self.roster()?;
        let voters = roster.iter().map(|(_, attester)| attester.key).collect();

        let observer = self.observer.clone();
        let names = roster.clone();
        let on_unavailable = Box::new(move |key: &_| {
            observer.notify(Event::VotesUnavailable { key, name: names.name_of(key) })
        });
        let mut feeds = LightFeeds::load(store, &self.cache, voters, mirrors, on_unavailable)?;

        let observer = self.observer.clone();
        feeds.on_false_index = Box::new(move |key| {
            observer.notify(Event::FalseIndex { key, name: roster.name_of(key) })
        });
        Ok(feeds.into())
    }
}
