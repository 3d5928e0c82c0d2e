//! The target machine, the version of LLVM, and the features that are missing.

use std::{cell::Cell, ffi::CStr};

use crate::ffi::{Bool, Text, Unused};

/// The version of the clang that reads the IR. rustc avoids what that version lacks.
const VERSION: [u32; 3] = [22, 1, 0];

/// The features of WebAssembly's `generic` processor.
const GENERIC: &str = "+bulk-memory,+bulk-memory-opt,+call-indirect-overlong,+multivalue,\
    +mutable-globals,+nontrapping-fptoint,+reference-types,+sign-ext";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Architecture {
    Wasm32,
    X86_64,
    Aarch64,
}

thread_local! {
    static ARCHITECTURE: Cell<Architecture> = const { Cell::new(Architecture::Wasm32) };
}

impl Architecture {
    /// Returns the architecture of the target machine, which rustc creates before any module.
    pub(crate) fn current() -> Self {
        ARCHITECTURE.get()
    }

    /// Accepts any system, because build scripts ask rustc about targets that it never compiles for.
    fn from_triple(triple: &str) -> Self {
        match triple.split('-').next() {
            Some("x86_64") => Self::X86_64,
            Some("aarch64") => Self::Aarch64,
            _ if triple.starts_with("wasm32") => Self::Wasm32,
            _ => unsupported(&format!("the target `{triple}`")),
        }
    }

    /// Returns LLVM's data layout. rustc refuses a target that has another one.
    pub(crate) fn layout(self) -> &'static CStr {
        match self {
            Self::Wasm32 => c"e-m:e-p:32:32-p10:8:8-p20:8:8-i64:64-i128:128-n32:64-S128-ni:1:10:20",
            Self::X86_64 => {
                c"e-m:e-p270:32:32-p271:32:32-p272:64:64-i64:64-i128:128-f80:128-n8:16:32:64-S128"
            }
            Self::Aarch64 => {
                c"e-m:e-p270:32:32-p271:32:32-p272:64:64-i8:8:32-i16:16:32-i64:64-i128:128-n32:64-\
                  S128-Fn32"
            }
        }
    }

    fn features(self, processor: &str) -> &'static str {
        match (self, processor) {
            (Self::Wasm32, "generic") => GENERIC,
            (Self::Wasm32, "mvp") => "",
            (Self::X86_64, "x86-64") => "+fxsr,+sse,+sse2,+x87",
            (Self::Aarch64, "generic") => "+fp-armv8,+neon",
            _ => unsupported(&format!(
                "the processor `{processor}`; name its features with `-C target-feature`"
            )),
        }
    }
}

struct Processor {
    /// A list such as `+simd128,-multivalue`. Later entries override earlier ones.
    features: String,
}

impl Processor {
    /// Also makes the architecture of `triple` the current one.
    fn select(triple: &str, name: &str, features: &str) -> Box<Self> {
        ARCHITECTURE.set(Architecture::from_triple(triple));
        let defaults = Architecture::current().features(name);
        Self { features: format!("{defaults},{features}") }.into()
    }

    /// Returns `true` if an entry such as `+simd128` holds.
    fn has(&self, entry: &str) -> bool {
        self.features.rsplit(',').find(|known| known.get(1..) == entry.get(1..)) == Some(entry)
    }
}

pub(crate) fn unsupported(feature: &str) -> ! {
    eprintln!("error: this rustc does not support {feature}");
    std::process::exit(1)
}

