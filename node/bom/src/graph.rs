//! Makes a bill from derivations. Each download is a component, unless a note knows better.
//!
//! An output contains all inputs except its tools. A wrong guess therefore lists too much.

use std::collections::{BTreeMap, BTreeSet};

use eval::{
    Derivations, Root,
    notes::{Declared, Note},
};
use protocol::{
    derivation::{Build, Derivation, Input, Kind, Recipe},
    id::{DerivationId, NarHash},
    name::Name,
};

use crate::{
    bill::{Bill, Component},
    purl::{Origin, Purl},
};

const PREBUILT: &str =
    "it has prebuilt parts, which cannot be patched, and whose libraries are not listed";

/// The inputs that a walk through the derivations follows.
#[derive(Clone, Copy, PartialEq)]
enum Follow {
    /// The inputs that end up in the output, up to complete notes.
    Materials,
    /// The same, and all tools.
    Tools,
    /// The materials that a complete note stands for.
    Downloads,
}

impl Follow {
    fn wants(self, note: Option<&Note>, build: &Build, input: &Name, is_described: bool) -> bool {
        let is_tool =
            note.is_some_and(|note| note.tools.contains(input)) || only_runs(build, input);
        if is_tool { self == Self::Tools } else { !is_described }
    }
}

impl Bill {
    pub fn new(derivations: &Derivations, root: &Root) -> Self {
        let Parts { contains, tools } = Parts::new(derivations, root.derivation);
        let package = Declared {
            name: Some(root.name.to_string()),
            version: root.version.clone(),
            license: root.about.license.clone(),
            gaps: root.about.prebuilt.iter().map(|_| PREBUILT.into()).collect(),
            ..Declared::default()
        };
        Self {
            derivation: root.derivation.to_string(),
            package: Component::from_declaration(&package, &[]),
            contains,
            tools,
        }
    }
}

/// The components of a derivation, each sorted by package URL.
pub(crate) struct Parts {
    pub(crate) contains: Vec<Component>,
    pub(crate) tools: Vec<Component>,
}

impl Parts {
    pub(crate) fn new(derivations: &Derivations, root: DerivationId) -> Self {
        let contains = components(derivations, root, Follow::Materials);
        let mut tools = components(derivations, root, Follow::Tools);
        tools.retain(|purl, _| !contains.contains_key(purl));
        Self { contains: contains.into_values().collect(), tools: tools.into_values().collect() }
    }
}

/// Returns `true` if a step of a build runs a program from an input.
pub(crate) fn runs(build: &Build, input: &Name) -> bool {
    let mount = input.input_mount();
    build.recipe.steps.iter().any(|step| {
        let inside = step.run.as_str().strip_prefix(&mount);
        inside.is_some_and(|path| path.is_empty() || path.starts_with('/'))
    })
}

/// Returns `true` if a build runs an input, and passes it to no program.
fn only_runs(build: &Build, input: &Name) -> bool {
    let mount = format!("/in/{input}");
    let mentions_input = |text: &str| {
        text.trim_end_matches(['/', '.']) == "/in"
            || text.split(&mount).skip(1).any(|rest| !rest.starts_with(char::is_alphanumeric))
    };
    runs(build, input) && !passed_texts(&build.recipe).into_iter().any(mentions_input)
}

/// Returns the texts through which a recipe can give a path to its programs.
fn passed_texts(recipe: &Recipe) -> Vec<&str> {
    let mut texts = vec![recipe.stdin.as_str()];
    texts.extend(recipe.env.values().map(String::as_str));
    for step in &recipe.steps {
        // The first argument is the name of the program.
        texts.extend(step.args.iter().skip(1).map(String::as_str));
        texts.extend(step.stdin.iter().chain(&step.cwd).map(|path| path.as_str()));
    }
    texts
}

/// Returns `start`, and the derivations to which the followed inputs lead.
fn reachable(
    derivations: &Derivations,
    start: DerivationId,
    follow: Follow,
) -> BTreeSet<DerivationId> {
    let mut found = BTreeSet::from([start]);
    let mut pending = vec![start];
    while let Some(id) = pending.pop() {
        let Some(Kind::Build(build)) = derivations.get(&id).map(Derivation::kind) else { continue };
        let note = derivations.notes.get(&id);
        let is_described = note.is_some_and(|note| note.is_complete)
            && (follow != Follow::Downloads || id != start);
        for (name, input) in &build.inputs {
            let Input::Output { derivation, .. } = input else { continue };
            if follow.wants(note, build, name, is_described) && found.insert(*derivation) {
                pending.push(*derivation);
            }
        }
    }
    found
}

