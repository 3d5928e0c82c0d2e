//! Searches and describes packages, without building any.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use access::{Access, Permission};
use eval::{About, Mode};
use net::{control::NodeClient, peers::PeersFile};
use protocol::{
    id::{GroupId, NarHash},
    name::Name,
};

use serde::{Deserialize, Serialize};

use crate::{
    machine::{
        Call, Cost, Error, FetchRequest, PackageError, Project, ProjectError, Reach, Result,
        error::extra::{ExtraError, Instead},
        package_name::PackageName,
        purpose::Purpose,
        single_root,
    },
    schedule::peer_archive,
};

/// The attribute in which a set describes its packages.
const INDEX: &str = "packageIndex";

/// A built-in package or a release that [`Call::search`] has found.
#[derive(Serialize)]
pub struct Match {
    pub name: String,
    pub version: Option<Name>,
    pub set: bool,
    pub aliases: Vec<String>,
    pub description: String,
}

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
    #[serde(deserialize_with = "declared")]
    pub access: Access,
    /// The differences from the native program.
    pub differences: Option<String>,
    pub cost: Option<Cost>,
}

/// The way in which this machine would get a package.
#[derive(Serialize)]
#[serde(tag = "by", rename_all = "camelCase")]
pub enum Supply {
    Store {
        nar: NarHash,
    },
    Download {
        nar: NarHash,
        bytes: u64,
    },
    /// `missing` has the files that no server offers, and that the store lacks.
    Build {
        missing: BTreeSet<Name>,
    },
    /// The group can accept nothing, so its set may be outdated.
    Refused {
        reason: String,
    },
}

fn declared<'d, D: serde::Deserializer<'d>>(from: D) -> Result<Access, D::Error> {
    let kinds = Option::<BTreeMap<String, Vec<String>>>::deserialize(from)?.into_iter().flatten();
    let all = kinds
        .flat_map(|(kind, values)| values.into_iter().map(move |it| Permission::new(&kind, it)));
    all.collect::<Result<_, _>>().map_err(serde::de::Error::custom)
}

/// Returns the packages that the members of the group build.
pub fn group_packages(call: &Call) -> Result<Vec<Match>> {
    let Some(group) = call.machine.group()? else { return Ok(Vec::new()) };
    let mut all = call.builtin_matches()?;
    let describe = |attribute: &String| {
        let name = attribute.trim_matches('"').to_owned();
        let known = all.extract_if(.., |it| it.name == name || it.aliases.contains(&name)).next();
        known.unwrap_or(Match {
            name,
            version: None,
            set: false,
            aliases: vec![],
            description: String::new(),
        })
    };
    Ok(group.packages(attest::now()).attributes.iter().map(describe).collect())
}

/// Returns the name or the alias of a built-in package that `word` may stand for.
pub fn nearest_package(call: &Call, word: &str) -> Result<Option<String>> {
    let all = call.builtin_matches()?;
    let names = all.iter().flat_map(|it| it.aliases.iter().chain([&it.name]));
    Ok(protocol::spelling::nearest(&word.to_lowercase(), names.map(String::as_str)))
}

impl Call {
    fn version(&self, project: &Project, attribute: &str) -> Option<String> {
        let reader = self.without_builds();
        let (_, found) =
            reader.evaluate(project, Some(&format!("{attribute}.version")), Mode::Json).ok()?;
        serde_json::from_str(&found.json?).ok()
    }

    /// Explains a missing attribute without the files of the set in `root`.
    pub(crate) fn unknown_package(&self, root: &Path, attribute: &str, error: Error) -> Error {
        let name = attribute.split(['@', '=']).next().unwrap_or_default();
        let has = |root: &Path| {
            self.evaluate(&Project::at(root), name.split('.').next(), Mode::List).is_ok()
        };
        let sets = self
            .machine
            .group()
            .ok()
            .flatten()
            .map(|it| it.terms().packages.clone())
            .unwrap_or_default();
        let current = sets.iter().rposition(|it| it.from <= attest::now()).unwrap_or(0);
        let other = || {
            sets[current..]
                .iter()
                .find(|it| self.set_directory(it).is_ok_and(|it| it != root && has(&it)))
        };
        let instead = match &error {
            _ if name != attribute
                && let Some(version) = self.version(&Project::at(root), name) =>
            {
                Instead::Version { name: name.into(), version }
            }
            _ if name == attribute && has(root) => return error,
            _ if Path::new(attribute).join("build.jsonnet").is_file() => Instead::Project,
            _ if let Some(set) = other() => {
                if set.from > attest::now() {
                    Instead::Later(set.from)
                } else {
                    Instead::Newer
                }
            }
            Error::Eval(error) => Instead::Spelling(error.hint().filter(|it| it.ends_with('?'))),
            _ => return error,
        };
        ExtraError::NoPackage { name: attribute.into(), instead }.into()
    }

