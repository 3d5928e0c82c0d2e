//! Derivations (SPEC §5): builds as their authors wrote them.
//!
//! ```text
//! Build: inputs by hash, or outputs of other derivations ── resolve(outputs so far) ──▶ Action
//! Fetch: locations and the expected hash                 ──────────────────────────────▶ Action
//! ```
//!
//! The action omits everything that cannot affect an output: the name, the limits and the
//! locations. Derivations that differ only in these fields resolve to the same action.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{
    Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

pub use crate::recipe::{Abi, DerivationError, Recipe, Step};
use crate::{
    action::{Action, BuildAction, FetchAction},
    encode::{self, DecodeError, expect_array, expect_len, list, refuse},
    id::{DerivationId, NarHash},
    limits,
    name::Name,
    recipe::{FETCH, at_most, decode_sri, encode_sri},
    sri::Sri,
};

const CONTEXT: &str = "assize 2026-11 derivation";

/// The source of an input's files.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Input {
    /// An archive, identified by its hash.
    Nar(NarHash),
    /// An output of another derivation.
    Output {
        /// The id of the other derivation.
        derivation: DerivationId,
        /// The name of the output.
        output: Name,
    },
}

/// Resource limits for a build. If a limit is `None`, the node chooses it. A build that exceeds a
/// limit is aborted, so a limit can never change an output.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of linear memory and tables, in bytes.
    pub memory: Option<u64>,
    /// Maximum duration, in seconds of wall-clock time.
    pub seconds: Option<u64>,
    /// Maximum total size of the files that the build writes, in bytes.
    pub disk: Option<u64>,
}

/// A derivation that executes WebAssembly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    /// The package name. It is not part of the action.
    pub name: Name,
    /// The steps, environment and outputs.
    pub recipe: Recipe,
    /// The inputs, mounted at `/in/<name>`. At most [`limits::INPUTS_MAX`].
    pub inputs: BTreeMap<Name, Input>,
    /// The resource limits.
    pub limits: Limits,
}

/// A derivation that fetches a single file from its origin and checks its hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fetch {
    /// The package name. It is not part of the action.
    pub name: Name,
    /// URLs or packages (`npm:…`, `pypi:…`, `crate:…`), which are tried in order. Must not be
    /// empty.
    pub locations: Vec<String>,
    /// The expected hash of the file.
    pub sri: Sri,
    /// `true` if the fetched file is marked as executable.
    pub executable: bool,
}

/// A build or a fetch as its author wrote it.
///
/// Derivations can only be created with [`Derivation::build`] and [`Derivation::fetch`], so each
/// one satisfies all rules of SPEC §5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Derivation(Kind);

/// The two kinds of derivation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Executes WebAssembly.
    Build(Build),
    /// Fetches a file from its origin.
    Fetch(Fetch),
}

impl Derivation {
    /// Creates a derivation from a build. Returns an error if the build violates a rule of SPEC §5.
    pub fn build(build: Build) -> Result<Self, DerivationError> {
        build.recipe.check()?;
        at_most("inputs", build.inputs.len(), limits::INPUTS_MAX)?;
        build.recipe.check_inputs(&build.inputs)?;
        Self(Kind::Build(build)).check_length()
    }

    /// Creates a derivation from a fetch. Returns an error if the fetch violates a rule of SPEC
    /// §5.3.
    pub fn fetch(fetch: Fetch) -> Result<Self, DerivationError> {
        if fetch.locations.is_empty() {
            return Err(DerivationError::NoLocations);
        }
        for location in &fetch.locations {
            at_most("bytes in a location", location.len(), limits::LOCATION_BYTES_MAX)?;
        }
        Self(Kind::Fetch(fetch)).check_length()
    }

    fn check_length(self) -> Result<Self, DerivationError> {
        let found = encode::encoded_len(&self);
        if found > limits::DERIVATION_BYTES_MAX {
            return Err(DerivationError::TooLong { found });
        }
        Ok(self)
    }

    /// Returns the build or the fetch.
    pub fn kind(&self) -> &Kind {
        &self.0
    }

    /// Returns the package name.
    pub fn name(&self) -> &Name {
        match &self.0 {
            Kind::Build(build) => &build.name,
            Kind::Fetch(fetch) => &fetch.name,
        }
    }

    /// Returns the names of the outputs. A fetch has only the output `out`.
    pub fn outputs(&self) -> BTreeSet<Name> {
        match &self.0 {
            Kind::Build(build) => build.recipe.outputs.clone(),
            Kind::Fetch(_) => BTreeSet::from([Name::out()]),
        }
    }

