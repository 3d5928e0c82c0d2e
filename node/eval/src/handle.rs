//! Handles: the small objects that represent sources, derivations and their outputs in Jsonnet
//! code.
//!
//! ```text
//! assize.derivation({…}) ── handle (only the names of its outputs are evaluated)
//!                             │ when needed as an input or a root, or for its `drv`
//!                             ▼
//!                          resolve ── Derivation, registered in the session ──▶ DerivationId
//! ```
//!
//! A handle is identified by a [`Token`] in a hidden field. Jsonnet code can copy tokens but not
//! create them, so a derivation cannot be forged.

mod arguments;
pub(super) mod declarations;
mod resolution;

use std::{cell::Cell, collections::BTreeSet, path::PathBuf, rc::Rc};

use access::{Access, PERMISSIONS_MAX, Permission};
use jrsonnet_evaluator::{
    IStr, ObjValue, ObjValueBuilder, Result, ResultExt, Thunk, Unbound, Val,
    parser::{Span, Visibility},
    val::ArrValue,
};
use jrsonnet_gcmodule::Trace;
use protocol::{
    glob::Glob,
    id::{DerivationId, NarHash},
    name::Name,
};

pub(super) use self::resolution::resolve;
use super::{
    error::Fault,
    native::{Opaque, lazy},
    read::{Fields, describe, name_of},
    session::{Base, Session},
};

/// The hidden field that makes an object a handle.
const TOKEN: &str = "$assize";

/// The only visible field of a handle. Evaluating it always fails, which prevents the handle from
/// being converted to a string.
const NO_TEXT: &str = "$text";

/// Fields of a handle. These names cannot be used for outputs.
const RESERVED: [&str; 3] = ["name", "drv", "outputs"];

/// The identity of a handle.
#[derive(Clone)]
pub(super) enum Token {
    Derivation(Rc<LazyDerivation>),
    /// One output of a derivation.
    Output(Rc<LazyDerivation>, Name),
    /// A file or directory in the project.
    Source(Rc<Source>),
}

/// A derivation that is resolved on demand.
pub(super) struct LazyDerivation {
    kind: Kind,
    args: ObjValue,
    /// The package whose `build` this is. Its name and its metadata replace those in `args`.
    package: Option<ObjValue>,
    /// The call that created the derivation.
    at: Option<Span>,
    outputs: Rc<BTreeSet<Name>>,
    state: Cell<State>,
}

#[derive(Clone, Copy)]
enum Kind {
    Build,
    Fetch,
}

impl Kind {
    /// Returns the name of the library function and the fields that it accepts.
    fn fields(self) -> (&'static str, &'static [&'static str]) {
        match self {
            Self::Build => ("derivation", arguments::BUILD),
            Self::Fetch => ("fetch", arguments::FETCH),
        }
    }
}

#[derive(Clone, Copy)]
enum State {
    Waiting,
    Running,
    Done(DerivationId),
}

/// A project file or directory that is hashed on demand.
pub(super) struct Source {
    /// The canonical path, relative to the root.
    pub(super) path: PathBuf,
    pub(super) exclude: Vec<Glob>,
    pub(super) includes_ignored: bool,
    at: Option<Span>,
    hash: Cell<Option<NarHash>>,
}

impl Source {
    /// Returns the patterns of everything that is left out.
    pub(super) fn patterns(&self, session: &Session) -> std::result::Result<Vec<Glob>, Fault> {
        if self.includes_ignored {
            Ok(self.exclude.clone())
        } else {
            session.with_omitted(&self.path, &self.exclude)
        }
    }
}

thread_local! {
    /// [`TOKEN`] as an interned string. The evaluator looks for this field in every object.
    static TOKEN_FIELD: IStr = IStr::from(TOKEN);
}

/// Returns the token of `val` if it is a handle.
pub(super) fn token(val: &Val) -> Result<Option<Token>> {
    let Val::Obj(object) = val else {
        return Ok(None);
    };
    if !is_handle(object) {
        return Ok(None);
    }
    Ok(object.get(TOKEN_FIELD.with(IStr::clone))?.as_ref().and_then(Opaque::reveal))
}

/// Unlike [`token`], this evaluates nothing.
pub(super) fn is_handle(object: &ObjValue) -> bool {
    object.has_field_include_hidden(TOKEN_FIELD.with(IStr::clone))
}

/// Returns `false` for the internal fields of handles, which messages must not mention.
pub(super) fn is_public(field: &str) -> bool {
    field != TOKEN && field != NO_TEXT
}

impl Token {
    /// Describes the handle for use in messages.
    pub(super) fn described(&self) -> String {
        match self {
            Self::Derivation(node) => format!("the derivation `{}`", node.display_name()),
            Self::Output(node, output) => {
                format!("the output `{output}` of `{}`", node.display_name())
            }
            Self::Source(source) if source.path.as_os_str().is_empty() => "the source `.`".into(),
            Self::Source(source) => format!("the source `{}`", source.path.display()),
        }
    }

