//! Makes the outputs of an evaluation available, by downloading or by building them.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};

use eval::Evaluation;
use protocol::{id::DerivationId, output::Outputs};
use store::Store;

use crate::{
    machine::{
        Allowed, Call, Error, Event, LocalNode, PackageOrigin, Reach, Result, Unattended,
        build::{
            ignored_files::mention_omitted,
            moved_fetches::{Checked, Stage},
            supply::Intent,
        },
        label,
        project::evaluation::roots,
        purpose::Purpose,
    },
    realise::{Helpers, Observer, RealiseOptions, Realised, Realiser, State},
    schedule::peer_archive,
    substitute::Substituter,
};

/// The options of one build. Everything else comes from the configuration.
#[derive(Debug, Clone, Default)]
pub struct BuildOptions {
    /// Maximum number of concurrent executions.
    pub jobs: Option<usize>,
    /// The directory for the files of failed builds.
    pub keep_failed: Option<PathBuf>,
    /// After a failure, continue with everything that does not depend on it.
    pub keep_going: bool,
    /// Build even what trusted builders agree on.
    pub no_substitute: bool,
    /// Execute the roots this many times, even if their outputs are known, and compare the results.
    pub repeat: Option<u16>,
    /// Sign the results, and let other nodes download them with their sources. This cannot be
    /// undone.
    pub share: bool,
    pub allowed: Allowed,
}

/// The outputs that an evaluation is about to read.
pub(crate) struct ReadOutputs {
    pub(crate) realised: Realised,
    /// `true` if the outputs may rest on votes.
    pub(crate) has_votes: bool,
    /// The temporary node, which later rounds of the evaluation use again.
    pub(crate) node: Option<LocalNode>,
}

