//! Completes a bill with what both formats need beyond the graph: the shipped files, and a supplier
//! and a version for every component. The NTIA counts the last two among the minimum elements.

use data_encoding::HEXLOWER;
use fetch::public_url::public_url;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use protocol::{location::Location, sri::Sri};
use serde::Serialize;

use crate::{
    bill::{Bill, Component},
    purl::{Origin, Purl},
};

/// The version of Assize, which has made the document.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Number of bytes of a download's hash that stand for a missing version.
const SHORT_HASH_BYTES: usize = 8;

/// The bytes that the path of a URL must escape.
const ESCAPED_IN_URLS: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b']')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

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

/// Returns the distribution, the owner or the host that the package URL names, or else the source of
/// the download. Code from the project itself comes from its authors.
pub(crate) fn supplier(component: &Component) -> String {
    let named = Purl::parse(&component.purl).and_then(|purl| match purl.kind.as_str() {
        "deb" if purl.name.starts_with("debian/") => Some("Debian".into()),
        "github" => Some(purl.name.split_once('/')?.0.into()),
        _ => {
            let (Origin::Repository(url) | Origin::Registry(url)) = purl.origin()?;
            let host = url.split('/').nth(2)?.rsplit('@').next()?;
            (!host.is_empty()).then(|| host.into())
        }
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

/// Returns the public address of a component's download, or else the download's package URL.
pub(crate) fn address(component: &Component, location: &str) -> Option<String> {
    let location: Location = location.parse().ok()?;
    let Some(mut package) = Purl::from_location(&location) else {
        return public_url(&location).map(|url| escaped(&url));
    };
    match Purl::parse(&component.purl) {
        Some(own)
            if own.kind == package.kind && matches!(own.origin(), Some(Origin::Registry(_))) =>
        {
            package.qualifiers = own.qualifiers;
            Some(package.to_string())
        }
        _ => Some(public_url(&location).unwrap_or_else(|| package.to_string())),
    }
}

/// Returns the repository and the commit that a component comes from, as `git+URL@COMMIT`.
pub(crate) fn repository(component: &Component) -> Option<String> {
    match Purl::parse(&component.purl)?.origin()? {
        Origin::Repository(url) => Some(escaped(url)),
        Origin::Registry(_) => None,
    }
}

/// Brackets are valid only around the address of a host.
fn escaped(url: &str) -> String {
    let (origin, path) =
        url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at));
    origin.to_owned() + &utf8_percent_encode(path, ESCAPED_IN_URLS).to_string()
}
