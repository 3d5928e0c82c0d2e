//! The platforms that code is compiled for.

mod features;

use std::collections::{BTreeMap, BTreeSet};

use cargo_platform::Cfg;
use serde::{Deserialize, Serialize};

use self::features::Table;
use crate::{flags::Flags, rules::Rules};

/// The equivalent of Cargo's `--target`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Platform {
    #[default]
    #[serde(rename = "wasm32-wasip1")]
    Wasip1,
    #[serde(rename = "wasm32-wasip2")]
    Wasip2,
    #[serde(rename = "wasm32-unknown-unknown")]
    Unknown,
    #[serde(rename = "wasm32v1-none")]
    V1None,
    #[serde(rename = "x86_64-unknown-linux-musl")]
    X86_64Linux,
    #[serde(rename = "aarch64-unknown-linux-musl")]
    Aarch64Linux,
}

// The output of `rustc --print cfg`. Several values are separated by commas.
const COMMON_SETTINGS: &str = "target_abi= target_endian=little target_vendor=unknown";
const WASM_SETTINGS: &str = "panic=abort target_arch=wasm32 target_family=wasm \
    target_has_atomic=16,32,64,8,ptr target_pointer_width=32";
const LINUX_SETTINGS: &str =
    "panic=unwind target_env=musl target_family=unix target_os=linux target_pointer_width=64 unix";

/// The features of WebAssembly's processor `generic`.
const GENERIC_FEATURES: &str =
    "bulk-memory,multivalue,mutable-globals,nontrapping-fptoint,reference-types,sign-ext";

impl Platform {
    /// The platform of build scripts and procedural macros.
    pub(crate) const HOST: Self = Self::Wasip1;

    pub(crate) fn from_triple(triple: &str) -> Option<Self> {
        // Rust has renamed this target.
        let triple = if triple == "wasm32-wasi" { "wasm32-wasip1" } else { triple };
        serde_json::from_value(triple.into()).ok()
    }

    /// Returns the platform that Cargo's files choose. Only a build file can choose a native one,
    /// because projects that name it for Cargo must keep their WebAssembly.
    pub(crate) fn from_configured(triple: &str) -> Option<Self> {
        Self::from_triple(triple).filter(|platform| !platform.is_native())
    }

    pub(crate) fn triple(self) -> String {
        serde_json::json!(self).as_str().unwrap_or_default().into()
    }

    pub(crate) fn has_wasi(self) -> bool {
        matches!(self, Self::Wasip1 | Self::Wasip2)
    }

    pub(crate) fn is_native(self) -> bool {
        matches!(self, Self::X86_64Linux | Self::Aarch64Linux)
    }

    /// Returns the values of `-C target-cpu` that our rustc supports, beginning with the default.
    pub(crate) fn processors(self) -> &'static [&'static str] {
        match self {
            Self::Wasip1 | Self::Wasip2 | Self::Unknown => &["generic", "mvp"],
            Self::V1None => &["mvp", "generic"],
            Self::X86_64Linux => &["x86-64"],
            Self::Aarch64Linux => &["generic"],
        }
    }

    /// Returns the conditions that hold, apart from the features of the processor.
    fn cfg(self) -> Vec<String> {
        let family = if self.is_native() { LINUX_SETTINGS } else { WASM_SETTINGS };
        let own = match self {
            Self::Wasip1 => "target_os=wasi target_env=p1",
            Self::Wasip2 => "target_os=wasi target_env=p2",
            Self::Unknown => "target_os=unknown target_env=",
            Self::V1None => "target_os=none target_env=",
            Self::X86_64Linux => "target_arch=x86_64 target_has_atomic=16,32,64,8,ptr",
            Self::Aarch64Linux => "target_arch=aarch64 target_has_atomic=128,16,32,64,8,ptr",
        };

        let mut cfg = Vec::new();
        for setting in [COMMON_SETTINGS, family, own].into_iter().flat_map(str::split_whitespace) {
            match setting.split_once('=') {
                Some((name, values)) => {
                    cfg.extend(values.split(',').map(|value| format!("{name}={value:?}")));
                }
                None => cfg.push(setting.into()),
            }
        }
        cfg
    }
}

