//! Plans Cargo workspaces, whose manifests may be in the outputs of derivations.
//!
//! The evaluator cannot build. If it lacks the outline of an output, its answer lists that output
//! instead of the result. The caller builds the output, saves its outline, and evaluates again.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    rc::Rc,
};

use cargo_plan::{Options, Outline};
use jrsonnet_evaluator::{Error, ObjValueBuilder, Result, Val};
use protocol::{glob::Glob, id::DerivationId, name::Name, nar::Index};
use serde::Serialize;

use super::{
    error::Fault,
    handle::{self, Token},
    json, library,
    native::Call,
    read::describe,
    session::Session,
};

/// The parts of a project's directory that are never sources.
const NOT_SOURCES: [&str; 2] = ["target", "**/.git"];

fn outline_path(directory: &Path, derivation: &DerivationId, output: &Name) -> PathBuf {
    directory.join(format!("{}-{output}", derivation.to_hex()))
}

/// Saves the outline of an output in the directory [`super::Request::outlines`].
pub fn save_outline(
    directory: &Path,
    derivation: &DerivationId,
    output: &Name,
    archive: &store::Archive,
) -> io::Result<()> {
    let outline =
        Outline::of_archive(archive.index(), archive.bytes()).map_err(io::Error::other)?;
    fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(&serde_json::to_vec(&outline)?)?;
    file.persist(outline_path(directory, derivation, output))?;
    Ok(())
}

fn failed(session: &Session, why: impl std::fmt::Display, hint: Option<&str>) -> Error {
    session.fail(Fault::Runtime { message: format!("rust: {why}"), hint: hint.map(Into::into) })
}

/// Returns the outline of a handle, or `None` if it must be built first.
fn outline(session: &Session, handle: &Val) -> Result<Option<Outline>> {
    let fail = |why: &dyn std::fmt::Display| failed(session, why, None);
    let Some(token) = handle::token(handle)? else {
        return Err(fail(&format!(
            "`src` must be a source or a derivation, not {}",
            describe(handle)
        )));
    };
    if let Token::Source(source) = &token {
        // This makes the evaluation depend on the files.
        handle::pack(session, source)?;
        let mut archive = Vec::new();
        let path = session.request.host_path(&source.path);
        store::pack(&path, &source.exclude, &mut archive).map_err(|e| fail(&e))?;
        let index = Index::read(&archive).map_err(|e| fail(&e))?;
        return Outline::of_archive(&index, &archive).map(Some).map_err(|e| fail(&e));
    }
    let (node, output) = token.output().map_err(|e| fail(&e))?.expect("it is not a source");
    let derivation = handle::resolve(session, node)?;
    let Some(directory) = &session.request.outlines else { return Ok(None) };
    let saved = fs::read(outline_path(directory, &derivation, &output)).ok();
    let outline = saved.and_then(|json| serde_json::from_slice(&json).ok());
    if outline.is_none() {
        session.unbuilt.borrow_mut().insert((derivation, output));
    }
    Ok(outline)
}

fn to_jsonnet(value: &impl Serialize) -> Val {
    let json = serde_json::to_vec(value).and_then(|json| serde_json::from_slice(&json));
    json.expect("a plan has only strings as keys")
}

/// Implements `cargo(src, options, fetch)`. `fetch` returns the source of a package in the lock
/// file. The result has the fields `plan` and `src`.
pub(super) fn plan(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let mut src = call.value(0)?;
    if let Some(Token::Source(source)) = handle::token(&src)? {
        let exclude =
            source.exclude.iter().cloned().chain(NOT_SOURCES.into_iter().flat_map(Glob::new));
        src = handle::source(session, call.at, source.path.clone(), exclude.collect());
    }
    let options = json::write(session, &call.value(1)?, None, &mut |token| {
        Err(session.fail(Fault::Text { handle: token.described() }))
    })?;
    let options: Options = serde_json::from_str(&options).map_err(|e| failed(session, e, None))?;
    let Val::Func(fetch) = call.value(2)? else { return Ok(Val::Null) };

    let mut first_error = None;
    let workspace = outline(session, &src)?.ok_or(cargo_plan::Error::Incomplete);
    let plan = workspace.and_then(|workspace| {
        cargo_plan::plan(&workspace, &options, &mut |package| {
            let found = library::apply(&fetch, &(to_jsonnet(package),))
                .and_then(|it| outline(session, &it));
            found.map_err(|error| _ = first_error.get_or_insert(error)).ok()?
        })
    });
    let plan = plan.map_err(|e| first_error.unwrap_or_else(|| failed(session, &e, e.hint())))?;
    let mut result = ObjValueBuilder::new();
    result.field("plan").value(to_jsonnet(&plan));
    result.field("src").value(src);
    Ok(Val::Obj(result.build()))
}
