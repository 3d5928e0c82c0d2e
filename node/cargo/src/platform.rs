//! The platforms that code is compiled for.

use std::collections::BTreeMap;

use cargo_platform::{Cfg, ParseError};
use serde::Deserialize;

/// The equivalent of Cargo's `--target`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub enum Platform {
    #[default]
    #[serde(rename = "wasm32-wasip1")]
    Wasip1,
    #[serde(rename = "wasm32-wasip2")]
    Wasip2,
}

/// The output of `rustc --print cfg`, without `target_env`. Several values are separated by commas.
const SETTINGS: [(&str, &str); 10] = [
    ("panic", "abort"),
    ("target_abi", ""),
    ("target_arch", "wasm32"),
    ("target_endian", "little"),
    ("target_family", "wasm"),
    (
        "target_feature",
        "bulk-memory,crt-static,multivalue,mutable-globals,nontrapping-fptoint,reference-types,sign-ext",
    ),
    ("target_has_atomic", "16,32,64,8,ptr"),
    ("target_os", "wasi"),
    ("target_pointer_width", "32"),
    ("target_vendor", "unknown"),
];

impl Platform {
    /// The platform of build scripts and procedural macros.
    pub(crate) const HOST: Self = Self::Wasip1;
    pub(crate) const ALL: [Self; 2] = [Self::Wasip1, Self::Wasip2];

    fn environment(self) -> &'static str {
        match self {
            Self::Wasip1 => "p1",
            Self::Wasip2 => "p2",
        }
    }

    pub(crate) fn triple(self) -> String {
        format!("wasm32-wasi{}", self.environment())
    }

    fn settings(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        SETTINGS.into_iter().chain([("target_env", self.environment())])
    }

    /// Returns the platforms that meet the condition in `[target.CONDITION]`.
    pub(crate) fn matching(condition: &str) -> Result<Vec<Self>, ParseError> {
        let condition: cargo_platform::Platform = condition.parse()?;
        Ok(Self::ALL.into_iter().filter(|it| condition.matches(&it.triple(), &it.cfg())).collect())
    }

    fn cfg(self) -> Vec<Cfg> {
        let pairs =
            self.settings().flat_map(|(name, all)| all.split(',').map(move |it| (name, it)));
        pairs.flat_map(|(name, value)| format!("{name}={value:?}").parse::<Cfg>()).collect()
    }

    /// Returns the variables that describe the platform to a build script.
    pub(crate) fn variables(self) -> BTreeMap<String, String> {
        self.settings()
            .map(|(name, value)| (format!("CARGO_CFG_{}", name.to_uppercase()), value.into()))
            .collect()
    }
}
