//! Configures wasmtime (SPEC §7.1).
//!
//! Every setting that affects what a guest can observe is set explicitly rather than left at its
//! default. These settings are part of the ABI, so changing one of them defines a new ABI.

use std::{path::Path, sync::LazyLock};

use sandbox::module::{Refused, check};
use wasmtime::{Config, Engine, Module, Strategy, WasmFeatures};

/// Maximum native stack size of WebAssembly code. A stack overflow aborts the build, so guests
/// cannot observe this size. Clang needs less than 8 MiB.
pub(super) const WASM_STACK_BYTES: usize = 64 << 20;

/// Stack size of the thread on which a guest runs.
pub(crate) const THREAD_STACK_BYTES: usize = 256 << 20;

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
        static BASELINE: Lazy = LazyLock::new(|| new_engine(config(Tier::Baseline)));
        static OPTIMIZED: Lazy = LazyLock::new(|| new_engine(config(Tier::Optimized)));
        let engine = if self == Self::Baseline { &BASELINE } else { &OPTIMIZED };
        engine.as_ref().map_err(String::clone)
    }

    /// Returns the file name suffix for code from this compiler.
    pub(super) fn suffix(self) -> Result<String, String> {
        let end = if self == Self::Baseline { BASELINE_SUFFIX } else { ".cwasm" };
        Ok(format!("-{}{end}", fingerprint(self.engine()?)))
    }

    /// Returns the compiler that has produced a file.
    pub(super) fn from_path(code: &Path) -> Self {
        let is_baseline = code.to_string_lossy().ends_with(BASELINE_SUFFIX);
        if is_baseline { Self::Baseline } else { Self::Optimized }
    }
}

/// Minimum address space in which each memory of a build can reserve 4 GiB.
const ADDRESS_SPACE_MIN: u64 = 128 << 30;

const BASELINE_SUFFIX: &str = "-baseline.cwasm";

/// The engine for the programs that are made in a build's shell, where Ctrl-C must end an endless loop.
static INTERRUPTIBLE: LazyLock<Result<Engine, String>> =
    LazyLock::new(|| new_engine(config(Tier::Optimized).epoch_interruption(true).clone()));

/// Ends the running instances of modules from [`compile_interruptible`].
pub(crate) fn interrupt() {
    INTERRUPTIBLE.iter().for_each(Engine::increment_epoch);
}

fn new_engine(mut config: Config) -> Result<Engine, String> {
    if platform::process::address_space_limit().is_some_and(|limit| limit < ADDRESS_SPACE_MIN) {
        // The code then checks each address, which is slower. Guests cannot observe the difference.
        config
            .memory_reservation(0)
            .memory_guard_size(64 << 10)
            .memory_reservation_for_growth(128 << 20);
    }
    Engine::new(&config).map_err(|error| format!("{error:#}"))
}

pub(crate) fn config(tier: Tier) -> Config {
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
        // The default depends on a variable, which the process that compiles does not get.
        .wasm_backtrace_details(wasmtime::WasmBacktraceDetails::Enable)
        // The thread that serves a port would be missing after a `fork`.
        .macos_use_mach_ports(false)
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
        config.native_unwind_info(platform::host::NEEDS_UNWIND_TABLES).debug_symbols(false);
    }
    config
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

pub(crate) fn refusal(error: &wasmtime::Error) -> Refused {
    let text = format!("{error:#}");
    // There is no error code, so only the message identifies the missing feature.
    if text.contains("relaxed SIMD support is not enabled") {
        Refused::RelaxedSimd
    } else if text.contains("legacy_exceptions") || text.contains("legacy exceptions") {
        Refused::LegacyExceptions
    } else {
        Refused::Invalid(text)
    }
}

/// Checks and compiles a module for use in this process.
pub(crate) fn compile(wasm: &[u8]) -> Result<Module, Refused> {
    compile_with(Tier::Optimized.engine(), wasm)
}

pub(crate) fn compile_interruptible(wasm: &[u8]) -> Result<Module, Refused> {
    compile_with(INTERRUPTIBLE.as_ref().map_err(String::clone), wasm)
}

