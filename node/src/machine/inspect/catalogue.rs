//! Searches and describes packages, without building any.

mod describing;
mod offered;
mod searching;
mod suggesting;

use std::collections::BTreeMap;

use access::{Access, Permission};
use eval::{About, Mode};
use serde::{Deserialize, Serialize};

pub use self::{
    describing::{Description, Supply},
    searching::{Match, group_packages, nearest_package},
};
use crate::machine::{Call, Cost, Error, PackageOrigin, ProjectError, Result};

/// The attribute in which a set describes its packages.
const INDEX: &str = "packageIndex";

/// The description of a package. All texts may come from other people.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub name: String,
    pub aliases: Vec<String>,
    pub version: Option<String>,
    pub description: Option<String>,
    #[serde(flatten)]
    pub about: About,
    #[serde(deserialize_with = "declared_access")]
    pub access: Access,
    /// The differences from the native program.
    pub differences: Option<String>,
    pub cost: Option<Cost>,
}

/// Reads permissions in the form of a build file: a list of values for each kind.
fn declared_access<'d, D: serde::Deserializer<'d>>(from: D) -> Result<Access, D::Error> {
    let kinds = Option::<BTreeMap<String, Vec<String>>>::deserialize(from)?.into_iter().flatten();
    let all = kinds.flat_map(|(kind, values)| {
        values.into_iter().map(move |value| Permission::new(&kind, value))
    });
    all.collect::<Result<_, _>>().map_err(serde::de::Error::custom)
}

impl Call {
    /// Returns the entries of a set, or nothing if it has no valid index.
    pub(crate) fn index(&self, origin: &PackageOrigin) -> Result<BTreeMap<String, Entry>> {
        if let PackageOrigin::Release(_) = origin {
            return Ok([].into());
        }

        match self.without_builds().evaluate_in(origin, Some(INDEX), Mode::Json) {
            Err(Error::Eval(_) | Error::Project(ProjectError::NotFetched(_))) => Ok([].into()),
            found => Ok(serde_json::from_str(&found?.json.unwrap_or_default()).unwrap_or_default()),
        }
    }

    /// Returns all names that a set has for a package, such as `sqlite` and `sqlite3`.
    pub(crate) fn other_names(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
    ) -> Result<Vec<String>> {
        let entry = self.indexed(origin, attribute)?;
        Ok(entry.map(|entry| [vec![entry.name], entry.aliases].concat()).unwrap_or_default())
    }

    /// Returns the entry with this name or alias.
    pub(crate) fn indexed(&self, origin: &PackageOrigin, attribute: &str) -> Result<Option<Entry>> {
        let mut all = self.index(origin)?.into_iter().map(|(name, entry)| Entry { name, ..entry });
        Ok(all.find(|entry| {
            entry.name == attribute || entry.aliases.iter().any(|alias| alias == attribute)
        }))
    }
}
