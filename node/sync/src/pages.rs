//! Downloads and stores the pages of catalogues and reports.

use std::{cell::OnceCell, collections::BTreeMap, sync::Arc};

use protocol::{id::NarHash, output::Output};
use serde::de::DeserializeOwned;
use store::{
    LookupError, Store,
    retention::{RetentionMarks, Role},
};
use tracing::debug;
use trust::results::page::{self, NewPages};

use crate::{Connection, GroupClient, Result};

/// The pages that a client can get. An offline client has only those on this machine.
pub struct PageStore {
    pub(crate) client: GroupClient,
    pub store: Arc<Store>,
    /// Keeps a temporary node running from the first download on.
    connection: OnceCell<Connection>,
}

fn cache_key(nar: &NarHash) -> String {
    format!("page {nar}")
}

impl GroupClient {
    pub fn pages(&self, store: &Arc<Store>) -> PageStore {
        PageStore { client: self.clone(), store: store.clone(), connection: OnceCell::new() }
    }
}

impl PageStore {
    /// Returns pages of tables and reports. The cache has a second copy of each, because the group could
    /// not even list its packages after all stores had lost one.
    pub fn load(&self, pages: &[Output]) -> Vec<Option<Vec<u8>>> {
        let cached = Vec::from_iter(pages.iter().map(|page| self.restore_from_cache(page)));

        let uncached = pages.iter().zip(&cached).filter(|(_, cached)| cached.is_none());
        self.download(uncached.map(|(page, _)| *page));

        pages
            .iter()
            .zip(cached)
            .map(|(page, cached)| cached.or_else(|| self.copy_to_cache(page)))
            .collect()
    }

    /// Returns a cached page, and adds it to the store if the store has lost it.
    fn restore_from_cache(&self, page: &Output) -> Option<Vec<u8>> {
        let archive = self.client.cache.get(cache_key(&page.nar).as_bytes())?;
        if archive.len() as u64 != page.size {
            return None;
        }

        if !self.store.contains(&page.nar)
            && let Err(error) = self.add(&archive)
        {
            debug!(%error, "cannot restore a page");
        }
        Some(archive)
    }

    /// Returns a stored page, and puts a second copy into the cache.
    fn copy_to_cache(&self, page: &Output) -> Option<Vec<u8>> {
        let archive = self.stored(page)?;
        self.client.cache.put(cache_key(&page.nar).as_bytes(), &archive);
        self.mark(&page.nar);
        Some(archive)
    }

    /// Like [`PageStore::load`], for one page with a known type.
    pub fn read<T: DeserializeOwned>(&self, page: Output) -> Option<T> {
        page::read(&|pages| self.load(pages), page)
    }

    /// Returns the page with the details of an entry. Such a page is not cached, because a member
    /// can make it again from its votes.
    pub fn load_details(&self, page: Output) -> Option<Vec<u8>> {
        self.download([page]);
        let archive = self.stored(&page)?;
        self.mark(&page.nar);
        Some(archive)
    }

    /// Stores and shares new pages.
    pub fn keep(&self, new: &NewPages) -> Result<()> {
        for archive in new.0.values() {
            self.add(archive)?;
        }
        Ok(())
    }

    fn add(&self, archive: &[u8]) -> Result<()> {
        let nar = NarHash::from_archive(archive);
        if !self.store.contains(&nar) {
            self.store
                .add_archive(archive, Some(nar), archive.len() as u64)
                .map_err(std::io::Error::other)?;
        }
        self.mark(&nar);
        Ok(self.store.share(None, [&nar]).map_err(LookupError::from)?)
    }

    /// Lets a node evict a page once no current report leads to it. Without a mark, it merely stays.
    fn mark(&self, nar: &NarHash) {
        if let Err(error) = RetentionMarks::new(self.store.home()).add(Role::Step, [*nar]) {
            debug!(%nar, %error, "cannot mark a page");
        }
    }

    /// Returns a page from the store, if it is shared, intact and of the stated size.
    ///
    /// A lying member could name a private archive or a large one, or understate the size of a page.
    fn stored(&self, page: &Output) -> Option<Vec<u8>> {
        if !self.store.contains(&page.nar) || !self.store.is_shared_nar(&page.nar) {
            return None;
        }

        match self.store.open_nar(&page.nar) {
            Ok(archive) => {
                if archive.size() > page::BYTES_MAX || archive.size() != page.size {
                    return None;
                }
                if NarHash::from_archive(archive.bytes()) == page.nar {
                    return Some(archive.bytes().into());
                }
            }
            Err(error) => debug!(nar = %page.nar, %error, "cannot open a page"),
        }

        let moved = self.store.quarantine_if_damaged(&page.nar);
        debug!(nar = %page.nar, ?moved, "a page is damaged");
        None
    }

    /// A page that does not arrive counts as withheld, whatever the cause.
    pub(crate) fn download(&self, pages: impl IntoIterator<Item = Output>) {
        let mut missing = BTreeMap::new();
        for page in pages {
            if page.size <= page::BYTES_MAX && !self.store.contains(&page.nar) {
                missing.insert(page.nar, page.size);
            }
        }
        if missing.is_empty() || self.client.settings.offline {
            return;
        }

        let downloaded = self.connection().and_then(|connection| {
            let suppliers = self.client.suppliers(&self.store, connection.node.as_ref())?;
            self.client.block_on(suppliers.download(&missing, |_, _| {}))
        });
        if !matches!(downloaded, Ok(Ok(()))) {
            debug!(?downloaded, "cannot download all pages");
        }
    }

    fn connection(&self) -> Result<&Connection> {
        if let Some(connection) = self.connection.get() {
            return Ok(connection);
        }

        let connection = self.client.connect_for_downloads(&self.store)?;
        Ok(self.connection.get_or_init(|| connection))
    }
}