impl Call {
    /// Builds the roots of an evaluation. If the setting `share` covers their project,
    /// the build is shared whatever the options say.
    #[doc(hidden)]
    pub fn build_from(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Realised> {
        self.build_with_intent(store, origin, evaluation, options, Intent::Build)
    }

    pub(super) fn build_with_intent(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        options: &BuildOptions,
        intent: Intent,
    ) -> Result<Realised> {
        complete(self.attempt(store, origin, evaluation, options, intent)?)
    }

    /// Like [`Call::build_from`], but lists failed executions in the result.
    #[doc(hidden)]
    pub fn build_some_from(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Realised> {
        self.attempt(store, origin, evaluation, options, Intent::Build)
    }

    /// Like [`Call::build_some_from`], with the intent that decides whether builds may replace
    /// downloads.
    fn attempt(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        options: &BuildOptions,
        intent: Intent,
    ) -> Result<Realised> {
        self.machine.add_sources(store, evaluation)?;
        let (substituter, _node) = self.substituter(options, store, origin, evaluation, intent)?;
        if substituter.is_some() {
            self.check_reads(store, evaluation)?;
        }
        let share = options.share || self.machine.shares(origin)?;
        if share {
            self.machine.check_sources(options.allowed, store, evaluation)?;
            // A mirror may know entries of this key that the store has lost.
            self.load_votes(store)?;
        }
        let realising =
            self.realise_options(&BuildOptions { share, ..options.clone() }, substituter)?;
        let names = Vec::from_iter(evaluation.roots.iter().map(label));
        let helpers = match options.no_substitute || options.repeat.is_some() {
            true => Arc::default(),
            false => self.helpers(store, share)?,
        };
        let once = || {
            self.realise(store, &helpers, realising.clone(), &names, evaluation, &roots(evaluation))
        };
        let mut realised = once()?;
        for _ in 1..options.repeat.unwrap_or(1) {
            if !realised.failed.is_empty() {
                break;
            }
            let next = once()?;
            realised = Realised { private: next.private.max(realised.private), ..next };
        }
        if share {
            let reads = BTreeSet::from_iter(
                evaluation.derivations.reads.outputs.iter().map(|read| read.derivation),
            );
            let mut read = Realised::default();
            if !reads.is_empty() && realised.failed.is_empty() {
                read = self.realise(
                    store,
                    &helpers,
                    RealiseOptions { again: false, ..realising },
                    &names,
                    evaluation,
                    &reads,
                )?;
                realised.failed = read.failed;
            }
            self.machine.offer(
                store,
                evaluation,
                realised.roots.values().chain(read.roots.values()).map(|(_, outputs)| outputs),
            )?;
        }
        Ok(realised)
    }

    /// Builds or downloads every derivation of an evaluation, and shares it. This cannot be undone.
    pub fn share_all(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        allowed: Allowed,
    ) -> Result<BTreeMap<DerivationId, Outputs>> {
        self.machine.add_sources(store, evaluation)?;
        self.machine.check_sources(allowed, store, evaluation)?;
        let names = Vec::from_iter(evaluation.roots.iter().map(label));
        let all = evaluation.derivations.keys().copied().collect();
        let mut realised = Realised::default();
        // The first build is private, so that a failure shares nothing.
        for share in [false, true] {
            let options = BuildOptions { share, ..BuildOptions::default() };
            let (substituter, _node) = self.substituter(
                &options,
                store,
                &PackageOrigin::Detached,
                evaluation,
                Intent::Build,
            )?;
            let options = self.realise_options(&options, substituter)?;
            let attester = options.attester.clone().filter(|_| share);
            realised = complete(self.realise(
                store,
                &Arc::default(),
                options,
                &names,
                evaluation,
                &all,
            )?)?;
            attester.map_or(Ok(()), |attester| attester.refresh_head(store))?;
        }
        Ok(realised.roots.into_iter().map(|(id, (_, outputs))| (id, outputs)).collect())
    }

    /// Builds or downloads the outputs that an incomplete evaluation needs.
    pub(crate) fn build_for_evaluation(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        needed: &Evaluation,
    ) -> Result<ReadOutputs> {
        self.machine.add_sources(store, needed)?;
        if self.request.reading.share {
            self.machine.check_sources(self.request.reading.allowed, store, needed)?;
        }
        let (substituter, node) =
            self.substituter(&self.request.reading, store, origin, needed, Intent::Build)?;
        let has_votes = substituter.is_some() && !self.request.reading.no_substitute;
        let options = self.realise_options(&self.request.reading, substituter)?;
        if self.request.purpose == Purpose::Build {
            self.obtain_compilers(store, &options, needed)?;
        }
        let realised = self.realise(
            store,
            &Arc::default(),
            options,
            &["sources".into()],
            needed,
            &roots(needed),
        )?;
        Ok(ReadOutputs { realised: complete(realised)?, has_votes, node })
    }

    /// Fails for a missing compiler before the first crate is fetched, unless builders have done the
    /// work.
    fn obtain_compilers(
        &self,
        store: &Arc<Store>,
        options: &RealiseOptions,
        needed: &Evaluation,
    ) -> Result<()> {
        let reads = &needed.derivations.reads;
        let is_missing = |id: &DerivationId| {
            peer_archive(&needed.derivations[id]).is_some_and(|output| !store.contains(&output))
        };
        let missing = BTreeSet::from_iter(reads.compilers.iter().copied().filter(is_missing));
        if missing.is_empty()
            || self.machine.resolve(&self.judgement(store, None)?, needed)?.is_complete()
        {
            return Ok(());
        }
        if reads.is_selecting {
            for id in &missing {
                self.machine.notify(Event::CompilerMissing(needed.derivations[id].name()));
            }
            return Ok(());
        }
        complete(self.realise(
            store,
            &Arc::default(),
            options.clone(),
            &["compiler".into()],
            needed,
            &missing,
        )?)
        .map(drop)
    }

    /// Returns the actions and the outputs of the roots, as far as the builds of this machine and
    /// its cluster determine them. Adds the sources to the store, but executes nothing.
    pub fn known(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
    ) -> Result<BTreeMap<DerivationId, State>> {
        self.known_with(store, evaluation, self.helpers(store, false)?)
    }

    fn known_with(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        helpers: Arc<Helpers>,
    ) -> Result<BTreeMap<DerivationId, State>> {
        self.machine.add_sources(store, evaluation)?;
        let options = self.realise_options(&BuildOptions::default(), None)?;
        let realiser = Realiser::new(self.machine.builder(store), options, Arc::new(Unattended))
            .with_helpers(helpers);
        Ok(realiser.known(&evaluation.derivations, &roots(evaluation))?)
    }

    fn realise(
        &self,
        store: &Arc<Store>,
        helpers: &Arc<Helpers>,
        options: RealiseOptions,
        names: &[String],
        evaluation: &Evaluation,
        roots: &BTreeSet<DerivationId>,
    ) -> Result<Realised> {
        let checked = self.check_addresses(store, evaluation, roots, Stage::BeforeBuild)?;
        let observer = EndOnDrop(self.machine.frontend.building(names));
        let is_for_others = options.share || self.request.is_for_others;
        let builder = self.machine.builder(store).with_hashed_inputs(is_for_others);
        let realiser = Realiser::new(builder, options.clone(), observer.0.clone())
            .with_helpers(helpers.clone());
        let mut realised = self
            .block_on_then(realiser.realise(&evaluation.derivations, roots), helpers.cancel())??;
        drop(observer);
        if self.offer_recipe(store, evaluation, &realised)? {
            self.machine.check_cluster(store, &realised.executed)?;
            return self.realise(store, helpers, options, names, evaluation, roots);
        }
        realised.failed.iter_mut().for_each(|failed| mention_omitted(failed, evaluation));
        if options.keep_going {
            for failed in realised.failed.iter().skip(1) {
                self.machine.frontend.also_failed(failed);
            }
        }
        self.machine.check_cluster(store, &realised.executed)?;
        crate::install_records::mark_refuted(store, &realised.executed)?;
        self.check_dissent(store, evaluation, roots);
        if realised.failed.is_empty() && checked == Checked::All {
            self.check_addresses(store, evaluation, roots, Stage::AfterBuild)?;
        }
        Ok(realised)
    }

    fn realise_options(
        &self,
        options: &BuildOptions,
        substituter: Option<Substituter>,
    ) -> Result<RealiseOptions> {
        let config = self.machine.config()?;
        let mut fetch = config.fetch.clone();
        fetch.offline |= self.request.offline;
        let share = options.share;
        if share && self.machine.is_further() {
            return Err(crate::machine::error::extra::ExtraError::FurtherGroupShares.into());
        }
        let key = match config.attests() && self.request.purpose != Purpose::BuildForKeyFile {
            true if share => Some(self.machine.unlocked_key()?),
            // A private build is signed only if others have built it too. That possibility alone
            // does not justify prompting for a passphrase.
            true => Some(self.machine.unlock_silently(self.machine.key()?)?),
            false => None,
        };
        Ok(RealiseOptions {
            jobs: options.jobs.unwrap_or_else(|| config.jobs()).max(1),
            again: options.repeat.is_some(),
            keep_going: options.keep_going,
            baseline: config.uses_baseline(),
            limits: config.limits,
            keep_failed: options.keep_failed.as_deref().map(std::path::absolute).transpose()?,
            fetch,
            substituter: substituter.map(Arc::new),
            share,
            attester: key.map(|key| self.attester(key, Reach::Peers)),
        })
    }

    /// Returns a substituter with its temporary node, unless nothing can or needs to be downloaded.
    fn substituter(
        &self,
        options: &BuildOptions,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        intent: Intent,
    ) -> Result<(Option<Substituter>, Option<LocalNode>)> {
        let is_alone = self.machine.group()?.is_none()
            && (options.no_substitute || self.attesters()?.is_empty());
        let is_here = |(_, outputs): &State| {
            outputs.as_ref().is_some_and(|all| all.values().all(|nar| store.contains(&nar.nar)))
        };
        if is_alone || self.known_with(store, evaluation, Arc::default())?.values().all(is_here) {
            return Ok((None, None));
        }
        let (node, local) = self.node(store, Reach::Peers)?;
        self.check_supply(store, origin, evaluation, options.intent(intent))?;
        let suppliers = self.suppliers(store, node.as_ref())?;
        let mut substituter =
            Substituter::new(self.judgement(store, None)?, node).with_suppliers(suppliers);
        substituter.is_for_group = self.request.is_for_others;
        substituter.hides_private = self.request.author.is_some();
        if options.no_substitute {
            return Ok((Some(substituter.without_votes()), local));
        }
        // A member expects to build, and so does a machine that has asked no group.
        if !options.share && self.mirrors().is_some() {
            substituter.needs_download = self.needs_download(evaluation, intent);
        }
        Ok((Some(substituter), local))
    }
}

/// Ends a display even after a panic, whose message it would overwrite.
struct EndOnDrop(Arc<dyn Observer>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.on_end();
    }
}

/// Turns the first failure into an error. The observer has seen all of them.
fn complete(mut realised: Realised) -> Result<Realised> {
    match realised.failed.is_empty() {
        true => Ok(realised),
        false => Err(Error::Failed(realised.failed.remove(0).into())),
    }
}
