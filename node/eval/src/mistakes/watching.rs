//! Evaluates a project's files with their probes, and records what these report.

use std::{
    path::{Path, PathBuf},
    rc::Rc,
};

use jrsonnet_evaluator::{
    Result, State, Thunk, Val,
    error::ErrorKind,
    evaluate,
    parser::{ParserSettings, Source, SourceFile, SourcePath, parse},
};
use local::cache::Cache;

use super::probes::{self, Inserter};
use crate::{
    Request,
    native::{Call, Native, lazy},
    record::Layer,
    session::Session,
};

/// The evaluator accepts only text, so it gets this variable in place of a file with probes.
pub(crate) const STAND_IN: &str = "watched";

/// Returns `true` for a build file that the user can change, unlike those of a set or a release.
pub(crate) fn is_watched(request: &Request, path: &Path) -> bool {
    let cache = request.outlines.as_deref().and_then(Path::parent).map(Cache::new);
    request.set_key(path).is_empty()
        && cache.is_some_and(|cache| !cache.has_tree_with(&request.root))
}

/// Parses the file that [`take_file`] returns next.
pub(crate) fn load_file(session: &Session, path: PathBuf, text: &str) -> Result<()> {
    let source = Source::new(SourcePath::new(SourceFile::new(path)), text.into());
    let parsed = parse(text, &ParserSettings { source: source.clone() })
        .map_err(|error| ErrorKind::ImportSyntaxError { path: source, error: error.into() })?;
    let mut record = session.record.borrow_mut();
    record.parsed = Some(Inserter::new(&mut record).expression(&parsed));
    Ok(())
}

/// Returns the value of [`STAND_IN`], if the last file that was loaded has probes.
pub(crate) fn take_file(session: &Rc<Session>, state: State) -> Option<Thunk<Val>> {
    let file = session.record.borrow_mut().parsed.take()?;
    let probe = |name, parameters, note: fn(&Session, &Call<'_>) -> Result<()>| {
        let session = session.clone();
        Native::function(name, parameters, move |call| {
            if !session.is_closed() {
                note(&session, call)?;
            }
            Ok(Val::Bool(true))
        })
    };
    let on_read = probe(probes::READ, &["literal", "field"][..], note_read);
    let on_use = probe(probes::USE, &["literal", "object", "values"][..], note_use);
    Some(lazy(move || {
        let context = state.create_default_context(file.span().0);
        evaluate(context.with_var(probes::READ, on_read).with_var(probes::USE, on_use), &file)
    }))
}

fn position(call: &Call<'_>, argument: usize) -> Result<usize> {
    Ok(call.value(argument)?.as_num().expect("only probes can make this call") as usize)
}

fn note_read(session: &Session, call: &Call<'_>) -> Result<()> {
    let (literal, field) = (position(call, 0)?, position(call, 1)?);
    session.record.borrow_mut().literals[literal].fields[field].is_read = true;
    Ok(())
}

fn note_use(session: &Session, call: &Call<'_>) -> Result<()> {
    if let (Val::Obj(object), Val::Arr(values)) = (call.value(1)?, call.value(2)?) {
        let layer = Layer { literal: position(call, 0)?, object, values };
        session.record.borrow_mut().add_layer(layer);
    }
    Ok(())
}
