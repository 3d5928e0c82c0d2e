//! Takes a package of the group from the members' signed results.

use protocol::output::Output;
use sync::{Accepted, View};
use tracing::debug;
use trust::{group::PackageSet, results::verdict::Doubt};

use crate::machine::{Call, Error, PackageOrigin, Result};

/// Returns the output with a package's program.
pub(crate) fn program_output(accepted: &Accepted) -> Option<Output> {
    let outputs = &accepted.details.steps.last()?.outputs;
    run::program::choose_output(outputs, accepted.details.package.output.as_ref()).copied()
}

impl Call {
    /// Returns the group's state, unless this call needs the full graph for every package.
    pub(crate) fn view_with_results(&self) -> Result<Option<View>> {
        if self.request.reading.no_substitute {
            return Ok(None);
        }
        let client = self.client()?;
        if !client.relies_on_results()? {
            return Ok(None);
        }

        match client.view(&self.machine.store()?).map_err(Error::from) {
            Err(Error::Interrupted) => Err(Error::Interrupted),
            // The full graph gives a better explanation, for example of an invalid policy.
            Err(error) => {
                debug!(%error, "cannot use the members' reports");
                Ok(None)
            }
            view => view,
        }
    }

    /// Returns a package if the members' signed results accept it, or else the reason why only the
    /// full graph can.
    pub(crate) fn signed_result(
        &self,
        set: &PackageSet,
        attribute: &str,
    ) -> Result<Result<Accepted, Doubt>> {
        match self.view_with_results()? {
            Some(view) => Ok(view.signed_result(set, attribute)?),
            None => Ok(Err(Doubt::Policy)),
        }
    }

    /// Like [`Call::signed_result`], for any origin, and without the reason.
    pub(crate) fn accepted_by_results(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
    ) -> Result<Option<Accepted>> {
        let PackageOrigin::Group(set) = origin else { return Ok(None) };
        Ok(self.signed_result(set, attribute)?.ok())
    }
}
