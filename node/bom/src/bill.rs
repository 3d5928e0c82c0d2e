//! The components of one package. All texts may come from other people.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use protocol::sri::{Algorithm, Sri};
use serde::{Deserialize, Serialize};

use crate::licenses;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Bill {
    pub derivation: String,
    pub package: Component,
    /// The code and data in the output, sorted by package URL.
    pub contains: Vec<Component>,
    /// The components that have only taken part in the build.
    pub tools: Vec<Component>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Component {
    pub name: String,
    pub version: Option<String>,
    pub purl: String,
    /// Expressions that all apply.
    pub licenses: BTreeSet<String>,
    /// The advisories that each applied patch fixes.
    pub patches: BTreeMap<String, BTreeSet<String>>,
    /// The reasons why fixes may be missing.
    pub gaps: BTreeSet<String>,
    /// The hash of each download, by its location.
    pub downloads: BTreeMap<String, String>,
}

/// The part of a bill that `assize info` shows.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Contents {
    /// The versions of each component, by its name.
    pub components: BTreeMap<String, BTreeSet<String>>,
    pub licenses: BTreeSet<String>,
    /// The names of the components without a known licence.
    pub unlicensed: BTreeSet<String>,
    pub gaps: BTreeSet<String>,
}

impl Bill {
    pub fn contents(&self) -> Contents {
        let mut contents = Contents::default();
        for component in &self.contains {
            let versions = contents.components.entry(component.name.clone()).or_default();
            versions.extend(component.version.clone());
            if component.licenses.is_empty() {
                contents.unlicensed.insert(component.name.clone());
            }
        }
        for Component { name, licenses, gaps, .. } in self.contains.iter().chain([&self.package]) {
            contents.licenses.extend(licenses.iter().cloned());
            contents.gaps.extend(gaps.iter().map(|gap| format!("{name}: {gap}")));
        }
        contents
    }
}

impl Component {
    /// Returns one valid SPDX expression.
    pub(crate) fn license(&self) -> Option<String> {
        let terms = self.licenses.iter().map(|term| match licenses::reference(term) {
            Some(id) => id,
            None if term.contains(" OR ") && self.licenses.len() > 1 => format!("({term})"),
            None => term.clone(),
        });
        terms.reduce(|earlier, term| format!("{earlier} AND {term}"))
    }
}

/// The SHA-2 hash of a file.
pub(crate) struct Checksum {
    pub(crate) bits: usize,
    pub(crate) hex: String,
}

impl Checksum {
    /// Returns `None` for other hashes, such as that of a Go module, which is of no file.
    pub(crate) fn parse(sri: &str) -> Option<Self> {
        let sri: Sri = sri.parse().ok()?;
        matches!(sri.algorithm(), Algorithm::Sha256 | Algorithm::Sha512)
            .then(|| Self { bits: sri.digest().len() * 8, hex: HEXLOWER.encode(sri.digest()) })
    }
}

/// Removes the fields that are `null` or empty, which the formats' schemas refuse.
pub(crate) fn pruned(mut object: serde_json::Value) -> serde_json::Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, field| {
            !field.is_null() && field != "" && !field.as_array().is_some_and(Vec::is_empty)
        });
    }
    object
}
