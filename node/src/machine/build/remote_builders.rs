//! Sets up the machines that build for this one: its owner's cluster, and trusted builders.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cluster::Cluster;
use eval::Evaluation;
use net::control::NodeClient;
use protocol::{
    graph::Graph,
    id::{ActionId, DerivationId},
    name::Name,
    output::Outputs,
};
use serde::Serialize;
use store::Store;
use tokio::sync::SetOnce;

use crate::{
    builders::Builders,
    machine::{Call, Event, Machine, Result},
    realise::{Helpers, OwnCluster},
};

/// A result that builds use, although no vote and no local execution supports it.
#[derive(Debug, Serialize)]
pub struct ClusterResult {
    pub derivation: DerivationId,
    pub name: Name,
    pub action: ActionId,
    /// The URL of the cluster.
    pub executor: String,
}

impl Call {
    /// Checks the settings for clusters and builders.
    pub fn check_helpers(&self) -> Result<()> {
        self.with(|request| request.offline = false)
            .helpers(&self.machine.store()?, false)
            .map(drop)
    }

    /// A shared build needs votes, which a cluster cannot give. Builders must not see a private one.
    pub(super) fn helpers(&self, store: &Arc<Store>, is_shared: bool) -> Result<Arc<Helpers>> {
        let whole = self.machine.whole_config()?;
        let config = whole.config();
        let nodes = whole.builders();
        let is_offline = self.request.offline || config.fetch.offline;
        if let Some(settings) = whole.executor.filter(|_| !is_shared) {
            let cluster = Cluster::new(store.clone(), settings, &self.machine.workers)
                .map_err(|why| self.machine.invalid_setting("executor", why))?;
            let own = OwnCluster {
                cluster,
                trust: self.judgement(store, None)?,
                stopped: SetOnce::new_with(is_offline.then_some(())),
            };
            return Ok(Helpers::Cluster(own.into()).into());
        }
        if !is_shared || is_offline || self.request.author.is_some() || nodes.is_empty() {
            return Ok(Arc::default());
        }
        let trust = self.judgement(store, None)?;
        if let Some(name) =
            nodes.keys().find(|name| trust.roster().iter().all(|(known, _)| known != *name))
        {
            return Err(self
                .machine
                .invalid_setting("builders", format!("`{name}` is not in the roster")));
        }
        if NodeClient::connect(self.machine.home()).is_err() {
            self.machine.notify(Event::BuildersNeedNode);
            return Ok(Arc::default());
        }
        let (call, store) = (self.unattended(), store.clone());
        let builders = Builders::new(self.machine.home().into(), nodes, trust, move || {
            call.judgement(&store, None).ok()
        });
        Ok(Helpers::Builders(builders.into()).into())
    }

    /// Returns the URL of the cluster if it has executed an action.
    pub fn executor_of(&self, store: &Arc<Store>, action: &ActionId) -> Result<Option<String>> {
        let Helpers::Cluster(own) = &*self.helpers(store, false)? else { return Ok(None) };
        Ok(own.cluster.results.get(action).map(|_| own.cluster.settings().url.clone()))
    }

    /// Returns the results of the cluster that a build of this evaluation would use, inputs first.
    pub fn cluster_results(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
    ) -> Result<Vec<ClusterResult>> {
        let helpers = self.helpers(store, false)?;
        let mut results = Vec::new();
        let Helpers::Cluster(own) = &*helpers else { return Ok(results) };
        let roots = BTreeSet::from_iter(evaluation.roots.iter().map(|root| root.derivation));
        let graph = Graph::new(&evaluation.derivations, &roots)
            .map_err(crate::schedule::ScheduleError::<store::LookupError>::from)?;
        let nodes = graph.nodes();
        let mut unknown = Vec::from_iter(nodes.iter().map(|node| node.dependencies.len()));
        let mut ready = Vec::from_iter(nodes.iter().filter(|node| node.dependencies.is_empty()));
        let mut known = BTreeMap::<DerivationId, Outputs>::new();
        while let Some(node) = ready.pop() {
            let Ok(action) =
                node.derivation.resolve(|id, name| Some(known.get(id)?.get(name)?.nar))
            else {
                continue;
            };
            let name = node.derivation.name();
            let (trusted, _) = own.trust.outputs(&action.id(), Some(&action), name)?;
            let mut outputs = trusted.map(|(outputs, _)| outputs);
            if outputs.is_none() {
                outputs = helpers.result(&action, name)?;
                results.extend(outputs.is_some().then(|| ClusterResult {
                    derivation: node.id,
                    name: name.clone(),
                    action: action.id(),
                    executor: own.cluster.settings().url.clone(),
                }));
            }
            known.extend(outputs.map(|outputs| (node.id, outputs)));
            for &next in &node.dependents {
                unknown[next] -= 1;
                ready.extend((unknown[next] == 0).then(|| &nodes[next]));
            }
        }
        Ok(results)
    }
}

impl Machine {
    /// Discards the cluster's results if one of these local executions contradicts them.
    pub(super) fn check_cluster(&self, store: &Store, executed: &[ActionId]) -> Result<()> {
        if executed.is_empty() {
            return Ok(());
        }
        let Some(settings) = self.whole_config()?.executor else { return Ok(()) };
        let results = cluster::Results::open(self.home(), &settings)?;
        for action in executed {
            if let Some(local) = store.realisation(action)?
                && results.get(action).is_some_and(|remote| remote != local.outputs)
            {
                results.discard()?;
                self.notify(Event::ClusterRefuted(&local.name));
            }
        }
        Ok(())
    }
}
