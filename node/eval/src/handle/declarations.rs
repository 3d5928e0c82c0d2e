//! Reads the field `billOfMaterials` of handles into the session's notes.

use std::rc::Rc;

use jrsonnet_evaluator::{IStr, ObjValueBuilder, Result, Val};
use protocol::{id::DerivationId, name::Name};

use super::{LazyDerivation, State};
use crate::{Fault, json, native::lazy, notes::Node, session::Session};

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
        .expect("it is the only field");
    Val::Obj(extended.build())
}

/// Reads the field of a handle of `node`, or of a source. `user` is the derivation that has it as an input.
pub(crate) fn read(
    session: &Session,
    handle: &Val,
    node: Option<&Rc<LazyDerivation>>,
    user: Option<(&Rc<LazyDerivation>, &Name)>,
) -> Result<()> {
    let Val::Obj(handle) = handle else { return Ok(()) };
    let name = INTERNED.with(IStr::clone);
    if !handle.has_field_include_hidden(name.clone()) {
        return Ok(());
    }
    if !session.notes.borrow().handles.contains_key(handle) {
        let text =
            json::write(session, &handle.get(name)?.unwrap_or_default(), None, &mut |token| {
                Err(session.fail(Fault::Text { handle: token.described() }))
            })?;
        // Through a value, the error has no position in a text that the author has never seen.
        let field =
            serde_json::from_str(&text).and_then(serde_json::from_value).map_err(|error| {
                session.fail(Fault::Derivation {
                    name: node
                        .or(user.map(|it| it.0))
                        .map(|it| it.display_name())
                        .unwrap_or_default(),
                    rule: format!("`{FIELD}`: {error}"),
                })
            })?;
        session
            .notes
            .borrow_mut()
            .handles
            .insert(handle.clone(), (node.map(|it| it.clone() as _), field));
    }
    let mut pending = session.notes.borrow_mut();
    if pending.handles[handle].1.is_tool {
        pending.tools.extend(user.map(|(user, input)| (user.clone() as _, input.clone())));
    } else if node.is_none() {
        pending.sources.extend(user.map(|(user, _)| (user.clone() as _, handle.clone())));
    }
    Ok(())
}

impl Node for LazyDerivation {
    fn id(&self) -> Option<DerivationId> {
        if let State::Done(id) = self.state.get() { Some(id) } else { None }
    }
}
