//! Keeps the secrets of private mirrors. No error shows one.

use std::io;

use attest::internal::audience;
use fetch::internal::logins::Logins;
use local::internal::records::Records;
use mirror::Address;

use crate::machine::{Machine, Result};

/// The variable with further logins. Each line has an address, a space and a secret.
const VARIABLE: &str = "ASSIZE_LOGINS";

fn file(machine: &Machine) -> Records {
    audience::logins(machine.home())
}

/// Stores or removes the secret of an address. Returns `true` if it had one.
pub fn set(machine: &Machine, address: &Address, secret: Option<&str>) -> Result<bool> {
    let address = address.to_string();
    if secret.is_some_and(|secret| Logins::default().add(&address, secret).is_none()) {
        return Err(io::Error::other("expected one line with `USER:PASSWORD` or a token").into());
    }
    machine.create_home()?;
    let old = file(machine).change(|all| match secret {
        Some(secret) => all.insert(address, secret.to_owned()),
        None => all.remove(&address),
    })?;
    Ok(old.is_some())
}

pub(super) fn read(machine: &Machine) -> Result<Logins> {
    let mut logins = Logins::default();
    for_each(machine, |address, secret| logins.add(address, secret))?;
    Ok(logins)
}

/// Returns `true` if this process has a login for a mirror.
pub(super) fn covers(machine: &Machine, mirror: &str) -> Result<bool> {
    let mut is_covered = false;
    for_each(machine, |address, _| {
        is_covered |= mirror.starts_with(address);
        Some(())
    })?;
    Ok(is_covered)
}

/// Visits each address with its secret. `visit` returns `None` if they are malformed.
fn for_each(machine: &Machine, mut visit: impl FnMut(&str, &str) -> Option<()>) -> Result<()> {
    let mut add = |(address, secret): (&str, &str)| {
        visit(&Address::with_fragment(address).ok()?.0.to_string(), secret.trim())
    };
    for (address, secret) in file(machine).read::<String>()? {
        add((&address, &secret))
            .ok_or_else(|| io::Error::other("the store's `logins.json` is damaged"))?;
    }
    let lines = std::env::var_os(VARIABLE).unwrap_or_default();
    for (line, number) in lines.to_string_lossy().lines().map(str::trim).zip(1..) {
        if !line.is_empty() && line.split_once([' ', '\t']).and_then(&mut add).is_none() {
            return Err(io::Error::other(format!(
                "line {number} of {VARIABLE} is not `URL SECRET`"
            ))
            .into());
        }
    }
    Ok(())
}
