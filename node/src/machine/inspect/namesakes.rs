//! Finds another build with the name of a package, and explains how it differs.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use futures::{StreamExt as _, stream};
use net::control::NodeClient;
use protocol::{
    id::{ActionId, NarHash},
    name::Name,
    statement::Body,
};
use store::{Realisation, Store};
use trust::roster::SELF;

use super::divergence::{Build, Comparer};
use crate::{
    machine::{
        Call, PackageOrigin, Result,
        votes::{listings, packages::JudgedPackage},
    },
    namesake::{Maker, Namesake},
};

/// Number of this machine's latest builds that are searched.
const OWN_BUILDS_MAX: usize = 20_000;

/// Number of each builder's latest statements that are searched for the producers of inputs.
const STATEMENTS_MAX: u64 = 4096;

/// Number of attested actions whose names are requested from peers, beginning with the latest.
const LOOKUPS_MAX: usize = 256;
const MIRROR_LOOKUPS_MAX: usize = 32;
const CONCURRENT_LOOKUPS_MAX: usize = 8;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The places in which a search may look.
pub struct Search<'s> {
    pub call: &'s Call,
    pub store: &'s Arc<Store>,
    pub trust: &'s TrustState,
    pub node: Option<&'s NodeClient>,
    /// Maximum size of an archive that is downloaded for the comparison, in bytes.
    pub download_max: u64,
}

/// The latest attestations of other builders.
#[derive(Default)]
struct Attested {
    /// The actions with their builders, with the latest first.
    actions: Vec<(ActionId, Name)>,
    producers: BTreeMap<NarHash, ActionId>,
}

