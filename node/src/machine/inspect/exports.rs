//! Collects the evidence about one output, for readers outside this machine (SPEC §12).
//!
//! | Document | Signer | Source |
//! |---|---|---|
//! | statements about every step | the builders | their feeds |
//! | a builder's provenance | that builder | this machine's key, or a mirror |
//! | provenance and summary of the verdict | this machine | the votes |

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use attest::{
    envelope::Envelope,
    intoto::output_files,
    judgement::Excerpts as _,
    predicates::{Accepted, Verification, own_provenance},
};
use eval::{BUILD_FILE, Mode};
use protocol::{
    evidence::Evidence,
    id::{ActionId, NarHash},
    intoto::OutputFile,
    key::AttesterKey,
    name::Name,
    output::Outputs,
    statement::{Body, Signed},
};
use store::Store;
use trust::verdict::{Outcome, Side, Vote};

use super::subjects::{self, Subject};
pub use crate::machine::error::exports::ExportError;
use crate::machine::{
    Call, Error, PackageError, Project, Result,
    error::extra::ExtraError,
    votes::{
        dissent::Voted,
        lineage::Lineage,
        packages::{JudgedPackage, Step},
    },
};

impl From<ExportError> for Error {
    fn from(error: ExportError) -> Self {
        ExtraError::Export(error).into()
    }
}

/// The output that the user has named.
pub struct Export<'e> {
    call: &'e Call,
    store: &'e Arc<Store>,
    target: &'e str,
    package: Option<JudgedPackage>,
    /// `None` if nobody has built an input.
    action: Option<ActionId>,
    /// The archive that is installed, or that contains the user's file.
    named: Option<NarHash>,
}

impl<'e> Export<'e> {
    /// `target` is a package, a command, a file, an output or an action.
    pub fn find(
        call: &'e Call,
        store: &'e Arc<Store>,
        project: &Project,
        target: &'e str,
    ) -> Result<Self> {
        let (action, named, package) = match subjects::find(call, store, project, target)? {
            Subject::Package(package) => {
                (package.last_step().map(|last| last.action), package.installed, Some(package))
            }
            Subject::Action { id, output, package } => {
                let package = package.or_else(|| recipe(call, store, project, target, &id));
                (Some(id), output.map(|origin| origin.nar), package)
            }
        };
        Ok(Self { call, store, target, package, action, named })
    }

    fn action(&self) -> Result<ActionId> {
        self.action.ok_or_else(|| PackageError::InputsUnknown(self.target.into()).into())
    }

