//! Fixes for jrsonnet's standard library. They make a build file evaluate to the same value as in
//! go-jsonnet. `docs/jsonnet.md` lists the remaining differences.

use jrsonnet_evaluator::{
    Error, IStr, ObjValue, ObjValueBuilder, Result, Val,
    error::ErrorKind,
    function::FuncVal,
    val::{ArrValue, NumValue},
};

use super::{
    handle,
    native::{Call, Native, lazy},
    read::describe,
};

/// The characters that `std.trim` removes.
const BLANK: [char; 7] = [' ', '\t', '\n', '\u{c}', '\r', '\u{85}', '\u{a0}'];

/// Returns a copy of the `std` library with some functions fixed and others added.
pub(super) fn corrected(std: &ObjValue) -> Result<ObjValue> {
    let mut object = ObjValueBuilder::new();
    object.with_super(std.clone());
    let pi = NumValue::new(std::f64::consts::PI).expect("the number is finite");
    object.field("pi").hide().value(Val::Num(pi));
    let mut put = |name: &'static str, params: &[&'static str], body: Body| {
        object.field(name).hide().value(Native::function(name, params, body));
    };
    put("isNull", &["v"], Box::new(|call| Ok(Val::Bool(matches!(call.value(0)?, Val::Null)))));
    put("trim", &["str"], Box::new(|call| Ok(Val::string(text(call, 0)?.trim_matches(BLANK)))));
    put(
        "mergePatch",
        &["target", "patch"],
        Box::new(|call| merge_patch(&call.value(0)?, call.value(1)?)),
    );
    for name in ["parseJson", "parseYaml"] {
        let parse = function(std, name)?;
        put(
            name,
            &["str"],
            Box::new(move |call| {
                parse.evaluate_simple(
                    &(Val::string(text(call, 0)?.trim_start_matches('\u{feff}')),),
                    false,
                )
            }),
        );
    }
    for name in ["foldl", "foldr"] {
        let fold = function(std, name)?;
        put(
            name,
            &["func", "arr", "init"],
            Box::new(move |call| {
                let items = match call.value(1)? {
                    Val::Str(text) => characters(&text.into_flat()),
                    other => other,
                };
                fold.evaluate_simple(&(call.value(0)?, items, call.value(2)?), false)
            }),
        );
    }
    // jrsonnet accepts an empty separator, which matches at every character boundary.
    let split = function(std, "splitLimit")?;
    put(
        "split",
        &["str", "c"],
        Box::new(move |call| {
            let all = Val::Num(NumValue::new(-1.0).expect("the number is finite"));
            split.evaluate_simple(&(call.value(0)?, separator(call)?, all), false)
        }),
    );
    for (name, params) in [
        ("splitLimit", ["str", "c", "maxsplits"]),
        ("splitLimitR", ["str", "c", "maxsplits"]),
        ("strReplace", ["str", "from", "to"]),
    ] {
        let original = function(std, name)?;
        put(
            name,
            &params,
            Box::new(move |call| {
                original.evaluate_simple(&(call.value(0)?, separator(call)?, call.value(2)?), false)
            }),
        );
    }
    Ok(object.build())
}

type Body = Box<dyn Fn(&Call<'_>) -> Result<Val>>;

fn function(std: &ObjValue, name: &str) -> Result<FuncVal> {
    match std.get(IStr::from(name))? {
        Some(Val::Func(function)) => Ok(function),
        _ => Err(failed(format!("`std.{name}` does not exist"))),
    }
}

fn failed(message: String) -> Error {
    ErrorKind::RuntimeError(message.into()).into()
}

/// Returns an argument that must be a string.
fn text(call: &Call<'_>, number: usize) -> Result<IStr> {
    match call.value(number)? {
        Val::Str(text) => Ok(text.into_flat()),
        other => Err(failed(format!("expected a string, found {}", describe(&other)))),
    }
}

/// Returns the second argument, which must be a non-empty string.
fn separator(call: &Call<'_>) -> Result<Val> {
    let separator = text(call, 1)?;
    if separator.is_empty() {
        return Err(failed("the second argument must not be an empty string".into()));
    }
    Ok(Val::string(separator))
}

fn characters(text: &str) -> Val {
    Val::Arr(ArrValue::eager(
        text.chars().map(|character| Val::string(character.to_string())).collect(),
    ))
}

/// Implements RFC 7396. Fields are evaluated lazily. A derivation is treated as an atomic value,
/// even though it looks like an object.
fn merge_patch(target: &Val, patch: Val) -> Result<Val> {
    let Some(changes) = plain_object(&patch)? else { return Ok(patch) };
    let target = plain_object(target)?;
    let mut merged = ObjValueBuilder::new();
    let is_changed = |field: &IStr| changes.has_field(field.clone());
    for field in target.iter().flat_map(ObjValue::fields).filter(|field| !is_changed(field)) {
        let from = target.clone();
        let name = field.clone();
        merged.field(field).try_thunk(lazy(move || value(from.as_ref(), &name)))?;
    }
    for field in changes.fields() {
        let change = value(Some(&changes), &field)?;
        if !matches!(change, Val::Null) {
            let from = target.clone();
            let name = field.clone();
            let merge = move || merge_patch(&value(from.as_ref(), &name)?, change);
            merged.field(field).try_thunk(lazy(merge))?;
        }
    }
    Ok(Val::Obj(merged.build()))
}

/// Returns `val` if it is an object other than a derivation, an output or a source.
fn plain_object(val: &Val) -> Result<Option<ObjValue>> {
    Ok(if handle::token(val)?.is_some() { None } else { val.as_obj() })
}

/// Returns the value of a visible field, or null if there is none.
fn value(object: Option<&ObjValue>, field: &IStr) -> Result<Val> {
    match object.filter(|object| object.has_field(field.clone())) {
        Some(object) => Ok(object.get(field.clone())?.unwrap_or_default()),
        None => Ok(Val::Null),
    }
}
