//! Judges a program that was installed by the members' entries. Liars may have made up its steps, and
//! no honest member would ever vote on those, so the votes on its trail do not tell everything.

use std::collections::BTreeSet;

use attest::judgement::TrustState;
use local::tree::Tree;
use protocol::name::Name;
use trust::{
    ledger::ClaimedResult,
    policy::Dissent,
    results::{table, verdict::Support},
};

use super::listings::{self, Listing, Place};
use crate::{
    machine::{Call, Error, Result, results::reports::Reports},
    trails::{Basis, Step, Trail},
};

pub(super) struct SignedProgram<'p> {
    reports: &'p Reports,
    trail: &'p Trail,
    basis: &'p Basis,
    pub(super) last: &'p Step,
    /// The entries that the members have for the program's name now.
    current: Vec<Support>,
    /// `true` if a member's entry is unavailable or malformed.
    is_withheld: bool,
}

impl<'p> SignedProgram<'p> {
    /// Returns `None` for a program from the whole graph.
    pub(super) fn new(reports: &'p Reports, trail: &'p Trail) -> Option<Self> {
        let (basis, last) = trail.basis.as_ref().zip(trail.steps.last())?;
        let mut signed =
            Self { reports, trail, basis, last, current: Vec::new(), is_withheld: false };

        // One member's withheld page must not hide the entries of the others.
        let wanted = Vec::from_iter(
            reports.tables(&basis.set).map(|table| (table.first, basis.name.as_str())),
        );
        let found = table::find(&|pages| reports.shelf.load(pages), &wanted);
        for (table, entry) in reports.tables(&basis.set).zip(found) {
            match entry.map(|entry| entry.map(|entry| table.support(entry))) {
                Ok(None) => {}
                Ok(Some(Some(support))) => signed.current.push(support),
                Ok(Some(None)) | Err(_) => signed.is_withheld = true,
            }
        }
        Some(signed)
    }

    fn is_same(&self, support: &Support) -> bool {
        self.basis.supports.iter().any(|saved| saved.entry.details == support.entry.details)
    }

    pub(super) fn is_doubted(&self) -> bool {
        self.is_withheld || !self.current.iter().all(|support| self.is_same(support))
    }

    /// Returns `true` if the entries still accept all steps. Any retraction ends a member's earlier
    /// entries, but its next report repeats those that it does not concern.
    pub(super) fn stands(&self) -> bool {
        let court = self.reports.court();
        let repeated = self.current.iter().filter(|support| self.is_same(support));
        let supports = Vec::from_iter(self.basis.supports.iter().chain(repeated).cloned());
        court.policy.is_uniform()
            && (self.is_withheld || court.count(&supports, &self.last.action).accepted().is_some())
    }

    /// Returns the members who have since got other outputs for the program's name.
    pub(super) fn dissenters(&self) -> Vec<Name> {
        let trust = &self.reports.trust;
        if trust.policy().for_package(&self.last.name).dissent() == Dissent::Ignore {
            return Vec::new();
        }

        let differs = |support: &&Support| {
            let result = support.claim(trust.voters()).map(|claim| claim.result);
            support.stands(trust.key_statuses())
                && matches!(result, Some(ClaimedResult::Built { outputs, .. }) if !self.last.matches(&outputs))
        };
        let others = self.current.iter().filter(differs);
        others.filter_map(|support| trust.voters().name_of(&support.key).cloned()).collect()
    }

    /// Returns the steps to which the set leads, if they are not the signed ones. Downloads the set only
    /// if the program `is_doubted`.
    pub(super) fn real_trail(
        &self,
        call: &Call,
        trust: &TrustState,
        listing: &Listing,
        is_doubted: bool,
    ) -> Result<Option<Trail>> {
        let Some(program) = listing.program().filter(|_| !self.basis.is_confirmed) else {
            return Ok(None);
        };
        let is_wanted = is_doubted && !call.is_offline()
            || Tree::find(call.machine.cache(), &self.basis.set).is_some();
        let set = call.set_at(&call.set_place(&self.basis.set))?;
        let Some(set) = set.filter(|_| is_wanted) else { return Ok(None) };

        let in_set = Listing { name: self.basis.name.clone(), place: Place::Set(set) };
        let package = match listings::judge(call, trust, &in_set) {
            Ok(Some(package)) => package,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            // The next command tries again, and the members' entries still speak meanwhile.
            Ok(None) | Err(_) => return Ok(None),
        };

        let signed = BTreeSet::from_iter(self.trail.steps.iter().map(|step| step.action));
        let last = package.last_step().filter(|_| !package.evaluation.is_incomplete);
        if last.is_some_and(|last| last.action == self.last.action) {
            let basis = Basis { is_confirmed: true, ..self.basis.clone() };
            self.trail.with_basis(basis).save(call.machine.home(), program)?;
            return Ok(None);
        }
        if package.steps.iter().all(|step| signed.contains(&step.action)) {
            return Ok(None);
        }

        let real_step = |step: &super::packages::Step| match &step.outputs {
            Some(outputs) if last.is_none_or(|last| last.action != step.action) => {
                Step::new(&step.name, step.action, outputs)
            }
            _ => Step { name: step.name.clone(), action: step.action, outputs: vec![program.nar] },
        };
        let real = Trail::new(package.steps.iter().map(real_step).collect());
        if last.is_some() {
            real.save(call.machine.home(), program)?;
        }
        Ok(Some(real))
    }
}