    fn lineage(&self) -> Result<Lineage<'_>> {
        let action = self.action()?;
        let lineage = self.package.as_ref().and_then(|package| {
            package.step_with_action(&action).map(|last| Lineage::new(package, last))
        });
        lineage.ok_or_else(|| ExportError::NoPackage(action).into())
    }

    /// Returns the statements of all builders about every known step, and the evidence against
    /// their keys.
    pub fn statements(&self) -> Result<Vec<Evidence>> {
        self.call.require_whole_feeds(self.store)?;
        let steps = match (self.lineage(), &self.package) {
            (Ok(lineage), _) => lineage.steps,
            (Err(_), package) => package.iter().flat_map(|package| &package.steps).collect(),
        };
        let mut seen = BTreeSet::new();
        let actions = steps.iter().map(|step| step.action).chain(self.action);
        Ok(crate::evidence::collect(self.store, actions.filter(|action| seen.insert(*action)), [])?)
    }

    /// Returns the provenance that a builder has signed. `builder` is a name, `self` or a key.
    pub fn builder_envelope(&self, builder: &str) -> Result<Envelope> {
        let key = self.call.find_attester(builder)?;
        if self.call.machine.keys().attester()? == Some(key) {
            return self.own_envelope(key);
        }
        let last = self.lineage()?.last;
        let trust = self.call.judgement(self.store, None)?;
        let is_builder = |vote: &&Vote| trust.voters().name_of(&key) == Some(&vote.voter);
        let no_vote = || ExportError::NoVote {
            target: self.target.into(),
            builder: builder.into(),
            differs: votes(last).any(|vote| is_builder(&vote)),
        };
        let side = self.meant_side(last).ok_or_else(no_vote)?;
        let vote = side.votes.iter().find(is_builder).ok_or_else(no_vote)?;
        let is_vote = |signed: &Signed| {
            Some(signed.statement().attester) == vote.key
                && Some(signed.statement().seq) == vote.seq
        };
        let signed = self.claims(&last.action)?.into_iter().find(is_vote).ok_or_else(no_vote)?;
        let files = self.files(&side.outputs)?;
        let mirrors = self.call.mirrors();
        let download = move || mirror::client::envelopes::download(&*mirrors?, &signed, &files);
        self.call.block_on_thread(download)?.ok_or_else(|| {
            ExportError::NoEnvelope { target: self.target.into(), builder: vote.voter.clone() }
                .into()
        })
    }

    fn own_envelope(&self, key: AttesterKey) -> Result<Envelope> {
        let action = self.action()?;
        let lineage = self.lineage().ok();
        let claims = self.store.claims(&action)?;
        let own = claims.iter().rev().find_map(|signed| match &signed.statement().body {
            Body::Built(built) if signed.statement().attester == key => Some((signed, built)),
            _ => None,
        });
        let Some((vote, built)) = own else {
            let others = lineage.iter().flat_map(|lineage| self.meant_side(lineage.last));
            let others = others.flat_map(|side| &side.votes).filter(|vote| vote.key.is_some());
            let builders = others.map(|vote| vote.voter.clone()).collect();
            return Err(ExportError::NotSigned { action, builders }.into());
        };
        let files = output_files(self.store, &built.outputs)?;
        let key = self.call.machine.unlocked_key()?;
        match lineage {
            Some(lineage) => lineage.sign(vote, &files, &key),
            None => {
                let known = self.store.action(&action)?;
                Ok(Envelope::sign(&own_provenance(vote, known.as_ref(), &files, Vec::new()), &key)?)
            }
        }
    }

    /// Returns the votes for the user's file, or else for the output that this machine would use.
    fn meant_side<'s>(&self, step: &'s Step) -> Option<&'s Side> {
        step.verdict.reasoning.sides.iter().find(|side| match self.named {
            Some(nar) => side.outputs.values().any(|output| output.nar == nar),
            None => Some(&side.outputs) == step.outputs.as_ref(),
        })
    }

    /// Returns the claims in the store, and those in the excerpts of a light client.
    fn claims(&self, action: &ActionId) -> Result<Vec<Signed>> {
        let mut claims = self.store.claims(action)?;
        let light = self.call.offline_client().light_feeds(self.store)?;
        claims.extend(light.and_then(|light| light.available_claims(action)).unwrap_or_default());
        Ok(claims)
    }

    /// Hashes the files of outputs, after downloading the missing ones.
    fn files(&self, outputs: &Outputs) -> Result<Vec<OutputFile>> {
        for output in outputs.values().filter(|output| !self.store.contains(&output.nar)) {
            self.call.published_archive(self.store, *output)?;
        }
        Ok(output_files(self.store, outputs)?)
    }

    /// Signs provenance of the whole graph, which names the builders that this machine has counted.
    pub fn provenance(&self) -> Result<Envelope> {
        let statement = self.accepted()?.provenance(&self.lineage()?.dependencies());
        Ok(Envelope::sign(&statement, &self.call.machine.unlocked_key()?)?)
    }

    /// Signs the verdict. `time` is the current time, as in `1970-01-01T00:00:00Z`.
    pub fn summary(&self, time: String) -> Result<Summary> {
        let accepted = self.accepted()?;
        let key = self.call.machine.unlocked_key()?;
        let package_url = self.lineage()?.package_url();
        let policy = self.call.chosen_policy()?;
        let verification = Verification { verifier: key.attester(), time, package_url, policy };
        Ok(Summary {
            envelope: Envelope::sign(&accepted.summary(&verification), &key)?,
            package_url: verification.package_url,
            builders: accepted.builders.into_keys().collect(),
            dissenters: accepted.dissenters,
        })
    }

    /// Fails unless the policy accepts every step, and the user's file.
    fn accepted(&self) -> Result<Accepted> {
        if let Some(package) = self.package.as_ref().filter(|_| self.action.is_none()) {
            self.check_steps(&Vec::from_iter(&package.steps))?;
        }
        let Lineage { last, steps, .. } = self.lineage()?;
        self.check_steps(&steps)?;
        let side =
            self.meant_side(last).filter(|side| Some(&side.outputs) == last.outputs.as_ref());
        let side = side.ok_or_else(|| ExportError::Overruled(self.target.into()))?;
        let ran_all = |vote: &&Vote| {
            let counts = |other: &Vote| other.counts && other.voter == vote.voter;
            steps.iter().all(|step| sides(step, true).any(|side| side.votes.iter().any(counts)))
        };
        let own = self.call.machine.key()?.attester();
        let with_key = |vote: &Vote| (vote.voter.clone(), vote.key.unwrap_or(own));
        let dissent = steps.iter().flat_map(|step| sides(step, false)).flat_map(|side| &side.votes);
        let builders = BTreeMap::from_iter(side.votes.iter().filter(ran_all).map(with_key));

        let trust = self.call.judgement(self.store, None)?;
        let voted = steps.iter().map(|step| Voted { action: &step.action, name: &step.name });
        self.call.machine.report_cheats(&trust, voted)?;
        Ok(Accepted {
            action: last.action,
            files: self.files(&side.outputs)?,
            outputs: side.outputs.clone(),
            operators: trust.policy().count_operators(builders.keys()),
            builders,
            dissenters: dissent.map(|vote| vote.voter.clone()).collect(),
            rule: last.verdict.reasoning.rule.rule.clone(),
        })
    }

    /// An execution on this machine lets it use an output, but does not replace the policy's votes.
    fn check_steps(&self, steps: &[&Step]) -> Result<()> {
        let is_disputed = |step: &Step| match &step.verdict.outcome {
            Outcome::Accepted { outputs } => Some(outputs) != step.outputs.as_ref(),
            outcome => *outcome == Outcome::Disputed,
        };
        let disputed = steps.iter().find(|step| is_disputed(step));
        let open = || steps.iter().find(|step| step.verdict.accepted().is_none());
        let Some(step) = disputed.or_else(open) else { return Ok(()) };
        Err(ExportError::NotAccepted {
            target: self.target.into(),
            step: step.name.clone(),
            is_disputed: disputed.is_some(),
        }
        .into())
    }
}

