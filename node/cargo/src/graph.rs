//! Finds the packages that a build needs, and their features, by the rules of Cargo's resolver 2.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use crate::{
    Error, Kind, Locked, Options, Outline, Platform, Result,
    lock::Lock,
    manifest::{Dependency, Manifest, Phase},
    platform::Destination,
    workspace::Workspace,
};

/// A package has one set of features for code that runs during the build, and one for all other
/// code.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// The position in the lock file.
    pub(crate) package: usize,
    pub(crate) is_host: bool,
}

pub(crate) struct Node {
    pub(crate) manifest: Rc<Manifest>,
    pub(crate) features: BTreeSet<String>,
    /// The enabled dependencies, by their positions in the manifest.
    pub(crate) dependencies: BTreeMap<usize, Key>,
    /// Everything that has been requested of this node, in the syntax of `[features]`.
    requests: BTreeSet<String>,
}

impl Node {
    /// Returns the dependencies for all platforms that are required, or that a feature has mentioned.
    pub(crate) fn requested_dependencies(&self) -> impl Iterator<Item = &Dependency> {
        let is_mentioned = |name: &str| {
            self.requests.iter().any(|request| match Request::parse(request) {
                Request::Dependency(dependency) | Request::DependencyFeature { dependency } => {
                    dependency.trim_end_matches('?') == name
                }
                Request::Required | Request::Feature(_) => false,
            })
        };
        self.manifest.dependencies.iter().filter(move |dependency| match dependency.phase {
            Phase::Development => self.manifest.is_member,
            _ => !dependency.is_optional || is_mentioned(&dependency.name),
        })
    }
}

pub(crate) struct Graph {
    pub(crate) lock: Lock,
    pub(crate) nodes: BTreeMap<Key, Node>,
    pub(crate) roots: Vec<Key>,
    pub(crate) target: Destination,
    host: Destination,
}

/// The request that enables all dependencies that are not optional.
const REQUIRED: &str = "";

/// The meaning of a text in the syntax of `[features]`.
enum Request<'t> {
    /// The text [`REQUIRED`].
    Required,
    /// An optional dependency, written as `dep:NAME`.
    Dependency(&'t str),
    /// `DEPENDENCY/FEATURE`, or `DEPENDENCY?/FEATURE`. The question mark stays in the name.
    DependencyFeature {
        dependency: &'t str,
    },
    Feature(&'t str),
}

impl<'t> Request<'t> {
    fn parse(text: &'t str) -> Self {
        if text == REQUIRED {
            Self::Required
        } else if let Some(name) = text.strip_prefix("dep:") {
            Self::Dependency(name)
        } else if let Some((dependency, _)) = text.split_once('/') {
            Self::DependencyFeature { dependency }
        } else {
            Self::Feature(text)
        }
    }
}

struct Resolver<'r> {
    graph: Graph,
    workspace: &'r Workspace<'r>,
    options: &'r Options,
    fetch: &'r mut dyn FnMut(&Locked) -> Option<Outline>,
    /// `None` for a package that has not been fetched.
    manifests: BTreeMap<usize, Option<Rc<Manifest>>>,
    /// The requests that have not been applied yet.
    queue: Vec<(Key, String)>,
}

impl Graph {
    pub(crate) fn locked(&self, key: Key) -> &Locked {
        &self.lock.packages[key.package]
    }

    /// Returns the nodes whose files are in the workspace's source.
    pub(crate) fn local_nodes(&self) -> impl Iterator<Item = (&Key, &Node)> {
        self.nodes.iter().filter(|(key, _)| self.locked(**key).is_local())
    }

    pub(crate) fn destination(&self, is_host: bool) -> &Destination {
        if is_host { &self.host } else { &self.target }
    }

    /// Returns `true` if a dependency is declared for the platform that would use it.
    fn applies(&self, key: Key, dependency: &Dependency) -> bool {
        let is_host = key.is_host || dependency.phase == Phase::Build;
        dependency
            .condition
            .as_ref()
            .is_none_or(|condition| self.destination(is_host).matches(condition))
    }

    /// Returns `true` if a node has the feature `NAME` or `DEPENDENCY/NAME`.
    pub(crate) fn has_feature(&self, node: &Node, feature: &str) -> bool {
        let Some((name, feature)) = feature.split_once('/') else {
            return node.features.contains(feature);
        };
        node.dependencies.iter().any(|(position, child)| {
            node.manifest.dependencies[*position].name == name
                && self.nodes[child].features.contains(feature)
        })
    }

    pub(crate) fn resolve(
        target: Destination,
        lock: Lock,
        workspace: &Workspace<'_>,
        options: &Options,
        fetch: &mut dyn FnMut(&Locked) -> Option<Outline>,
    ) -> Result<Self> {
        let host = Destination::new(Platform::HOST, Default::default());
        let graph = Self { lock, nodes: [].into(), roots: vec![], target, host };
        let mut resolver =
            Resolver { graph, workspace, options, fetch, manifests: [].into(), queue: vec![] };
        resolver.add_roots()?;
        while let Some((key, request)) = resolver.queue.pop() {
            if resolver.node(key).requests.insert(request.clone()) {
                resolver.apply(key, &request)?;
            }
        }
        let is_complete = resolver.manifests.values().all(Option::is_some);
        if is_complete { Ok(resolver.graph) } else { Err(Error::Incomplete) }
    }
}

