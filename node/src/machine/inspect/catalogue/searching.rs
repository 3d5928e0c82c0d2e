//! Searches the built-in packages and the releases of voters.

use std::collections::{BTreeMap, BTreeSet};

use eval::Mode;
use protocol::{id::GroupId, name::Name};
use serde::Serialize;
use sync::RECENT_SETS;
use tracing::debug;
use trust::group::{PackageSet, catalogue::Offer};

use super::Entry;
use crate::machine::{
    Call, PackageOrigin, Project, Result, purpose::SetChoice, results::catalogues::Offers,
};

/// A built-in package or a release that [`Call::search`] has found.
#[derive(Clone, Serialize)]
pub struct Match {
    pub name: String,
    pub version: Option<Name>,
    pub set: bool,
    pub aliases: Vec<String>,
    pub description: String,
}

impl Match {
    /// Returns `true` if the names or the description have each word of a lowercase query.
    fn has_words(&self, query: &str) -> bool {
        let Self { name, description, aliases, .. } = self;
        let text = format!("{name} {description} {}", aliases.join(" ")).to_lowercase();
        query.split_whitespace().all(|word| {
            // Descriptions begin with a verb, so "compiler" must find "Compiles".
            let verb =
                word.strip_suffix("er").or(word.strip_suffix("or")).filter(|stem| stem.len() > 3);
            text.contains(word)
                || verb.is_some_and(|verb| description.to_lowercase().starts_with(verb))
        })
    }
}

/// Returns the packages that the members of the group build.
pub fn group_packages(call: &Call) -> Result<Vec<Match>> {
    let Some(set) = call.offline_client().current_set()? else { return Ok(Vec::new()) };
    let all = call.builtin_matches()?;
    let by_name = all.iter().flat_map(|package| {
        package.aliases.iter().chain([&package.name]).map(move |name| (name, package))
    });
    let by_name = BTreeMap::from_iter(by_name);

    let describe = |attribute: &String| {
        let name = attribute.trim_matches('"').to_owned();
        by_name.get(&name).copied().cloned().unwrap_or(Match {
            name,
            version: None,
            set: false,
            aliases: vec![],
            description: String::new(),
        })
    };
    Ok(call.with_list(&set)?.attributes.iter().map(describe).collect())
}

/// Returns the name or the alias of a built-in package that `word` may stand for.
pub fn nearest_package(call: &Call, word: &str) -> Result<Option<String>> {
    let all = call.builtin_matches()?;
    let names = all.iter().flat_map(|package| package.aliases.iter().chain([&package.name]));
    Ok(protocol::spelling::nearest(&word.to_lowercase(), names.map(String::as_str)))
}

impl Call {
    /// Returns the built-in packages and the newest releases whose names or descriptions have all
    /// `words`.
    pub fn search(&self, words: &[String]) -> Result<Vec<Match>> {
        self.refresh_for_released_caller()?;

        let query = words.join(" ").to_lowercase();
        let mut found = self.builtin_matches()?;
        found.retain(|candidate| candidate.has_words(&query));
        self.use_installable_versions(&mut found)?;

        let store = self.machine.store()?;
        // A store without a group has had no refresh, so it gets the releases of its peers here.
        if self.machine.group()?.is_none() {
            self.client()?.connect_for_downloads(&store)?;
        }
        let trust = self.judgement(&store, None)?;
        for publisher in trust.voters().keys().map(|(_, name)| name).collect::<BTreeSet<_>>() {
            for published in self.machine.releases(&trust, publisher, None)?.newest() {
                let release = published.release.clone();
                if release.description.parse::<GroupId>().is_ok()
                    || release.name.as_str() == mirror::index::CHECKPOINT
                {
                    continue;
                }
                found.push(Match {
                    name: format!("{publisher}/{}", release.name),
                    version: Some(release.version),
                    set: release.package.is_none(),
                    aliases: Vec::new(),
                    description: release.description,
                });
            }
        }
        found.retain(|candidate| candidate.has_words(&query));
        Ok(found)
    }

