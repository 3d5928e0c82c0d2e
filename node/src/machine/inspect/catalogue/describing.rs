//! Describes one package, and the way in which this machine would get it.

use std::collections::BTreeSet;

use bom::bill::Contents;
use eval::Mode;
use net::{control::NodeClient, peers::PeersFile};
use protocol::{id::NarHash, name::Name};
use serde::Serialize;

use super::Entry;
use crate::{
    machine::{
        Call, Error, PackageError, PackageOrigin, Project, ProjectError, Result, inspect::bills,
        package_name::PackageName, purpose::Purpose, single_root,
    },
    schedule::peer_archive,
};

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

/// Everything that is known about a package without building it.
pub struct Description {
    pub entry: Entry,
    pub supply: Supply,
    /// `None` if the components are not known yet.
    pub contents: Option<Contents>,
}

impl Call {
    /// Describes a package or a release. May download accepted outputs that its evaluation reads.
    pub fn describe(&self, project: &Project, attribute: &str) -> Result<(Entry, Supply)> {
        let Description { entry, supply, .. } = self.describe_name(project, attribute)?;
        Ok((entry, supply))
    }

    /// Like [`Call::describe`], with the package's contents.
    #[doc(hidden)]
    pub fn describe_name(&self, project: &Project, name: &str) -> Result<Description> {
        if let PackageName::Link(author) = PackageName::parse(name, project.file.as_deref())? {
            return self.trusting(&author)?.describe_name(project, &author.reference().to_string());
        }
        self.describe_in(&self.resolve(project, Some(name), Mode::Build)?, name)
    }

    /// Returns a package without its contents, which would take further evaluations.
    pub(crate) fn describe_briefly(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
    ) -> Result<(Entry, Supply)> {
        if let PackageOrigin::Group(set) = origin
            && let Some(Description { entry, supply, .. }) =
                self.describe_offered(set, attribute)?
        {
            return Ok((entry, supply));
        }
        self.describe_evaluated(origin, attribute)
    }

    fn describe_in(&self, origin: &PackageOrigin, attribute: &str) -> Result<Description> {
        if let PackageOrigin::Group(set) = origin
            && let Some(description) = self.describe_offered(set, attribute)?
        {
            return Ok(description);
        }

        let (entry, supply) = self.describe_evaluated(origin, attribute)?;
        Ok(Description { entry, supply, contents: bills::contents(self, origin, attribute) })
    }

    fn describe_evaluated(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
    ) -> Result<(Entry, Supply)> {
        let is_alone = self.machine.group()?.is_none()
            && self.request.author.is_none()
            && (self.attesters()?.is_empty()
                || PeersFile::new(self.machine.home()).read()?.peers.is_empty()
                    && NodeClient::connect(self.machine.home()).is_err());
        let call = self.with_purpose(Purpose::Describe).with(|request| request.offline |= is_alone);
        let store = self.machine.store()?;
        let mut entry = self
            .indexed(origin, attribute)?
            .unwrap_or_else(|| Entry { name: attribute.into(), ..Entry::default() });
        let plan = match call.fetch_reads(origin, attribute) {
            Err(Error::Package(PackageError::Download(_))) => Default::default(),
            plan => plan?,
        };
        let evaluation = match call.evaluate_in(origin, Some(attribute), Mode::Build) {
            Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
            evaluated => evaluated?,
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
        let output = plan.outputs.iter().flatten().max_by_key(|output| output.output == "out");
        let was_built_here = plan.lines.iter().any(|(_, verdict)| verdict.is_none());
        if self.is_judged_by_group(origin)
            && let Err(error) = self.check_quorum(&store)
        {
            return Ok((entry, Supply::Refused { reason: error.to_string() }));
        }
        let supply = match output {
            Some(output) if plan.download.is_empty() => Supply::Store { nar: output.nar },
            Some(output) if !was_built_here => Supply::Download {
                nar: output.nar,
                bytes: crate::substitute::total(&plan.download),
            },
            _ => {
                let missing = evaluation.derivations.values().filter(|derivation| {
                    peer_archive(derivation).is_some_and(|nar| !store.contains(&nar))
                });
                Supply::Build {
                    missing: missing.map(|derivation| derivation.name().clone()).collect(),
                }
            }
        };
        Ok((entry, supply))
    }
}
