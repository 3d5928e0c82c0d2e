//! Tests of the tables in which catalogues and reports keep their entries.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
};

use proptest::prelude::*;
use protocol::output::Output;
use serde_json::{Value, json};
use trust::results::{
    page::NewPages,
    table::{self, Entries, Unavailable, Writer},
};

use crate::support::cases;

/// The pages that a source has.
#[derive(Default)]
pub(crate) struct PageStore {
    pub(crate) pages: NewPages,
    requests: Cell<usize>,
}

impl PageStore {
    pub(crate) fn load(&self, pages: &[Output]) -> Vec<Option<Vec<u8>>> {
        self.requests.set(self.requests.get() + pages.len());
        pages.iter().map(|page| self.pages.0.get(&page.nar).cloned()).collect()
    }

    pub(crate) fn update(
        &mut self,
        first: Option<Output>,
        changes: BTreeMap<String, Option<Value>>,
    ) -> Output {
        let mut new = NewPages::default();
        let mut writer = Writer { load: &|pages| self.load(pages), page_entries: 2, new: &mut new };
        let first = writer.update(first, changes).unwrap();
        self.pages.0.extend(new.0);
        first
    }

    fn find(&self, first: Output, name: &str) -> Result<Option<Value>, Unavailable> {
        table::find(&|pages| self.load(pages), &[(first, name)]).remove(0)
    }
}

fn numbered(count: usize) -> BTreeMap<String, Option<Value>> {
    (0..count).map(|number| (format!("pkg-{number}"), Some(json!(number)))).collect()
}

proptest! {
    #![proptest_config(cases(64))]

    #[test]
    fn table_behaves_like_a_map(
        rounds in prop::collection::vec(prop::collection::btree_map("[a-f]{0,4}", prop::option::of(0..3), 0..400), 1..5),
    ) {
        let mut page_store = PageStore::default();
        let mut first = None;
        let mut expected = Entries::new();

        for changes in rounds {
            let before = expected.clone();
            for (name, change) in &changes {
                match change {
                    Some(value) => expected.insert(name.clone(), json!(value)),
                    None => expected.remove(name),
                };
            }
            let values = changes.iter().map(|(name, change)| (name.clone(), change.map(Value::from)));
            let new = page_store.update(first, values.collect());

            for name in changes.keys().chain(before.keys()) {
                prop_assert_eq!(page_store.find(new, name), Ok(expected.get(name).cloned()));
            }
            prop_assert_eq!(&table::read(&|pages| page_store.load(pages), new).entries, &expected);

            let only_in = |one: &Entries, other: &Entries| {
                Entries::from_iter(one.clone().into_iter().filter(|(name, value)| other.get(name) != Some(value)))
            };
            let compared = table::compare(&|pages| page_store.load(pages), first, new);
            prop_assert_eq!(compared, Ok([only_in(&before, &expected), only_in(&expected, &before)]));
            first = Some(new);
        }
    }
}

#[test]
fn one_name_takes_a_few_pages_of_a_large_table() {
    let mut page_store = PageStore::default();
    let first = page_store.update(None, numbered(30_000));
    let stored = page_store.pages.0.len();

    assert_eq!(page_store.find(first, "pkg-12345"), Ok(Some(json!(12_345))));
    assert!(page_store.requests.take() <= 4);

    let second = page_store.update(Some(first), [("pkg-12345".into(), Some(json!("new")))].into());
    assert!(page_store.pages.0.len() <= stored + 8);
    let [_, added] = table::compare(&|pages| page_store.load(pages), Some(first), second).unwrap();
    assert_eq!(json!(added), json!({ "pkg-12345": "new" }));
    assert!(page_store.requests.get() <= 24, "{} pages", page_store.requests.get());
}

#[test]
fn missing_page_makes_no_name_absent() {
    let mut page_store = PageStore::default();
    let first = page_store.update(None, numbered(300));
    let mut withheld = BTreeSet::new();

    for (nar, archive) in page_store.pages.0.clone() {
        page_store.pages.0.remove(&nar);
        for (name, value) in numbered(300).into_iter().step_by(10) {
            match page_store.find(first, &name) {
                Ok(found) => assert_eq!(found, value),
                Err(page) => {
                    assert_eq!(page, Unavailable(nar));
                    withheld.insert(name);
                }
            }
        }
        assert_eq!(table::read(&|pages| page_store.load(pages), first).gap, Some(Unavailable(nar)));
        page_store.pages.0.insert(nar, archive);
    }
    assert_eq!(withheld.len(), 30);
}
