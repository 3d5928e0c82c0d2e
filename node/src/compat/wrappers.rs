//! The operations of a call as methods of a machine. They lose the terms of a caller's call, so
//! they are deprecated, which keeps Assize's own crates from using them.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use attest::{
    Attester,
    judgement::{TrustState, TrustStateError},
    key::KeyFile,
};
use eval::{Evaluation, Mode, Request};
use exec::Limits;
use fetch::FetchError;
use mirror::{Address, Link};
use net::{
    control::NodeClient,
    driver::{NodeEvent, execute::Handler},
};
use protocol::{
    id::{ActionId, DerivationId},
    key::AttesterKey,
    name::Name,
    output::Outputs,
    release::Release,
    statement::Signed,
};
use run::profile::Switch;
use store::Store;
use trust::{group::Document, policy::Policy, roster::Roster};

use crate::{
    machine::{
        Allowed, Archives, AuthorLink, BuildOptions, Change, Changes, ClusterResult, Compiled,
        Draft, Entry, Error, FetchPlan, FetchRequest, Found, GroupBuild, InstallPlan,
        InstallRequest, JoinPlan, LocalNode, Machine, Match, Outdated, Package, Project,
        PublishOptions, Pushed, Reach, Result, SignedBuilds, Standing, Supply, Target, request,
    },
    provenance::JudgedProvenance,
    realise::{Realised, State},
    rebuild::Rebuilder,
    release::{Judged, Reference},
    sets::{self, Origin, Pin},
    supplier::Suppliers,
};

macro_rules! with_default_request {
    ($(fn $name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty;)*) => {
        impl Machine {$(
            #[doc = concat!("Calls [`crate::machine::Call::", stringify!($name), "`] with the default request.")]
            #[deprecated = "use the method of `Machine::default_call()`"]
            pub fn $name(&self, $($argument: $type),*) -> $result {
                self.default_call().$name($($argument),*)
            }
        )*}
    };
}

with_default_request! {
    fn build(
        store: &Arc<Store>, root: &Path, evaluation: &Evaluation, options: &BuildOptions,
    ) -> Result<Realised>;
    fn build_some(
        store: &Arc<Store>, root: &Path, evaluation: &Evaluation, options: &BuildOptions,
    ) -> Result<Realised>;
    fn share_all(
        store: &Arc<Store>, evaluation: &Evaluation, allowed: Allowed,
    ) -> Result<BTreeMap<DerivationId, Outputs>>;
    fn known(store: &Arc<Store>, evaluation: &Evaluation) -> Result<BTreeMap<DerivationId, State>>;
    fn rollback(generation: Option<u32>) -> Result<Switch>;
    fn draft_group(changes: &Changes) -> Result<Document>;
    fn predecessor(draft: &Document) -> Result<Option<Document>>;
    fn sign_group(draft: &mut Document) -> Result<()>;
    fn evaluate(
        project: &Project, attribute: Option<&str>, mode: Mode,
    ) -> Result<(PathBuf, Evaluation)>;
    fn evaluate_all(
        project: &Project, attributes: &[String], mode: Mode,
    ) -> Result<(PathBuf, Evaluation)>;
    fn plan_fetch_of(
        store: &Arc<Store>,
        project: &Project,
        attributes: &[String],
        request: FetchRequest,
        on_wait: impl Fn(&FetchPlan),
    ) -> Result<FetchPlan>;
    fn plan_fetch(
        store: &Arc<Store>, request: &FetchRequest, on_wait: impl FnOnce(&FetchPlan),
    ) -> Result<FetchPlan>;
    fn fetch(store: &Arc<Store>, plan: &FetchPlan, progress: impl Fn(u64)) -> Result<()>;
    fn describe(project: &Project, attribute: &str) -> Result<(Entry, Supply)>;
    fn search(words: &[String]) -> Result<Vec<Match>>;
    fn build_group(
        member: Option<&Name>, only: &[String], time: Option<Duration>, jobs: Option<usize>,
    ) -> Result<GroupBuild>;
    fn builder_for_peers(
        store: &Arc<Store>, node: NodeClient, log: impl Fn(NodeEvent) + Send + Sync + 'static,
    ) -> Result<Option<Handler>>;
    fn check_helpers() -> Result<()>;
    fn executor_of(store: &Arc<Store>, action: &ActionId) -> Result<Option<String>>;
    fn cluster_results(store: &Arc<Store>, evaluation: &Evaluation) -> Result<Vec<ClusterResult>>;
    fn plan_install(request: &InstallRequest) -> Result<InstallPlan>;
    fn plan_upgrade(names: &[Name]) -> Result<InstallPlan>;
    fn plan_lending(plan: &mut InstallPlan, project: &Project, attribute: &str) -> Result<()>;
    fn install(plan: InstallPlan, options: &BuildOptions) -> Result<Switch>;
    fn lend(plan: InstallPlan, options: &BuildOptions) -> Result<(PathBuf, File)>;
    fn open_link(link: Link) -> Result<Document>;
    fn plan_join(chosen: Document, address: Option<Address>) -> Result<JoinPlan>;
    fn join(plan: JoinPlan) -> Result<()>;
    fn leave() -> Result<()>;
    fn latest_group() -> Result<Option<Document>>;
    fn judgement(store: &Arc<Store>, policy: Option<serde_json::Value>) -> Result<TrustState>;
    fn attesters() -> Result<Roster>;
    fn chosen_policy() -> Result<Option<serde_json::Value>>;
    fn compiled_policy() -> Result<Policy>;
    fn unknown_names(names: Vec<Name>) -> Result<Vec<Name>>;
    fn unknown_watched() -> Result<Vec<Name>>;
    fn find_attester(text: &str) -> Result<AttesterKey>;
    fn find_target(store: &Arc<Store>, project: &Project, text: &str) -> Result<Target>;
    fn find_action(store: &Arc<Store>, project: &Project, text: &str) -> Result<ActionId>;
    fn judge_provenance(
        store: &Arc<Store>, node: Option<NodeClient>, trust: &TrustState, action: ActionId,
    ) -> Result<JudgedProvenance>;
    fn standing(store: &Arc<Store>) -> Result<Option<Standing>>;
    fn suppliers(store: &Arc<Store>, node: Option<&NodeClient>) -> Result<Suppliers>;
    fn ask_mirrors(store: &Arc<Store>) -> Result<()>;
    fn require_whole_feeds(store: &Arc<Store>) -> Result<()>;
    fn node(store: &Arc<Store>, reach: Reach) -> Result<(Option<NodeClient>, Option<LocalNode>)>;
    fn report_absent(node: &NodeClient) -> Result<()>;
    fn absent(node: &NodeClient) -> Result<Vec<String>>;
    fn connect(store: &Arc<Store>, reach: Reach) -> Result<(Option<NodeClient>, Option<LocalNode>)>;
    fn outdated(names: &[Name]) -> Result<(Vec<Outdated>, bool)>;
    fn build_package(
        store: &Arc<Store>, directory: &Path, evaluation: &Evaluation, options: &BuildOptions,
    ) -> Result<Package>;
    fn accepted_package(store: &Arc<Store>, id: &str) -> Result<Package>;
    fn compile(
        package: &Package, store: &Arc<Store>, chosen: Option<&str>, limits: Limits,
    ) -> Result<Compiled>;
    fn request(
        project: &Project, pins: Option<sets::Pins>, attribute: Option<&str>, mode: Mode,
    ) -> Result<Request>;
    fn project_for_program(project: &Project, attribute: &str) -> Result<Project>;
    fn draft_set(project: &Project, name: &Name, allowed: Allowed) -> Result<Draft>;
    fn draft_package(project: &Project, attribute: &str) -> Result<Draft>;
    fn publish(
        store: &Arc<Store>, draft: Draft, options: PublishOptions,
    ) -> Result<(Release, Signed)>;
    fn push(place: &Path, archives: Option<Archives>, builder: Option<KeyFile>) -> Result<Pushed>;
    fn push_feeds(store: &Arc<Store>, directory: &Path) -> Result<()>;
    fn evaluate_request(request: &Request) -> Result<Evaluation>;
    fn find_release(reference: &Reference) -> Result<Found>;
    fn open_release_file(path: &Path) -> Result<Found>;
    fn evaluate_release(found: &Found, mode: Mode) -> Result<Evaluation>;
    fn judge_release(
        found: &Found,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        policy: Option<serde_json::Value>,
    ) -> Result<Judged>;
    fn pin_newest(name: &Name, origin: &Origin) -> Result<Pin>;
    fn wanted_votes() -> Result<usize>;
    fn attester(key: KeyFile, reach: Reach) -> Attester;
    fn rebuilder(store: &Arc<Store>, node: Option<NodeClient>, limits: Limits) -> Result<Rebuilder>;
    fn sign_builds(force: bool, retracted: bool) -> Result<SignedBuilds>;
    fn add_set(project: &Project, name: &Name, origin: &Origin) -> Result<Change>;
    fn update(project: &Project, names: &[String], dry_run: bool) -> Result<Vec<Change>>;
}

