//! Makes a bill from derivations. Each download is a component, unless a note knows better.
//!
//! An output contains all inputs except its tools. A wrong guess therefore lists too much.

use std::collections::{BTreeMap, BTreeSet};

use eval::{Derivations, Root, notes::Declared};
use protocol::{
    derivation::{Build, Fetch, Input, Kind},
    id::DerivationId,
    location::Location,
    name::Name,
};

use crate::{
    bill::{Bill, Component, checksum},
    licenses,
    purl::Purl,
};

const PREBUILT: &str =
    "it has prebuilt parts, which cannot be patched, and whose libraries are not listed";
const UNREVISED: &str = "its recipe declares none of Debian's fixes";

/// The prefixes of advisories in the names of patches, each with the number of its further parts.
const ADVISORIES: [(&str, usize); 5] =
    [("CVE", 2), ("GHSA", 3), ("GO", 2), ("PYSEC", 2), ("RUSTSEC", 2)];

#[derive(Clone, Copy, PartialEq)]
enum Follow {
    /// The inputs that end up in the output, up to complete notes.
    Materials,
    /// The same, and all tools.
    Tools,
    /// The materials that a complete note stands for.
    Downloads,
}

impl Bill {
    pub fn new(derivations: &Derivations, root: &Root) -> Self {
        let contains = components(derivations, root.derivation, Follow::Materials);
        let mut tools = components(derivations, root.derivation, Follow::Tools);
        tools.retain(|purl, _| !contains.contains_key(purl));
        let package = Declared {
            name: Some(root.name.to_string()),
            version: root.version.clone(),
            license: root.about.license.clone(),
            gaps: root.about.prebuilt.iter().map(|_| PREBUILT.into()).collect(),
            ..Declared::default()
        };
        Self {
            derivation: root.derivation.to_string(),
            package: declared(&package, &[]),
            contains: contains.into_values().collect(),
            tools: tools.into_values().collect(),
        }
    }
}

/// Returns `true` if a build runs an input, and passes it to no program.
fn only_runs(build: &Build, input: &Name) -> bool {
    let mount = format!("/in/{input}");
    let names_it = |text: &str| {
        text.trim_end_matches(['/', '.']) == "/in"
            || text.split(&mount).skip(1).any(|rest| !rest.starts_with(char::is_alphanumeric))
    };
    let steps = &build.recipe.steps;
    steps.iter().any(|it| {
        it.run.as_str().strip_prefix(&mount).is_some_and(|it| it.is_empty() || it.starts_with('/'))
    }) && !steps
        .iter()
        .flat_map(|it| it.args.iter().skip(1))
        .chain(build.recipe.env.values())
        .chain([&build.recipe.stdin])
        .any(|it| names_it(it))
        && !steps
            .iter()
            .flat_map(|it| it.stdin.iter().chain(&it.cwd))
            .any(|it| names_it(it.as_str()))
}

fn reach(derivations: &Derivations, start: DerivationId, follow: Follow) -> BTreeSet<DerivationId> {
    let mut found = BTreeSet::from([start]);
    let mut pending = vec![start];
    while let Some(id) = pending.pop() {
        let Some(Kind::Build(build)) = derivations.get(&id).map(|it| it.kind()) else { continue };
        let note = derivations.notes.get(&id);
        let is_described =
            note.is_some_and(|it| it.is_complete) && (follow != Follow::Downloads || id != start);
        for (name, input) in &build.inputs {
            let Input::Output { derivation, .. } = input else { continue };
            let is_tool = note.is_some_and(|it| it.tools.contains(name)) || only_runs(build, name);
            let is_wanted = if is_tool { follow == Follow::Tools } else { !is_described };
            if is_wanted && found.insert(*derivation) {
                pending.push(*derivation);
            }
        }
    }
    found
}

fn components(
    derivations: &Derivations,
    root: DerivationId,
    follow: Follow,
) -> BTreeMap<String, Component> {
    let download = |id: &DerivationId| match derivations.get(id)?.kind() {
        Kind::Fetch(fetch) => downloaded(fetch),
        Kind::Build(_) => None,
    };
    let mut copies = Vec::new();
    for id in reach(derivations, root, follow) {
        let note = derivations.notes.get(&id);
        let mut downloads = Vec::new();
        match note.is_some_and(|it| it.is_complete) {
            true => downloads
                .extend(reach(derivations, id, Follow::Downloads).iter().filter_map(download)),
            false => copies.extend(download(&id)),
        }
        let Some(note) = note else { continue };
        // A mere name cannot stand for several packages.
        if downloads.len() > 1 && note.components.iter().all(|it| it.purl.is_none()) {
            copies.append(&mut downloads);
        }
        let mut pending = Vec::from_iter(note.components.iter().map(|it| (it, &downloads[..])));
        while let Some((it, downloads)) = pending.pop() {
            pending.extend(it.bundled.iter().map(|it| (it, &[][..])));
            copies.push(declared(it, downloads));
        }
    }
    let mut all = BTreeMap::new();
    for new in copies {
        let known = all.entry(new.purl.clone()).or_insert_with(|| new.clone());
        // A fix counts only if every copy has it.
        known.patches.retain(|name, _| new.patches.contains_key(name));
        known.licenses.extend(new.licenses);
        known.gaps.extend(new.gaps);
        known.downloads.extend(new.downloads);
    }
    all
}

