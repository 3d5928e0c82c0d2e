//! Writes a bill as SPDX 2.3.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    bill::{Bill, Component, checksum, pruned},
    licenses,
};

const DOCUMENT: &str = "SPDXRef-DOCUMENT";
const PACKAGE: &str = "SPDXRef-package";
const UNKNOWN: &str = "NOASSERTION";

/// The format demands the time `created`, as in `1970-01-01T00:00:00Z`.
pub fn document(bill: &Bill, created: &str) -> Value {
    let relation = |from: &str, kind, to: &str| json!({ "spdxElementId": from, "relationshipType": kind, "relatedSpdxElement": to });
    let mut packages = vec![package(&bill.package, PACKAGE)];
    packages[0]["sourceInfo"] = format!("built as {}", bill.derivation).into();
    let mut relationships = vec![relation(DOCUMENT, "DESCRIBES", PACKAGE)];
    let all = bill.contains.iter().chain(&bill.tools);
    for (index, it) in all.clone().enumerate() {
        let id = format!("SPDXRef-{:.16}", blake3::hash(it.purl.as_bytes()).to_hex().as_str());
        packages.push(package(it, &id));
        relationships.push(match index < bill.contains.len() {
            true => relation(PACKAGE, "CONTAINS", &id),
            false => relation(&id, "BUILD_TOOL_OF", PACKAGE),
        });
    }
    let terms = BTreeSet::from_iter(all.chain([&bill.package]).flat_map(|it| &it.licenses));
    let unlisted = |term: &String| {
        Some(
            json!({ "licenseId": licenses::reference(term)?, "name": term, "extractedText": term }),
        )
    };
    pruned(json!({
        "spdxVersion": "SPDX-2.3",
        "dataLicense": "CC0-1.0",
        "SPDXID": DOCUMENT,
        "name": bill.package.name,
        "documentNamespace": bill.urn(),
        "creationInfo": { "created": created, "creators": ["Tool: assize"] },
        "packages": packages,
        "relationships": relationships,
        "hasExtractedLicensingInfos": Vec::from_iter(terms.into_iter().filter_map(unlisted)),
    }))
}

fn package(it: &Component, id: &str) -> Value {
    let downloads = it.downloads.iter().map(|(location, hash)| format!("from {location} ({hash})"));
    let patches = it.patches.iter().map(|(name, fixes)| match fixes.is_empty() {
        true => format!("with {name}"),
        false => {
            format!("with {name}, which fixes {}", Vec::from_iter(fixes.iter().cloned()).join(", "))
        }
    });
    let hash = it
        .downloads
        .values()
        .next()
        .filter(|_| it.downloads.len() == 1)
        .and_then(|it| checksum(it));
    pruned(json!({
        "SPDXID": id,
        "name": it.name,
        "versionInfo": it.version,
        "downloadLocation": UNKNOWN,
        "filesAnalyzed": false,
        "checksums": hash.map(|(bits, digits)| json!([{ "algorithm": format!("SHA{bits}"), "checksumValue": digits }])),
        "licenseDeclared": it.license().unwrap_or(UNKNOWN.into()),
        "sourceInfo": Vec::from_iter(downloads.chain(patches)).join("\n"),
        "comment": Vec::from_iter(it.gaps.iter().cloned()).join("\n"),
        "externalRefs": [{ "referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": it.purl }],
    }))
}
