//! The `[profile]` tables of a workspace.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    Error, Locked, Platform, Result,
    config::Config,
    flags::Flags,
    lock::Lock,
    manifest::Manifest,
    package_spec::selects,
    paths::MANIFEST_FILE,
    rules::Rules,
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
    rules: Rules,
}

impl<'w> Profiles<'w> {
    pub(crate) fn new(
        root: &'w ManifestFile,
        config: &'w Config,
        wanted: &str,
        flags: &Flags,
        rules: Rules,
    ) -> Result<Self> {
        let with_base = |base: Base, overrides| Self {
            base,
            defaults: base.defaults(),
            overrides,
            forced: forced(flags),
            rules,
        };
        let mut files = vec![&root.profiles];
        files.extend(config.layers.iter().map(|layer| &layer.file.profiles));
        let mut overrides = Vec::new();
        let mut name = wanted;
        for _ in 0..INHERITANCE_MAX.div_ceil(files.len()) {
            let tables = Vec::from_iter(files.iter().filter_map(|&profiles| profiles.get(name)));
            let parent = tables.iter().rev().find_map(|&table| table.inherits.as_str());
            overrides.splice(..0, tables);
            name = match (name, parent) {
                ("dev", _) => return Ok(with_base(Base::Dev, overrides)),
                ("release", _) => return Ok(with_base(Base::Release, overrides)),
                (_, Some(parent)) => parent,
                ("test" | "doc", None) => "dev",
                ("bench", None) => "release",
                (_, None) => break,
            };
        }
        Err(Error::NoProfile(wanted.into()))
    }

    /// Returns all tables. Later ones take precedence.
    fn tables(&self) -> impl Iterator<Item = &ProfileTable> {
        [&self.defaults].into_iter().chain(self.overrides.iter().copied())
    }

    /// Returns the settings for the crates of one package.
    pub(crate) fn for_package(
        &self,
        package: &Manifest,
        locked: &Locked,
        is_host: bool,
    ) -> Profile {
        let mut layers = Vec::from_iter(self.tables().map(ProfileTable::json));
        if is_host {
            layers.extend(self.tables().filter_map(|table| table.build_override.get()));
        }
        let wildcard = (!package.is_member).then_some("*");
        let exact = format!("{}@{}", package.name(), package.version());
        // The earliest rules know only `NAME` and `NAME@VERSION`.
        let plain = [package.name(), &exact].into_iter().filter(|_| !self.rules.follow_origins());
        for spec in wildcard.into_iter().chain(plain) {
            layers.extend(self.tables().filter_map(|table| table.package_override(spec)));
        }
        let named = self
            .package_overrides()
            .filter(|(spec, _)| self.rules.follow_origins() && selects(spec, locked, self.rules));
        layers.extend(named.map(|(_, settings)| settings));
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

    /// Returns `true` if panics abort. Cargo allows this setting only for a whole profile.
    pub(crate) fn aborts(&self) -> bool {
        Profile::from_layers(self.tables().map(ProfileTable::json)).panic.as_str() == "abort"
    }

    fn package_overrides(&self) -> impl Iterator<Item = (&str, &Settings)> {
        self.tables().flat_map(|table| table.package_overrides())
    }

    /// Fails if two specs select one package, because Cargo gives neither precedence.
    pub(crate) fn check_specs(&self, lock: &Lock) -> Result<()> {
        let specs = BTreeSet::from_iter(
            self.package_overrides().map(|(spec, _)| spec.replace(':', "@").replace("@//", "://")),
        );
        for package in &lock.packages {
            if let [first, second, ..] =
                Vec::from_iter(specs.iter().filter(|spec| selects(spec, package, self.rules)))[..]
            {
                let why = format!(
                    "the profile has settings for `{first}` and for `{second}`, which both select `{}`",
                    package.name
                );
                return Err(Error::Invalid { file: MANIFEST_FILE.into(), why });
            }
        }
        Ok(())
    }

    /// Returns a warning for each setting that is not followed.
    pub(crate) fn ignored(&self, lock: &Lock, platform: Platform) -> Vec<String> {
        let mut warnings = Vec::new();
        for (spec, _) in self.package_overrides().filter(|(spec, _)| *spec != "*") {
            let is_followed = |package: &Locked| {
                let is_plain =
                    spec == package.name || spec == format!("{}@{}", package.name, package.version);
                selects(spec, package, self.rules) && (self.rules.follow_origins() || is_plain)
            };
            if !lock.packages.iter().any(is_followed) {
                warnings
                    .push(format!("the settings for `{spec}` in the profile apply to no package"));
            }
        }
        let for_builds = self.overrides.iter().filter_map(|table| table.build_override.get());
        let overrides = self.package_overrides().map(|(_, settings)| settings).chain(for_builds);
        let settings = merged(self.tables().map(ProfileTable::json));
        for (key, value) in settings.into_iter().chain(overrides.flat_map(Settings::clone)) {
            let why = match (key.as_str(), Setting::from(value.clone()).as_str()) {
                ("inherits" | "debug-assertions" | "overflow-checks", _)
                | ("panic", "abort")
                | ("codegen-units", "1")
                | (_, "false" | "off") => continue,
                _ if FLAGS.iter().any(|(followed, _)| *followed == key) => continue,
                ("panic", "unwind") if platform.is_native() => continue,
                ("panic", _) if !platform.is_native() => "; a panic in WebAssembly always aborts",
                ("codegen-units", _) => "; each crate is one unit",
                _ => "",
            };
            warnings.push(format!("`{key} = {value}` in the profile is ignored{why}"));
        }
        warnings
    }
}

/// Returns the settings in `rustflags`.
fn forced(flags: &Flags) -> Settings {
    let given = FLAGS.iter().filter_map(|(key, flag)| Some((key, flags.codegen(flag).last()?)));
    given.map(|(key, value)| (key.to_string(), value.into())).collect()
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
