//! The verdicts on many packages, for pages. Judging a whole set takes minutes, so the results are
//! cached, and each call renews the oldest. No decision depends on them.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use protocol::{id::ActionId, name::Name};
use serde::{Deserialize, Serialize};
use store::Store;
use sync::{Accepted, Reports};
use tracing::debug;
use trust::{
    group::{PackageSet, catalogue::Offer},
    policy::Policy,
    results::{Details, verdict::Doubt},
    verdict::Verdict,
};

use super::{
    cache_keys,
    listings::{self, Listing},
    packages::{JudgedPackage, Status},
};
use crate::install_records::{Fault, FaultKind, InstallRecord};
use crate::machine::{Call, Error, PackageOrigin, Result};

/// Maximum age of a current summary, in seconds. Votes become stale without any new statement.
const AGE_MAX: u64 = 3600;

#[derive(Clone, Serialize, Deserialize)]
pub struct Summary {
    pub version: Option<String>,
    pub description: Option<String>,
    pub status: Status,
    /// The builders that agree in all steps.
    pub builders: Vec<Name>,
    /// The builders that have got other outputs in the deciding step.
    pub dissenters: Vec<Name>,
    /// The fault of the installed or pinned bytes.
    pub fault: Option<Fault>,
    /// The time of the verdict.
    pub judged: u64,
    /// A hash of the statements and the roster at that time.
    state: String,
}

impl Summary {
    pub fn new(package: &JudgedPackage) -> Self {
        let contested = package.deciding_step().filter(|step| step.is_contested());
        Self {
            version: package.version().map(Into::into),
            description: package.root().and_then(|root| root.description.clone()),
            status: package.status(),
            builders: package.builders().into_iter().cloned().collect(),
            dissenters: contested.iter().flat_map(|step| step.dissenters()).cloned().collect(),
            fault: None,
            judged: attest::now(),
            state: String::new(),
        }
    }

    fn accepted(verdict: &Verdict) -> Self {
        let votes = verdict.reasoning.sides.iter().take(1).flat_map(|side| &side.votes);
        let builders = votes.filter(|vote| vote.counts).map(|vote| vote.voter.clone()).collect();
        Self { status: Status::Accepted, builders, ..Self::unknown() }
    }

    /// Returns the summary of a package that cannot be evaluated.
    pub fn unknown() -> Self {
        Self {
            version: None,
            description: None,
            status: Status::Unknown,
            builders: Vec::new(),
            dissenters: Vec::new(),
            fault: None,
            judged: attest::now(),
            state: String::new(),
        }
    }
}

pub struct Row {
    pub listing: Listing,
    /// `None` if there has been no time to judge the package.
    pub summary: Option<Summary>,
    /// `false` if statements have arrived since the summary was made.
    pub is_current: bool,
}

/// Returns a row for each package of a set. Judges packages until `time` is over.
pub fn summarize(
    call: &Call,
    store: &Arc<Store>,
    set: &PackageSet,
    time: Duration,
) -> Result<Vec<Row>> {
    let begun = Instant::now();
    let call = &call.unattended();
    let reports = call.client()?.reports(store)?;
    let state = state_hash(store, &reports)?;
    let policy = call.chosen_policy()?.unwrap_or_default().to_string();

    let mut rows = Vec::new();
    for listing in listings::packages_in(call, set)? {
        let key = cache_keys::summary(store.home(), set, &listing.name, &policy);
        rows.push(cached_row(call, &key, &state, listing));
    }

    let disputed: BTreeSet<ActionId> = store.disputed_actions()?.into_iter().collect();
    let mut outdated = Vec::from_iter(rows.iter_mut().filter(|row| !row.is_current));
    // A package with a new dissent must not keep its old verdict for lack of time.
    outdated.sort_by_cached_key(|row| {
        let actions = listings::remembered_actions(call, &row.listing);
        let is_undisputed = actions.is_none_or(|actions| !actions.has_any(&disputed));
        (is_undisputed, row.summary.as_ref().map(|summary| summary.judged))
    });

    let uses_results = set.catalogue().is_some() && !call.machine.whole_config()?.full_graph;
    let mut trust = None;
    for row in outdated {
        let signed =
            if uses_results { from_results(call, &reports, set, &row.listing)? } else { None };
        let summary = match signed {
            Some(summary) => summary,
            None => from_graph(call, store, &mut trust, set, &row.listing)?,
        };
        let summary = Summary { state: state.clone(), ..summary };

        let key = cache_keys::summary(store.home(), set, &row.listing.name, &policy);
        let json = serde_json::to_vec(&summary).map_err(std::io::Error::from)?;
        call.machine.cache().put(&key, &json);
        row.summary = Some(summary);
        row.is_current = true;

        if begun.elapsed() > time {
            break;
        }
    }
    Ok(rows)
}

fn cached_row(call: &Call, key: &[u8], state: &str, listing: Listing) -> Row {
    // An entry in another format is a cache miss, so the package is judged again.
    let json = call.machine.cache().get(key);
    let summary: Option<Summary> = json.and_then(|json| serde_json::from_slice(&json).ok());

    let is_current = summary.as_ref().is_some_and(|summary| {
        summary.state == state && attest::now().abs_diff(summary.judged) < AGE_MAX
    });
    Row { listing, summary, is_current }
}

