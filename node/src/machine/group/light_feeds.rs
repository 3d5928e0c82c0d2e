//! Keeps excerpts of long feeds, and gets the whole feeds for the operations that need them.

use std::sync::Arc;

use mirror::{LightFeeds, Mirrors};
use protocol::key::AttesterKey;
use store::Store;

use crate::machine::{
    Call, Event, MemberError, Result, notice::Notice, purpose::Feeds, results::briefings::Gaps,
};

impl Call {
    /// Returns a call that downloads even long feeds completely, to audit or to relay them.
    #[must_use]
    pub fn with_whole_feeds(&self) -> Self {
        self.with(|request| {
            request.feeds = Feeds::Whole;
            request.is_for_results = false;
            request.contact = Arc::default();
        })
    }

    /// Replaces all excerpts with whole feeds, for an operation that searches the store's
    /// statements.
    pub fn require_whole_feeds(&self, store: &Arc<Store>) -> Result<()> {
        if self.partial_feed(store)?.is_none() {
            return Ok(());
        }

        let whole = self.with_whole_feeds();
        whole.ask_mirrors(store)?;
        self.take_contact_from(&whole);

        match self.partial_feed(store)? {
            Some(key) => Err(MemberError::PartialFeed(key).into()),
            None => Ok(()),
        }
    }

    /// Returns a key whose feed is known to have entries that the store lacks.
    pub(crate) fn partial_feed(&self, store: &Store) -> Result<Option<AttesterKey>> {
        let excerpts = self.excerpts(store, Gaps::Doubted)?;
        Ok(excerpts.and_then(|excerpts| Some(excerpts.feeds().first()?.0.attester())))
    }

    /// Returns the excerpts that go beyond the feeds in the store.
    pub(crate) fn light_feeds(&self, store: &Store) -> Result<Option<Arc<LightFeeds>>> {
        if let Some(contact) = self.last_contact() {
            return Ok(contact.light);
        }
        if self.machine.group()?.is_none() {
            return Ok(None);
        }
        self.load_light_feeds(store, None).map(Some)
    }

    pub(crate) fn load_light_feeds(
        &self,
        store: &Store,
        mirrors: Option<Arc<Mirrors>>,
    ) -> Result<Arc<LightFeeds>> {
        let roster = self.attesters()?;
        let voters = roster.iter().map(|(_, attester)| attester.key).collect();

        let frontend = self.machine.frontend.clone();
        let names = roster.clone();
        let on_unavailable = Box::new(move |key: &_| {
            frontend.notify(Event::VotesUnavailable { key, name: names.name_of(key) })
        });
        let mut feeds =
            LightFeeds::load(store, self.machine.cache(), voters, mirrors, on_unavailable)?;

        let frontend = self.machine.frontend.clone();
        feeds.on_false_index = Box::new(move |key| {
            frontend.notice(Notice::FalseIndex { key, name: roster.name_of(key) })
        });
        Ok(feeds.into())
    }
}
