//! Embeds `packages/` and its released versions, so that the program works without this repository.
//!
//! Several clones may share one target directory, so neither the generated code nor the
//! instructions for Cargo contain this clone's path.

use std::{env, fs, io, path::Path};

/// The packages directory, relative to this crate.
const PACKAGES: &str = "../packages";

/// The built-in sets of earlier releases, each as `HASH.nar.zst`.
const SETS: &str = "sets";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={PACKAGES}");
    let out = env::var_os("OUT_DIR").expect("Cargo sets the variable");
    let out = Path::new(&out);
    let mut files = Vec::new();
    collect("", &mut files)?;
    files.sort();
    let mut list = String::new();
    for (n, file) in files.iter().enumerate() {
        fs::write(out.join(n.to_string()), fs::read(Path::new(PACKAGES).join(file))?)?;
        list += &format!("({file:?}, include_bytes!(\"{n}\")),\n");
    }
    fs::write(out.join("packages.rs"), format!("&[{list}]"))?;
    embed_sets(out)
}

fn embed_sets(out: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={SETS}");
    let mut lines = Vec::new();
    for entry in fs::read_dir(SETS)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let Some(hash) = name.strip_suffix(".nar.zst") else { continue };
        fs::write(out.join(&name), fs::read(Path::new(SETS).join(&name))?)?;
        lines.push(format!("(\"nar:{hash}\", include_bytes!({name:?})),\n"));
    }
    lines.sort();
    fs::write(out.join("sets.rs"), format!("&[{}]", lines.concat()))
}

/// Collects the files needed to build the packages. `directory` is empty or ends with a slash.
fn collect(directory: &str, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new(PACKAGES).join(directory))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_source_of_seeds = directory == "stage0/" && name != "seeds";
        // Markdown files in deeper directories are inputs of checks.
        let is_manual = name.ends_with(".md") && directory.matches('/').count() <= 1;
        if is_source_of_seeds || is_manual || name.starts_with('.') {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => collect(&format!("{directory}{name}/"), files)?,
            false => files.push(format!("{directory}{name}")),
        }
    }
    Ok(())
}