/// Returns the components of the reachable derivations, by their package URLs.
fn components(
    derivations: &Derivations,
    root: DerivationId,
    follow: Follow,
) -> BTreeMap<String, Component> {
    let ids = reachable(derivations, root, follow);
    let mut merged = BTreeMap::new();
    for copy in ids.iter().flat_map(|id| own_components(derivations, *id)) {
        let known = merged.entry(copy.purl.clone()).or_insert_with(|| copy.clone());
        // A fix counts only if every copy has it.
        known.patches.retain(|name, _| copy.patches.contains_key(name));
        for (name, fixes) in &mut known.patches {
            fixes.retain(|id| copy.patches[name].contains(id));
        }
        known.licenses.extend(copy.licenses);
        known.gaps.extend(copy.gaps);
        known.downloads.extend(copy.downloads);
    }
    let sources = BTreeSet::from_iter(ids.iter().flat_map(|id| sources(derivations, id, follow)));
    let vendored = sources.into_iter().filter_map(|source| derivations.notes.vendored.get(source));
    for declared in vendored.flatten() {
        // An author who declares vendored code knows its patches.
        let copy = Component::from_declaration(declared, &[]);
        merged.entry(copy.purl.clone()).or_insert(copy);
    }
    merged
}

/// Returns the followed inputs of a derivation that are sources.
fn sources<'d>(
    derivations: &'d Derivations,
    id: &DerivationId,
    follow: Follow,
) -> Vec<&'d NarHash> {
    let Some(Kind::Build(build)) = derivations.get(id).map(Derivation::kind) else {
        return Vec::new();
    };
    let note = derivations.notes.get(id);
    let is_described = note.is_some_and(|note| note.is_complete);
    let source = |(name, input): (&Name, &'d Input)| match input {
        Input::Nar(nar) if follow.wants(note, build, name, is_described) => Some(nar),
        _ => None,
    };
    build.inputs.iter().filter_map(source).collect()
}

/// Returns the package URL that is declared for a fetch, if that is of a crate from another registry
/// than Cargo's default one.
pub(crate) fn foreign_crate(derivations: &Derivations, id: &DerivationId) -> Option<Purl> {
    let Kind::Fetch(fetch) = derivations.get(id)?.kind() else { return None };
    let declared = derivations.notes.get(id)?.components.iter();
    let mut purls = declared.filter_map(|declared| Purl::parse(declared.purl.as_ref()?));
    let purl = purls.find(|purl| matches!(purl.origin(), Some(Origin::Registry(_))))?;
    fetch.locations.iter().all(|location| location.starts_with("crate:")).then_some(purl)
}

/// Returns the registry of a fetched crate, unless that is Cargo's default one.
pub fn foreign_registry(derivations: &Derivations, id: &DerivationId) -> Option<String> {
    foreign_crate(derivations, id)?.qualifiers.remove("repository_url")
}

/// Returns the components that one derivation downloads or declares.
fn own_components(derivations: &Derivations, id: DerivationId) -> Vec<Component> {
    let download = |id: &DerivationId| match derivations.get(id)?.kind() {
        Kind::Fetch(fetch) => Component::from_fetch(fetch),
        Kind::Build(_) => None,
    };
    let Some(note) = derivations.notes.get(&id) else { return Vec::from_iter(download(&id)) };
    let mut components = Vec::new();
    // The downloads that the note stands for.
    let mut described = Vec::new();
    if note.is_complete {
        described.extend(reachable(derivations, id, Follow::Downloads).iter().filter_map(download));
    } else {
        components.extend(download(&id));
    }
    // A mere name cannot stand for several packages.
    if described.len() > 1 && note.components.iter().all(|declared| declared.purl.is_none()) {
        components.append(&mut described);
    }
    let mut bundled = Vec::new();
    for declared in &note.components {
        bundled.extend(&declared.bundled);
        components.push(Component::from_declaration(declared, &described));
    }
    while let Some(declared) = bundled.pop() {
        bundled.extend(&declared.bundled);
        components.push(Component::from_declaration(declared, &[]).found_in(&described));
    }
    components
}
