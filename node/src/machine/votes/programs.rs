//! Judges the bytes of installed programs and pinned tools, whatever their package gives today.
//! Every command that speaks about such a program takes its verdict from here.

mod step_fault;

use std::sync::Arc;

use attest::judgement::TrustState;
use protocol::{id::ActionId, name::Name};
use run::profile::{Installed, refuted};
use store::Store;
use sync::Reports;
use tracing::debug;
use trust::{
    policy::Policy,
    verdict::{Outcome, Verdict},
};

use super::{
    listings::{self, Listing, Place},
    producers::{self, Wanted},
    signed_programs::SignedProgram,
};
use crate::{
    fault_marks,
    install_records::{Fault, FaultKind, InstallRecord, Step},
    machine::{Call, Error, PackageOrigin, Result, notice::Notice, package_name::PackageName},
};

/// Returns the faults of the pinned and installed programs.
pub fn all_faults(call: &Call) -> Result<Vec<Fault>> {
    faults(&call.unattended(), listings::all_programs(call)?)
}

/// Like [`all_faults`], for the programs that follow the call's group.
pub fn own_faults(call: &Call) -> Result<Vec<Fault>> {
    faults_in_group(&call.unattended(), listings::programs(call)?)
}

/// Returns `true` if a new vote could concern a pinned or installed program.
pub fn depend_on_votes(call: &Call) -> Result<bool> {
    Ok(!are_independent_of_votes(call, &listings::programs(call)?)?)
}

/// Warns of the faults that the store knows of. A failure of the check is only a warning too,
/// because the programs must stay usable.
pub fn warn(call: &Call, programs: impl IntoIterator<Item = Listing>) {
    let reader = |call: Call| if call.has_refreshed() { call } else { call.within_store() };

    match faults_by(&call.unattended(), programs.into_iter().collect(), reader) {
        Ok(all) => {
            for fault in &all {
                call.machine.tell(Notice::FaultyProgram(fault));
            }
        }
        Err(cause) => call.machine.tell(Notice::DissentUnknown(&cause)),
    }
}

/// Like [`warn`], for the pinned and installed programs with this name, or else for all.
pub fn warn_of_commands(call: &Call, name: Option<&str>) {
    match listings::all_programs(call) {
        Ok(mut programs) => {
            programs.retain(|listing| name.is_none_or(|name| listing.name == name));
            warn(call, programs);
        }
        // The command needs the store too, and reports this error itself.
        Err(Error::Open { .. }) => {}
        Err(cause) => call.machine.tell(Notice::DissentUnknown(&cause)),
    }
}

/// The verdict on a program, by the signed results on which its installation has relied.
pub struct SignedVerdict {
    pub command: String,
    pub version: Option<Name>,
    /// The name and the action of the last step.
    pub package: Name,
    pub action: ActionId,
    pub verdict: Verdict,
    /// The worst fact that the store knows about any step.
    pub fault: Option<FaultKind>,
}

/// Returns `None` unless a program was installed on signed results.
pub(crate) fn signed_verdict(
    call: &Call,
    store: &Arc<Store>,
    listing: &Listing,
) -> Result<Option<SignedVerdict>> {
    let Some(program) = listing.program() else { return Ok(None) };
    let Some(record) = InstallRecord::read(store.home(), program) else { return Ok(None) };
    let reports = ageless_reports(call, store)?;
    let Some(signed) = SignedProgram::new(&reports, &record) else { return Ok(None) };

    Ok(Some(SignedVerdict {
        command: listing.name.clone(),
        version: program.version.clone(),
        package: signed.last.name.clone(),
        action: signed.last.action,
        verdict: signed.verdict(),
        fault: judge_with_reports(call, store, listing, &record)?.map(|fault| fault.kind),
    }))
}

pub(super) fn ageless_reports(call: &Call, store: &Arc<Store>) -> Result<Reports> {
    let mut reports = call.client()?.reports(store)?;
    reports.trust = reports.trust.map_policy(Policy::ageless);
    Ok(reports)
}

/// Returns `true` if no vote has led to these programs, and none can dispute them. A user without
/// builders then need not wait for the store.
pub(super) fn are_independent_of_votes(call: &Call, programs: &[Listing]) -> Result<bool> {
    let are_local = programs.iter().filter_map(Listing::program).all(|program| {
        InstallRecord::read(call.machine.home(), program).is_some_and(|record| record.is_local)
    });
    Ok(programs.is_empty() || (are_local && call.attesters()?.is_empty()))
}

pub(super) fn faults(call: &Call, programs: Vec<Listing>) -> Result<Vec<Fault>> {
    let own = call.machine.home();
    faults_by(call, programs, |other| {
        // No group is asked only because a command or a node has asked another one.
        if other.machine.home() == own || other.has_refreshed() {
            other
        } else {
            other.within_store()
        }
    })
}

