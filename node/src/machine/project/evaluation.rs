//! Evaluates projects.

use std::{collections::BTreeSet, path::PathBuf};

use eval::{Evaluation, Mode, Root};
use local::source;
use protocol::{graph::Graph, id::DerivationId};
use store::{LookupError, Store};
use trust::resolve::ResolveError;

use crate::machine::{
    Call, Machine, Project, ProjectError, Result,
    package_name::PackageName,
    project::{cargo_settings, locating::foreign_root},
    purpose::Purpose,
};

impl Call {
    /// Evaluates an attribute of the project, or a release such as `alice/tally`. Also returns the
    /// project's root directory, which is empty for a release.
    pub fn evaluate(
        &self,
        project: &Project,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation)> {
        // The commit belongs to the user's project. On its way, a command also evaluates files in the
        // cache, such as a set with a missing tool, and Git knows nothing of those.
        let is_in_cache = project.file.as_deref().is_some_and(|file| self.machine.is_set(file));
        if is_in_cache && self.request.commit.is_some() {
            return self.with_commit(None).evaluate(project, attribute, mode);
        }

        if let Some(text) = attribute
            && let Ok(package) = PackageName::parse(text, project.file.as_deref())
            && let Some(reference) = package.as_release()
            && !self.defines(project, attribute)?
        {
            return Ok((
                foreign_root().into(),
                self.evaluate_release(&self.find_release(&reference)?, mode)?,
            ));
        }
        let request = self.request(project, None, attribute, mode)?;
        let evaluation = self.evaluate_request(&request).map_err(|error| match attribute {
            Some(name)
                if mode == Mode::Build && error.is_missing() && self.is_from_set(&request.root) =>
            {
                self.unknown_package(&request.root, name, error)
            }
            _ => error,
        })?;
        if self.request.purpose == Purpose::Build && crate::template::is_cargo(&request.root) {
            cargo_settings::report_ignored(&self.machine, &request.root, &evaluation);
        }
        Ok((request.root, evaluation))
    }

    /// Evaluates several attributes of the project for a build. Returns the root directory, and one
    /// evaluation with all packages. The directory is empty if there is a release among them.
    pub fn evaluate_all(
        &self,
        project: &Project,
        attributes: &[String],
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation)> {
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
