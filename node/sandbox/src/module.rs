//! The rules for modules (SPEC §7.1).

use wasmparser::{ExternalKind, Parser, Payload, TypeRef};

use crate::imports;

/// Maximum size of a module, in bytes. Clang is 75 MB.
pub const MODULE_BYTES_MAX: u64 = 256 << 20;

/// The reason why a module cannot be run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum Refused {
    /// The file is not a WebAssembly module.
    #[error("not a wasm module: it begins with `{start}`")]
    NotWasm {
        /// The first few bytes of the file, escaped.
        start: String,
    },
    /// The file is a component, not a core module.
    #[error("it is a component, which builds cannot run; compile it with `--target wasm32-wasip1`")]
    Component,
    /// An import that is not a WASI preview 1 function.
    #[error(
        "it imports `{module}` `{name}`; only functions of `wasi_snapshot_preview1` are available, so compile it with `--target wasm32-wasip1`, or adapt it with `tools.command`"
    )]
    Import {
        /// The module to import from.
        module: String,
        /// The name of the import.
        name: String,
    },
    #[error(
        "it needs threads and shared memory, which are not supported; compile it with `--target wasm32-wasip1` and without `-pthread`"
    )]
    SharedMemory,
    /// A required export is missing: the entry point or the memory.
    #[error(
        "it does not export `{name}`, so it is not a program; compile a `main` function with `--target wasm32-wasip1`, or adapt it with `tools.command`"
    )]
    Export {
        /// The name of the missing export.
        name: String,
    },
    #[error("it has {bytes} bytes; at most {MODULE_BYTES_MAX} are allowed")]
    TooLarge { bytes: u64 },
    #[error(
        "it uses relaxed SIMD instructions, whose results depend on the processor; compile it without `-mrelaxed-simd`"
    )]
    RelaxedSimd,
    #[error(
        "it uses legacy exception instructions; compile it with `-mllvm -wasm-use-legacy-eh=false`, or translate it with `tools.command`"
    )]
    LegacyExceptions,
    /// The module is invalid, or uses a feature that is not part of the ABI.
    #[error("{0}")]
    Invalid(String),
}

/// Checks a module against the rules of SPEC §7.1 without compiling it, and reports the first
/// violation. Only the compiler detects invalid code.
pub fn check(wasm: &[u8]) -> Result<(), Refused> {
    check_size(wasm.len() as u64)?;
    let start = || Refused::NotWasm { start: wasm[..wasm.len().min(8)].escape_ascii().to_string() };
    match wasm.get(..8) {
        Some(b"\0asm\x01\0\0\0") => {}
        Some(b"\0asm\x0d\0\x01\0") => return Err(Refused::Component),
        _ => return Err(start()),
    }

    let (mut entry, mut memory) = (false, false);
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::ImportSection(imports) => {
                // Check for threads first. If a module uses threads, that is also the cause of its
                // other unknown imports.
                for import in imports.clone().into_imports() {
                    if matches!(import?.ty, TypeRef::Memory(ty) if ty.shared) {
                        return Err(Refused::SharedMemory);
                    }
                }
                for import in imports.into_imports() {
                    let import = import?;
                    let is_known = match import.module {
                        imports::MODULE => imports::FUNCTIONS.contains(&import.name),
                        imports::SPAWN_MODULE => {
                            imports::SPAWN_FUNCTIONS.contains(&import.name)
                                || imports::SHELL_FUNCTIONS.contains(&import.name)
                        }
                        _ => false,
                    };
                    if !is_known || !matches!(import.ty, TypeRef::Func(_)) {
                        let (module, name) = (import.module.into(), import.name.into());
                        return Err(Refused::Import { module, name });
                    }
                }
            }
            Payload::MemorySection(memories) => {
                for memory in memories {
                    if memory?.shared {
                        return Err(Refused::SharedMemory);
                    }
                }
            }
            Payload::ExportSection(exports) => {
                for export in exports {
                    let export = export?;
                    entry |= export.name == "_start" && export.kind == ExternalKind::Func;
                    memory |= export.name == "memory" && export.kind == ExternalKind::Memory;
                }
            }
            // The engine validates the code when it compiles the module.
            Payload::CodeSectionStart { .. } => break,
            _ => {}
        }
    }
    match (entry, memory) {
        (true, true) => Ok(()),
        (false, _) => Err(Refused::Export { name: "_start".into() }),
        (_, false) => Err(Refused::Export { name: "memory".into() }),
    }
}

/// Returns `true` if a module imports a function for child processes or plugins.
pub fn spawns(wasm: &[u8]) -> bool {
    spawn_imports(wasm).next().is_some()
}

/// Returns the functions for child processes, plugins and pipes that a module imports.
pub fn spawn_imports(wasm: &[u8]) -> impl Iterator<Item = &str> {
    let imports =
        Parser::new(0).parse_all(wasm).map_while(Result::ok).find_map(|payload| match payload {
            Payload::ImportSection(imports) => Some(imports.into_imports()),
            _ => None,
        });
    let imports = imports.into_iter().flatten().map_while(Result::ok);
    imports.filter(|import| import.module == imports::SPAWN_MODULE).map(|import| import.name)
}

/// Rejects a module that is too large to compile.
pub fn check_size(bytes: u64) -> Result<(), Refused> {
    if bytes > MODULE_BYTES_MAX { Err(Refused::TooLarge { bytes }) } else { Ok(()) }
}
