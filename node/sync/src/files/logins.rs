//! Keeps the secrets of private mirrors. No error shows one.

use std::{collections::BTreeMap, io};

use fetch::logins::{Logins, SECRET_BYTES_MAX, Source, VARIABLE};
use local::records::Records;
use mirror::Address;
use tracing::debug;

use crate::{GroupFiles, Result};

impl GroupFiles {
    fn logins_file(&self) -> Records {
        attest::read_access::logins(&self.directory)
    }

    /// Stores or removes the secret of an address. Returns `true` if it had one.
    pub fn set_login(&self, address: &Address, secret: Option<&str>) -> Result<bool> {
        let address = address.to_string();
        if let Some(secret) = secret {
            check_secret(secret, "the secret")?;
            if Logins::default().add(&address, secret, Source::Store).is_none() {
                return Err(
                    io::Error::other("expected one line with `USER:PASSWORD` or a token").into()
                );
            }
        }

        let old = self.logins_file().change(|all| match secret {
            Some(secret) => all.insert(address, secret.to_owned()),
            None => all.remove(&address),
        })?;
        Ok(old.is_some())
    }

    /// Returns the stored logins that apply to any of these mirrors, by their addresses.
    pub fn logins_for(&self, mirrors: &[String]) -> Result<BTreeMap<String, String>> {
        let mut logins = self.logins_file().read::<String>()?;
        logins.retain(|address, _| mirrors.iter().any(|mirror| mirror.starts_with(address)));
        Ok(logins)
    }

    /// Changes the stored logins, which are secrets by their addresses.
    pub fn change_logins(&self, change: impl FnOnce(&mut BTreeMap<String, String>)) -> Result<()> {
        Ok(self.logins_file().change(change)?)
    }

    pub(crate) fn logins(&self) -> Result<Logins> {
        let mut logins = Logins::default();
        self.visit_logins(|address, secret, source| logins.add(address, secret, source))?;
        Ok(logins)
    }

    /// Returns `true` if the environment variable has a secret for an address, which overrides the
    /// stored one.
    pub fn is_login_in_variable(&self, address: &Address) -> bool {
        match self.logins() {
            Ok(logins) => logins.source(&address.to_string()) == Some(Source::Variable),
            // The answer only selects a warning. The next request to a mirror returns this error.
            Err(_) => {
                debug!("cannot read the logins");
                false
            }
        }
    }

    /// Returns `true` if this process has a login for a mirror.
    pub fn has_login(&self, mirror: &str) -> Result<bool> {
        let mut is_covered = false;
        self.visit_logins(|address, _, _| {
            is_covered |= mirror.starts_with(address);
            Some(())
        })?;
        Ok(is_covered)
    }

    /// Visits each address with its secret. `visit` returns `None` if they are malformed.
    fn visit_logins(&self, mut visit: impl FnMut(&str, &str, Source) -> Option<()>) -> Result<()> {
        for (address, secret) in self.logins_file().read::<String>()? {
            normalized(&address)
                .and_then(|address| visit(&address, secret.trim(), Source::Store))
                .ok_or_else(|| io::Error::other("the store's `logins.json` is damaged"))?;
        }

        let lines = std::env::var_os(VARIABLE).unwrap_or_default();
        for (line, number) in lines.to_string_lossy().lines().map(str::trim).zip(1..) {
            if line.is_empty() {
                continue;
            }

            let (address, secret) =
                line.split_once([' ', '\t']).ok_or_else(|| malformed_line(number))?;
            check_secret(secret, &format!("the secret in line {number} of {VARIABLE}"))?;
            normalized(address)
                .and_then(|address| visit(&address, secret.trim(), Source::Variable))
                .ok_or_else(|| malformed_line(number))?;
        }
        Ok(())
    }
}

fn check_secret(secret: &str, subject: &str) -> io::Result<()> {
    if secret.trim().len() > SECRET_BYTES_MAX {
        return Err(io::Error::other(format!("{subject} is longer than {SECRET_BYTES_MAX} bytes")));
    }

    // YAML joins lines with a space, and the first host would then get the next one's secret too.
    if secret.contains("://") {
        return Err(io::Error::other(format!(
            "{subject} contains an address; write each address with its secret on a line of its own"
        )));
    }
    Ok(())
}

/// Returns `None` for an invalid address. The parser's error is dropped, because it may quote a
/// secret.
fn normalized(address: &str) -> Option<String> {
    let (address, _fragment) = Address::with_fragment(address).ok()?;
    Some(address.to_string())
}

fn malformed_line(number: usize) -> io::Error {
    io::Error::other(format!("line {number} of {VARIABLE} is not `URL SECRET`"))
}
