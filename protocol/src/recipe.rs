//! Recipes (SPEC §5.2): the parts that a derivation and its action have in common.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{
    Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{expect_array, list, refuse},
    glob::{Glob, GlobError},
    limits,
    name::{GuestPath, Name, NameError},
    sri::{Algorithm, Sri},
};

/// A version of the execution environment that SPEC §7 defines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Abi {
    /// The first version, which lacks `/dev/null`.
    V1,
    /// The version for new derivations.
    #[default]
    V2,
}

impl Abi {
    /// Returns the name that encodings and build files use.
    pub const fn name(self) -> &'static str {
        match self {
            Self::V1 => "wasi-p1/1",
            Self::V2 => "wasi-p1/2",
        }
    }

    /// Returns the version with the given name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::V1, Self::V2].into_iter().find(|abi| abi.name() == name)
    }
}

/// The path of the file that is always empty.
const NULL: &str = "/dev/null";

/// The first element of an encoded fetch, in place of an [`Abi`].
pub(crate) const FETCH: &str = "fetch/1";

/// One execution of a WebAssembly module (SPEC §5.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The path of the module, which is either in an input or written by an earlier step.
    pub run: GuestPath,
    /// The command-line arguments, including the program name.
    pub args: Vec<String>,
    /// The file to use as stdin. If `None`, the step reads the JSON document defined in SPEC §6.2
    /// from stdin.
    pub stdin: Option<GuestPath>,
    /// The file that receives stdout. If `None`, stdout goes to the log.
    pub stdout: Option<GuestPath>,
    /// The working directory. Defaults to `/`.
    pub cwd: Option<GuestPath>,
}

/// The fields that a build and its action have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recipe {
    /// The execution environment.
    pub abi: Abi,
    /// The steps, which are executed in order in the same file system. At least one and at most
    /// [`limits::STEPS_MAX`].
    pub steps: Vec<Step>,
    /// The environment variables, which are the same for every step.
    pub env: BTreeMap<String, String>,
    /// The author's own fields for the JSON document on stdin, as the text of a JSON object.
    pub stdin: String,
    /// The names of the outputs. At least one and at most [`limits::OUTPUTS_MAX`].
    pub outputs: BTreeSet<Name>,
    /// Patterns for output files that are marked as executable even though they are not WebAssembly
    /// modules.
    pub executable: BTreeSet<String>,
}

