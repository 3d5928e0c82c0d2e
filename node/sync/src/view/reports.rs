//! Finds the members' signed results for a name, and asks [`trust::results::verdict`] whether they
//! suffice.

use std::{collections::BTreeSet, sync::Arc};

use attest::{
    feed_checkpoint::FeedCheckpoint,
    group::Membership,
    judgement::TrustState,
    outline::Outline,
    skipped_feed::{self, SkippedFeed},
};
use protocol::{
    evidence::KeyProofs,
    id::{ActionId, NarHash},
    key::AttesterKey,
    limits::PIECE_BYTES,
    name::Name,
    output::Output,
    statement::Signed,
};
use store::Store;
use tracing::debug;
use trust::{
    group::{PackageSet, catalogue::Offer},
    ledger::{ActionClaim, ClaimedResult},
    results::{
        self, Details, Report,
        lookup::{Found, SignedTable},
        page,
        verdict::{Doubt, Signature, Support, Verifier},
    },
    verdict::Verdict,
};

use crate::{GroupClient, PageStore, Result, checkpoints::Gaps, disputes, state::lock};

/// Number of statements at the end of a feed that count as recent.
const RECENT_STATEMENTS: u64 = 1024;

/// The last reports of the members.
pub struct Reports {
    pub pages: PageStore,
    pub trust: TrustState,
    pub signatures: Vec<Signature>,
    /// The actions that these or earlier reports have listed as disputed.
    disputed: BTreeSet<ActionId>,
    checkpoints: Vec<FeedCheckpoint>,
}

/// A package that the members' signed results accept.
pub struct Accepted {
    pub set: NarHash,
    pub name: String,
    pub details: Details,
    pub supports: Vec<Support>,
    pub verdict: Verdict,
}

/// A package, or the reason why its signed results do not suffice. The outer error is a local
/// failure.
type Judged = Result<Result<Accepted, Doubt>>;

impl GroupClient {
    /// Returns the reports of [`crate::View`]. They are also known after leaving the group.
    pub fn reports(&self, store: &Arc<Store>) -> Result<Reports> {
        self.reports_in(self.files.membership()?.as_ref(), store)
    }

    /// Finds the last report of each voter. A report does not count if its key has lost its vote,
    /// if evidence invalidates its entry in the feed, or if a successor of its key has signed one.
    /// If a later report may exist, or if its page is missing or was made for another entry, the
    /// signature has no report, and all signed results are then in doubt.
    pub(crate) fn reports_in(
        &self,
        group: Option<&Membership>,
        store: &Arc<Store>,
    ) -> Result<Reports> {
        let trust = self.trust_state_in(group, Gaps::Reported, store, &[])?;
        let page_store = self.pages(store);
        let keys = Vec::from_iter(trust.voters().keys().map(|(key, _)| *key));
        let mut skipped = skipped_feed::load_all(store, keys.clone())?;

        let mut signatures = Vec::new();
        let mut stored = Vec::new();
        for key in keys {
            let feed = skipped.get(&key);
            let checkpoint = feed.and_then(|feed| feed.checkpoint.as_ref());
            let len = feed.map_or(store.head(&key)?.len(), SkippedFeed::covered_len);

            // The entries that this machine has not seen may have a later report.
            let head = KeyProofs::from_iter(&store.key_evidence(&key)?).head;
            let proven = feed
                .map_or(0, |feed| feed.known.proven_len())
                .max(head.map_or(0, |head| head.entries()));
            if proven > len && entry_counts(&trust, &key, len) {
                signatures.push(Signature { key, page: None, report: None });
            } else if let Some(checkpoint) = checkpoint {
                signatures.push(Signature {
                    key,
                    page: Some(checkpoint.page),
                    report: Some(checkpoint.report.clone()),
                });
            } else {
                let last = Outline::read(store, &self.cache, &key)?.last_report;
                stored.extend(
                    last.filter(|signed| entry_counts(&trust, &key, signed.statement().seq)),
                );
            }
        }

        let mut signers = Vec::from_iter(signatures.iter().map(|signature| signature.key));
        signers.extend(stored.iter().map(|signed| signed.statement().attester));
        // The unknown end of a retired key's feed may have a dissent, despite its successor's reports.
        signatures.retain(|signature| {
            signature.page.is_none() || !is_replaced(&trust, signature.key, &signers)
        });
        stored.retain(|signed| !is_replaced(&trust, signed.statement().attester, &signers));

        let pages = Vec::from_iter(
            stored.iter().filter_map(|signed| results::signed_report(&signed.statement().body)),
        );
        for ((signed, page), archive) in stored.iter().zip(&pages).zip(page_store.load(&pages)) {
            let statement = signed.statement();
            let report = archive.and_then(|archive| page::parse::<Report>(&archive));
            let report = report.filter(|report| report.seq == statement.seq);
            signatures.push(Signature { key: statement.attester, page: Some(*page), report });
        }

        // A store with all votes knows each dispute by itself.
        let checkpoints =
            Vec::from_iter(skipped.values_mut().filter_map(|feed| feed.checkpoint.take()));
        let mut disputed = BTreeSet::new();
        if !checkpoints.is_empty() {
            disputed = self.remember_disputes(signatures.iter().flat_map(|last| &last.report))?;
        }
        if disputed.len() >= disputes::REMEMBERED_MAX {
            signatures
                .iter_mut()
                .flat_map(|last| &mut last.report)
                .for_each(|report| report.disputed = None);
        }
        Ok(Reports { pages: page_store, trust, signatures, disputed, checkpoints })
    }
}

