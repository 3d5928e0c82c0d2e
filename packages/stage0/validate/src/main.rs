//! The `validate` command. See README.md.

use std::{fs, process::ExitCode};

use stage0::command::{self, Failure};
use wasmparser::{Parser, Payload, Validator, WasmFeatures};

const USAGE: &str = "validate MODULE [FEATURE]... | validate MODULE --no-wasi";

/// The features by their names in LLVM.
const FEATURES: [(&str, WasmFeatures); 13] = [
    ("atomics", WasmFeatures::THREADS),
    ("bulk-memory", WasmFeatures::BULK_MEMORY),
    ("exception-handling", WasmFeatures::EXCEPTIONS),
    ("extended-const", WasmFeatures::EXTENDED_CONST),
    ("multimemory", WasmFeatures::MULTI_MEMORY),
    ("multivalue", WasmFeatures::MULTI_VALUE),
    ("mutable-globals", WasmFeatures::MUTABLE_GLOBAL),
    ("nontrapping-fptoint", WasmFeatures::SATURATING_FLOAT_TO_INT),
    ("reference-types", WasmFeatures::REFERENCE_TYPES),
    ("relaxed-simd", WasmFeatures::RELAXED_SIMD),
    ("sign-ext", WasmFeatures::SIGN_EXTENSION),
    ("simd128", WasmFeatures::SIMD),
    ("tail-call", WasmFeatures::TAIL_CALL),
];

fn check_features(module: &[u8], names: &[String]) -> Result<(), Failure> {
    let validate = |features| Validator::new_with_features(features).validate_all(module).map(drop);
    let mut allowed = WasmFeatures::MVP | WasmFeatures::COMPONENT_MODEL;
    for name in names {
        allowed |= FEATURES.iter().find(|(it, _)| it == name).ok_or(Failure::Usage(USAGE))?.1;
    }
    let Err(error) = validate(allowed) else { return Ok(()) };
    let all = FEATURES.iter().fold(allowed, |all, (_, it)| all | *it);
    validate(all)?;
    let needed =
        FEATURES.iter().filter(|(_, it)| !allowed.contains(*it) && validate(all - *it).is_err());
    let needed = Vec::from_iter(needed.map(|(name, _)| *name)).join("`, `");
    Err(Failure::Failed(format!(
        "the module needs `{needed}`, which `instructions` lacks: {error}"
    )))
}

fn check_imports(module: &[u8]) -> Result<(), Failure> {
    let mut calls = Vec::new();
    for payload in Parser::new(0).parse_all(module) {
        let Payload::ImportSection(section) = payload? else { continue };
        for import in section.into_imports() {
            let import = import?;
            calls.extend((import.module == "wasi_snapshot_preview1").then_some(import.name));
        }
    }
    if calls.is_empty() {
        return Ok(());
    }
    let calls = calls.join("`, `");
    Err(Failure::Failed(format!(
        "the module calls `{calls}` of WASI; avoid that, or set `wasi: true`"
    )))
}

fn main() -> ExitCode {
    command::run("validate", |arguments| match arguments {
        [] => Err(Failure::Usage(USAGE)),
        [path, option] if option == "--no-wasi" => check_imports(&fs::read(path)?),
        [path, features @ ..] => check_features(&fs::read(path)?, features),
    })
}
