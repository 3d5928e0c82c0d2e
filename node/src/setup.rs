//! A derived build file, and the choices that have led to it.

use serde::Serialize;

/// A build file, with the reasons for it.
pub struct Setup {
    pub text: String,
    pub product: Product,
    /// The attribute to try first, if the file has several.
    pub attribute: Option<String>,
    pub remarks: Vec<Remark>,
}

/// The kind of thing that a build file gives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// One program, with the project's name.
    Program,
    CargoPrograms,
    Modules,
    Bundle,
}

/// A choice, or a doubt about one.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Remark {
    /// The whole project is built in one way, because it has this file.
    Project {
        function: &'static str,
        file: String,
    },
    Package {
        package: String,
        function: &'static str,
        target: String,
        reason: Reason,
    },
    /// The hosts are those for which a file of the project runs wasm-pack.
    Hosts {
        package: String,
        hosts: Vec<String>,
        file: String,
    },
    /// The project does not say for which host it runs wasm-pack.
    UsualHost {
        package: String,
        host: &'static str,
    },
    /// A script runs wasm-bindgen or wasm-pack in a way that Assize does not follow.
    UnreadScript {
        package: String,
        file: String,
    },
    /// The build function needs a field that only the user can fill in.
    Unfinished {
        cause: String,
    },
    /// The project's own tool would do more than Assize does.
    MissingBundler {
        package: String,
        bundler: &'static str,
        file: String,
    },
    /// A `cdylib` is taken for native code.
    LeftOut {
        package: String,
    },
    /// Only the direct dependencies of a package are known.
    Unplanned {
        package: String,
        cause: String,
    },
    /// The C files are no program.
    NoMain,
}

/// The reason for the function and the target of a Cargo package.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Reason {
    /// A crate that is compiled with the package reveals its host.
    Crate {
        name: &'static str,
        host: &'static str,
    },
    /// A file of the project runs Cargo with this target.
    Script {
        file: String,
    },
    /// The settings of Cargo or rustup name the target.
    Settings,
    Guess,
}
