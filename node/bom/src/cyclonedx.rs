//! Writes a bill as CycloneDX 1.6.

use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::{
    bill::{Checksum, Component, pruned},
    document::{Document, ShippedFile, VERSION, address, repository, supplier},
};

/// The bytes of a file's path that a relative URL must escape.
const ESCAPED_IN_PATHS: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_').remove(b'~').remove(b'+');

/// The tools are in `formulation`, where scanners do not take them for contents. `created` is a time
/// such as `1970-01-01T00:00:00Z`.
pub fn document(document: &Document<'_>, created: &str) -> Value {
    let bill = document.bill;
    let libraries = |components: &[Component]| -> Vec<Value> {
        components.iter().map(|library| pruned(library_entry(document, library))).collect()
    };
    let contained = Vec::from_iter(bill.contains.iter().map(|component| &component.purl));
    let tool = json!({ "type": "application", "name": "assize", "version": VERSION });
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": document.urn(),
        "version": 1,
        "metadata": {
            "timestamp": created,
            "authors": [{ "name": document.author.as_deref().unwrap_or("assize") }],
            "supplier": { "name": document.package_supplier() },
            "tools": { "components": [tool] },
            "component": package_entry(document),
        },
        "components": libraries(&bill.contains),
        "dependencies": [{ "ref": bill.derivation, "dependsOn": contained }],
        "formulation": [{ "components": libraries(&bill.tools) }],
    })
}

fn package_entry(document: &Document<'_>) -> Value {
    let hashes = |file: &ShippedFile| json!([{ "alg": "SHA-256", "content": file.sha256 }]);
    let file_entry = |file| {
        json!({
            "type": "file",
            "name": document.file_name(file),
            "version": document.package_version(),
            "supplier": { "name": document.package_supplier() },
            "hashes": hashes(file),
        })
    };
    let mut entry = library_entry(document, &document.bill.package);
    entry["type"] = "application".into();
    entry["bom-ref"] = document.bill.derivation.as_str().into();
    entry["version"] = document.package_version().into();
    entry["supplier"]["name"] = document.package_supplier().into();
    entry["hashes"] = document.main_file().map(hashes).into();
    entry["components"] = document.files.iter().map(file_entry).collect();
    pruned(entry)
}

fn library_entry(document: &Document<'_>, component: &Component) -> Value {
    let Component { name, purl, patches, gaps, downloads, .. } = component;
    let patches = Vec::from_iter(patches.iter().map(|(name, fixes)| patch_entry(name, fixes)));
    let downloads =
        downloads.iter().map(|(location, hash)| download_entry(component, location, hash));
    let repository = repository(component).map(|url| json!({ "type": "vcs", "url": url }));
    let gaps = gaps.iter().map(|gap| json!({ "name": "assize:gap", "value": gap }));
    json!({
        "type": "library",
        "bom-ref": purl,
        "name": name,
        "version": document.version(component),
        "supplier": { "name": supplier(component) },
        "purl": purl,
        "licenses": component.license().map(|license| json!([{ "expression": license }])),
        "pedigree": (!patches.is_empty()).then(|| json!({ "patches": patches })),
        "externalReferences": Vec::from_iter(downloads.chain(repository)),
        "properties": Vec::from_iter(gaps),
    })
}

fn patch_entry(name: &str, fixes: &BTreeSet<String>) -> Value {
    let issues = fixes.iter().map(|id| json!({ "type": "security", "id": id }));
    pruned(json!({
        "type": if fixes.is_empty() { "unofficial" } else { "backport" },
        "diff": { "url": utf8_percent_encode(name, ESCAPED_IN_PATHS).to_string() },
        "resolves": Vec::from_iter(issues),
    }))
}

fn download_entry(component: &Component, location: &str, hash: &str) -> Value {
    let hashes = Checksum::parse(hash)
        .map(|Checksum { bits, hex }| json!([{ "alg": format!("SHA-{bits}"), "content": hex }]));
    let url = address(component, location).unwrap_or_else(|| format!("urn:assize:{location}"));
    let comment = (url != location).then_some(location);
    pruned(json!({ "type": "distribution", "url": url, "comment": comment, "hashes": hashes }))
}
