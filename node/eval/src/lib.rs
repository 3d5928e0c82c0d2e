//! Evaluates Jsonnet files to derivations.
//!
//! ```text
//! evaluate ─── job ───▶ worker process: imports ─▶ nesting ─▶ jrsonnet ─▶ handle::resolve
//!     ▲                                                                        │
//!     └────────────── answer, checked again (`wire.rs`) ◀──────────────────────┘
//! ```
//!
//! The evaluator runs in its own process, because Jsonnet has no limits: its parser is recursive,
//! its programs may never terminate, and a failed memory allocation aborts the process. For any
//! input, the caller gets an [`Evaluation`] or an [`EvalError`] in bounded time.
//!
//! The result depends only on the files of the project and its package sets. There are no external
//! variables, no environment variables and no search path, and absolute paths are never exposed.
//! `docs/jsonnet.md` documents the language for authors.
#![forbid(unsafe_code)]

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use protocol::{
    glob::Glob,
    id::{DerivationId, NarHash},
    name::Name,
};
use serde::{Deserialize, Serialize};

mod answers;
mod attribute;
mod cached;
mod cargo;
#[doc(hidden)]
pub mod checkout;
mod contents;
mod error;
mod files;
mod handle;
mod imports;
mod json;
mod library;
mod mistakes;
mod native;
mod nesting;
#[doc(hidden)]
pub mod notes;
mod omitted;
mod parent;
#[doc(hidden)]
pub mod probe;
mod read;
mod record;
mod run;
mod session;
mod standard;
mod stderr;
mod vendored;
#[doc(hidden)]
pub mod warning;
mod wire;
mod worker;

pub use answers::{OutputUse, save_answer, save_voted_answer};
#[doc(hidden)]
pub use cached::evaluate_project;
pub use cached::{Derivations, evaluate_cached};
pub use error::{EvalError, Fault, SourceLocation};
pub use files::FileUse;
#[doc(hidden)]
pub use imports::library_for_other_tools;
pub use imports::pin_library;
pub use local::source::PackFailed;
pub use nesting::braces_around;
pub use omitted::{omission_hint, omissions};
pub use parent::evaluate;
pub use worker::worker;

/// The name of the file that is evaluated in a directory.
pub const BUILD_FILE: &str = "build.jsonnet";

/// A question about an archive.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Question {
    /// The manifests and the Rust files of a Cargo workspace.
    Outline,
    /// The paths of all files and symlinks.
    Files,
    /// The text of the file at this path.
    Text(String),
}

/// A request to evaluate a file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Request {
    /// The canonical path of the project's root directory. Files outside this directory cannot be
    /// imported or used as sources.
    pub root: PathBuf,
    /// The canonical directory of each package set. The key is `@a` for the project's set `a`, and
    /// `@a@b` for the set that `a` calls `b`. Each path in a set begins with its key.
    pub sets: BTreeMap<String, PathBuf>,
    /// The directory with answers about outputs (`contents.rs`). If `None`, outputs cannot be read.
    pub outlines: Option<PathBuf>,
    /// The file to evaluate, relative to the root.
    pub file: PathBuf,
    /// The attribute to select, such as `a.b.c` or `a."x y".b`. `None` selects the whole value of
    /// the file.
    pub attribute: Option<String>,
    pub mode: Mode,
}

/// The kind of result that is computed from the selected value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// The derivations in the value: the value itself, or all derivations in its visible fields,
    /// including nested ones.
    Build,
    /// The same as `Build`, and the derivations in the `check` field of each.
    All,
    /// The whole value as JSON. Each handle becomes an object with its id and name.
    Json,
    /// The names and kinds of the visible fields. Derivations are not evaluated.
    List,
}

/// The limits of an evaluation.
#[derive(Debug, Clone)]
pub struct EvalLimits {
    /// Maximum CPU time. The elapsed time may be ten times as long.
    pub time: Duration,
    /// Maximum memory in bytes.
    pub memory: u64,
    /// Maximum size of the result in bytes.
    pub answer: u64,
}

impl Default for EvalLimits {
    fn default() -> Self {
        Self { time: Duration::from_secs(60), memory: 2 << 30, answer: 512 << 20 }
    }
}

/// The result of an evaluation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evaluation {
    /// In [`Mode::Build`], the selected derivations, sorted by path.
    pub roots: Vec<Root>,
    /// The selected derivations, those that were read, and everything that they depend on.
    #[serde(skip)]
    pub derivations: Derivations,
    /// The sources that these derivations need.
    pub sources: Vec<SourceUse>,
    /// In [`Mode::Json`], the value as JSON, indented by two spaces. In [`Mode::List`], an object
    /// with the known versions of the fields.
    pub json: Option<String>,
    /// In [`Mode::List`], the fields.
    pub attributes: Vec<Attribute>,
    /// Everything that the result depends on, apart from the request.
    pub uses: Vec<FileUse>,
    /// `true` if `roots` is not the result, but lists outputs that the evaluation needs to read.
    pub is_incomplete: bool,
}

/// The outputs on which the result of an evaluation depends.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Reads {
    pub outputs: Vec<OutputUse>,
    /// An error that stands only if the answers from votes are right. The evaluation is incomplete.
    pub failure: Option<Box<EvalError>>,
    /// In an incomplete evaluation, the fetches of the compilers for which outputs are read.
    pub compilers: Vec<DerivationId>,
    /// `true` if the outputs are read to find the attribute, which may then need no compiler.
    pub is_selecting: bool,
}

/// A selected derivation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// The attribute path. Empty if the file itself evaluates to the derivation.
    pub attribute: String,
    pub derivation: DerivationId,
    /// Name of the derivation.
    pub name: Name,
    /// Name of the output, or `None` if the attribute refers to the whole derivation.
    pub output: Option<Name>,
    /// The author's `mainProgram`, which `assize run` executes.
    pub main: Option<String>,
    /// The access that the program needs once installed.
    pub access: access::Access,
    pub description: Option<String>,
    pub version: Option<String>,
    pub about: About,
    /// In an incomplete evaluation, the part of the output that is needed.
    pub question: Option<Question>,
}

/// The fields of `assize.package` that only inform people.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub license: Option<String>,
    pub homepage: Option<String>,
    /// The origin of code that was compiled outside Assize.
    pub prebuilt: Option<String>,
}

/// A project file or directory used as an input to a derivation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceUse {
    /// The path in the project ([`Request::host_path`]). Empty for the root itself.
    pub path: PathBuf,
    /// Patterns for files to exclude, relative to `path`.
    pub exclude: Vec<String>,
    /// The NAR hash.
    pub hash: NarHash,
}

/// A field of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attribute {
    /// The attribute path.
    pub path: String,
    /// The kind of the value: `derivation`, `output`, `source`, a Jsonnet type, or `error`.
    pub kind: String,
    /// The author's description of a derivation. `None` for all other values.
    pub description: Option<String>,
}

/// A function that returns the NAR hash of a file or directory. Files that match a pattern are
/// excluded.
pub type Pack = fn(&Path, &[Glob]) -> Result<NarHash, PackFailed>;

#[cfg(test)]
mod tests;