impl Search<'_> {
    /// Returns a namesake that has votes which `package` lacks.
    pub fn voted(&self, package: &JudgedPackage) -> Result<Option<Namesake>> {
        let voters = other_voters(package);
        if voters.is_empty()
            && let Some(found) = self.in_group(package)?
        {
            return Ok(Some(found));
        }
        // The members build the same set, so none of them has a reason for other inputs.
        match package.origin {
            PackageOrigin::Group(_) => Ok(None),
            _ => self.at_peers(package, &voters),
        }
    }

    /// Returns the latest namesake that this machine has built.
    pub fn earlier(&self, package: &JudgedPackage) -> Result<Option<Namesake>> {
        let Some(root) = package.root() else { return Ok(None) };
        let current = package.last_step().map(|last| last.action);
        let Some(built) = earlier_build(self.store, &root.name, current)? else { return Ok(None) };
        let maker = Maker::Own { finished: built.finished };
        self.explain(package, Build::Action(built.action), built.action, maker, BTreeMap::new())
    }

    /// Returns another build of the package that has votes, from one of the group's sets.
    pub fn in_group(&self, package: &JudgedPackage) -> Result<Option<Namesake>> {
        let Some(root) = package.root() else { return Ok(None) };
        let is_namesake = |name: &str| name == root.attribute || name == root.name.as_str();
        for listing in listings::in_all_sets(&self.call.unattended())? {
            if is_namesake(&listing.name)
                && let Ok(Some(other)) =
                    listings::judge(&self.call.unattended(), self.trust, &listing)
                && let Some(last) = other.last_step().filter(|_| !other_voters(&other).is_empty())
            {
                self.call.machine.add_sources(self.store, &other.evaluation)?;
                let maker = Maker::Group { version: other.version().map(Into::into) };
                let theirs = Build::Derivation(&other, last.derivation);
                if let found @ Some(_) =
                    self.explain(package, theirs, last.action, maker, BTreeMap::new())?
                {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    /// `voters` have built the package itself, so their other builds explain nothing.
    fn at_peers(
        &self,
        package: &JudgedPackage,
        voters: &BTreeSet<&Name>,
    ) -> Result<Option<Namesake>> {
        let Some(root) = package.root() else { return Ok(None) };
        let Attested { mut actions, producers } = self.attested(voters)?;
        let own = BTreeSet::from_iter(package.steps.iter().map(|step| step.action));
        actions.retain(|(action, _)| !own.contains(action));
        actions.truncate(LOOKUPS_MAX);

        let mut found = self.first_at_mirrors(&actions, &root.name);
        if let (None, Some(node)) = (&found, self.node) {
            found = self.first_at_nodes(node, actions, &root.name)?;
        }
        let Some((action, builder)) = found else { return Ok(None) };
        self.explain(package, Build::Action(action), action, Maker::Builder { builder }, producers)
    }

    /// A commit's last step is among its builder's latest actions, so few requests are enough.
    fn first_at_mirrors(
        &self,
        actions: &[(ActionId, Name)],
        wanted: &Name,
    ) -> Option<(ActionId, Name)> {
        let mirrors = self.call.mirrors().filter(|_| !self.call.is_offline())?;
        let begun = Instant::now();
        let latest = actions.iter().take(MIRROR_LOOKUPS_MAX);
        latest
            .take_while(|_| begun.elapsed() < LOOKUP_TIMEOUT)
            .find(|(action, _)| {
                mirrors.action(action).is_some_and(|known| known.name.as_ref() == Some(wanted))
            })
            .cloned()
    }

    fn first_at_nodes(
        &self,
        node: &NodeClient,
        actions: Vec<(ActionId, Name)>,
        wanted: &Name,
    ) -> Result<Option<(ActionId, Name)>> {
        let name_of = async |(action, builder): (ActionId, Name)| {
            let name = node.lookup(action).await.ok().flatten().and_then(|known| known.name);
            (name.as_ref() == Some(wanted)).then_some((action, builder))
        };
        let first = async {
            let all = stream::iter(actions).map(name_of).buffered(CONCURRENT_LOOKUPS_MAX);
            let mut found = pin!(all.filter_map(std::future::ready));
            tokio::time::timeout(LOOKUP_TIMEOUT, found.next()).await.ok().flatten()
        };
        self.call.block_on(first)
    }

    fn attested(&self, except: &BTreeSet<&Name>) -> Result<Attested> {
        let mut attested = Attested::default();
        let mut dated = Vec::new();
        for (key, builder) in self.trust.voters().keys() {
            if builder.as_str() == SELF || except.contains(builder) {
                continue;
            }
            let first = self.store.head(key)?.len().saturating_sub(STATEMENTS_MAX);
            for signed in self.store.statements(key, first) {
                let signed = signed?;
                let statement = signed.statement();
                if let Body::Built(built) = &statement.body {
                    let outputs = built.outputs.values();
                    attested.producers.extend(outputs.map(|output| (output.nar, built.action)));
                    dated.push(([statement.time, statement.seq], built.action, builder.clone()));
                }
            }
        }
        dated.sort();
        attested.actions =
            dated.into_iter().rev().map(|(_, action, name)| (action, name)).collect();
        Ok(attested)
    }

    fn explain(
        &self,
        package: &JudgedPackage,
        other: Build<'_>,
        action: ActionId,
        maker: Maker,
        producers: BTreeMap<NarHash, ActionId>,
    ) -> Result<Option<Namesake>> {
        let Self { call, store, node, download_max, .. } = *self;
        let Some(root) = package.root() else { return Ok(None) };
        let evaluation = &package.evaluation;
        call.machine.add_sources(store, evaluation)?;
        let comparer = Comparer { call, store, evaluation, node, producers, download_max };
        let causes =
            comparer.compare(other, Build::Derivation(package, root.derivation), &root.name)?;
        Ok((!causes.is_empty()).then(|| Namesake {
            name: root.name.clone(),
            action,
            maker,
            causes,
        }))
    }
}

/// Returns the other builders that have voted on a package's last step.
fn other_voters(package: &JudgedPackage) -> BTreeSet<&Name> {
    let sides = package.last_step().into_iter().flat_map(|last| &last.verdict.reasoning.sides);
    let voters = sides.flat_map(|side| &side.votes).map(|vote| &vote.voter);
    voters.filter(|voter| voter.as_str() != SELF).collect()
}

/// Returns this machine's latest build of that name, apart from `current`.
fn earlier_build(
    store: &Store,
    name: &Name,
    current: Option<ActionId>,
) -> Result<Option<Realisation>> {
    let inputs = match current {
        Some(current) => {
            store.action(&current)?.iter().flat_map(|action| action.inputs()).copied().collect()
        }
        None => BTreeSet::new(),
    };
    for built in store.realisations()?.take(OWN_BUILDS_MAX) {
        let built = built?;
        // The step before the last one often has the package's name, too.
        let is_part = built.outputs.values().any(|output| inputs.contains(&output.nar));
        if built.name == *name && Some(built.action) != current && !is_part {
            return Ok(Some(built));
        }
    }
    Ok(None)
}
