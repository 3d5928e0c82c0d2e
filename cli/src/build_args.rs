//! Options for commands that build packages.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use node::{
    eval::Evaluation,
    realise::{RealiseOptions, State},
    substitute::Substituter,
};
use store::Store;

use crate::{
    context::Context,
    exit::CliError,
    network::{LocalNode, Reach},
    progress::Display,
    sharing::Ignored,
    signing,
};

/// The options shared by all commands that build packages.
#[derive(clap::Args, Debug, Clone, Default)]
pub(crate) struct BuildArgs {
    /// Number of parallel builds and fetches [default: number of processors]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,

    /// Keep the files of failed builds in this directory, or in `assize-failed` if none is given
    #[arg(long, value_name = "DIR", num_args = 0..=1, default_missing_value = "assize-failed")]
    pub(crate) keep_failed: Option<PathBuf>,

    /// Continue as far as possible after a failure, and print the outputs of all successful builds
    #[arg(short, long)]
    pub(crate) keep_going: bool,

    /// Run without network access
    #[arg(long)]
    pub(crate) offline: bool,

    /// Build everything on this machine, even if trusted builders agree on the outputs
    #[arg(long)]
    pub(crate) no_substitute: bool,

    /// Let other nodes download the package with its sources and dependencies, and sign the build
    ///
    /// This cannot be undone. Without this option, packages are private, unless the `share` setting
    /// names a directory that contains the project.
    #[arg(long)]
    pub(crate) share: bool,

    #[command(flatten)]
    pub(crate) ignored: Ignored,
}

impl BuildArgs {
    /// Returns the options for building the project in `root`, which the configuration may share.
    /// The sources must be in the store.
    pub(crate) fn project_options(
        &self,
        context: &Context,
        store: &Store,
        root: &Path,
        evaluation: &Evaluation,
    ) -> Result<RealiseOptions, CliError> {
        let share = self.share || context.config()?.shares(root);
        if share {
            self.ignored.check_sources(context, store, evaluation)?;
        }
        Self { share, ..self.clone() }.realise_options(context)
    }

    /// Returns the options for the realiser, based on these flags and the configuration.
    pub(crate) fn realise_options(&self, context: &Context) -> Result<RealiseOptions, CliError> {
        let config = context.config()?;
        let mut fetch = config.fetch.clone();
        fetch.offline |= self.offline;
        let share = self.share;
        let key = match config.attests() {
            true if share => Some(context.unlocked_key()?),
            // A private build is signed only if others have built it too. That possibility alone
            // does not justify prompting for a passphrase.
            true => Some(signing::unlock_silently(context.key()?)?),
            false => None,
        };
        Ok(RealiseOptions {
            jobs: self.jobs.map_or_else(|| config.jobs(), usize::from),
            again: false,
            keep_going: self.keep_going,
            baseline: config.uses_baseline(),
            limits: config.limits,
            keep_failed: self.keep_failed.as_deref().map(std::path::absolute).transpose()?,
            fetch,
            substituter: None,
            share,
            attester: key.map(|key| context.attester(key, self.reach())),
        })
    }

    fn reach(&self) -> Reach {
        if self.offline { Reach::Offline } else { Reach::Peers }
    }

    /// Returns a substituter, unless `--no-substitute` is given, the roster is empty, or all
    /// outputs were built here and are still in the store. Also returns the temporary node that the
    /// substituter uses, if any. Dropping this node stops it.
    pub(crate) fn substitutes(
        &self,
        context: &Context,
        store: &Arc<Store>,
        evaluation: &Evaluation,
    ) -> Result<(Option<Arc<Substituter>>, Option<LocalNode>), CliError> {
        let nobody_else = context.roster().read()?.iter().next().is_none();
        if self.no_substitute || nobody_else || self.has_all_outputs(context, store, evaluation)? {
            return Ok((None, None));
        }
        let (substitutes, local) = context.substitutes(store, self.reach())?;
        Ok((Some(Arc::new(substitutes)), local))
    }

    /// Returns `true` if all requested outputs were built here and are in the store.
    fn has_all_outputs(
        &self,
        context: &Context,
        store: &Arc<Store>,
        evaluation: &Evaluation,
    ) -> Result<bool, CliError> {
        let roots = evaluation.roots.iter().map(|root| root.derivation).collect();
        let display = Display::new(String::new(), true, false);
        let realiser = context.realiser(store, self.realise_options(context)?, display.observer());
        let known = realiser.known(&evaluation.derivations, &roots)?;
        let here = |(_, outputs): &State| {
            outputs
                .as_ref()
                .is_some_and(|outputs| outputs.values().all(|output| store.contains(&output.nar)))
        };
        Ok(known.values().all(here))
    }
}
