//! Writes the calls that build the modules of a Cargo project.

use std::io;

use cargo_plan::Outline;
use fetch::newest;
use protocol::{name::Name, sri::Algorithm};
use serde_json::Value;

use super::{
    Product, Remark,
    candidates::{self, Candidate, Signs},
    families::Function,
    quoted,
    scripts::{self, Command, Tool, USUAL_HOST},
    snapshot::{Snapshot, join},
};
use crate::{
    machine::{Call, Result},
    template::Kind,
};

/// The value of a build file.
pub(super) struct Modules {
    pub(super) text: String,
    pub(super) product: Product,
    /// The first attribute, if there are several.
    pub(super) attribute: Option<String>,
}

/// One call in the build file.
struct Invocation {
    attribute: String,
    function: Function,
    /// The fields before `packages`, as lines of Jsonnet.
    fields: String,
    /// The names of the Cargo packages, as literals of Jsonnet.
    packages: Vec<String>,
}

impl Invocation {
    fn text(&self, names_packages: bool) -> String {
        let Self { function, fields, packages, .. } = self;
        let packages = match names_packages {
            true => format!("  packages: [{}],\n", packages.join(", ")),
            false => String::new(),
        };
        format!("packages.{}({{\n{fields}{packages}}})", function.name())
    }
}

/// Returns `None` if the project has only ordinary programs, or no package at all. `inside` is the
/// directory of the one package that the user has chosen.
pub(super) fn choose(
    call: &Call,
    mut snapshot: Snapshot,
    kind: Option<Kind>,
    inside: Option<&str>,
    remarks: &mut Vec<Remark>,
) -> Result<Option<Modules>> {
    let archive = snapshot.archive();
    let outline =
        Outline::of_archive(archive.index(), archive.bytes()).map_err(io::Error::other)?;
    let all = candidates::find(call, &mut snapshot, &outline, inside, remarks)?;
    // Beside a program or JavaScript, a `cdylib` without any sign is probably for native code.
    let has_programs = cargo_plan::modules::has_programs(&outline).unwrap_or(false);
    let least = if inside.is_some() {
        Signs::Against
    } else if has_programs || kind == Some(Kind::Npm) {
        Signs::Weak
    } else {
        Signs::None
    };
    let needed = all.iter().map(Candidate::signs).max().unwrap_or(least).max(least);
    let (mut chosen, others): (Vec<_>, Vec<_>) =
        all.iter().partition(|candidate| candidate.signs() >= needed);
    // The first attribute is suggested to the user.
    chosen.sort_by_key(|candidate| candidate.family().is_none());
    let mut invocations = Vec::new();
    let npm_count = chosen.iter().filter(|one| one.function() == Function::WasmPack).count();
    for candidate in &chosen {
        remarks.push(Remark::Package {
            package: candidate.module.name.clone(),
            function: candidate.function().name(),
            target: quoted(candidate.target()).replace('\'', ""),
            reason: candidate.reason(),
        });
        if candidate.function() == Function::WasmPack {
            let commands = commands(&snapshot, candidate, npm_count == 1, remarks);
            invocations.extend(npm_invocations(call, &snapshot, candidate, commands)?);
        } else {
            add_shared(&mut invocations, &snapshot, candidate);
        }
    }
    let left_out = others.iter().filter(|other| other.module.is_library);
    remarks.extend(left_out.map(|other| Remark::LeftOut { package: other.module.name.clone() }));
    let names_packages =
        inside.is_some() || all.len() > 1 || all.iter().any(|one| !one.module.is_library);
    Ok(value(&invocations, names_packages))
}

fn value(invocations: &[Invocation], names_packages: bool) -> Option<Modules> {
    let first = invocations.first()?;
    let product = match first.function {
        Function::Workspace => Product::CargoPrograms,
        _ => Product::Modules,
    };
    if let [only] = invocations {
        return Some(Modules { text: only.text(names_packages) + "\n", product, attribute: None });
    }
    let field = |invocation: &Invocation| {
        let text = invocation.text(names_packages).replace('\n', "\n  ");
        format!("  {}: {text},\n", crate::template::field(&invocation.attribute))
    };
    let text = format!("{{\n{}}}\n", String::from_iter(invocations.iter().map(field)));
    Some(Modules { text, product, attribute: Some(first.attribute.clone()) })
}