impl Resolver<'_> {
    fn node(&mut self, key: Key) -> &mut Node {
        self.graph.nodes.get_mut(&key).expect("a key is created with its node")
    }

    fn add_roots(&mut self) -> Result<()> {
        let mut unused: BTreeSet<_> = self.options.features.iter().collect();
        let mut names = Vec::new();
        for manifest in self.workspace.selected(&self.options.packages)? {
            let manifest = Rc::new(Manifest { is_member: true, ..manifest });
            let package = self.graph.lock.local(manifest.name(), manifest.version())?;
            let key = self.add(package, &manifest, false);
            self.graph.roots.push(key);
            if !self.options.no_default_features {
                self.queue.push((key, "default".into()));
            }
            let has_dependency =
                |name: &str| manifest.dependencies.iter().any(|dependency| dependency.name == name);
            for feature in &self.options.features {
                let request = match feature.split_once('/') {
                    Some((name, own)) if name == manifest.name() => own,
                    Some((name, _)) if has_dependency(name) => feature,
                    None if manifest.features.contains_key(feature) => feature,
                    _ => continue,
                };
                self.queue.push((key, request.into()));
                unused.remove(feature);
            }
            names.push(manifest.name().to_owned());
        }
        match unused.pop_first() {
            Some(feature) => {
                Err(Error::NoFeature { package: names.join(", "), feature: feature.clone() })
            }
            None => Ok(()),
        }
    }

    /// Adds the node of a package unless it exists, and requests its required dependencies.
    fn add(&mut self, package: usize, manifest: &Rc<Manifest>, is_host: bool) -> Key {
        let key = Key { package, is_host: is_host || manifest.find(&[Kind::Macro]).is_some() };
        self.graph.nodes.entry(key).or_insert_with(|| Node {
            manifest: manifest.clone(),
            features: [].into(),
            dependencies: [].into(),
            requests: [].into(),
        });
        self.queue.push((key, REQUIRED.into()));
        key
    }

    fn apply(&mut self, key: Key, request: &str) -> Result<()> {
        let manifest = self.node(key).manifest.clone();
        match Request::parse(request) {
            Request::Required => self.enable(key, |dependency| !dependency.is_optional)?,
            Request::Dependency(name) => self.enable(key, |dependency| dependency.name == name)?,
            Request::DependencyFeature { dependency: name } => {
                // `name?/feature` matches no dependency here.
                let is_optional = manifest.dependencies.iter().any(|dependency| {
                    dependency.name == name
                        && dependency.is_optional
                        && self.graph.applies(key, dependency)
                });
                if is_optional {
                    self.queue.push((key, format!("dep:{name}")));
                    if manifest.features.contains_key(name) {
                        self.queue.push((key, name.into()));
                    }
                }
                self.forward(key, request);
            }
            Request::Feature(name) => match manifest.features.get(name) {
                Some(implied) => {
                    self.node(key).features.insert(name.into());
                    self.queue.extend(implied.iter().map(|further| (key, further.clone())));
                }
                None if name == "default" => {}
                None => {
                    let package = manifest.name().into();
                    return Err(Error::NoFeature { package, feature: name.into() });
                }
            },
        }
        Ok(())
    }

    /// Passes a request such as `serde/std` on to the dependencies that are enabled so far.
    fn forward(&mut self, key: Key, request: &str) {
        let Some((name, feature)) = request.split_once('/') else { return };
        let node = &self.graph.nodes[&key];
        for (position, child) in &node.dependencies {
            if node.manifest.dependencies[*position].name == name.trim_end_matches('?') {
                self.queue.push((*child, feature.into()));
            }
        }
    }

    /// Enables the wanted dependencies of a node, and passes its earlier requests on to them.
    fn enable(&mut self, key: Key, is_wanted: impl Fn(&Dependency) -> bool) -> Result<()> {
        let manifest = self.node(key).manifest.clone();
        let is_tested = self.options.tests && self.graph.roots.contains(&key);
        for (position, dependency) in manifest.dependencies.iter().enumerate() {
            if !is_wanted(dependency)
                || !self.graph.applies(key, dependency)
                || dependency.phase == Phase::Development && !is_tested
            {
                continue;
            }
            let package = self.graph.lock.chosen(key.package, dependency)?;
            if !self.manifests.contains_key(&package) {
                let manifest = self.load(package, dependency)?;
                self.manifests.insert(package, manifest.map(Rc::new));
            }
            let Some(manifest) = self.manifests[&package].clone() else { continue };
            let child =
                self.add(package, &manifest, key.is_host || dependency.phase == Phase::Build);
            self.node(key).dependencies.insert(position, child);
            self.queue.extend(dependency.features.iter().map(|feature| (child, feature.clone())));
        }
        for request in self.node(key).requests.clone() {
            self.forward(key, &request);
        }
        Ok(())
    }

    /// Reads the manifest of a package. Returns `None` if the package has not been fetched.
    fn load(&mut self, package: usize, dependency: &Dependency) -> Result<Option<Manifest>> {
        let locked = &self.graph.lock.packages[package];
        if locked.is_local() {
            return self.graph.lock.local_manifest(self.workspace, package, dependency).map(Some);
        }
        (self.fetch)(locked).map(|outline| fetched_manifest(&outline, locked)).transpose()
    }
}

fn fetched_manifest(outline: &Outline, locked: &Locked) -> Result<Manifest> {
    if locked.hash.is_some() {
        return Manifest::read(outline, "");
    }
    // A Git repository can have the package in any directory, and needs no manifest in its root.
    let root = outline.manifest("").unwrap_or_default();
    Workspace { outline, directory: String::new(), root }.find(&locked.name)
}
