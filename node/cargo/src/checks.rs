//! Refuses what `cargo build --locked` refuses, even if the build would not be affected.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Error, Locked, Plan, Result, Unit,
    graph::Graph,
    lock::Lock,
    manifest::{Manifest, Phase},
    origin::Origin,
    paths::{LOCK_FILE, MANIFEST_FILE, join},
    platform::Destination,
    published::needs_newer_rust,
    workspace::Workspace,
};

fn outdated(why: &str) -> Error {
    Error::Invalid { file: LOCK_FILE.into(), why: format!("{why}; run `cargo update --workspace`") }
}

/// Fails unless the lock file has exactly the dependencies of all members, for all platforms.
pub(crate) fn lock_is_current(workspace: &Workspace<'_>, lock: &Lock) -> Result<()> {
    let mut pending = Vec::new();
    for member in workspace.members()? {
        let position = lock.local(member.name(), member.version())?;
        pending.push((position, Manifest { is_member: true, ..member }));
    }
    let members = BTreeSet::from_iter(pending.iter().map(|(position, _)| *position));
    let mut seen = members.clone();
    let mut extra = Vec::new();
    while let Some((position, manifest)) = pending.pop() {
        features_are_valid(&manifest)?;
        let mut chosen = BTreeSet::new();
        for dependency in &manifest.dependencies {
            // Cargo locks the features and the tests of members only.
            let is_needed = manifest.is_member
                || (!dependency.is_optional && dependency.phase != Phase::Development);
            let child = match lock.chosen(position, dependency) {
                Err(_) if !is_needed => continue,
                found => found?,
            };
            chosen.insert(child);
            if lock.packages[child].is_local() {
                let manifest = lock.local_manifest(workspace, child, dependency)?;
                if seen.insert(child) {
                    pending.push((child, Manifest { is_member: false, ..manifest }));
                }
            }
        }
        let unused = lock.dependencies(position).filter(|child| !chosen.contains(child));
        extra.extend(unused.map(|child| [position, child]));
    }
    // Cargo overlooks the entry of a package that has left the workspace.
    let patches = lock.patches.as_deref().unwrap_or_default();
    let counts = |position: &usize| {
        let package = &lock.packages[*position];
        !package.is_local()
            || seen.contains(position)
            || patches.iter().any(|patch| patch.is(package))
    };
    if let Some(edge) = extra.iter().find(|[_, child]| counts(child)) {
        let [parent, child] = edge.map(|position| &lock.packages[position].name);
        return Err(outdated(&format!("`{parent}` no longer depends on `{child}`")));
    }
    all_are_needed(lock, members, counts)?;
    patches_are_known(lock)
}

/// Fails if a feature names something that its package lacks.
fn features_are_valid(manifest: &Manifest) -> Result<()> {
    let has = |name: &str, must_be_optional: bool| {
        let mut named = manifest.dependencies.iter().filter(|dependency| dependency.name == name);
        named.any(|dependency| dependency.is_optional || !must_be_optional)
    };
    let is_valid = |request: &str| match request.split_once('/') {
        Some((name, _)) => has(name.trim_end_matches('?'), name.ends_with('?')),
        None if let Some(name) = request.strip_prefix("dep:") => has(name, true),
        None => manifest.features.contains_key(request),
    };
    for (feature, requests) in &manifest.features {
        if let Some(request) = requests.iter().find(|request| !is_valid(request)) {
            let why = format!(
                "the feature `{feature}` includes `{request}`, which is no feature or fitting dependency"
            );
            return Err(Error::Invalid { file: join(&manifest.directory, MANIFEST_FILE), why });
        }
    }
    Ok(())
}

fn all_are_needed(
    lock: &Lock,
    mut needed: BTreeSet<usize>,
    counts: impl Fn(&usize) -> bool,
) -> Result<()> {
    let mut pending = Vec::from_iter(needed.iter().copied());
    while let Some(position) = pending.pop() {
        pending.extend(
            lock.dependencies(position).filter(|child| counts(child) && needed.insert(*child)),
        );
    }
    match lock
        .packages
        .iter()
        .enumerate()
        .find(|(position, _)| counts(position) && !needed.contains(position))
    {
        Some((_, package)) => Err(outdated(&format!("no package depends on `{}`", package.name))),
        None => Ok(()),
    }
}

