//! Makes the catalogue of a set, and checks one that another machine has made (SPEC §26.2).

use std::collections::BTreeSet;

use eval::{Evaluation, Mode};
use local::tree::Tree;
use serde_json::{Value, json};
use tracing::debug;
use trust::{
    group::{
        PackageSet,
        catalogue::{ALIAS_OF, Catalogue, Offer},
    },
    results::{page::NewPages, table::Writer},
};

use crate::machine::{
    Call, Entry, Error, PackageOrigin, Result,
    error::extra::ExtraError,
    results::catalogues::{Offers, TOP_LEVEL, built, permissions},
};

/// Maximum length of the other texts about a package, in characters.
const ABOUT_CHARS_MAX: usize = 1024;

/// Maximum size of one entry, in bytes. A page has room for at least two.
const ENTRY_BYTES_MAX: u64 = 1 << 20;
const _: () = assert!(2 * ENTRY_BYTES_MAX < trust::results::page::BYTES_MAX);

/// The usual number of names in one page.
const PAGE_ENTRIES: usize = 128;

/// Maximum depth of the objects whose packages a catalogue names.
const NESTING_MAX: usize = 4;

/// Maximum length of a description, in characters.
const DESCRIPTION_CHARS_MAX: usize = 256;

/// Stores and shares the catalogue of a set whose members build `attributes`.
pub(crate) fn make(call: &Call, tree: &Tree, attributes: &[String]) -> Result<Catalogue> {
    let offers = evaluate_offers(call, tree, attributes)?;
    let count = built(&offers).count() as u64;
    for (name, offer) in &offers {
        if json!([name, offer]).to_string().len() as u64 > ENTRY_BYTES_MAX {
            return Err(
                ExtraError::LargeOffer(name.chars().take(DESCRIPTION_CHARS_MAX).collect()).into()
            );
        }
    }
    let entries = offers.into_iter().map(|(name, offer)| (name, Some(json!(offer))));

    let page_store = call.offline().client()?.pages(&call.machine.store()?);
    let mut new = NewPages::default();
    let mut writer =
        Writer { load: &|pages| page_store.load(pages), page_entries: PAGE_ENTRIES, new: &mut new };
    let first = writer.update(None, entries.collect())?;
    page_store.keep(&new)?;
    // This puts the pages into the cache.
    page_store.catalogue(first)?;
    Ok(Catalogue { nar: first.nar, size: first.size, count })
}

/// Returns a name about which a catalogue differs from its set. People review the set's sources,
/// but one admin has made the catalogue.
pub(crate) fn difference(call: &Call, set: &PackageSet) -> Result<Option<String>> {
    let Some(signed) = call.offers(set)? else { return Ok(None) };
    let attributes = Vec::from_iter(built(&signed).cloned());
    let own = evaluate_offers(call, &call.tree_from_peers(set.archive())?, &attributes)?;

    let undeclared = signed
        .iter()
        .find(|(name, offer)| !is_declared(offer, own.get(*name).unwrap_or(&Offer::default())));
    let omitted = own.iter().find(|(name, offer)| offer.is_package && !signed.contains_key(*name));
    Ok(undeclared.or(omitted).map(|(name, _)| name.clone()))
}

fn list_attribute(call: &Call, tree: &Tree, attribute: &str) -> Result<Evaluation> {
    call.evaluate_in(&PackageOrigin::Undelivered(tree.path.clone()), Some(attribute), Mode::List)
}

fn evaluate_offers(call: &Call, tree: &Tree, attributes: &[String]) -> Result<Offers> {
    let mut offers = Offers::new();
    let top_level = list_attribute(call, tree, "")?;
    add_listed(&mut offers, &top_level);

    // Objects are listed level by level. One that fails has no packages for the catalogue, and the
    // members' builds report its error.
    let mut open =
        BTreeSet::from_iter(attributes.iter().filter(|name| !offers.contains_key(*name)).cloned());
    for _ in 0..NESTING_MAX {
        for attribute in std::mem::take(&mut open) {
            let listed = match list_attribute(call, tree, &attribute) {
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

    for (name, entry) in call.index(&PackageOrigin::Undelivered(tree.path.clone()))? {
        // An attribute path quotes a name with special characters, but the index does not.
        let quoted = format!("{name:?}");
        let name = if offers.contains_key(&quoted) { quoted } else { name };
        let offer = offers.entry(name.clone()).or_default();
        offer.about = Some(about(&entry));
        offer.version = offer.version.take().or(entry.version);
        offer.description = offer.description.take().or(entry.description.as_deref().map(shorten));

        // The members sign a result for each alias, so no verdict relies on `aliasOf`.
        let for_alias = Offer { about: Some(json!({ ALIAS_OF: name })), ..offer.clone() };
        for alias in entry.aliases {
            offers.entry(alias).or_insert_with(|| for_alias.clone());
        }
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

/// Returns `true` if a signed entry says nothing about a package that its set does not.
fn is_declared(signed: &Offer, declared: &Offer) -> bool {
    signed.alias_of().is_none_or(|target| declared.alias_of() == Some(target))
        && (declared.is_package || !signed.is_package)
        && (signed.version.is_none() || signed.version == declared.version)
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
            (alias("lua"), Offer { about: Some(json!({ ALIAS_OF: "lua" })), ..package(&[]) }, true),
            (Offer { is_package: true, ..package(&[]) }, package(&[]), false),
            (Offer { version: Some("2".into()), ..package(&[]) }, package(&[]), false),
        ] {
            assert_eq!(is_declared(&signed, &declared), expected, "{signed:?} for {declared:?}");
        }
    }
}
