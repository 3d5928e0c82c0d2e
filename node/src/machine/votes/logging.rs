//! Prepares errors for the diagnostics of `ASSIZE_LOG`.

use crate::machine::Error;

/// Returns the message of an error with its URLs hidden. People paste diagnostics into bug reports,
/// and the URL in the error of a failed download may be private.
pub(crate) fn without_urls(error: &Error) -> String {
    let message = error.to_string();
    let words = message.split(' ').map(|word| if word.contains("://") { "<url>" } else { word });
    Vec::from_iter(words).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_download_is_logged_without_its_url() {
        let error = std::io::Error::other("https://example.org/secret returned status 404");
        assert_eq!(without_urls(&error.into()), "<url> returned status 404");
    }
}
