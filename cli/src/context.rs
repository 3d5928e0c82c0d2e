//! The context shared by all commands: paths and settings, and access to the store, the evaluator
//! and the builder.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use etcetera::BaseStrategy as _;
use node::{
    build::Builder,
    cache::Cache,
    compat::Migration,
    eval::{self, Evaluation, Mode, Request, Root},
    judgement::{RosterFile, TrustState},
    key::{KeyFile, Keys},
    realise::{Observer, RealiseOptions, Realised, Realiser},
    shell::quote_path,
};
use protocol::{evidence::Evidence, id::DerivationId};
use store::{Notice, OpenError, Store, StoreEvent};

pub(crate) use crate::project::Project;
use crate::{
    build_args::BuildArgs,
    exit::{self, CliError, Code},
    hints::Hints,
    output::{self, Style},
    progress::Display,
};

/// Maximum number of times that one request is evaluated. Each round reaches one more level of a
/// Cargo workspace's dependencies.
const EVALUATION_ROUNDS_MAX: usize = 256;

/// The paths and global options that are passed to every command.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) home: PathBuf,
    pub(crate) json: bool,
    pub(crate) quiet: bool,
    /// `true` if package sets and releases must not be looked up on the network.
    pub(crate) offline: bool,
    /// `false` if an evaluation must fail instead of fetching and unpacking crates.
    pub(crate) may_build: bool,
    pub(crate) hints: Hints,
    pub(crate) executable: PathBuf,
    pub(crate) user_config: Option<PathBuf>,
    config_file: PathBuf,
    cache: OnceLock<Cache>,
}

/// Returns the directories that can hold the cache, the preferred one first.
fn cache_directories(home: &Path) -> impl Iterator<Item = PathBuf> {
    // With a relative path, any checkout could supply machine code.
    let named = std::env::var_os("ASSIZE_CACHE").map(PathBuf::from).filter(|it| it.is_absolute());
    let usual = || Some(etcetera::choose_base_strategy().ok()?.cache_dir().join("assize"));
    named.or_else(usual).into_iter().chain([home.into()])
}

impl Context {
    pub(crate) fn new(home: Option<PathBuf>, json: bool, quiet: bool) -> Result<Self, CliError> {
        // The user may have no home directory, in which case the store path must be given
        // explicitly.
        let strategy = etcetera::choose_base_strategy();
        // Read `ASSIZE_HOME` manually. If clap handled this variable, the usage line would list
        // `--home` as required.
        let named = || std::env::var_os("ASSIZE_HOME").filter(|h| !h.is_empty()).map(PathBuf::from);
        let home = match (home.or_else(named), &strategy) {
            (Some(home), _) => std::path::absolute(home)?,
            (None, Ok(strategy)) => strategy.data_dir().join("assize"),
            (None, Err(error)) => {
                return Err(CliError::from_error(Code::Failed, error)
                    .hint("choose a directory for the store with `--home DIR`"));
            }
        };

        let own = home.join("config.jsonnet");
        let user_config = strategy.ok().map(|it| it.config_dir().join("assize/config.jsonnet"));
        let config_file = user_config.clone().filter(|_| !own.exists()).unwrap_or(own);
        Ok(Self {
            home,
            json,
            quiet,
            offline: false,
            may_build: true,
            hints: Hints::default(),
            executable: std::env::current_exe()?,
            user_config,
            config_file,
            cache: OnceLock::new(),
        })
    }

    /// Returns the user's cache. If its directory is not private or not writable, the store's
    /// directory is used instead. If neither is writable, the cache is only read.
    pub(crate) fn cache(&self) -> &Cache {
        self.cache.get_or_init(|| {
            let private =
                || cache_directories(&self.home).filter(|it| store::create_home(it).is_ok());
            let is_writable =
                |it: &PathBuf| rustix::fs::access(it, rustix::fs::Access::WRITE_OK).is_ok();
            let found = private().find(is_writable).or_else(|| private().next());
            // Every access below `/dev/null` fails. Opening the store reports the cause.
            Cache::new(&found.and_then(|it| it.canonicalize().ok()).unwrap_or("/dev/null".into()))
        })
    }

