//! Makes and reads the catalogue of a set: what the admins sign about each of its names (SPEC §26.2).

use std::collections::{BTreeMap, BTreeSet};

use eval::{Evaluation, Mode};
use local::tree::Tree;
use serde_json::{Value, json};
pub use sync::catalogue::Offers;
use sync::catalogue::parse_offers;
use tracing::debug;
use trust::{
    group::{
        Document, PackageSet,
        catalogue::{Catalogue, Offer},
    },
    results::{
        page::NewPages,
        table::{self, Unavailable, Writer},
    },
};

use crate::{
    machine::{Call, Entry, Error, PackageOrigin, Project, Result, error::extra::ExtraError},
    set_updates::Versions,
};

/// The name whose offer says that the catalogue has an offer for every top-level attribute.
const TOP_LEVEL: &str = ".";

/// Maximum length of the other texts about a package, in characters.
const ABOUT_CHARS_MAX: usize = 1024;

/// The usual number of names in one page.
const PAGE_ENTRIES: usize = 128;

/// Maximum depth of the objects whose packages a catalogue names.
const NESTING_MAX: usize = 4;

/// Maximum length of a description, in characters.
const DESCRIPTION_CHARS_MAX: usize = 256;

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

    /// Returns `true` if a project is a set of the group whose catalogue shows that it lacks a name.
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
        let shelf = self.client()?.pages(&self.machine.store()?);
        let changed = table::compare(&|pages| shelf.load(pages), Some(old.page()), new.page())?;
        Ok(changed.map(|entries| {
            let built = parse_offers(entries).into_iter().filter(|(_, offer)| offer.is_built);
            built.map(|(name, offer)| (name, offer.version)).collect()
        }))
    }

    /// Stores and shares the catalogue of a set whose members build `attributes`.
    pub(crate) fn make_catalogue(&self, tree: &Tree, attributes: &[String]) -> Result<Catalogue> {
        let offers = self.evaluate_offers(tree, attributes)?;
        let count = built(&offers).count() as u64;
        let entries = offers.into_iter().map(|(name, offer)| (name, Some(json!(offer))));

        let shelf = self.offline().client()?.pages(&self.machine.store()?);
        let mut new = NewPages::default();
        let mut writer =
            Writer { load: &|pages| shelf.load(pages), page_entries: PAGE_ENTRIES, new: &mut new };
        let first = writer.update(None, entries.collect())?;
        shelf.keep(&new)?;
        // This puts the pages into the cache.
        shelf.catalogue(first)?;
        Ok(Catalogue { nar: first.nar, size: first.size, count })
    }

    /// Fails if a catalogue grants a program some access that its set does not declare. An admin reviews
    /// the set's sources, but another one may have made the catalogue.
    pub(crate) fn check_catalogue(&self, set: &PackageSet) -> Result<()> {
        let Some(signed) = self.offers(set)? else { return Ok(()) };
        let attributes = Vec::from_iter(built(&signed).cloned());
        let own = self.evaluate_offers(&self.tree_from_peers(set.archive())?, &attributes)?;

        for (name, offer) in signed {
            let declared = own.get(&name).cloned().unwrap_or_default();
            if !is_declared(&offer, &declared) {
                return Err(ExtraError::FalseCatalogue(name).into());
            }
        }
        Ok(())
    }

    fn list_attribute(&self, tree: &Tree, attribute: &str) -> Result<Evaluation> {
        self.evaluate_in(
            &PackageOrigin::Undelivered(tree.path.clone()),
            Some(attribute),
            Mode::List,
        )
    }

    fn evaluate_offers(&self, tree: &Tree, attributes: &[String]) -> Result<Offers> {
        let mut offers = Offers::new();
        let top_level = self.list_attribute(tree, "")?;
        add_listed(&mut offers, &top_level);

        // Objects are listed level by level. One that fails has no packages for the catalogue, and the
        // members' builds report its error.
        let mut open = BTreeSet::from_iter(
            attributes.iter().filter(|name| !offers.contains_key(*name)).cloned(),
        );
        for _ in 0..NESTING_MAX {
            for attribute in std::mem::take(&mut open) {
                let listed = match self.list_attribute(tree, &attribute) {
                    Err(Error::Interrupted) => return Err(Error::Interrupted),
                    Err(error) => {
                        debug!(attribute, %error, "cannot list an object for the catalogue");
                        continue;
                    }
                    Ok(listed) => listed,
                };
                add_listed(&mut offers, &listed);
                open.extend(
                    listed
                        .attributes
                        .into_iter()
                        .filter(|field| field.kind == "object")
                        .map(|field| field.path),
                );
            }
        }

        for (name, entry) in self.index(&PackageOrigin::Undelivered(tree.path.clone()))? {
            // An attribute path quotes a name with special characters, but the index does not.
            let quoted = format!("{name:?}");
            let name = if offers.contains_key(&quoted) { quoted } else { name };
            for alias in &entry.aliases {
                offers
                    .entry(alias.clone())
                    .or_insert(Offer { same_as: Some(name.clone()), ..Offer::default() });
            }

            let offer = offers.entry(name).or_default();
            offer.about = Some(about(&entry));
            offer.version = offer.version.take().or(entry.version);
            offer.description =
                offer.description.take().or(entry.description.as_deref().map(shorten));
        }

        for attribute in attributes {
            offers.entry(attribute.clone()).or_default().is_built = true;
        }

        // Users then learn without the set that a name is misspelt.
        for attribute in top_level.derivations.notes.attributes.iter().chain([&TOP_LEVEL.into()]) {
            offers.entry(attribute.clone()).or_default();
        }
        Ok(offers)
    }
}

