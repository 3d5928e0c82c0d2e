//! Reads the arguments of `assize.derivation` and `assize.fetch`.

use std::collections::BTreeSet;

use jrsonnet_evaluator::Result;
use protocol::{
    derivation::{Abi, Fetch, Limits, Recipe, Step},
    location::Location,
    name::Name,
    sri::Sri,
};

use crate::{json, read::Fields, session::Session};

/// The fields that `assize.derivation` accepts.
pub(super) const BUILD: &[&str] = &[
    "name",
    "abi",
    "steps",
    "inputs",
    "env",
    "stdin",
    "outputs",
    "executable",
    "limits",
    "mainProgram",
    "access",
    "description",
    "version",
];

/// The fields that a step can have.
const STEP: &[&str] = &["run", "args", "stdin", "stdout", "cwd"];

/// The fields that `limits` can have.
const LIMITS: &[&str] = &["memory", "seconds", "disk"];

/// The fields that `assize.fetch` accepts.
pub(super) const FETCH: &[&str] = &[
    "name",
    "url",
    "urls",
    "npm",
    "pypi",
    "crate",
    "debian",
    "go",
    "archive",
    "file",
    "hash",
    "executable",
    "description",
];

pub(super) fn read_recipe(
    session: &Session,
    fields: &Fields<'_>,
    outputs: &BTreeSet<Name>,
) -> Result<Recipe> {
    let abi = match fields.optional_text("abi")? {
        Some(name) => Abi::from_name(&name)
            .ok_or_else(|| fields.rule_error("abi", "expected `wasi-p1/1` or `wasi-p1/2`"))?,
        None => Abi::default(),
    };
    Ok(Recipe {
        abi,
        steps: read_steps(fields)?,
        env: fields.text_map("env")?,
        stdin: read_stdin(session, fields)?,
        outputs: outputs.clone(),
        executable: fields.globs("executable")?.iter().map(ToString::to_string).collect(),
    })
}

fn read_steps(fields: &Fields<'_>) -> Result<Vec<Step>> {
    let steps = fields.objects("steps", STEP)?.into_iter();
    steps
        .map(|step| {
            Ok(Step {
                run: step.path("run")?,
                args: step.texts("args")?,
                stdin: step.optional_path("stdin")?,
                stdout: step.optional_path("stdout")?,
                cwd: step.optional_path("cwd")?,
            })
        })
        .collect()
}

/// Returns the author's `stdin` object as single-line JSON.
fn read_stdin(session: &Session, fields: &Fields<'_>) -> Result<String> {
    let Some(document) = fields.document("stdin")? else {
        return Ok("{}".into());
    };
    json::write_data(session, &document)
}

pub(super) fn read_limits(fields: &Fields<'_>) -> Result<Limits> {
    let Some(limits) = fields.object("limits", LIMITS)? else {
        return Ok(Limits::default());
    };
    Ok(Limits {
        memory: limits.number("memory")?,
        seconds: limits.number("seconds")?,
        disk: limits.number("disk")?,
    })
}

pub(super) fn read_fetch(fields: &Fields<'_>) -> Result<Fetch> {
    let locations = read_locations(fields)?;
    let Some(first) = locations.first() else {
        return Err(fields.rule_error(
            "url",
            "one of `url`, `urls`, `npm`, `pypi`, `crate`, `debian`, `go` and `archive` is required",
        ));
    };
    let name = match fields.optional_text("name")? {
        Some(name) => Name::new(name).map_err(|error| fields.rule_error("name", error))?,
        None => Name::new(first.suggested_name()).map_err(|_| {
            fields.rule_error("name", "set a name, because none can be derived from the location")
        })?,
    };
    Ok(Fetch {
        name,
        locations: locations.iter().map(ToString::to_string).collect(),
        sri: Sri::from_lock_file(&fields.text("hash")?)
            .map_err(|error| fields.rule_error("hash", error))?,
        executable: fields.flag("executable")?,
    })
}

fn read_locations(fields: &Fields<'_>) -> Result<Vec<Location>> {
    let mut locations = Vec::new();
    let mut add = |field: &str, text: String| -> Result<()> {
        let location: Location = text.parse().map_err(|error| fields.rule_error(field, error))?;
        locations.push(location);
        Ok(())
    };
    if let Some(archive) = fields.optional_text("archive")? {
        add("archive", format!("nar:{}", archive.trim_start_matches("nar:")))?;
    }
    if let Some(package) = fields.optional_text("npm")? {
        add("npm", format!("npm:{package}"))?;
    }
    let file = fields.optional_text("file")?;
    match fields.optional_text("pypi")? {
        Some(package) => {
            let package = package.replacen("==", "@", 1);
            let file = file.map(|file| format!("#{file}")).unwrap_or_default();
            add("pypi", format!("pypi:{package}{file}"))?;
        }
        None if file.is_some() => {
            return Err(fields.rule_error("file", "only valid together with `pypi`"));
        }
        None => {}
    }
    for kind in ["crate", "debian", "go"] {
        if let Some(package) = fields.optional_text(kind)? {
            add(kind, format!("{kind}:{package}"))?;
        }
    }
    for url in fields.optional_text("url")?.into_iter().chain(fields.texts("urls")?) {
        if !(url.starts_with("https://") || url.starts_with("http://")) {
            return Err(fields
                .rule_error("url", format!("`{url}` must begin with `https://` or `http://`")));
        }
        add("url", url)?;
    }
    Ok(locations)
}
