//! Configures wasmtime and validates modules before they run (SPEC §7.1).
//!
//! Every setting that affects what a guest can observe is set explicitly rather than left at its
//! default. These settings are part of the ABI, so changing one of them defines a new ABI.

use std::{path::Path, sync::LazyLock};

use wasmparser::{ExternalKind, Parser, Payload, TypeRef};
use wasmtime::{Config, Engine, Module, Strategy, WasmFeatures};

use super::{spawn, wasi};

/// Maximum native stack size of WebAssembly code. A stack overflow aborts the build, so guests
/// cannot observe this size. Clang needs less than 8 MiB.
pub(super) const WASM_STACK_BYTES: usize = 64 << 20;

/// Stack size of the thread on which a guest runs.
pub(crate) const THREAD_STACK_BYTES: usize = 256 << 20;

/// Maximum size of a module, in bytes. Clang is 75 MB.
pub(crate) const MODULE_BYTES_MAX: u64 = 256 << 20;

/// A compiler. Guests cannot observe which one has compiled them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// Winch, which compiles quickly but produces slower code. It lacks some features of the ABI.
    Baseline,
    /// Cranelift, which supports the whole ABI.
    Optimized,
}

impl Tier {
    /// Returns the process-wide engine, or an error message if it does not support this machine.
    pub fn engine(self) -> Result<&'static Engine, String> {
        type Lazy = LazyLock<Result<Engine, String>>;
        static BASELINE: Lazy = LazyLock::new(|| new_engine(Tier::Baseline));
        static OPTIMIZED: Lazy = LazyLock::new(|| new_engine(Tier::Optimized));
        let engine = if self == Self::Baseline { &BASELINE } else { &OPTIMIZED };
        engine.as_ref().map_err(String::clone)
    }

    /// Returns the file name suffix for code from this compiler.
    pub(super) fn suffix(self) -> Result<String, String> {
        let end = if self == Self::Baseline { BASELINE_SUFFIX } else { ".cwasm" };
        Ok(format!("-{}{end}", fingerprint(self.engine()?)))
    }

    /// Returns the compiler that has produced a file.
    pub(super) fn of(code: &Path) -> Self {
        let is_baseline = code.to_string_lossy().ends_with(BASELINE_SUFFIX);
        if is_baseline { Self::Baseline } else { Self::Optimized }
    }
}

const BASELINE_SUFFIX: &str = "-baseline.cwasm";

fn new_engine(tier: Tier) -> Result<Engine, String> {
    let mut config = Config::new();
    config
        .cranelift_nan_canonicalization(true)
        // On x86-64 without FMA, wasmtime does not canonicalize the NaNs that `relaxed_madd`
        // produces.
        .wasm_relaxed_simd(false)
        .wasm_simd(true)
        .wasm_bulk_memory(true)
        .wasm_multi_value(true)
        .wasm_multi_memory(true)
        .wasm_memory64(true)
        .wasm_extended_const(true)
        .wasm_reference_types(true)
        .wasm_tail_call(true)
        .wasm_exceptions(true)
        // Atomic instructions are deterministic, because `check` refuses shared memories.
        .wasm_threads(true)
        .wasm_gc(false)
        .wasm_function_references(false)
        .wasm_wide_arithmetic(false)
        .wasm_custom_page_sizes(false)
        .max_wasm_stack(WASM_STACK_BYTES)
        // Unused, because nothing here is asynchronous, but wasmtime requires it to be at least as
        // large as the WebAssembly stack.
        .async_stack_size(2 * WASM_STACK_BYTES);
    if tier == Tier::Baseline {
        let unsupported =
            WasmFeatures::TAIL_CALL | WasmFeatures::EXCEPTIONS | WasmFeatures::GC_TYPES;
        // Large programs rarely use these, so they are not worth a second implementation.
        let rare = WasmFeatures::SIMD
            | WasmFeatures::MEMORY64
            | WasmFeatures::MULTI_MEMORY
            | WasmFeatures::THREADS;
        config.strategy(Strategy::Winch).wasm_features(unsupported | rare, false);
        // Only debuggers and profilers need these tables.
        config.native_unwind_info(false).debug_symbols(false);
    }
    Engine::new(&config).map_err(|e| format!("{e:#}"))
}

