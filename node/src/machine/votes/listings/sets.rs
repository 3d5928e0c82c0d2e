//! Lists the packages in the sets of the group.

use std::collections::BTreeSet;

use eval::{Attribute, Mode};
use local::tree::Tree;
use tracing::debug;
use trust::group::PackageSet;

use super::{Listing, Place};
use crate::machine::{
    Call, Error, PackageOrigin, Result,
    notice::Notice,
    results::catalogues::{self, Offers},
    votes::cache_keys,
};

/// Maximum depth of the objects in which a set's packages are listed one by one.
const NESTING_MAX: usize = 4;

/// Returns the attributes that a set lists. An attribute may be an object with several packages.
pub fn in_set(set: &PackageSet) -> impl Iterator<Item = Listing> {
    let place = Place::Set(PackageSet { attributes: Vec::new(), ..set.clone() });
    set.attributes.iter().map(move |name| Listing { name: name.clone(), place: place.clone() })
}

/// Like [`in_set`], with one listing for each package. Downloads the set if necessary.
pub fn packages_in(call: &Call, set: &PackageSet) -> Result<Vec<Listing>> {
    let attributes = match call.offers(set)? {
        Some(offers) => packages_in_catalogue(&offers),
        None => evaluated_packages(call, set)?,
    };
    Ok(in_set(&PackageSet { attributes, ..set.clone() }).collect())
}

fn packages_in_catalogue(offers: &Offers) -> Vec<String> {
    let mut packages = BTreeSet::new();
    for attribute in catalogues::built(offers) {
        let inner = catalogues::within(offers, attribute).filter(|(_, offer)| offer.is_package);
        let inner = Vec::from_iter(inner.map(|(name, _)| name.clone()));
        if inner.is_empty() {
            packages.insert(attribute.clone());
        } else {
            packages.extend(inner);
        }
    }
    Vec::from_iter(packages)
}

/// Lists the packages of a set that has no catalogue, and caches the list.
fn evaluated_packages(call: &Call, set: &PackageSet) -> Result<Vec<String>> {
    let key = cache_keys::packages(set);
    let cache = call.machine.cache();
    // An entry in another format is a cache miss, and is replaced below.
    let cached = cache.get(&key).and_then(|json| serde_json::from_slice(&json).ok());
    call.set_tree(set)?;
    let origin = PackageOrigin::Group(set.clone());
    if let Some(packages) = cached {
        return Ok(packages);
    }

    let objects = fields(call, &origin, "")?.into_iter().filter(|field| field.kind == "object");
    let objects = BTreeSet::from_iter(objects.map(|field| field.path));
    let mut packages = Vec::new();
    for attribute in &set.attributes {
        let inner = if objects.contains(attribute) {
            packages_below(call, &origin, attribute, NESTING_MAX)?
        } else {
            Vec::new()
        };
        if inner.is_empty() {
            packages.push(attribute.clone());
        } else {
            packages.extend(inner);
        }
    }

    cache.put(&key, serde_json::json!(packages).to_string().as_bytes());
    Ok(packages)
}

fn packages_below(
    call: &Call,
    origin: &PackageOrigin,
    object: &str,
    depth: usize,
) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for field in fields(call, origin, object)? {
        match field.kind.as_str() {
            "derivation" | "output" => found.push(field.path),
            "object" if depth > 1 => {
                found.extend(packages_below(call, origin, &field.path, depth - 1)?)
            }
            _ => {}
        }
    }
    Ok(found)
}

/// Returns the fields of an object. If the object cannot be evaluated, logs the error and returns
/// no fields, so that the rest of the set is still listed.
fn fields(call: &Call, origin: &PackageOrigin, object: &str) -> Result<Vec<Attribute>> {
    match call.within_store().evaluate_in(origin, Some(object), Mode::List) {
        Ok(evaluation) => Ok(evaluation.attributes),
        Err(Error::Interrupted) => Err(Error::Interrupted),
        Err(error) => {
            debug!(object, %error, "cannot list an object of a set");
            Ok(Vec::new())
        }
    }
}

/// Returns the packages of all [`group_sets`]. Reports a set that is not available.
pub(crate) fn in_all_sets(call: &Call) -> Result<Vec<Listing>> {
    let mut all = Vec::new();
    for set in group_sets(call)? {
        match packages_in(&call.unattended(), &set) {
            Ok(listings) => all.extend(listings),
            Err(cause) => call.machine.tell(Notice::SetWithoutNames(&cause)),
        }
    }
    Ok(all)
}

/// Returns the group's current set, the waiting one, and the replaced ones that are still here.
pub(super) fn group_sets(call: &Call) -> Result<Vec<PackageSet>> {
    let Some(membership) = call.machine.group_file().read()? else { return Ok(Vec::new()) };
    let latest = membership.chain.current();
    let store = call.machine.store()?;

    let versions = membership.chain.versions().iter().rev();
    let earlier = versions.flat_map(|version| version.terms().packages.iter().rev());
    let earlier = earlier.filter(|set| {
        store.contains(&set.nar) || Tree::find(call.machine.cache(), &set.nar).is_some()
    });

    let mut seen = BTreeSet::new();
    let all = [latest.packages(attest::now()), latest.packages(u64::MAX)].into_iter();
    Ok(all.chain(earlier).filter(|set| seen.insert(set.nar)).cloned().collect())
}
