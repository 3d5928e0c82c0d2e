//! Reads the fields `billOfMaterials` and `prebuilt` of handles into the session's notes.

use std::rc::Rc;

use jrsonnet_evaluator::{IStr, ObjValue, ObjValueBuilder, Result, Val};
use protocol::{id::DerivationId, name::Name};

use super::{LazyDerivation, State};
use crate::{
    Fault, json,
    native::lazy,
    notes::{Declaration, Node, Origin},
    session::Session,
};

const FIELD: &str = "billOfMaterials";

thread_local! {
    static INTERNED: IStr = IStr::from(FIELD);
    static PREBUILT: IStr = IStr::from("prebuilt");
}

/// Gives the handle of an output the fields of its derivation's handle.
pub(super) fn inherit(output: Val, from: &Val) -> Val {
    let names = [&INTERNED, &PREBUILT].map(|name| name.with(IStr::clone));
    names.into_iter().fold(output, |output, name| inherit_field(output, from, name))
}

fn inherit_field(output: Val, from: &Val, name: IStr) -> Val {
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

/// Reads the fields of a handle. `node` is the handle's derivation, or `None` for a source.
pub(crate) fn read(
    session: &Session,
    handle: &Val,
    node: Option<&Rc<LazyDerivation>>,
    used: Option<Use<'_>>,
) -> Result<()> {
    let Val::Obj(handle) = handle else { return Ok(()) };
    read_prebuilt(session, handle, node, used)?;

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

fn read_prebuilt(
    session: &Session,
    handle: &ObjValue,
    node: Option<&Rc<LazyDerivation>>,
    used: Option<Use<'_>>,
) -> Result<()> {
    let name = PREBUILT.with(IStr::clone);
    if !handle.has_field_include_hidden(name.clone()) {
        return Ok(());
    }
    let Some(Val::Str(origin)) = handle.get(name)? else { return Ok(()) };

    let (node, input) = match (node, used) {
        (Some(node), _) => (node, None),
        (None, Some(Use { user, input })) => (user, Some(input.clone())),
        (None, None) => return Ok(()),
    };
    let origin = Origin { node: node.clone(), input, text: origin.to_string() };
    session.notes.borrow_mut().origins.push(origin);
    Ok(())
}

impl Node for LazyDerivation {
    fn id(&self) -> Option<DerivationId> {
        if let State::Done(id) = self.state.get() { Some(id) } else { None }
    }
}
