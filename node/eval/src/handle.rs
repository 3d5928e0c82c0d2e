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
//!
//! Derivations are resolved with an explicit stack instead of recursion, so a long chain of
//! derivations does not overflow the call stack. Shared inputs are resolved only once. If there is
//! a cycle, the error lists the derivations involved.

pub(super) mod declarations;

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    rc::Rc,
};

use access::{Access, PERMISSIONS_MAX, Permission};
use jrsonnet_evaluator::{
    Error, IStr, ObjValue, ObjValueBuilder, Result, ResultExt, Thunk, Unbound, Val,
    parser::{Span, Visibility},
    val::ArrValue,
};
use jrsonnet_gcmodule::Trace;
use protocol::{
    derivation::{Abi, Build, Derivation, DerivationError, Fetch, Input, Limits, Recipe, Step},
    glob::Glob,
    id::{DerivationId, NarHash},
    location::Location,
    name::Name,
    sri::Sri,
};

use super::{
    error::Fault,
    json,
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

/// The fields that `assize.derivation` accepts.
const BUILD: &[&str] = &[
    "name",
    "abi",
    "steps",
    "inputs",
    "env",
    "stdin",
    "outputs",
    "executable",
    "limits",
    "mainProgram",
    "access",
    "description",
    "version",
];

/// The fields that a step can have.
const STEP: &[&str] = &["run", "args", "stdin", "stdout", "cwd"];

/// The fields that `limits` can have.
const LIMITS: &[&str] = &["memory", "seconds", "disk"];

/// The fields that `assize.fetch` accepts.
const FETCH: &[&str] = &[
    "name",
    "url",
    "urls",
    "npm",
    "pypi",
    "crate",
    "debian",
    "go",
    "archive",
    "file",
    "hash",
    "executable",
    "description",
];

/// Maximum length of a chain of derivations. A longer chain is treated as infinite recursion.
const CHAIN_MAX: usize = 50_000;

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
            Self::Build => ("derivation", BUILD),
            Self::Fetch => ("fetch", FETCH),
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
    let field = TOKEN_FIELD.with(IStr::clone);
    if !object.has_field_include_hidden(field.clone()) {
        return Ok(None);
    }
    Ok(object.get(field)?.as_ref().and_then(Opaque::reveal))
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
                all.insert(Permission::new(kind, value).map_err(|e| fields.rule_error(kind, e))?);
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
    node(session, Kind::Build, at, args)
}

