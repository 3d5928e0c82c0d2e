//! Reads the certificates of authorities, as editors on any system save them.

use std::{fs::File, io::Read as _, path::Path};

use ureq::tls::{Certificate, PemItem, RootCerts, parse_pem};

use crate::FetchError;

/// Maximum number of bytes that are read from a file.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Returns the certificates in a PEM file, together with `others`. Fails if there are none.
pub(super) fn read(
    path: &Path,
    mut others: Vec<Certificate<'static>>,
) -> Result<RootCerts, FetchError> {
    let mut bytes = Vec::new();
    // An unreadable file counts as one without certificates.
    let _ = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    // Joined files have a byte order mark before each part.
    let pem = protocol::text::decode_lossy(&bytes).replace('\u{feff}', "\n");
    others.extend(parse_pem(pem.as_bytes()).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    }));
    match others.is_empty() {
        true => Err(FetchError::Certificates { path: path.into() }),
        false => Ok(RootCerts::Specific(others.into())),
    }
}

/// Returns the authorities that `SSL_CERT_FILE` and `SSL_CERT_DIR` name, or else those of the system.
pub(super) fn usual() -> Result<RootCerts, FetchError> {
    let Some(file) = std::env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty()) else {
        return Ok(RootCerts::PlatformVerifier);
    };
    let directories = std::env::var_os("SSL_CERT_DIR").unwrap_or_default();
    let others = std::env::split_paths(&directories).flat_map(|directory| {
        rustls_native_certs::load_certs_from_paths(None, Some(&directory)).certs
    });
    read(file.as_ref(), others.map(|der| Certificate::from_der(&der).to_owned()).collect())
}
