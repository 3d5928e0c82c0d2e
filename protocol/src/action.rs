//! Actions (SPEC §6): derivations with every input replaced by the hash of its content.
//!
//! Attestations refer to an action by its id, the *input hash*. Two different derivations share an
//! action if they resolve to the same bytes.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{
    Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    compat,
    encode::{self, DecodeError, expect_len, list, refuse},
    id::{ActionId, NarHash},
    limits,
    name::Name,
    recipe::{Abi, FETCH, Recipe, decode_sri, encode_sri},
    sri::Sri,
};

const CONTEXT: &str = "assize 2026-11 action";

/// A build or a fetch, with everything that determines its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Executes WebAssembly.
    Build(BuildAction),
    /// Fetches a file from its origin. The hash of the file is known in advance, so no attestation
    /// is needed.
    Fetch(FetchAction),
}

/// An action that executes WebAssembly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BuildAction {
    /// The steps, environment and outputs.
    pub recipe: Recipe,
    /// The archives that are mounted at `/in/<name>`.
    pub inputs: BTreeMap<Name, NarHash>,
    /// The names of the inputs that are sources. All other inputs are outputs of other actions.
    /// An action with [two-part inputs](Self::has_two_part_inputs) also lists an empty name.
    pub sources: BTreeSet<Name>,
}

/// An action that fetches a file from its origin and checks its hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchAction {
    /// The expected hash of the file.
    pub sri: Sri,
    /// `true` if the fetched file is marked as executable.
    pub executable: bool,
}

impl Action {
    /// Returns the hashes of the inputs, in the order of the input names. A fetch has no inputs.
    pub fn inputs(&self) -> impl Iterator<Item = &NarHash> {
        let build = match self {
            Self::Build(build) => Some(build.inputs.values()),
            Self::Fetch(_) => None,
        };
        build.into_iter().flatten()
    }

    /// Returns the names of the outputs. A fetch has only the output `out`.
    pub fn outputs(&self) -> BTreeSet<Name> {
        match self {
            Self::Build(build) => build.recipe.outputs.clone(),
            Self::Fetch(_) => BTreeSet::from([Name::out()]),
        }
    }

    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }

    /// Decodes an action of at most [`limits::DERIVATION_BYTES_MAX`] bytes.
    ///
    /// # Errors
    ///
    /// Returns [`DecodeError::Malformed`] if the action violates a rule of SPEC §5 or §6.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::DERIVATION_BYTES_MAX)
    }

    /// Returns the input hash: the hash of the canonical encoding.
    pub fn id(&self) -> ActionId {
        ActionId::from_bytes(blake3::derive_key(CONTEXT, &self.to_bytes()))
    }
}

impl BuildAction {
    /// Returns the JSON document that steps read from stdin (SPEC §6.2). It contains the mount
    /// points of the inputs and outputs, followed by the author's own fields.
    pub fn stdin_document(&self) -> String {
        let mounts = |pairs: Vec<(&Name, String)>| {
            // Names never contain characters that must be escaped in JSON.
            let fields: Vec<_> = pairs.iter().map(|(n, p)| format!("\"{n}\":\"{p}\"")).collect();
            fields.join(",")
        };
        let inputs = mounts(self.inputs.keys().map(|n| (n, n.input_mount())).collect());
        let outputs = mounts(self.recipe.outputs.iter().map(|n| (n, n.output_mount())).collect());
        let author = match self.recipe.stdin[1..].trim_ascii_start() {
            "}" => "}".to_owned(),
            fields => format!(",{fields}"),
        };
        format!("{{\"inputs\":{{{inputs}}},\"outputs\":{{{outputs}}}{author}")
    }
}

impl<C> Encode<C> for Action {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Build(build) => {
                e.array(7)?.str(build.recipe.abi.name())?;
                build.recipe.encode_head(e)?;
                let input = |(name, nar)| (name, nar, build.sources.contains(name));
                match build.has_two_part_inputs() {
                    true => list::encode(e, build.inputs.iter())?,
                    false => list::encode(e, build.inputs.iter().map(input))?,
                }
                build.recipe.encode_tail(e)
            }
            Self::Fetch(fetch) => {
                e.array(4)?.str(FETCH)?;
                encode_sri(e, &fetch.sri)?;
                e.bool(fetch.executable)?.ok()
            }
        }
    }
}

