//! Asks OSV's service, which learns the name and the version of each component.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    thread,
};

use fetch::{Config, service::Service};
use serde::Deserialize;
use serde_json::json;

use super::{Answers, Cause, DataError, Query, Record, copy::parse};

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

pub fn ask(config: &Config, queries: &BTreeSet<Query>) -> Result<Answers, DataError> {
    let ask = || -> Result<_, Cause> {
        let service = Service::new(config, ADDRESS)?;
        let found = list(&service, queries)?;
        let mut answers = Answers::default();
        for group in Vec::from_iter(found).chunks(DOWNLOADS_MAX) {
            let records = thread::scope(|scope| {
                let threads = Vec::from_iter(
                    group.iter().map(|(id, _)| scope.spawn(|| record(&service, id))),
                );
                Result::<Vec<_>, _>::from_iter(
                    threads.into_iter().map(|it| it.join().expect("a download does not panic")),
                )
            })?;
            for (record, (_, queries)) in
                records.iter().zip(group).filter(|it| it.0.withdrawn.is_none())
            {
                for &query in queries {
                    answers.records.entry(query.clone()).or_default().push(record.clone());
                }
            }
        }
        Ok(answers)
    };
    ask().map_err(|source| DataError { place: ADDRESS.into(), source })
}

fn record(service: &Service, id: &str) -> Result<Arc<Record>, Cause> {
    parse(service.get(&["v1", "vulns", id])?).map(Arc::new)
}

/// Returns the queries that each advisory concerns. Each query has its own pages, which can be empty.
fn list<'q>(
    service: &Service,
    queries: &'q BTreeSet<Query>,
) -> Result<BTreeMap<String, BTreeSet<&'q Query>>, Cause> {
    let mut found = BTreeMap::<_, BTreeSet<_>>::new();
    let mut pending = Vec::from_iter(queries.iter().map(|it| (it, String::new())));
    for _ in 0..PAGES_MAX {
        for batch in std::mem::take(&mut pending).chunks(BATCH_MAX) {
            let queries = batch.iter().map(|(Query { ecosystem, name, version }, token)| {
                crate::bill::pruned(json!({ "package": { "ecosystem": ecosystem, "name": name }, "version": version, "page_token": token }))
            });
            let Batch { results } = parse(
                service
                    .post(&["v1", "querybatch"], &json!({ "queries": Vec::from_iter(queries) }))?,
            )?;
            if results.len() != batch.len() {
                return Err(format!(
                    "the service has answered {} of {} queries",
                    results.len(),
                    batch.len()
                )
                .into());
            }
            for (page, &(query, _)) in results.into_iter().zip(batch) {
                page.vulns
                    .into_iter()
                    .for_each(|it| _ = found.entry(it.id).or_default().insert(query));
                pending.extend(
                    (!page.next_page_token.is_empty()).then_some((query, page.next_page_token)),
                );
            }
            if found.len() > RECORDS_MAX {
                return Err(format!("the service lists more than {RECORDS_MAX} advisories").into());
            }
        }
    }
    if pending.is_empty() {
        Ok(found)
    } else {
        Err(format!("an answer has more than {PAGES_MAX} pages").into())
    }
}
