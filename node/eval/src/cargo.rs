//! Plans Cargo workspaces, whose manifests may be in the outputs of derivations.

use std::rc::Rc;

use cargo_plan::{
    Outline,
    project::{self, Request},
};
use jrsonnet_evaluator::{Error, ObjValueBuilder, Result, Val};
use protocol::glob::Glob;
use serde::Serialize;

use super::{
    Question, contents,
    error::Fault,
    handle::{self, Token},
    json,
    native::{self, Call},
    session::Session,
    warning,
};

/// The parts of a project's directory that are never sources.
const NOT_SOURCES: [&str; 2] = ["target", "**/.git"];

fn failed(session: &Session, why: impl std::fmt::Display, hint: Option<&str>) -> Error {
    session.fail(Fault::Runtime { message: format!("rust: {why}"), hint: hint.map(Into::into) })
}

/// Returns the outline of a handle, or `None` if it must be built first.
fn outline(session: &Session, handle: &Val) -> Result<Option<Outline>> {
    contents::ask(session, "rust", handle, Question::Outline)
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
    let options = json::write(session, &call.value(1)?, None, &mut |token| {
        Err(session.fail(Fault::Text { handle: token.described() }))
    })?;
    Ok((src, serde_json::from_str(&options).map_err(|e| failed(session, e, None))?))
}

/// Implements `cargoModules(src, options)`.
pub(super) fn modules(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let (src, request) = arguments(session, call)?;
    let workspace = outline(session, &src)?.ok_or(cargo_plan::Error::Incomplete);
    let found = workspace.and_then(|it| cargo_plan::modules::selected(&it, &request));
    Ok(to_jsonnet(&found.map_err(|e| failed(session, &e, e.hint()))?))
}

/// Uses a lock file that the source omits. The templates for libraries make Git ignore it.
fn supply_ignored_lock(
    session: &Session,
    source: &handle::Source,
    request: &Request,
    workspace: &mut Outline,
) {
    let read = |name: &str| {
        let bytes =
            session.read(&session.resolve(&source.path.join("Cargo.toml"), name).ok()?).ok()?;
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
    let Val::Func(fetch) = call.value(2)? else { return Ok(Val::Null) };

    let mut first_error = None;
    let mut workspace = outline(session, &src)?.ok_or(cargo_plan::Error::Incomplete);
    if let (Ok(workspace), Some(Token::Source(source))) = (&mut workspace, handle::token(&src)?) {
        supply_ignored_lock(session, &source, &request, workspace);
    }
    let mut vendored = ObjValueBuilder::new();
    for (name, directory) in workspace
        .as_ref()
        .map_or(Ok([].into()), Outline::vendored)
        .map_err(|e| failed(session, e, None))?
    {
        vendored.field(name).value(match handle::token(&src)? {
            Some(Token::Source(it)) => handle::source(
                session,
                call.at,
                it.path.join(directory),
                vec![],
                it.includes_ignored,
            ),
            _ => directory.into(),
        });
    }
    let vendored = Val::Obj(vendored.build());
    // The library that a group has pinned may be older.
    let takes_vendored = fetch.params_len() > 1;
    let plan = workspace.and_then(|workspace| {
        project::plan(&workspace, &request, &mut |package| {
            let found = match takes_vendored {
                true => native::apply(&fetch, &(to_jsonnet(package), vendored.clone())),
                false => native::apply(&fetch, &(to_jsonnet(package),)),
            };
            let found = found.and_then(|it| outline(session, &it));
            found.map_err(|error| _ = first_error.get_or_insert(error)).ok()?
        })
    });
    let plan = plan.map_err(|e| first_error.unwrap_or_else(|| failed(session, &e, e.hint())))?;
    plan.warnings.iter().for_each(|it| warning::send(it));
    let mut result = ObjValueBuilder::new();
    result.field("plan").value(to_jsonnet(&plan));
    result.field("src").value(src);
    result.field("vendored").value(vendored);
    Ok(Val::Obj(result.build()))
}
