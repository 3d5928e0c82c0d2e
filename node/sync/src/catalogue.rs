//! Reads the catalogue of a set: what the admins sign about each of its names (SPEC §26.2).

use std::collections::BTreeMap;

use protocol::output::Output;
use trust::{
    group::catalogue::Offer,
    results::table::{self, Entries, Unavailable},
};

use crate::PageStore;

/// The offers of a catalogue, by their attributes.
pub type Offers = BTreeMap<String, Offer>;

/// A whole catalogue.
pub struct Contents {
    pub offers: Offers,
    pub pages: Vec<Output>,
}

/// Parses the entries of a catalogue. A later version of Assize may add fields, which are ignored.
/// An entry of any other shape is skipped.
pub fn parse_offers(entries: Entries) -> Offers {
    entries
        .into_iter()
        .filter_map(|(name, value)| Some((name, serde_json::from_value(value).ok()?)))
        .collect()
}

impl PageStore {
    pub fn offer(&self, catalogue: Output, name: &str) -> Result<Option<Offer>, Unavailable> {
        let found = table::find(&|pages| self.load(pages), &[(catalogue, name)]).remove(0)?;
        // As in `parse_offers`, an entry of an unknown shape counts as absent.
        Ok(found.and_then(|value| serde_json::from_value(value).ok()))
    }

    pub fn catalogue(&self, first: Output) -> Result<Contents, Unavailable> {
        let table::Contents { entries, pages, gap } = table::read(&|pages| self.load(pages), first);
        if let Some(gap) = gap {
            return Err(gap);
        }
        Ok(Contents { offers: parse_offers(entries), pages })
    }
}