/// Judges each program by its own group, with the call that `reader` derives from that group's.
fn faults_by(
    call: &Call,
    programs: Vec<Listing>,
    reader: impl Fn(Call) -> Call,
) -> Result<Vec<Fault>> {
    let mut found = Vec::new();
    for group in call.groups_of(programs.iter().filter_map(Listing::program))? {
        let call = reader(call.in_group(&group));
        let follows =
            |listing: &&Listing| listing.program().is_some_and(|own| call.machine.follows(own));
        found.extend(faults_in_group(&call, programs.iter().filter(follows).cloned().collect())?);
    }
    Ok(found)
}

fn faults_in_group(call: &Call, programs: Vec<Listing>) -> Result<Vec<Fault>> {
    if are_independent_of_votes(call, &programs)? {
        return Ok(Vec::new());
    }

    let store = call.machine.store()?;
    let trust = call.judgement(&store, None)?;

    let mut found = Vec::new();
    for listing in programs {
        found.extend(judge(call, &store, &trust, &listing)?);
    }
    Ok(found)
}

/// Returns the fault of a program, and decides whether its launcher still starts it.
pub fn judge(
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    listing: &Listing,
) -> Result<Option<Fault>> {
    let Some(program) = listing.program() else { return Ok(None) };
    let record = match InstallRecord::read(store.home(), program) {
        Some(record) => record,
        None => recover_record(call, store, trust, listing, program)?,
    };

    let worst = if let PackageName::Link(author) = PackageName::from_installed(program)? {
        worst_fault(call.trusting(&author)?.judgement(store, None)?, listing, &record)?
    } else if record.basis.is_some() || has_checkpoints(store) {
        judge_with_reports(call, store, listing, &record)?
    } else {
        worst_fault(trust.clone(), listing, &record)?
    };

    let withdrawal = withdrawal(call, trust, listing, &record)?;
    let worst = worst.into_iter().chain(withdrawal).min_by_key(|fault| fault.kind);

    let is_false = worst.as_ref().is_some_and(|fault| fault.kind == FaultKind::False);
    // An install record that could not be recovered has no steps, and must not clear a refuted
    // program.
    if !record.steps.is_empty() {
        refuted::set(call.machine.owner_home(), &program.fingerprint(), is_false)?;
        fault_marks::set(call.machine.owner_home(), program, worst.as_ref())?;
    }
    Ok(worst)
}

/// Returns the fault of a program whose set the admins have withdrawn.
fn withdrawal(
    call: &Call,
    trust: &TrustState,
    listing: &Listing,
    record: &InstallRecord,
) -> Result<Option<Fault>> {
    let withdrawn = call.machine.group_files().withdrawn_sets()?;
    let Some(last) = record.steps.last().filter(|_| !withdrawn.is_empty()) else { return Ok(None) };

    // Without a recorded set, only the search for the recipe can tell.
    let mut set = record.set();
    if let Some(program) =
        listing.program().filter(|program| set.is_none() && may_be_from_set(program))
        && let Some(package) = listings::judge(call, trust, listing)?
        && let PackageOrigin::Group(found) = package.origin
    {
        set = Some(found.nar);
        record.clone().with_set(set).save(call.machine.home(), program)?;
    }

    let is_withdrawn = set.is_some_and(|set| withdrawn.contains(&set));
    Ok(is_withdrawn.then(|| fault(listing, FaultKind::Withdrawn, last.action, Vec::new())))
}

/// Returns `false` for a program of the user's own project, and for a signed release.
pub(super) fn may_be_from_set(program: &Installed) -> bool {
    program.from.file.is_none()
        && matches!(PackageName::from_installed(program), Ok(PackageName::Attribute(_)))
}

fn has_checkpoints(store: &Store) -> bool {
    attest::feed_checkpoint::directory(store.home()).exists()
}

fn worst_fault(
    trust: TrustState,
    listing: &Listing,
    record: &InstallRecord,
) -> Result<Option<Fault>> {
    Ok(step_faults(trust, listing, record)?.into_iter().min_by_key(|fault| fault.kind))
}

fn step_faults(trust: TrustState, listing: &Listing, record: &InstallRecord) -> Result<Vec<Fault>> {
    // A laptop that was offline for a month has no reason to distrust its programs.
    let trust = trust.map_policy(Policy::ageless);

    let mut faults = Vec::new();
    for step in &record.steps {
        faults.extend(judge_step(&trust, listing, step)?);
    }

    // Nobody may have built the true steps yet, but the members' entries are known to be false.
    for fault in faults.iter_mut().filter(|fault| fault.kind == FaultKind::Unaccepted) {
        if record.is_corrected {
            fault.kind = FaultKind::Disputed;
        }
    }

    // The votes in a release file may not be in the store, so their absence is no fault.
    if record.is_detached {
        faults.retain(|fault| fault.kind != FaultKind::Unaccepted);
    }
    Ok(faults)
}

