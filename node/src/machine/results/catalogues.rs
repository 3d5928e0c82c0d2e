//! Reads the catalogue of a set: what the admins sign about each of its names (SPEC §26.2).

use std::collections::BTreeMap;

use serde_json::{Value, json};
pub use sync::catalogue::Offers;
use sync::catalogue::parse_offers;
use tracing::debug;
use trust::{
    group::{
        Document, PackageSet,
        catalogue::{Catalogue, Offer},
    },
    results::table::{self, Unavailable},
};

use crate::{
    machine::{Call, Error, PackageOrigin, Project, Result, error::extra::ExtraError},
    set_updates::Versions,
};

/// The name whose offer says that the catalogue has an offer for every top-level attribute.
pub(crate) const TOP_LEVEL: &str = ".";

impl From<Unavailable> for Error {
    fn from(page: Unavailable) -> Self {
        ExtraError::NoCatalogue(page).into()
    }
}

/// Returns the attributes that the members build.
pub(crate) fn built(offers: &Offers) -> impl Iterator<Item = &String> {
    offers.iter().filter(|(_, offer)| offer.is_built).map(|(name, _)| name)
}

/// Returns `true` if a name is an attribute, or selects something in it.
pub fn is_within(name: &str, attribute: &str) -> bool {
    name.strip_prefix(attribute).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the items for an attribute, and for the names in it.
pub(crate) fn within<'m, T>(
    items: &'m BTreeMap<String, T>,
    attribute: &'m str,
) -> impl Iterator<Item = (&'m String, &'m T)> {
    // No character lies between the dot and the slash.
    let inner = items.range(format!("{attribute}.")..format!("{attribute}/"));
    items.get_key_value(attribute).into_iter().chain(inner)
}

#[doc(hidden)]
impl Call {
    /// Returns all entries of a set's catalogue, or `None` if it has none.
    pub fn offers(&self, set: &PackageSet) -> Result<Option<Offers>> {
        let Some(catalogue) = set.catalogue() else { return Ok(None) };
        Ok(Some(self.client()?.pages(&self.machine.store()?).catalogue(catalogue.page())?.offers))
    }

    /// Returns a set with the list of the attributes that the members build, instead of its catalogue.
    pub fn with_list(&self, set: &PackageSet) -> Result<PackageSet> {
        let Some(offers) = self.offers(set)? else { return Ok(set.clone()) };
        Ok(PackageSet { attributes: built(&offers).cloned().collect(), ..set.clone() })
    }

    /// Returns `true` if a project is a set of the group whose catalogue shows that it lacks a
    /// name.
    pub fn lacks_offer(&self, project: &Project, name: &str) -> bool {
        let lacks = || match self.locate(project, false)? {
            PackageOrigin::Group(set) => {
                Ok(set.catalogue().is_some() && self.offer(&set, name)?.is_none())
            }
            _ => Ok::<_, Error>(false),
        };
        lacks().unwrap_or_else(|error| {
            debug!(package = name, %error, "cannot search the catalogue");
            false
        })
    }

    /// Gets the files of a set, which a user needs only for the steps of a package.
    pub fn download_set_of_group(&self, set: &PackageSet) -> Result<()> {
        self.set_tree(set).map(drop)
    }

    /// Returns a version for display. A set whose catalogue is unavailable shows only its size.
    pub fn with_lists(&self, version: &Document) -> Document {
        let sets = version.terms().packages.iter().map(|set| {
            self.with_list(set).unwrap_or_else(|error| {
                debug!(%error, "cannot list the packages of a set");
                set.clone()
            })
        });
        version.clone().with_lists(sets.collect())
    }
}

impl Call {
    /// Returns the entry for one name. Returns `None` if the set has no catalogue, if that lacks the name,
    /// or if it is unavailable: the set itself can answer in each case.
    pub(crate) fn offer(&self, set: &PackageSet, name: &str) -> Result<Option<Offer>> {
        let Some(catalogue) = set.catalogue() else { return Ok(None) };
        Ok(self
            .client()?
            .pages(&self.machine.store()?)
            .offer(catalogue.page(), name)
            .unwrap_or_else(|page| {
                debug!(?page, "a page of the catalogue is unavailable");
                None
            }))
    }

    /// Returns whether a set has an attribute, or `None` if only its evaluation can tell.
    pub(crate) fn is_offered(&self, origin: &PackageOrigin, name: &str) -> Result<Option<bool>> {
        let PackageOrigin::Group(set) = origin else { return Ok(None) };
        let Some(catalogue) = set.catalogue() else { return Ok(None) };
        let pages = self.client()?.pages(&self.machine.store()?);
        let has =
            |name: &str| pages.offer(catalogue.page(), name).ok().map(|offer| offer.is_some());
        if has(name) == Some(true) {
            return Ok(Some(true));
        }

        // The catalogue has quotes around a name with special characters, which users may omit.
        let first = name.split('.').next().unwrap_or_default();
        let is_absent = !first.is_empty()
            && !first.contains(['"', '\''])
            && has(first) == Some(false)
            && has(&format!("{first:?}")) == Some(false)
            && has(TOP_LEVEL) == Some(true);
        Ok(is_absent.then_some(false))
    }

    /// Returns `false` if the members are known not to build an attribute of a set.
    pub(crate) fn may_be_built(&self, set: &PackageSet, attribute: &str) -> Result<bool> {
        let Some(catalogue) = set.catalogue() else {
            return Ok(set.attributes.iter().any(|name| name == attribute));
        };
        let offer = self.client()?.pages(&self.machine.store()?).offer(catalogue.page(), attribute);
        Ok(offer.map_or(true, |offer| offer.is_some_and(|offer| offer.is_built)))
    }

    /// Returns the old and the new versions of the built packages whose entries differ.
    pub(crate) fn changed_versions(&self, old: Catalogue, new: Catalogue) -> Result<[Versions; 2]> {
        let page_store = self.client()?.pages(&self.machine.store()?);
        let changed =
            table::compare(&|pages| page_store.load(pages), Some(old.page()), new.page())?;
        Ok(changed.map(|entries| {
            let built = parse_offers(entries).into_iter().filter(|(_, offer)| offer.is_built);
            built.map(|(name, offer)| (name, offer.version)).collect()
        }))
    }
}

/// Returns permissions in the form that catalogues and details have.
pub(crate) fn permissions(access: &access::Access) -> Vec<Value> {
    access.iter().map(|permission| json!(permission)).collect()
}