api! {
    fn LLVMRustCreateTargetMachine(
        triple: Text, cpu: Text, features: Text, _: Unused, _: Unused, _: Unused, _: Unused,
        _: Unused, _: Unused, _: Unused, _: Unused, _: Unused, _: Unused, _: Unused, _: Unused,
        _: Unused, _: Unused, _: Unused, _: Unused, _: Unused, _: Unused, _: Unused, _: u64,
    ) -> Box<Processor> {
        Processor::select(triple.until_nul(), cpu.until_nul(), features.until_nul())
    }

    fn LLVMRustCreateMCSubtargetInfo(triple: Text, cpu: Text, features: Text) -> Box<Processor> {
        Processor::select(triple.until_nul(), cpu.until_nul(), features.until_nul())
    }

    fn LLVMDisposeTargetMachine(_: Box<Processor>) {}
    fn LLVMRustDisposeMCSubtargetInfo(_: Box<Processor>) {}

    fn LLVMRustMCSubtargetInfoCheckFeatures(processor: &Processor, list: Text, len: usize) -> bool {
        list.str(len).split_terminator(',').all(|entry| processor.has(entry))
    }

    // `--print target-features` then lists only the features that rustc itself knows.
    fn LLVMRustGetTargetFeaturesCount(_: Unused) -> usize { 0 }

    fn LLVMGetVersion(major: &mut u32, minor: &mut u32, patch: &mut u32) {
        [*major, *minor, *patch] = VERSION
    }

    fn LLVMRustVersionMajor() -> u32 { VERSION[0] }
    fn LLVMRustDebugMetadataVersion() -> u32 { 3 }
    fn LLVMRustLLVMHasZlibCompression() -> bool { false }
    fn LLVMRustLLVMHasZstdCompression() -> bool { false }
    fn LLVMIsMultithreaded() -> Bool { true.into() }
    fn LLVMRustGetLastError() -> Unused { 0 }
    fn LLVMRustInstallErrorHandlers() {}
    fn LLVMRustDisableSystemDialogsOnCrash() {}
    fn LLVMRustSetLLVMOptions(_: Unused, _: Unused) {}
}

/// Defines functions that report a missing feature. Each `_` is a parameter of at most 32 bits.
macro_rules! missing {
    ($($feature:literal: $($name:ident($($parameter:tt)*) $(-> $result:ty)?),*;)*) => { api! { $($(
        fn $name($(_: missing!($parameter)),*) $(-> $result)? { unsupported($feature) }
    )*)* } };
    (_) => { Unused };
    (u64) => { u64 };
}

missing! {
    "coverage":
        LLVMRustCoverageCreatePGOFuncNameVar(_ _ _) -> Unused,
        LLVMRustCoverageHashBytes(_ _) -> u64,
        LLVMRustCoverageMappingVersion() -> Unused,
        LLVMRustCoverageWriteCovfunSectionNameToString(_ _),
        LLVMRustCoverageWriteCovmapSectionNameToString(_ _),
        LLVMRustCoverageWriteCovmapVarNameToString(_),
        LLVMRustCoverageWriteFilenamesToBuffer(_ _ _ _ _),
        LLVMRustCoverageWriteFunctionMappingsToBuffer(_ _ _ _ _ _ _ _ _ _ _);
    "sanitizers":
        LLVMRustHasFnAttribute(_ _ _) -> bool,
        LLVMRustSetNoSanitizeAddress(_),
        LLVMRustSetNoSanitizeHWAddress(_),
        LLVMRustSpecialCaseListCreate(_ _ _) -> Unused,
        LLVMRustSpecialCaseListDestroy(_),
        LLVMRustSpecialCaseListInSectionBlame(_ _ _ _ _ _ _);
    "`#[unroll]`": LLVMGetMetadata(_ _) -> Unused, LLVMReplaceMDNodeOperandWith(_ _ _);
    "profiles of LLVM": LLVMRustTimeTraceProfilerInitialize();
    "automatic differentiation":
        LLVMGetFunctionCallConv(_) -> Unused,
        LLVMRustIsCall(_) -> bool;
    "the lists of LLVM": LLVMRustGetTargetFeature(_ _ _ _), LLVMRustPrintTargetCPUs(_ _);
    "the processor `native`":
        LLVMDisposeMessage(_),
        LLVMGetHostCPUFeatures() -> Unused,
        LLVMRustGetHostCPUName(_) -> Unused;
    "the features of other targets":
        LLVMDIBuilderCreateStaticMemberType(_ _ _ _ _ _ _ _ _ _) -> Unused,
        LLVMDIBuilderCreateTypedef(_ _ _ _ _ _ _ _) -> Unused,
        LLVMGetConstOpcode(_) -> Unused,
        LLVMGetOperand(_ _) -> Unused,
        LLVMRustBuildVScale(_ _) -> Unused,
        LLVMRustConstPtrAuth(_ _ u64 _ _) -> Unused,
        LLVMRustDICreateVectorType(_ u64 _ _ _ _) -> Unused,
        LLVMRustDIGetOrCreateSubrange(_ _ _ _ _) -> Unused,
        LLVMRustGetOrInsertGlobalInAddrspace(_ _ _ _ _) -> Unused,
        LLVMRustPositionBuilderPastAllocas(_ _),
        LLVMRustSetModuleLargeDataThreshold(_ u64),
        LLVMScalableVectorType(_ _) -> Unused,
        LLVMSetDLLStorageClass(_ _),
        LLVMSetExternallyInitialized(_ _);
}
