//! Removes the unused types from the interface of a Soroban contract, as its SDK demands of a build
//! system. This file becomes a program of the crate `soroban-spec`, and changes the named module.

use std::{env, error::Error, fs};

use soroban_spec::{read, shaking};
use wasmparser::{Parser, Payload};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Returns the encoded entries that the module uses.
fn used_entries(module: &[u8], mut encoded: &[u8]) -> Result<Vec<u8>> {
    let markers = shaking::find_all(module);
    let mut used = Vec::new();
    for entry in read::parse_raw(encoded)? {
        // The encoder's path differs between versions, but the marker also reveals the length.
        let marker = shaking::generate_marker_for_entry(&entry);
        let mut starts = (0..=encoded.len()).step_by(4).map(|length| &encoded[..length]);
        let own = starts.find(|it| shaking::generate_marker_for_xdr(it) == marker);
        let own = own.ok_or("an entry of the interface has two encodings")?;
        encoded = &encoded[own.len()..];
        if shaking::filter([entry], &markers).next().is_some() && !used.contains(&own) {
            used.push(own);
        }
    }
    Ok(used.concat())
}

fn append_with_length(to: &mut Vec<u8>, content: &[u8]) {
    let mut length = content.len();
    while length >= 0x80 {
        to.push(length as u8 | 0x80);
        length >>= 7;
    }
    to.push(length as u8);
    to.extend(content);
}

fn main() -> Result<()> {
    let path = env::args().nth(1).ok_or("expected a module")?;
    let module = fs::read(&path)?;
    // A contract without this key has no markers.
    if !module.windows(shaking::META_KEY.len()).any(|it| it == shaking::META_KEY.as_bytes()) {
        return Ok(());
    }
    let mut result = module[..8].to_vec();
    for payload in Parser::new(0).parse_all(&module) {
        let payload = payload?;
        let Some((id, range)) = payload.as_section() else { continue };
        let mut content = module[range].to_vec();
        match payload {
            Payload::CustomSection(section) if section.name() == "contractspecv0" => {
                content.truncate(content.len() - section.data().len());
                content.extend(used_entries(&module, section.data())?);
            }
            _ => {}
        }
        result.push(id);
        append_with_length(&mut result, &content);
    }
    Ok(fs::write(path, result)?)
}
