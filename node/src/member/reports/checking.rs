//! Compares the entries of the other members with their votes (SPEC §26.6). Users do not read those
//! votes, so they rely on the members to notice an entry that its signer has made up.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use eval::Mode;
use protocol::{
    evidence::Evidence,
    id::{ActionId, NarHash},
    key::AttesterKey,
    output::Output,
    statement::{Body, Signed},
};
use serde::{Deserialize, Serialize};
use store::{LookupError, Store};
use sync::Reports;
use tracing::debug;
use trust::{
    group::{Document, PackageSet},
    ledger::Voters,
    results::{
        self, Details, SignedResult,
        lookup::SignedTable,
        table::{self, Entries},
        verdict::{Doubt, Support},
    },
};

use super::Reporter;
use crate::machine::{
    Call, Error, PackageOrigin, Result,
    notice::{FalseEntry, Notice},
    results::details,
};

/// Time after which a command checks no further entry. The next one goes on from there.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(10);

/// The result of [`Reporter::check`].
pub struct Checked {
    pub false_entries: Vec<FalseEntry>,
    /// `false` if the time was up before all available entries were checked.
    pub is_complete: bool,
}

/// The state of the check of one table. It is in the cache, so that only new entries are checked.
#[derive(Default, PartialEq, Clone, Serialize, Deserialize)]
struct Progress {
    /// The first page of the table as it was last read.
    table: Option<Output>,
    /// The number of the signer's retractions at that time. Another one can make any entry false.
    retractions: usize,
    unchecked: Entries,
    wrong: BTreeSet<String>,
}

enum Finding {
    True,
    False,
    /// The details of the entry have not arrived yet.
    Unknown,
}

fn cache_key(store: &Store, key: &AttesterKey, set: &NarHash) -> String {
    format!("checked entries {} {key} {set}", store.home().display())
}

/// Reads the saved progress. After a cache miss or damage, the whole table is checked again.
fn progress(call: &Call, store: &Store, key: &AttesterKey, set: &NarHash) -> Progress {
    let json = call.machine.cache().get(cache_key(store, key, set).as_bytes());
    json.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
}

/// Returns the false entries that earlier checks have found.
pub fn known(call: &Call, store: &Arc<Store>) -> Result<Vec<FalseEntry>> {
    let Some(group) = call.machine.group()?.filter(Document::has_results) else {
        return Ok(Vec::new());
    };
    let statuses = attest::key_statuses(store, store.attesters()?)?;
    let voters = Voters::new(group.members(), None, &statuses, attest::now());

    let sets = call.offline_client().reported_sets(&group)?;
    let mut found = Vec::new();
    for (key, member) in voters.keys() {
        for set in &sets {
            let wrong = progress(call, store, key, &set.nar).wrong.into_iter();
            found.extend(wrong.map(|package| FalseEntry {
                key: *key,
                member: member.clone(),
                package,
            }));
        }
    }
    Ok(found)
}

fn is_retraction(item: &Evidence) -> bool {
    let Evidence::Statement(signed) = item else { return false };
    matches!(signed.statement().body, Body::Retract { .. })
}

struct Checker<'c> {
    call: &'c Call,
    reports: Reports,
    own: &'c [AttesterKey],
    end: Instant,
}