/// Returns the fields that all functions have.
fn common_fields(snapshot: &Snapshot, candidate: &Candidate, more_features: &[String]) -> String {
    // The suggested output must not become a source. An npm package makes Git ignore it.
    let is_ignored = matches!(candidate.function(), Function::WasmPack | Function::Workspace);
    let is_taken = snapshot.directory.join("pkg").exists();
    let exclude = if is_ignored || is_taken { "" } else { ", exclude=['pkg']" };
    let mut fields = format!("  src: assize.source('.'{exclude}),\n");
    if !candidate.module.workspace.is_empty() {
        fields += &format!("  directory: {},\n", quoted(&candidate.module.workspace));
    }
    // The project's own command knows best.
    let features = match more_features {
        [] => Vec::from_iter(candidate.feature().map(quoted)),
        named => named.iter().map(quoted).collect(),
    };
    if !features.is_empty() {
        fields += &format!("  features: [{}],\n", features.join(", "));
    }
    fields
}

/// Adds a package to the call with the same settings, since they can share an output.
fn add_shared(invocations: &mut Vec<Invocation>, snapshot: &Snapshot, candidate: &Candidate) {
    let Candidate { module, .. } = candidate;
    let function = candidate.function();
    let command = candidate.command().cloned().unwrap_or_default();
    let mut fields = common_fields(snapshot, candidate, &command.features) + &command.fields;
    let is_implied = module.is_configured && module.target == candidate.target();
    if matches!(function, Function::Modules | Function::Workspace) && !is_implied {
        fields += &format!("  target: {},\n", quoted(candidate.target()));
    }
    let is_same = |other: &&mut Invocation| other.function == function && other.fields == fields;
    match invocations.iter_mut().find(is_same) {
        Some(shared) => shared.packages.push(quoted(&module.name)),
        None => invocations.push(Invocation {
            attribute: module.name.clone(),
            function,
            fields,
            packages: vec![quoted(&module.name)],
        }),
    }
}

/// Returns the commands of wasm-pack that a package needs, and explains their origin.
fn commands(
    snapshot: &Snapshot,
    candidate: &Candidate,
    is_alone: bool,
    remarks: &mut Vec<Remark>,
) -> Vec<Command> {
    let package = candidate.module.name.clone();
    let directory = &candidate.module.directory;
    let only = |host: &str| vec![Command { target: host.into(), ..Command::default() }];
    if let Some(bundler) = candidate.bundler {
        let file = join(directory, bundler.file);
        remarks.push(Remark::MissingBundler { package, bundler: bundler.name, file });
        return only(bundler.host);
    }
    let Some(script) = scripts::find(snapshot, Tool::WasmPack, &candidate.module, is_alone) else {
        let host = if candidate.module.is_library { USUAL_HOST } else { "web" };
        remarks.push(Remark::UsualHost { package: package.clone(), host });
        remarks.extend(
            scripts::with_bindings(snapshot)
                .map(|file| Remark::UnreadScript { package: package.clone(), file }),
        );
        return only(host);
    };
    let hosts = script.commands.iter().map(|command| command.target.clone()).collect();
    remarks.push(Remark::Hosts { package, hosts, file: script.path });
    script.commands
}

fn npm_invocations(
    call: &Call,
    snapshot: &Snapshot,
    candidate: &Candidate,
    commands: Vec<Command>,
) -> Result<Vec<Invocation>> {
    let name = &candidate.module.name;
    let lock = snapshot.lock(&candidate.module.workspace);
    let pin = bindgen_hash(call, &lock)?.unwrap_or_default();
    let has_several = commands.len() > 1;
    let invocation = |Command { target: host, features, fields }| Invocation {
        attribute: if has_several { format!("{name}-{host}") } else { name.clone() },
        function: Function::WasmPack,
        fields: format!(
            "{}  // One of bundler, web, nodejs, no-modules and deno, as for wasm-pack's `--target`.\n  \
             host: '{host}',\n{fields}{pin}",
            common_fields(snapshot, candidate, &features),
        ),
        packages: vec![quoted(name)],
    };
    Ok(commands.into_iter().map(invocation).collect())
}

/// Returns the field that pins a version of wasm-bindgen which the built-in packages do not know.
fn bindgen_hash(call: &Call, lock: &str) -> Result<Option<String>> {
    let table = call.machine.builtin.file("rust/bindgen.json");
    let known: Value = table.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
    let version = cargo_plan::project::locked_version(lock, "wasm-bindgen");
    let Some(version) = version.filter(|version| known[version].is_null()) else { return Ok(None) };
    let location = format!("crate:wasm-bindgen-cli@{version}");
    let (hash, _) = call.fetching(move |config, scratch| {
        let file = newest::download(vec![location], &Name::unknown(), config, scratch)?;
        newest::hash(&file, Algorithm::Sha256)
    })?;
    Ok(Some(format!("  bindgenHashes: {{ {}: '{hash}' }},\n", quoted(version))))
}
