//! Chooses the build file for a Cargo project.

use std::{
    io,
    path::{Path, PathBuf},
};

use cargo_plan::{
    Outline, Platform,
    internal::{
        modules::{self, Module},
        project,
    },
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

/// A function of `packages.rust` that builds modules.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Function {
    Modules,
    Soroban,
    /// Makes an npm package.
    WasmPack,
}

impl Function {
    fn name(self) -> &'static str {
        match self {
            Self::Modules => "modules",
            Self::Soroban => "soroban",
            Self::WasmPack => NPM,
        }
    }
}

/// The name of [`Function::WasmPack`].
const NPM: &str = "wasmPack";

/// A kind of module.
#[derive(Clone, Copy)]
struct Family {
    /// The dependency that reveals the kind.
    dependency: &'static str,
    function: Function,
    /// The target, unless the project names one.
    target: Platform,
    /// Further fields for the function, as lines of Jsonnet.
    fields: &'static str,
}

/// The kind of a module without a known dependency.
const PLAIN: Family =
    Family { dependency: "", function: Function::Modules, target: Platform::Unknown, fields: "" };

/// The first match counts, because contracts may also have bindings for JavaScript.
const FAMILIES: [Family; 7] = [
    Family {
        dependency: "soroban-sdk",
        function: Function::Soroban,
        target: Platform::V1None,
        ..PLAIN
    },
    Family { dependency: "cosmwasm-std", fields: "  instructions: 'cosmwasm',\n", ..PLAIN },
    Family { dependency: "extism-pdk", ..PLAIN },
    Family {
        dependency: "wasm-bindgen",
        function: Function::WasmPack,
        fields: "  // Or web, nodejs, no-modules or deno, as for wasm-pack's `--target`.\n  host: 'bundler',\n",
        ..PLAIN
    },
    Family { dependency: "wit-bindgen", target: Platform::Wasip2, ..PLAIN },
    Family { dependency: "wit-bindgen-rt", target: Platform::Wasip2, ..PLAIN },
    Family { dependency: "wasip2", target: Platform::Wasip2, ..PLAIN },
];

/// One call of a [`Function`] in the build file.
struct Invocation {
    /// The text up to the field `packages`.
    start: String,
    /// The names of the Cargo packages, as literals of Jsonnet.
    packages: Vec<String>,
}

impl Invocation {
    /// Returns the whole call. A project with a single module need not name it.
    fn text(&self, module_count: usize) -> String {
        let Self { start, packages } = self;
        match module_count {
            1 => format!("{start}}})"),
            _ => format!("{start}  packages: [{}],\n}})", packages.join(", ")),
        }
    }

    /// Returns the call as a field that is named after its first package.
    fn field(&self, module_count: usize) -> String {
        format!("  {}: {},\n", self.packages[0], self.text(module_count).replace('\n', "\n  "))
    }
}

/// Returns the workspace above a package, whose lock file and profiles Cargo would use.
pub fn outer_workspace(directory: &Path) -> Option<PathBuf> {
    let directory = directory.real().ok().filter(|real| template::is_cargo(real))?;
    let is_workspace = |at: &&Path| {
        let text = document::read(&at.join("Cargo.toml"), FILE_BYTES_MAX).ok().flatten();
        text.zip(directory.strip_prefix(at).ok())
            .is_some_and(|(text, inside)| modules::is_workspace_of(&text, inside))
    };
    directory
        .ancestors()
        .find(is_workspace)
        .filter(|workspace| *workspace != directory)
        .map(Into::into)
}

/// Writes a missing lock file. A failure is only reported, because the build will repeat its hint.
fn lock(call: &Call, directory: &Path) {
    if directory.join("Cargo.lock").symlink_metadata().is_ok() {
        return;
    }
    let manifest = directory.join("Cargo.toml");
    match call.fetching(move |config, scratch| {
        fetch::internal::project::generate_lock(&manifest, config, scratch)
    }) {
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
    let mut chosen = Vec::from_iter(
        all.iter().filter(|module| module.is_configured || family(module).is_some()),
    );
    // Beside a program, any other `cdylib` is probably for native code.
    if chosen.is_empty() && !modules::has_programs(&outline).map_err(io::Error::other)? {
        chosen.extend(&all);
    }
    // Packages with the same settings share an output, except for npm.
    let mut invocations: Vec<Invocation> = Vec::new();
    for module in chosen {
        lock(call, &directory.join(&module.workspace));
        let start = start_of_invocation(call, directory, module)?;
        let package = quoted(&module.name);
        match invocations.iter_mut().find(|other| other.start == start && !start.contains(NPM)) {
            Some(shared) => shared.packages.push(package),
            None => invocations.push(Invocation { start, packages: vec![package] }),
        }
    }
    let value = match &invocations[..] {
        [] => return Ok(false),
        [only] => only.text(all.len()),
        several => {
            let fields = several.iter().map(|invocation| invocation.field(all.len()));
            format!("{{\n{}}}", String::from_iter(fields))
        }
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
    FAMILIES.into_iter().find(|family| module.dependencies.contains_key(family.dependency))
}

/// Returns the call that builds a module, up to the field `packages`.
fn start_of_invocation(call: &Call, directory: &Path, module: &Module) -> Result<String> {
    let Family { dependency, function, target, fields } = family(module).unwrap_or(PLAIN);
    // The suggested output must not become a source. An npm package makes Git ignore it.
    let exclude = if function == Function::WasmPack || directory.join("pkg").exists() {
        ""
    } else {
        ", exclude=['pkg']"
    };
    let name = function.name();
    let mut text =
        format!("packages.rust.{name}({{\n  src: assize.source('.'{exclude}),\n{fields}");
    if !module.workspace.is_empty() {
        text += &format!("  directory: {},\n", quoted(&module.workspace));
    }
    if let Some(Some(feature)) = module.dependencies.get(dependency) {
        text += &format!("  features: [{}],\n", quoted(feature));
    }
    if function == Function::Modules && !module.is_configured {
        text += &format!("  target: {},\n", quoted(module.installed_target.unwrap_or(target)));
    }
    if function == Function::WasmPack {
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
    let table = call.machine.builtin.file("rust/bindgen.json");
    let known: Value = table.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
    let version =
        project::locked_version(&lock, "wasm-bindgen").filter(|version| known[version].is_null());
    let Some(version) = version else { return Ok(None) };
    let location = format!("crate:wasm-bindgen-cli@{version}");
    let (hash, _) = call.fetching(move |config, scratch| {
        let file = fetch::newest::download(vec![location], &Name::unknown(), config, scratch)?;
        fetch::newest::hash(&file, Algorithm::Sha256)
    })?;
    Ok(Some(format!("  bindgenHashes: {{ {}: '{hash}' }},\n", quoted(version))))
}
