//! Evaluates projects. An evaluation that reads an output alternates with builds.

use std::{collections::BTreeSet, path::PathBuf};

use eval::{Evaluation, Mode, Request, Root};
use local::source;
use store::Store;

use super::{Event, Machine, Project, ProjectError, Result};

/// Maximum number of times that one request is evaluated. Each round reaches one more level of a
/// Cargo workspace's dependencies.
const EVALUATION_ROUNDS_MAX: usize = 256;

impl Machine {
    /// Evaluates an attribute of the project, or a release such as `alice/tally`. Also returns the
    /// project's root directory, which is empty for a release.
    pub fn evaluate(
        &self,
        project: &Project,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation)> {
        if project.file.is_none()
            && let Some(Ok(reference)) = attribute.map(str::parse)
            && !self.defines(project, attribute)?
        {
            return Ok((
                PathBuf::new(),
                self.evaluate_release(&self.find_release(&reference)?, mode)?,
            ));
        }
        let request = self.request(project, None, attribute, mode)?;
        self.evaluate_request(&request).map(|evaluation| (request.root, evaluation))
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

    /// Evaluates a request. The sources in the result have absolute paths.
    pub fn evaluate_request(&self, request: &Request) -> Result<Evaluation> {
        let trace = |line: &str| self.notify(Event::Trace(line));
        let request = Request { outlines: Some(self.cache().outlines()), ..request.clone() };
        for _ in 0..EVALUATION_ROUNDS_MAX {
            let mut evaluation =
                eval::evaluate_cached(&self.paths.executable, self.cache(), &request, trace)?;
            for source in &mut evaluation.sources {
                source.path = request.host_path(&source.path);
            }
            if !evaluation.is_incomplete {
                return Ok(evaluation);
            }
            self.save_outlines(&evaluation)?;
        }

        Err(ProjectError::TooManyRounds(EVALUATION_ROUNDS_MAX).into())
    }

    /// Builds the outputs that an incomplete evaluation needs to read.
    fn save_outlines(&self, needed: &Evaluation) -> Result<()> {
        if !self.may_build {
            return Err(ProjectError::NotFetched.into());
        }
        let store = self.store()?;
        let realised = self.build_for_evaluation(&store, needed)?;
        for root in &needed.roots {
            let outputs = realised.roots.get(&root.derivation).map(|(_, outputs)| outputs);
            if let Some(output) = outputs.and_then(|it| it.get(root.output.as_ref()?)) {
                let archive = store.open_nar(&output.nar)?;
                eval::save_answer(&self.cache().outlines(), root, &archive)?;
            }
        }
        Ok(())
    }

    /// Adds the sources of an evaluation to the store.
    pub fn add_sources(&self, store: &Store, evaluation: &Evaluation) -> Result<()> {
        for source in &evaluation.sources {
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
