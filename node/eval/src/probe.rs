//! Exposes private functions so that they can be tested with hostile input. Programs must not use
//! this module.

use super::{Evaluation, error::Fault, nesting, wire};

/// Decodes a worker's answer and encodes it again. Fails if the answer is invalid or reports an
/// error.
pub fn answer(bytes: &[u8]) -> Result<Vec<u8>, super::EvalError> {
    let Evaluation { roots, derivations, sources, json, attributes, uses, is_incomplete } =
        wire::read(bytes)?;
    let mut again = Vec::new();
    let answer = wire::Answer::new(&mut again, u64::MAX);
    derivations.values().for_each(|derivation| answer.derivation(&derivation.to_bytes()));
    let wanted = derivations.keys().copied().collect();
    let outcome = wire::Outcome {
        notes: Default::default(),
        reads: derivations.reads.clone(),
        roots,
        wanted,
        sources,
        json,
        attributes,
        uses,
        is_incomplete,
    };
    answer.end(Ok(outcome)).map_err(|error| Fault::Worker { why: error.to_string() })?;
    drop(answer);
    Ok(again)
}

/// Returns the imports that the pre-parse scan finds in a Jsonnet file. Each consists of the
/// path and the offset of the keyword. Fails if the file is nested too deeply, or if its brackets
/// or quotes are not balanced.
pub fn imports(text: &str) -> Result<Vec<(String, usize)>, Fault> {
    let imports = nesting::scan(text).map_err(nesting::ScanError::fault)?;
    Ok(imports.into_iter().map(|import| (import.path, import.byte)).collect())
}
