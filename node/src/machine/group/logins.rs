//! Keeps the secrets of private mirrors. No error shows one.

use std::io;

use attest::audience;
use fetch::logins::{Logins, SECRET_BYTES_MAX, Source, VARIABLE};
use local::records::Records;
use mirror::Address;

use crate::machine::{Machine, Result};

fn file(machine: &Machine) -> Records {
    audience::logins(machine.home())
}

/// Stores or removes the secret of an address. Returns `true` if it had one.
pub fn set(machine: &Machine, address: &Address, secret: Option<&str>) -> Result<bool> {
    let address = address.to_string();
    if let Some(secret) = secret {
        check_length(secret, "the secret")?;
    }
    if secret.is_some_and(|text| Logins::default().add(&address, text, Source::Store).is_none()) {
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
    for_each(machine, |address, secret, source| logins.add(address, secret, source))?;
    Ok(logins)
}

/// Returns `true` if the variable has the secret that an address gets, whatever the store has.
pub fn is_in_variable(machine: &Machine, address: &Address) -> bool {
    read(machine).is_ok_and(|all| all.source(&address.to_string()) == Some(Source::Variable))
}

fn check_length(secret: &str, subject: &str) -> io::Result<()> {
    if secret.trim().len() > SECRET_BYTES_MAX {
        return Err(io::Error::other(format!("{subject} is longer than {SECRET_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// Returns `true` if this process has a login for a mirror.
pub(super) fn covers(machine: &Machine, mirror: &str) -> Result<bool> {
    let mut is_covered = false;
    for_each(machine, |address, _, _| {
        is_covered |= mirror.starts_with(address);
        Some(())
    })?;
    Ok(is_covered)
}

/// Visits each address with its secret. `visit` returns `None` if they are malformed.
fn for_each(
    machine: &Machine,
    mut visit: impl FnMut(&str, &str, Source) -> Option<()>,
) -> Result<()> {
    let mut add = |address: &str, secret: &str, source| {
        visit(&Address::with_fragment(address).ok()?.0.to_string(), secret.trim(), source)
    };
    for (address, secret) in file(machine).read::<String>()? {
        add(&address, &secret, Source::Store)
            .ok_or_else(|| io::Error::other("the store's `logins.json` is damaged"))?;
    }
    let lines = std::env::var_os(VARIABLE).unwrap_or_default();
    for (line, number) in lines.to_string_lossy().lines().map(str::trim).zip(1..) {
        let (address, secret) = line.split_once([' ', '\t']).unwrap_or_default();
        check_length(secret, &format!("the secret in line {number} of {VARIABLE}"))?;
        if !line.is_empty() && add(address, secret, Source::Variable).is_none() {
            return Err(io::Error::other(format!(
                "line {number} of {VARIABLE} is not `URL SECRET`"
            ))
            .into());
        }
    }
    Ok(())
}