impl Checker<'_> {
    /// Adds the entries that a table has got since `progress` was saved.
    fn catch_up(&self, mut progress: Progress, table: &SignedTable<'_>) -> Result<Progress> {
        let page_store = &self.reports.pages;
        let retractions = page_store
            .store
            .key_evidence(&table.key)?
            .iter()
            .filter(|item| is_retraction(item))
            .count();

        // If a page is missing for the comparison, the whole table is read below.
        if progress.table.is_some()
            && progress.retractions == retractions
            && let Ok([removed, added]) =
                table::compare(&|pages| page_store.load(pages), progress.table, table.first)
        {
            progress.unchecked.retain(|name, _| !removed.contains_key(name));
            progress.wrong.retain(|name| !removed.contains_key(name));
            progress.unchecked.extend(added);
            return Ok(Progress { table: Some(table.first), ..progress });
        }

        // A signer must not get rid of an accusation by withholding a page from its accuser.
        let contents = table::read(&|pages| page_store.load(pages), table.first);
        let is_whole = contents.gap.is_none();
        progress.wrong.retain(|name| !is_whole || contents.entries.contains_key(name));
        Ok(Progress {
            table: is_whole.then_some(table.first),
            retractions,
            unchecked: contents.entries,
            ..progress
        })
    }

    fn check_table(&self, set: &PackageSet, table: &SignedTable<'_>) -> Result<()> {
        let store = &self.reports.pages.store;
        let before = progress(self.call, store, &table.key, &set.nar);
        let mut progress = self.catch_up(before.clone(), table)?;

        for (name, value) in progress.unchecked.clone() {
            if Instant::now() >= self.end {
                break;
            }

            let finding = match table.support(value) {
                Some(support) => self.check(set, &name, &support)?,
                None => Finding::False,
            };
            match finding {
                Finding::Unknown => continue,
                Finding::True => _ = progress.wrong.remove(&name),
                Finding::False => _ = progress.wrong.insert(name.clone()),
            }
            progress.unchecked.remove(&name);
        }

        if progress != before {
            self.call.machine.cache().put(
                cache_key(store, &table.key, &set.nar).as_bytes(),
                &serde_json::to_vec(&progress).map_err(std::io::Error::other)?,
            );
        }
        Ok(())
    }

    fn check(&self, set: &PackageSet, name: &str, support: &Support) -> Result<Finding> {
        let trust = &self.reports.trust;
        // The signer's next report will take account of a retraction.
        if !support.stands(trust.key_statuses()) {
            return Ok(Finding::Unknown);
        }
        let details = match self.reports.details(support.entry.details) {
            Ok(details) => details,
            Err(Doubt::Withheld) => return Ok(Finding::Unknown),
            Err(_) => return Ok(Finding::False),
        };

        // This machine does not follow the keys that the admins have replaced.
        if support.claim(trust.voters()).is_none() {
            return Ok(Finding::True);
        }
        if !self.is_backed_by_votes(support, &details)? {
            return Ok(Finding::False);
        }

        // An entry that equals this member's own needs no evaluation.
        if self.has_same_entry(set, name, support) {
            return Ok(Finding::True);
        }
        self.compare_with_set(set, name, &details)
    }

    /// Returns `true` if the signer has voted for every step, with execution proofs if it says so.
    fn is_backed_by_votes(&self, support: &Support, details: &Details) -> Result<bool> {
        let entry = &support.entry;
        let statuses = self.reports.trust.key_statuses();
        let expected =
            SignedResult::from_votes(entry.details, &details.steps, statuses, |action| {
                self.earlier_claims(support, action)
            })?;
        let last_votes = match details.steps.last() {
            Some(last) => self.earlier_claims(support, &last.action)?,
            None => Vec::new(),
        };

        Ok(expected.is_some_and(|expected| expected.has_proofs || !entry.has_proofs)
            && entry.vote.verify().is_some_and(|vote| last_votes.contains(&vote)))
    }

    /// Returns the claims about an action that a member has signed before its report.
    fn earlier_claims(
        &self,
        support: &Support,
        action: &ActionId,
    ) -> Result<Vec<Signed>, LookupError> {
        let mut claims = self.reports.pages.store.claims(action)?;
        claims.retain(|signed| {
            let claim = signed.statement();
            support.keys.contains(&claim.attester)
                && (claim.attester != support.key || claim.seq < support.seq)
        });
        Ok(claims)
    }

    /// Returns `true` if this member has signed the same details as another one.
    fn has_same_entry(&self, set: &PackageSet, name: &str, other: &Support) -> bool {
        match self.reports.supports(&set.nar, name) {
            Ok(supports) => supports.iter().any(|support| {
                self.own.contains(&support.key) && support.entry.details == other.entry.details
            }),
            Err(doubt) => {
                debug!(package = name, ?doubt, "cannot read the signed results");
                false
            }
        }
    }

    /// Checks that the set leads from a name to the steps of an entry, given their outputs.
    fn compare_with_set(&self, set: &PackageSet, name: &str, claimed: &Details) -> Result<Finding> {
        // After a dissent, the two evaluations may have read different outputs. The dispute itself
        // already keeps users from the entry.
        let Reports { trust, pages, .. } = &self.reports;
        for step in claimed.steps.iter().filter(|step| step.is_read) {
            if results::is_disputed(
                trust.voters(),
                &step.action,
                &pages.store.claims(&step.action)?,
            ) {
                return Ok(Finding::Unknown);
            }
        }

        let origin = PackageOrigin::Group(set.clone());
        let evaluation = match self.call.evaluate_in(&origin, Some(name), Mode::Build) {
            Ok(evaluation) => evaluation,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) if error.is_missing() => return Ok(Finding::False),
            // This member's own build of the package will supply what the evaluation reads.
            Err(error) => {
                debug!(package = name, %error, "cannot check an entry yet");
                return Ok(Finding::Unknown);
            }
        };

        let outputs =
            BTreeMap::from_iter(claimed.steps.iter().map(|step| (step.action, &step.outputs)));
        let expected = details::from_evaluation(&evaluation, |action, _| {
            Ok(outputs.get(&action.id()).copied().cloned())
        })?;
        // The bill is left out, because another version of Assize may find more components.
        let is_same = expected.is_some_and(|expected| {
            expected.package == claimed.package && expected.steps == claimed.steps
        });
        Ok(if is_same { Finding::True } else { Finding::False })
    }
}

impl Reporter {
    /// Checks the others' entries as a command does, and warns of false ones.
    pub(crate) fn warn_of_false_entries(&self, own: &[AttesterKey]) -> Result<()> {
        for entry in self.check(own, COMMAND_TIME_MAX)?.false_entries {
            self.call.machine.tell(Notice::FalseEntry(&entry));
        }
        Ok(())
    }

    /// Checks the new entries of all members but the one with the keys `own`, for about `time`. The store
    /// must have their whole feeds.
    pub(crate) fn check(&self, own: &[AttesterKey], time: Duration) -> Result<Checked> {
        let group = &self.group;
        let call = &self.call.read_only_view(group);
        let checker = Checker {
            call,
            reports: call.client()?.reports(&self.store)?,
            own,
            end: Instant::now() + time,
        };

        for set in &call.offline_client().reported_sets(group)? {
            for table in checker.reports.tables(&set.nar).filter(|table| !own.contains(&table.key))
            {
                checker.check_table(set, &table)?;
            }
        }
        Ok(Checked {
            false_entries: known(call, &self.store)?,
            is_complete: Instant::now() < checker.end,
        })
    }
}
