//! Finds the members' entries for a name, and asks [`trust::results::verdict`] whether they suffice.

use std::sync::Arc;

use attest::{judgement::TrustState, outline::Outline};
use protocol::{evidence::KeyProofs, id::NarHash, key::AttesterKey, output::Output};
use store::Store;
use tracing::debug;
use trust::{
    group::{PackageSet, catalogue::Offer},
    results::{
        self, Details, Report,
        lookup::{Found, SignedTable},
        page,
        verdict::{Court, Doubt, Signature, Support},
    },
    verdict::Verdict,
};

use super::{briefings::Gaps, shelf::Shelf};
use crate::machine::{Call, Project, Result};

/// The last reports of the members.
pub(crate) struct Reports {
    pub(crate) shelf: Shelf,
    pub(crate) trust: TrustState,
    pub(crate) signatures: Vec<Signature>,
}

/// A package that the members' entries accept.
pub(crate) struct Accepted {
    pub(crate) set: NarHash,
    /// The name of the entries, which differs from the requested one if that is an alias.
    pub(crate) name: String,
    pub(crate) details: Details,
    pub(crate) supports: Vec<Support>,
    pub(crate) verdict: Verdict,
}

impl Accepted {
    /// Returns the output with the program.
    pub(crate) fn output(&self) -> Option<Output> {
        let outputs = &self.details.steps.last()?.outputs;
        run::program::choose_output(outputs, self.details.package.output.as_ref())
            .map(|output| Output { nar: output.nar, size: output.size })
    }
}

/// A package, or the reason why its entries do not suffice. The outer error is a local failure.
pub(crate) type Judged = Result<Result<Accepted, Doubt>>;

impl Reports {
    /// Judges by the call's policy. Asks no source for news, but downloads pages unless the call is offline.
    pub(crate) fn new(call: &Call, store: &Arc<Store>) -> Result<Self> {
        let trust = call.judgement_despite(Gaps::Reported, store, None, &[])?;
        let shelf = Shelf::new(call, store);
        let keys = Vec::from_iter(trust.voters().keys().map(|(key, _)| *key));
        let briefings = call.briefings(store, keys.clone())?;

        let mut signatures = Vec::new();
        let mut stored = Vec::new();
        for key in keys {
            let briefing = briefings.iter().find(|briefing| briefing.head().attester() == key);
            let len = briefing.map_or(store.head(&key)?.len(), |briefing| briefing.head().len());

            // The entries that this machine has not seen may have a later report.
            let proven = KeyProofs::from_iter(&store.key_evidence(&key)?)
                .head
                .map_or(0, |head| head.entries());
            if proven > len && entry_counts(&trust, &key, len) {
                signatures.push(Signature { key, page: None, report: None });
            } else if let Some(briefing) = briefing {
                signatures.push(Signature {
                    key,
                    page: Some(briefing.page),
                    report: Some(briefing.report.clone()),
                });
            } else {
                let last = Outline::read(store, call.machine.cache(), &key)?.last_report;
                stored.extend(
                    last.filter(|signed| entry_counts(&trust, &key, signed.statement().seq)),
                );
            }
        }

        let mut signers = Vec::from_iter(signatures.iter().map(|signature| signature.key));
        signers.extend(stored.iter().map(|signed| signed.statement().attester));
        signatures.retain(|signature| !is_replaced(&trust, signature.key, &signers));
        stored.retain(|signed| !is_replaced(&trust, signed.statement().attester, &signers));

        let pages = Vec::from_iter(
            stored.iter().filter_map(|signed| results::signed_report(&signed.statement().body)),
        );
        for ((signed, page), archive) in stored.iter().zip(&pages).zip(shelf.load(&pages)) {
            let statement = signed.statement();
            let report = archive.and_then(|archive| page::parse::<Report>(&archive));
            let report = report.filter(|report| report.seq == statement.seq);
            signatures.push(Signature { key: statement.attester, page: Some(*page), report });
        }
        Ok(Self { shelf, trust, signatures })
    }

