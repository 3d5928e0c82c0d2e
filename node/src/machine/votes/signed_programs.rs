//! Judges a program whose installation relied on the members' signed results, which are the
//! *entries* of their reports. The installation saved the steps that those entries list, as the
//! program's *install record*. Dishonest members may have made up these steps. No honest member
//! would ever vote on such steps, so the votes on the install record alone cannot reveal the lie.

use std::collections::BTreeSet;

use attest::judgement::TrustState;
use local::tree::Tree;
use protocol::{id::NarHash, name::Name};
use sync::Reports;
use tracing::debug;
use trust::{
    ledger::ClaimedResult,
    results::{table, verdict::Support},
    verdict::Verdict,
};

use super::{
    listings::{self, Listing, Place},
    packages::JudgedPackage,
};
use crate::{
    install_records::{Basis, InstallRecord, Step},
    machine::{Call, Error, Result},
};

pub(super) struct SignedProgram<'p> {
    reports: &'p Reports,
    record: &'p InstallRecord,
    basis: &'p Basis,
    pub(super) last: &'p Step,
    /// The entries that the members have for the program's name now.
    current: Vec<Support>,
    /// `true` if a member's entry is unavailable or malformed.
    is_withheld: bool,
}

impl<'p> SignedProgram<'p> {
    /// Returns `None` for a program whose installation relied on the votes for each of its steps.
    pub(super) fn new(reports: &'p Reports, record: &'p InstallRecord) -> Option<Self> {
        let (basis, last) = record.basis.as_ref().zip(record.steps.last())?;
        let mut signed =
            Self { reports, record, basis, last, current: Vec::new(), is_withheld: false };

        // If a page of one member's table is unavailable, the other members' entries still count.
        let wanted = Vec::from_iter(
            reports.tables(&basis.set).map(|table| (table.first, basis.name.as_str())),
        );
        let found = table::find(&|pages| reports.pages.load(pages), &wanted);
        for (table, entry) in reports.tables(&basis.set).zip(found) {
            match entry {
                Ok(Some(entry)) => match table.support(entry) {
                    Some(support) => signed.current.push(support),
                    None => signed.is_withheld = true,
                },
                Ok(None) => {}
                Err(_) => signed.is_withheld = true,
            }
        }
        Some(signed)
    }

    fn matches_installation(&self, support: &Support) -> bool {
        self.basis.supports.iter().any(|saved| saved.entry.details == support.entry.details)
    }

    /// Returns `true` if a member's current entry is unreadable, or matches none of the saved ones.
    pub(super) fn is_doubted(&self) -> bool {
        self.is_withheld || !self.current.iter().all(|support| self.matches_installation(support))
    }

    /// Returns the verdict on the last step.
    ///
    /// A member's retraction invalidates all of their earlier entries, and their next report
    /// repeats the unaffected ones. The repeated entries therefore count together with those that
    /// the installation has saved.
    pub(super) fn verdict(&self) -> Verdict {
        let repeated = self.current.iter().filter(|support| self.matches_installation(support));
        let supports = Vec::from_iter(self.basis.supports.iter().chain(repeated).cloned());
        self.reports.verifier().count(&supports, &self.last.action)
    }

    /// Returns `true` if the entries still satisfy the policy, or if one is unreadable. In both
    /// cases, the policy must be uniform: a quorum for the last step must hold for all steps.
    pub(super) fn is_still_accepted(&self) -> bool {
        self.reports.trust.policy().is_uniform()
            && (self.is_withheld || self.verdict().accepted().is_some())
    }

    /// Returns the members who have since got other outputs for the program's name.
    pub(super) fn dissenters(&self) -> Vec<Name> {
        let trust = &self.reports.trust;
        if trust.policy().ignores_dissent(&self.last.name) {
            return Vec::new();
        }

        let others = self.current.iter().filter(|support| self.is_dissent(support));
        others.filter_map(|support| trust.voters().name_of(&support.key).cloned()).collect()
    }

    fn is_dissent(&self, support: &Support) -> bool {
        let trust = &self.reports.trust;
        let result = support.claim(trust.voters()).map(|claim| claim.result);
        let Some(ClaimedResult::Built { outputs, .. }) = result else { return false };

        support.stands(trust.key_statuses()) && !self.last.matches(&outputs)
    }

    /// Evaluates the package, and returns its steps if they differ from those in the saved install
    /// record. Downloads the package set only if `is_doubted` is `true`.
    pub(super) fn real_record(
        &self,
        call: &Call,
        trust: &TrustState,
        listing: &Listing,
        is_doubted: bool,
    ) -> Result<Option<InstallRecord>> {
        let Some(program) = listing.program() else { return Ok(None) };
        if self.basis.is_confirmed {
            return Ok(None);
        }

        let may_evaluate = (is_doubted && !call.is_offline())
            || Tree::find(call.machine.cache(), &self.basis.set).is_some();
        let set = call.group_set(|set| set.nar == self.basis.set)?;
        let Some(set) = set else { return Ok(None) };
        if !may_evaluate {
            return Ok(None);
        }

        let in_set = Listing { name: self.basis.name.clone(), place: Place::Set(set) };
        let package = match listings::judge(call, trust, &in_set) {
            Ok(Some(package)) => package,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Ok(None) => return Ok(None),
            // The next command tries again. Until then, the verdict rests on the entries.
            Err(error) => {
                debug!(%error, "cannot confirm the steps of a program");
                return Ok(None);
            }
        };

        let signed = BTreeSet::from_iter(self.record.steps.iter().map(|step| step.action));
        let last = package.last_step();
        if last.is_some_and(|last| last.action == self.last.action) {
            let basis = Basis { is_confirmed: true, ..self.basis.clone() };
            self.record.with_basis(basis).save(call.machine.home(), program)?;
            return Ok(None);
        }
        if package.steps.iter().all(|step| signed.contains(&step.action)) {
            return Ok(None);
        }

        let mut real = evaluated_record(&package, program.nar).with_set(Some(self.basis.set));
        real.is_corrected = true;
        if last.is_some() {
            real.save(call.machine.home(), program)?;
        }
        Ok(Some(real))
    }
}

/// Returns the install record of a package that is claimed to give the `installed` archive. That
/// archive stands for the outputs of the last step, and of any step that nobody has built.
fn evaluated_record(package: &JudgedPackage, installed: NarHash) -> InstallRecord {
    let last_action = package.last_step().map(|last| last.action);
    let steps = package.steps.iter().map(|step| {
        if let Some(outputs) = &step.outputs
            && last_action != Some(step.action)
        {
            Step::new(&step.name, step.action, outputs)
        } else {
            Step { name: step.name.clone(), action: step.action, outputs: vec![installed] }
        }
    });
    InstallRecord::new(steps.collect())
}
