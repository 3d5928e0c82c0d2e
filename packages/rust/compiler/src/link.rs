//! The arguments of a link that only the compiler knows: dependencies, C libraries and exports. As
//! with the official rustc, they are for wasm-ld, or for `cc` if the target is native.
//!
//! The object file of a library, and the C libraries that it names, are next to its metadata.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rustc_codegen_ssa::{CrateInfo, NativeLib, back::link::try_find_native_static_library};
use rustc_hir::def_id::LOCAL_CRATE;
use rustc_middle::{
    middle::exported_symbols::SymbolExportLevel,
    ty::{SymbolName, TyCtxt},
};
use rustc_session::{
    Session,
    config::{Lto, OutputType},
};
use rustc_span::sym;
use rustc_structures::{CrateType, NativeLibKind};

/// Returns the arguments for a crate that is linked.
pub(crate) fn arguments(tcx: TyCtxt<'_>, info: &CrateInfo) -> Vec<String> {
    let sess = tcx.sess;
    let is_native = !sess.target.is_like_wasm;
    let is_module = !is_native
        && (info.crate_types.contains(&CrateType::Cdylib)
            || !sess.target.llvm_target.contains("wasi"));
    let has_lto = matches!(sess.lto(), Lto::Fat | Lto::Thin);
    let mut arguments = Vec::new();
    let mut libraries = Vec::new();
    // The standard library depends on both panic runtimes.
    let unwinds = is_native && sess.panic_strategy().unwinds();
    let unused = if unwinds { sym::panic_abort } else { sym::panic_unwind };
    for number in info.used_crates.iter().filter(|number| info.crate_name[*number] != unused) {
        let metadata = info.used_crate_source[number].paths().next().expect("a crate has a file");
        let archive = metadata.with_extension("rlib");
        let object = text(&metadata.with_extension("o"));
        if archive.exists() {
            // An rlib contains its C libraries, except for libc, which the caller adds.
            arguments.push(text(&archive));
            continue;
        }
        // As in an rlib, an unused object adds no custom sections and no constructors.
        match is_module && !has_lto {
            true => arguments.extend(["--start-lib".into(), object, "--end-lib".into()]),
            false => arguments.push(object),
        }
        for library in &info.native_libraries[number] {
            let bundled = Some(beside(metadata, library)).filter(|it| it.exists());
            libraries.push((library, bundled.or_else(|| find(sess, library))));
        }
    }
    for library in &info.used_libraries {
        let path = find(sess, library);
        // A program repeats the build script of its package's library.
        let content = |it: &Option<PathBuf>| fs::read(it.as_ref()?).ok();
        if !libraries.iter().any(|it| it.0.name == library.name && content(&it.1) == content(&path))
        {
            libraries.insert(0, (library, path));
        }
    }
    let for_linker = if is_native { "-Wl," } else { "" };
    for (library, path) in libraries {
        match (library.kind, path) {
            (NativeLibKind::WasmImportModule, _) => {}
            (NativeLibKind::Static { whole_archive: Some(true), .. }, Some(path)) => {
                arguments.push(format!("{for_linker}--whole-archive"));
                arguments.push(text(&path));
                arguments.push(format!("{for_linker}--no-whole-archive"));
            }
            (_, Some(path)) => arguments.push(text(&path)),
            // The sysroot may have the library.
            _ if (is_module || is_native) && library.cfg.is_none() => {
                arguments.push(format!("-l{}", library.name));
            }
            _ => {}
        }
    }
    if is_module {
        arguments.extend(exports(tcx, info).map(|name| format!("--export={name}")));
    }
    arguments.extend(sess.opts.cg.link_args.iter().cloned());
    arguments
}

/// Returns the unmangled symbols of all crates. `info` lists them only if rustc itself links.
fn exports<'t>(tcx: TyCtxt<'t>, info: &CrateInfo) -> impl Iterator<Item = SymbolName<'t>> {
    let crates = [&LOCAL_CRATE].into_iter().chain(&info.used_crates);
    (crates.filter(move |it| !tcx.is_compiler_builtins(**it)))
        .flat_map(move |it| tcx.exported_non_generic_symbols(*it))
        .filter(|(_, export)| export.level == SymbolExportLevel::C)
        .map(move |(symbol, _)| symbol.symbol_name_for_local_instance(tcx))
}

/// Copies the C libraries of a library to its output, since the files of its build script are lost.
pub(crate) fn bundle_libraries(tcx: TyCtxt<'_>, info: &CrateInfo) -> io::Result<()> {
    let metadata = tcx.output_filenames(()).path(OutputType::Metadata);
    for library in &info.used_libraries {
        if let Some(path) = find(tcx.sess, library) {
            fs::write(beside(metadata.as_path(), library), fs::read(path)?)?;
        }
    }
    Ok(())
}

/// Searches the directories of `-L`. The caller of the linker chooses the C library.
fn find(sess: &Session, library: &NativeLib) -> Option<PathBuf> {
    let name = library.name.as_str();
    try_find_native_static_library(sess, name, library.verbatim).filter(|_| name != "c")
}

fn beside(metadata: &Path, library: &NativeLib) -> PathBuf {
    metadata.with_file_name(format!("lib{}.a", library.name.as_str().replace('/', "-")))
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
