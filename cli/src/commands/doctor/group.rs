//! Checks who decides in the store's group, and what a single key could do to it.

use node::{admin::keys, machine::Call, member::pushing};
use report::{agreement, exit::CliError};

use super::{Check, State};

pub(super) fn authority(call: &Call) -> Result<Vec<Check>, CliError> {
    let machine = &call.machine;
    let Some(standing) = call.standing(&machine.store()?)? else { return Ok(Vec::new()) };
    let warning =
        |found: &str, remedy: &str| Check::problem(State::Warning, "authority", found, remedy);
    let mut checks = Vec::new();

    if let Some(text) = agreement::warning(&standing) {
        checks.push(warning(
            text.trim_end_matches(agreement::REVIEW).trim_end_matches("; "),
            agreement::REVIEW,
        ));
    }
    if keys::exposed_admin(machine, &standing.document, pushing::remembered(machine)?.is_some())?
        .is_some()
    {
        checks.push(warning(agreement::EXPOSED_ADMIN, agreement::HAND_OVER));
    }
    let weaknesses = agreement::single_keys(&standing.document);
    checks.extend(weaknesses.iter().map(|weakness| warning(&weakness.fact, weakness.remedy)));

    if checks.is_empty() {
        checks.push(Check::good("authority", "no single key can capture or end the group"));
    }
    Ok(checks)
}
