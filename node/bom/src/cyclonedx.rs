//! Writes a bill as CycloneDX 1.6.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::bill::{Bill, Checksum, Component, pruned};

/// The tools are in `formulation`, where scanners do not take them for contents.
pub fn document(bill: &Bill) -> Value {
    let libraries = |components: &[Component]| -> Vec<Value> {
        components
            .iter()
            .map(|library| component_entry(library, "library", &library.purl))
            .collect()
    };
    let contained = Vec::from_iter(bill.contains.iter().map(|component| &component.purl));
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": bill.urn(),
        "version": 1,
        "metadata": {
            "tools": { "components": [{ "type": "application", "name": "assize" }] },
            "component": component_entry(&bill.package, "application", &bill.derivation),
        },
        "components": libraries(&bill.contains),
        "dependencies": [{ "ref": bill.derivation, "dependsOn": contained }],
        "formulation": [{ "components": libraries(&bill.tools) }],
    })
}

fn component_entry(component: &Component, kind: &str, reference: &str) -> Value {
    let Component { name, version, purl, patches, gaps, downloads, .. } = component;
    let patches = Vec::from_iter(patches.iter().map(|(name, fixes)| patch_entry(name, fixes)));
    let downloads = downloads.iter().map(|(location, hash)| download_entry(location, hash));
    let gaps = gaps.iter().map(|gap| json!({ "name": "assize:gap", "value": gap }));
    pruned(json!({
        "type": kind,
        "bom-ref": reference,
        "name": name,
        "version": version,
        "purl": purl,
        "licenses": component.license().map(|license| json!([{ "expression": license }])),
        "pedigree": (!patches.is_empty()).then(|| json!({ "patches": patches })),
        "externalReferences": Vec::from_iter(downloads),
        "properties": Vec::from_iter(gaps),
    }))
}

fn patch_entry(name: &str, fixes: &BTreeSet<String>) -> Value {
    let issues = fixes.iter().map(|id| json!({ "type": "security", "id": id }));
    pruned(json!({
        "type": if fixes.is_empty() { "unofficial" } else { "backport" },
        "diff": { "url": escaped(name) },
        "resolves": Vec::from_iter(issues),
    }))
}

fn download_entry(location: &str, hash: &str) -> Value {
    let hashes = Checksum::parse(hash)
        .map(|Checksum { bits, hex }| json!([{ "alg": format!("SHA-{bits}"), "content": hex }]));
    pruned(json!({ "type": "distribution", "url": escaped(location), "hashes": hashes }))
}

/// Escapes the characters that no URL may have.
fn escaped(text: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_graphic() && !br#""<>\^`{|}[]"#.contains(&byte) {
        true => char::from(byte).to_string(),
        false => percent_encoding::percent_encode_byte(byte).into(),
    };
    text.bytes().map(escape).collect()
}