/// Creates a handle for a fetch.
pub(super) fn fetch(session: &Rc<Session>, at: Option<&Span>, args: ObjValue) -> Result<Val> {
    node(session, Kind::Fetch, at, args)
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

fn node(session: &Rc<Session>, kind: Kind, at: Option<&Span>, args: ObjValue) -> Result<Val> {
    let (function, known) = kind.fields();
    let fields = Fields::new(session, function, args.clone(), known)?;
    let outputs = match kind {
        Kind::Build => fields.names("outputs")?,
        Kind::Fetch => None,
    };
    if let Some(name) = outputs.iter().flatten().find(|name| RESERVED.contains(&name.as_str())) {
        return Err(fields.rule_error("outputs", format!("an output cannot be named `{name}`")));
    }
    let base = session.base(outputs.unwrap_or_else(|| BTreeSet::from([Name::out()])), base);
    let (at, outputs, state) = (at.cloned(), base.outputs, Cell::new(State::Waiting));
    let node = Rc::new(LazyDerivation { kind, args, package: None, at, outputs, state });
    let mut handle = ObjValueBuilder::with_capacity(1);
    handle.with_super(base.object);
    handle.field(TOKEN_FIELD.with(IStr::clone)).hide().value(Opaque::hide(Token::Derivation(node)));
    Ok(Val::Obj(handle.build()))
}

fn base(session: &Rc<Session>, outputs: &BTreeSet<Name>) -> Base {
    let mut base = ObjValueBuilder::new();
    let names = outputs.iter().map(|name| Val::from(name.as_str()));
    base.field("outputs").hide().value(Val::Arr(ArrValue::eager(names.collect())));
    let mut put = |field: &str, visible: Visibility, make: Box<OfNode>| {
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
                let (attribute, found) =
                    (format!("{name}"), format!("an unknown output of `{}`", node.display_name()));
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

type OfNode = dyn Fn(&Rc<Session>, Rc<LazyDerivation>) -> Result<Val>;

/// A handle field whose value is computed from the handle's derivation.
#[derive(Trace)]
struct Derived {
    #[trace(skip)]
    session: Rc<Session>,
    #[trace(skip)]
    make: Box<OfNode>,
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
                let (attribute, found) = (TOKEN.into(), describe(&this));
                Err(self.session.fail(Fault::NotADerivation { attribute, found }))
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
    let (session, node) = (session.clone(), node.clone());
    put(handle, "drv", lazy(move || Ok(resolve(&session, &node)?.to_string().into())));
}

/// Returns the NAR hash of a source.
pub(super) fn pack(session: &Session, source: &Source) -> Result<NarHash> {
    if let Some(hash) = source.hash.get() {
        return Ok(hash);
    }
    let packed = source
        .patterns(session)
        .and_then(|it| session.pack(&source.path, &it))
        .map_err(|fault| session.fail(fault));
    let hash = match &source.at {
        Some(at) => packed.with_description_src(at, || "source".to_owned()),
        None => packed,
    }?;
    source.hash.set(Some(hash));
    Ok(hash)
}

/// A build whose fields have been read and whose inputs are being resolved.
struct Draft {
    node: Rc<LazyDerivation>,
    build: Build,
    /// The inputs that have not been added to `build` yet. Each consists of the input's name, its
    /// derivation and the output.
    inputs: Vec<(Name, Rc<LazyDerivation>, Name)>,
}

/// Creates the requested derivation after creating all of its dependencies.
pub(super) fn resolve(session: &Session, requested: &Rc<LazyDerivation>) -> Result<DerivationId> {
    let mut drafts: Vec<Draft> = Vec::new();
    let mut next = requested.clone();
    loop {
        let result = match next.state.get() {
            State::Done(id) => Ok(Some(id)),
            State::Running => Err(session.fail(cycle(&drafts, &next))),
            State::Waiting if drafts.len() >= CHAIN_MAX => {
                let (items, found) = ("derivations".into(), drafts.len() + 1);
                Err(session.fail(Fault::TooDeep { items, found, limit: CHAIN_MAX }))
            }
            State::Waiting => {
                next.state.set(State::Running);
                next.with_trace(begin(session, &next)).map(|begun| match begun {
                    Begun::Done(id) => Some(id),
                    Begun::Draft(draft) => {
                        drafts.push(*draft);
                        None
                    }
                })
            }
        };
        match result {
            Ok(Some(id)) => next.state.set(State::Done(id)),
            Ok(None) => {}
            Err(error) => return Err(abandon(&drafts, &next, error)),
        }
        // The last draft either needs another input or is complete.
        loop {
            let Some(draft) = drafts.last_mut() else {
                return match requested.state.get() {
                    State::Done(id) => Ok(id),
                    State::Waiting | State::Running => {
                        unreachable!("without drafts, the requested derivation is resolved")
                    }
                };
            };
            match draft.advance() {
                Some(node) => {
                    next = node;
                    break;
                }
                None => {
                    let Some(Draft { node, build, .. }) = drafts.pop() else { continue };
                    let made = node.with_trace(register(
                        session,
                        &build.name.clone(),
                        Derivation::build(build),
                    ));
                    match made {
                        Ok(id) => node.state.set(State::Done(id)),
                        Err(error) => return Err(abandon(&drafts, &node, error)),
                    }
                }
            }
        }
    }
}

impl Draft {
    /// Moves resolved inputs into the build. Returns the derivation of the first input that has not
    /// been resolved yet.
    fn advance(&mut self) -> Option<Rc<LazyDerivation>> {
        while let Some((_, node, _)) = self.inputs.last() {
            let State::Done(derivation) = node.state.get() else {
                return Some(node.clone());
            };
            let (name, _, output) = self.inputs.pop()?;
            self.build.inputs.insert(name, Input::Output { derivation, output });
        }
        None
    }
}

/// Resets all unfinished derivations. Otherwise, the next attempt to resolve them would report a
/// cycle.
fn abandon(drafts: &[Draft], failed: &Rc<LazyDerivation>, error: Error) -> Error {
    for node in drafts.iter().map(|draft| &draft.node).chain([failed]) {
        node.state.set(State::Waiting);
    }
    error
}

/// Returns the fault for a dependency cycle that leads from `again`, through the drafts, and back
/// to `again`.
fn cycle(drafts: &[Draft], again: &Rc<LazyDerivation>) -> Fault {
    let start = drafts.iter().position(|draft| Rc::ptr_eq(&draft.node, again)).unwrap_or(0);
    let nodes = drafts[start..].iter().map(|draft| &draft.node).chain([again]);
    Fault::Cycle { names: nodes.map(|node| node.display_name()).collect() }
}

enum Begun {
    Done(DerivationId),
    Draft(Box<Draft>),
}

/// Reads the fields of a derivation without resolving its inputs.
fn begin(session: &Session, node: &Rc<LazyDerivation>) -> Result<Begun> {
    let fields = node.fields(session);
    if let Kind::Fetch = node.kind {
        let fetch = read_fetch(&fields)?;
        let name = fetch.name.clone();
        return Ok(Begun::Done(register(session, &name, Derivation::fetch(fetch))?));
    }
    let name = node.owner(session, "name")?.name("name")?;
    let abi = fields.optional_text("abi")?.map_or(Some(Abi::default()), |it| Abi::from_name(&it));
    let recipe = Recipe {
        abi: abi.ok_or_else(|| fields.rule_error("abi", "expected `wasi-p1/1` or `wasi-p1/2`"))?,
        steps: read_steps(&fields)?,
        env: fields.text_map("env")?,
        stdin: read_stdin(session, &fields)?,
        outputs: (*node.outputs).clone(),
        executable: fields.globs("executable")?.iter().map(ToString::to_string).collect(),
    };
    let mut build = Build { name, recipe, inputs: BTreeMap::new(), limits: read_limits(&fields)? };
    let mut inputs = Vec::new();
    for (field, val) in fields.entries("inputs")? {
        let path = || format!("inputs.{field}");
        let name = Name::new(&*field).map_err(|e| fields.rule_error(&path(), e))?;
        let token = fields.handle(path, &val)?;
        match token.output().map_err(|why| fields.rule_error(&path(), why))? {
            Some((input, output)) => {
                declarations::read(session, &val, Some(input), Some((node, &name)))?;
                inputs.push((name, input.clone(), output));
            }
            None => {
                if let Token::Source(source) = &token {
                    declarations::read(session, &val, None, Some((node, &name)))?;
                    build.inputs.insert(name, Input::Nar(pack(session, source)?));
                }
            }
        }
    }
    Ok(Begun::Draft(Box::new(Draft { node: node.clone(), build, inputs })))
}

fn register(
    session: &Session,
    name: &Name,
    made: std::result::Result<Derivation, DerivationError>,
) -> Result<DerivationId> {
    match made {
        Ok(derivation) => Ok(session.register(&derivation)),
        Err(error) => {
            let rule = error_chain(&error);
            Err(session.fail(Fault::Derivation { name: name.to_string(), rule }))
        }
    }
}

/// Returns the messages of an error and its causes, joined into one string.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.contains(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }
    text
}

fn read_steps(fields: &Fields<'_>) -> Result<Vec<Step>> {
    let steps = fields.objects("steps", STEP)?.into_iter();
    steps
        .map(|step| {
            Ok(Step {
                run: step.path("run")?,
                args: step.texts("args")?,
                stdin: step.optional_path("stdin")?,
                stdout: step.optional_path("stdout")?,
                cwd: step.optional_path("cwd")?,
            })
        })
        .collect()
}

/// Returns the author's `stdin` object as single-line JSON.
fn read_stdin(session: &Session, fields: &Fields<'_>) -> Result<String> {
    let Some(document) = fields.document("stdin")? else {
        return Ok("{}".into());
    };
    json::write(session, &document, None, &mut |token| {
        Err(session.fail(Fault::Text { handle: token.described() }))
    })
}

fn read_limits(fields: &Fields<'_>) -> Result<Limits> {
    let Some(limits) = fields.object("limits", LIMITS)? else {
        return Ok(Limits::default());
    };
    Ok(Limits {
        memory: limits.number("memory")?,
        seconds: limits.number("seconds")?,
        disk: limits.number("disk")?,
    })
}

fn read_fetch(fields: &Fields<'_>) -> Result<Fetch> {
    let mut locations = Vec::new();
    let mut add = |field: &str, text: String| -> Result<()> {
        let location: Location = text.parse().map_err(|e| fields.rule_error(field, e))?;
        locations.push(location);
        Ok(())
    };
    if let Some(archive) = fields.optional_text("archive")? {
        add("archive", format!("nar:{}", archive.trim_start_matches("nar:")))?;
    }
    if let Some(package) = fields.optional_text("npm")? {
        add("npm", format!("npm:{package}"))?;
    }
    let file = fields.optional_text("file")?;
    match fields.optional_text("pypi")? {
        Some(package) => {
            let package = package.replacen("==", "@", 1);
            let file = file.map(|file| format!("#{file}")).unwrap_or_default();
            add("pypi", format!("pypi:{package}{file}"))?;
        }
        None if file.is_some() => {
            return Err(fields.rule_error("file", "only valid together with `pypi`"));
        }
        None => {}
    }
    for kind in ["crate", "debian", "go"] {
        if let Some(package) = fields.optional_text(kind)? {
            add(kind, format!("{kind}:{package}"))?;
        }
    }
    for url in fields.optional_text("url")?.into_iter().chain(fields.texts("urls")?) {
        if !(url.starts_with("https://") || url.starts_with("http://")) {
            return Err(fields
                .rule_error("url", format!("`{url}` must begin with `https://` or `http://`")));
        }
        add("url", url)?;
    }
    let Some(first) = locations.first() else {
        return Err(fields.rule_error(
            "url",
            "one of `url`, `urls`, `npm`, `pypi`, `crate`, `debian`, `go` and `archive` is required",
        ));
    };
    let name = match fields.optional_text("name")? {
        Some(name) => Name::new(name).map_err(|e| fields.rule_error("name", e))?,
        None => Name::new(first.suggested_name()).map_err(|_| {
            fields.rule_error("name", "set a name, because none can be derived from the location")
        })?,
    };
    Ok(Fetch {
        name,
        locations: locations.iter().map(ToString::to_string).collect(),
        sri: Sri::from_lock_file(&fields.text("hash")?)
            .map_err(|e| fields.rule_error("hash", e))?,
        executable: fields.flag("executable")?,
    })
}
