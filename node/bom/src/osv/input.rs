//! Reads documents of bounded length, as people and servers write them.

use std::io::Read;

use serde::de::DeserializeOwned;

use super::Cause;

/// Maximum length of a record or an answer, in bytes. The service has the same limit.
const BYTES_MAX: u64 = 32 << 20;

pub(super) fn read_text(from: impl Read, bytes_max: u64) -> Result<String, Cause> {
    let mut bytes = Vec::new();
    if from.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(format!("a document has more than {bytes_max} bytes").into());
    }
    Ok(protocol::text::decode(&bytes)?.into())
}

/// Reads a JSON document of bounded length.
pub(super) fn parse<T: DeserializeOwned>(from: impl Read) -> Result<T, Cause> {
    let mut json = read_text(from, BYTES_MAX)?.into_bytes();
    lower_keys(&mut json);
    Ok(serde_json::from_slice(&json)?)
}

/// Gives the keys of a JSON text small letters, because people write records by hand, too.
fn lower_keys(json: &mut [u8]) {
    let mut last_string = 0..0;
    let mut at = 0;
    while let Some(&byte) = json.get(at) {
        at += 1;
        if byte == b'"' {
            let start = at;
            while let Some(&inner) = json.get(at).filter(|inner| **inner != b'"') {
                at += if inner == b'\\' { 2 } else { 1 };
            }
            last_string = start..at;
            at += 1;
        } else if byte == b':' {
            json[std::mem::take(&mut last_string)].make_ascii_lowercase();
        }
    }
}
