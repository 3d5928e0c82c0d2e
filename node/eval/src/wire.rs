//! The encoding of the worker's answer, which is sent through a pipe.
//!
//! ```text
//! magic
//! 1, length (u32), canonical encoding    a derivation; sent as soon as it is created
//! 0, length (u64), JSON                  the end: an error, or the result without derivations
//! ```
//!
//! Lengths are little-endian. Derivations are sent immediately, so the parent can check them while
//! the worker creates more. The worker does not need to keep them in memory.
//!
//! The reader does not trust the worker. It decodes derivations strictly, computes their ids
//! itself, and rejects an answer that refers to a missing derivation.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufReader, BufWriter, Read, Write},
    path::Component,
    sync::{Mutex, PoisonError},
};

use protocol::{
    derivation::{Derivation, Input, Kind},
    id::{DerivationId, NarHash},
    limits,
};
use serde::{Deserialize, Serialize};

use super::{
    Attribute, Evaluation, FileUse, Root, SourceUse,
    error::{EvalError, Fault},
};

const MAGIC: [u8; 20] = *b"assize evaluation 2\n";

const END: u8 = 0;
const DERIVATION: u8 = 1;

/// Size of the buffer on each side, in bytes. It equals the default capacity of a pipe on Linux.
const BUFFER_BYTES: usize = 64 << 10;

/// The result of an evaluation, except for the derivations, which have already been sent.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Outcome {
    /// In `Mode::Build`, the selected derivations.
    pub(super) roots: Vec<Root>,
    /// In `Mode::Json`, the derivations that the JSON refers to.
    pub(super) wanted: Vec<DerivationId>,
    /// The sources that were hashed.
    pub(super) sources: Vec<SourceUse>,
    pub(super) json: Option<String>,
    pub(super) attributes: Vec<Attribute>,
    pub(super) uses: Vec<FileUse>,
    #[serde(default)]
    pub(super) is_incomplete: bool,
    #[serde(default)]
    pub(super) reads: super::Reads,
    #[serde(default)]
    pub(super) notes: super::notes::Notes,
}

#[derive(Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "an answer has only one end")]
enum End {
    Failed(EvalError),
    Made(Outcome),
}

/// An answer that is being written. Any thread can write to it.
pub(super) struct Answer<W: Write>(Mutex<Writer<W>>);

struct Writer<W: Write> {
    out: BufWriter<W>,
    limit: u64,
    written: u64,
    /// The first write error. Nothing more is written after it.
    failed: Option<io::Error>,
    ended: bool,
}

impl<W: Write> Answer<W> {
    /// Starts an answer. If the answer would be longer than `limit` bytes, it ends with an error
    /// instead of the result.
    pub(super) fn new(out: W, limit: u64) -> Self {
        let out = BufWriter::with_capacity(BUFFER_BYTES, out);
        let mut writer = Writer { out, limit, written: 0, failed: None, ended: false };
        writer.put(&[&MAGIC]);
        Self(Mutex::new(writer))
    }

    /// Writes the canonical encoding of a derivation.
    pub(super) fn derivation(&self, encoding: &[u8]) {
        let mut writer = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // The encoding has already been checked, so it is not longer than
        // `limits::DERIVATION_BYTES_MAX`.
        let len = u32::try_from(encoding.len()).unwrap_or(u32::MAX);
        writer.written += 5 + u64::from(len);
        if !writer.ended && writer.written <= writer.limit {
            writer.put(&[&[DERIVATION], &len.to_le_bytes(), encoding]);
        }
    }

    /// Ends the answer with the result of the evaluation, unless the answer is already complete.
    /// Returns the first error that occurred while writing any part of the answer.
    pub(super) fn end(&self, result: Result<Outcome, EvalError>) -> io::Result<()> {
        let mut writer = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if writer.ended {
            return Ok(());
        }
        writer.ended = true;
        let failed = |error| serde_json::to_vec(&End::Failed(error)).map_err(io::Error::other);
        let json = match result {
            Err(error) => failed(error)?,
            Ok(outcome) => {
                let json = serde_json::to_vec(&End::Made(outcome)).map_err(io::Error::other)?;
                if writer.written + json.len() as u64 <= writer.limit {
                    json
                } else {
                    failed(Fault::AnswerTooLong { limit: writer.limit }.into())?
                }
            }
        };
        writer.put(&[&[END], &(json.len() as u64).to_le_bytes(), &json]);
        match writer.failed.take() {
            Some(error) => Err(error),
            None => writer.out.flush(),
        }
    }
}

