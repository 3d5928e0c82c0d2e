//! Evaluates projects.

use std::collections::BTreeSet;

use eval::{Evaluation, Mode, Root};
use local::source;
use protocol::{graph::Graph, id::DerivationId};
use store::{LookupError, Store};
use trust::resolve::ResolveError;

use crate::machine::{
    Call, Machine, PackageOrigin, Project, ProjectError, Result, project::cargo_settings,
    purpose::Purpose,
};

#[doc(hidden)]
impl Call {
    /// Evaluates an attribute of the project, or a release such as `alice/tally`.
    pub fn evaluate_name(
        &self,
        project: &Project,
        name: Option<&str>,
        mode: Mode,
    ) -> Result<(PackageOrigin, Evaluation)> {
        let origin = self.resolve(project, name, mode)?;
        let evaluation = self.evaluate_in(&origin, name, mode)?;
        Ok((origin, evaluation))
    }

    /// Evaluates a name that [`Call::resolve`] has resolved.
    pub fn evaluate_in(
        &self,
        origin: &PackageOrigin,
        name: Option<&str>,
        mode: Mode,
    ) -> Result<Evaluation> {
        if let PackageOrigin::Release(reference) = origin {
            return self.evaluate_release(&self.find_release(reference)?, mode);
        }

        let mut request = self.request_in(origin, None, name, mode)?;
        let evaluation = self.run_evaluation(origin, &mut request).map_err(|error| match name {
            Some(name) if mode == Mode::Build && error.is_missing() && origin.is_set() => {
                self.unknown_package(origin, name, error)
            }
            _ => error,
        })?;
        if self.request.purpose == Purpose::Build && crate::template::is_cargo(&request.root) {
            cargo_settings::report_ignored(&self.machine, &request.root, &evaluation);
        }
        Ok(evaluation)
    }

    /// Like [`Call::evaluate_name`], with one evaluation for all names.
    pub fn evaluate_names(
        &self,
        project: &Project,
        names: &[String],
        mode: Mode,
    ) -> Result<(PackageOrigin, Evaluation)> {
        let resolved = self.resolve_all(project, names, mode)?;
        Ok((common_origin(&resolved), self.evaluate_resolved(&resolved, mode)?))
    }
}

/// A name with its origin.
pub(crate) struct Resolved<'r> {
    pub(crate) name: &'r str,
    pub(crate) origin: PackageOrigin,
}

/// Returns the origin for one build of several names. A release among them must not be shared as a
/// part of the project.
pub(crate) fn common_origin(names: &[Resolved<'_>]) -> PackageOrigin {
    let release = names.iter().find(|name| matches!(name.origin, PackageOrigin::Release(_)));
    release.or(names.first()).map_or(PackageOrigin::Detached, |name| name.origin.clone())
}

impl Call {
    pub(crate) fn resolve_all<'n>(
        &self,
        project: &Project,
        names: &'n [String],
        mode: Mode,
    ) -> Result<Vec<Resolved<'n>>> {
        let resolve = |name: &'n String| {
            Ok(Resolved { name, origin: self.resolve(project, Some(name), mode)? })
        };
        names.iter().map(resolve).collect()
    }

    pub(crate) fn evaluate_resolved(
        &self,
        names: &[Resolved<'_>],
        mode: Mode,
    ) -> Result<Evaluation> {
        let mut all = Evaluation::default();
        for Resolved { name, origin } in names {
            let evaluation = self.evaluate_in(origin, Some(name), mode)?;
            all.roots.extend(evaluation.roots);
            all.derivations.merge(evaluation.derivations);
            all.sources.extend(evaluation.sources);
            all.uses.extend(evaluation.uses);
        }
        Ok(all)
    }
}

impl Machine {
    /// Adds the sources of an evaluation to the store.
    pub fn add_sources(&self, store: &Store, evaluation: &Evaluation) -> Result<()> {
        for source in &evaluation.sources {
            for gap in source.gaps() {
                self.notify(crate::machine::Event::Incomplete(&source.path, gap));
            }
            if store.contains(&source.hash) {
                continue;
            }
            source::add(store, &source.path, &source.exclude, source.hash)
                .map_err(ProjectError::SourceChanged)?;
        }
        Ok(())
    }
}

/// Returns a root's display name: its attribute, or the name of the derivation if the
/// root is the top-level value of the file.
pub fn label(root: &Root) -> String {
    if root.attribute.is_empty() {
        root.name.to_string()
    } else {
        root.attribute.replace('\n', "\\n")
    }
}

/// Returns the derivation of an attribute. Fails if there are several.
pub fn single_root<'e>(evaluation: &'e Evaluation, attribute: &str) -> Result<&'e Root> {
    match evaluation.roots.as_slice() {
        [only] => Ok(only),
        roots if attribute.is_empty() => Err(ProjectError::SeveralInProject(roots.len()).into()),
        roots => {
            Err(ProjectError::Several { attribute: attribute.into(), count: roots.len() }.into())
        }
    }
}

pub(crate) fn roots(evaluation: &Evaluation) -> BTreeSet<DerivationId> {
    evaluation.roots.iter().map(|root| root.derivation).collect()
}

/// Returns the derivations that the roots need or the recipe has read, each after its inputs.
pub(crate) fn inputs_first(
    evaluation: &Evaluation,
) -> Result<Vec<DerivationId>, ResolveError<LookupError>> {
    let all = evaluation.derivations.keys().copied().collect();
    let graph = Graph::new(&evaluation.derivations, &all)?;
    let nodes = graph.nodes();
    let mut waiting = Vec::from_iter(nodes.iter().map(|node| node.dependencies.len()));
    let mut ready = Vec::from_iter((0..nodes.len()).filter(|index| waiting[*index] == 0));
    let mut order = Vec::with_capacity(nodes.len());
    while let Some(index) = ready.pop() {
        order.push(&nodes[index]);
        for dependent in &nodes[index].dependents {
            waiting[*dependent] -= 1;
            ready.extend((waiting[*dependent] == 0).then_some(*dependent));
        }
    }
    let roots = roots(evaluation);
    order.sort_by_key(|node| node.dependents.is_empty() && roots.contains(&node.id));
    Ok(order.iter().map(|node| node.id).collect())
}
