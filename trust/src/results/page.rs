//! Pages: archives that consist of one file with JSON (SPEC §26.1). Nodes and mirrors serve them like
//! any other archive.

use std::collections::BTreeMap;

use protocol::{id::NarHash, nar, output::Output};
use serde::{Serialize, de::DeserializeOwned};

/// Maximum size of a page's archive, in bytes.
pub const BYTES_MAX: u64 = 4 << 20;

/// The position of the file's length in the archive. The content follows it.
const LENGTH_OFFSET: usize = 88;

/// Returns the archives of pages, in the order of the request, with `None` for an unavailable one.
/// Each archive must have been checked against its hash.
pub type Load<'l> = &'l dyn Fn(&[Output]) -> Vec<Option<Vec<u8>>>;

/// The archives of pages that have just been made.
#[derive(Debug, Default)]
pub struct NewPages(pub BTreeMap<NarHash, Vec<u8>>);

impl NewPages {
    /// Makes the page of a value.
    pub fn add(&mut self, value: &impl Serialize) -> Output {
        let archive = pack(&serde_json::to_vec(value).expect("the keys of pages are texts"));
        let page = Output { nar: NarHash::from_archive(&archive), size: archive.len() as u64 };
        self.0.insert(page.nar, archive);
        page
    }
}

fn pack(content: &[u8]) -> Vec<u8> {
    nar::dump_file(Vec::new(), false, content.len() as u64, content).expect("memory can be written")
}

/// Returns `None` unless the archive is a page with such a value.
pub fn parse<T: DeserializeOwned>(archive: &[u8]) -> Option<T> {
    if archive.len() as u64 > BYTES_MAX {
        return None;
    }
    let (len, rest) = archive.get(LENGTH_OFFSET..)?.split_first_chunk()?;
    let content = rest.get(..usize::try_from(u64::from_le_bytes(*len)).ok()?)?;
    if pack(content) != archive {
        return None;
    }
    protocol::json::from_str(str::from_utf8(content).ok()?).ok()
}

/// Loads and parses one page.
pub fn read<T: DeserializeOwned>(load: Load<'_>, page: Output) -> Option<T> {
    parse(&load(&[page]).pop()??)
}
