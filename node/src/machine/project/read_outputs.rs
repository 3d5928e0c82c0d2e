//! An evaluation that reads an output alternates with builds and downloads. Such an output is
//! judged like any other, although the answers about it are cached for all stores.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use attest::judgement::TrustState;
use eval::{Evaluation, OutputUse, Request};
use protocol::{id::DerivationId, output::Outputs};
use store::Store;
use trust::resolve::Resolution;

use crate::{
    machine::{
        Call, Event, Machine, PackageOrigin, ProjectError, ReleaseError, Result, notice::Notice,
        project::evaluation::roots,
    },
    release,
};

/// Maximum number of times that one request is evaluated. Each round reaches one more level of a
/// Cargo workspace's dependencies.
pub(crate) const ROUNDS_MAX: usize = 256;

impl Call {
    /// Evaluates a request, and leaves the Git dependencies among its sets. The sources in the
    /// result have absolute paths.
    pub(crate) fn run_evaluation(
        &self,
        origin: &PackageOrigin,
        request: &mut Request,
    ) -> Result<Evaluation> {
        let trace = |line: &str| match eval::warning::from_trace(line) {
            Some(text) => self.machine.tell(Notice::FromBuildFile(text)),
            None => self.machine.notify(Event::Trace(line)),
        };
        let answers = self.machine.cache().answers();
        request.outlines = Some(answers.clone());
        // Both stay open for the later rounds.
        let mut opened = None;
        let mut nodes = Vec::new();
        for _ in 0..ROUNDS_MAX {
            let mut evaluation = match eval::evaluate_project(
                &self.machine.workers,
                self.machine.cache(),
                Some(self.machine.written()),
                request,
                trace,
            ) {
                Ok(evaluation) => evaluation,
                Err(error) => {
                    self.supply_commit(origin, request, error)?;
                    continue;
                }
            };
            for source in &mut evaluation.sources {
                source.path = request.host_path(&source.path);
            }
            if let Some(publisher) = self.request.authorship.publisher() {
                release::qualify(&mut evaluation, publisher).map_err(ReleaseError::Derivation)?;
            }
            if !evaluation.is_incomplete && voted(&evaluation).next().is_none() {
                return Ok(evaluation);
            }
            let store = opened.take().map_or_else(|| self.machine.store(), Ok)?;
            let store = &*opened.insert(store);
            let outdated = self.outdated_reads(store, &evaluation)?;
            if !outdated.is_empty() {
                outdated.iter().try_for_each(|read| read.forget(&answers))?;
            } else if let Some(failure) = evaluation.derivations.reads.failure.take() {
                self.supply_commit(origin, request, *failure)?;
            } else if !evaluation.is_incomplete {
                return Ok(evaluation);
            } else if !self.request.purpose.may_build() {
                return Err(ProjectError::NotFetched(evaluation.into()).into());
            } else {
                let read = self.build_for_evaluation(store, origin, &evaluation)?;
                let outputs =
                    read.realised.roots.iter().map(|(id, (_, outputs))| (*id, outputs)).collect();
                self.machine.save_answers(store, &evaluation, &outputs, read.has_votes)?;
                nodes.push(read.node);
            }
        }
        Err(ProjectError::TooManyRounds(ROUNDS_MAX).into())
    }

    /// Fails if statements that arrived after an evaluation invalidate its result.
    pub(crate) fn check_reads(&self, store: &Arc<Store>, evaluation: &Evaluation) -> Result<()> {
        match self.outdated_reads(store, evaluation)?.is_empty() {
            true => Ok(()),
            false => Err(ProjectError::ReadChanged.into()),
        }
    }

    /// Returns the answers from votes that this store and policy do not confirm.
    fn outdated_reads(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
    ) -> Result<Vec<OutputUse>> {
        let roots = BTreeSet::from_iter(voted(evaluation).map(|read| read.derivation));
        if roots.is_empty() {
            return Ok(Vec::new());
        }
        self.load_votes(store)?;
        let trust =
            self.judgement(store, self.request.reading.no_substitute.then(|| "local-only".into()))?;
        let resolution = trust.resolve(&evaluation.derivations, &roots)?;
        let outputs = accepted(&resolution);
        let hash = |read: &OutputUse| Some(outputs.get(&read.derivation)?.get(&read.output)?.nar);
        Ok(voted(evaluation).filter(|read| hash(read) != read.voted).cloned().collect())
    }
}

impl Machine {
    /// Judges the roots of an evaluation, and the outputs that it has read with this store's help.
    pub fn resolve(&self, trust: &TrustState, evaluation: &Evaluation) -> Result<Resolution> {
        let reads =
            evaluation.derivations.reads.outputs.iter().map(|read| read.derivation).collect();
        let read = trust.resolve(&evaluation.derivations, &reads)?;
        let mut roots = roots(evaluation);
        roots.extend(accepted(&read).into_keys());
        Ok(trust.resolve(&evaluation.derivations, &roots)?)
    }

    /// Saves the answers for an incomplete evaluation, whose outputs must be in the store.
    pub(crate) fn save_answers(
        &self,
        store: &Store,
        needed: &Evaluation,
        outputs: &BTreeMap<DerivationId, &Outputs>,
        has_votes: bool,
    ) -> Result<()> {
        for root in &needed.roots {
            if let Some(output) =
                outputs.get(&root.derivation).and_then(|named| named.get(root.output.as_ref()?))
            {
                let archive = store.open_nar(&output.nar)?;
                eval::save_voted_answer(
                    &self.cache().answers(),
                    root,
                    &archive,
                    has_votes.then_some(output.nar),
                )?;
            }
        }
        Ok(())
    }
}

fn voted(evaluation: &Evaluation) -> impl Iterator<Item = &OutputUse> {
    evaluation.derivations.reads.outputs.iter().filter(|read| read.voted.is_some())
}

/// Returns the known outputs of the roots.
fn accepted(resolution: &Resolution) -> BTreeMap<DerivationId, &Outputs> {
    let roots = resolution.nodes.iter().filter(|node| node.root);
    roots.filter_map(|node| Some((node.derivation, node.state.outputs()?))).collect()
}