/// Takes what a declaration lacks from its download, if there is only one.
fn declared(it: &Declared, downloads: &[Component]) -> Component {
    let only = if let [only] = downloads { Some(only) } else { None };
    let own = it.purl.as_deref().and_then(Purl::parse);
    let mut gaps = it.gaps.clone();
    if own.is_none() {
        gaps.extend(it.purl.as_ref().map(|it| format!("`{it}` is no package URL")));
        gaps.extend(downloads.iter().flat_map(|it| it.gaps.clone()));
    }
    let name = it.name.as_ref().or(own.as_ref().map(|it| &it.name)).or(only.map(|it| &it.name));
    let name = name.filter(|it| !it.is_empty()).map_or("unnamed".into(), String::clone);
    let purl = own.or_else(|| Purl::parse(&only?.purl).filter(|it| it.kind != "generic"));
    let mut purl = purl.unwrap_or_else(|| Purl::new("generic", &name, None));
    purl.version = purl.version.or(it.version.clone()).filter(|it| !it.is_empty());
    Component {
        name,
        purl: purl.to_string(),
        version: it.version.clone().or(purl.version),
        licenses: licenses::terms(it.license.as_deref().unwrap_or_default()),
        patches: it
            .patches
            .iter()
            .map(|(name, fixes)| (name.clone(), fixes | &advisories_in(name)))
            .collect(),
        gaps,
        downloads: downloads.iter().flat_map(|it| it.downloads.clone()).collect(),
    }
}

fn downloaded(fetch: &Fetch) -> Option<Component> {
    let location: Location = fetch.locations.first()?.parse().ok()?;
    let mut shown = location.to_string();
    let mut gaps = BTreeSet::new();
    let purl = match &location {
        Location::Npm { name, version } => Purl::new("npm", name.as_str(), Some(version.as_str())),
        Location::Pypi { name, version, .. } => {
            Purl::new("pypi", name.as_str(), Some(version.as_str()))
        }
        Location::Crate { name, version } => {
            Purl::new("cargo", name.as_str(), Some(version.as_str()))
        }
        Location::Go { name, version } => {
            Purl::new("golang", name.as_str(), Some(version.as_str()))
        }
        Location::Debian { source, file } => {
            gaps.extend(file.as_str().contains(".orig").then(|| UNREVISED.into()));
            let version = fetch::newest::package(&location)
                .map(|it| it.1)
                .or(file.as_str().split('_').nth(1));
            Purl::new("deb", &format!("debian/{source}"), version)
        }
        Location::Url(url) => {
            shown = fetch::service::without_secrets(url.as_str());
            // Many projects call their archive `v1.0.tar.gz`.
            let checksum = checksum(&fetch.sri.to_string())
                .map(|(bits, digits)| ("checksum".into(), format!("sha{bits}:{digits}")));
            Purl {
                qualifiers: checksum.into_iter().collect(),
                ..Purl::new("generic", fetch.name.as_str(), None)
            }
        }
        Location::Archive(_) => Purl::new("generic", fetch.name.as_str(), None),
    };
    Some(Component {
        name: purl.name.trim_start_matches("debian/").into(),
        purl: purl.to_string(),
        version: purl.version,
        gaps,
        downloads: [(shown, fetch.sri.to_string())].into(),
        ..Component::default()
    })
}

fn advisories_in(name: &str) -> BTreeSet<String> {
    let words = Vec::from_iter(name.split(|it: char| !it.is_ascii_alphanumeric()));
    let starting_at = |index: usize| {
        let (prefix, count) =
            ADVISORIES.iter().find(|it| it.0.eq_ignore_ascii_case(words[index]))?;
        let parts = words.get(index + 1..=index + count)?;
        let is_valid = parts[0].len() == 4
            && (*prefix == "GHSA" || parts.iter().all(|it| it.parse::<u32>().is_ok()));
        is_valid.then(|| format!("{prefix}-{}", parts.join("-")))
    };
    (0..words.len()).filter_map(starting_at).collect()
}