/// Summarizes a package from the members' signed results. Returns `None` if those leave a doubt
/// that only the votes on the package's steps can settle.
fn from_results(
    call: &Call,
    reports: &Reports,
    set: &PackageSet,
    listing: &Listing,
) -> Result<Option<Summary>> {
    match reports.judge(set, &listing.name)? {
        Ok(Accepted { details, verdict, .. }) => {
            listings::remember_actions(
                call,
                listing,
                details.steps.iter().map(|step| step.action),
                true,
            );

            let Details { package, .. } = details;
            Ok(Some(Summary {
                version: package.version,
                description: package.description,
                ..Summary::accepted(&verdict)
            }))
        }
        // Old votes might accept the package, but one row of a list does not justify downloading
        // them or evaluating the set.
        Err(Doubt::Quorum)
            if reports.are_calm()
                || call.offline_client().partial_feed(&reports.pages.store)?.is_some() =>
        {
            let Offer { version, description, .. } =
                call.offer(set, &listing.name)?.unwrap_or_default();
            let supports = reports.supports(&set.nar, &listing.name).unwrap_or_else(|doubt| {
                debug!(package = listing.name, ?doubt, "cannot read the signed results");
                Vec::new()
            });
            let builders = Vec::from_iter(
                supports
                    .iter()
                    .filter_map(|support| reports.trust.voters().name_of(&support.key).cloned()),
            );

            let status = if builders.is_empty() { Status::Untrusted } else { Status::Pending };
            Ok(Some(Summary { version, description, status, builders, ..Summary::unknown() }))
        }
        // For any other doubt, the caller judges the package's whole graph.
        Err(_) => Ok(None),
    }
}

/// Evaluates a package. `trust` keeps the votes for the next one.
fn from_graph(
    call: &Call,
    store: &Arc<Store>,
    trust: &mut Option<TrustState>,
    set: &PackageSet,
    listing: &Listing,
) -> Result<Summary> {
    let trust = match trust {
        Some(trust) => trust,
        none => {
            // Without the skipped votes, the package merely has no quorum.
            if let Err(error) = call.load_votes(store) {
                debug!(%error, "cannot get the votes for a summary");
            }
            none.insert(call.judgement(store, None)?)
        }
    };

    let mut summary = match listings::judge(call, trust, listing) {
        Ok(Some(package)) => Summary::new(&package),
        Err(error @ (Error::Interrupted | Error::Member(_))) => return Err(error),
        Ok(None) => Summary::unknown(),
        // One broken package must not hide the other rows.
        Err(error) => {
            debug!(package = listing.name, %error, "cannot judge a package");
            Summary::unknown()
        }
    };

    if summary.version.is_none() {
        match listed_version(call, set, listing) {
            Ok(version) => summary.version = version,
            Err(error) => debug!(%error, "cannot read the index of a set"),
        }
    }
    Ok(summary)
}

/// Returns the summary and the actions of a program, if it was installed on signed results.
pub fn for_signed_program(
    call: &Call,
    trust: &TrustState,
    listing: &Listing,
) -> Option<(Summary, Vec<ActionId>)> {
    let program = listing.program()?;
    let InstallRecord { steps, basis, .. } = InstallRecord::read(call.machine.home(), program)?;
    let verdict = trust
        .clone()
        .map_policy(Policy::ageless)
        .verifier(&[], &BTreeSet::new())
        .count(&basis?.supports, &steps.last()?.action);

    let summary = Summary {
        version: program.version.as_ref().map(ToString::to_string),
        description: program.description.clone(),
        ..Summary::accepted(&verdict)
    };
    Some((summary, steps.iter().map(|step| step.action).collect()))
}

/// Returns the version in a set's index, which is known even if nobody has built the package.
fn listed_version(call: &Call, set: &PackageSet, listing: &Listing) -> Result<Option<String>> {
    let entry = call.indexed(&PackageOrigin::Group(set.clone()), listing.name.trim_matches('"'))?;
    Ok(entry.and_then(|entry| entry.version))
}

/// Like [`summarize`], for the current set under the group's own policy.
pub fn for_group(call: &Call, store: &Arc<Store>, time: Duration) -> Result<Vec<Row>> {
    let Some(group) = call.machine.group()? else { return Ok(Vec::new()) };
    summarize(&call.read_only_view(&group), store, group.packages(attest::now()), time)
}

/// Returns `true` if some of the group's statements are only requested when a verdict needs them.
pub fn has_excerpts(call: &Call, store: &Store) -> Result<bool> {
    Ok(call.offline_client().partial_feed(store)?.is_some())
}

/// Summarizes a pinned or installed program. A fault of its bytes outweighs its package's verdict.
pub fn for_program(
    listing: &Listing,
    package: Option<&JudgedPackage>,
    fault: Option<Fault>,
) -> Summary {
    let mut summary = package.map_or_else(Summary::unknown, Summary::new);
    let installed = listing.program().and_then(|program| program.version.as_ref());
    summary.version = summary.version.or(installed.map(ToString::to_string));

    if let Some(fault) = fault {
        if fault.kind != FaultKind::Disputed || !summary.status.is_contested() {
            summary.status = if fault.kind == FaultKind::Unaccepted {
                Status::Untrusted
            } else {
                Status::Disputed
            };
            summary.builders.clear();
            summary.dissenters.clone_from(&fault.dissenters);
        }
        summary.fault = Some(fault);
    }
    summary
}

/// Returns a hash that changes whenever a new statement or build may change a verdict.
fn state_hash(store: &Store, reports: &Reports) -> Result<String> {
    let trust = &reports.trust;
    let signed = Vec::from_iter(
        reports.signatures.iter().map(|signature| (signature.page, signature.report.is_some())),
    );

    let voters = trust.voters();
    let mut feeds = Vec::new();
    for (key, _) in voters.keys() {
        feeds.push((key, store.head(key)?.last()));
    }
    let last_build = store.realisations()?.next().transpose()?.map(|built| built.action);
    let stale = trust.policy().stale(voters);

    let state = serde_json::json!([feeds, signed, last_build, stale, voters.ineligible()]);
    Ok(blake3::hash(state.to_string().as_bytes()).to_string())
}