/// Returns `true` if a signed entry names the same package as its set, and grants no more access.
fn is_declared(signed: &Offer, declared: &Offer) -> bool {
    signed.same_as == declared.same_as
        && signed.access.iter().all(|permission| declared.access.contains(permission))
}

fn add_listed(offers: &mut Offers, listed: &Evaluation) {
    for (attribute, package) in &listed.derivations.notes.packages {
        let offer = Offer {
            is_package: true,
            version: package.version.clone(),
            description: package.description.as_deref().map(shorten),
            access: permissions(&package.access),
            about: Some(about(&Entry { about: package.about.clone(), ..Entry::default() })),
            ..Offer::default()
        };
        offers.insert(attribute.clone(), offer);
    }
}

/// Returns the fields of an entry that an offer has no other place for.
fn about(entry: &Entry) -> Value {
    let Entry { aliases, about, differences, cost, .. } = entry;
    let texts = [
        ("license", &about.license),
        ("homepage", &about.homepage),
        ("prebuilt", &about.prebuilt),
        ("differences", differences),
    ];

    let mut fields = json!({});
    for (field, text) in texts {
        if let Some(text) = text {
            fields[field] = String::from_iter(text.chars().take(ABOUT_CHARS_MAX)).into();
        }
    }
    if !aliases.is_empty() {
        fields["aliases"] = json!(aliases);
    }
    if let Some(cost) = cost {
        fields["cost"] = json!(cost);
    }
    fields
}

/// Returns permissions in the form that catalogues and details have.
pub(super) fn permissions(access: &access::Access) -> Vec<Value> {
    access.iter().map(|permission| json!(permission)).collect()
}

fn shorten(description: &str) -> String {
    description.chars().take(DESCRIPTION_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(access: &[&str]) -> Offer {
        Offer {
            access: access.iter().map(|permission| json!(permission)).collect(),
            ..Offer::default()
        }
    }

    fn alias(target: &str) -> Offer {
        Offer { same_as: Some(target.into()), ..Offer::default() }
    }

    #[test]
    fn added_access_or_other_target_is_undeclared() {
        for (signed, declared, expected) in [
            (package(&["read"]), package(&["read"]), true),
            (package(&[]), package(&["read"]), true),
            (package(&["read", "write"]), package(&["read"]), false),
            (alias("lua"), alias("lua"), true),
            (alias("lua"), alias("make"), false),
            (alias("lua"), package(&[]), false),
        ] {
            assert_eq!(is_declared(&signed, &declared), expected, "{signed:?} for {declared:?}");
        }
    }
}
