//! Runs an evaluation inside the worker process, from reading the file to resolving the derivations
//! of an attribute.

use std::{rc::Rc, sync::Arc};

use super::{
    About, Attribute, Mode, Pack, Reads, Request, Root,
    answers::OpenQuestion,
    attribute::Path,
    error::{EvalError, Fault, SourceLocation},
    handle::{self, Token},
    imports::Imports,
    json,
    library::Globals,
    mistakes, nesting,
    notes::{Listed, Notes},
    read::describe,
    session::{Activity, CALL_DEPTH_MAX, OnDerivation, Session},
    wire::Outcome,
};
use jrsonnet_evaluator::{
    Error, IStr, ObjValue, Result, State, Val,
    parser::{
        BinaryOpType, Expr, FieldName, LocExpr, Member, ObjBody, ParserSettings, Source, Span,
        parse,
    },
    stack::limit_stack_depth,
};
use protocol::{name::Name, spelling::nearest};

/// Maximum depth to which nested objects are searched for derivations.
const SEARCH_DEPTH_MAX: usize = 32;

/// Maximum number of attributes listed in an error.
const LISTED_ATTRIBUTES_MAX: usize = 50;

/// Evaluates `request`. Passes each derivation to `on_derivation` as soon as it is created, always
/// after its inputs.
pub(super) fn run(
    request: &Request,
    pack: Pack,
    activity: Arc<Activity>,
    on_derivation: OnDerivation,
) -> std::result::Result<Outcome, EvalError> {
    let session = Rc::new(Session::new(request.clone(), pack, activity, on_derivation));
    let _limit = limit_stack_depth(CALL_DEPTH_MAX);
    let mut run = Run { session: session.clone(), at: Path::default() };
    let result = run.request(request);
    let outputs = Vec::from_iter(session.reads.take());
    let reads = Reads { outputs, ..Reads::default() };
    let sources = session.sources();
    let unbuilt = session.unbuilt.take();
    if !unbuilt.is_empty() {
        let wanted = request.attribute.as_deref().and_then(|text| Path::parse(text).ok());
        let wanted = wanted.unwrap_or_default();
        let reads = Reads {
            compilers: Vec::from_iter(session.compilers.take()),
            is_selecting: run.at.0.len() < wanted.0.len(),
            ..reads
        };
        let roots = unbuilt.into_iter().map(OpenQuestion::into_root).collect();
        // The notes say which registry a crate must come from.
        let notes = session.notes.borrow().resolved();
        return Ok(Outcome {
            roots,
            sources,
            reads,
            notes,
            is_incomplete: true,
            ..Outcome::default()
        });
    }
    let result = result.map_err(|error| {
        let attribute = run.at.to_string();
        let error =
            session.explain(&error, Some(attribute.as_str()).filter(|path| !path.is_empty()));
        let mut error = mistakes::blame(&session, error);
        error.at.get_or_insert_with(|| locate_attribute(request, &run.at));
        error.cleaned()
    });
    match result {
        Ok(outcome) => {
            mistakes::warn(&session);
            Ok(Outcome { reads, sources, ..outcome })
        }
        Err(error) if reads.outputs.iter().all(|read| read.voted.is_none()) => Err(error),
        // An answer from votes may have caused the error, so the caller must check those first.
        Err(error) => {
            let reads = Reads { failure: Some(error.into()), ..reads };
            Ok(Outcome { reads, sources, is_incomplete: true, ..Outcome::default() })
        }
    }
}

/// A handle that the selected value contains.
struct Found {
    path: Path,
    token: Token,
    val: Val,
}

struct Run {
    session: Rc<Session>,
    /// The attribute that is being evaluated, for error messages.
    at: Path,
}

impl Run {
    fn request(&mut self, request: &Request) -> Result<Outcome> {
        let path = match &request.attribute {
            Some(text) => Path::parse(text).map_err(|fault| self.session.fail(fault))?,
            None => Path::default(),
        };
        let mut builder = State::builder();
        builder.import_resolver(Imports::new(self.session.clone()));
        builder.context_initializer(Globals::new(&self.session));
        let state = builder.build();
        let whole = call_if_function(state.import(&request.file)?)?;
        let selected = self.select(whole, &path)?;
        let outcome = match request.mode {
            Mode::Build | Mode::All => self.build(&selected, &path),
            Mode::Json => self.json(&selected),
            Mode::List => self.list(&selected, &path),
        }?;
        Ok(Outcome { uses: self.session.take_uses(), ..outcome })
    }

    /// Follows the path to a value. Evaluates nothing except the values on the path.
    fn select(&mut self, whole: Val, path: &Path) -> Result<Val> {
        let mut at = Path::default();
        let mut val = whole;
        for name in &path.0 {
            let inner = at.join(name);
            self.at = inner.clone();
            let Val::Obj(object) = &val else {
                return Err(self.session.fail(Fault::NoAttributes {
                    path: inner.to_string(),
                    parent: path_or_dot(&at),
                    found: describe(&val),
                }));
            };
            let Some(field) = object.get(IStr::from(name.as_str()))? else {
                return Err(self.session.fail(missing_attribute(object, &at, name)));
            };
            val = field;
            at = inner;
        }
        Ok(val)
    }