    /// Returns the derivations whose outputs are inputs of this one.
    pub fn dependencies(&self) -> BTreeSet<DerivationId> {
        let Kind::Build(build) = &self.0 else {
            return BTreeSet::new();
        };
        let derivations = build.inputs.values().filter_map(|input| match input {
            Input::Output { derivation, .. } => Some(*derivation),
            Input::Nar(_) => None,
        });
        derivations.collect()
    }

    /// Resolves the derivation to an action by replacing every input with its hash.
    ///
    /// `output` returns the hash of another derivation's output, or `None` if that output has
    /// not been built or accepted yet.
    ///
    /// # Errors
    ///
    /// Returns [`Unresolved`] with the first input for which `output` returns `None`.
    pub fn resolve(
        &self,
        mut output: impl FnMut(&DerivationId, &Name) -> Option<NarHash>,
    ) -> Result<Action, Unresolved> {
        let build = match &self.0 {
            Kind::Build(build) => build,
            Kind::Fetch(fetch) => {
                let (sri, executable) = (fetch.sri.clone(), fetch.executable);
                return Ok(Action::Fetch(FetchAction { sri, executable }));
            }
        };
        let mut inputs = BTreeMap::new();
        let mut sources = BTreeSet::new();
        for (name, input) in &build.inputs {
            let hash = match input {
                Input::Nar(hash) => {
                    sources.insert(name.clone());
                    *hash
                }
                Input::Output { derivation, output: wanted } => output(derivation, wanted)
                    .ok_or_else(|| Unresolved {
                        derivation: *derivation,
                        output: wanted.clone(),
                    })?,
            };
            inputs.insert(name.clone(), hash);
        }
        Ok(Action::Build(BuildAction { recipe: build.recipe.clone(), inputs, sources }))
    }

    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes a derivation of at most [`limits::DERIVATION_BYTES_MAX`] bytes.
    ///
    /// # Errors
    ///
    /// Returns [`DecodeError::Malformed`] if the derivation violates a rule of SPEC §5.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::DERIVATION_BYTES_MAX)
    }

    /// Returns the hash of the canonical encoding.
    pub fn id(&self) -> DerivationId {
        self.id_and_bytes().0
    }

    /// Returns the id and the canonical encoding.
    pub fn id_and_bytes(&self) -> (DerivationId, Vec<u8>) {
        let bytes = self.to_bytes();
        (hash_encoding(&bytes), bytes)
    }

    /// Decodes a derivation in the same way as [`Derivation::from_bytes`], but also returns its id.
    pub fn decode_with_id(bytes: &[u8]) -> Result<(DerivationId, Self), DecodeError> {
        let derivation = Self::from_bytes(bytes)?;
        // Decoding accepts only the canonical encoding, so `bytes` can be hashed directly.
        Ok((hash_encoding(bytes), derivation))
    }
}

pub(crate) fn hash_encoding(encoding: &[u8]) -> DerivationId {
    DerivationId::from_bytes(blake3::derive_key(CONTEXT, encoding))
}

/// An input whose hash is not known yet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the hash of output `{output}` of {derivation} is unknown")]
pub struct Unresolved {
    /// The derivation that produces the output.
    pub derivation: DerivationId,
    /// The name of the output.
    pub output: Name,
}

impl<C> Encode<C> for Input {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Nar(hash) => e.array(1)?.encode(hash)?.ok(),
            Self::Output { derivation, output } => {
                e.array(2)?.encode(derivation)?.encode(output)?.ok()
            }
        }
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Input {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        match d.array()? {
            Some(1) => Ok(Self::Nar(d.decode()?)),
            Some(2) => Ok(Self::Output { derivation: d.decode()?, output: d.decode()? }),
            _ => Err(refuse(at, "an input must be [hash] or [derivation, output]")),
        }
    }
}

