//! The `[profile]` tables of a workspace.

use serde_json::{Value, json};

use crate::{Error, Result, manifest::Manifest, outline::entries};

/// Maximum length of a chain of `inherits`.
const INHERITANCE_MAX: usize = 32;

pub(crate) struct Profiles {
    /// The defaults, and then the tables that override them.
    chain: Vec<Value>,
    /// `debug` or `release`.
    pub(crate) base: &'static str,
}

/// The settings of one crate.
pub(crate) struct Profile(Value);

impl Profiles {
    pub(crate) fn new(root: &Value, wanted: &str) -> Result<Self> {
        let mut chain = Vec::new();
        let mut name = wanted;
        while chain.len() < INHERITANCE_MAX {
            chain.insert(0, root["profile"][name].clone());
            name = match name {
                "dev" | "release" => {
                    let is_dev = name == "dev";
                    let defaults = json!({
                        "opt-level": if is_dev { 0 } else { 3 },
                        "debug": is_dev,
                        "debug-assertions": is_dev,
                        "overflow-checks": is_dev,
                        "build-override": { "opt-level": 0, "debug": false },
                    });
                    chain.insert(0, defaults);
                    return Ok(Self { chain, base: if is_dev { "debug" } else { "release" } });
                }
                _ if let Some(parent) = root["profile"][name]["inherits"].as_str() => parent,
                "test" => "dev",
                "bench" => "release",
                _ => break,
            };
        }
        Err(Error::NoProfile(wanted.into()))
    }

    pub(crate) fn of(&self, package: &Manifest, is_host: bool) -> Profile {
        let name = package.name();
        let layers = [
            Some(String::new()),
            is_host.then(|| "/build-override".into()),
            (!package.is_member).then(|| "/package/*".into()),
            Some(format!("/package/{name}")),
            Some(format!("/package/{name}@{}", package.version())),
        ];
        let tables = layers
            .iter()
            .flatten()
            .flat_map(|at| self.chain.iter().filter_map(|it| it.pointer(at)));
        let settings = tables.flat_map(entries).filter(|(_, value)| !value.is_object());
        Profile(settings.map(|(key, value)| (key.clone(), value.clone())).collect())
    }
}

impl Profile {
    pub(crate) fn get(&self, key: &str) -> String {
        self.0[key].as_str().map_or_else(|| self.0[key].to_string(), Into::into)
    }

    pub(crate) fn debuginfo(&self) -> String {
        match self.get("debug").as_str() {
            "false" | "none" => "0".into(),
            "true" | "full" => "2".into(),
            other => other.into(),
        }
    }

    pub(crate) fn flags(&self) -> Vec<String> {
        let plain = ["opt-level", "debug-assertions", "overflow-checks"];
        let flags = plain.into_iter().map(|key| format!("-C{key}={}", self.get(key)));
        flags.chain([format!("-Cdebuginfo={}", self.debuginfo())]).collect()
    }

    pub(crate) fn ldflags(&self) -> Vec<&'static str> {
        match (self.get("strip").as_str(), self.debuginfo().as_str()) {
            ("true" | "symbols", _) => vec!["--strip-all"],
            ("debuginfo", _) | ("null", "0") => vec!["--strip-debug"],
            _ => vec![],
        }
    }
}
