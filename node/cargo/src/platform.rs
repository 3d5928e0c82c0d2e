//! The only platform. Build scripts and procedural macros also run on it.

use std::{collections::BTreeMap, sync::LazyLock};

use cargo_platform::{Cfg, ParseError, Platform};

pub(crate) const TRIPLE: &str = "wasm32-wasip1";

/// The output of `rustc --print cfg`. Several values are separated by commas.
const SETTINGS: [(&str, &str); 11] = [
    ("panic", "abort"),
    ("target_abi", ""),
    ("target_arch", "wasm32"),
    ("target_endian", "little"),
    ("target_env", "p1"),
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

/// Evaluates the condition in `[target.CONDITION]`.
pub(crate) fn matches(condition: &str) -> Result<bool, ParseError> {
    static ALL: LazyLock<Vec<Cfg>> = LazyLock::new(|| {
        let pairs =
            SETTINGS.iter().flat_map(|(name, all)| all.split(',').map(move |it| (name, it)));
        pairs.flat_map(|(name, value)| format!("{name}={value:?}").parse()).collect()
    });
    Ok(condition.parse::<Platform>()?.matches(TRIPLE, &ALL))
}

/// Returns the variables that describe the platform to a build script.
pub(crate) fn variables() -> BTreeMap<String, String> {
    SETTINGS
        .map(|(name, value)| (format!("CARGO_CFG_{}", name.to_uppercase()), value.into()))
        .into()
}
