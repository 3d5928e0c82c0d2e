//! The native functions that `assize.libsonnet` uses, and the global variables available to every
//! file.
//!
//! The library calls these functions through the variable `native`, which no other file can use. If
//! a helper in the library fails, the error should point to the author's call to that helper. For
//! this purpose, [`located`] wraps the helper and passes it the location of the call.

use std::{
    any::Any,
    rc::{Rc, Weak},
};

use jrsonnet_evaluator::{
    Context, ContextBuilder, ContextInitializer, ObjValueBuilder, Result, State, Thunk, Val,
    function::{CallLocation, TlaArg},
    parser::{Source, SourceVirtual, Span},
    trace::PathResolver,
};
use jrsonnet_gcmodule::Trace;
use jrsonnet_stdlib::{ContextInitializer as Std, TracePrinter};
use protocol::glob::Glob;

use super::{
    contents,
    error::Fault,
    handle,
    imports::LIBRARY,
    mistakes::watching,
    native::{Call, Native, Opaque, apply, lazy},
    read::{Fields, describe},
    session::{Session, project_file, span_location},
    standard, stderr,
};

/// The global variables: `std` in all files, and `native` in the library.
#[derive(Trace)]
pub(super) struct Globals {
    std: Std,
    native: Val,
    #[trace(skip)]
    session: Rc<Session>,
}

impl Globals {
    pub(super) fn new(session: &Rc<Session>) -> Self {
        // File paths are already relative to the root. `Absolute` leaves them unchanged.
        let std = Std::new(PathResolver::Absolute);
        std.settings_mut().trace_printer = Box::new(Traces(Rc::downgrade(session)));
        Self { std, native: natives(session), session: session.clone() }
    }
}

impl ContextInitializer for Globals {
    fn reserve_vars(&self) -> usize {
        2
    }

    fn initialize(&self, state: State, file: Source) -> Context {
        let mut builder = ContextBuilder::with_capacity(state.clone(), self.reserve_vars());
        match watching::take_file(&self.session, state) {
            Some(value) => _ = builder.bind(watching::STAND_IN, value),
            None => self.populate(file, &mut builder),
        }
        builder.build()
    }

