//! Reads the field `billOfMaterials` of handles into the session's notes.

use std::rc::Rc;

use jrsonnet_evaluator::{IStr, ObjValueBuilder, Result, Val};
use protocol::{id::DerivationId, name::Name};

use super::{LazyDerivation, State};
use crate::{
    Fault, json,
    native::lazy,
    notes::{Declaration, Node},
    session::Session,
};

const FIELD: &str = "billOfMaterials";

thread_local! {
    static INTERNED: IStr = IStr::from(FIELD);
}

/// Gives the handle of an output the field of its derivation's handle.
pub(super) fn inherit(output: Val, from: &Val) -> Val {
    let name = INTERNED.with(IStr::clone);
    let (Val::Obj(object), Val::Obj(from)) = (&output, from.clone()) else { return output };
    if !from.has_field_include_hidden(name.clone()) {
        return output;
    }
    let mut extended = ObjValueBuilder::new();
    extended.with_super(object.clone());
    let field = extended.field(name.clone()).hide();
    field
        .try_thunk(lazy(move || Ok(from.get(name)?.unwrap_or_default())))
        .expect("the object has no other field");
    Val::Obj(extended.build())
}

/// The place where a handle is an input.
#[derive(Clone, Copy)]
pub(crate) struct Use<'u> {
    pub(super) user: &'u Rc<LazyDerivation>,
    pub(super) input: &'u Name,
}

/// Reads the field of a handle. `node` is the handle's derivation, or `None` for a source.
pub(crate) fn read(
    session: &Session,
    handle: &Val,
    node: Option<&Rc<LazyDerivation>>,
    used: Option<Use<'_>>,
) -> Result<()> {
    let Val::Obj(handle) = handle else { return Ok(()) };
    let name = INTERNED.with(IStr::clone);
    if !handle.has_field_include_hidden(name.clone()) {
        return Ok(());
    }
    if !session.notes.borrow().handles.contains_key(handle) {
        let text = json::write_data(session, &handle.get(name)?.unwrap_or_default())?;
        // Through a value, the error has no position in a text that the author has never seen.
        let field = serde_json::from_str(&text).and_then(serde_json::from_value);
        let field = field.map_err(|error| {
            let blamed = node.or(used.map(|used| used.user));
            session.fail(Fault::Derivation {
                name: blamed.map(|blamed| blamed.display_name()).unwrap_or_default(),
                rule: format!("`{FIELD}`: {error}"),
            })
        })?;
        let node = node.map(|node| node.clone() as Rc<dyn Node>);
        session.notes.borrow_mut().handles.insert(handle.clone(), Declaration { node, field });
    }
    let Some(Use { user, input }) = used else { return Ok(()) };
    let mut pending = session.notes.borrow_mut();
    if pending.handles[handle].field.is_tool {
        pending.tools.push((user.clone(), input.clone()));
    } else if node.is_none() {
        pending.sources.push((user.clone(), handle.clone()));
    }
    Ok(())
}

impl Node for LazyDerivation {
    fn id(&self) -> Option<DerivationId> {
        if let State::Done(id) = self.state.get() { Some(id) } else { None }
    }
}