    /// Opens the store, which other commands can use concurrently.
    pub(crate) fn store(&self) -> Result<Arc<Store>, CliError> {
        let context = self.clone();
        self.open_store(|| Store::join(&self.home, move |event| context.tell_store_event(&event)))
    }

    fn open_store(
        &self,
        open: impl FnOnce() -> Result<Store, OpenError>,
    ) -> Result<Arc<Store>, CliError> {
        self.create_home()?;
        let migration = Migration::begin(&self.home).map_err(|e| self.open_error(&e.into()))?;
        let store = open().map_err(|e| self.open_error(&e))?;
        if migration.was_public() {
            self.tell(
                "upgrading the store: signed builds stay public, and new builds need `--share`",
            );
        }
        // The commands that free the disk or repair the store must still run.
        if let Err(error) = migration.finish(&store) {
            let (cause, _) = CliError::from_error(Code::Failed, &error).summary();
            self.tell(&format!("note: the store will be upgraded later: {cause}"));
        }
        Ok(Arc::new(store))
    }

    fn tell_store_event(&self, event: &StoreEvent<'_>) {
        match event {
            StoreEvent::Waiting { pid: Some(pid) } => {
                self.tell(&format!("waiting for process {pid}, which has the store open"));
            }
            StoreEvent::Waiting { pid: None } => self.tell("waiting for the store"),
            StoreEvent::Suspended { pid } => self.tell(&format!(
                "waiting for process {pid}, which is suspended; run `kill -CONT {pid}` to continue it"
            )),
            StoreEvent::CollectingGarbage => self.tell("waiting for garbage collection"),
            StoreEvent::Repaired(notices) => self.tell_repairs(notices),
        }
    }

    /// Prints the problems that were found and repaired in the store.
    pub(crate) fn tell_repairs(&self, notices: &[Notice]) {
        // A newer version may have written thousands of records.
        let (unknown, others): (Vec<_>, Vec<_>) =
            notices.iter().partition(|notice| matches!(notice, Notice::UnknownFact { .. }));
        if !unknown.is_empty() {
            let records = output::count(unknown.len(), "record");
            self.tell(&format!("the journal has {records} of a newer version, which this version keeps but cannot use"));
        }
        for notice in others {
            self.tell(&format!("{}: {notice}", Style::Busy.paint("repaired")));
        }
    }

    fn open_error(&self, error: &OpenError) -> CliError {
        let code = match error {
            OpenError::Index(_) => Code::StoreDamaged,
            _ => Code::Failed,
        };
        let described = CliError::from_error(code, error);
        let home = self.home.display();
        match error {
            // These errors already say what to do, so they need no hint.
            OpenError::Connect(_) | OpenError::Served(_) => described,
            OpenError::Busy { .. } => CliError::new(code, "a node is already running")
                .hint("run `assize node status` to see it, or `assize node stop` to stop it"),
            OpenError::Foreign { .. } => described
                .hint("run the command as that user, or choose another store with `--home DIR`"),
            OpenError::Writable { .. } => described.hint(format!(
                "if you trust the files in it, run `chmod 700 {}`; otherwise, remove them",
                quote_path(&self.home)
            )),
            _ => described.hint(format!(
                "run `assize doctor` to check that `{home}` is writable and has free space"
            )),
        }
    }

    /// Creates the store directory and checks that no other user can modify it.
    pub(crate) fn create_home(&self) -> Result<(), CliError> {
        store::create_home(&self.home).map_err(|e| self.open_error(&e))
    }

    /// Opens the store for a node, which serves it to all commands. Fails if a node is already
    /// running.
    pub(crate) fn serve_store(&self) -> Result<(Arc<Store>, store::Service), CliError> {
        let store = self
            .open_store(|| Store::take_over(&self.home, |event| self.tell_store_event(&event)))?;
        self.tell_repairs(store.notices());
        let service = store.serve().map_err(|e| CliError::from_error(Code::Failed, &e))?;
        Ok((store, service))
    }

    /// Prints a message on stderr, unless `--quiet` is given.
    pub(crate) fn tell(&self, text: &str) {
        match (self.quiet, self.json) {
            (true, _) => {}
            (_, true) => output::print_error(&output::envelope("notice", &text).to_string()),
            _ => output::print_error(text),
        }
    }

