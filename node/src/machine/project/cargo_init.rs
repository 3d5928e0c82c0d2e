//! Chooses the build file for a Cargo project.

use std::{
    io,
    path::{Path, PathBuf},
};

use cargo_plan::{
    Outline, Platform,
    modules::{self, Module},
    project,
};
use local::{document, ignored::Checkout, tree::Packed};
use platform::paths::Real as _;
use protocol::{glob::Glob, name::Name, sri::Algorithm};
use serde_json::{Value, json};

use crate::{
    machine::{Call, Machine, Result, notice::Notice},
    template,
};

/// Maximum size of a manifest or a lock file, in bytes.
const FILE_BYTES_MAX: u64 = 32 << 20;

/// The function that makes an npm package.
const NPM: &str = "wasmPack";

/// A kind of module: the dependency that reveals it, its function, its target and further fields.
type Family = (&'static str, &'static str, Platform, &'static str);

/// The first match counts, because contracts may also have bindings for JavaScript.
const FAMILIES: [Family; 7] = [
    ("soroban-sdk", "soroban", Platform::V1None, ""),
    ("cosmwasm-std", "modules", Platform::Unknown, "  instructions: 'cosmwasm',\n"),
    ("extism-pdk", "modules", Platform::Unknown, ""),
    (
        "wasm-bindgen",
        NPM,
        Platform::Unknown,
        "  // Or web, nodejs, no-modules or deno, as for wasm-pack's `--target`.\n  host: 'bundler',\n",
    ),
    ("wit-bindgen", "modules", Platform::Wasip2, ""),
    ("wit-bindgen-rt", "modules", Platform::Wasip2, ""),
    ("wasip2", "modules", Platform::Wasip2, ""),
];

/// Returns the workspace above a package, whose lock file and profiles Cargo would use.
pub fn outer_workspace(directory: &Path) -> Option<PathBuf> {
    let directory = directory.real().ok().filter(|it| template::is_cargo(it))?;
    let is_workspace = |at: &&Path| {
        let text = document::read(&at.join("Cargo.toml"), FILE_BYTES_MAX).ok().flatten();
        text.zip(directory.strip_prefix(at).ok())
            .is_some_and(|(text, inside)| modules::is_workspace_of(&text, inside))
    };
    directory.ancestors().find(is_workspace).filter(|it| *it != directory).map(Into::into)
}

/// Writes a missing lock file. A failure is only reported, because the build will repeat its hint.
fn lock(call: &Call, directory: &Path) {
    if directory.join("Cargo.lock").symlink_metadata().is_ok() {
        return;
    }
    let manifest = directory.join("Cargo.toml");
    match call
        .fetching(move |config, scratch| fetch::project::generate_lock(&manifest, config, scratch))
    {
        Ok(_) => call.machine.tell(Notice::LockedCrates),
        Err(cause) => call.machine.tell(Notice::CratesNotLocked(&cause)),
    }
}

/// Creates the files of a project that ships modules. Returns `false` for any other project.
pub fn create_for_modules(
    call: &Call,
    directory: &Path,
    packages: crate::sets::Pin,
) -> Result<bool> {
    if !template::is_cargo(directory) || template::existing(directory).is_some() {
        return Ok(false);
    }
    let directory = &directory.real()?;
    let outline = outline(&call.machine, directory)?;
    let all = modules::candidates(&outline).map_err(io::Error::other)?;
    let mut chosen =
        Vec::from_iter(all.iter().filter(|it| it.is_configured || family(it).is_some()));
    // Beside a program, any other `cdylib` is probably for native code.
    if chosen.is_empty() && !modules::has_programs(&outline).map_err(io::Error::other)? {
        chosen.extend(&all);
    }
    // Packages with the same settings share an output, except for npm.
    let mut calls: Vec<(String, Vec<String>)> = Vec::new();
    for module in chosen {
        lock(call, &directory.join(&module.workspace));
        let start = start_of_call(call, directory, module)?;
        match calls.iter_mut().find(|(it, _)| *it == start && !it.contains(NPM)) {
            Some((_, names)) => names.push(quoted(&module.name)),
            None => calls.push((start, vec![quoted(&module.name)])),
        }
    }
    let whole = |(start, names): &(String, Vec<String>)| match all.len() {
        1 => format!("{start}}})"),
        _ => format!("{start}  packages: [{}],\n}})", names.join(", ")),
    };
    let field =
        |call: &(_, Vec<_>)| format!("  {}: {},\n", call.1[0], whole(call).replace('\n', "\n  "));
    let value = match &calls[..] {
        [] => return Ok(false),
        [only] => whole(only),
        _ => format!("{{\n{}}}", String::from_iter(calls.iter().map(field))),
    };
    template::write(directory, &(value + "\n"), packages)?;
    Ok(true)
}

fn outline(machine: &Machine, directory: &Path) -> io::Result<Outline> {
    let mut exclude =
        Vec::from_iter(["**/target", "**/node_modules"].into_iter().flat_map(Glob::new));
    exclude.extend(Checkout::new(directory).omitted(directory, &exclude)?);
    let packed = Packed::from_path(machine.cache(), directory, &exclude)?;
    Outline::of_archive(packed.archive.index(), packed.archive.bytes()).map_err(io::Error::other)
}

fn family(module: &Module) -> Option<Family> {
    FAMILIES.into_iter().find(|(name, ..)| module.dependencies.contains_key(*name))
}

/// Returns the call that builds a module, up to the field `packages`.
fn start_of_call(call: &Call, directory: &Path, module: &Module) -> Result<String> {
    let (dependency, function, usual, fields) =
        family(module).unwrap_or(("", "modules", Platform::Unknown, ""));
    // The suggested output must not become a source. An npm package makes Git ignore it.
    let exclude =
        if function == NPM || directory.join("pkg").exists() { "" } else { ", exclude=['pkg']" };
    let mut text =
        format!("packages.rust.{function}({{\n  src: assize.source('.'{exclude}),\n{fields}");
    if !module.workspace.is_empty() {
        text += &format!("  directory: {},\n", quoted(&module.workspace));
    }
    if let Some(Some(feature)) = module.dependencies.get(dependency) {
        text += &format!("  features: [{}],\n", quoted(feature));
    }
    if function == "modules" && !module.is_configured {
        text += &format!("  target: {},\n", quoted(module.installed_target.unwrap_or(usual)));
    }
    if function == NPM {
        text.extend(bindgen_hash(call, &directory.join(&module.workspace))?);
    }
    Ok(text)
}

/// Returns a string as a literal of Jsonnet.
fn quoted(text: impl serde::Serialize) -> String {
    let json = json!(text).to_string();
    if json.contains(['\'', '\\']) { json } else { json.replace('"', "'") }
}

/// Returns the field that pins a version of wasm-bindgen which the built-in packages do not know.
fn bindgen_hash(call: &Call, directory: &Path) -> Result<Option<String>> {
    let lock = document::read(&directory.join("Cargo.lock"), FILE_BYTES_MAX)?.unwrap_or_default();
    let table = call.machine.builtin.files.0.iter().find(|(path, _)| *path == "rust/bindgen.json");
    let known: Value = table.and_then(|it| serde_json::from_slice(it.1).ok()).unwrap_or_default();
    let version = project::locked_version(&lock, "wasm-bindgen").filter(|it| known[it].is_null());
    let Some(version) = version else { return Ok(None) };
    let location = format!("crate:wasm-bindgen-cli@{version}");
    let (hash, _) = call.fetching(move |config, scratch| {
        let file = fetch::newest::download(vec![location], &Name::unknown(), config, scratch)?;
        fetch::newest::hash(&file, Algorithm::Sha256)
    })?;
    Ok(Some(format!("  bindgenHashes: {{ {}: '{hash}' }},\n", quoted(version))))
}
