//! Reads sources and the outputs of derivations during an evaluation.
//!
//! The evaluator cannot build. If it lacks the answer to a question about an output, its result
//! lists that output. The caller builds the output, saves the answer, and evaluates again.

use std::{fs, rc::Rc};

use jrsonnet_evaluator::{Error, ObjValueBuilder, Result, Val, val::ArrValue};
use protocol::{glob::Glob, id::DerivationId, name::Name, nar::Index};
use serde::de::DeserializeOwned;

use super::{
    Question,
    answers::{HASH_BYTES, OpenQuestion, OutputUse, voted_archive},
    error::Fault,
    handle::{self, Token},
    native::Call,
    read::{Fields, describe},
    session::Session,
};

fn failed(session: &Session, function: &str, why: impl std::fmt::Display) -> Error {
    session.fail(Fault::Runtime { message: format!("{function}: {why}"), hint: None })
}

/// Answers a question about a handle. Returns `None` if the handle must be built first.
pub(super) fn ask<T: DeserializeOwned>(
    session: &Session,
    function: &str,
    handle: &Val,
    question: Question,
) -> Result<Option<T>> {
    let fail = |why: &dyn std::fmt::Display| failed(session, function, why);
    let Some(token) = handle::token(handle)? else {
        let found = describe(handle);
        return Err(fail(&format!("`src` must be a source or a derivation, not {found}")));
    };
    let answer = if let Token::Source(source) = &token {
        // This makes the evaluation depend on the files.
        handle::pack(session, source)?;
        let patterns = source.patterns(session).map_err(|fault| session.fail(fault))?;
        let mut archive = Vec::new();
        local::originals::pack(&session.request.host_path(&source.path), &patterns, &mut archive)
            .map_err(|error| fail(&error))?;
        let index = Index::read(&archive).map_err(|error| fail(&error))?;
        serde_json::from_slice(&question.answer(&index, &archive)).ok()
    } else {
        let selected = token.output().map_err(|why| fail(&why))?;
        let (node, output) = selected.expect("the handle is not a source");
        saved_answer(session, handle::resolve(session, node)?, output, question)
    };
    answer.transpose().map_err(|why| fail(&format!("{why} in {}", token.described())))
}

/// The answer to a question, or the reason why the archive has none.
type Answer<T> = std::result::Result<T, String>;

/// Returns the answer about an output, and records its use. Without an answer, records the question.
fn saved_answer<T: DeserializeOwned>(
    session: &Session,
    derivation: DerivationId,
    output: Name,
    question: Question,
) -> Option<Answer<T>> {
    let directory = session.request.outlines.as_ref()?;
    let saved = fs::read(question.path(directory, &derivation, &output)).unwrap_or_default();
    let voted = voted_archive(&saved);
    let json = if voted.is_some() { &saved[HASH_BYTES..] } else { &saved[..] };
    let answer = serde_json::from_slice(json).ok();
    if answer.is_some() {
        session.reads.borrow_mut().insert(OutputUse { derivation, output, question, voted });
    } else {
        session.unbuilt.borrow_mut().insert(OpenQuestion { derivation, output, question });
    }
    answer
}

/// Answers a question about the first argument of a call. Fails if there is no answer yet.
fn require<T: DeserializeOwned>(
    session: &Session,
    function: &str,
    call: &Call<'_>,
    question: Question,
) -> Result<T> {
    let answer = ask(session, function, &call.value(0)?, question)?;
    answer.ok_or_else(|| failed(session, function, "outputs of derivations cannot be read here"))
}

/// Returns the arguments from `first` on, as fields with the given names.
fn arguments<'s>(
    session: &'s Session,
    function: &'s str,
    call: &Call<'_>,
    first: usize,
    names: &[&str],
) -> Result<Fields<'s>> {
    let mut args = ObjValueBuilder::new();
    for (number, name) in (first..).zip(names) {
        args.field(*name).value(call.value(number)?);
    }
    Fields::new(session, function, args.build(), names)
}

/// Implements `glob(src, patterns, exclude=[])`.
pub(super) fn glob(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let args = arguments(session, "glob", call, 1, &["patterns", "exclude"])?;
    let patterns = args.globs("patterns")?;
    let exclude = args.globs("exclude")?;
    let mut files: Vec<String> = require(session, "glob", call, Question::Files)?;
    files.retain(|path| {
        let matches = |glob: &Glob| glob.matches(path.as_bytes());
        patterns.iter().any(matches) && !exclude.iter().any(matches)
    });
    Ok(Val::Arr(ArrValue::eager(files.into_iter().map(Val::from).collect())))
}

/// Implements `read(src, path)`.
pub(super) fn read(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let path = arguments(session, "read", call, 1, &["path"])?.text("path")?;
    require::<String>(session, "read", call, Question::Text(path)).map(Val::from)
}

/// Implements `parseToml(text)`.
pub(super) fn parse_toml(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let text = arguments(session, "parseToml", call, 0, &["text"])?.text("text")?;
    let document = cargo_plan::parse_toml(&protocol::text::decode_lossy(text.as_bytes()))
        .map_err(|why| toml_error(session, &text, &why))?;
    serde_json::from_slice(document.to_string().as_bytes())
        .map_err(|error| failed(session, "parseToml", error))
}

/// Returns the error for invalid TOML. If the text is that of an imported file, the error names it.
fn toml_error(session: &Session, text: &str, why: &str) -> Error {
    let Some(file) = session.file_with(text) else { return failed(session, "parseToml", why) };
    let message = format!("invalid TOML in {why}");
    let hint = "repair the file, or let the program that wrote it write it again";
    session.fail_in_data(&file, Fault::Runtime { message, hint: Some(hint.into()) })
}