    /// Returns the path of the configuration file.
    pub(crate) fn config_file(&self) -> &Path {
        &self.config_file
    }

    /// Evaluates an attribute of the project, or a release such as `alice/tally`. Also returns the
    /// project's root directory, which is empty for a release.
    pub(crate) fn evaluate(
        &self,
        project: &Project,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation), CliError> {
        if project.file.is_none()
            && let Some(Ok(reference)) = attribute.map(str::parse)
            && !project.defines(self, attribute)
        {
            return Ok((PathBuf::new(), self.find_release(&reference)?.evaluate(self, mode)?));
        }
        let request = project.request(self, attribute, mode)?;
        self.evaluate_request(&request).map(|evaluation| (request.root, evaluation))
    }

    /// Evaluates a request. The sources in the result have absolute paths.
    pub(crate) fn evaluate_request(&self, request: &Request) -> Result<Evaluation, CliError> {
        let trace = |line: &str| {
            self.tell(&format!("{} {}", Style::Dim.paint("trace:"), output::plain(line)))
        };
        let request = Request { outlines: Some(self.cache().outlines()), ..request.clone() };
        for _ in 0..EVALUATION_ROUNDS_MAX {
            let mut evaluation =
                eval::evaluate_cached(&self.executable, self.cache(), &request, trace)?;
            for source in &mut evaluation.sources {
                source.path = request.host_path(&source.path);
            }
            if !evaluation.is_incomplete {
                return Ok(evaluation);
            }
            self.save_outlines(&evaluation)?;
        }
        let what =
            format!("the evaluation still needs more sources after {EVALUATION_ROUNDS_MAX} rounds");
        Err(CliError::new(Code::Evaluation, what).hint("run the command again to continue"))
    }

    /// Builds the outputs that an incomplete evaluation needs to read.
    fn save_outlines(&self, needed: &Evaluation) -> Result<(), CliError> {
        if !self.may_build {
            return Err(CliError::new(Code::Evaluation, "some sources have not been fetched yet"));
        }
        let store = self.store()?;
        self.add_sources(&store, needed)?;
        let args = BuildArgs { offline: self.offline, ..BuildArgs::default() };
        // Evaluations are cached for all stores and policies, so they must not depend on votes.
        let (substituter, _node) = args.substitutes(self, &store, needed)?;
        let substituter = substituter.map(|it| it.only_for_fetches().into());
        let options = RealiseOptions { substituter, ..args.realise_options(self)? };
        let display = Display::new("sources".into(), self.quiet, self.json);
        let realised = self.realise(&self.realiser(&store, options, display.observer()), needed)?;
        for root in &needed.roots {
            let outputs = realised.roots.get(&root.derivation).map(|(_, outputs)| outputs);
            if let Some(output) = outputs.and_then(|it| it.get(root.output.as_ref()?)) {
                let archive = store.open_nar(&output.nar)?;
                eval::save_answer(&self.cache().outlines(), root, &archive)?;
            }
        }
        Ok(())
    }

    /// Evaluates several attributes of the project for a build. Returns the root directory, and one
    /// evaluation with all packages. The directory is empty if there is a release among them.
    pub(crate) fn evaluate_all(
        &self,
        project: &Project,
        attributes: &[String],
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation), CliError> {
        let mut roots = BTreeSet::new();
        let mut all = Evaluation::default();
        for attribute in attributes {
            let (root, evaluation) = self.evaluate(project, Some(attribute), mode)?;
            roots.insert(root);
            all.roots.extend(evaluation.roots);
            all.derivations.merge(evaluation.derivations);
            all.sources.extend(evaluation.sources);
            all.uses.extend(evaluation.uses);
        }
        Ok((roots.pop_first().unwrap_or_default(), all))
    }

    /// Adds the sources of an evaluation to the store.
    pub(crate) fn add_sources(
        &self,
        store: &Store,
        evaluation: &Evaluation,
    ) -> Result<(), CliError> {
        for source in &evaluation.sources {
            if store.contains(&source.hash) {
                continue;
            }
            node::source::add(store, &source.path, &source.exclude, source.hash).map_err(|e| {
                CliError::from_error(Code::Failed, &e)
                    .hint("run the command again when no other program is changing the file")
            })?;
        }
        Ok(())
    }

