//! The fields `billOfMaterials` and `prebuilt` of handles. They say what the graph of derivations cannot
//! show, and change no hash.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    rc::Rc,
};

use jrsonnet_evaluator::ObjValue;
use protocol::{
    id::{DerivationId, NarHash},
    name::Name,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Notes {
    derivations: BTreeMap<DerivationId, Note>,
    /// The packages that were found in each source.
    pub vendored: BTreeMap<NarHash, BTreeSet<Declared>>,
    /// In a list, the selected package or those in the selected object, by their attributes.
    #[serde(default)]
    pub packages: BTreeMap<String, Listed>,
    /// In a list, the attributes of all fields of the selected object, including hidden ones.
    #[serde(default)]
    pub attributes: BTreeSet<String>,
}

/// The fields of a package, as far as no build is needed to reveal them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Listed {
    pub version: Option<String>,
    pub description: Option<String>,
    pub access: access::Access,
    #[serde(default)]
    pub about: crate::About,
}

impl Notes {
    pub fn get(&self, id: &DerivationId) -> Option<&Note> {
        self.derivations.get(id)
    }

    pub(super) fn append(&mut self, other: &mut Self) {
        self.derivations.append(&mut other.derivations);
        self.vendored.append(&mut other.vendored);
    }
}

/// The declarations of all handles of one derivation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Note {
    pub components: BTreeSet<Declared>,
    /// `true` if the components stand for all downloads among the inputs.
    pub is_complete: bool,
    /// The inputs that leave nothing in the outputs.
    pub tools: BTreeSet<Name>,
    /// The origin of the outputs, if they have code that was compiled outside Assize.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prebuilt: Option<String>,
    /// The same for the sources among the inputs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub prebuilt_sources: BTreeMap<Name, String>,
}

/// A component, as its author describes it.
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

/// The value of `billOfMaterials`.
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

/// The field of one handle.
pub(super) struct Declaration {
    /// The derivation of the handle, or `None` for a source.
    pub(super) node: Option<Rc<dyn Node>>,
    pub(super) field: Field,
}

/// The field `prebuilt` of one handle.
pub(super) struct Origin {
    /// The derivation of the handle, or else the one that has the handle's source as `input`.
    pub(super) node: Rc<dyn Node>,
    pub(super) input: Option<Name>,
    pub(super) text: String,
}

/// The declarations so far.
#[derive(Default)]
pub(super) struct Pending {
    pub(super) handles: HashMap<ObjValue, Declaration>,
    /// A source has no derivation, so its components belong to those that use it.
    pub(super) sources: Vec<(Rc<dyn Node>, ObjValue)>,
    /// The inputs that are tools, each after the derivation that has it.
    pub(super) tools: Vec<(Rc<dyn Node>, Name)>,
    pub(super) origins: Vec<Origin>,
}

impl Pending {
    /// Returns the notes of the derivations that have been resolved.
    pub(super) fn resolved(&self) -> Notes {
        let mut notes = BTreeMap::<DerivationId, Note>::new();
        for Declaration { node, field } in self.handles.values() {
            if let Some(id) = node.as_ref().and_then(|node| node.id())
                && (field.is_complete || !field.components.is_empty())
            {
                let note = notes.entry(id).or_default();
                note.components.extend(field.components.iter().cloned());
                note.is_complete |= field.is_complete;
            }
        }
        for (user, handle) in &self.sources {
            if let Some(id) = user.id() {
                let components = self.handles[handle].field.components.iter().cloned();
                notes.entry(id).or_default().components.extend(components);
            }
        }
        for (user, input) in &self.tools {
            if let Some(id) = user.id() {
                notes.entry(id).or_default().tools.insert(input.clone());
            }
        }
        for Origin { node, input, text } in &self.origins {
            let Some(note) = node.id().map(|id| notes.entry(id).or_default()) else { continue };
            match input {
                Some(input) => note.prebuilt_sources.insert(input.clone(), text.clone()),
                None => note.prebuilt.replace(text.clone()),
            };
        }
        Notes { derivations: notes, ..Notes::default() }
    }
}
