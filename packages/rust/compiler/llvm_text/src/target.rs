//! The target machine, the version of LLVM, and the features that are missing.

use crate::ffi::{Bool, Text, Unused};

/// The features of the `generic` processor.
const GENERIC: &str = "+bulk-memory,+bulk-memory-opt,+call-indirect-overlong,+multivalue,\
    +mutable-globals,+nontrapping-fptoint,+reference-types,+sign-ext";

struct Machine {
    /// A list such as `+simd128,-multivalue`. Later entries override earlier ones.
    features: String,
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
    ) -> Box<Machine> {
        let defaults = match (triple.until_nul(), cpu.until_nul()) {
            (triple, _) if !triple.starts_with("wasm32") => {
                unsupported(&format!("the target `{triple}`"))
            }
            (_, "generic") => GENERIC,
            (_, "mvp") => "",
            (_, cpu) => unsupported(&format!("the processor `{cpu}`")),
        };
        Machine { features: format!("{defaults},{}", features.until_nul()) }.into()
    }

    fn LLVMDisposeTargetMachine(_: Box<Machine>) {}

    fn LLVMRustHasFeature(machine: &Machine, name: Text) -> bool {
        let entry = machine.features.rsplit(',').find(|it| it.get(1..) == Some(name.until_nul()));
        entry.is_some_and(|entry| entry.starts_with('+'))
    }

    fn LLVMRustVersionMajor() -> u32 { 22 }
    fn LLVMRustVersionMinor() -> u32 { 1 }
    fn LLVMRustVersionPatch() -> u32 { 0 }
    fn LLVMRustDebugMetadataVersion() -> u32 { 3 }
    fn LLVMRustLLVMHasZlibCompression() -> bool { false }
    fn LLVMRustLLVMHasZstdCompression() -> bool { false }
    fn LLVMIsMultithreaded() -> Bool { true.into() }
    fn LLVMRustInstallErrorHandlers() {}
    fn LLVMRustDisableSystemDialogsOnCrash() {}
    fn LLVMRustSetLLVMOptions(_: Unused, _: Unused) {}
}

/// Defines functions that report a missing feature. Each `_` is a parameter.
macro_rules! missing {
    ($($feature:literal: $($name:ident($($parameter:tt)*) $(-> $result:ty)?),*;)*) => { api! { $($(
        fn $name($(_: missing!($parameter)),*) $(-> $result)? { unsupported($feature) }
    )*)* } };
    (_) => { Unused };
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
    "sanitizers": LLVMRustSetNoSanitizeAddress(_), LLVMRustSetNoSanitizeHWAddress(_);
    "profiles of LLVM": LLVMRustTimeTraceProfilerInitialize();
    "labels in inline assembly": LLVMBuildCallBr(_ _ _ _ _ _ _ _ _ _ _) -> Unused;
    "automatic differentiation": LLVMGetFunctionCallConv(_) -> Unused;
    "the processor `native`":
        LLVMDisposeMessage(_),
        LLVMGetHostCPUFeatures() -> Unused,
        LLVMRustGetHostCPUName(_) -> Unused;
    "the features of other targets":
        LLVMAddClause(_ _),
        LLVMBuildLandingPad(_ _ _ _ _) -> Unused,
        LLVMBuildResume(_ _) -> Unused,
        LLVMDIBuilderCreateStaticMemberType(_ _ _ _ _ _ _ _ _ _) -> Unused,
        LLVMDIBuilderCreateTypedef(_ _ _ _ _ _ _ _) -> Unused,
        LLVMGetConstOpcode(_) -> Unused,
        LLVMGetOperand(_ _) -> Unused,
        LLVMRustPositionBuilderPastAllocas(_ _),
        LLVMScalableVectorType(_ _) -> Unused,
        LLVMSetCleanup(_ _),
        LLVMSetDLLStorageClass(_ _),
        LLVMSetExternallyInitialized(_ _);
}