impl<W: Write> Writer<W> {
    fn put(&mut self, parts: &[&[u8]]) {
        for part in parts {
            if self.failed.is_none() {
                self.failed = self.out.write_all(part).err();
            }
        }
    }
}

/// Reads a whole answer. Fails with the worker's error if it reports one, or with [`Fault::Answer`]
/// if the answer is invalid.
pub(super) fn read(from: impl Read) -> Result<Evaluation, EvalError> {
    let mut from = BufReader::with_capacity(BUFFER_BYTES, from);
    let received = read_all(&mut from);
    // Read the rest even after an error. Otherwise, the worker would fail with a write error, which
    // would mask its original error.
    let _ = io::copy(&mut from, &mut io::sink());
    let invalid = |why| EvalError::from(Fault::Answer { why });
    let Received { derivations, end } = received.map_err(invalid)?;
    match end {
        End::Failed(error) => Err(error),
        End::Made(outcome) => checked_evaluation(outcome, derivations).map_err(invalid),
    }
}

/// An answer that has been decoded, but whose references have not been checked.
struct Received {
    derivations: BTreeMap<DerivationId, Derivation>,
    end: End,
}

fn read_all(from: &mut impl Read) -> Result<Received, String> {
    if bytes(from)? != MAGIC {
        return Err("it does not begin with the expected header".into());
    }
    let mut derivations = BTreeMap::new();
    let mut encoding = Vec::new();
    loop {
        match bytes(from)? {
            [DERIVATION] => {
                let len = u32::from_le_bytes(bytes(from)?) as usize;
                if len > limits::DERIVATION_BYTES_MAX {
                    return Err(format!("a derivation of {len} bytes is too long"));
                }
                encoding.resize(len, 0);
                from.read_exact(&mut encoding).map_err(describe_error)?;
                let (id, derivation) = Derivation::decode_with_id(&encoding)
                    .map_err(|error| format!("invalid derivation: {error}"))?;
                derivations.insert(id, derivation);
            }
            [END] => break,
            [other] => return Err(format!("it contains a part of the unknown kind {other}")),
        }
    }
    let len = u64::from_le_bytes(bytes(from)?);
    let mut json = Vec::new();
    from.by_ref().take(len).read_to_end(&mut json).map_err(describe_error)?;
    if (json.len() as u64) < len {
        return Err(TRUNCATED.into());
    }
    if from.read(&mut [0]).map_err(describe_error)? != 0 {
        return Err("there is more data after its end".into());
    }
    let end = serde_json::from_slice(&json).map_err(|error| error.to_string())?;
    Ok(Received { derivations, end })
}

/// Checks the references of an outcome, and drops the derivations and sources that it does not need.
fn checked_evaluation(
    outcome: Outcome,
    mut derivations: BTreeMap<DerivationId, Derivation>,
) -> Result<Evaluation, String> {
    let Outcome {
        mut roots,
        mut wanted,
        reads,
        notes,
        mut sources,
        json,
        attributes,
        uses,
        is_incomplete,
    } = outcome;
    sources.iter().try_for_each(check_source)?;
    wanted.extend(reads.outputs.iter().map(|read| read.derivation));
    wanted.extend(&reads.compilers);
    let needed = needed(&roots, wanted, &derivations)?;
    derivations.retain(|id, _| needed.derivations.contains(id));
    sources.retain(|source| needed.archives.contains(&source.hash));
    for root in &mut roots {
        root.name = derivations[&root.derivation].name().clone();
    }
    let derivations = derivations.into();
    let mut evaluation =
        Evaluation { roots, derivations, sources, json, attributes, uses, is_incomplete };
    evaluation.derivations.reads = reads;
    evaluation.derivations.notes = notes;
    Ok(evaluation)
}

