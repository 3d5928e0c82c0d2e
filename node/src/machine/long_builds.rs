//! Keeps a command from starting a long build that its user does not expect.

use std::{path::Path, sync::Arc};

use eval::Evaluation;
use store::Store;
use trust::resolve::NodeState;

use super::{
    BuildOptions, Call, CallRequest, Cost, Error, Event, LocalNode, Machine, Project, Reach,
    Result, further::Further,
};
use crate::realise::{RealiseError, Realised};

/// Minimum CPU time of a long build, in seconds.
const LONG_SECONDS: f64 = 120.0;

/// Tells the cost of the packages that must be built, and asks once if that takes long. Returns the
/// temporary node, which the builds use again.
pub fn announce<'p>(
    call: &Call,
    store: &Arc<Store>,
    packages: impl IntoIterator<Item = (&'p Path, &'p Evaluation)>,
    options: &BuildOptions,
) -> Result<Option<LocalNode>> {
    let is_alone = call.attesters()?.is_empty();
    let mut node = None;
    let mut reasons = Vec::new();
    let mut seconds = 0.0;
    for (root, evaluation) in packages.into_iter().filter(|it| call.machine.is_set(it.0)) {
        if call.known(store, evaluation)?.values().all(|it| it.1.is_some()) {
            continue;
        }
        if node.is_none() && !is_alone {
            node = Some(call.node(store, Reach::Peers)?.1);
        }
        if !options.no_substitute {
            call.check_supply(store, root, evaluation)?;
        }
        let Some(reason) = call.lack_of_votes(store, evaluation) else { continue };
        let Some(cost) = call.cost(root, evaluation)? else { continue };
        let name = &evaluation.roots[0].name;
        call.machine.notify(Event::WillBuild { name, cost: &cost });
        reasons.push(if is_alone {
            "you have joined no group that could supply the result".into()
        } else {
            reason
        });
        seconds += cost.cpu_seconds;
    }
    reasons.dedup();
    if !options.no_substitute {
        call.machine.ask_if_long(seconds, &reasons)?;
    }
    Ok(node.flatten())
}

impl Call {
    /// Returns the measured cost of an evaluation's only package, if its set lists one.
    fn cost(&self, root: &Path, evaluation: &Evaluation) -> Result<Option<Cost>> {
        let ([only], true) = (&evaluation.roots[..], self.machine.is_set(root)) else {
            return Ok(None);
        };
        Ok(self
            .indexed(&Project::at(root), only.attribute.trim_matches('"'))?
            .and_then(|it| it.cost))
    }

    /// Describes the first step that is not accepted. If the policy is invalid, the build says so.
    fn lack_of_votes(&self, store: &Arc<Store>, evaluation: &Evaluation) -> Option<String> {
        let resolution =
            self.machine.resolve(&self.judgement(store, None).ok()?, evaluation).ok()?;
        resolution.nodes.iter().find_map(|node| match &node.state {
            NodeState::Execute { verdict, .. } => Some(format!("`{}` is {verdict}", node.name)),
            NodeState::Accepted { .. } | NodeState::Blocked { .. } => None,
        })
    }

    /// Fails if a package of the group must not be built now: the set may be outdated, or a mirror
    /// that cannot be read may have the votes.
    pub(super) fn check_supply(
        &self,
        store: &Arc<Store>,
        root: &Path,
        evaluation: &Evaluation,
    ) -> Result<()> {
        let is_of_group = self.request.policy.is_none() && self.group_tree(root).is_some();
        let Some(group) = self.machine.group()?.filter(|_| is_of_group) else { return Ok(()) };
        let mut listed = group.terms().packages.iter().flat_map(|it| &it.attributes);
        let is_listed = listed.any(|name| evaluation.roots.iter().any(|it| it.attribute == *name));
        let obstacle = || {
            let contact =
                self.last_contact().filter(|contact| is_listed || contact.is_cut_off())?;
            contact.unreached().filter(|_| self.lack_of_votes(store, evaluation).is_some())
        };
        if obstacle().is_some() {
            self.insist(store)?;
        }
        self.check_quorum(store)?;
        match obstacle() {
            Some(unreached)
                if self.cost(root, evaluation)?.is_none_or(|it| it.cpu_seconds >= LONG_SECONDS) =>
            {
                Err(unreached.into())
            }
            _ => Ok(()),
        }
    }

    /// Like [`Call::build`], but asks before a long build replaces an archive that nobody has.
    pub(super) fn download_or_build(
        &self,
        store: &Arc<Store>,
        root: &Path,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Realised> {
        let careful = self.machine.call(CallRequest {
            keeps_to_downloads: self.machine.is_set(root),
            ..self.request.clone()
        });
        match careful.build(store, root, evaluation, options) {
            Err(Error::Failed(failed))
                if matches!(failed.error, RealiseError::Substitute(_))
                    && self.last_contact().is_none_or(|contact| contact.unreached().is_none()) =>
            {
                let seconds = self.cost(root, evaluation)?.map_or(0.0, |it| it.cpu_seconds);
                self.machine.ask_if_long(seconds, &[failed.error.to_string()])?;
                self.build(store, root, evaluation, options)
            }
            result => result,
        }
    }
}

impl Machine {
    fn ask_if_long(&self, seconds: f64, reasons: &[String]) -> Result<()> {
        match seconds < LONG_SECONDS || self.frontend.accepts_build(seconds, reasons) {
            true => Ok(()),
            false => Err(Further::Declined.into()),
        }
    }
}