    /// Returns the derivation and output that this handle refers to when it is used as an input, or
    /// `None` for a source.
    ///
    /// Fails if the handle refers to a derivation with several outputs, none of which is named
    /// `out`.
    pub(super) fn output(
        &self,
    ) -> std::result::Result<Option<(&Rc<LazyDerivation>, Name)>, String> {
        match self {
            Self::Source(_) => Ok(None),
            Self::Output(node, output) => Ok(Some((node, output.clone()))),
            Self::Derivation(node) => {
                let only = node.outputs.first().filter(|_| node.outputs.len() == 1);
                match only.or_else(|| node.outputs.get("out")) {
                    Some(output) => Ok(Some((node, output.clone()))),
                    None => {
                        let names: Vec<&str> = node.outputs.iter().map(Name::as_str).collect();
                        Err(format!(
                            "`{}` has the outputs {}; select one of them",
                            node.display_name(),
                            names.join(", ")
                        ))
                    }
                }
            }
        }
    }
}

impl LazyDerivation {
    pub(super) fn is_resolved(&self) -> bool {
        matches!(self.state.get(), State::Done(_))
    }

    pub(super) fn is_fetch(&self) -> bool {
        matches!(self.kind, Kind::Fetch)
    }

    /// Returns the name for use in messages, or `?` if it is unknown. The name is not checked, so
    /// it may be invalid.
    pub(super) fn display_name(&self) -> String {
        name_of(self.package.as_ref().unwrap_or(&self.args)).unwrap_or_else(|| "?".into())
    }

    /// Returns a string field that does not become part of the derivation, such as `description`.
    pub(super) fn metadata(&self, session: &Session, field: &str) -> Result<Option<String>> {
        self.owner(session, field)?.optional_text(field)
    }

    /// Returns the permissions in the `access` field, which is not part of the derivation.
    pub(super) fn access(&self, session: &Session) -> Result<Access> {
        let mut all = Access::new();
        let Some(fields) = self.owner(session, "access")?.object("access", access::KINDS)? else {
            return Ok(all);
        };
        for kind in access::KINDS {
            for value in fields.texts(kind)? {
                all.insert(
                    Permission::new(kind, value).map_err(|error| fields.rule_error(kind, error))?,
                );
            }
            if all.len() > PERMISSIONS_MAX {
                let rule = format!("a package can have at most {PERMISSIONS_MAX} permissions");
                return Err(fields.rule_error(kind, rule));
            }
        }
        Ok(all)
    }

    /// Returns the fields of the package if it sets `field`, and otherwise those of the derivation.
    fn owner<'a>(&self, session: &'a Session, field: &str) -> Result<Fields<'a>> {
        if let Some(package) = &self.package {
            let fields = Fields::checked(session, "package", package.clone(), &["name"]);
            if fields.optional(field)?.is_some() {
                return Ok(fields);
            }
        }
        Ok(self.fields(session))
    }

    fn fields<'a>(&self, session: &'a Session) -> Fields<'a> {
        let (function, known) = self.kind.fields();
        Fields::checked(session, function, self.args.clone(), known)
    }

    /// Adds the derivation to an error's stack trace.
    fn with_trace<T>(&self, result: Result<T>) -> Result<T> {
        let description = || format!("derivation `{}`", self.display_name());
        match &self.at {
            Some(at) => result.with_description_src(at, description),
            None => result.with_description(description),
        }
    }
}