fn patches_are_known(lock: &Lock) -> Result<()> {
    let patches = lock.patches.as_deref().unwrap_or_default();
    for patch in patches {
        let replacement =
            lock.packages.iter().chain(&lock.unused_patches).find(|package| patch.is(package));
        // A patch always takes the place of the same version, but of others only in an update.
        let is_replaced = |package: &Locked| {
            replacement
                .is_some_and(|new| new.name == package.name && new.version == package.version)
                && patch.applies_to(&Origin::from_locked(package))
                && !patch.is(package)
        };
        if replacement.is_none() || lock.packages.iter().any(is_replaced) {
            return Err(outdated(&format!("it lacks the patch for `{}`", patch.package)));
        }
    }
    for unused in &lock.unused_patches {
        // An unused package is listed once for each table that has it.
        let tables = patches.iter().filter(|patch| patch.is(unused)).count();
        let is_equal = |other: &&Locked| {
            (&other.name, &other.version, &other.source)
                == (&unused.name, &unused.version, &unused.source)
        };
        let entries = lock.unused_patches.iter().filter(is_equal).count();
        if tables > entries || (tables < entries && !unused.is_local()) {
            return Err(outdated(&format!("it has other patches for `{}`", unused.name)));
        }
    }
    Ok(())
}

/// Fails if a published package depends on one from elsewhere, which only a patch can bring about.
pub(crate) fn replacements_have_patches(lock: &Lock) -> Result<()> {
    let patches = lock.patches.as_deref().unwrap_or_default();
    let published = (0..lock.packages.len()).filter(|parent| lock.packages[*parent].hash.is_some());
    for child in published.flat_map(|parent| lock.dependencies(parent)) {
        let package = &lock.packages[child];
        let is_replacement =
            matches!(Origin::from_locked(package), Origin::Path | Origin::Git { .. });
        if is_replacement && !patches.iter().any(|patch| patch.is(package)) {
            return Err(outdated(&format!("it has a former patch for `{}`", package.name)));
        }
    }
    Ok(())
}

/// Fails if a package has two names for one that it uses, even for different platforms.
pub(crate) fn names_are_unique(graph: &Graph, plan: &Plan) -> Result<()> {
    for (key, node) in graph.local_nodes() {
        let is_named_by = |unit: &Unit, other: &Unit| {
            unit.flags.iter().any(|flag| flag.ends_with(&format!("/lib{}.rmeta", other.id)))
        };
        let is_used = |child: &usize| {
            let mut own = plan.units.iter().filter(|unit| unit.package == key.package);
            own.any(|unit| {
                plan.units.iter().any(|other| other.package == *child && is_named_by(unit, other))
            })
        };
        let mut names = BTreeMap::new();
        for dependency in node.requested_dependencies(graph.roots.contains(key)) {
            let Some(child) = graph.lock.chosen(key.package, dependency).ok().filter(is_used)
            else {
                continue;
            };
            let name = dependency.name.replace('-', "_");
            if let Some(other) = names.insert(child, name.clone()).filter(|other| *other != name) {
                let why = format!(
                    "`{other}` and `{name}` are two names for the package `{}`",
                    dependency.package
                );
                return Err(Error::Invalid {
                    file: join(&node.manifest.directory, MANIFEST_FILE),
                    why,
                });
            }
        }
    }
    Ok(())
}

/// Fails if a compiled package declares that it needs a newer compiler.
pub(crate) fn compiler_suffices(
    graph: &Graph,
    plan: &Plan,
    compiler: &str,
    is_published: bool,
) -> Result<()> {
    let is_compiled = |package: usize| plan.units.iter().any(|unit| unit.package == package);
    for (key, node) in graph.nodes.iter().filter(|(key, _)| is_compiled(key.package)) {
        let Some(needed) = node.manifest.package.rust_version.as_str() else { continue };
        if !needs_newer_rust(needed, compiler) {
            continue;
        }

        let Locked { name, version, .. } = graph.locked(*key);
        let mut why =
            format!("`{name} {version}` needs Rust {needed}, but the compiler is Rust {compiler}");
        let mut file = LOCK_FILE.into();
        if is_published {
            why += "; name an older version of the program, as `crate:NAME@VERSION`";
        } else if graph.locked(*key).is_local() {
            file = join(&node.manifest.directory, MANIFEST_FILE);
        } else {
            why += &format!("; choose an older one with `cargo update {name} --precise VERSION`");
        }
        return Err(Error::Invalid { file, why });
    }
    Ok(())
}

/// Fails for a processor that rustc would refuse, perhaps after hours of building clang.
pub(crate) fn processor_is_supported(destination: &Destination) -> Result<()> {
    match destination.flags.codegen("target-cpu").last() {
        Some(processor) if !destination.platform.processors().contains(&processor) => {
            let why = format!(
                "the compiler does not support `-C target-cpu={processor}`; name its features with `-C target-feature`"
            );
            Err(Error::Invalid { file: "rustflags".into(), why })
        }
        _ => Ok(()),
    }
}
