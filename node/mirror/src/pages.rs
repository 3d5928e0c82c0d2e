//! Writes the pages of catalogues and reports to a mirror (SPEC §26.1). A page of a table is written after
//! all pages to which it leads, so a push can stop at one that the mirror has.

use protocol::{id::NarHash, output::Output};
use store::{Store, compression};
use trust::results::{
    Report, SignedResult,
    page::{self, NewPages},
    table::{DEPTH_MAX, Page},
};

use crate::{Destination, PushError, archive_path, push};

pub struct PagePush<'p> {
    pub to: &'p Destination,
    pub store: &'p Store,
    /// Further pages, which must not enter the store.
    pub unstored: &'p NewPages,
}

impl PagePush<'_> {
    /// Writes a report, with those of its tables that this machine has completely.
    pub fn report(&self, report: Output) -> Result<(), PushError> {
        let Some(archive) = self.read(report) else { return Ok(()) };
        for table in page::parse::<Report>(&archive)
            .into_iter()
            .flat_map(|report| report.tables.into_values())
        {
            self.table(table)?;
        }
        self.write(&report.nar, &archive)
    }

    /// Writes a table, with the details of its entries.
    pub fn table(&self, first: Output) -> Result<(), PushError> {
        self.complete(first, DEPTH_MAX + 1).map(drop)
    }

    /// Returns `true` if the mirror now has a page, and all to which that leads.
    fn complete(&self, page: Output, depth: usize) -> Result<bool, PushError> {
        if self.to.exists(&path(&page.nar))? {
            return Ok(true);
        }
        let Some(archive) = self.read(page).filter(|_| depth > 0) else { return Ok(false) };

        let next: Vec<Output> = match page::parse(&archive) {
            Some(Page::Pages(pages)) => pages.into_values().collect(),
            Some(Page::Entries(entries)) => {
                let entries =
                    entries.into_values().flat_map(serde_json::from_value::<SignedResult>);
                entries.map(|entry| entry.details).collect()
            }
            None => Vec::new(),
        };
        for page in next {
            if !self.complete(page, depth - 1)? {
                return Ok(false);
            }
        }
        self.write(&page.nar, &archive).map(|()| true)
    }

    /// A lying member could name a private archive, or a large one.
    fn read(&self, Output { nar, .. }: Output) -> Option<Vec<u8>> {
        if let Some(archive) = self.unstored.0.get(&nar) {
            return Some(archive.clone());
        }
        let archive = self.store.open_nar(&nar).ok().filter(|_| self.store.is_shared_nar(&nar))?;
        let is_page =
            archive.size() <= page::BYTES_MAX && NarHash::from_archive(archive.bytes()) == nar;
        is_page.then(|| archive.bytes().into())
    }

    fn write(&self, nar: &NarHash, archive: &[u8]) -> Result<(), PushError> {
        push::patches(self.to, self.store, nar)?;

        let content =
            compression::compress_well(archive).map_err(|error| PushError::Io(path(nar), error))?;
        self.to.create(&path(nar), &content)
    }
}

fn path(nar: &NarHash) -> String {
    archive_path(nar) + ".zst"
}
