//! Chooses the build of a package in which a shell opens, and gets its inputs.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use eval::{Evaluation, Mode, Root};
use exec::shell::steps::{Script, shell_input};
pub use exec::shell::{
    Keyboard, Opening, Session,
    messages::{Event, FILE_BYTES_MAX, Input},
    steps::{describe, phase},
};
use protocol::{
    action::{Action, BuildAction},
    derivation::{Build, Kind, Step},
    graph,
    id::{DerivationId, NarHash},
    name::Name,
};
use store::Store;

use crate::{
    machine::{
        Call, Error, PackageOrigin, Project, ProjectError, Result, build::building::BuildOptions,
        error::extra::ExtraError, single_root,
    },
    realise::{self, Failed, RealiseError},
};

/// The built-in shell, for a build that has none.
const SHELL: &str = "sh.inputs.shell";

/// The point of a build at which its shell opens.
#[derive(Debug, Clone)]
pub enum Moment {
    /// After the step that fails, or else after the last one.
    Failure,
    /// Before the first phase, or else before the first step.
    Start,
    /// Before the phase with this name, or the step with this number.
    Before(String),
}

/// A shell that has begun to execute the steps before its moment.
pub struct Opened {
    pub session: Session,
    /// The name of the build, which can be that of a dependency.
    pub name: Name,
    pub steps: Vec<Step>,
    /// The number of steps before the moment.
    pub steps_before: usize,
}

/// Opens a shell in a package's build. If a dependency fails, the shell opens there instead.
pub fn open(
    call: &Call,
    project: &Project,
    attribute: &str,
    moment: &Moment,
    options: &BuildOptions,
) -> Result<Opened> {
    let origin = call.resolve(project, Some(attribute), Mode::Build)?;
    match call.evaluate_in(&origin, Some(attribute), Mode::Build) {
        // The evaluation has read an output, such as the patched source.
        Err(Error::Failed(failed)) if matches!(failed.error, RealiseError::Build(_)) => {
            match call.without_builds().evaluate_in(&origin, Some(attribute), Mode::Build) {
                Err(Error::Project(ProjectError::NotFetched(needed)))
                    if needed.derivations.get(&failed.derivation).is_some() =>
                {
                    open_in(call, &origin, *needed, failed.derivation, &Moment::Failure, options)
                }
                _ => Err(Error::Failed(failed)),
            }
        }
        evaluated => {
            let evaluation = evaluated?;
            let build = main_build(&evaluation, single_root(&evaluation, attribute)?.derivation);
            open_in(call, &origin, evaluation, build, moment, options)
        }
    }
}

fn open_in(
    call: &Call,
    origin: &PackageOrigin,
    mut evaluation: Evaluation,
    mut derivation: DerivationId,
    mut moment: &Moment,
    options: &BuildOptions,
) -> Result<Opened> {
    let package = evaluation.roots.first().expect("a root needs the derivation").clone();
    let store = call.machine.store()?;
    let (build, steps_before) = loop {
        let steps_before = moment.steps_before(&recipe(&evaluation, derivation)?.recipe.steps)?;
        let target = Root { derivation, output: None, ..package.clone() };
        match build_inputs(call, &store, origin, &mut evaluation, &target, options) {
            Err(Error::Failed(failed)) if matches!(failed.error, RealiseError::Build(_)) => {
                (derivation, moment) = (failed.derivation, &Moment::Failure);
            }
            action => break (action?, steps_before),
        }
    };
    let Build { name, limits, .. } = recipe(&evaluation, derivation)?;
    let steps = build.recipe.steps.clone();
    let opening = Opening {
        name: name.to_string(),
        shell: shell_for(call, &store, &build, options)?,
        build,
        steps: steps_before,
        limits: call.machine.config()?.limits.for_derivation(limits),
    };
    let session = start(call, &store, derivation, name, opening)?;
    Ok(Opened { session, name: name.clone(), steps, steps_before })
}