fn compile_with(engine: Result<&Engine, String>, wasm: &[u8]) -> Result<Module, Refused> {
    check(wasm)?;
    Module::new(engine.map_err(Refused::Invalid)?, wasm).map_err(|error| refusal(&error))
}

/// Checks a module or a component, and compiles it to machine code that another process can load.
pub(crate) fn precompile(wasm: &[u8], tier: Tier) -> Result<Vec<u8>, Refused> {
    let engine = tier.engine().map_err(Refused::Invalid)?;
    let compiled = match check(wasm) {
        Err(Refused::Component) => engine.precompile_component(wasm),
        checked => checked.map(|()| engine.precompile_module(wasm))?,
    };
    compiled.map_err(|error| refusal(&error))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use sandbox::{module::MODULE_BYTES_MAX, rewrite::rewrite, wasi};
    use wasmparser::Validator;

    use super::*;

    #[track_caller]
    fn assert_refused(wat: &str, message: &str) {
        let wasm = wat::parse_str(wat).unwrap();
        let error = precompile(&wasm, Tier::Optimized).unwrap_err().to_string();
        assert!(error.contains(message) && error.contains(" compile "), "{error}");
    }

    #[test]
    fn unsupported_modules_are_refused() {
        assert_matches!(check(b""), Err(Refused::NotWasm { .. }));
        assert_matches!(check(b"#!/bin/sh"), Err(Refused::NotWasm { .. }));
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

    /// A newer wasmtime or browser may enable these by default, but all builders must agree.
    #[test]
    fn node_and_browser_refuse_later_proposals() {
        for field in [
            "(func (drop (i32.atomic.load acqrel (i32.const 0))))",
            "(func (drop (i32.atomic.rmw.add seqcst (i32.const 0) (i32.const 0))))",
            "(func (atomic.fence acqrel))",
            "(func (result i64 i64) (i64.mul_wide_u (i64.const 0) (i64.const 0)))",
            "(memory 1 (pagesize 1))",
            r#"(import "wasi_snapshot_preview1" (item "sched_yield" (func (result i32))))"#,
        ] {
            let text = format!(
                r#"(module {field} (memory (export "memory") 1) (func (export "_start")))"#
            );
            let wasm = wat::parse_str(text).unwrap();
            Validator::new_with_features(WasmFeatures::all()).validate_all(&wasm).unwrap();

            assert_matches!(
                precompile(&wasm, Tier::Optimized),
                Err(Refused::Invalid(_)),
                "{field}"
            );
            assert_matches!(rewrite(&wasm).err(), Some(Refused::Invalid(_)), "{field}");
        }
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

    /// Returns the result of each instruction for all pairs of special values.
    fn float_results(engine: &Engine, wasm: &[u8]) -> Vec<String> {
        // Zero, one, infinity, and quiet and signalling NaNs with payloads, with both signs.
        let singles = [0, 0x3f80_0000, 0x7f80_0000, 0x7fc0_1234, 0x7f80_0001];
        let doubles = [0, 0x3ff << 52, 0x7ff << 52, 0x7ff8_1234 << 32, 0x7ff << 52 | 1];
        let values: Vec<u64> = [
            singles,
            singles.map(|bits| bits | 1 << 31),
            doubles,
            doubles.map(|bits| bits | 1 << 63),
        ]
        .concat();
        let module = Module::new(engine, wasm).unwrap();
        let mut store = wasmtime::Store::new(engine, ());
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
    }

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn tiers_give_the_same_nan_bits() {
        let [baseline, optimized] = [Tier::Baseline, Tier::Optimized]
            .map(|tier| float_results(tier.engine().unwrap(), &float_instructions()));
        assert!(baseline.contains(&"f32.div (0, 0) = 7fc00000".into()));
        baseline.iter().zip(&optimized).for_each(|(one, other)| assert_eq!(one, other));
    }

    #[test]
    fn rewriting_gives_the_same_nan_bits_on_a_plain_engine() {
        let wasm = float_instructions();
        let plain = Engine::default();
        let expected = float_results(Tier::Optimized.engine().unwrap(), &wasm);
        assert!(float_results(&plain, &wasm) != expected);
        let rewritten = float_results(&plain, &rewrite(&wasm).unwrap().wasm);
        rewritten.iter().zip(&expected).for_each(|(one, other)| assert_eq!(one, other));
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
