//! Searches the built-in packages and the releases of voters.

use std::collections::{BTreeMap, BTreeSet};

use eval::Mode;
use protocol::{id::GroupId, name::Name};
use serde::Serialize;
use trust::group::catalogue::Offer;

use super::Entry;
use crate::machine::{Call, Project, Result, results::catalogues::Offers};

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
    let Some(group) = call.machine.group()? else { return Ok(Vec::new()) };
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
    Ok(call.with_list(group.packages(attest::now()))?.attributes.iter().map(describe).collect())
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

        let mut found = self.builtin_matches()?;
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
        let query = words.join(" ").to_lowercase();
        found.retain(|candidate| candidate.has_words(&query));
        Ok(found)
    }

    fn builtin_matches(&self) -> Result<Vec<Match>> {
        if let Some(set) = self.set_of_project(&Project::builtin())?
            && let Some(offers) = self.offers(&set)?
        {
            return Ok(catalogue_matches(offers));
        }

        let mut all = self.index(&Project::builtin())?;
        let (_, list) = self.evaluate(&Project::builtin(), None, Mode::List)?;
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
        if let Some(name) = &offer.same_as {
            aliases.entry(name.clone()).or_default().push(alias.clone());
        }
    }

    let described = offers.into_iter().filter(|(_, offer)| {
        offer.is_package || offer.version.is_some() || offer.description.is_some()
    });
    let to_match = |(name, offer): (String, Offer)| Match {
        aliases: aliases.remove(&name).unwrap_or_default(),
        // A name with a dot has quotes, which people do not search for.
        name: name
            .strip_prefix('"')
            .and_then(|name| name.strip_suffix('"'))
            .map_or(name.clone(), Into::into),
        version: offer.version.and_then(|version| Name::new(version).ok()),
        set: false,
        description: offer.description.unwrap_or_default(),
    };
    described.map(to_match).collect()
}
