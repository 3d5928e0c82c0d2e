//! Lists the origins of a whole graph, as the dependencies in SLSA provenance (SPEC §12.1).

use std::{collections::BTreeMap, path::Path};

use data_encoding::HEXLOWER;
use eval::Evaluation;
use protocol::{
    derivation::{Build, Fetch, Input, Kind},
    id::{DerivationId, NarHash},
    intoto::parts::digest,
    name::Name,
};
use serde_json::{Value, json};

use crate::{
    bill::{Component, pruned},
    document::address,
    graph::{Parts, foreign_crate, runs},
    purl::Purl,
};

/// The derivations that an output was made with.
pub struct Graph<'g> {
    pub evaluation: &'g Evaluation,
    /// The root directory of the project.
    pub directory: &'g Path,
    /// The derivations, with that of the output last.
    pub steps: &'g [DerivationId],
    /// Returns the hash of a derivation's output.
    pub output: &'g dyn Fn(&DerivationId, &Name) -> Option<NarHash>,
}

impl Graph<'_> {
    /// Returns the recipe, and then the sources, downloads, tools and components.
    pub fn dependencies(&self) -> Vec<Value> {
        let Some(last) = self.steps.last() else { return Vec::new() };
        let derivations = &self.evaluation.derivations;
        let mut found = Vec::new();
        for id in self.steps {
            match derivations[id].kind() {
                Kind::Fetch(fetch) => found.push(download(fetch, foreign_crate(derivations, id))),
                Kind::Build(build) => found.extend(self.inputs(id, build)),
            }
        }
        let Parts { contains, tools } = Parts::new(derivations, *last);
        found.extend(contains.iter().map(|part| component(part, "component")));
        found.extend(tools.iter().map(|part| component(part, "tool")));
        // Many steps share one input, and equal graphs must give equal lists.
        let unique = BTreeMap::from_iter(found.into_iter().map(|entry| (entry.to_string(), entry)));
        let recipe = json!({
            "name": derivations[last].name(),
            "uri": format!("urn:assize:{last}"),
            "annotations": { "kind": "recipe" },
        });
        std::iter::once(recipe).chain(unique.into_values()).collect()
    }

    /// Returns the inputs of a build that are sources or tools.
    fn inputs(&self, id: &DerivationId, build: &Build) -> Vec<Value> {
        let derivations = &self.evaluation.derivations;
        let marked = derivations.notes.get(id).map(|note| &note.tools);
        let describe = |(name, input): (&Name, &Input)| {
            let is_tool = runs(build, name) || marked.is_some_and(|tools| tools.contains(name));
            let (name, nar) = match input {
                Input::Nar(nar) => (self.path(nar).unwrap_or_else(|| name.to_string()), *nar),
                Input::Output { derivation, output } if is_tool => {
                    (derivations[derivation].name().to_string(), (self.output)(derivation, output)?)
                }
                Input::Output { .. } => return None,
            };
            let kind = if is_tool { "tool" } else { "source" };
            Some(json!({ "name": name, "digest": digest(&nar), "annotations": { "kind": kind } }))
        };
        build.inputs.iter().filter_map(describe).collect()
    }

    /// Returns the path of a source in the project. A source of another set gets only its file name,
    /// because the rest of its path is that of this machine.
    fn path(&self, source: &NarHash) -> Option<String> {
        let path = &self.evaluation.sources.iter().find(|used| used.hash == *source)?.path;
        let shown = path.strip_prefix(self.directory).ok().or(path.file_name().map(Path::new))?;
        let parts = Vec::from_iter(shown.iter().map(|part| part.to_string_lossy()));
        Some(if parts.is_empty() { ".".into() } else { parts.join("/") })
    }
}

fn download(fetch: &Fetch, declared: Option<Purl>) -> Value {
    let mut component = Component::from_fetch(fetch).unwrap_or_default();
    component.purl = declared.map_or(component.purl, |purl| purl.to_string());
    pruned(json!({
        "name": fetch.name,
        "uri": component.purl,
        "downloadLocation": component.downloads.keys().find_map(|location| address(&component, location)),
        "digest": { fetch.sri.algorithm().name(): HEXLOWER.encode(fetch.sri.digest()) },
        "annotations": { "kind": "download" },
    }))
}

fn component(component: &Component, kind: &str) -> Value {
    json!({ "name": component.name, "uri": component.purl, "annotations": { "kind": kind } })
}
