//! Functions and lazy values that are implemented in Rust and used by Jsonnet code.

use std::{any::Any, rc::Rc};

use jrsonnet_evaluator::{
    Context, ContextBuilder, Error, IStr, Result, Thunk, Val,
    function::{
        ArgsLike, CallLocation, FuncVal,
        builtin::{Builtin, BuiltinParam, ParamDefault, ParamName},
        parse::parse_builtin_call,
    },
    parser::Span,
    val::ThunkValue,
};
use jrsonnet_gcmodule::Trace;

/// A call to a native function.
pub(super) struct Call<'a> {
    /// The location of the call, or `None` if a native function made the call.
    pub(super) at: Option<&'a Span>,
    args: Vec<Option<Thunk<Val>>>,
}

impl Call<'_> {
    /// Returns argument `number` unevaluated, or `None` if it was omitted.
    pub(super) fn arg(&self, number: usize) -> Option<Thunk<Val>> {
        self.args.get(number).cloned().flatten()
    }

    /// Evaluates argument `number`. Returns null if it was omitted.
    pub(super) fn value(&self, number: usize) -> Result<Val> {
        self.arg(number).map_or(Ok(Val::Null), |thunk| thunk.evaluate())
    }
}

type Body = dyn Fn(&Call<'_>) -> Result<Val>;

/// A function implemented in Rust.
///
/// The garbage collector does not trace the values that `body` captures, so reference cycles that
/// involve them are never freed. This is harmless, because the process exits after one evaluation.
#[derive(Trace)]
pub(super) struct Native {
    name: IStr,
    params: Vec<BuiltinParam>,
    #[trace(skip)]
    body: Rc<Body>,
}

impl Native {
    /// Creates a function. A parameter whose name begins with `?` is optional.
    pub(super) fn function(
        name: impl Into<IStr>,
        params: &[&'static str],
        body: impl Fn(&Call<'_>) -> Result<Val> + 'static,
    ) -> Val {
        let param = |written: &&'static str| {
            let optional = written.strip_prefix('?');
            let name = ParamName::new_static(optional.unwrap_or(written));
            BuiltinParam::new(name, ParamDefault::exists(optional.is_some()))
        };
        let params = params.iter().map(param).collect();
        Val::Func(FuncVal::builtin(Self { name: name.into(), params, body: Rc::new(body) }))
    }
}

impl Builtin for Native {
    fn name(&self) -> &str {
        &self.name
    }

    fn params(&self) -> &[BuiltinParam] {
        &self.params
    }

    fn call(&self, ctx: Context, loc: CallLocation<'_>, args: &dyn ArgsLike) -> Result<Val> {
        let args = parse_builtin_call(ctx, &self.params, args, false)?;
        (self.body)(&Call { at: loc.0, args })
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// A value that Jsonnet code can store and pass around, but neither create nor inspect. To Jsonnet
/// code, it looks like a function that cannot be called.
#[derive(Trace)]
pub(super) struct Opaque<T: 'static>(#[trace(skip)] pub(super) T);

impl<T: 'static> Opaque<T> {
    pub(super) fn hide(value: T) -> Val {
        Val::Func(FuncVal::builtin(Self(value)))
    }
}

impl<T: Clone + 'static> Opaque<T> {
    /// Returns the hidden value if `val` contains a `T`.
    pub(super) fn reveal(val: &Val) -> Option<T> {
        let Val::Func(FuncVal::Builtin(builtin)) = val else {
            return None;
        };
        (***builtin).as_any().downcast_ref::<Self>().map(|Self(hidden)| hidden.clone())
    }
}

impl<T: 'static> Builtin for Opaque<T> {
    fn name(&self) -> &str {
        "handle"
    }

    fn params(&self) -> &[BuiltinParam] {
        &[]
    }

    fn call(&self, _: Context, _: CallLocation<'_>, _: &dyn ArgsLike) -> Result<Val> {
        Err(Error::new(jrsonnet_evaluator::error::ErrorKind::RuntimeError("not a function".into())))
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// A value that is computed when Jsonnet code first needs it.
#[derive(Trace)]
struct Lazy(#[trace(skip)] Box<dyn FnOnce() -> Result<Val>>);

impl ThunkValue for Lazy {
    type Output = Val;

    fn get(self: Box<Self>) -> Result<Val> {
        (self.0)()
    }
}

pub(super) fn lazy(make: impl FnOnce() -> Result<Val> + 'static) -> Thunk<Val> {
    Thunk::new(Lazy(Box::new(make)))
}

/// Calls a Jsonnet function from Rust.
pub(super) fn apply(
    function: &FuncVal,
    args: &dyn jrsonnet_evaluator::function::ArgsLike,
) -> Result<Val> {
    let empty_context = ContextBuilder::dangerous_empty_state().build();
    function.evaluate(empty_context, CallLocation::native(), args, false)
}
