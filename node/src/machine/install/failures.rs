//! Keeps one broken package of a group from holding back the fixes in all others.
//!
//! The user can mend a project of their own, so its error still stops the whole upgrade.

use std::collections::BTreeMap;

use protocol::name::Name;
use run::profile::Selection;

use crate::machine::{Call, Error, Result, error::extra::ExtraError};

/// The treatment of the errors of single packages.
pub enum Failures {
    /// The first error ends the operation.
    Fatal,
    /// The errors so far, keyed by the command that could not be upgraded.
    Collected(BTreeMap<Name, Error>),
}

impl Failures {
    /// Notes the error of one package, or returns it if it ends the operation.
    pub(super) fn take(
        &mut self,
        call: &Call,
        name: &Name,
        from: &Selection,
        error: Error,
    ) -> Result<()> {
        let Self::Collected(errors) = self else { return Err(error) };
        // The failure of a whole group must not hold back the fixes from another one.
        let is_only_source = call.machine.further_groups()?.is_empty();
        let ends_all = is_only_source && (concerns_all(&error) || call.machine.group()?.is_none());
        if ends_all || from.file.is_some() || matches!(error, Error::Interrupted) {
            return Err(error);
        }

        errors.insert(name.clone(), error);
        Ok(())
    }

    pub fn into_errors(self) -> BTreeMap<Name, Error> {
        match self {
            Self::Fatal => BTreeMap::new(),
            Self::Collected(errors) => errors,
        }
    }
}

/// Returns `true` for an error that no single package has caused.
pub(super) fn concerns_all(error: &Error) -> bool {
    match error {
        Error::Interrupted | Error::Group(_) | Error::Member(_) => true,
        Error::Io(error) => matches!(
            ExtraError::inside(error),
            Some(
                ExtraError::Declined
                    | ExtraError::RuleNotAgreed
                    | ExtraError::NodesUnreached
                    | ExtraError::Unreached(_)
            )
        ),
        _ => false,
    }
}