    fn build(&mut self, selected: &Val, path: &Path) -> Result<Outcome> {
        let mut handles = Vec::new();
        self.collect(selected, path, &mut handles)?;
        if handles.is_empty() {
            self.at = path.clone();
            let attribute = path_or_dot(path);
            return Err(self.session.fail(match selected {
                Val::Obj(_) if handle::token(selected)?.is_none() => {
                    Fault::NoDerivations { attribute }
                }
                other => Fault::NotADerivation { attribute, found: describe(other) },
            }));
        }
        let mut roots = Vec::new();
        for Found { path, token, val } in handles {
            self.at = path.clone();
            let (node, output) = match token {
                Token::Derivation(node) => (node, None),
                Token::Output(node, output) => (node, Some(output)),
                Token::Source(_) => continue,
            };
            let resolved = handle::declarations::read(&self.session, &val, Some(&node), None)
                .and_then(|()| handle::resolve(&self.session, &node));
            let derivation = match resolved {
                // The result is incomplete. The other roots can ask their questions in this round.
                Err(_) if !self.session.unbuilt.borrow().is_empty() => continue,
                result => result?,
            };
            let text = |field| node.metadata(&self.session, field);
            roots.push(Root {
                attribute: path.to_string(),
                derivation,
                // The parent takes the name from the derivation.
                name: Name::unknown(),
                version: text("version")?,
                output,
                main: text("mainProgram")?,
                access: node.access(&self.session)?,
                description: text("description")?,
                about: About {
                    license: text("license")?,
                    homepage: text("homepage")?,
                    prebuilt: text("prebuilt")?,
                },
                question: None,
            });
        }
        let mut notes = self.session.notes.borrow().resolved();
        if self.session.unbuilt.borrow().is_empty() {
            notes.vendored = self.session.vendored();
        }
        Ok(Outcome { roots, notes, ..Outcome::default() })
    }

    /// Collects the derivations in a value, along with their paths. Unless the value is itself a
    /// derivation, searches its visible fields.
    fn collect(&mut self, val: &Val, path: &Path, into: &mut Vec<Found>) -> Result<()> {
        self.at = path.clone();
        match (handle::token(val)?, val) {
            (Some(Token::Source(_)), _) => Ok(()),
            (Some(token), _) => {
                into.push(Found { path: path.clone(), token, val: val.clone() });
                if let (Mode::All, Val::Obj(package)) = (self.session.request.mode, val)
                    && path.0.len() < SEARCH_DEPTH_MAX
                    && let Some(check) = package.get("check".into())?
                {
                    self.collect(&check, &path.join("check"), into)?;
                }
                Ok(())
            }
            (None, Val::Obj(object)) => {
                if path.0.len() >= SEARCH_DEPTH_MAX {
                    return Err(self.session.fail(Fault::TooDeep {
                        items: "attributes".into(),
                        found: path.0.len(),
                        limit: SEARCH_DEPTH_MAX,
                    }));
                }
                for name in object.fields() {
                    let inner = path.join(&name);
                    self.at = inner.clone();
                    if let Some(field) = object.get(name)? {
                        self.collect(&field, &inner, into)?;
                    }
                }
                Ok(())
            }
            (None, _) => Ok(()),
        }
    }

    fn json(&mut self, selected: &Val) -> Result<Outcome> {
        let session = self.session.clone();
        let mut wanted = Vec::new();
        let text = json::write(&session, selected, Some(2), &mut |token| {
            let mut fields = Vec::new();
            match token {
                Token::Derivation(node) | Token::Output(node, _) => {
                    let id = handle::resolve(&session, node)?;
                    wanted.push(id);
                    fields.push(("drv", id.to_string()));
                    fields.push(("name", node.display_name()));
                    if let Token::Output(_, output) = token {
                        fields.push(("output", output.to_string()));
                    }
                }
                Token::Source(source) => {
                    fields.push(("nar", handle::pack(&session, source)?.to_string()));
                    fields.push(("path", source.path.to_string_lossy().into_owned()));
                }
            }
            Ok(fields)
        })?;
        Ok(Outcome { json: Some(text), wanted, ..Outcome::default() })
    }

    /// Lists the visible fields of an object with their kinds. If a field cannot be evaluated, its
    /// kind is `error`.
    fn list(&mut self, selected: &Val, path: &Path) -> Result<Outcome> {
        let mut attributes = Vec::new();
        let mut versions = serde_json::Map::new();
        let mut notes = Notes::default();
        notes.packages.extend(self.known_fields(selected).map(|known| (path.to_string(), known)));

        if let (None, Val::Obj(object)) = (handle::token(selected)?, selected) {
            let all = object.fields_ex(true);
            notes.attributes.extend(all.iter().map(|name| path.join(name).to_string()));

            for name in object.fields() {
                attributes.push(self.listed_attribute(object, &name, path));
                let Ok(Some(field)) = object.get(name.clone()) else { continue };
                let Some(known) = self.known_fields(&field) else { continue };

                let attribute = path.join(&name).to_string();
                if let (Some(version), Ok(Some(Token::Derivation(_)))) =
                    (&known.version, handle::token(&field))
                {
                    versions.insert(attribute.clone(), version.as_str().into());
                }
                notes.packages.insert(attribute, known);
            }
        }
        Ok(Outcome {
            attributes,
            json: Some(serde_json::Value::from(versions).to_string()),
            notes,
            ..Outcome::default()
        })
    }

