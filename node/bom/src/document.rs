//! Completes a bill with what both formats need beyond the graph: the shipped files, and a supplier
//! and a version for every component. The NTIA counts the last two among the minimum elements.

use data_encoding::HEXLOWER;
use fetch::internal::public_url::public_url;
use protocol::{location::Location, sri::Sri};
use serde::Serialize;

use crate::{
    bill::{Bill, Component},
    purl::Purl,
};

/// The version of Assize, which has made the document.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Number of bytes of a download's hash that stand for a missing version.
const SHORT_HASH_BYTES: usize = 8;

/// The content of a document, apart from its time.
#[derive(Debug, Serialize)]
pub struct Document<'b> {
    pub bill: &'b Bill,
    /// The supplier of the package, unless that is its authors.
    pub supplier: Option<String>,
    /// The organisation that issues the document.
    pub author: Option<String>,
    /// The programs in the output. Empty if the output is unknown.
    pub files: Vec<ShippedFile>,
}

#[derive(Debug, Clone, Serialize)]
pub struct ShippedFile {
    /// The path in the output, which is empty if the output is the file.
    pub path: String,
    /// The hash in hexadecimal.
    pub sha256: String,
    /// `true` for the file that the package's command starts.
    pub is_main: bool,
}

impl Document<'_> {
    /// Returns a UUID of version 8, which depends only on the content.
    pub fn urn(&self) -> String {
        let content = serde_json::json!([self, VERSION]).to_string();
        let hash = blake3::hash(content.as_bytes()).to_hex();
        format!(
            "urn:uuid:{}-{}-8{}-8{}-{}",
            &hash[..8],
            &hash[8..12],
            &hash[12..15],
            &hash[15..18],
            &hash[18..30]
        )
    }

    pub(crate) fn main_file(&self) -> Option<&ShippedFile> {
        self.files.iter().find(|file| file.is_main)
    }

    pub(crate) fn file_name<'f>(&'f self, file: &'f ShippedFile) -> &'f str {
        if file.path.is_empty() { &self.bill.package.name } else { &file.path }
    }

    pub(crate) fn package_supplier(&self) -> String {
        self.supplier.clone().unwrap_or_else(|| supplier(&self.bill.package))
    }

    /// A package without a version is identified by its derivation.
    pub(crate) fn package_version(&self) -> &str {
        self.bill.package.version.as_ref().unwrap_or(&self.bill.derivation)
    }

    /// A component without a version is identified by what contains it. No scanner can take that
    /// text for the number of a release.
    pub(crate) fn version(&self, component: &Component) -> String {
        if let Some(version) = &component.version {
            return version.clone();
        }
        let short = |hash: &String| {
            let sri: Sri = hash.parse().ok()?;
            let digits = HEXLOWER.encode(&sri.digest()[..SHORT_HASH_BYTES]);
            Some(format!("{}:{digits}", sri.algorithm().name()))
        };
        let hashes = Vec::from_iter(component.downloads.values().filter_map(short));
        if hashes.is_empty() {
            format!("as in {} {}", self.bill.package.name, self.package_version())
        } else {
            format!("as in {}", hashes.join(", "))
        }
    }
}

/// Returns the distribution or the owner that the package URL names, or else the source of the
/// download. Code from the project itself comes from its authors.
pub(crate) fn supplier(component: &Component) -> String {
    let named = Purl::parse(&component.purl).and_then(|purl| match purl.kind.as_str() {
        "deb" if purl.name.starts_with("debian/") => Some("Debian".into()),
        "github" => Some(purl.name.split_once('/')?.0.into()),
        _ => None,
    });
    let distributor = |location: &String| {
        Some(match location.parse().ok()? {
            Location::Npm { .. } => "npm".into(),
            Location::Pypi { .. } => "PyPI".into(),
            Location::Crate { .. } => "crates.io".into(),
            Location::Debian { .. } => "Debian".into(),
            Location::Go { name, .. } => name.to_string(),
            Location::Url(url) => url.as_str().split('/').nth(2)?.into(),
            Location::Archive(_) => return None,
        })
    };
    named
        .or_else(|| component.downloads.keys().find_map(distributor))
        .unwrap_or_else(|| format!("Authors of {}", component.name))
}

/// Returns the public address of a location in a bill.
pub(crate) fn address(location: &str) -> Option<String> {
    let url = public_url(&location.parse().ok()?)?;
    // Brackets are valid only around the address of a host.
    let (origin, path) =
        url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at));
    Some(origin.to_owned() + &path.replace('[', "%5B").replace(']', "%5D"))
}
