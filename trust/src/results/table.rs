//! Tables: maps from names to JSON values, in a tree of pages (SPEC §26.1). The hash of the first
//! page covers all others, so a reader can tell a name that is absent from one that is withheld.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{id::NarHash, output::Output};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::page::{self, Load, NewPages};

/// Maximum number of pages on the way to an entry.
pub const DEPTH_MAX: usize = 8;

/// Maximum size of the pages that one reader of a whole table loads, in bytes.
const TABLE_BYTES_MAX: u64 = 256 << 20;

/// Maximum size of the items in one page, in bytes. The rest of the page is its archive's frame.
const ITEMS_BYTES_MAX: u64 = page::BYTES_MAX - 1024;

/// The usual number of pages to which one page leads.
const BRANCHES: usize = 64;

/// The values of a table, by their names.
pub type Entries = BTreeMap<String, Value>;

/// A page that a reader needs is missing or malformed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the page {0} is unavailable or malformed")]
pub struct Unavailable(pub NarHash);

/// One page of a table.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Page {
    /// A part of the entries.
    Entries(Entries),
    /// Further pages, each by the first name that it covers.
    Pages(BTreeMap<String, Output>),
}

/// The part of a table that could be read.
#[derive(Debug, Default)]
pub struct Contents {
    /// The entries in the available pages.
    pub entries: Entries,
    /// All known pages, including the unavailable ones.
    pub pages: Vec<Output>,
    /// The first page that could not be read.
    pub gap: Option<Unavailable>,
}

/// A page, with the names for which a reader would turn to it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    page: Output,
    first: String,
    /// The first name that belongs to a later page.
    end: Option<String>,
}

fn load_pages(load: Load<'_>, pages: &[Output]) -> Vec<Option<Page>> {
    load(pages).into_iter().map(|archive| page::parse(&archive?)).collect()
}

/// Looks up names, each in the table that begins with its page. All lookups advance together, so
/// that they take as many round trips as one.
pub fn find(load: Load<'_>, wanted: &[(Output, &str)]) -> Vec<Result<Option<Value>, Unavailable>> {
    let mut results = Vec::from_iter(wanted.iter().map(|(root, _)| Err(Unavailable(root.nar))));
    let mut open = Vec::from_iter(wanted.iter().map(|(root, _)| *root).enumerate());

    for _ in 0..DEPTH_MAX {
        let distinct = Vec::from_iter(BTreeSet::from_iter(open.iter().map(|(_, page)| *page)));
        let loaded = BTreeMap::from_iter(distinct.iter().zip(load_pages(load, &distinct)));

        for (index, page) in std::mem::take(&mut open) {
            let name = wanted[index].1;
            match &loaded[&page] {
                None => results[index] = Err(Unavailable(page.nar)),
                Some(Page::Entries(entries)) => results[index] = Ok(entries.get(name).cloned()),
                Some(Page::Pages(pages)) => {
                    match pages.iter().rfind(|(first, _)| first.as_str() <= name) {
                        Some((_, next)) => open.push((index, *next)),
                        None => results[index] = Ok(None),
                    }
                }
            }
        }
    }
    results
}

impl Part {
    fn whole(page: Output) -> Self {
        Self { page, first: String::new(), end: None }
    }

    fn covers(&self, name: &str) -> bool {
        self.first.as_str() <= name && self.end.as_deref().is_none_or(|end| name < end)
    }

    /// Returns the parts to which this one leads.
    fn divide(&self, pages: &BTreeMap<String, Output>) -> Vec<Self> {
        let ends = pages.keys().skip(1).map(Some).chain([None]);
        let parts = pages.iter().zip(ends).map(|((first, page), end)| Self {
            page: *page,
            first: first.max(&self.first).clone(),
            end: end.into_iter().chain(&self.end).min().cloned(),
        });
        parts.filter(|part| part.covers(&part.first)).collect()
    }
}

/// Reads a table level by level. It finds exactly the entries that [`find`] would find.
struct Reader {
    next: BTreeSet<Part>,
    bytes: u64,
    contents: Contents,
}

impl Reader {
    fn new(root: Option<Output>) -> Self {
        Self {
            next: root.into_iter().map(Part::whole).collect(),
            bytes: 0,
            contents: Contents::default(),
        }
    }

    fn read_level(&mut self, load: Load<'_>) {
        let pages = Vec::from_iter(self.next.iter().map(|part| part.page));
        self.bytes = pages.iter().fold(self.bytes, |sum, page| sum.saturating_add(page.size));
        if self.bytes > TABLE_BYTES_MAX {
            return;
        }

        for (part, loaded) in
            std::mem::take(&mut self.next).into_iter().zip(load_pages(load, &pages))
        {
            match loaded {
                None => _ = self.contents.gap.get_or_insert(Unavailable(part.page.nar)),
                Some(Page::Pages(pages)) => self.next.extend(part.divide(&pages)),
                Some(Page::Entries(entries)) => {
                    self.contents
                        .entries
                        .extend(entries.into_iter().filter(|(name, _)| part.covers(name)));
                }
            }
        }
        self.contents.pages.extend(pages);
    }

