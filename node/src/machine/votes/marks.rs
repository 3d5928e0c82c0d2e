//! Brings the marks of all programs up to date after news has arrived, so that a user who only
//! starts programs hears of a lie. A full verdict is costly, so only suspects get one.

use std::collections::BTreeSet;

use protocol::id::{ActionId, NarHash};
use run::profile::Installed;
use sync::Reports;
use tracing::debug;
use trust::ledger::ClaimedResult;

use super::{listings::Listing, programs};
use crate::{
    fault_marks,
    install_records::{Fault, InstallRecord, Step},
    machine::{Call, Result, notice::Notice},
};

/// Returns the faults of the installed programs and of all projects' pinned tools. A failure is only
/// logged, because the command has done its own work.
pub fn update(call: &Call) -> Vec<Fault> {
    let mut asked = call.asked_groups();
    if asked.is_empty() {
        asked.push(call.clone());
    }
    asked.iter().flat_map(update_group).collect()
}

fn update_group(call: &Call) -> Vec<Fault> {
    // This must not be the command's first use of the network, nor wait for a silent group again.
    let has_news = call.request.sync_state.last().is_some_and(|last| !last.is_cut_off());
    let call = &if has_news { call.clone() } else { call.within_store() };

    let call = &call.unattended().without_builds();
    suspects(call).and_then(|suspects| programs::faults(call, suspects)).unwrap_or_else(|error| {
        debug!(%error, "cannot judge the installed programs");
        Vec::new()
    })
}

/// Like [`update`], and warns of the faults of the installed programs.
pub fn update_and_warn(call: &Call) {
    for fault in update(call).iter().filter(|fault| fault.pinned_attribute.is_none()) {
        call.machine.tell(Notice::FaultyProgram(fault));
    }
}

fn suspects(call: &Call) -> Result<Vec<Listing>> {
    let profile = call.machine.profile()?;
    let mut all = Vec::new();
    for (name, program) in &profile.programs()? {
        all.push(Listing::installed(name, program));
    }
    for (name, tool) in profile.pinned_programs()?.iter().flatten() {
        all.push(Listing::pinned(name, tool));
    }
    all.retain(|listing| listing.program().is_some_and(|program| call.machine.follows(program)));
    if programs::are_independent_of_votes(call, &all)? {
        return Ok(Vec::new());
    }

    let mut signs = Signs {
        reports: programs::ageless_reports(&call.within_store(), &call.machine.store()?)?,
        withdrawn: call.machine.group_files().withdrawn_sets()?,
        undisputed: BTreeSet::new(),
    };
    let home = call.machine.home();
    let mut suspects = Vec::new();
    for listing in all {
        let Some(program) = listing.program() else { continue };
        let is_suspect = fault_marks::read(call.machine.owner_home(), &listing.name, program)
            .is_some()
            || InstallRecord::read(home, program)
                .map_or(Ok(false), |record| signs.concern(program, &record))?;
        if is_suspect {
            suspects.push(listing);
        }
    }
    Ok(suspects)
}

/// Everything in the store that can point to a lie.
struct Signs {
    reports: Reports,
    withdrawn: BTreeSet<NarHash>,
    /// The steps that need no second look. Most programs share their first ones.
    undisputed: BTreeSet<(ActionId, Vec<NarHash>)>,
}

impl Signs {
    fn concern(&mut self, program: &Installed, record: &InstallRecord) -> Result<bool> {
        let may_be_withdrawn = match record.set() {
            Some(set) => self.withdrawn.contains(&set),
            None => !self.withdrawn.is_empty() && programs::may_be_from_set(program),
        };
        // Invented steps attract no dissent, but an accusation. Any other doubt can hide that.
        let may_be_invented = record.basis.as_ref().is_some_and(|basis| !basis.is_confirmed)
            && self.reports.verifier().check().is_err();
        if may_be_withdrawn || may_be_invented {
            return Ok(true);
        }

        for step in &record.steps {
            let key = (step.action, step.outputs.clone());
            if !self.undisputed.contains(&key) && self.is_disputed(step)? {
                return Ok(true);
            }
            self.undisputed.insert(key);
        }
        Ok(false)
    }

    fn is_disputed(&self, step: &Step) -> Result<bool> {
        let trust = &self.reports.trust;
        let mut claims = trust.known_claims(&step.action)?;
        claims.retain(|claim| trust.voters().dissenter(&claim.attester).is_some());

        let differs = claims.iter().any(|claim| match &claim.result {
            ClaimedResult::Built { outputs, .. } => !step.matches(outputs),
            ClaimedResult::Failed { .. } => true,
        });
        Ok(differs || self.reports.verifier().is_disputed(&step.action))
    }
}
