//! Finds the inputs in which two builds differ.
//!
//! Builds are deterministic, so two results can differ only because a source, a download or a
//! recipe does. The comparison follows the differing inputs of both builds down to those.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use difference::{Difference, Side};
use eval::Evaluation;
use net::control::NodeClient;
use protocol::{
    action::Action,
    derivation::{Input, Kind, Recipe},
    id::{ActionId, DerivationId, NarHash},
    message::KnownAction,
    name::Name,
    sri::Sri,
};
use store::Store;

use super::recipe_text;
use crate::{
    machine::{Call, Result, votes::packages::JudgedPackage},
    namesake::{Cause, Change},
};

/// Maximum number of steps that one comparison visits. Each may cost a request to a peer.
const STEPS_MAX: usize = 256;

/// Maximum number of causes in one comparison.
const CAUSES_MAX: usize = 8;

/// One step of one of the two builds.
#[derive(Clone, Copy)]
pub(super) enum Build<'p> {
    /// A step that this machine has evaluated. Nobody needs to have built it.
    Derivation(&'p JudgedPackage, DerivationId),
    /// A step that the store or a peer can describe.
    Action(ActionId),
}

enum Definition<'p> {
    Fetch { sri: Sri, location: Option<String> },
    Build { recipe: Recipe, inputs: BTreeMap<Name, Supplied<'p>> },
}

struct Supplied<'p> {
    /// `None` if nobody has built the input.
    nar: Option<NarHash>,
    /// The size of the archive, or 0 if that is unknown.
    size: u64,
    producer: Option<Build<'p>>,
}

/// The sources of a comparison.
pub(super) struct Comparer<'c> {
    pub(super) call: &'c Call,
    pub(super) store: &'c Arc<Store>,
    /// The evaluation of the right side, which names its sources.
    pub(super) evaluation: &'c Evaluation,
    pub(super) node: Option<&'c NodeClient>,
    /// The actions that other builders name as the producers of archives.
    pub(super) producers: BTreeMap<NarHash, ActionId>,
    /// Maximum size of an archive that is downloaded for the comparison, in bytes.
    pub(super) download_max: u64,
}

/// The state of one comparison.
#[derive(Default)]
struct Trail {
    inputs: Vec<Name>,
    users: Vec<Name>,
    causes: Vec<Cause>,
    steps: usize,
    /// The pairs of inputs that have been compared. Many steps share one source.
    seen: BTreeSet<[String; 2]>,
}

impl Trail {
    fn add(&mut self, step: &Name, change: Change) {
        self.causes.push(Cause {
            inputs: self.inputs.clone(),
            users: self.users.clone(),
            step: step.clone(),
            change,
        });
    }

    fn is_full(&self) -> bool {
        self.causes.len() >= CAUSES_MAX || self.steps >= STEPS_MAX
    }
}