/// Creates a handle for a build.
pub(super) fn build(session: &Rc<Session>, at: Option<&Span>, args: ObjValue) -> Result<Val> {
    derivation_handle(session, Kind::Build, at, args)
}

/// Creates a handle for a fetch.
pub(super) fn fetch(session: &Rc<Session>, at: Option<&Span>, args: ObjValue) -> Result<Val> {
    derivation_handle(session, Kind::Fetch, at, args)
}

/// Returns the token of a package. It represents `build`, with the metadata of the package.
pub(super) fn package(session: &Session, build: &Val, package: ObjValue) -> Result<Val> {
    let Some(Token::Derivation(node)) = token(build)? else {
        let fields = Fields::checked(session, "package", package, &["name"]);
        let rule = format!("expected a derivation, found {}", describe(build));
        return Err(fields.rule_error("build", rule));
    };
    Ok(Opaque::hide(Token::Derivation(Rc::new(LazyDerivation {
        kind: node.kind,
        args: node.args.clone(),
        package: Some(package),
        at: node.at.clone(),
        outputs: node.outputs.clone(),
        state: Cell::new(State::Waiting),
    }))))
}

fn derivation_handle(
    session: &Rc<Session>,
    kind: Kind,
    at: Option<&Span>,
    args: ObjValue,
) -> Result<Val> {
    let (function, known) = kind.fields();
    let fields = Fields::new(session, function, args.clone(), known)?;
    let outputs = match kind {
        Kind::Build => fields.names("outputs")?,
        Kind::Fetch => None,
    };
    if let Some(name) = outputs.iter().flatten().find(|name| RESERVED.contains(&name.as_str())) {
        return Err(fields.rule_error("outputs", format!("an output cannot be named `{name}`")));
    }
    let base = session.base(outputs.unwrap_or_else(|| BTreeSet::from([Name::out()])), new_base);
    let node = Rc::new(LazyDerivation {
        kind,
        args,
        package: None,
        at: at.cloned(),
        outputs: base.outputs,
        state: Cell::new(State::Waiting),
    });
    let mut handle = ObjValueBuilder::with_capacity(1);
    handle.with_super(base.object);
    handle.field(TOKEN_FIELD.with(IStr::clone)).hide().value(Opaque::hide(Token::Derivation(node)));
    Ok(Val::Obj(handle.build()))
}

/// Creates the fields that the handles of all derivations with these outputs share.
fn new_base(session: &Rc<Session>, outputs: &BTreeSet<Name>) -> Base {
    let mut base = ObjValueBuilder::new();
    let names = outputs.iter().map(|name| Val::from(name.as_str()));
    base.field("outputs").hide().value(Val::Arr(ArrValue::eager(names.collect())));
    let mut put = |field: &str, visible: Visibility, make: Box<DeriveField>| {
        let field = base.field(IStr::from(field)).with_visibility(visible);
        field
            .bindable(Derived { session: session.clone(), make })
            .expect("no output has a reserved name");
    };
    for output in outputs {
        let name = output.clone();
        let make = move |session: &Rc<Session>, node: Rc<LazyDerivation>| {
            // The token may have been copied from a handle with different outputs.
            if !node.outputs.contains(&name) {
                let attribute = name.to_string();
                let found = format!("an unknown output of `{}`", node.display_name());
                return Err(session.fail(Fault::NotADerivation { attribute, found }));
            }
            Ok(output_handle(session, &node, &name))
        };
        put(output.as_str(), Visibility::Hidden, Box::new(make));
    }
    let name = |_: &Rc<Session>, node: Rc<LazyDerivation>| {
        Ok(node.args.get("name".into())?.unwrap_or_default())
    };
    put("name", Visibility::Hidden, Box::new(name));
    let drv = |session: &Rc<Session>, node: Rc<LazyDerivation>| {
        Ok(resolve(session, &node)?.to_string().into())
    };
    put("drv", Visibility::Hidden, Box::new(drv));
    let no_text = |session: &Rc<Session>, node| {
        Err(session.fail(Fault::Text { handle: Token::Derivation(node).described() }))
    };
    put(NO_TEXT, Visibility::Normal, Box::new(no_text));
    Base { outputs: Rc::new(outputs.clone()), object: base.build() }
}

