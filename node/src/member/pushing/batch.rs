//! Writes the files of one push. Archives and pages come first, so that a reader never finds a
//! document or a vote that names a file which is still to be written.

use std::{collections::BTreeSet, sync::Arc};

use attest::key::KeyFile;
use local::cache::Cache;
use mirror::{Destination, PushError, diskless, hosting, pages::PagePush, push};
use protocol::{id::NarHash, key::AttesterKey, output::Output, statement::Body};
use store::Store;
use trust::{group::Chain, results::page::NewPages};

use super::COPIED_BYTES_MAX;

/// The content of a push. It owns its data, because another thread writes it.
pub(super) struct Batch {
    pub(super) to: Arc<Destination>,
    pub(super) store: Arc<Store>,
    pub(super) cache: Cache,
    pub(super) nars: BTreeSet<NarHash>,
    /// `true` to write a large archive as several files.
    pub(super) splits: bool,
    /// `true` to write the actions and the sources of shared builds too.
    pub(super) has_sources: bool,
    pub(super) pages: FirstPages,
    pub(super) chain: Option<Chain>,
    /// The key that signs instead of this machine's.
    pub(super) builder: Option<KeyFile>,
    /// The statements about the group that `builder` signs, unless its feed has them.
    pub(super) builder_statements: Vec<Body>,
    /// The keys whose feeds are copied from the store.
    pub(super) keys: BTreeSet<AttesterKey>,
    /// `true` if the members sign their results. All users of such a group can read feeds in
    /// segments.
    pub(super) has_results: bool,
}

/// The pages that lead to all others.
#[derive(Default)]
pub(super) struct FirstPages {
    pub(super) catalogues: BTreeSet<Output>,
    pub(super) reports: Vec<Output>,
}

pub(super) struct Written {
    /// The compressed size of each new archive.
    pub(super) sizes: Vec<u64>,
    /// The number of statements that were signed with a key file.
    pub(super) signed: usize,
}

impl Batch {
    pub(super) fn write(self) -> Result<Written, PushError> {
        let Self { to, store, splits, .. } = self;

        let mut sizes = push::archives_or_parts(&to, &store, &Vec::from_iter(self.nars), splits)?;
        if self.has_sources {
            sizes.extend(mirror::actions::push(&to, &store, splits)?);
        }
        self.pages.write(&to, &store)?;

        hosting::protect_from_git(&to)?;
        if let Some(chain) = &self.chain {
            push::documents(&to, chain)?;
        }

        let (signed, ends) = match &self.builder {
            Some(key) => diskless::sign_with(&to, &store, key, &self.builder_statements)?,
            None => (0, Vec::new()),
        };

        if self.has_results {
            push::feeds_in_segments(&to, &store, &self.cache, self.keys, ends)?;
        } else {
            let bytes_max = if self.builder.is_some() { COPIED_BYTES_MAX } else { usize::MAX };
            push::feeds(&to, &store, self.keys, ends, bytes_max)?;
        }
        Ok(Written { sizes, signed })
    }
}

impl FirstPages {
    fn write(&self, to: &Destination, store: &Store) -> Result<(), PushError> {
        let push = PagePush { to, store, unstored: &NewPages::default() };
        for first in &self.catalogues {
            push.table(*first)?;
        }
        for report in &self.reports {
            push.report(*report)?;
        }
        Ok(())
    }
}