/// A signed verdict, with the values that its reader must expect.
pub struct Summary {
    pub envelope: Envelope,
    pub package_url: String,
    /// The builders that have run all steps.
    pub builders: Vec<Name>,
    pub dissenters: BTreeSet<Name>,
}

fn votes(step: &Step) -> impl Iterator<Item = &Vote> {
    step.verdict.reasoning.sides.iter().flat_map(|side| &side.votes)
}

/// Returns the side whose outputs are used, or all other sides.
fn sides(step: &Step, is_used: bool) -> impl Iterator<Item = &Side> {
    let all = step.verdict.reasoning.sides.iter();
    all.filter(move |side| (Some(&side.outputs) == step.outputs.as_ref()) == is_used)
}

/// Searches for an action that is in none of the user's programs and in no set of the group.
fn recipe(
    call: &Call,
    store: &Arc<Store>,
    project: &Project,
    target: &str,
    action: &ActionId,
) -> Option<JudgedPackage> {
    let judge = |call: &Call, attribute: Option<&str>| {
        let (origin, evaluation) = call.evaluate_name(project, attribute, Mode::Build).ok()?;
        let trust = call.judgement(store, None).ok()?;
        let package =
            JudgedPackage::new(&call.machine, &trust, target.into(), origin, evaluation).ok()?;
        package.step_with_action(action).is_some().then_some(package)
    };
    // The recipe of an installed program may read outputs that must be downloaded again.
    if target.parse::<Name>().is_ok()
        && let Some(package) = judge(call, Some(target))
    {
        return Some(package);
    }
    // A package mostly has the name of its last step, and another package may fail to evaluate.
    let reader = call.unattended().without_builds();
    let name = attest::judgement::displayed_name(store, action).ok()?;
    let has_project = !project.builtin && (project.is_named() || Path::new(BUILD_FILE).exists());
    judge(&reader, Some(name.as_str())).or_else(|| has_project.then(|| judge(&reader, None))?)
}
