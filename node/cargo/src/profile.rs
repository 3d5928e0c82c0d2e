//! The `[profile]` tables of a workspace.

use serde_json::{Value, json};

use crate::{
    Error, Result,
    config::Config,
    flags::Flags,
    manifest::Manifest,
    schema::{
        lenient,
        manifest::ManifestFile,
        profile::{Profile, ProfileTable, Setting, Settings},
    },
};

/// Maximum length of a chain of `inherits`. Each profile counts once for each file.
const INHERITANCE_MAX: usize = 32;

/// The settings that `rustflags` can override, each with the name of its flag.
const FLAGS: [(&str, &str); 4] =
    [("opt-level", "opt-level"), ("debug", "debuginfo"), ("strip", "strip"), ("lto", "lto")];

/// The profile at the end of a chain of `inherits`.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Base {
    Dev,
    Release,
}

impl Base {
    /// Returns the value of the variable `PROFILE` for build scripts.
    pub(crate) fn variable(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            Self::Release => "release",
        }
    }

    fn defaults(self) -> ProfileTable {
        let is_dev = self == Self::Dev;
        lenient::from_value(&json!({
            "opt-level": if is_dev { 0 } else { 3 },
            "debug": is_dev,
            "debug-assertions": is_dev,
            "overflow-checks": is_dev,
            "build-override": { "opt-level": 0, "debug": false },
        }))
    }
}

/// The selected profile, with all tables that contribute to it.
pub(crate) struct Profiles<'w> {
    pub(crate) base: Base,
    defaults: ProfileTable,
    /// The tables that override the defaults. Later ones take precedence.
    overrides: Vec<&'w ProfileTable>,
    /// The settings in `rustflags`.
    forced: Settings,
}

impl<'w> Profiles<'w> {
    pub(crate) fn new(
        root: &'w ManifestFile,
        config: &'w Config,
        wanted: &str,
        flags: &Flags,
    ) -> Result<Self> {
        let mut files = vec![&root.profiles];
        files.extend(config.layers.iter().map(|layer| &layer.file.profiles));
        let mut overrides = Vec::new();
        let mut name = wanted;
        for _ in 0..INHERITANCE_MAX.div_ceil(files.len()) {
            let tables = Vec::from_iter(files.iter().filter_map(|&profiles| profiles.get(name)));
            let parent = tables.iter().rev().find_map(|&table| table.inherits.as_str());
            overrides.splice(..0, tables);
            name = match (name, parent) {
                ("dev", _) => return Ok(Self::with_base(Base::Dev, overrides, flags)),
                ("release", _) => return Ok(Self::with_base(Base::Release, overrides, flags)),
                (_, Some(parent)) => parent,
                ("test", None) => "dev",
                ("bench", None) => "release",
                (_, None) => break,
            };
        }
        Err(Error::NoProfile(wanted.into()))
    }

    fn with_base(base: Base, overrides: Vec<&'w ProfileTable>, flags: &Flags) -> Self {
        let mut forced = Settings::new();
        for (key, flag) in FLAGS {
            if let Some(value) = flags.codegen(flag).last() {
                forced.insert(key.into(), value.into());
            }
        }
        Self { base, defaults: base.defaults(), overrides, forced }
    }

    /// Returns all tables. Later ones take precedence.
    fn tables(&self) -> impl Iterator<Item = &ProfileTable> {
        [&self.defaults].into_iter().chain(self.overrides.iter().copied())
    }

    /// Returns the settings for the crates of one package.
    pub(crate) fn for_package(&self, package: &Manifest, is_host: bool) -> Profile {
        let mut layers = Vec::from_iter(self.tables().map(ProfileTable::json));
        if is_host {
            layers.extend(self.tables().filter_map(|table| table.build_override.get()));
        }
        let wildcard = (!package.is_member).then_some("*");
        let exact = format!("{}@{}", package.name(), package.version());
        for spec in wildcard.into_iter().chain([package.name(), &exact]) {
            layers.extend(self.tables().filter_map(|table| table.package_override(spec)));
        }
        if !is_host {
            layers.push(&self.forced);
        }
        Profile::from_layers(layers)
    }

    pub(crate) fn has_lto(&self) -> bool {
        let layers = self.tables().map(ProfileTable::json).chain([&self.forced]);
        let lto = Profile::from_layers(layers).lto;
        !matches!(lto.as_str(), Setting::UNSET | "false" | "off" | "no" | "n")
    }

    /// Returns a warning for each setting that is not followed.
    pub(crate) fn ignored(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (key, value) in merged(self.tables().map(ProfileTable::json)) {
            let why = match (key.as_str(), Setting::from(value.clone()).as_str()) {
                ("inherits" | "debug-assertions" | "overflow-checks", _)
                | ("panic", "abort")
                | ("codegen-units", "1")
                | (_, "false" | "off") => continue,
                _ if FLAGS.iter().any(|(followed, _)| *followed == key) => continue,
                ("panic", _) => "; a panic in WebAssembly always aborts",
                ("codegen-units", _) => "; each crate is one unit",
                _ => "",
            };
            warnings.push(format!("`{key} = {value}` in the profile is ignored{why}"));
        }
        warnings
    }
}

/// Returns the last value of each setting. Nested tables are overrides, and no settings.
fn merged<'s>(layers: impl IntoIterator<Item = &'s Settings>) -> Settings {
    let settings = layers.into_iter().flatten().filter(|(_, value)| !value.is_object());
    settings.map(|(key, value)| (key.clone(), value.clone())).collect()
}

impl Profile {
    fn from_layers<'s>(layers: impl IntoIterator<Item = &'s Settings>) -> Self {
        lenient::from_value(&Value::Object(merged(layers)))
    }

    /// Returns the value for `-Cdebuginfo`.
    pub(crate) fn debuginfo(&self) -> &str {
        match self.debug.as_str() {
            "false" | "none" => "0",
            "true" | "full" => "2",
            other => other,
        }
    }

    pub(crate) fn flags(&self) -> Vec<String> {
        vec![
            format!("-Copt-level={}", self.opt_level.as_str()),
            format!("-Cdebug-assertions={}", self.debug_assertions.as_str()),
            format!("-Coverflow-checks={}", self.overflow_checks.as_str()),
            format!("-Cdebuginfo={}", self.debuginfo()),
        ]
    }

    pub(crate) fn ldflags(&self) -> Vec<&'static str> {
        match (self.strip.as_str(), self.debuginfo()) {
            ("true" | "symbols", _) => vec!["--strip-all"],
            ("debuginfo", _) | (Setting::UNSET, "0") => vec!["--strip-debug"],
            _ => vec![],
        }
    }
}
