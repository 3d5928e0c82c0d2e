//! Chooses between the user's configuration file and the store's own.
//!
//! A store's file replaces the user's, so that the store can act as a separate node. A file that
//! `assize policy use` wrote is an exception: it replaces only the policy.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use trust::policy::Preset;

use super::{Call, Error, Event, Machine, PackageOrigin, Result};
use crate::{
    config::{Config, ConfigError, NodeSettings, Settings, WholeConfig},
    watch::Watch,
};

/// The text before and after the policy in a configuration that `assize policy use` has written.
const START: &str = "// While this file sets only the policy, the user's other settings apply: see docs/config.md.\n{\n  policy: ";
const END: &str = ",\n}\n";

/// Returns the configuration that `assize policy use` writes.
pub fn generate_config(policy: &str) -> String {
    format!("{START}{policy}{END}")
}

/// Returns `true` if `assize policy use` could have written this file.
pub fn is_generated_config(path: &Path) -> bool {
    let text = local::document::read(path, 1 << 20).ok().flatten().unwrap_or_default();
    let text = protocol::text::unix_lines(&text);
    let policy = [START]
        .iter()
        .chain(&crate::compat::POLICY_STARTS)
        .find_map(|start| text.strip_circumfix(start, END));
    let is_threshold = |policy: Value| {
        policy
            == json!({ "rule": { "atLeast": policy["rule"]["atLeast"], "of": policy["rule"]["of"] } })
    };
    policy.is_some_and(|policy| {
        Preset::from_name(policy.trim_matches('\'')).is_some()
            || serde_json::from_str(policy).is_ok_and(is_threshold)
    })
}

impl Call {
    /// Returns the number of votes at which a rebuilder stops: the setting, or enough for the policy.
    pub fn wanted_votes(&self) -> Result<usize> {
        let votes = self.machine.config()?.watch.votes;
        Ok(if self.machine.limits_votes()? {
            votes
        } else {
            votes.max(self.compiled_policy()?.sufficient_votes())
        })
    }

    /// Lets a rebuilder supply the votes that the policy needs, and then check the other actions. With
    /// the setting `watch.votes`, it stops at that number instead.
    #[doc(hidden)]
    pub fn steer_rebuilder(self, mut watch: Watch) -> Result<Watch> {
        watch.checks = (!self.machine.limits_votes()?).then(Default::default);
        Ok(watch.with_votes(move || self.wanted_votes().ok()))
    }
}

impl Machine {
    /// Returns `true` if the settings say at how many votes a rebuilder stops.
    fn limits_votes(&self) -> Result<bool> {
        let (_, settings) = self.settings()?;
        Ok(settings.get("watch").is_some_and(|watch| watch.get("votes").is_some()))
    }

    /// Returns the path of the configuration file.
    pub fn config_file(&self) -> &Path {
        &self.config_file
    }

    /// Returns the user's file, if it exists and the store has its own.
    pub fn covered_config(&self) -> Option<&PathBuf> {
        self.paths.user_config.as_ref().filter(|path| *path != self.config_file() && path.exists())
    }

    /// Reads the configuration. Reports the user's settings that a store's file hides.
    pub fn config(&self) -> Result<Config> {
        Ok(self.whole_config()?.config())
    }

    /// Returns `true` if the setting `share` covers the directory of an origin.
    #[doc(hidden)]
    pub fn shares(&self, origin: &PackageOrigin) -> Result<bool> {
        let config = self.config()?;
        Ok(self.root_of(origin).is_some_and(|root| config.shares(&root)))
    }

    #[doc(hidden)]
    pub fn node_settings(&self) -> Result<NodeSettings> {
        Ok(self.whole_config()?.node())
    }

    #[doc(hidden)]
    pub fn configured_duties(&self) -> Result<crate::duties::Duties> {
        Ok(self.whole_config()?.node)
    }

    pub(crate) fn whole_config(&self) -> Result<WholeConfig> {
        let (path, mut settings) = self.settings()?;
        // The user's policy names the first group's members, and nothing is signed or shared here.
        if self.is_further() {
            settings.remove("policy");
            settings.remove("share");
            settings.insert("attest".into(), false.into());
        }
        let whole = WholeConfig::from_settings(settings).map_err(|error| failed(path, error))?;
        self.tell_doubts(whole.doubts());
        Ok(whole)
    }

    pub(crate) fn tell_doubts(&self, doubts: impl IntoIterator<Item = String>) {
        for doubt in doubts {
            self.tell(super::notice::Notice::Doubt(&doubt));
        }
    }

    pub(crate) fn invalid_setting(&self, key: &str, why: impl std::fmt::Display) -> Error {
        self.settings()
            .map_or_else(|error| error, |(path, _)| failed(path, crate::config::invalid(key, why)))
    }

    /// Returns the settings, with the file that is to blame for invalid ones.
    #[doc(hidden)]
    pub fn settings(&self) -> Result<(&Path, Settings)> {
        let read = |path| {
            Config::settings(&self.workers, self.cache(), path).map_err(|error| failed(path, error))
        };
        let mut path = self.config_file();
        let mut settings = read(path)?;
        match self.covered_config() {
            Some(user) if is_generated_config(path) => {
                let base = read(user)?;
                if base.get("policy").is_some_and(|policy| Some(policy) != settings.get("policy")) {
                    self.notify_hidden(user, &["policy".into()]);
                }
                settings = base.into_iter().chain(settings).collect();
                path = user;
            }
            Some(user) => {
                let base = read(user).unwrap_or_default();
                let hidden = unset("", &base, &settings);
                if !hidden.is_empty() {
                    self.notify_hidden(user, &hidden);
                }
            }
            None => {}
        }
        Ok((path, settings))
    }

    fn notify_hidden(&self, user: &Path, keys: &[String]) {
        self.notify(Event::HiddenSettings { keys, user, own: self.config_file() });
    }
}

/// Returns the paths of the settings in `user` that `own` lacks. A policy is one setting.
fn unset(prefix: &str, user: &Settings, own: &Settings) -> Vec<String> {
    let paths = |(key, value): (&String, &Value)| match (value, own.get(key)) {
        (_, None) => vec![format!("{prefix}{key}")],
        (Value::Object(user), Some(Value::Object(own))) if key != "policy" => {
            unset(&format!("{prefix}{key}."), user, own)
        }
        _ => Vec::new(),
    };
    user.iter().flat_map(paths).collect()
}

fn failed(path: &Path, error: ConfigError) -> Error {
    Error::Config { path: path.into(), source: error.into() }
}
