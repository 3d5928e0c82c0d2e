//! Writes a bill as SPDX 2.3.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    bill::{Bill, Checksum, Component, pruned},
    licenses,
};

const DOCUMENT: &str = "SPDXRef-DOCUMENT";
const PACKAGE: &str = "SPDXRef-package";
const UNKNOWN: &str = "NOASSERTION";

/// The format demands the time `created`, as in `1970-01-01T00:00:00Z`.
pub fn document(bill: &Bill, created: &str) -> Value {
    let mut root = package(&bill.package, PACKAGE);
    root["sourceInfo"] = format!("built as {}", bill.derivation).into();
    let mut packages = vec![root];
    let mut relationships = vec![relationship(DOCUMENT, "DESCRIBES", PACKAGE)];
    for component in &bill.contains {
        let id = element_id(component);
        packages.push(package(component, &id));
        relationships.push(relationship(PACKAGE, "CONTAINS", &id));
    }
    for tool in &bill.tools {
        let id = element_id(tool);
        packages.push(package(tool, &id));
        relationships.push(relationship(&id, "BUILD_TOOL_OF", PACKAGE));
    }
    let components = bill.contains.iter().chain(&bill.tools).chain([&bill.package]);
    let terms = BTreeSet::from_iter(components.flat_map(|component| &component.licenses));
    let unlisted = terms.into_iter().filter_map(|term| {
        let id = licenses::reference(term)?;
        Some(json!({ "licenseId": id, "name": term, "extractedText": term }))
    });
    pruned(json!({
        "spdxVersion": "SPDX-2.3",
        "dataLicense": "CC0-1.0",
        "SPDXID": DOCUMENT,
        "name": bill.package.name,
        "documentNamespace": bill.urn(),
        "creationInfo": { "created": created, "creators": ["Tool: assize"] },
        "packages": packages,
        "relationships": relationships,
        "hasExtractedLicensingInfos": Vec::from_iter(unlisted),
    }))
}

fn element_id(component: &Component) -> String {
    format!("SPDXRef-{:.16}", blake3::hash(component.purl.as_bytes()).to_hex().as_str())
}

fn relationship(from: &str, kind: &str, to: &str) -> Value {
    json!({ "spdxElementId": from, "relationshipType": kind, "relatedSpdxElement": to })
}

fn package(component: &Component, id: &str) -> Value {
    // The checksums of a package are all of one file.
    let checksum = match Vec::from_iter(component.downloads.values())[..] {
        [only] => Checksum::parse(only),
        _ => None,
    };
    let checksums = checksum.map(|Checksum { bits, hex }| {
        json!([{ "algorithm": format!("SHA{bits}"), "checksumValue": hex }])
    });
    pruned(json!({
        "SPDXID": id,
        "name": component.name,
        "versionInfo": component.version,
        "downloadLocation": UNKNOWN,
        "filesAnalyzed": false,
        "checksums": checksums,
        "licenseDeclared": component.license().unwrap_or(UNKNOWN.into()),
        "sourceInfo": source_info(component),
        "comment": Vec::from_iter(component.gaps.iter().cloned()).join("\n"),
        "externalRefs": [{
            "referenceCategory": "PACKAGE-MANAGER",
            "referenceType": "purl",
            "referenceLocator": component.purl,
        }],
    }))
}

/// Returns a line for each download and for each patch.
fn source_info(component: &Component) -> String {
    let mut lines = Vec::new();
    for (location, hash) in &component.downloads {
        lines.push(format!("from {location} ({hash})"));
    }
    for (name, fixes) in &component.patches {
        lines.push(if fixes.is_empty() {
            format!("with {name}")
        } else {
            format!("with {name}, which fixes {}", Vec::from_iter(fixes.iter().cloned()).join(", "))
        });
    }
    lines.join("\n")
}