impl Reports {
    pub fn verifier(&self) -> Verifier<'_> {
        self.trust.verifier(&self.signatures, &self.disputed)
    }

    /// Returns `true` if there are reports, and none of them knows of a dispute.
    pub fn are_calm(&self) -> bool {
        let mut reports = self.signatures.iter().flat_map(|signature| &signature.report);
        let has_dispute = reports
            .any(|report| report.disputed.as_ref().is_none_or(|actions| !actions.is_empty()));
        if self.signatures.is_empty() || has_dispute || !self.disputed.is_empty() {
            return false;
        }

        match self.pages.store.disputed_actions() {
            Ok(actions) => actions.is_empty(),
            Err(error) => {
                debug!(%error, "cannot read the disputed actions");
                false
            }
        }
    }

    /// Returns `true` if one of the last statements of a voter says that a build has failed.
    pub fn has_recent_failure(&self) -> Result<bool> {
        let is_failure = |signed: &Signed| {
            ActionClaim::from_statement(signed)
                .is_some_and(|claim| !matches!(claim.result, ClaimedResult::Built { .. }))
        };

        let store = &self.pages.store;
        for (key, _) in self.trust.voters().keys() {
            for signed in
                store.statements(key, store.head(key)?.len().saturating_sub(RECENT_STATEMENTS))
            {
                if is_failure(&signed?) {
                    return Ok(true);
                }
            }
        }
        Ok(self.checkpoints.iter().flat_map(|checkpoint| &checkpoint.tail).any(is_failure))
    }

    pub fn tables(&self, set: &NarHash) -> impl Iterator<Item = SignedTable<'_>> {
        self.verifier().tables(*set)
    }

    /// Returns the signed results of all members for a name.
    pub fn supports(&self, set: &NarHash, name: &str) -> Result<Vec<Support>, Doubt> {
        self.verifier().supports(&|pages| self.pages.load(pages), *set, name)
    }

    pub fn details(&self, page: Output) -> Result<Details, Doubt> {
        page::parse(&self.pages.load_details(page).ok_or(Doubt::Withheld)?).ok_or(Doubt::Entries)
    }

    /// Judges the package with a name.
    pub fn judge(&self, set: &PackageSet, name: &str) -> Judged {
        let PageStore { client, store, .. } = &self.pages;
        let Found { offer, supports } =
            match self.verifier().find(&|pages| self.pages.load(pages), set, name) {
                Ok(found) => found,
                Err(doubt) => return Ok(Err(doubt)),
            };
        if let Ok(page) = Verifier::agreed_details(&supports) {
            client.note_version(store, &format!("the details of {name}"), page);
            if client.terms.is_installing && !store.contains(&page.nar) {
                self.download_with_output(page, name, &supports);
            }
        }

        let judged = self.accept(&set.nar, name.into(), &offer, supports)?;
        for step in judged.iter().filter_map(|accepted| accepted.details.steps.last()) {
            for (output, archive) in &step.outputs {
                self.note_output(name, output, *archive);
            }
        }
        Ok(judged)
    }

    fn note_output(&self, name: &str, output: &Name, archive: Output) {
        let PageStore { client, store, .. } = &self.pages;
        client.note_version(store, &format!("the output {output} of {name}"), archive);
    }

    /// Saves a round trip, if the entries' votes already accept one small output. The output is
    /// used only if the details then pass too.
    fn download_with_output(&self, details: Output, name: &str, supports: &[Support]) {
        let Some(claim) = supports.first().and_then(|first| first.claim(self.trust.voters()))
        else {
            return;
        };
        let verdict = self.verifier().count(supports, &claim.action);
        let Some(outputs) = verdict.accepted().filter(|outputs| outputs.len() == 1) else { return };

        let PageStore { client, store, .. } = &self.pages;
        for (output, archive) in outputs {
            if archive.size <= PIECE_BYTES && !store.contains(&archive.nar) && self.are_calm() {
                self.note_output(name, output, *archive);
                lock(&client.state.own.early).insert(archive.nar);
                self.pages.download([details, *archive]);
            }
        }
    }

    /// Judges a package by signed results that have been found.
    pub fn accept(
        &self,
        set: &NarHash,
        name: String,
        offer: &Offer,
        supports: Vec<Support>,
    ) -> Judged {
        let details = match Verifier::agreed_details(&supports).and_then(|page| self.details(page))
        {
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

        let verdict = self.verifier().accept(offer, &supports, &details, &known);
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
