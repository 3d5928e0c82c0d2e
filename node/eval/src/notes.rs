//! The field `billOfMaterials` of handles. It says what the graph of derivations cannot show, and
//! changes no hash.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    rc::Rc,
};

use jrsonnet_evaluator::ObjValue;
use protocol::{id::DerivationId, name::Name};
use serde::{Deserialize, Serialize};

pub type Notes = BTreeMap<DerivationId, Note>;

/// The declarations of all handles of one derivation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Note {
    pub components: BTreeSet<Declared>,
    /// `true` if the components stand for all downloads among the inputs.
    pub is_complete: bool,
    /// The inputs that leave nothing in the outputs.
    pub tools: BTreeSet<Name>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a component")]
pub struct Declared {
    pub name: Option<String>,
    pub version: Option<String>,
    pub purl: Option<String>,
    pub license: Option<String>,
    /// The advisories that each patch fixes.
    pub patches: BTreeMap<String, BTreeSet<String>>,
    pub gaps: BTreeSet<String>,
    pub bundled: Vec<Declared>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase", expecting = "an object")]
pub(super) struct Field {
    components: BTreeSet<Declared>,
    is_complete: bool,
    pub(super) is_tool: bool,
}

/// A derivation that may have no id yet.
pub(super) trait Node {
    fn id(&self) -> Option<DerivationId>;
}

/// The declarations so far.
#[derive(Default)]
pub(super) struct Pending {
    pub(super) handles: HashMap<ObjValue, (Option<Rc<dyn Node>>, Field)>,
    /// A source has no derivation, so its components belong to those that use it.
    pub(super) sources: Vec<(Rc<dyn Node>, ObjValue)>,
    pub(super) tools: Vec<(Rc<dyn Node>, Name)>,
}

impl Pending {
    pub(super) fn resolved(&self) -> Notes {
        let mut notes = Notes::new();
        for (node, field) in self.handles.values() {
            if let Some(id) = node
                .as_ref()
                .and_then(|it| it.id())
                .filter(|_| field.is_complete || !field.components.is_empty())
            {
                let note = notes.entry(id).or_default();
                note.components.extend(field.components.iter().cloned());
                note.is_complete |= field.is_complete;
            }
        }
        for (user, handle) in &self.sources {
            if let Some(id) = user.id() {
                notes
                    .entry(id)
                    .or_default()
                    .components
                    .extend(self.handles[handle].1.components.iter().cloned());
            }
        }
        for (user, input) in &self.tools {
            if let Some(id) = user.id() {
                notes.entry(id).or_default().tools.insert(input.clone());
            }
        }
        notes
    }
}