impl<'b, C> minicbor::Decode<'b, C> for Action {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match d.str()? {
            name if let Some(abi) = Abi::from_name(name) => {
                expect_len(at, len, 7)?;
                let (recipe, (read, is_two_part)) =
                    Recipe::decode(abi, d, |d| compat::decode_inputs(abi, d))?;
                let is_source = |(name, _, source): &(Name, _, bool)| source.then(|| name.clone());
                let sources = read.iter().filter_map(is_source).collect();
                let inputs = read.into_iter().map(|(name, nar, _)| (name, nar)).collect();
                recipe
                    .check()
                    .and_then(|()| recipe.check_inputs(&inputs))
                    .map_err(|e| refuse(at, e))?;
                let mut build = BuildAction { recipe, inputs, sources };
                if is_two_part {
                    build.set_two_part_inputs();
                }
                Ok(Self::Build(build))
            }
            FETCH => {
                expect_len(at, len, 4)?;
                Ok(Self::Fetch(FetchAction { sri: decode_sri(d)?, executable: d.bool()? }))
            }
            other => Err(refuse(at, format!("unknown ABI `{other}`"))),
        }
    }
}

impl BuildAction {
    /// Returns `true` if the action does not say which inputs are sources (SPEC §6.3). All inputs
    /// then count as sources.
    pub fn has_two_part_inputs(&self) -> bool {
        self.sources.first().is_some_and(|name| name.as_str().is_empty())
    }

    /// Selects the two-part encoding. The mark is a source that no input can be named after,
    /// because another field would break programs that construct this type.
    pub(crate) fn set_two_part_inputs(&mut self) {
        self.sources.insert(Name::empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{name::GuestPath, recipe::Step};

    fn action(stdin: &str) -> BuildAction {
        let run = GuestPath::new("/in/a/x.wasm").unwrap();
        BuildAction {
            recipe: Recipe {
                abi: Default::default(),
                steps: vec![Step { run, args: vec![], stdin: None, stdout: None, cwd: None }],
                env: BTreeMap::new(),
                stdin: stdin.into(),
                outputs: BTreeSet::from([Name::out(), Name::new("dev").unwrap()]),
                executable: BTreeSet::new(),
            },
            inputs: BTreeMap::from([
                (Name::new("a").unwrap(), NarHash::from_bytes([0; 32])),
                (Name::new("b").unwrap(), NarHash::from_bytes([1; 32])),
            ]),
            sources: BTreeSet::from([Name::new("a").unwrap()]),
        }
    }

    #[test]
    fn stdin_document_is_json() {
        let mounts =
            r#"{"inputs":{"a":"/in/a","b":"/in/b"},"outputs":{"dev":"/out-dev","out":"/out"}"#;
        assert_eq!(action("{}").stdin_document(), format!("{mounts}}}"));
        assert_eq!(action("{ }").stdin_document(), format!("{mounts}}}"));
        assert_eq!(action(r#"{"x":[1]}"#).stdin_document(), format!(r#"{mounts},"x":[1]}}"#));
    }

    #[test]
    fn round_trip() {
        let action = Action::Build(action("{}"));
        assert_eq!(Action::from_bytes(&action.to_bytes()).unwrap(), action);
        let Action::Build(mut build) = action.clone() else { unreachable!() };
        build.sources.clear();
        assert_ne!(Action::Build(build).id(), action.id(), "the id depends on the sources");
        let sri = format!("sha256-{}", data_encoding::BASE64.encode(&[1; 32])).parse().unwrap();
        let fetch = Action::Fetch(FetchAction { sri, executable: true });
        assert_eq!(Action::from_bytes(&fetch.to_bytes()).unwrap(), fetch);
        assert_ne!(action.id(), fetch.id());
    }
}
