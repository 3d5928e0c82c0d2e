//! A code generator that lets `rustc_codegen_llvm` build IR, and then writes that IR as text.
//!
//! `--emit=llvm-ir=NAME.ll` also writes `NAME.link`, with the arguments for the linker.

use std::{
    any::Any,
    fs::{self, File},
    io::{self, BufWriter},
    path::Path,
};

use rustc_codegen_llvm::LlvmCodegenBackend;
use rustc_codegen_ssa::{
    CompiledModules, CrateInfo, TargetConfig, base,
    traits::{CodegenBackend, ExtraBackendMethods as _},
};
use rustc_hir::def_id::LOCAL_CRATE;
use rustc_metadata::EncodedMetadata;
use rustc_middle::{dep_graph::WorkProductMap, ty::TyCtxt};
use rustc_session::{
    CodegenBackendInit, EarlySession, IncrCompSession, Session,
    config::{OutputFilenames, OutputType, PrintRequest},
    generate_proc_macro_decls_symbol,
};
use rustc_structures::CrateType;

use crate::link;

const LLVM: LlvmCodegenBackend = LlvmCodegenBackend(());

pub(crate) struct Backend;

impl CodegenBackend for Backend {
    fn name(&self) -> &'static str {
        LLVM.name()
    }

    fn init(&mut self, sess: &EarlySession) -> CodegenBackendInit {
        let mut llvm = LLVM;
        CodegenBackendInit { thin_lto_supported: false, ..llvm.init(sess) }
    }

    fn print(&self, request: &PrintRequest, out: &mut String, sess: &Session) {
        LLVM.print(request, out, sess);
    }

    fn target_config(&self, sess: &EarlySession) -> TargetConfig {
        LLVM.target_config(sess)
    }

    fn target_cpu(&self, sess: &Session) -> String {
        LLVM.target_cpu(sess)
    }

    fn codegen_crate(&self, tcx: TyCtxt<'_>) -> Box<dyn Any> {
        for unit in tcx.collect_and_partition_mono_items(()).codegen_units {
            // Without this, inline assembly would carry positions that only this process knows.
            let is_compiled_later = true;
            LLVM.compile_codegen_unit(tcx, unit.name(), is_compiled_later);
        }
        if let Some(kind) = base::allocator_kind_for_codegen(tcx) {
            LLVM.codegen_allocator(tcx, "allocator", &base::allocator_shim_contents(tcx, kind));
        }
        let macros = generate_proc_macro_decls_symbol(tcx.stable_crate_id(LOCAL_CRATE));
        llvm_text::add_alias("PROC_MACROS", &macros);
        tcx.dcx().abort_if_errors();

        let crate_info = CrateInfo::new(tcx, self.target_cpu(tcx.sess));
        let path = tcx.output_filenames(()).path(OutputType::LlvmAssembly);
        if let Err(error) = write(tcx, &crate_info, path.as_path()) {
            tcx.dcx().fatal(format!("cannot write `{}`: {error}", path.as_path().display()));
        }
        Box::new(CompiledModules { modules: Vec::new(), allocator_module: None })
    }

    fn join_codegen(
        &self,
        _: Box<dyn Any>,
        _: &Session,
        _: Option<&IncrCompSession>,
        _: &OutputFilenames,
        _: &CrateInfo,
    ) -> (CompiledModules, WorkProductMap) {
        unreachable!("`codegen_crate` returns finished results")
    }

    fn link(
        &self,
        _: &Session,
        _: CompiledModules,
        _: CrateInfo,
        _: EncodedMetadata,
        _: &OutputFilenames,
    ) {
    }
}

fn write(tcx: TyCtxt<'_>, info: &CrateInfo, path: &Path) -> io::Result<()> {
    llvm_text::write(BufWriter::with_capacity(1 << 20, File::create(path)?))?;
    if info.crate_types == [CrateType::Rlib] {
        return link::bundle_libraries(tcx, info);
    }
    let arguments = link::arguments(tcx, info);
    let quoted = |it: &String| format!("\"{}\"\n", it.replace('\\', "\\\\").replace('"', "\\\""));
    fs::write(path.with_extension("link"), String::from_iter(arguments.iter().map(quoted)))
}
