//! The `[profile]` tables of a workspace.

use serde_json::{Value, json};

use crate::{Error, Result, config::Config, flags::Flags, manifest::Manifest, outline::entries};

/// Maximum length of a chain of `inherits`.
const INHERITANCE_MAX: usize = 32;

/// The settings that `rustflags` can override, each with the name of its flag.
const FLAGS: [(&str, &str); 4] =
    [("opt-level", "opt-level"), ("debug", "debuginfo"), ("strip", "strip"), ("lto", "lto")];

pub(crate) struct Profiles {
    /// The defaults, and then the tables that override them.
    chain: Vec<Value>,
    /// The settings in `rustflags`.
    forced: Value,
    /// `debug` or `release`.
    pub(crate) base: &'static str,
}

/// The settings of one crate.
pub(crate) struct Profile(Value);

impl Profiles {
    pub(crate) fn new(root: &Value, config: &Config, wanted: &str, flags: &Flags) -> Result<Self> {
        let forced = FLAGS.iter().filter_map(|(key, it)| Some((*key, flags.codegen(it).last()?)));
        let mut chain = Vec::new();
        let mut name = wanted;
        while chain.len() < INHERITANCE_MAX {
            let files = [root].into_iter().chain(config.tables());
            let tables = Vec::from_iter(files.map(|it| &it["profile"][name]));
            chain.splice(..0, tables.iter().copied().cloned());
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
                    let base = if is_dev { "debug" } else { "release" };
                    return Ok(Self { chain, forced: forced.collect(), base });
                }
                _ if let Some(parent) =
                    tables.iter().rev().find_map(|it| it["inherits"].as_str()) =>
                {
                    parent
                }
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
        Profile::merge(tables.chain((!is_host).then_some(&self.forced)))
    }

    pub(crate) fn has_lto(&self) -> bool {
        let lto = Profile::merge(self.chain.iter().chain([&self.forced])).get("lto");
        !["null", "false", "off", "no", "n"].contains(&lto.as_str())
    }

    /// Returns a warning for each setting that is not followed.
    pub(crate) fn ignored(&self) -> Vec<String> {
        let profile = Profile::merge(self.chain.iter());
        let warnings = entries(&profile.0).filter_map(|(key, value)| {
            let why = match (key.as_str(), profile.get(key).as_str()) {
                ("inherits" | "debug-assertions" | "overflow-checks", _)
                | ("panic", "abort")
                | ("codegen-units", "1")
                | (_, "false" | "off") => return None,
                _ if FLAGS.iter().any(|(it, _)| it == key) => return None,
                ("panic", _) => "; a panic in WebAssembly always aborts",
                ("codegen-units", _) => "; each crate is one unit",
                _ => "",
            };
            Some(format!("`{key} = {value}` in the profile is ignored{why}"))
        });
        warnings.collect()
    }
}

impl Profile {
    fn merge<'t>(tables: impl Iterator<Item = &'t Value>) -> Self {
        let settings = tables.flat_map(entries).filter(|(_, value)| !value.is_object());
        Self(settings.map(|(key, value)| (key.clone(), value.clone())).collect())
    }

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