    /// Returns `None` unless the value is a derivation or one of its outputs.
    fn known_fields(&self, val: &Val) -> Option<Listed> {
        let Ok(Some(Token::Derivation(node) | Token::Output(node, _))) = handle::token(val) else {
            return None;
        };

        // Listing must not cause builds, so the questions that the fields raise are dropped.
        let unbuilt = self.session.unbuilt.take();
        let text = |field| node.metadata(&self.session, field).unwrap_or_default();
        let listed = Listed {
            version: text("version"),
            description: text("description"),
            access: node.access(&self.session).unwrap_or_default(),
            about: About {
                license: text("license"),
                homepage: text("homepage"),
                prebuilt: text("prebuilt"),
            },
        };
        self.session.unbuilt.replace(unbuilt);
        Some(listed)
    }

    fn listed_attribute(&self, object: &ObjValue, name: &IStr, path: &Path) -> Attribute {
        let described = || -> Result<(String, Option<String>)> {
            let val = object.get(name.clone())?.unwrap_or_default();
            Ok(match handle::token(&val)? {
                Some(Token::Derivation(node)) => {
                    ("derivation".into(), node.metadata(&self.session, "description")?)
                }
                Some(Token::Output(..)) => ("output".into(), None),
                Some(Token::Source(_)) => ("source".into(), None),
                None => (val.value_type().to_string(), None),
            })
        };
        let (kind, description) = described().unwrap_or_else(|_: Error| ("error".into(), None));
        Attribute { path: path.join(name).to_string(), kind, description }
    }
}

/// If a file evaluates to a function with no parameters, calls it and returns the result.
fn call_if_function(val: Val) -> Result<Val> {
    match &val {
        Val::Func(function) if function.params_len() == 0 => super::native::apply(function, &()),
        _ => Ok(val),
    }
}

/// Returns the location of an attribute in the source text, as precisely as possible without
/// evaluating the file.
///
/// This is used for errors that occur outside any function call, because the evaluator reports no
/// location for them.
fn locate_attribute(request: &Request, path: &Path) -> SourceLocation {
    let name = request.file.to_string_lossy().into_owned();
    let whole = SourceLocation::whole_file(name.clone());
    // The evaluator has already tried to read this file. If the file is unreadable, there is no
    // text to search.
    let Ok(bytes) = request.read(&request.file) else { return whole };
    let text = protocol::text::unix_lines(&protocol::text::decode_lossy(&bytes));
    if path.0.is_empty() || nesting::scan(&text).is_err() {
        return whole;
    }
    let source = Source::new_virtual(IStr::from(""), IStr::from(text.as_str()));
    let Ok(mut expr) = parse(&text, &ParserSettings { source }) else {
        return whole;
    };
    let mut found = None;
    for name in &path.0 {
        let Some(inner) = literal_field(&expr, name) else { break };
        let Span(_, start, _) = inner.span();
        found = Some(start);
        expr = inner;
    }
    found.map_or(whole, |byte| SourceLocation::from_byte_offset(name, &text, byte as usize))
}

/// Returns the value of the field `name` if `expr` is an object literal.
fn literal_field(expr: &LocExpr, name: &str) -> Option<LocExpr> {
    match expr.expr() {
        Expr::LocalExpr(_, inner) | Expr::AssertExpr(_, inner) | Expr::Parened(inner) => {
            literal_field(inner, name)
        }
        Expr::BinaryOp(left, BinaryOpType::Add, right) => {
            literal_field(right, name).or_else(|| literal_field(left, name))
        }
        Expr::Obj(ObjBody::MemberList(members)) => members.iter().find_map(|member| {
            let Member::Field(field) = member else { return None };
            let is_wanted = matches!(&field.name, FieldName::Fixed(fixed) if &**fixed == name);
            is_wanted.then(|| field.value.clone())
        }),
        _ => None,
    }
}

fn path_or_dot(path: &Path) -> String {
    if path.0.is_empty() { ".".into() } else { path.to_string() }
}

fn missing_attribute(object: &ObjValue, at: &Path, name: &str) -> Fault {
    let fields: Vec<IStr> =
        object.fields_ex(true).into_iter().filter(|field| handle::is_public(field)).collect();
    let known =
        fields.iter().take(LISTED_ATTRIBUTES_MAX).map(|field| at.join(field).to_string()).collect();
    let nearest =
        nearest(name, fields.iter().map(|field| &**field)).map(|field| at.join(&field).to_string());
    Fault::MissingAttribute { path: at.join(name).to_string(), nearest, known }
}
