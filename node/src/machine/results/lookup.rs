//! Takes a package of the group from the members' signed results.

use protocol::output::Output;
use sync::Accepted;
use tracing::debug;

use crate::machine::{Call, Project, Result};

/// Returns the output with a package's program.
pub(crate) fn program_output(accepted: &Accepted) -> Option<Output> {
    let outputs = &accepted.details.steps.last()?.outputs;
    run::program::choose_output(outputs, accepted.details.package.output.as_ref()).copied()
}

impl Call {
    /// Returns a package of the group, if the members' signed results accept it. Otherwise, the caller
    /// must evaluate the set, and resolve the whole graph.
    pub(crate) fn accepted_by_entries(
        &self,
        project: &Project,
        attribute: &str,
    ) -> Result<Option<Accepted>> {
        if self.request.reading.no_substitute || self.machine.group()?.is_none() {
            return Ok(None);
        }

        let Some(set) = self.set_of_project(project)? else { return Ok(None) };
        let client = self.client()?;
        if set.catalogue().is_none() || !client.relies_on_results()? {
            return Ok(None);
        }

        match client.view(&self.machine.store()?) {
            Ok(Some(view)) => Ok(view.signed_result(&set, attribute)?.ok()),
            Ok(None) => Ok(None),
            // The full graph gives a better explanation, for example of an invalid policy.
            Err(error) => {
                debug!(attribute, %error, "cannot use the members' reports");
                Ok(None)
            }
        }
    }
}
