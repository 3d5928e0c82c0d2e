//! Reuses the result of an evaluation while the files that it has used are unchanged.
//!
//! An entry is a sequence of parts, each preceded by its length (u32, little-endian): the identity
//! of the executable, the result as JSON, and then the derivations.

use std::{collections::BTreeMap, ops::Deref, path::Path, sync::OnceLock};

use local::{cache::Cache, written::Written};
use protocol::{derivation::Derivation, id::DerivationId};

use super::{
    EvalError, EvalLimits, Evaluation, Request, omitted::Omissions, parent::evaluate_with,
};

type Map = BTreeMap<DerivationId, Derivation>;

/// The derivations of an evaluation. Cached ones are decoded on first use, because a command that
/// has nothing to build does not need them.
#[derive(Debug, Clone, Default)]
pub struct Derivations {
    encoded: Vec<u8>,
    decoded: OnceLock<Map>,
    pub reads: super::Reads,
    #[doc(hidden)]
    pub notes: super::notes::Notes,
}

impl Derivations {
    /// Adds the derivations of another evaluation.
    pub fn merge(&mut self, mut other: Self) {
        let mut reads = std::mem::take(&mut self.reads);
        reads.outputs.append(&mut other.reads.outputs);
        let mut notes = std::mem::take(&mut self.notes);
        notes.append(&mut other.notes);
        if self.decoded.get().is_none() && other.decoded.get().is_none() {
            self.encoded.append(&mut other.encoded);
        } else {
            let mut all = std::mem::take(self).into_map();
            all.append(&mut other.into_map());
            *self = all.into();
        }
        self.reads = reads;
        self.notes = notes;
    }

    fn into_map(self) -> Map {
        self.decoded.into_inner().unwrap_or_else(|| decode(&self.encoded))
    }
}

impl Deref for Derivations {
    type Target = Map;

    fn deref(&self) -> &Map {
        self.decoded.get_or_init(|| decode(&self.encoded))
    }
}

impl From<Map> for Derivations {
    fn from(map: Map) -> Self {
        Self { decoded: map.into(), ..Self::default() }
    }
}

impl PartialEq for Derivations {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Derivations {}

fn decode(mut parts: &[u8]) -> Map {
    std::iter::from_fn(|| next_part(&mut parts)).flat_map(Derivation::decode_with_id).collect()
}

fn next_part<'b>(parts: &mut &'b [u8]) -> Option<&'b [u8]> {
    let len = u32::from_le_bytes(parts.split_off(..4)?.try_into().ok()?);
    parts.split_off(..len as usize)
}

/// Like [`super::evaluate`] with the default limits, but uses and fills the cache. Errors are not
/// cached, and neither are evaluations that call `std.trace`.
pub fn evaluate_cached(
    exe: &Path,
    cache: &Cache,
    request: &Request,
    on_trace: impl FnMut(&str),
) -> Result<Evaluation, EvalError> {
    evaluate_project(exe, cache, None, request, on_trace)
}

/// Like [`evaluate_cached`], but the sources omit what Assize has `written` into the project.
#[doc(hidden)]
pub fn evaluate_project(
    exe: &Path,
    cache: &Cache,
    written: Option<Written>,
    request: &Request,
    mut on_trace: impl FnMut(&str),
) -> Result<Evaluation, EvalError> {
    let limits = EvalLimits::default();
    let omissions = Omissions::new(request, cache.has_tree_with(&request.root), written);
    let (Ok(key), Ok(stamp)) = (serde_json::to_vec(request), platform::files::change_stamp(exe))
    else {
        return evaluate_with(exe, request, &limits, &omissions, on_trace);
    };
    let identity = format!("{stamp:?}");
    let cached = cache.get(&key).and_then(|entry| read(&entry, &identity));
    let is_current = |cached: &Evaluation| {
        let answers = request.outlines.as_deref().unwrap_or(Path::new(""));
        cached.derivations.reads.outputs.iter().all(|read| read.is_current(answers))
            && cached.uses.iter().all(|used| omissions.is_current(used) && used.is_current(request))
    };
    if let Some(cached) = cached.filter(is_current) {
        return Ok(cached);
    }
    let mut has_traced = false;
    let evaluation = evaluate_with(exe, request, &limits, &omissions, |line| {
        has_traced = true;
        on_trace(line);
    })?;
    if !has_traced
        && !evaluation.is_incomplete
        && let Some(entry) = write(&evaluation, identity)
    {
        cache.put(&key, &entry);
    }
    Ok(evaluation)
}

fn read(mut entry: &[u8], identity: &str) -> Option<Evaluation> {
    next_part(&mut entry).filter(|part| *part == identity.as_bytes())?;
    let (mut evaluation, reads, notes): (Evaluation, _, _) =
        serde_json::from_slice(next_part(&mut entry)?).ok()?;
    evaluation.derivations.reads = reads;
    evaluation.derivations.notes = notes;
    evaluation.derivations.encoded = entry.to_vec();
    Some(evaluation)
}

fn write(evaluation: &Evaluation, identity: String) -> Option<Vec<u8>> {
    let Derivations { reads, notes, .. } = &evaluation.derivations;
    let head = [identity.into_bytes(), serde_json::to_vec(&(evaluation, reads, notes)).ok()?];
    let mut entry = Vec::new();
    for part in head.into_iter().chain(evaluation.derivations.values().map(Derivation::to_bytes)) {
        entry.extend(u32::try_from(part.len()).ok()?.to_le_bytes());
        entry.extend(part);
    }
    Some(entry)
}