/// Returns a hash of everything that compiled code depends on apart from the module itself:
/// wasmtime's version and configuration, and the host CPU. The hash is 16 hexadecimal digits long.
pub fn fingerprint(engine: &Engine) -> String {
    use std::hash::{Hash, Hasher};

    /// Computes wasmtime's compatibility hash with BLAKE3.
    struct Blake(blake3::Hasher);
    impl Hasher for Blake {
        fn finish(&self) -> u64 {
            let bytes = self.0.finalize();
            u64::from_le_bytes(*bytes.as_bytes().first_chunk().expect("a digest has 32 bytes"))
        }
        fn write(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }
    }

    let mut hasher = Blake(blake3::Hasher::new());
    engine.precompile_compatibility_hash().hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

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

impl Refused {
    /// Converts a compiler error.
    fn from_compiler(error: &wasmtime::Error) -> Self {
        let text = format!("{error:#}");
        // There is no error code, so only the message identifies the missing feature.
        if text.contains("relaxed SIMD support is not enabled") {
            Self::RelaxedSimd
        } else if text.contains("legacy_exceptions") || text.contains("legacy exceptions") {
            Self::LegacyExceptions
        } else {
            Self::Invalid(text)
        }
    }
}

/// Checks and compiles a module for use in this process.
pub(crate) fn compile(wasm: &[u8]) -> Result<Module, Refused> {
    check(wasm)?;
    Module::new(Tier::Optimized.engine().map_err(Refused::Invalid)?, wasm)
        .map_err(|e| Refused::from_compiler(&e))
}

/// Checks a module or a component, and compiles it to machine code that another process can load.
pub(crate) fn precompile(wasm: &[u8], tier: Tier) -> Result<Vec<u8>, Refused> {
    let engine = tier.engine().map_err(Refused::Invalid)?;
    let compiled = match check(wasm) {
        Err(Refused::Component) => engine.precompile_component(wasm),
        checked => checked.map(|()| engine.precompile_module(wasm))?,
    };
    compiled.map_err(|e| Refused::from_compiler(&e))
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
    let invalid = |e: wasmparser::BinaryReaderError| Refused::Invalid(e.to_string());
    let (mut entry, mut memory) = (false, false);
    for payload in Parser::new(0).parse_all(wasm) {
        match payload.map_err(invalid)? {
            Payload::ImportSection(imports) => {
                // Check for threads first. If a module uses threads, that is also the cause of its
                // other unknown imports.
                for import in imports.clone().into_imports() {
                    if matches!(import.map_err(invalid)?.ty, TypeRef::Memory(ty) if ty.shared) {
                        return Err(Refused::SharedMemory);
                    }
                }
                for import in imports.into_imports() {
                    let import = import.map_err(invalid)?;
                    let known = match import.module {
                        wasi::MODULE => wasi::FUNCTIONS,
                        spawn::MODULE => &spawn::FUNCTIONS,
                        _ => &[],
                    };
                    if !known.contains(&import.name) || !matches!(import.ty, TypeRef::Func(_)) {
                        let (module, name) = (import.module.into(), import.name.into());
                        return Err(Refused::Import { module, name });
                    }
                }
            }
            Payload::MemorySection(memories) => {
                for memory in memories {
                    if memory.map_err(invalid)?.shared {
                        return Err(Refused::SharedMemory);
                    }
                }
            }
            Payload::ExportSection(exports) => {
                for export in exports {
                    let export = export.map_err(invalid)?;
                    entry |= export.name == "_start" && export.kind == ExternalKind::Func;
                    memory |= export.name == "memory" && export.kind == ExternalKind::Memory;
                }
            }
            // Wasmtime validates the code when it compiles the module.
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
pub(super) fn spawns(wasm: &[u8]) -> bool {
    let imports = Parser::new(0).parse_all(wasm).map_while(Result::ok).find_map(|it| match it {
        Payload::ImportSection(imports) => Some(imports.into_imports()),
        _ => None,
    });
    imports.into_iter().flatten().map_while(Result::ok).any(|it| it.module == spawn::MODULE)
}

/// Rejects a module that is too large to compile.
pub(crate) fn check_size(bytes: u64) -> Result<(), Refused> {
    if bytes > MODULE_BYTES_MAX { Err(Refused::TooLarge { bytes }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn assert_refused(wat: &str, message: &str) {
        let wasm = wat::parse_str(wat).unwrap();
        let error = precompile(&wasm, Tier::Optimized).unwrap_err().to_string();
        assert!(error.contains(message) && error.contains(" compile "), "{error}");
    }

    #[test]
    fn unsupported_modules_are_refused() {
        assert!(matches!(check(b""), Err(Refused::NotWasm { .. })));
        assert!(matches!(check(b"#!/bin/sh"), Err(Refused::NotWasm { .. })));
        assert_eq!(check(b"\0asm\x0d\0\x01\0"), Err(Refused::Component));
        assert_refused(
            "(module (import \"env\" \"clock\" (func)))",
            "it imports `env` `clock`; only functions of `wasi_snapshot_preview1` are available",
        );
        assert_refused(
            "(module (import \"wasi_snapshot_preview1\" \"fork\" (func)))",
            "it imports `wasi_snapshot_preview1` `fork`; only functions of `wasi_snapshot_preview1` are available",
        );
        assert_refused(
            "(module (import \"wasi_snapshot_preview1\" \"fd_read\" (memory 1)))",
            "it imports `wasi_snapshot_preview1` `fd_read`; only functions of `wasi_snapshot_preview1` are available",
        );
        assert_refused("(module (memory 1 1 shared))", "it needs threads");
        assert_refused(
            r#"(module (import "wasi" "thread-spawn" (func)) (import "env" "memory" (memory 1 2 shared)))"#,
            "it needs threads",
        );
        assert_refused(
            r#"(module (memory (export "memory") 1) (func (export "_start") try catch_all end))"#,
            "-wasm-use-legacy-eh=false",
        );
        assert_refused("(module (memory (export \"memory\") 1))", "it does not export `_start`");
        assert_refused("(module (func (export \"_start\")))", "it does not export `memory`");
        let ok = "(module (memory (export \"memory\") 1) (func (export \"_start\")))";
        assert_eq!(check(&wat::parse_str(ok).unwrap()), Ok(()));
    }

    #[test]
    fn relaxed_simd_is_refused_with_hint() {
        let text = "(module (memory (export \"memory\") 1) (func (export \"_start\")
              (drop (f32x4.relaxed_madd
                (v128.const i64x2 0 0) (v128.const i64x2 0 0) (v128.const i64x2 0 0)))))";
        let wasm = wat::parse_str(text).unwrap();
        assert_eq!(precompile(&wasm, Tier::Optimized).unwrap_err(), Refused::RelaxedSimd);
        assert_eq!(compile(&wasm).unwrap_err(), Refused::RelaxedSimd);
    }

    /// Returns a module that exports each instruction that takes and returns floats. Arguments and
    /// results are passed as bits.
    fn float_instructions() -> Vec<u8> {
        let argument = |ty, n| match ty {
            "f32" => format!("(f32.reinterpret_i32 (i32.wrap_i64 (local.get {n})))"),
            _ => format!("(f64.reinterpret_i64 (local.get {n}))"),
        };
        let mut text = String::new();
        for (ty, other, conversion, to_bits) in [
            ("f32", "f64", "demote_f64", "i32.reinterpret_f32 i64.extend_i32_u"),
            ("f64", "f32", "promote_f32", "i64.reinterpret_f64"),
        ] {
            let unary = ["abs", "neg", "sqrt", "ceil", "floor", "trunc", "nearest"];
            let binary = ["add", "sub", "mul", "div", "min", "max", "copysign"];
            let all = (unary.map(|name| (name, argument(ty, 0))).into_iter())
                .chain(binary.map(|name| (name, argument(ty, 0) + &argument(ty, 1))))
                .chain([(conversion, argument(other, 0))]);
            for (name, arguments) in all {
                text += &format!(
                    "(func (export \"{ty}.{name}\") (param i64 i64) (result i64)
                       {arguments} {ty}.{name} {to_bits})"
                );
            }
        }
        wat::parse_str(format!("(module {text})")).unwrap()
    }

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn tiers_give_the_same_nan_bits() {
        // Zero, one, infinity, and quiet and signalling NaNs with payloads, with both signs.
        let singles = [0, 0x3f80_0000, 0x7f80_0000, 0x7fc0_1234, 0x7f80_0001];
        let doubles = [0, 0x3ff << 52, 0x7ff << 52, 0x7ff8_1234 << 32, 0x7ff << 52 | 1];
        let values: Vec<u64> =
            [singles, singles.map(|x| x | 1 << 31), doubles, doubles.map(|x| x | 1 << 63)].concat();
        let [baseline, optimized] = [Tier::Baseline, Tier::Optimized].map(|tier| {
            let module = Module::new(tier.engine().unwrap(), float_instructions()).unwrap();
            let mut store = wasmtime::Store::new(module.engine(), ());
            let instance = wasmtime::Instance::new(&mut store, &module, &[]).unwrap();
            let mut results = Vec::new();
            for name in module.exports().map(|export| export.name()) {
                let function = instance.get_typed_func::<_, u64>(&mut store, name).unwrap();
                for pair in values.iter().flat_map(|a| values.iter().map(|b| (*a, *b))) {
                    let result = function.call(&mut store, pair).unwrap();
                    results.push(format!("{name} {pair:x?} = {result:x}"));
                }
            }
            results
        });
        assert!(baseline.contains(&"f32.div (0, 0) = 7fc00000".into()));
        baseline.iter().zip(&optimized).for_each(|(one, other)| assert_eq!(one, other));
    }

    #[test]
    fn large_module_is_refused() {
        let mut wasm = b"\0asm\x01\0\0\0".to_vec();
        wasm.resize(MODULE_BYTES_MAX as usize + 1, 0);
        assert_eq!(check(&wasm), Err(Refused::TooLarge { bytes: MODULE_BYTES_MAX + 1 }));
    }

    #[test]
    fn all_wasi_functions_are_defined() {
        assert_eq!(wasi::FUNCTIONS.len(), 46);
    }
}