impl Comparer<'_> {
    /// Returns the causes of the difference between two steps, with those in sources first.
    pub(super) fn compare(
        &self,
        left: Build<'_>,
        right: Build<'_>,
        name: &Name,
    ) -> Result<Vec<Cause>> {
        let mut trail = Trail::default();
        self.compare_steps(left, right, name, &mut trail)?;
        trail.causes.sort_by_key(|cause| matches!(cause.change, Change::Recipe { .. }));
        Ok(trail.causes)
    }

    /// Returns `false` if the steps are unknown or equal, and so explain nothing.
    fn compare_steps(
        &self,
        left: Build<'_>,
        right: Build<'_>,
        fallback: &Name,
        trail: &mut Trail,
    ) -> Result<bool> {
        trail.steps += 1;
        let name = &self.name(right)?.unwrap_or_else(|| fallback.clone());
        match (self.definition(left)?, self.definition(right)?) {
            (
                Some(Definition::Build { recipe: left_recipe, inputs: left }),
                Some(Definition::Build { recipe: right_recipe, inputs: right }),
            ) => {
                let mut differs = false;
                for input in BTreeSet::from_iter(left.keys().chain(right.keys())) {
                    trail.inputs.push(input.clone());
                    differs |=
                        self.compare_inputs(left.get(input), right.get(input), name, trail)?;
                    trail.inputs.pop();
                }
                let Some(difference) = recipe_text::compare(&left_recipe, &right_recipe) else {
                    return Ok(differs);
                };
                // One changed flag reaches the step of each object file.
                if !trail.is_full() && trail.seen.insert(recipe_text::changed_lines(&difference)) {
                    trail.add(name, Change::Recipe { difference });
                }
                Ok(true)
            }
            (
                Some(Definition::Fetch { sri: left_hash, location: left }),
                Some(Definition::Fetch { sri: right_hash, location: right }),
            ) if left_hash != right_hash => {
                let [left, right] = match left.zip(right).filter(|(left, right)| left != right) {
                    Some(locations) => locations.into(),
                    None => [left_hash.to_string(), right_hash.to_string()],
                };
                trail.add(name, Change::Download { left, right });
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Returns `true` if the inputs differ.
    fn compare_inputs(
        &self,
        left: Option<&Supplied<'_>>,
        right: Option<&Supplied<'_>>,
        step: &Name,
        trail: &mut Trail,
    ) -> Result<bool> {
        let (Some(left), Some(right)) = (left, right) else {
            let side = if left.is_some() { Side::Left } else { Side::Right };
            if !trail.is_full() {
                trail.add(step, Change::Only { side });
            }
            return Ok(true);
        };
        let identities = [left, right].map(Supplied::identity);
        if identities[0] == identities[1] {
            return Ok(false);
        }
        if trail.is_full() || !trail.seen.insert(identities) {
            return Ok(true);
        }
        let input = trail.inputs.last().unwrap_or(step).clone();
        if let (Some(left), Some(right)) = (left.producer, right.producer) {
            trail.users.push(step.clone());
            let is_explained = self.compare_steps(left, right, &input, trail)?;
            trail.users.pop();
            if is_explained {
                return Ok(true);
            }
        }
        let (Some(left_nar), Some(right_nar)) = (left.nar, right.nar) else { return Ok(false) };
        let mut sources = self.evaluation.sources.iter();
        let source =
            sources.find(|source| source.hash == right_nar).map(|source| source.path.clone());
        let difference = self.compare_archives(left_nar, left.size, right_nar);
        trail.add(step, Change::Content { source, left: left_nar, right: right_nar, difference });
        Ok(true)
    }

    fn compare_archives(
        &self,
        left: NarHash,
        left_size: u64,
        right: NarHash,
    ) -> Option<Difference> {
        let Self { call, store, node, .. } = self;
        if !store.contains(&left) && (1..=self.download_max).contains(&left_size) {
            let suppliers = call.suppliers(store, *node).ok()?;
            call.block_on(suppliers.download(&[(left, left_size)].into(), |_, _| ())).ok()?.ok()?;
        }
        let [left, right] = [left, right].map(|nar| store.open_nar(&nar).ok());
        difference::compare(left?.bytes(), right?.bytes()).ok()
    }

    fn name(&self, build: Build<'_>) -> Result<Option<Name>> {
        Ok(match build {
            Build::Derivation(package, id) => Some(package.derivation(&id).name().clone()),
            Build::Action(id) => self.store.realisation(&id)?.map(|built| built.name),
        })
    }

    fn definition<'p>(&self, build: Build<'p>) -> Result<Option<Definition<'p>>> {
        match build {
            Build::Derivation(package, id) => Ok(Some(evaluated_definition(package, &id))),
            Build::Action(id) => self.recorded_definition(id),
        }
    }

    fn ask_for(&self, id: ActionId) -> Result<Option<KnownAction>> {
        if let Some(node) = self.node
            && let Some(known) = self.call.block_on(node.lookup(id))??
        {
            return Ok(Some(*known));
        }
        let mirrors = self.call.mirrors().filter(|_| !self.call.is_offline());
        Ok(mirrors.and_then(|mirrors| mirrors.action(&id)))
    }

    fn recorded_definition<'p>(&self, id: ActionId) -> Result<Option<Definition<'p>>> {
        // Only a peer or a mirror knows the sizes of the inputs that are not here.
        let stored = self.store.action(&id)?;
        let is_whole =
            stored.iter().any(|action| action.inputs().all(|nar| self.store.contains(nar)));
        let (action, sizes) = match (if is_whole { None } else { self.ask_for(id)? }, stored) {
            (Some(known), _) => (known.action, known.sizes),
            (None, Some(action)) => (action, Vec::new()),
            (None, None) => return Ok(None),
        };
        let build = match action {
            Action::Build(build) => build,
            Action::Fetch(fetch) => {
                return Ok(Some(Definition::Fetch { sri: fetch.sri, location: None }));
            }
        };
        let mut inputs = BTreeMap::new();
        for (index, (name, nar)) in build.inputs.into_iter().enumerate() {
            let producer = match build.sources.contains(&name) {
                true => None,
                false => self.store.producers(&nar)?.pop().or(self.producers.get(&nar).copied()),
            };
            let size = sizes.get(index).copied().unwrap_or(0);
            inputs.insert(
                name,
                Supplied { nar: Some(nar), size, producer: producer.map(Build::Action) },
            );
        }
        Ok(Some(Definition::Build { recipe: build.recipe, inputs }))
    }
}

fn evaluated_definition<'p>(package: &'p JudgedPackage, id: &DerivationId) -> Definition<'p> {
    let supplied = |input: &Input| match input {
        Input::Nar(nar) => Supplied { nar: Some(*nar), size: 0, producer: None },
        Input::Output { derivation, output } => {
            let outputs = package.step(derivation).and_then(|step| step.outputs.as_ref());
            let known = outputs.and_then(|outputs| outputs.get(output));
            Supplied {
                nar: known.map(|known| known.nar),
                size: known.map_or(0, |known| known.size),
                producer: Some(Build::Derivation(package, *derivation)),
            }
        }
    };
    match package.derivation(id).kind() {
        Kind::Fetch(fetch) => {
            Definition::Fetch { sri: fetch.sri.clone(), location: fetch.locations.first().cloned() }
        }
        Kind::Build(build) => Definition::Build {
            recipe: build.recipe.clone(),
            inputs: build
                .inputs
                .iter()
                .map(|(name, input)| (name.clone(), supplied(input)))
                .collect(),
        },
    }
}

impl Supplied<'_> {
    /// Returns a text that is equal for inputs that are known to be equal.
    fn identity(&self) -> String {
        match (self.nar, self.producer) {
            (Some(nar), _) => nar.to_string(),
            (None, Some(Build::Derivation(_, id))) => id.to_string(),
            (None, _) => String::new(),
        }
    }
}