    /// Gives each package of the group the version that an installation would take.
    fn use_installable_versions(&self, packages: &mut [Match]) -> Result<()> {
        let Some(current) = self.current_set()? else { return Ok(()) };
        if self.request.set_choice == SetChoice::Current {
            return Ok(());
        }

        // Only a package whose version has changed recently is worth the members' tables.
        let mut changed = BTreeSet::new();
        let client = self.offline_client();
        let mut sets = client.usable_sets()?;
        for _ in 0..=RECENT_SETS {
            let Some(set) = sets.next_set()? else { break };
            changed.extend(self.changed_names(&set, &current));
        }

        let mut view = None;
        for package in packages {
            let quoted = format!("{:?}", package.name);
            let Some(name) = changed.get(&package.name).or(changed.get(&quoted)) else { continue };
            let view = match &view {
                Some(view) => view,
                None => view.insert(self.view_with_results()?),
            };

            let set = self.set_with_accepted_in(view.as_ref(), &current, name)?;
            if set.nar != current.nar {
                package.version = self.version_in(&set, name).and_then(|text| Name::new(text).ok());
            }
        }
        Ok(())
    }

    /// Returns the built packages that may have another version in `old` than in `new`.
    fn changed_names(&self, old: &PackageSet, new: &PackageSet) -> Vec<String> {
        let Some((before, after)) = old.catalogue().zip(new.catalogue()) else {
            return self.with_list(new).map(|set| set.attributes).unwrap_or_default();
        };

        match self.changed_versions(before, after) {
            Ok([before, mut after]) => {
                after.retain(|name, version| before.get(name).is_some_and(|old| old != version));
                after.into_keys().collect()
            }
            // An installation cannot take a package from an unavailable set either.
            Err(error) => {
                debug!(%error, "cannot compare two catalogues");
                Vec::new()
            }
        }
    }

    fn builtin_matches(&self) -> Result<Vec<Match>> {
        let origin = self.locate(&Project::builtin(), false)?;
        if let PackageOrigin::Group(set) = &origin
            && let Some(offers) = self.offers(set)?
        {
            return Ok(catalogue_matches(offers));
        }

        let mut all = self.index(&origin)?;
        let list = self.evaluate_in(&origin, None, Mode::List)?;
        let mut versions: BTreeMap<String, String> =
            serde_json::from_str(&list.json.unwrap_or_default()).unwrap_or_default();
        for listed in list.attributes {
            if listed.description.is_some() || listed.kind == "derivation" {
                let entry = all.entry(listed.path.trim_matches('"').into());
                entry
                    .or_insert_with(|| Entry {
                        version: versions.remove(&listed.path),
                        ..Entry::default()
                    })
                    .description = listed.description.clone();
            }
        }
        let found = all.into_iter().map(|(name, entry)| Match {
            name,
            version: entry.version.and_then(|version| Name::new(version).ok()),
            set: false,
            aliases: entry.aliases,
            description: entry.description.unwrap_or_default(),
        });
        Ok(found.collect())
    }
}

fn catalogue_matches(offers: Offers) -> Vec<Match> {
    let mut aliases = BTreeMap::<String, Vec<String>>::new();
    for (alias, offer) in &offers {
        if let Some(name) = offer.alias_of() {
            aliases.entry(name.into()).or_default().push(alias.clone());
        }
    }

    let described = offers.into_iter().filter(|(_, offer)| {
        let is_described =
            offer.is_package || offer.version.is_some() || offer.description.is_some();
        is_described && offer.alias_of().is_none()
    });
    let to_match = |(name, offer): (String, Offer)| Match {
        aliases: aliases.remove(&name).unwrap_or_default(),
        // A name with a dot has quotes, which people do not search for.
        name: name.strip_circumfix('"', '"').map_or(name.clone(), Into::into),
        version: offer.version.and_then(|version| Name::new(version).ok()),
        set: false,
        description: offer.description.unwrap_or_default(),
    };
    described.map(to_match).collect()
}
