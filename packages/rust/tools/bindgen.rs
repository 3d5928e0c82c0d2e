//! Runs wasm-bindgen, and completes its output to an npm package. ../npm.libsonnet describes the job
//! on stdin. The official command cannot be compiled for WASI, because it includes a test server.

use std::{error::Error, fs, io, path::Path};

use serde_json::Value;
use wasm_bindgen_cli_support::Bindgen;

type Result = std::result::Result<(), Box<dyn Error>>;

const PACKAGE: &str = "/out/package.json";

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn generate(job: &Value) -> Result {
    let is_set = |name: &str| job["settings"][name] == true;
    let mut bindgen = Bindgen::new();
    match text(&job["host"]) {
        "web" => bindgen.web(true),
        "nodejs" => bindgen.nodejs(true),
        "no-modules" => bindgen.no_modules(true),
        "deno" => bindgen.deno(true),
        _ => bindgen.bundler(true),
    }?
    .input_path(text(&job["module"]))
    .out_name(text(&job["name"]))
    .typescript(job["typescript"] == true)
    .debug(is_set("debug-js-glue"))
    .demangle(is_set("demangle-name-section"))
    .keep_debug(is_set("dwarf-debug-info"))
    .omit_default_module_path(is_set("omit-default-module-path"))
    .split_linked_modules(is_set("split-linked-modules"))
    .generate("/out")?;
    Ok(())
}

/// Writes `package.json`, with the parts that only wasm-bindgen knows.
fn describe(mut package: Value) -> Result {
    if let Ok(written) = fs::read(PACKAGE) {
        // Early versions write the bare table.
        let written: Value = serde_json::from_slice(&written)?;
        package["dependencies"] = written.get("dependencies").unwrap_or(&written).clone();
    }
    if let Some(files) = package["files"].as_array_mut() {
        files.extend(Path::new("/out/snippets").exists().then(|| "snippets".into()));
    }
    Ok(fs::write(PACKAGE, format!("{package:#}\n"))?)
}

fn main() -> Result {
    let job: Value = serde_json::from_reader(io::stdin())?;
    generate(&job)?;
    if job["package"].is_object() {
        describe(job["package"].clone())?;
    }
    // `files copy` would keep a symlink, which leads nowhere in the package.
    for (to, from) in job["copies"].as_object().into_iter().flatten() {
        let content = fs::read(text(from)).map_err(|error| match fs::read_link(text(from)) {
            Ok(target) => format!("{from} is a symlink to {target:?}, which the source lacks"),
            Err(_) => format!("cannot read {from}: {error}"),
        })?;
        fs::write(Path::new("/out").join(to), content)?;
    }
    Ok(fs::write("/out/.gitignore", "*")?)
}