const TRUNCATED: &str = "it is truncated";

fn describe_error(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => TRUNCATED.into(),
        _ => error.to_string(),
    }
}

fn bytes<const N: usize>(from: &mut impl Read) -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map_err(describe_error)?;
    Ok(bytes)
}

fn check_source(source: &SourceUse) -> Result<(), String> {
    if !source.path.components().all(|component| matches!(component, Component::Normal(_))) {
        return Err(format!("the source `{}` is not in the root directory", source.path.display()));
    }
    Ok(())
}

/// The derivations and archives that an answer refers to.
#[derive(Default)]
struct Needed {
    derivations: BTreeSet<DerivationId>,
    archives: BTreeSet<NarHash>,
}

/// Returns the roots, the derivations in `wanted`, and everything that they depend on. Fails if a
/// derivation is missing.
fn needed(
    roots: &[Root],
    wanted: Vec<DerivationId>,
    derivations: &BTreeMap<DerivationId, Derivation>,
) -> Result<Needed, String> {
    let find = |id: &DerivationId| derivations.get(id).ok_or_else(|| format!("{id} is missing"));
    let mut needed = Needed::default();
    let mut queue = wanted;
    for root in roots {
        let derivation = find(&root.derivation)?;
        if let Some(output) =
            root.output.as_ref().filter(|output| !derivation.outputs().contains(*output))
        {
            return Err(format!("{} has no output `{output}`", root.derivation));
        }
        queue.push(root.derivation);
    }
    while let Some(id) = queue.pop() {
        if !needed.derivations.insert(id) {
            continue;
        }
        let Kind::Build(build) = find(&id)?.kind() else { continue };
        for input in build.inputs.values() {
            match input {
                Input::Nar(hash) => {
                    needed.archives.insert(*hash);
                }
                Input::Output { derivation, .. } if !needed.derivations.contains(derivation) => {
                    queue.push(*derivation);
                }
                Input::Output { .. } => {}
            }
        }
    }
    Ok(needed)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use protocol::name::Name;

    use super::*;

    fn fetch(name: &str) -> Derivation {
        let fetch = Derivation::fetch(protocol::derivation::Fetch {
            name: Name::new(name).unwrap(),
            locations: vec!["https://example.org/a".into()],
            sri: format!("sha256-{}", data_encoding::BASE64.encode(&[1; 32])).parse().unwrap(),
            executable: false,
        });
        fetch.unwrap()
    }

    fn root() -> Root {
        Root {
            attribute: "a".into(),
            derivation: fetch("a").id(),
            output: Some(Name::out()),
            name: Name::new("a").unwrap(),
            version: None,
            main: None,
            access: [].into(),
            description: Some("d".into()),
            about: Default::default(),
            question: None,
        }
    }

    fn outcome() -> Outcome {
        Outcome { roots: vec![root()], json: Some("{}".into()), ..Outcome::default() }
    }

    /// Returns an encoded answer that consists of these derivations and this outcome.
    fn written(derivations: &[Derivation], outcome: Outcome, limit: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        let answer = Answer::new(&mut bytes, limit);
        derivations.iter().for_each(|derivation| answer.derivation(&derivation.to_bytes()));
        answer.end(Ok(outcome)).unwrap();
        // Anything written after the end is ignored.
        answer.derivation(&fetch("late").to_bytes());
        answer.end(Err(Fault::Worker { why: "late".into() }.into())).unwrap();
        drop(answer);
        bytes
    }

    #[test]
    fn written_answer_is_read_and_damage_never_panics() {
        let bytes = written(&[fetch("a"), fetch("b")], outcome(), 1 << 20);
        let expected = Evaluation {
            roots: vec![root()],
            derivations: BTreeMap::from([(fetch("a").id(), fetch("a"))]).into(),
            json: Some("{}".into()),
            ..Evaluation::default()
        };
        assert_eq!(read(&bytes[..]).unwrap(), expected);
        for cut in 0..bytes.len() {
            assert_matches!(
                *read(&bytes[..cut]).unwrap_err().fault,
                Fault::Answer { .. },
                "cut at {cut}"
            );
        }
        for byte in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[byte] ^= 1;
            // The corrupted bytes may happen to be another valid answer, but reading them must
            // never panic.
            let _ = read(&damaged[..]);
        }
        let trailing = [&bytes[..], b"x"].concat();
        assert!(read(&trailing[..]).unwrap_err().to_string().contains("after its end"));
    }

    #[test]
    fn missing_references_are_refused() {
        let refused = |derivations: &[Derivation], outcome, why: &str| {
            let error = read(&written(derivations, outcome, 1 << 20)[..]).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        };
        refused(&[], outcome(), "is missing");
        refused(&[fetch("b")], outcome(), "is missing");
        let wanted = Outcome { wanted: vec![fetch("a").id()], ..Outcome::default() };
        refused(&[], wanted, "is missing");
        let mut output = outcome();
        output.roots[0].output = Some(Name::new("dev").unwrap());
        refused(&[fetch("a")], output, "has no output `dev`");
        let mut outside = outcome();
        let hash = NarHash::from_bytes([2; 32]);
        outside.sources.push(SourceUse { path: "../a".into(), exclude: vec![], hash });
        refused(&[fetch("a")], outside, "is not in the root");
    }

    /// The inputs of a derivation must be in the answer, too. Sources that no derivation needs are
    /// removed.
    #[test]
    fn missing_inputs_are_refused_and_unused_sources_removed() {
        let path = protocol::name::GuestPath::new("/in/a/a.wasm").unwrap();
        let step = protocol::derivation::Step {
            run: path,
            args: vec![],
            stdin: None,
            stdout: None,
            cwd: None,
        };
        let input = Input::Output { derivation: fetch("a").id(), output: Name::out() };
        let nar = |byte| NarHash::from_bytes([byte; 32]);
        let build = Derivation::build(protocol::derivation::Build {
            name: Name::new("b").unwrap(),
            recipe: protocol::derivation::Recipe {
                abi: Default::default(),
                steps: vec![step],
                env: BTreeMap::new(),
                stdin: "{}".into(),
                outputs: BTreeSet::from([Name::out()]),
                executable: BTreeSet::new(),
            },
            inputs: BTreeMap::from([
                (Name::new("a").unwrap(), input),
                (Name::new("s").unwrap(), Input::Nar(nar(1))),
            ]),
            limits: protocol::derivation::Limits::default(),
        });
        let build = build.unwrap();
        let source = |byte| SourceUse { path: "s".into(), exclude: vec![], hash: nar(byte) };
        let outcome = || Outcome {
            wanted: vec![build.id()],
            sources: vec![source(1), source(2)],
            ..Outcome::default()
        };
        let error =
            read(&written(std::slice::from_ref(&build), outcome(), 1 << 20)[..]).unwrap_err();
        assert!(error.to_string().contains("is missing"), "{error}");
        let whole = read(&written(&[fetch("a"), build.clone()], outcome(), 1 << 20)[..]).unwrap();
        assert_eq!(whole.derivations.len(), 2);
        assert_eq!(whole.sources, [source(1)]);
    }

    #[test]
    fn long_answer_becomes_an_error() {
        for limit in [0, 10, 200] {
            let long = written(&[fetch("a"), fetch("b"), fetch("c")], outcome(), limit);
            assert_eq!(*read(&long[..]).unwrap_err().fault, Fault::AnswerTooLong { limit });
        }
    }

    #[test]
    fn non_canonical_derivation_is_refused() {
        let mut bytes = Vec::new();
        let answer = Answer::new(&mut bytes, 1 << 20);
        let mut encoding = fetch("a").to_bytes();
        // Encode the array length (6) in a separate byte, even though it would fit into the initial
        // byte.
        encoding.splice(0..1, [0x98, 0x06]);
        answer.derivation(&encoding);
        answer.end(Ok(Outcome::default())).unwrap();
        drop(answer);
        assert!(read(&bytes[..]).unwrap_err().to_string().contains("not in canonical form"));
    }
}