    /// Returns the entries of a set, or nothing if it has no valid index.
    pub(crate) fn index(&self, project: &Project) -> Result<BTreeMap<String, Entry>> {
        match self.without_builds().evaluate(project, Some(INDEX), Mode::Json) {
            Err(Error::Eval(_) | Error::Project(ProjectError::NotFetched(_))) => Ok([].into()),
            found => {
                Ok(serde_json::from_str(&found?.1.json.unwrap_or_default()).unwrap_or_default())
            }
        }
    }

    pub(crate) fn indexed(&self, project: &Project, attribute: &str) -> Result<Option<Entry>> {
        let mut all = self.index(project)?.into_iter().map(|(name, entry)| Entry { name, ..entry });
        Ok(all.find(|it| it.name == attribute || it.aliases.iter().any(|it| it == attribute)))
    }

    /// Describes a package or a release. May download accepted outputs that its evaluation reads.
    pub fn describe(&self, project: &Project, attribute: &str) -> Result<(Entry, Supply)> {
        let package = PackageName::parse(attribute, project.file.as_deref())?;
        if let PackageName::Link(author) = &package {
            return self.trusting(author)?.describe(project, &author.reference().to_string());
        }
        let is_alone = self.machine.group()?.is_none()
            && self.request.author.is_none()
            && (self.attesters()?.is_empty()
                || PeersFile::new(self.machine.home()).read()?.peers.is_empty()
                    && NodeClient::connect(self.machine.home()).is_err());
        let call = self.with_purpose(Purpose::Describe).with(|request| request.offline |= is_alone);
        let store = self.machine.store()?;
        let mut entry = self
            .indexed(project, attribute)?
            .unwrap_or_else(|| Entry { name: attribute.into(), ..Entry::default() });
        let request = FetchRequest {
            evaluation: Default::default(),
            actions: vec![],
            policy: self.request.policy.clone(),
            wait: Duration::ZERO,
        };
        let plan = match call.plan_fetch_of(&store, project, &[attribute.into()], request, |_| {}) {
            Err(Error::Package(PackageError::Download(_))) => Default::default(),
            plan => plan?,
        };
        let evaluation = match call.evaluate(project, Some(attribute), Mode::Build) {
            Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
            evaluated => evaluated?.1,
        };
        if !evaluation.is_incomplete {
            let root = single_root(&evaluation, attribute)?.clone();
            entry = Entry {
                version: root.version,
                description: root.description,
                about: root.about,
                access: root.access,
                ..entry
            };
        }
        let output = plan.outputs.iter().flatten().max_by_key(|it| it.output == "out");
        let was_built_here = plan.lines.iter().any(|(_, verdict)| verdict.is_none());
        let is_of_group = !matches!(package, PackageName::Release(_))
            && self.is_judged_by_group(&call.project_path(project, false)?);
        if let Some(Err(error)) = is_of_group.then(|| self.check_quorum(&store)) {
            return Ok((entry, Supply::Refused { reason: error.to_string() }));
        }
        let supply = match output {
            Some(it) if plan.download.is_empty() => Supply::Store { nar: it.nar },
            Some(it) if !was_built_here => {
                Supply::Download { nar: it.nar, bytes: crate::substitute::total(&plan.download) }
            }
            _ => {
                let missing = evaluation
                    .derivations
                    .values()
                    .filter(|it| peer_archive(it).is_some_and(|nar| !store.contains(&nar)));
                Supply::Build { missing: missing.map(|it| it.name().clone()).collect() }
            }
        };
        Ok((entry, supply))
    }

    fn builtin_matches(&self) -> Result<Vec<Match>> {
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
            version: entry.version.and_then(|it| Name::new(it).ok()),
            set: false,
            aliases: entry.aliases,
            description: entry.description.unwrap_or_default(),
        });
        Ok(found.collect())
    }

    /// Returns the built-in packages and the newest releases whose names or descriptions have all
    /// `words`.
    pub fn search(&self, words: &[String]) -> Result<Vec<Match>> {
        let mut found = self.builtin_matches()?;
        let store = self.machine.store()?;
        let _connected = self.node(&store, Reach::Peers)?;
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
        found.retain(|Match { name, description, aliases, .. }| {
            let text = format!("{name} {description} {}", aliases.join(" ")).to_lowercase();
            words.join(" ").to_lowercase().split_whitespace().all(|word| {
                // Descriptions begin with a verb, so "compiler" must find "Compiles".
                let verb =
                    word.strip_suffix("er").or(word.strip_suffix("or")).filter(|it| it.len() > 3);
                text.contains(word)
                    || verb.is_some_and(|it| description.to_lowercase().starts_with(it))
            })
        });
        Ok(found)
    }
}