/// Judges a program although the store may lack old votes. If the members' reports raise any doubt,
/// downloads those votes, so that a light client gives the same warnings as a store with all votes.
fn judge_with_reports(
    call: &Call,
    store: &Arc<Store>,
    listing: &Listing,
    record: &InstallRecord,
) -> Result<Option<Fault>> {
    let reports = ageless_reports(call, store)?;
    let signed = SignedProgram::new(&reports, record);

    let mut trust = reports.trust.clone();
    let mut faults = step_faults(trust.clone(), listing, record)?;
    let is_doubted = reports.verifier().check().is_err()
        || signed.as_ref().is_some_and(SignedProgram::is_doubted);

    if call.offline_client().partial_feed(store)?.is_some() {
        // The signed results take the place of the votes that the store has skipped.
        if signed.as_ref().is_some_and(SignedProgram::is_still_accepted) {
            faults.retain(|fault| {
                fault.kind != FaultKind::Unaccepted || !fault.dissenters.is_empty()
            });
        }

        let disputed =
            record.steps.iter().find(|step| reports.verifier().is_disputed(&step.action));
        if let Some(step) = disputed {
            faults.push(fault(listing, FaultKind::Disputed, step.action, Vec::new()));
        }

        if (is_doubted || !faults.is_empty()) && !call.is_offline() {
            call.load_votes(store)?;
            trust = call.judgement(store, None)?;
            let signs =
                std::mem::replace(&mut faults, step_faults(trust.clone(), listing, record)?);

            // If the sources withhold the votes on a step, the sign of a lie remains.
            for undecided in faults.iter_mut().filter(|fault| fault.kind == FaultKind::Unaccepted) {
                let own = signs.iter().filter(|sign| sign.action == undecided.action);
                if let Some(sign) =
                    own.min_by_key(|sign| sign.kind).filter(|sign| sign.kind < undecided.kind)
                {
                    undecided.clone_from(sign);
                }
            }
        }
    }

    // Made-up steps attract no dissent, so an install record without faults still needs two more
    // checks.
    if faults.is_empty()
        && let Some(signed) = signed
    {
        if let Some(real) = signed.real_record(call, &trust, listing, is_doubted)? {
            faults = step_faults(trust, listing, &real)?;
        }

        let dissenters = signed.dissenters();
        if !dissenters.is_empty() {
            faults.push(fault(listing, FaultKind::Disputed, signed.last.action, dissenters));
        }
    }
    Ok(faults.into_iter().min_by_key(|fault| fault.kind))
}

fn fault(listing: &Listing, kind: FaultKind, action: ActionId, dissenters: Vec<Name>) -> Fault {
    let pinned_attribute = match &listing.place {
        Place::Pinned(program) => Some(program.from.attribute.clone()),
        Place::Installed(_) | Place::Set(_) => None,
    };
    Fault { command: listing.name.clone(), pinned_attribute, kind, action, dissenters }
}

fn judge_step(trust: &TrustState, listing: &Listing, step: &Step) -> Result<Option<Fault>> {
    let (known, verdict) = trust.outputs(&step.action, None, &step.name)?;
    let others = verdict.reasoning.sides.iter().filter(|side| !step.matches(&side.outputs));
    let dissenters =
        Vec::from_iter(others.flat_map(|side| &side.votes).map(|vote| vote.voter.clone()));

    let mut failed = Vec::from_iter(verdict.failed_voters().into_iter().cloned());
    if trust.policy().ignores_dissent(&step.name) {
        failed.clear();
    }

    let kind = step_fault::decide(&step_fault::Situation {
        has_failure: !failed.is_empty(),
        source: known.as_ref().map(|(_, source)| *source),
        has_other_outputs: known.is_some_and(|(outputs, _)| !step.matches(&outputs)),
        has_dissenters: !dissenters.is_empty(),
        has_alarm: verdict.reasoning.alarm,
        is_disputed: verdict.outcome == Outcome::Disputed,
    });
    let builders = if kind == Some(FaultKind::Failed) { failed } else { dissenters };
    Ok(kind.map(|kind| fault(listing, kind, step.action, builders)))
}

/// Finds the steps of a program without a saved install record, such as one that an earlier version
/// of Assize has installed. Uses its recipe, or else any vote for its bytes.
fn recover_record(
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    listing: &Listing,
    program: &Installed,
) -> Result<InstallRecord> {
    let mut steps = Vec::new();
    let (name, action) = match &listings::judge(call, trust, listing)? {
        Some(package) if let Some(last) = package.last_step() => {
            for step in package.steps.iter().filter(|step| step.action != last.action) {
                steps.extend(
                    step.outputs.iter().map(|outputs| Step::new(&step.name, step.action, outputs)),
                );
            }
            (last.name.clone(), last.action)
        }
        _ => match producers::find(call, store, &Wanted::Output(program.nar)) {
            Ok(Some(origin)) => (Name::unknown(), origin.action),
            // The votes may arrive later, so nothing is saved.
            Ok(None) => return Ok(InstallRecord::new(steps)),
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) => {
                debug!(%error, "cannot find the producer of a program");
                return Ok(InstallRecord::new(steps));
            }
        },
    };

    steps.push(Step { name, action, outputs: vec![program.nar] });
    let record = InstallRecord::new(steps);
    record.save(store.home(), program)?;
    Ok(record)
}