impl Moment {
    fn steps_before(&self, steps: &[Step]) -> Result<usize> {
        // The step before the first phase only copies the source.
        let start = steps.iter().position(|step| phase(step).is_some()).unwrap_or(0);
        let wanted = match self {
            Self::Failure => return Ok(steps.len()),
            Self::Start => return Ok(start),
            Self::Before(wanted) => wanted,
        };
        let is_wanted = |position: &usize| {
            phase(&steps[*position]) == Some(wanted) || wanted.parse() == Ok(position + 1)
        };
        let found = (0..steps.len()).find(is_wanted).ok_or_else(|| ExtraError::NoStep {
            name: wanted.clone(),
            phases: steps.iter().filter_map(phase).map(Into::into).collect(),
            count: steps.len(),
        })?;
        Ok(found.max(start))
    }
}

fn recipe(evaluation: &Evaluation, id: DerivationId) -> Result<&Build> {
    match evaluation.derivations[&id].kind() {
        Kind::Build(build) => Ok(build),
        Kind::Fetch(fetch) => Err(ExtraError::NoSteps(fetch.name.to_string()).into()),
    }
}

/// Returns the build with the package's phases. The last one may only add manual pages to it.
fn main_build(evaluation: &Evaluation, package: DerivationId) -> DerivationId {
    let derivations = &evaluation.derivations;
    let mut seen = BTreeSet::new();
    let mut remaining = VecDeque::from([package]);
    while let Some(id) = remaining.pop_front() {
        let Kind::Build(build) = derivations[&id].kind() else { continue };
        if build.name != *derivations[&package].name() || !seen.insert(id) {
            continue;
        }
        if build.recipe.steps.iter().any(|step| Script::from_step(step).is_some()) {
            return id;
        }
        remaining.extend(graph::inputs(&derivations[&id]).map(|(input, _)| *input));
    }
    package
}

/// Builds the inputs of a build, and returns its action.
fn build_inputs(
    call: &Call,
    store: &Arc<Store>,
    origin: &PackageOrigin,
    evaluation: &mut Evaluation,
    target: &Root,
    options: &BuildOptions,
) -> Result<BuildAction> {
    let derivation = evaluation.derivations[&target.derivation].clone();
    let as_root = |(input, _): (&DerivationId, _)| {
        let name = evaluation.derivations[input].name().clone();
        Root { derivation: *input, attribute: name.to_string(), name, ..target.clone() }
    };
    evaluation.roots = graph::inputs(&derivation).map(as_root).collect();
    let built = call.build_from(store, origin, evaluation, options)?.roots;
    match derivation.resolve(|input, output| Some(built.get(input)?.1.get(output)?.nar)) {
        Ok(Action::Build(build)) => Ok(build),
        Ok(Action::Fetch(_)) => unreachable!("a build resolves to a build"),
        Err(missing) => Err(std::io::Error::other(missing).into()),
    }
}

fn shell_for(
    call: &Call,
    store: &Arc<Store>,
    build: &BuildAction,
    options: &BuildOptions,
) -> Result<NarHash> {
    let has_scripts = build.recipe.steps.iter().any(|step| Script::from_step(step).is_some());
    if let Some(own) = build.inputs.get(&shell_input()).filter(|_| has_scripts) {
        return Ok(*own);
    }

    // Only now does a project turn out to need the group's set.
    call.refresh_once()?;
    let (origin, evaluation) =
        call.with_commit(None).evaluate_name(&Project::builtin(), Some(SHELL), Mode::Build)?;
    let built = call.build_from(store, &origin, &evaluation, options)?.roots;
    let output = built.values().flat_map(|(_, outputs)| outputs.values()).next();
    Ok(output.ok_or_else(|| std::io::Error::other("the shell is not in the store"))?.nar)
}

/// Starts the worker, and shows the progress while the build's tools become machine code.
fn start(
    call: &Call,
    store: &Arc<Store>,
    derivation: DerivationId,
    name: &Name,
    opening: Opening,
) -> Result<Session> {
    let builder = call.machine.builder(store).with_baseline(call.machine.config()?.uses_baseline());
    let action = Action::Build(opening.build.clone()).id();
    let observer = call.machine.frontend.building(&[name.to_string()]);
    let tell = |event: realise::Event<'_>| observer.on_event(&derivation, event);
    tell(realise::Event::Began { name, action, fetches: false });
    let opened = call.block_on(Session::open(&builder, opening, &|progress| {
        tell(realise::Event::Building(progress));
    }));
    observer.on_end();
    opened?.map_err(|error| {
        Error::Failed(Failed { derivation, name: name.clone(), action, error: error.into() }.into())
    })
}
