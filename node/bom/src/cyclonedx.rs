//! Writes a bill as CycloneDX 1.6.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::bill::{Bill, Component, checksum, pruned};

/// The tools are in `formulation`, where scanners do not take them for contents.
pub fn document(bill: &Bill) -> Value {
    let list =
        |all: &[Component]| Vec::from_iter(all.iter().map(|it| component(it, "library", &it.purl)));
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": bill.urn(),
        "version": 1,
        "metadata": {
            "tools": { "components": [{ "type": "application", "name": "assize" }] },
            "component": component(&bill.package, "application", &bill.derivation),
        },
        "components": list(&bill.contains),
        "dependencies": [{ "ref": bill.derivation, "dependsOn": Vec::from_iter(bill.contains.iter().map(|it| &it.purl)) }],
        "formulation": [{ "components": list(&bill.tools) }],
    })
}

fn component(it: &Component, kind: &str, reference: &str) -> Value {
    let patch = |(name, fixes): (&String, &BTreeSet<String>)| {
        pruned(json!({
            "type": if fixes.is_empty() { "unofficial" } else { "backport" },
            "diff": { "url": escaped(name) },
            "resolves": Vec::from_iter(fixes.iter().map(|id| json!({ "type": "security", "id": id }))),
        }))
    };
    let download = |(location, hash): (&String, &String)| {
        let hashes = checksum(hash)
            .map(|(bits, digits)| json!([{ "alg": format!("SHA-{bits}"), "content": digits }]));
        pruned(json!({ "type": "distribution", "url": escaped(location), "hashes": hashes }))
    };
    pruned(json!({
        "type": kind,
        "bom-ref": reference,
        "name": it.name,
        "version": it.version,
        "purl": it.purl,
        "licenses": it.license().map(|it| json!([{ "expression": it }])),
        "pedigree": (!it.patches.is_empty()).then(|| json!({ "patches": Vec::from_iter(it.patches.iter().map(patch)) })),
        "externalReferences": Vec::from_iter(it.downloads.iter().map(download)),
        "properties": Vec::from_iter(it.gaps.iter().map(|it| json!({ "name": "assize:gap", "value": it }))),
    }))
}

/// Escapes the characters that no URL may have.
fn escaped(text: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_graphic() && !br#""<>\^`{|}[]"#.contains(&byte) {
        true => char::from(byte).to_string(),
        false => percent_encoding::percent_encode_byte(byte).into(),
    };
    text.bytes().map(escape).collect()
}
