//! Plans Cargo workspaces, whose manifests may be in the outputs of derivations.

use std::rc::Rc;

use cargo_plan::{
    Locked, Outline,
    project::{self, Planned, Request},
};
use jrsonnet_evaluator::{Error, ObjValueBuilder, Result, Val, function::FuncVal};
use protocol::glob::Glob;
use serde::Serialize;

use super::{
    Question, contents,
    error::Fault,
    handle::{self, Token},
    json,
    native::{self, Call},
    read::describe,
    session::Session,
    warning,
};

/// The parts of a project's directory that are never sources.
const NOT_SOURCES: [&str; 2] = ["target", "**/.git"];

fn failed(session: &Session, why: impl std::fmt::Display, hint: Option<&str>) -> Error {
    session.fail(Fault::Runtime { message: format!("rust: {why}"), hint: hint.map(Into::into) })
}

fn plan_error(session: &Session, error: &cargo_plan::Error) -> Error {
    failed(session, error, error.hint())
}

/// Returns the outline of a handle, or `None` if it must be built first.
fn outline(session: &Session, handle: &Val) -> Result<Option<Outline>> {
    contents::ask(session, "rust", handle, Question::Outline)
}

/// Returns the outline of the workspace, without which nothing can be planned.
fn workspace_outline(session: &Session, src: &Val) -> Result<Outline> {
    outline(session, src)?.ok_or_else(|| plan_error(session, &cargo_plan::Error::Incomplete))
}

fn to_jsonnet(value: &impl Serialize) -> Val {
    let json = serde_json::to_vec(value).and_then(|json| serde_json::from_slice(&json));
    json.expect("a plan has only strings as keys")
}

/// Returns the arguments `src` and `options`.
fn arguments(session: &Rc<Session>, call: &Call<'_>) -> Result<(Val, Request)> {
    let mut src = call.value(0)?;
    if let Some(Token::Source(source)) = handle::token(&src)? {
        let exclude =
            source.exclude.iter().cloned().chain(NOT_SOURCES.into_iter().flat_map(Glob::new));
        src = handle::source(
            session,
            call.at,
            source.path.clone(),
            exclude.collect(),
            source.includes_ignored,
        );
    }
    let options = json::write_data(session, &call.value(1)?)?;
    Ok((src, serde_json::from_str(&options).map_err(|error| failed(session, error, None))?))
}

/// Implements `cargoModules(src, options)`.
pub(super) fn modules(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let (src, request) = arguments(session, call)?;
    let modules = cargo_plan::modules::selected(&workspace_outline(session, &src)?, &request);
    Ok(to_jsonnet(&modules.map_err(|error| plan_error(session, &error))?))
}

/// Uses a lock file that the source omits. The templates for libraries make Git ignore it.
fn supply_ignored_lock(
    session: &Session,
    source: &handle::Source,
    request: &Request,
    workspace: &mut Outline,
) {
    let read = |name: &str| {
        let path = session.resolve(&source.path.join("Cargo.toml"), name).ok()?;
        let bytes = session.read(&path).ok()?;
        Some(protocol::text::decode_lossy(&bytes).into())
    };
    if project::supply_lock(workspace, request, read) {
        warning::send(
            "Git ignores `Cargo.lock`, which others need to reproduce this build; run `git add -f Cargo.lock`",
        );
    }
}

/// Implements `cargo(src, options, fetch, compiler)`. `fetch` returns the source of a package in the
/// lock file. The result has the fields `plan`, `src` and `vendored`. The latter maps `NAME-VERSION`
/// to a source, or to a directory in `src`.
pub(super) fn plan(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    if let Some(Token::Derivation(compiler)) = handle::token(&call.value(3)?)?
        && compiler.is_fetch()
    {
        let compiler = handle::resolve(session, &compiler)?;
        session.compilers.borrow_mut().insert(compiler);
    }
    let (src, request) = arguments(session, call)?;
    let fetch = match call.value(2)? {
        Val::Func(function) => function,
        other => {
            return Err(session.fail(Fault::Value {
                object: "cargo".into(),
                field: "fetch".into(),
                expected: "a function".into(),
                found: describe(&other),
            }));
        }
    };
    let mut workspace = workspace_outline(session, &src)?;
    if let Some(Token::Source(source)) = handle::token(&src)? {
        supply_ignored_lock(session, &source, &request, &mut workspace);
    }
    let vendored = vendored(session, call, &src, &workspace)?;
    let planned = plan_with_fetches(session, &workspace, &request, |package| {
        outline(session, &fetched_source(&fetch, package, &vendored)?)
    })?;
    for text in &planned.warnings {
        warning::send(text);
    }
    let mut result = ObjValueBuilder::new();
    result.field("plan").value(to_jsonnet(&planned));
    result.field("src").value(src);
    result.field("vendored").value(vendored);
    Ok(Val::Obj(result.build()))
}

/// Returns the field `vendored` of the result of [`plan`].
fn vendored(session: &Rc<Session>, call: &Call<'_>, src: &Val, workspace: &Outline) -> Result<Val> {
    let mut crates = ObjValueBuilder::new();
    for (name, directory) in workspace.vendored().map_err(|error| failed(session, error, None))? {
        crates.field(name).value(match handle::token(src)? {
            Some(Token::Source(source)) => {
                let path = source.path.join(directory);
                handle::source(session, call.at, path, Vec::new(), source.includes_ignored)
            }
            _ => directory.into(),
        });
    }
    Ok(Val::Obj(crates.build()))
}

/// Calls the library's function `fetch` for a package.
fn fetched_source(fetch: &FuncVal, package: &Locked, vendored: &Val) -> Result<Val> {
    // The library that a group has pinned may be older, and take only the package.
    if fetch.params_len() > 1 {
        native::apply(fetch, &(to_jsonnet(package), vendored.clone()))
    } else {
        native::apply(fetch, &(to_jsonnet(package),))
    }
}

/// Plans a workspace with a `fetch` that can fail. Its first error replaces that of the planner.
///
/// The planner continues after such an error, as it does after a package that is not built yet. One
/// evaluation can then ask for the outlines of all other packages.
fn plan_with_fetches(
    session: &Session,
    workspace: &Outline,
    request: &Request,
    fetch: impl Fn(&Locked) -> Result<Option<Outline>>,
) -> Result<Planned> {
    let mut fetch_errors = Vec::new();
    let planned = project::plan(workspace, request, &mut |package| {
        fetch(package).unwrap_or_else(|error| {
            fetch_errors.push(error);
            None
        })
    });
    match fetch_errors.into_iter().next() {
        Some(first) => Err(first),
        None => planned.map_err(|error| plan_error(session, &error)),
    }
}