/// The reason why a derivation is invalid (SPEC §5).
#[derive(Debug, thiserror::Error)]
pub enum DerivationError {
    /// The derivation has no steps.
    #[error("a derivation needs at least one step")]
    NoSteps,
    /// The derivation has no outputs.
    #[error("a derivation needs at least one output")]
    NoOutputs,
    /// The fetch has no locations.
    #[error("a fetch needs at least one location")]
    NoLocations,
    /// The derivation has too many items of one kind.
    #[error("{found} {what}; at most {limit} are allowed")]
    TooMany {
        /// The kind of item, for example `steps`.
        what: &'static str,
        /// The number of items.
        found: usize,
        /// The maximum number of items.
        limit: usize,
    },
    /// A step uses a path that is not below one of the allowed directories.
    #[error("step {step}: {what}")]
    Path {
        /// The one-based number of the step.
        step: usize,
        /// The invalid path, and the reason why it is invalid.
        #[source]
        what: NameError,
    },
    /// A step refers to an input that the derivation does not have.
    #[error("step {step}: `{path}` is in the input `{input}`, which this derivation does not have")]
    UnknownInput {
        /// The one-based number of the step.
        step: usize,
        /// The path that refers to the missing input.
        path: GuestPath,
        /// The name of the missing input.
        input: String,
    },
    /// An argument or a variable contains a NUL, or a variable has an invalid name.
    #[error("{what} {text:?} contains a NUL or has an invalid name")]
    BadText {
        /// Either `argument` or `variable`.
        what: &'static str,
        /// The argument, or the name of the variable.
        text: String,
    },
    /// The author's document is not a single JSON object, or has leading or trailing whitespace.
    #[error("stdin must be a single JSON object without surrounding whitespace")]
    Stdin(#[source] Option<serde_json::Error>),
    /// The author's document contains a field that the build system adds itself.
    #[error("stdin has the field `{0}`, which the build system itself provides")]
    StdinField(&'static str),
    /// A pattern in `executable` is invalid.
    #[error("executable: {0}")]
    Executable(#[source] GlobError),
    /// The encoding exceeds [`limits::DERIVATION_BYTES_MAX`].
    #[error("the derivation has {found} bytes; at most {limit} are allowed", limit = limits::DERIVATION_BYTES_MAX)]
    TooLong {
        /// The length of the encoding, in bytes.
        found: usize,
    },
}

/// Checks that there are at most `limit` items.
pub(crate) fn at_most(
    what: &'static str,
    found: usize,
    limit: usize,
) -> Result<(), DerivationError> {
    if found > limit {
        return Err(DerivationError::TooMany { what, found, limit });
    }
    Ok(())
}

/// The directories in which steps can create files, as shown in error messages.
const WRITABLE: &str = "`/build/`, `/tmp/` or an output";

impl Recipe {
    /// Checks the rules that do not depend on the inputs.
    pub(crate) fn check(&self) -> Result<(), DerivationError> {
        if self.steps.is_empty() {
            return Err(DerivationError::NoSteps);
        }
        if self.outputs.is_empty() {
            return Err(DerivationError::NoOutputs);
        }
        at_most("steps", self.steps.len(), limits::STEPS_MAX)?;
        at_most("outputs", self.outputs.len(), limits::OUTPUTS_MAX)?;
        for (name, value) in &self.env {
            if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
                return Err(DerivationError::BadText { what: "variable", text: name.clone() });
            }
        }
        for pattern in &self.executable {
            Glob::new(pattern.as_str()).map_err(DerivationError::Executable)?;
        }
        for (n, step) in self.steps.iter().enumerate() {
            self.check_step(step).map_err(|what| DerivationError::Path { step: n + 1, what })?;
            if let Some(text) = step.args.iter().find(|a| a.contains('\0')) {
                return Err(DerivationError::BadText { what: "argument", text: text.clone() });
            }
        }
        check_stdin(&self.stdin)
    }

    /// Checks that `inputs` contains every input referenced by a step's module path or stdin path.
    pub(crate) fn check_inputs<V>(
        &self,
        inputs: &BTreeMap<Name, V>,
    ) -> Result<(), DerivationError> {
        for (n, step) in self.steps.iter().enumerate() {
            for path in [Some(&step.run), step.stdin.as_ref()].into_iter().flatten() {
                let Some((input, _)) = path.in_input() else { continue };
                if !inputs.contains_key(input) {
                    let (path, input) = (path.clone(), input.to_owned());
                    return Err(DerivationError::UnknownInput { step: n + 1, path, input });
                }
            }
        }
        Ok(())
    }

    fn check_step(&self, step: &Step) -> Result<(), NameError> {
        let outside =
            |path: &GuestPath, allowed| Err(NameError::Outside { path: path.to_string(), allowed });
        let is_file = |path: &&GuestPath| self.abi == Abi::V1 || path.as_str() != NULL;
        for path in [Some(&step.run), step.stdin.as_ref().filter(is_file)].into_iter().flatten() {
            if path.in_input().is_none() && !self.writable(path) {
                return outside(path, "an input, `/build/`, `/tmp/` or an output");
            }
        }
        match step.stdout.as_ref().filter(is_file) {
            Some(path) if !self.writable(path) => outside(path, WRITABLE),
            _ => Ok(()),
        }
    }

    /// Returns `true` if `path` is below `/build`, `/tmp` or the mount point of an output.
    fn writable(&self, path: &GuestPath) -> bool {
        let mut components = path.components();
        let Some(top) = components.next() else {
            return false;
        };
        let output = top.trim_prefix("out-");
        let known = ["build", "tmp"].contains(&top)
            || self.outputs.get(output).is_some_and(|o| o.output_mount()[1..] == *top);
        known && components.next().is_some()
    }
}

/// Checks the author's fields for the JSON document that a step reads from stdin (SPEC §5.2). The
/// text must be exactly one object, because it is merged into that document. The object must not
/// contain either of the two fields that the build system adds.
fn check_stdin(text: &str) -> Result<(), DerivationError> {
    if !(text.starts_with('{') && text.ends_with('}')) {
        return Err(DerivationError::Stdin(None));
    }
    let object: BTreeMap<String, serde::de::IgnoredAny> =
        serde_json::from_str(text).map_err(|e| DerivationError::Stdin(Some(e)))?;
    match ["inputs", "outputs"].into_iter().find(|f| object.contains_key(*f)) {
        Some(field) => Err(DerivationError::StdinField(field)),
        None => Ok(()),
    }
}

impl<C> Encode<C> for Step {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        e.array(5)?.encode(&self.run)?;
        list::encode(e, self.args.iter())?;
        e.encode(&self.stdin)?.encode(&self.stdout)?.encode(&self.cwd)?.ok()
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Step {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        expect_array(d, 5)?;
        Ok(Self {
            run: d.decode()?,
            args: list::decode(d, limits::DERIVATION_BYTES_MAX)?,
            stdin: d.decode()?,
            stdout: d.decode()?,
            cwd: d.decode()?,
        })
    }
}

impl Recipe {
    /// Writes the fields that precede the inputs: `steps, env, stdin`.
    pub(crate) fn encode_head<W: Write>(
        &self,
        e: &mut Encoder<W>,
    ) -> Result<(), WriteFailed<W::Error>> {
        list::encode(e, self.steps.iter())?;
        list::encode(e, self.env.iter())?;
        e.str(&self.stdin)?.ok()
    }

    /// Writes the fields that follow the inputs: `outputs, executable`.
    pub(crate) fn encode_tail<W: Write>(
        &self,
        e: &mut Encoder<W>,
    ) -> Result<(), WriteFailed<W::Error>> {
        list::encode(e, self.outputs.iter())?;
        list::encode(e, self.executable.iter())
    }

    /// Reads `steps, env, stdin`, then calls `inputs` to read the inputs, then reads `outputs,
    /// executable`.
    pub(crate) fn decode<'b, I>(
        abi: Abi,
        d: &mut Decoder<'b>,
        inputs: impl FnOnce(&mut Decoder<'b>) -> Result<I, Malformed>,
    ) -> Result<(Self, I), Malformed> {
        let steps = list::decode(d, limits::STEPS_MAX)?;
        let env = list::decode(d, limits::DERIVATION_BYTES_MAX)?;
        let stdin = d.decode()?;
        let inputs = inputs(d)?;
        let outputs = list::decode(d, limits::OUTPUTS_MAX)?;
        let executable = list::decode(d, limits::DERIVATION_BYTES_MAX)?;
        Ok((Self { abi, steps, env, stdin, outputs, executable }, inputs))
    }
}

/// Writes the two fields of a hash: `algorithm, digest`.
pub(crate) fn encode_sri<W: Write>(
    e: &mut Encoder<W>,
    sri: &Sri,
) -> Result<(), WriteFailed<W::Error>> {
    e.str(sri.algorithm().name())?.bytes(sri.digest())?.ok()
}

/// Reads the two fields of a hash: `algorithm, digest`.
pub(crate) fn decode_sri(d: &mut Decoder<'_>) -> Result<Sri, Malformed> {
    let at = d.position();
    let name = d.str()?;
    let algorithm = Algorithm::from_name(name)
        .ok_or_else(|| refuse(at, format!("unknown hash function `{name}`")))?;
    Sri::new(algorithm, d.bytes()?.to_vec()).map_err(|e| refuse(at, e))
}