type DeriveField = dyn Fn(&Rc<Session>, Rc<LazyDerivation>) -> Result<Val>;

/// A handle field whose value is computed from the handle's derivation.
#[derive(Trace)]
struct Derived {
    #[trace(skip)]
    session: Rc<Session>,
    #[trace(skip)]
    make: Box<DeriveField>,
}

impl Unbound for Derived {
    type Bound = Val;

    fn bind(&self, _: Option<ObjValue>, this: Option<ObjValue>) -> Result<Val> {
        let this = this.map_or(Val::Null, Val::Obj);
        match token(&this)? {
            Some(Token::Derivation(node)) => {
                Ok(declarations::inherit((self.make)(&self.session, node)?, &this))
            }
            // Jsonnet code has replaced the token with another value.
            Some(Token::Output(..) | Token::Source(_)) | None => {
                let found = describe(&this);
                Err(self.session.fail(Fault::NotADerivation { attribute: TOKEN.into(), found }))
            }
        }
    }
}

fn output_handle(session: &Rc<Session>, node: &Rc<LazyDerivation>, output: &Name) -> Val {
    let mut handle = handle(session, Token::Output(node.clone(), output.clone()));
    handle.field("output").hide().value(output.as_str());
    put_drv(session, &mut handle, node);
    Val::Obj(handle.build())
}

/// Creates a handle for a source.
pub(super) fn source(
    session: &Rc<Session>,
    at: Option<&Span>,
    path: PathBuf,
    exclude: Vec<Glob>,
    includes_ignored: bool,
) -> Val {
    let source =
        Rc::new(Source { path, exclude, includes_ignored, at: at.cloned(), hash: Cell::new(None) });
    let mut handle = handle(session, Token::Source(source.clone()));
    handle.field("path").hide().value(source.path.to_string_lossy().into_owned());
    let session = session.clone();
    put(&mut handle, "nar", lazy(move || Ok(pack(&session, &source)?.to_string().into())));
    Val::Obj(handle.build())
}

/// Creates a handle that has only the internal fields.
fn handle(session: &Rc<Session>, token: Token) -> ObjValueBuilder {
    let mut handle = ObjValueBuilder::new();
    handle.field(TOKEN).hide().value(Opaque::hide(token.clone()));
    let session = session.clone();
    let no_text = lazy(move || Err(session.fail(Fault::Text { handle: token.described() })));
    handle.field(NO_TEXT).try_thunk(no_text).expect("the object has no field of this name yet");
    handle
}

fn put(handle: &mut ObjValueBuilder, field: &str, value: Thunk<Val>) {
    handle.field(IStr::from(field)).hide().try_thunk(value).expect("no output has a reserved name");
}

fn put_drv(session: &Rc<Session>, handle: &mut ObjValueBuilder, node: &Rc<LazyDerivation>) {
    let session = session.clone();
    let node = node.clone();
    put(handle, "drv", lazy(move || Ok(resolve(&session, &node)?.to_string().into())));
}

/// Returns the NAR hash of a source.
pub(super) fn pack(session: &Session, source: &Source) -> Result<NarHash> {
    if let Some(hash) = source.hash.get() {
        return Ok(hash);
    }
    let packed = source
        .patterns(session)
        .and_then(|patterns| session.pack(&source.path, &patterns))
        .map_err(|fault| session.fail(fault));
    let hash = match &source.at {
        Some(at) => packed.with_description_src(at, || "source".to_owned()),
        None => packed,
    }?;
    source.hash.set(Some(hash));
    Ok(hash)
}
