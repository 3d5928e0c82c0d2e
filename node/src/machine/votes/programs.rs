//! Judges the bytes that are installed or pinned, whatever their package gives today. Every command
//! that speaks about such a program takes its verdict from here.

use std::sync::Arc;

use attest::judgement::TrustState;
use protocol::{id::ActionId, name::Name};
use run::profile::{Installed, refuted};
use store::Store;
use trust::{policy::Policy, resolve::OutputSource, verdict::Outcome};

use super::{
    listings::{self, Listing, Place},
    producers::{self, Wanted},
    signed_programs::SignedProgram,
};
use crate::{
    machine::{Call, Result, notice::Notice, package_name::PackageName, results::reports::Reports},
    trails::{Fault, FaultKind, Step, Trail},
};

/// Returns the faults of the pinned and installed programs, after asking the group.
pub fn all_faults(call: &Call) -> Result<Vec<Fault>> {
    let programs = listings::programs(call)?;
    if are_beyond_votes(call, &programs)? {
        return Ok(Vec::new());
    }
    let call = &call.unattended();
    call.for_results().ask_mirrors(&call.machine.store()?)?;
    faults(call, programs)
}

/// Warns of the faults that the store knows of. The programs must work even if that fails.
pub fn warn(call: &Call, programs: impl IntoIterator<Item = Listing>) {
    let reader = match call.last_contact() {
        Some(_) => call.unattended(),
        None => call.unattended().within_store(),
    };
    match faults(&reader, programs.into_iter().collect()) {
        Ok(all) => all.iter().for_each(|fault| call.machine.tell(Notice::FaultyProgram(fault))),
        Err(cause) => call.machine.tell(Notice::DissentUnknown(&cause)),
    }
}

/// Like [`warn`], for the pinned and installed programs with this name, or else for all.
pub fn warn_of_commands(call: &Call, name: Option<&str>) {
    let programs = listings::programs(call).unwrap_or_default().into_iter();
    warn(call, programs.filter(|listing| name.is_none_or(|name| listing.name == name)));
}

/// Returns `true` if no vote has led to these programs, and none can dispute them. A user without
/// builders then need not wait for the store.
fn are_beyond_votes(call: &Call, programs: &[Listing]) -> Result<bool> {
    let is_local =
        |program| Trail::read(call.machine.home(), program).is_some_and(|trail| trail.is_local);
    let are_local = programs.iter().filter_map(Listing::program).all(is_local);
    Ok(programs.is_empty() || (are_local && call.attesters()?.is_empty()))
}

fn faults(call: &Call, programs: Vec<Listing>) -> Result<Vec<Fault>> {
    if are_beyond_votes(call, &programs)? {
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
    let trail = match Trail::read(store.home(), program) {
        Some(trail) => trail,
        None => recover_trail(call, store, trust, listing, program)?,
    };
    let worst = match PackageName::from_installed(program)? {
        PackageName::Link(author) => {
            judge_steps(call.trusting(&author)?.judgement(store, None)?, listing, &trail)?
        }
        _ if trail.basis.is_some() || has_briefings(store) => {
            judge_with_reports(call, store, listing, &trail)?
        }
        _ => judge_steps(trust.clone(), listing, &trail)?,
    };

    let is_false = worst.as_ref().is_some_and(|fault| fault.kind == FaultKind::False);
    refuted::set(store.home(), &program.fingerprint(), is_false)?;
    Ok(worst)
}

fn has_briefings(store: &Store) -> bool {
    attest::briefing::directory(store.home()).exists()
}

fn judge_steps(trust: TrustState, listing: &Listing, trail: &Trail) -> Result<Option<Fault>> {
    Ok(step_faults(trust, listing, trail)?.into_iter().min_by_key(|fault| fault.kind))
}

fn step_faults(trust: TrustState, listing: &Listing, trail: &Trail) -> Result<Vec<Fault>> {
    // A laptop that was offline for a month has no reason to distrust its programs.
    let trust = trust.map_policy(Policy::ageless);

    let mut faults = Vec::new();
    for step in &trail.steps {
        faults.extend(judge_step(&trust, listing, step)?);
    }
    faults.retain(|fault| fault.kind != FaultKind::Unaccepted || !trail.is_detached);
    Ok(faults)
}

/// Judges a program although the store may lack old votes. If the members' reports raise any doubt, gets
/// those votes, so that the user hears the same as one who has them all.
fn judge_with_reports(
    call: &Call,
    store: &Arc<Store>,
    listing: &Listing,
    trail: &Trail,
) -> Result<Option<Fault>> {
    let mut reports = Reports::new(call, store)?;
    reports.trust = reports.trust.map_policy(Policy::ageless);
    let signed = SignedProgram::new(&reports, trail);
    let mut trust = reports.trust.clone();
    let mut faults = step_faults(trust.clone(), listing, trail)?;
    let is_doubted =
        reports.court().check().is_err() || signed.as_ref().is_some_and(SignedProgram::is_doubted);

    if call.partial_feed(store)?.is_some() {
        if signed.as_ref().is_some_and(SignedProgram::stands) {
            faults.retain(|fault| {
                fault.kind != FaultKind::Unaccepted || !fault.dissenters.is_empty()
            });
        }
        let disputed = trail.steps.iter().find(|step| reports.court().is_disputed(&step.action));
        faults.extend(
            disputed.map(|step| fault(listing, FaultKind::Disputed, step.action, Vec::new())),
        );

        if (is_doubted || !faults.is_empty()) && !call.is_offline() {
            call.ask_mirrors(store)?;
            trust = call.judgement(store, None)?;
            faults = step_faults(trust.clone(), listing, trail)?;
        }
    }

    if let Some(signed) = signed.filter(|_| faults.is_empty()) {
        if let Some(real) = signed.real_trail(call, &trust, listing, is_doubted)? {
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

    let kind = match known {
        Some((outputs, OutputSource::Local)) if !step.matches(&outputs) => FaultKind::False,
        Some((outputs, OutputSource::Quorum)) if !step.matches(&outputs) => FaultKind::Overruled,
        Some((_, OutputSource::Local)) if !dissenters.is_empty() => FaultKind::Disputed,
        Some(_) if verdict.reasoning.alarm => FaultKind::Disputed,
        Some(_) => return Ok(None),
        None if verdict.outcome == Outcome::Disputed && !dissenters.is_empty() => {
            FaultKind::Disputed
        }
        None => FaultKind::Unaccepted,
    };

    Ok(Some(fault(listing, kind, step.action, dissenters)))
}

/// Finds the steps of a program that an earlier release has installed: by its recipe, or else by any
/// vote for its bytes.
fn recover_trail(
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    listing: &Listing,
    program: &Installed,
) -> Result<Trail> {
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
            Ok(None) | Err(_) => return Ok(Trail::new(steps)),
        },
    };

    steps.push(Step { name, action, outputs: vec![program.nar] });
    let trail = Trail::new(steps);
    trail.save(store.home(), program)?;
    Ok(trail)
}