    fn populate(&self, file: Source, builder: &mut ContextBuilder) {
        self.session.activity.parsed();
        let virtual_file = file.source_path().downcast_ref::<SourceVirtual>();
        if virtual_file.is_some_and(|SourceVirtual(name)| &**name == LIBRARY) {
            builder.bind("native", Thunk::evaluated(self.native.clone()));
        }
        let mut original = ContextBuilder::dangerous_empty_state();
        self.std.populate(file, &mut original);
        let original = original.build();
        builder.bind(
            "std",
            lazy(move || match original.binding("std".into())?.evaluate()? {
                Val::Obj(std) => Ok(Val::Obj(standard::corrected(&std)?)),
                other => Ok(other),
            }),
        );
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// Sends the output of `std.trace` to the parent process.
struct Traces(Weak<Session>);

impl TracePrinter for Traces {
    fn print_trace(&self, loc: CallLocation<'_>, value: jrsonnet_evaluator::IStr) {
        if self.0.upgrade().is_some_and(|session| session.is_closed()) {
            return;
        }
        match loc.0.and_then(span_location) {
            Some(at) => stderr::trace(&format!("{}:{}: {value}", at.file, at.line)),
            None => stderr::trace(&value),
        }
    }
}

fn natives(session: &Rc<Session>) -> Val {
    let mut object = ObjValueBuilder::new();
    let mut put = |name: &'static str, params: &[&'static str], body: Body| {
        let session = session.clone();
        let function = Native::function(name, params, move |call| body(&session, call));
        object.field(name).hide().value(function);
    };
    put("derivation", &["args"], |session, call| {
        handle::build(session, call.at, object_arg(session, "derivation", &call.value(0)?)?)
    });
    put("derivationAt", &["at", "args"], |session, call| {
        let at = reveal_location(&call.value(0)?);
        handle::build(session, at.as_ref(), object_arg(session, "derivation", &call.value(1)?)?)
    });
    put("fetch", &["args"], |session, call| {
        handle::fetch(session, call.at, object_arg(session, "fetch", &call.value(0)?)?)
    });
    put("source", &["path", "?exclude", "?includeIgnored"], source);
    put("check", &["what", "args", "known", "required"], check);
    put("cargo", &["src", "options", "fetch", "?compiler"], super::cargo::plan);
    put("cargoModules", &["src", "options"], super::cargo::modules);
    put("checkout", &["origin", "namedBy"], super::checkout::source);
    put("glob", &["src", "patterns", "?exclude"], contents::glob);
    put("read", &["src", "path"], contents::read);
    put("parseToml", &["text"], contents::parse_toml);
    put("package", &["build", "package"], |session, call| {
        let package = object_arg(session, "package", &call.value(1)?)?;
        handle::package(session, &call.value(0)?, package)
    });
    put("mainProgram", &["handle"], |session, call| match handle::token(&call.value(0)?)? {
        Some(handle::Token::Derivation(node)) => {
            Ok(node.metadata(session, "mainProgram")?.map_or(Val::Null, Val::from))
        }
        _ => Ok(Val::Null),
    });
    put("located", &["name", "helper"], located);
    Val::Obj(object.build())
}

type Body = fn(&Rc<Session>, &Call<'_>) -> Result<Val>;

fn object_arg(
    session: &Session,
    function: &str,
    val: &Val,
) -> Result<jrsonnet_evaluator::ObjValue> {
    match val {
        Val::Obj(object) => Ok(object.clone()),
        other => Err(session.fail(Fault::Value {
            object: function.to_owned(),
            field: "args".to_owned(),
            expected: "an object".to_owned(),
            found: describe(other),
        })),
    }
}

fn reveal_location(at: &Val) -> Option<Span> {
    Opaque::<Option<Span>>::reveal(at).flatten()
}

/// Implements `source(path, exclude=[], includeIgnored=false)`. The path is relative to the file
/// that contains the call.
fn source(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let mut args = ObjValueBuilder::new();
    args.field("path").value(call.value(0)?);
    args.field("exclude").value(call.value(1)?);
    args.field("includeIgnored").value(call.value(2)?);
    let args =
        Fields::new(session, "source", args.build(), &["path", "exclude", "includeIgnored"])?;
    let path = args.text("path")?;
    let exclude: Vec<Glob> = args.globs("exclude")?;
    let refused = |why: String| session.fail(Fault::Source { path: path.clone(), why });
    let Some(file) = call.at.and_then(|Span(file, ..)| project_file(file.source_path())) else {
        return Err(refused(
            "call `assize.source` directly instead of passing it to a function of `std`".into(),
        ));
    };
    let resolved = session.resolve(file, &path).map_err(refused)?;
    Ok(handle::source(session, call.at, resolved, exclude, args.flag("includeIgnored")?))
}

/// Implements `check(what, args, known, required)`. Returns true, or fails if a field is unknown or
/// a required field is missing.
fn check(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let Val::Str(function) = call.value(0)? else {
        return Ok(Val::Null);
    };
    let function = function.into_flat();
    let names = |val: Val| -> Result<Vec<String>> {
        let Val::Arr(array) = val else {
            return Ok(Vec::new());
        };
        array.iter().map(|name| Ok(name?.to_string()?.to_string())).collect()
    };
    let known = names(call.value(2)?)?;
    let required = names(call.value(3)?)?;
    let known: Vec<&str> = known.iter().chain(&required).map(String::as_str).collect();
    let args = object_arg(session, &function, &call.value(1)?)?;
    Fields::new(session, &*function, args, &known)?.check_required(&required)?;
    Ok(Val::Bool(true))
}

/// Implements `located(name, function(at, args) …)`. Returns a function with the parameter `args`.
/// When that function is called, it passes the location of the call and `args` to the helper.
fn located(_: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let (Val::Str(name), Val::Func(helper)) = (call.value(0)?, call.value(1)?) else {
        return Ok(Val::Null);
    };
    Ok(Native::function(name.into_flat(), &["args"], move |call| {
        let at = TlaArg::Val(Opaque::hide(call.at.cloned()));
        let args = TlaArg::Lazy(call.arg(0).unwrap_or_default());
        apply(&helper, &(at, args))
    }))
}
