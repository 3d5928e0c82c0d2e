//! Turns a handle into a derivation, after all derivations that it depends on.
//!
//! Derivations are resolved with an explicit stack instead of recursion, so a long chain of
//! derivations does not overflow the call stack. Shared inputs are resolved only once. If there is
//! a cycle, the error lists the derivations involved.

use std::{collections::BTreeMap, rc::Rc};

use jrsonnet_evaluator::{Error, Result};
use protocol::{
    derivation::{Build, Derivation, DerivationError, Input},
    id::DerivationId,
    name::Name,
};

use super::{
    Kind, LazyDerivation, State, Token,
    arguments::{read_fetch, read_limits, read_recipe},
    declarations::{self, Use},
    pack,
};
use crate::{error::Fault, session::Session};

/// Maximum length of a chain of derivations. A longer chain is treated as infinite recursion.
const CHAIN_MAX: usize = 50_000;

/// A build whose fields have been read and whose inputs are being resolved.
struct Draft {
    node: Rc<LazyDerivation>,
    build: Build,
    /// The inputs that have not been added to `build` yet.
    inputs: Vec<PendingInput>,
}

/// An input that is the output of another derivation.
struct PendingInput {
    name: Name,
    node: Rc<LazyDerivation>,
    output: Name,
}

/// Creates the requested derivation after creating all of its dependencies.
pub(crate) fn resolve(session: &Session, requested: &Rc<LazyDerivation>) -> Result<DerivationId> {
    let mut drafts: Vec<Draft> = Vec::new();
    let mut next = requested.clone();
    loop {
        let result = match next.state.get() {
            State::Done(id) => Ok(Some(id)),
            State::Running => Err(session.fail(cycle(&drafts, &next))),
            State::Waiting if drafts.len() >= CHAIN_MAX => {
                let items = "derivations".into();
                let found = drafts.len() + 1;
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
        while let Some(PendingInput { node, .. }) = self.inputs.last() {
            let State::Done(derivation) = node.state.get() else {
                return Some(node.clone());
            };
            let PendingInput { name, output, .. } = self.inputs.pop()?;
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

/// The result of reading the fields of a derivation. A fetch has no inputs, and is done at once.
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
    let recipe = read_recipe(session, &fields, &node.outputs)?;
    let mut build = Build { name, recipe, inputs: BTreeMap::new(), limits: read_limits(&fields)? };
    let mut inputs = Vec::new();
    for (field, val) in fields.entries("inputs")? {
        let path = || format!("inputs.{field}");
        let name = Name::new(&*field).map_err(|error| fields.rule_error(&path(), error))?;
        let token = fields.handle(path, &val)?;
        let used = Some(Use { user: node, input: &name });
        match token.output().map_err(|why| fields.rule_error(&path(), why))? {
            Some((input, output)) => {
                declarations::read(session, &val, Some(input), used)?;
                inputs.push(PendingInput { name, node: input.clone(), output });
            }
            None => {
                if let Token::Source(source) = &token {
                    declarations::read(session, &val, None, used)?;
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
