//! Decides how much a reproduced output says about its source.

use std::collections::{BTreeMap, BTreeSet};

use eval::Request;
use protocol::{
    derivation::{Input, Kind},
    id::DerivationId,
};
use serde::Serialize;

use super::{
    graph::Graph,
    inputs::{InputKind, Inputs, OpaqueInput},
    sha256,
    subject::{Form, text},
};
use crate::{
    archives::files,
    machine::{
        Call, Result,
        prebuilt::{self, Prebuilt},
    },
};

/// The beginnings of the locations and of the names under which the package sets fetch compilers.
const COMPILERS: [&str; 5] = [
    "npm:@yowasp/clang@",
    "npm:@esbuild/wasi-preview1@",
    "npm:esbuild-wasm@",
    "+rustc-",
    "+go-compile-",
];

/// The path of the assembler in a package set.
const ASSEMBLER: &str = "stage0/seeds/wat.wasm";

/// All that an output rests on, apart from source text, the toolchain and locked dependencies.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Basis {
    pub inputs: Vec<OpaqueInput>,
    /// The checked files that no compiler has made. In a package, texts beside compiled files are
    /// left out.
    pub uncompiled: Vec<Uncompiled>,
    /// `true` if a compiler has made the output, and both lists are empty.
    pub is_from_source: bool,
    /// The compilers and the other binaries that no vote covers.
    pub prebuilt: Vec<Prebuilt>,
}

#[derive(Serialize)]
pub struct Uncompiled {
    pub path: String,
    /// The location of the download that contains the file.
    pub download: Option<String>,
    /// The name of a program in the source that has run in the last step, in place of a compiler.
    #[doc(hidden)]
    #[serde(skip)]
    pub program: Option<String>,
}

/// The origin of a derivation's outputs.
#[derive(Clone, Default)]
struct Lineage {
    has_compiler: bool,
    /// The first download among the dependencies.
    download: Option<String>,
}

impl Basis {
    /// `checked` is the path and the content of the part of the output that matters.
    pub(super) fn find(
        call: &Call,
        request: &Request,
        graph: &Graph<'_>,
        checked: Option<(&str, &Form)>,
    ) -> Result<Self> {
        let inputs = Inputs::find(call, request, graph)?;
        let lineages = lineages(graph, &inputs);
        let root = lineages.get(&graph.root).cloned().unwrap_or_default();
        let (path, form) = checked.unzip();
        let path = path.unwrap_or_default();
        let copy = |path: String, content: &[u8]| {
            let download = match inputs.texts.contains(&sha256(content)) {
                true => None,
                false => uncompiled_holder(graph, &lineages, content)?.download.clone(),
            };
            Some(Uncompiled { path, download, program: None })
        };
        let uncompiled = match form {
            _ if !root.has_compiler => {
                vec![Uncompiled {
                    path: path.into(),
                    download: root.download,
                    program: own_program(request, graph),
                }]
            }
            Some(Form::File(content)) => Vec::from_iter(copy(path.into(), content)),
            Some(Form::Files(files)) => {
                let contents =
                    files.iter().filter_map(|(name, entry)| Some((name, entry.content()?)));
                let binaries =
                    contents.filter(|(_, content)| InputKind::from_content(content).is_some());
                binaries
                    .filter_map(|(name, content)| copy(format!("{path}{}", text(name)), content))
                    .collect()
            }
            Some(Form::Digest(_)) | None => Vec::new(),
        };
        let is_from_source = inputs.opaque.is_empty() && uncompiled.is_empty();
        Ok(Self {
            inputs: inputs.opaque.into_iter().collect(),
            uncompiled,
            is_from_source,
            prebuilt: prebuilt::find(graph.evaluation),
        })
    }

    /// Records that the build gives a part only if the source has a copy of it.
    pub(super) fn mark_as_copy(&mut self, path: &str) {
        self.uncompiled = vec![Uncompiled { path: path.into(), download: None, program: None }];
        self.is_from_source = false;
    }
}

fn own_program(request: &Request, graph: &Graph<'_>) -> Option<String> {
    let Kind::Build(build) = graph.kind(&graph.root) else { return None };
    let program = build.recipe.steps.last()?.run.to_string();
    let input = build.inputs.get(program.strip_prefix("/in/")?)?;

    let mut copies =
        graph.evaluation.sources.iter().filter(|source| Input::Nar(source.hash) == *input);
    copies.find_map(|source| {
        Some(source.path.strip_prefix(&request.root).ok()?.display().to_string())
    })
}

fn lineages(graph: &Graph<'_>, inputs: &Inputs) -> BTreeMap<DerivationId, Lineage> {
    let assemblers =
        graph.evaluation.sources.iter().filter(|source| source.path.ends_with(ASSEMBLER));
    let assemblers = BTreeSet::from_iter(assemblers.map(|source| Input::Nar(source.hash)));
    let mut all = BTreeMap::<DerivationId, Lineage>::new();
    for id in &graph.ids {
        let lineage = match graph.kind(id) {
            Kind::Fetch(fetch) => {
                let location = &fetch.locations[0];
                let is_compiler = COMPILERS.iter().any(|start| {
                    location.starts_with(start) || fetch.name.as_str().contains(start)
                });
                let has_compiler = is_compiler && !inputs.downloads.contains(id);
                Lineage {
                    has_compiler,
                    download: (!has_compiler).then(|| prebuilt::locations(fetch)),
                }
            }
            Kind::Build(build) => {
                let dependencies = graph.evaluation.derivations[id].dependencies();
                let earlier = || dependencies.iter().filter_map(|dependency| all.get(dependency));
                Lineage {
                    has_compiler: earlier().any(|lineage| lineage.has_compiler)
                        || build.inputs.values().any(|input| assemblers.contains(input)),
                    download: earlier().find_map(|lineage| lineage.download.clone()),
                }
            }
        };
        all.insert(*id, lineage);
    }
    all
}

/// Returns the lineage of an output that has a file before any compiler has run.
fn uncompiled_holder<'l>(
    graph: &Graph<'_>,
    lineages: &'l BTreeMap<DerivationId, Lineage>,
    file: &[u8],
) -> Option<&'l Lineage> {
    let has_file = |id: &DerivationId| {
        graph.outputs(id).any(|archive| files(&archive).any(|(_, content)| content == file))
    };
    let mut uncompiled = lineages.iter().filter(|(_, lineage)| !lineage.has_compiler);
    uncompiled.find(|(id, _)| has_file(id)).map(|(_, lineage)| lineage)
}