impl Machine {
    /// Calls [`crate::machine::Call::block_on`] with the default request.
    #[deprecated = "use the method of `Machine::default_call()`"]
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        self.default_call().block_on(work)
    }

    /// Calls [`crate::machine::Call::change_roster`] with the default request.
    #[deprecated = "use the method of `Machine::default_call()`"]
    pub fn change_roster<T, E>(
        &self,
        change: impl FnOnce(&mut Roster) -> Result<T, E>,
    ) -> Result<T, E>
    where
        E: From<Error> + From<TrustStateError>,
    {
        self.default_call().change_roster(change)
    }

    /// Calls [`crate::machine::Call::fetching`] with the default request.
    #[deprecated = "use the method of `Machine::default_call()`"]
    pub fn fetching<T: Send + 'static>(
        &self,
        work: impl FnOnce(&fetch::Config, &Path) -> Result<T, FetchError> + Send + 'static,
    ) -> Result<(T, tempfile::TempDir)> {
        self.default_call().fetching(work)
    }

    /// Calls [`crate::machine::Call::prepare_release_file`] with the default request.
    #[deprecated = "use the method of `Machine::default_call()`"]
    pub fn prepare_release_file(
        &self,
        store: &Arc<Store>,
        found: &Found,
    ) -> Result<(Judged, impl FnOnce(&mut dyn io::Write) -> io::Result<()>)> {
        self.default_call().prepare_release_file(store, found)
    }

    /// Returns a machine whose default request is that of [`crate::machine::Call::trusting`].
    #[deprecated = "use the method of `Machine::default_call()`"]
    pub fn trusting(&self, author: &AuthorLink) -> Result<Self> {
        let request = self.default_call().trusting(author)?.request;
        let mut machine = self.with_defaults(request.clone());
        machine.policy = request.policy;
        Ok(machine)
    }

    /// Returns a machine whose default request is that of [`crate::machine::Call::with_whole_feeds`].
    #[must_use]
    #[deprecated = "use the method of `Machine::default_call()`"]
    pub fn with_whole_feeds(&self) -> Self {
        self.with_defaults(self.default_call().with_whole_feeds().request)
    }

    /// The public fields keep deciding the purpose.
    fn with_defaults(&self, request: request::Request) -> Self {
        let mut machine = self.clone();
        machine.defaults = request::Request { purpose: self.defaults.purpose, ..request };
        machine
    }
}
