//! Finds the programs, libraries and headers that a build system has made.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use super::{
    Work,
    recipe::Products,
    record::{Archive, Program, file_name, hash},
    source::files,
};

/// Directories of installed files that no program reads when it runs.
const UNUSED: [&str; 6] = ["man", "doc", "info", "pkgconfig", "cmake", "aclocal"];

/// Returns the installed products, and the other installed files that the package may need. If
/// nothing was installed, the products are all programs and libraries in the source tree.
pub(super) fn find(work: &Work, linked: &[Program]) -> io::Result<(Products, Vec<PathBuf>)> {
    let tree = work.path("src");
    let is_installed = !files(&work.path("installed"))?.is_empty();
    let root = if is_installed { work.path("installed") } else { tree.clone() };
    let sources = files(&tree)?;
    let mut products = Products::default();
    let mut archives = BTreeMap::new();
    let mut others = Vec::new();
    for path in files(&root)?.into_iter().filter(|path| !is_below(path, "CMakeFiles")) {
        let content = fs::read(root.join(&path))?;
        let digest = hash(&content);
        if let Some(program) = linked.iter().rfind(|program| program.hash == digest) {
            let name = file_name(&path);
            products.programs.insert(name.trim_end_matches(".wasm").into(), program.clone());
        } else if content.starts_with(b"!<arch>\n") {
            let archive = Archive::read(&root.join(&path))?;
            archives.insert(archive.name.clone(), archive);
        } else if is_installed && is_below(&path, "include") {
            let to: PathBuf = path.iter().skip_while(|name| *name != "include").skip(1).collect();
            let from = origin(&tree, &sources, &to, &content)?;
            products.headers.insert(to.to_string_lossy().into(), from.to_string_lossy().into());
        } else if is_installed
            && path.extension().is_none_or(|extension| extension != "la")
            && !UNUSED.iter().any(|directory| is_below(&path, directory))
        {
            others.push(Path::new("/").join(path));
        }
    }
    products.libraries = archives.into_values().collect();
    Ok((products, others))
}

fn is_below(path: &Path, directory: &str) -> bool {
    path.parent().is_some_and(|parent| parent.iter().any(|name| name == directory))
}

/// Returns the file in `tree` from which a header was installed. Creates one if the installation
/// has changed the header.
fn origin(tree: &Path, sources: &[PathBuf], header: &Path, content: &[u8]) -> io::Result<PathBuf> {
    for source in sources.iter().filter(|source| source.file_name() == header.file_name()) {
        if fs::read(tree.join(source)).is_ok_and(|found| found == content) {
            return Ok(source.clone());
        }
    }
    let path = Path::new("installed-headers").join(header);
    super::write(&tree.join(&path), content)?;
    Ok(path)
}
