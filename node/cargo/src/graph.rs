//! Finds the packages that a build needs, and their features, by the rules of Cargo's resolvers.
//!
//! Resolver 2 gives a package only the features that its users in this build ask for. Resolver 1
//! adds those of the users on other platforms, in build scripts and in tests. A first pass collects
//! these, and the usual one then begins with them.

mod roots;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    rc::Rc,
};

use crate::{
    Error, Kind, Locked, Options, Outline, Platform, Result,
    lock::Lock,
    manifest::{Dependency, Manifest, Phase},
    platform::Destination,
    rules::Rules,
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
    pub(crate) fn requested_dependencies(
        &self,
        is_root: bool,
    ) -> impl Iterator<Item = &Dependency> {
        let is_mentioned = |name: &str| {
            self.requests.iter().any(|request| match Request::parse(request) {
                Request::Dependency(dependency) | Request::DependencyFeature { dependency } => {
                    dependency.trim_end_matches('?') == name
                }
                Request::Required | Request::Feature(_) => false,
            })
        };
        self.manifest.dependencies.iter().filter(move |dependency| match dependency.phase {
            Phase::Development => is_root,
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

/// The terms on which a graph is resolved.
#[derive(Clone, Copy)]
pub(crate) struct Resolution<'r> {
    pub(crate) workspace: &'r Workspace<'r>,
    pub(crate) options: &'r Options,
    pub(crate) rules: Rules,
    /// `true` if the dependencies of tests never count, as in `cargo install`.
    pub(crate) is_published: bool,
}

impl Resolution<'_> {
    fn unifies_features(&self) -> bool {
        self.rules.follow_resolver() && self.workspace.has_first_resolver()
    }
}

struct Resolver<'r> {
    graph: Graph,
    terms: Resolution<'r>,
    /// `true` in the first pass of resolver 1, which treats all platforms as one.
    is_unifying: bool,
    /// The requests that this pass has found for each package.
    unified: BTreeMap<usize, BTreeSet<String>>,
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
        terms: Resolution<'_>,
        fetch: &mut dyn FnMut(&Locked) -> Option<Outline>,
    ) -> Result<Self> {
        let host = Destination::new(Platform::HOST, Default::default(), terms.rules);
        let mut resolver = Resolver {
            graph: Self { lock, nodes: [].into(), roots: vec![], target, host },
            terms,
            is_unifying: terms.unifies_features(),
            unified: [].into(),
            fetch,
            manifests: [].into(),
            queue: vec![],
        };

        if resolver.is_unifying {
            resolver.run()?;
            let nodes = std::mem::take(&mut resolver.graph.nodes).into_iter();
            resolver.unified = nodes.map(|(key, node)| (key.package, node.requests)).collect();
            resolver.graph.roots.clear();
            resolver.is_unifying = false;
        }
        resolver.run()?;
        Ok(resolver.graph)
    }
}

impl Resolver<'_> {
    fn node(&mut self, key: Key) -> &mut Node {
        self.graph.nodes.get_mut(&key).expect("a key is created with its node")
    }

    fn run(&mut self) -> Result<()> {
        for root in roots::requested(self.terms)? {
            if !root.is_built && !self.is_unifying {
                continue;
            }

            let manifest = Rc::new(Manifest { is_member: true, ..root.manifest });
            let package = self.graph.lock.local(manifest.name(), manifest.version())?;
            let key = self.add(package, &manifest, false);
            self.graph.roots.push(key);
            self.queue.extend(root.features.into_iter().map(|feature| (key, feature)));
        }

        while let Some((key, request)) = self.queue.pop() {
            if self.node(key).requests.insert(request.clone()) {
                self.apply(key, &request)?;
            }
        }
        if self.manifests.values().all(Option::is_some) { Ok(()) } else { Err(Error::Incomplete) }
    }

    /// Adds the node of a package unless it exists, and requests its required dependencies.
    fn add(&mut self, package: usize, manifest: &Rc<Manifest>, is_host: bool) -> Key {
        let is_host = !self.is_unifying && (is_host || manifest.find(&[Kind::Macro]).is_some());
        let key = Key { package, is_host };
        if let Entry::Vacant(place) = self.graph.nodes.entry(key) {
            place.insert(Node {
                manifest: manifest.clone(),
                features: [].into(),
                dependencies: [].into(),
                requests: [].into(),
            });
            let unified = self.unified.get(&package).into_iter().flatten();
            self.queue.extend(unified.map(|request| (key, request.clone())));
        }
        self.queue.push((key, REQUIRED.into()));
        key
    }

    /// Returns `true` if a dependency is declared for the platform that would use it.
    fn applies(&self, key: Key, dependency: &Dependency) -> bool {
        let destination = self.graph.destination(key.is_host || dependency.phase == Phase::Build);
        self.is_unifying
            || dependency.condition.as_ref().is_none_or(|condition| destination.matches(condition))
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
                        && self.applies(key, dependency)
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
        let has_tests = self.terms.options.tests || self.is_unifying && !self.terms.is_published;
        let is_tested = has_tests && self.graph.roots.contains(&key);
        for (position, dependency) in manifest.dependencies.iter().enumerate() {
            if !is_wanted(dependency)
                || !self.applies(key, dependency)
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
            return self
                .graph
                .lock
                .local_manifest(self.terms.workspace, package, dependency)
                .map(Some);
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