    pub(crate) fn keys(&self) -> Keys {
        Keys::new(&self.home)
    }

    /// Returns this machine's key, which may be encrypted. Creates it on first use.
    pub(crate) fn key(&self) -> Result<KeyFile, CliError> {
        Ok(self.keys().load_or_create()?.0)
    }

    /// Recommends a backup of the key. The key matters only when there are other machines.
    pub(crate) fn recommend_backup(&self) {
        if self.keys().path().exists() {
            self.tell(
                "others know this machine by its key; run `assize key backup DIR` to back it up",
            );
        }
    }

    pub(crate) fn roster(&self) -> RosterFile {
        RosterFile::new(&self.home)
    }

    /// Returns the roster, the policy and the known statements. `policy` overrides the configured
    /// policy.
    pub(crate) fn judgement(
        &self,
        store: &Arc<Store>,
        policy: Option<serde_json::Value>,
    ) -> Result<TrustState, CliError> {
        self.judgement_with(store, policy, &[])
    }

    /// Like [`Context::judgement`], but also considers the evidence in a release file.
    pub(crate) fn judgement_with(
        &self,
        store: &Arc<Store>,
        policy: Option<serde_json::Value>,
        evidence: &[Evidence],
    ) -> Result<TrustState, CliError> {
        let policy = match policy {
            Some(policy) => Some(policy),
            None => self.config()?.policy,
        };
        let own = self.keys().attester()?;
        let roster = self.roster().read()?;
        Ok(TrustState::with_evidence(store.clone(), roster, policy.as_ref(), own, evidence)?)
    }

    pub(crate) fn builder(&self, store: &Arc<Store>) -> Builder {
        Builder::new(store.clone(), self.cache(), &self.executable)
    }

    pub(crate) fn realiser(
        &self,
        store: &Arc<Store>,
        options: RealiseOptions,
        observer: Arc<dyn Observer>,
    ) -> Realiser {
        Realiser::new(self.builder(store), options, observer)
    }

    /// Realises the outputs of an evaluation. Returns the first failure as an error. All other
    /// failures have already been reported.
    pub(crate) fn realise(
        &self,
        realiser: &Realiser,
        evaluation: &Evaluation,
    ) -> Result<Realised, CliError> {
        match self.realise_some(realiser, evaluation)? {
            (realised, None) => Ok(realised),
            (_, Some(error)) => Err(error),
        }
    }

    /// Like [`Context::realise`], but returns the realised outputs even if there are failures.
    pub(crate) fn realise_some(
        &self,
        realiser: &Realiser,
        evaluation: &Evaluation,
    ) -> Result<(Realised, Option<CliError>), CliError> {
        let roots: BTreeSet<DerivationId> =
            evaluation.roots.iter().map(|root| root.derivation).collect();
        let realised = self.block_on(realiser.realise(&evaluation.derivations, &roots))??;
        let error = realised.failed.first().map(exit::execution_error);
        Ok((realised, error))
    }

    /// Runs a blocking function until it returns or the user presses Ctrl-C.
    pub(crate) fn block_on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CliError> {
        let ended = self.block_on(async { tokio::task::spawn_blocking(work).await })?;
        Ok(ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic())))
    }

    /// Runs a future until it completes or the user presses Ctrl-C.
    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> Result<T, CliError> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let result = runtime.block_on(async {
            tokio::select! {
                result = work => Some(result),
                _ = tokio::signal::ctrl_c() => None,
            }
        });
        match result {
            Some(result) => {
                runtime.shutdown_background();
                Ok(result)
            }
            None => {
                output::print_error("interrupted");
                // Worker processes exit when this process does.
                std::process::exit(130)
            }
        }
    }
}

/// Returns a root's display name: its attribute, or the name of the derivation if the
/// root is the top-level value of the file.
pub(crate) fn label(root: &Root) -> String {
    if root.attribute.is_empty() {
        root.name.to_string()
    } else {
        root.attribute.replace('\n', "\\n")
    }
}
