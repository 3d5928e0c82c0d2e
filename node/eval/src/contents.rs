//! Reads sources and the outputs of derivations during an evaluation.
//!
//! The evaluator cannot build. If it lacks the answer to a question about an output, its result
//! lists that output. The caller builds the output, saves the answer, and evaluates again.

use std::{fs, rc::Rc};

use jrsonnet_evaluator::{Error, ObjValueBuilder, Result, Val, val::ArrValue};
use protocol::nar::Index;
use serde::de::DeserializeOwned;

use super::{
    Question,
    answers::{HASH_BYTES, OutputUse, voted_archive},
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
    let parse =
        |json: Vec<u8>| serde_json::from_slice::<std::result::Result<T, String>>(&json).ok();
    let answer = if let Token::Source(source) = &token {
        // This makes the evaluation depend on the files.
        handle::pack(session, source)?;
        let mut archive = Vec::new();
        let path = session.request.host_path(&source.path);
        local::originals::pack(
            &path,
            &source.patterns(session).map_err(|it| session.fail(it))?,
            &mut archive,
        )
        .map_err(|e| fail(&e))?;
        parse(question.answer(&Index::read(&archive).map_err(|e| fail(&e))?, &archive))
    } else {
        let (node, output) = token.output().map_err(|e| fail(&e))?.expect("it is not a source");
        let derivation = handle::resolve(session, node)?;
        let Some(directory) = &session.request.outlines else { return Ok(None) };
        let mut saved =
            fs::read(question.path(directory, &derivation, &output)).unwrap_or_default();
        let voted = voted_archive(&saved);
        let answer = parse(saved.split_off(voted.map_or(0, |_| HASH_BYTES)));
        match answer {
            None => session.unbuilt.borrow_mut().insert((derivation, output, question)),
            Some(_) => {
                session.reads.borrow_mut().insert(OutputUse { derivation, output, question, voted })
            }
        };
        answer
    };
    answer.transpose().map_err(|why| fail(&format!("{why} in {}", token.described())))
}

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
    let (patterns, exclude) = (args.globs("patterns")?, args.globs("exclude")?);
    let mut files: Vec<String> = require(session, "glob", call, Question::Files)?;
    files.retain(|path| {
        let matches = |glob: &protocol::glob::Glob| glob.matches(path.as_bytes());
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
    let fail = |why: String| failed(session, "parseToml", why);
    let json = cargo_plan::parse_toml(&protocol::text::decode_lossy(text.as_bytes()))
        .map_err(|why| match session.file_with(&text) {
            Some(file) => session.fail_in_data(
                &file,
                Fault::Runtime {
                    message: format!("invalid TOML in {why}"),
                    hint: Some(
                        "repair the file, or let the program that wrote it write it again".into(),
                    ),
                },
            ),
            None => fail(why),
        })?
        .to_string();
    serde_json::from_slice(json.as_bytes()).map_err(|e| fail(e.to_string()))
}