impl<C> Encode<C> for Derivation {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match &self.0 {
            Kind::Build(build) => {
                e.array(9)?.str(build.recipe.abi.name())?.encode(&build.name)?;
                build.recipe.encode_head(e)?;
                list::encode(e, build.inputs.iter())?;
                build.recipe.encode_tail(e)?;
                let Limits { memory, seconds, disk } = &build.limits;
                e.array(3)?.encode(memory)?.encode(seconds)?.encode(disk)?.ok()
            }
            Kind::Fetch(fetch) => {
                e.array(6)?.str(FETCH)?.encode(&fetch.name)?;
                list::encode(e, fetch.locations.iter())?;
                encode_sri(e, &fetch.sri)?;
                e.bool(fetch.executable)?.ok()
            }
        }
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Derivation {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        let derivation = match d.str()? {
            name if let Some(abi) = Abi::from_name(name) => {
                expect_len(at, len, 9)?;
                let name = d.decode()?;
                let (recipe, inputs) =
                    Recipe::decode(abi, d, |d| list::decode(d, limits::INPUTS_MAX))?;
                expect_array(d, 3)?;
                let limits =
                    Limits { memory: d.decode()?, seconds: d.decode()?, disk: d.decode()? };
                Self::build(Build { name, recipe, inputs, limits })
            }
            FETCH => {
                expect_len(at, len, 6)?;
                Self::fetch(Fetch {
                    name: d.decode()?,
                    locations: list::decode(d, limits::DERIVATION_BYTES_MAX)?,
                    sri: decode_sri(d)?,
                    executable: d.bool()?,
                })
            }
            other => return Err(refuse(at, format!("unknown kind of derivation `{other}`"))),
        };
        derivation.map_err(|e| refuse(at, e))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::name::GuestPath;

    pub(crate) fn sample() -> Build {
        let path = |p: &str| GuestPath::new(p).unwrap();
        Build {
            name: Name::new("hello").unwrap(),
            recipe: Recipe {
                abi: Default::default(),
                steps: vec![Step {
                    run: path("/in/clang/clang.wasm"),
                    args: vec!["clang".into(), "-c".into()],
                    stdin: None,
                    stdout: Some(path("/build/log")),
                    cwd: None,
                }],
                env: BTreeMap::from([("A".into(), "1".into())]),
                stdin: "{}".into(),
                outputs: BTreeSet::from([Name::out()]),
                executable: BTreeSet::new(),
            },
            inputs: BTreeMap::from([(
                Name::new("clang").unwrap(),
                Input::Nar(NarHash::from_bytes([1; 32])),
            )]),
            limits: Limits::default(),
        }
    }

    #[test]
    fn round_trip() {
        let derivation = Derivation::build(sample()).unwrap();
        let bytes = derivation.to_bytes();
        assert_eq!(Derivation::from_bytes(&bytes).unwrap(), derivation);
        assert_eq!(derivation.id_and_bytes(), (derivation.id(), bytes.clone()));
        assert_eq!(Derivation::decode_with_id(&bytes).unwrap(), (derivation.id(), derivation));
        for cut in 0..bytes.len() {
            assert!(Derivation::from_bytes(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn name_and_limits_do_not_change_action() {
        let mut other = sample();
        other.name = Name::new("renamed").unwrap();
        other.limits.memory = Some(1);
        let action = |b| Derivation::build(b).unwrap().resolve(|_, _| None).unwrap().id();
        assert_eq!(action(sample()), action(other));
    }

    #[track_caller]
    fn refused(change: impl FnOnce(&mut Build), message: &str) {
        let mut build = sample();
        change(&mut build);
        let error = Derivation::build(build).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }

    #[test]
    fn broken_rules_are_refused() {
        let path = |p: &str| GuestPath::new(p).unwrap();
        refused(|b| b.recipe.steps.clear(), "at least one step");
        refused(|b| b.recipe.outputs.clear(), "at least one output");
        refused(|b| b.inputs.clear(), "in the input `clang`");
        refused(|b| b.recipe.steps[0].run = path("/bin/sh"), "step 1");
        refused(|b| b.recipe.steps[0].run = path("/build"), "step 1");
        refused(|b| b.recipe.steps[0].stdout = Some(path("/in/clang/x")), "step 1");
        refused(|b| b.recipe.steps[0].stdout = Some(path("/out-dev/x")), "step 1");
        refused(|b| b.recipe.steps[0].args.push("a\0b".into()), "argument");
        refused(|b| b.recipe.env = [("A=B".into(), String::new())].into(), "variable");
        refused(|b| b.recipe.executable = ["/x".into()].into(), "executable");
        for bad in ["", "[]", " {}", "{} ", "{\"a\":}", "{}{}"] {
            refused(|b| b.recipe.stdin = bad.into(), "JSON object");
        }
        refused(|b| b.recipe.stdin = "{\"inputs\":1}".into(), "`inputs`");
    }
}
