//! Asks OSV's service, which learns the name and the version of each component.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    thread,
};

use fetch::{Config, service::Service};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Answers, Cause, DataError, Obstacle, Query, Record, input::parse};
use crate::bill::pruned;

pub const ADDRESS: &str = "https://api.osv.dev/";

/// Maximum number of queries that the service accepts in one request.
const BATCH_MAX: usize = 1000;

/// Maximum number of pages for one query. A page has up to about 1,000 advisories.
const PAGES_MAX: usize = 100;

/// Maximum number of advisories for all queries.
const RECORDS_MAX: usize = 50_000;

/// Maximum number of records that are downloaded at once.
const DOWNLOADS_MAX: usize = 8;

#[derive(Deserialize)]
struct Batch {
    results: Vec<Page>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Page {
    vulns: Vec<Listed>,
    next_page_token: String,
}

#[derive(Deserialize)]
struct Listed {
    id: String,
}

/// The request for one page of the advisories about a component.
#[derive(Clone)]
struct PageRequest<'q> {
    query: &'q Query,
    /// One spelling of the query's name.
    name: String,
    /// The token from the previous page. It is empty for the first page.
    token: String,
}

/// The queries that each advisory concerns, by the id of the advisory.
type Concerned<'q> = BTreeMap<String, BTreeSet<&'q Query>>;

pub fn ask(config: &Config, queries: &BTreeSet<Query>) -> Result<Answers, DataError> {
    answers(config, queries).map_err(|source| DataError::Read { place: ADDRESS.into(), source })
}

fn answers(config: &Config, queries: &BTreeSet<Query>) -> Result<Answers, Cause> {
    let service = Service::new(config, ADDRESS)?;
    let mut answers = Answers::default();
    for group in Vec::from_iter(list(&service, queries)?).chunks(DOWNLOADS_MAX) {
        let records = download_records(&service, group.iter().map(|(id, _)| id.as_str()))?;
        for (record, (_, concerned)) in records.into_iter().zip(group) {
            if record.is_withdrawn() {
                continue;
            }
            let record = Arc::new(record);
            for &query in concerned {
                answers.records.entry(query.clone()).or_default().push(record.clone());
            }
        }
    }
    Ok(answers)
}

/// Downloads all records at once. Returns them in the order of their ids.
fn download_records<'i>(
    service: &Service,
    ids: impl Iterator<Item = &'i str>,
) -> Result<Vec<Record>, Cause> {
    let download =
        |id: &str| -> Result<Record, Cause> { parse(service.get(&["v1", "vulns", id])?) };
    thread::scope(|scope| {
        let threads = Vec::from_iter(ids.map(|id| scope.spawn(move || download(id))));
        threads
            .into_iter()
            .map(|thread| thread.join().expect("a download does not panic"))
            .collect()
    })
}

/// Lists the advisories about all queries. Each query has its own pages, which can be empty.
fn list<'q>(service: &Service, queries: &'q BTreeSet<Query>) -> Result<Concerned<'q>, Cause> {
    let mut found = Concerned::new();
    let mut pending = Vec::from_iter(queries.iter().flat_map(first_requests));
    for _ in 0..PAGES_MAX {
        for batch in std::mem::take(&mut pending).chunks(BATCH_MAX) {
            for (page, request) in pages(service, batch)?.into_iter().zip(batch) {
                for listed in page.vulns {
                    found.entry(listed.id).or_default().insert(request.query);
                }
                if !page.next_page_token.is_empty() {
                    pending.push(PageRequest { token: page.next_page_token, ..request.clone() });
                }
            }
            if found.len() > RECORDS_MAX {
                return Err(format!("the service lists more than {RECORDS_MAX} advisories").into());
            }
        }
    }
    if !pending.is_empty() {
        return Err(format!("an answer has more than {PAGES_MAX} pages").into());
    }
    Ok(found)
}

/// The service compares names exactly, so it is asked for each likely spelling.
fn first_requests(query: &Query) -> impl Iterator<Item = PageRequest<'_>> {
    let mut names = BTreeSet::from([query.name.to_lowercase()]);
    if query.obstacle != Some(Obstacle::Commit) {
        names.insert(query.name.clone());
    }
    if query.family() == "crates.io" {
        names.extend(["-", "_"].map(|mark| query.name.to_lowercase().replace(['-', '_'], mark)));
    }
    names.into_iter().map(move |name| PageRequest { query, name, token: String::new() })
}

impl PageRequest<'_> {
    fn to_json(&self) -> Value {
        let Self { query, name, token } = self;
        pruned(if query.obstacle == Some(Obstacle::Commit) {
            json!({ "commit": query.version, "page_token": token })
        } else {
            let package = json!({ "ecosystem": query.ecosystem, "name": name });
            json!({ "package": package, "version": query.version, "page_token": token })
        })
    }
}

/// Returns one page for each request.
fn pages(service: &Service, batch: &[PageRequest<'_>]) -> Result<Vec<Page>, Cause> {
    let queries = batch.iter().map(PageRequest::to_json);
    let body = json!({ "queries": Vec::from_iter(queries) });
    let Batch { results } = parse(service.post(&["v1", "querybatch"], &body)?)?;
    if results.len() != batch.len() {
        let why = format!("the service has answered {} of {} queries", results.len(), batch.len());
        return Err(why.into());
    }
    Ok(results)
}