    fn finish(mut self) -> Contents {
        let unread = self.next.first().map(|part| Unavailable(part.page.nar));
        self.contents.gap = self.contents.gap.or(unread);
        self.contents
    }
}

/// Reads a whole table.
pub fn read(load: Load<'_>, root: Output) -> Contents {
    let mut reader = Reader::new(Some(root));
    (0..DEPTH_MAX).for_each(|_| reader.read_level(load));
    reader.finish()
}

/// Returns the entries that only `old` has, and those that only `new` has. Loads no page that both
/// tables have in the same place.
pub fn compare(
    load: Load<'_>,
    old: Option<Output>,
    new: Output,
) -> Result<[Entries; 2], Unavailable> {
    let [mut old, mut new] = [old, Some(new)].map(Reader::new);
    for _ in 0..DEPTH_MAX {
        old.next.retain(|part| !new.next.remove(part));
        old.read_level(load);
        new.read_level(load);
    }

    let [mut old, mut new] = [old, new].map(Reader::finish);
    if let Some(gap) = old.gap.or(new.gap) {
        return Err(gap);
    }
    old.entries.retain(|name, value| {
        let is_same = new.entries.get(name) == Some(value);
        if is_same {
            new.entries.remove(name);
        }
        !is_same
    });
    Ok([old.entries, new.entries])
}

/// Makes and changes tables.
pub struct Writer<'w> {
    /// The source of the existing pages.
    pub load: Load<'w>,
    /// The usual number of entries in a page.
    pub page_entries: usize,
    /// The pages that have been made so far.
    pub new: &'w mut NewPages,
}

impl Writer<'_> {
    /// Returns the first page of a table with these changes, in which `None` removes an entry. Without
    /// `root`, the table is new. Only the pages with a change are loaded.
    pub fn update(
        &mut self,
        root: Option<Output>,
        changes: BTreeMap<String, Option<Value>>,
    ) -> Result<Output, Unavailable> {
        let mut pages = self.rewrite(root, changes, DEPTH_MAX)?;
        while pages.len() > 1 {
            pages = self.write(pages, BRANCHES, Page::Pages);
        }
        Ok(pages
            .into_values()
            .next()
            .unwrap_or_else(|| self.new.add(&Page::Entries(Entries::new()))))
    }

    /// Returns the pages that replace one page.
    fn rewrite(
        &mut self,
        old: Option<Output>,
        mut changes: BTreeMap<String, Option<Value>>,
        depth: usize,
    ) -> Result<BTreeMap<String, Output>, Unavailable> {
        let page = match old {
            Some(old) => {
                page::read(self.load, old).filter(|_| depth > 0).ok_or(Unavailable(old.nar))?
            }
            None => Page::Entries(Entries::new()),
        };

        let mut children = match page {
            Page::Pages(children) => children,
            Page::Entries(mut entries) => {
                for (name, change) in changes {
                    match change {
                        Some(value) => entries.insert(name, value),
                        None => entries.remove(&name),
                    };
                }
                return Ok(self.write(entries, self.page_entries, Page::Entries));
            }
        };

        let mut rewritten = BTreeMap::new();
        while let Some((first, child)) = children.pop_last() {
            // The first child also takes the names before its own first one.
            let own = changes.split_off(if children.is_empty() { "" } else { first.as_str() });
            if own.is_empty() {
                rewritten.insert(first, child);
            } else {
                rewritten.extend(self.rewrite(Some(child), own, depth - 1)?);
            }
        }
        Ok(self.write(rewritten, BRANCHES, Page::Pages))
    }

    /// Cuts items into pages. The names decide where a page begins, so that a new name in the next
    /// set's catalogue leaves the other pages as they are.
    fn write<T: Serialize>(
        &mut self,
        items: BTreeMap<String, T>,
        usual_len: usize,
        to_page: fn(BTreeMap<String, T>) -> Page,
    ) -> BTreeMap<String, Output> {
        let fits = items.len() <= 2 * usual_len;
        let begins_page = |name: &str| {
            let hash = NarHash::from_archive(format!("{usual_len} {name}").as_bytes());
            usize::from(hash.as_bytes()[0]) % usual_len == 0
        };

        let mut chunks: Vec<BTreeMap<String, T>> = Vec::new();
        let mut last_bytes = 0;
        for (name, item) in items {
            let bytes = serde_json::to_vec(&(&name, &item)).map_or(0, |text| text.len() as u64);
            let has_room = |len| {
                let is_usual = fits || len < 4 * usual_len && !begins_page(&name);
                // With fewer than two items in a page, the tree would not get narrower.
                len < 2 || is_usual && last_bytes + bytes <= ITEMS_BYTES_MAX
            };

            if let Some(last) = chunks.last_mut().filter(|last| has_room(last.len())) {
                last.insert(name, item);
                last_bytes += bytes;
            } else {
                chunks.push([(name, item)].into());
                last_bytes = bytes;
            }
        }

        let write = |chunk: BTreeMap<String, T>| {
            let first = chunk.keys().next().cloned().expect("no chunk is empty");
            (first, self.new.add(&to_page(chunk)))
        };
        chunks.into_iter().map(write).collect()
    }
}