    pub(crate) fn court(&self) -> Court<'_> {
        self.trust.court(&self.signatures)
    }

    /// Returns `true` if there are reports, and none of them knows of a dispute.
    pub(crate) fn are_calm(&self) -> bool {
        let mut reports = self.signatures.iter().flat_map(|signature| &signature.report);
        let has_dispute = reports
            .any(|report| report.disputed.as_ref().is_none_or(|actions| !actions.is_empty()));
        if self.signatures.is_empty() || has_dispute {
            return false;
        }

        match self.shelf.store.disputed_actions() {
            Ok(actions) => actions.is_empty(),
            Err(error) => {
                debug!(%error, "cannot read the disputed actions");
                false
            }
        }
    }

    pub(crate) fn tables(&self, set: &NarHash) -> impl Iterator<Item = SignedTable<'_>> {
        self.court().tables(*set)
    }

    /// Returns the entries of all members for a name.
    pub(crate) fn supports(&self, set: &NarHash, name: &str) -> Result<Vec<Support>, Doubt> {
        self.court().supports(&|pages| self.shelf.load(pages), *set, name)
    }

    pub(crate) fn details(&self, page: Output) -> Result<Details, Doubt> {
        page::parse(&self.shelf.load_details(page).ok_or(Doubt::Withheld)?).ok_or(Doubt::Entries)
    }

    /// Judges the package with a name, or with an alias.
    pub(crate) fn judge(&self, set: &PackageSet, name: &str) -> Judged {
        match self.court().find(&|pages| self.shelf.load(pages), set, name) {
            Ok(Found { name, offer, supports }) => self.accept(&set.nar, name, &offer, supports),
            Err(doubt) => Ok(Err(doubt)),
        }
    }

    /// Judges a package by entries that have been found.
    pub(crate) fn accept(
        &self,
        set: &NarHash,
        name: String,
        offer: &Offer,
        supports: Vec<Support>,
    ) -> Judged {
        let details = match Court::agreed_details(&supports).and_then(|page| self.details(page)) {
            Ok(details) => details,
            Err(doubt) => return Ok(Err(doubt)),
        };

        let mut known = Vec::new();
        for step in &details.steps {
            // This machine's own execution stands, even against a quorum.
            if self
                .trust
                .own_execution(&step.action)?
                .is_some_and(|own| own.outputs != step.outputs)
            {
                return Ok(Err(Doubt::Dispute(step.action)));
            }
            known.extend(self.trust.known_claims(&step.action)?);
        }

        let verdict = self.court().accept(offer, &supports, &details, &known);
        Ok(verdict.map(|verdict| Accepted { set: *set, name, details, supports, verdict }))
    }
}

/// Returns `false` if evidence against a key invalidates the entry `seq` of its feed.
fn entry_counts(trust: &TrustState, key: &AttesterKey, seq: u64) -> bool {
    trust.key_statuses().get(key).is_none_or(|status| status.invalidation(seq).is_none())
}

/// Returns `true` if a successor of `key` is among `signers`, so that its report applies instead.
fn is_replaced(trust: &TrustState, key: AttesterKey, signers: &[AttesterKey]) -> bool {
    std::iter::successors(Some(key), |key| trust.key_statuses().get(key)?.successor())
        .skip(1)
        .take(trust::limits::SUCCESSIONS_MAX)
        .any(|successor| signers.contains(&successor))
}

impl Call {
    /// Returns a package of the group, if the members' entries accept it. Otherwise, the caller must
    /// evaluate the set, and resolve the whole graph.
    pub(crate) fn accepted_by_entries(
        &self,
        project: &Project,
        attribute: &str,
    ) -> Result<Option<Accepted>> {
        if self.request.reading.no_substitute || self.machine.group()?.is_none() {
            return Ok(None);
        }

        let call = self.for_results();
        let Some(set) = call.set_of_project(project)? else { return Ok(None) };
        if set.catalogue().is_none() || !call.relies_on_results()? {
            return Ok(None);
        }

        let store = self.machine.store()?;
        call.ask_mirrors(&store)?;
        // The mirrors may have supplied a newer version of the group, with other sets.
        let Some(group) = self.machine.group()? else { return Ok(None) };
        if call.reported_sets(&group)?.iter().all(|reported| reported.nar != set.nar) {
            return Ok(None);
        }

        // If the policy is invalid, the group has lapsed or a member has cheated, the caller
        // resolves the whole graph, which gives the user a better explanation.
        let reports = match call.check_quorum(&store).and_then(|()| Reports::new(&call, &store)) {
            Ok(reports) => reports,
            Err(error) => {
                debug!(attribute, %error, "cannot use the members' reports");
                return Ok(None);
            }
        };
        if !reports.trust.cheats()?.is_empty() {
            return Ok(None);
        }

        match reports.judge(&set, attribute)? {
            Ok(accepted) => Ok(Some(accepted)),
            Err(doubt) => {
                debug!(attribute, ?doubt, "the members' entries do not suffice");
                Ok(None)
            }
        }
    }
}
