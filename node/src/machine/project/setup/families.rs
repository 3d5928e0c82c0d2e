//! The crates and the files that reveal the host of a module.

use cargo_plan::Platform;

/// A function of `packages.rust`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Function {
    CosmWasm,
    Modules,
    Soroban,
    /// Makes an npm package.
    WasmPack,
    /// Makes programs.
    Workspace,
}

impl Function {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::CosmWasm => "rust.cosmwasm",
            Self::Modules => "rust.modules",
            Self::Soroban => "rust.soroban",
            Self::WasmPack => "rust.wasmPack",
            Self::Workspace => "rust.workspace",
        }
    }
}

/// A kind of module.
#[derive(Clone, Copy)]
pub(super) struct Family {
    /// The crate that reveals the kind.
    pub(super) sign: &'static str,
    pub(super) host: &'static str,
    pub(super) function: Function,
    /// The target, unless the project names one.
    pub(super) target: Platform,
}

impl Family {
    const fn new(sign: &'static str, host: &'static str) -> Self {
        Self { sign, host, function: Function::Modules, target: Platform::Unknown }
    }

    const fn component(sign: &'static str) -> Self {
        Self { target: Platform::Wasip2, ..Self::new(sign, "a host of components") }
    }

    /// No other target gives a component, whatever the project names for tools that convert modules.
    pub(super) fn is_component(&self) -> bool {
        self.target == Platform::Wasip2
    }
}

pub(super) const JAVASCRIPT: Family =
    Family { function: Function::WasmPack, ..Family::new("wasm-bindgen", "JavaScript") };

/// The first match counts. JavaScript comes late, because many other libraries bring wasm-bindgen.
pub(super) const FAMILIES: [Family; 12] = [
    Family {
        function: Function::Soroban,
        target: Platform::V1None,
        ..Family::new("soroban-sdk", "Stellar")
    },
    Family { function: Function::CosmWasm, ..Family::new("cosmwasm-std", "CosmWasm") },
    Family::new("near-sdk", "NEAR"),
    Family::new("ic-cdk", "the Internet Computer"),
    Family::new("extism-pdk", "Extism"),
    Family::new("wasm-minimal-protocol", "Typst"),
    Family { target: Platform::Wasip1, ..Family::new("proxy-wasm", "a proxy") },
    Family { target: Platform::Wasip1, ..Family::new("swc_plugin", "SWC") },
    Family::component("wit-bindgen"),
    Family::component("wit-bindgen-rt"),
    Family::component("wasip2"),
    JAVASCRIPT,
];

/// The crates that make a `cdylib` an extension of a native program.
pub(super) const NATIVE: [&str; 7] = ["jni", "magnus", "napi", "neon", "pyo3", "rustler", "uniffi"];

/// A tool that assembles an application around a module.
pub(super) struct Bundler {
    pub(super) name: &'static str,
    /// The file beside `Cargo.toml` that reveals the tool, and a text in that file.
    pub(super) file: &'static str,
    pub(super) text: &'static str,
    /// The host for which the tool runs wasm-bindgen.
    pub(super) host: &'static str,
}

pub(super) const BUNDLERS: [Bundler; 7] = [
    Bundler { name: "Trunk", file: "Trunk.toml", text: "", host: "web" },
    Bundler { name: "Trunk", file: "index.html", text: "data-trunk", host: "web" },
    Bundler { name: "dx", file: "Dioxus.toml", text: "", host: "web" },
    Bundler { name: "cargo-leptos", file: "Cargo.toml", text: "metadata.leptos", host: "web" },
    Bundler { name: "worker-build", file: "wrangler.toml", text: "worker-build", host: "bundler" },
    Bundler { name: "worker-build", file: "wrangler.json", text: "worker-build", host: "bundler" },
    Bundler { name: "worker-build", file: "wrangler.jsonc", text: "worker-build", host: "bundler" },
];