/// A platform with the flags for all its crates.
pub(crate) struct Destination {
    pub(crate) platform: Platform,
    pub(crate) flags: Flags,
    /// The features of the processor.
    pub(crate) features: BTreeSet<String>,
    cfg: Vec<Cfg>,
    /// `true` if `cfg(debug_assertions)` holds in the name of a table. Cargo asks rustc without the
    /// profile's flags, so that is the case even for a release. Build scripts follow the profile.
    has_assertions: bool,
}

impl Destination {
    pub(crate) fn new(platform: Platform, flags: Flags, rules: Rules) -> Self {
        let features = processor_features(platform, &flags, rules);
        let mut conditions = platform.cfg();
        let mut tested = features.clone();
        if rules.follow_all_conditions() {
            if let Some(strategy) = flags.codegen("panic").last() {
                conditions.retain(|condition| !condition.starts_with("panic="));
                conditions.push(format!("panic={strategy:?}"));
            }
            // On all these platforms, each atomic type is aligned like its integer.
            let widths =
                conditions.iter().filter_map(|text| text.strip_prefix("target_has_atomic="));
            let aligned: Vec<_> = widths
                .map(|width| format!("target_has_atomic_primitive_alignment={width}"))
                .collect();
            conditions.extend(aligned);
            tested.retain(|feature| Table::new(platform).is_condition(feature));
        }
        conditions.extend(tested.iter().map(|feature| format!("target_feature={feature:?}")));

        let cfg = conditions.iter().map(String::as_str).chain(flags.values("--cfg"));
        let cfg = cfg.flat_map(str::parse).collect();
        let has_assertions = rules.follow_all_conditions() && flags.keep_debug_assertions();
        Self { platform, flags, features, cfg, has_assertions }
    }

    /// Returns `true` if the condition in `[target.CONDITION]` holds.
    pub(crate) fn matches(&self, condition: &cargo_platform::Platform) -> bool {
        let assertions = "debug_assertions".parse().ok().filter(|_| self.has_assertions);
        let cfg = Vec::from_iter(self.cfg.iter().cloned().chain(assertions));
        condition.matches(&self.platform.triple(), &cfg)
    }

    /// Returns the variables that describe the platform to a build script.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let mut values = BTreeMap::<_, Vec<_>>::new();
        for cfg in &self.cfg {
            let (name, value) = match cfg {
                Cfg::Name(name) => (name, None),
                Cfg::KeyPair(name, value) => (name, Some(value.as_str())),
            };
            let name = format!("CARGO_CFG_{}", name.as_str().to_uppercase());
            values.entry(name).or_default().extend(value);
        }
        values.into_iter().map(|(name, all)| (name, all.join(","))).collect()
    }
}

/// Returns the features of the processor, after the changes by the platform and by the flags.
fn processor_features(platform: Platform, flags: &Flags, rules: Rules) -> BTreeSet<String> {
    let platform_changes = match platform {
        Platform::Wasip1 | Platform::Wasip2 => "+crt-static",
        Platform::Unknown => "",
        Platform::V1None => "+mutable-globals",
        Platform::X86_64Linux => "+crt-static,+fxsr,+sse,+sse2",
        Platform::Aarch64Linux => "+crt-static,+neon",
    };
    let processor = flags.codegen("target-cpu").last().unwrap_or(platform.processors()[0]);
    let mut features = BTreeSet::new();
    if !platform.is_native() && processor != "mvp" {
        features.extend(GENERIC_FEATURES.split(',').map(String::from));
    }

    let table = Table::new(platform);
    let is_exact = rules.follow_all_conditions();
    let lists = [platform_changes].into_iter().chain(flags.codegen("target-feature"));
    for change in lists.flat_map(|list| list.split(',')) {
        if let Some(added) = change.strip_prefix('+') {
            features.insert(added.into());
            if is_exact || added == "relaxed-simd" {
                features.extend(table.closure(added));
            }
        } else if let Some(removed) = change.strip_prefix('-') {
            features.remove(removed);
            if is_exact {
                features.retain(|feature| !table.closure(feature).contains(removed));
            }
        }
    }
    features
}
