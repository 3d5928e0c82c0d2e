//! Writes a bill as SPDX 2.3.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    bill::{Checksum, Component, pruned},
    document::{Document, ShippedFile, VERSION, address, repository, supplier},
    licenses,
};

const DOCUMENT: &str = "SPDXRef-DOCUMENT";
const PACKAGE: &str = "SPDXRef-package";
const UNKNOWN: &str = "NOASSERTION";

/// The format demands the time `created`, as in `1970-01-01T00:00:00Z`.
pub fn document(document: &Document<'_>, created: &str) -> Value {
    let bill = document.bill;
    let mut packages = vec![root_package(document)];
    let mut relationships = vec![relationship(DOCUMENT, "DESCRIBES", PACKAGE)];
    for file in &document.files {
        let id = element_id(&file.path);
        packages.push(file_package(document, file, &id));
        relationships.push(relationship(PACKAGE, "CONTAINS", &id));
    }
    for component in &bill.contains {
        let id = element_id(&component.purl);
        packages.push(pruned(package(document, component, &id)));
        relationships.push(relationship(PACKAGE, "CONTAINS", &id));
    }
    for tool in &bill.tools {
        let id = element_id(&tool.purl);
        packages.push(pruned(package(document, tool, &id)));
        relationships.push(relationship(&id, "BUILD_TOOL_OF", PACKAGE));
    }
    let mut creators = vec![format!("Tool: assize-{VERSION}")];
    creators.extend(document.author.as_deref().map(organization));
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
        "documentNamespace": document.urn(),
        "creationInfo": { "created": created, "creators": creators },
        "packages": packages,
        "relationships": relationships,
        "hasExtractedLicensingInfos": Vec::from_iter(unlisted),
    }))
}

fn element_id(name: &str) -> String {
    format!("SPDXRef-{:.16}", blake3::hash(name.as_bytes()).to_hex().as_str())
}

/// An actor has one line, in which parentheses would enclose an e-mail address.
fn organization(name: &str) -> String {
    let words = name.split(|letter: char| letter.is_control() || " ()".contains(letter));
    format!("Organization: {}", Vec::from_iter(words.filter(|word| !word.is_empty())).join(" "))
}

fn checksums(file: &ShippedFile) -> Value {
    json!([{ "algorithm": "SHA256", "checksumValue": file.sha256 }])
}

fn root_package(document: &Document<'_>) -> Value {
    let main = document.main_file();
    let mut root = package(document, &document.bill.package, PACKAGE);
    root["sourceInfo"] = format!("built as {}", document.bill.derivation).into();
    root["versionInfo"] = document.package_version().into();
    root["supplier"] = organization(&document.package_supplier()).into();
    root["packageFileName"] = main.map(|file| document.file_name(file)).into();
    root["checksums"] = main.map(checksums).into();
    pruned(root)
}

/// An entry in `files` would need a hash with SHA-1.
fn file_package(document: &Document<'_>, file: &ShippedFile, id: &str) -> Value {
    json!({
        "SPDXID": id,
        "name": document.file_name(file),
        "primaryPackagePurpose": "FILE",
        "versionInfo": document.package_version(),
        "supplier": organization(&document.package_supplier()),
        "downloadLocation": UNKNOWN,
        "filesAnalyzed": false,
        "checksums": checksums(file),
    })
}

fn relationship(from: &str, kind: &str, to: &str) -> Value {
    json!({ "spdxElementId": from, "relationshipType": kind, "relatedSpdxElement": to })
}

fn package(document: &Document<'_>, component: &Component, id: &str) -> Value {
    // The location and the checksums of a package are all of one file.
    let only = component.downloads.first_key_value().filter(|_| component.downloads.len() == 1);
    let checksums = only.and_then(|(_, hash)| Checksum::parse(hash)).map(|Checksum { bits, hex }| {
        json!([{ "algorithm": format!("SHA{bits}"), "checksumValue": hex }])
    });
    let location = only.and_then(|(location, _)| address(component, location));
    let location = location.or_else(|| repository(component)).filter(|url| has_domain(url));
    json!({
        "SPDXID": id,
        "name": component.name,
        "versionInfo": document.version(component),
        "supplier": organization(&supplier(component)),
        "downloadLocation": location.unwrap_or(UNKNOWN.into()),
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
    })
}

/// Validators refuse a download location whose host is missing, an address or a single word.
fn has_domain(url: &str) -> bool {
    let (_, rest) = url.split_once("://").unwrap_or_default();
    let host = rest.split(['/', ':']).next().unwrap_or_default();
    host.rsplit_once('.').is_some_and(|(_, top)| top.starts_with(char::is_alphabetic))
}

/// Returns a line for each download and for each patch.
fn source_info(component: &Component) -> String {
    let mut lines = Vec::new();
    for (location, hash) in &component.downloads {
        lines.push(format!("from {location} ({hash})"));
    }
    lines.extend(repository(component).map(|url| format!("from {url}")));
    for (name, fixes) in &component.patches {
        lines.push(if fixes.is_empty() {
            format!("with {name}")
        } else {
            format!("with {name}, which fixes {}", Vec::from_iter(fixes.iter().cloned()).join(", "))
        });
    }
    lines.join("\n")
}
