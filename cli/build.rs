//! Embeds `packages/` and its released versions, so that the program works without this repository.
//!
//! Several clones may share one target directory, so neither the generated code nor the
//! instructions for Cargo contain this clone's path.

use std::{env, fs, io, path::Path, process::Command};

// Cargo.toml says why these are dependencies.
use serde_json as _;
use wasmparser as _;

/// The packages directory, relative to this crate.
const PACKAGES: &str = "../packages";

/// The built-in sets of earlier releases, each as `HASH.nar.zst`. `order.txt` lists them, oldest first.
const SETS: &str = "sets";

const COMMIT_DIGITS: usize = 8;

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
    pack_relocations(out)?;

    let commit = commit().unwrap_or_else(|| "unknown commit".into());
    println!("cargo::rustc-env=COMPILED_COMMIT={commit}");
    embed_sets(out)
}

/// Returns the commit for `assize --version`.
fn commit() -> Option<String> {
    println!("cargo::rerun-if-env-changed=ASSIZE_COMMIT");
    if let Ok(commit) = env::var("ASSIZE_COMMIT") {
        return Some(commit);
    }

    // Each commit and each checkout extends this log. With a missing file, Cargo would compile the
    // crate every time.
    let log = rev_parse(&["--git-path", "logs/HEAD"])?;
    if Path::new(&log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    Some(rev_parse(&["HEAD"])?.get(..COMMIT_DIGITS)?.into())
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    // An unpacked source may lie inside another repository, which Git must not find.
    let output = Command::new("git")
        .args(["--git-dir=../.git", "rev-parse"])
        .args(arguments)
        .output()
        .ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().into())
}

/// Each start reads all relocations, of which unoptimized crates have many. Only a newer linker and
/// C library know their packed form, so a small program tries it first.
fn pack_relocations(out: &Path) -> io::Result<()> {
    const FLAG: &str = "-Wl,-z,pack-relative-relocs";
    let variable = |name| env::var(name).unwrap_or_default();
    let succeeds = |command: &mut Command| {
        command.current_dir(out).output().is_ok_and(|output| output.status.success())
    };
    fs::write(out.join("probe.rs"), "fn main() {}")?;
    // A released executable runs on other machines, so `dist/make` decides for it.
    if variable("PROFILE") == "debug"
        && variable("TARGET") == variable("HOST")
        && variable("CARGO_CFG_TARGET_OS") == "linux"
        && succeeds(
            Command::new(variable("RUSTC")).args(["probe.rs", &format!("-Clink-arg={FLAG}")]),
        )
        && succeeds(&mut Command::new(out.join("probe")))
    {
        println!("cargo::rustc-link-arg-bins={FLAG}");
    }
    Ok(())
}

fn embed_sets(out: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={SETS}");
    let mut lines = Vec::new();
    for hash in fs::read_to_string(Path::new(SETS).join("order.txt"))?.lines() {
        let name = format!("{}.nar.zst", hash.trim_start_matches("nar:"));
        fs::write(out.join(&name), fs::read(Path::new(SETS).join(&name))?)?;
        lines.push(format!("({hash:?}, include_bytes!({name:?})),\n"));
    }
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
