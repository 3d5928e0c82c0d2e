//! Finds the packages to which actions belong, by evaluating one package after another.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use protocol::id::ActionId;
use tracing::{debug, warn};

use super::{Listing, in_all_sets, judge, programs, remembered_actions};
use crate::machine::{Call, Error, Result, notice::Notice, votes::packages::JudgedPackage};

/// Maximum duration of one search. Its results are cached, so the next search gets further.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum duration of a search that is not announced to the user.
const SEARCH_GRACE: Duration = Duration::from_secs(2);

/// Passes the packages that have one of the `wanted` actions to `found`, with the user's own first.
/// Each action is found only once.
pub fn search(
    call: &Call,
    trust: &TrustState,
    mut wanted: BTreeSet<ActionId>,
    mut found: impl FnMut(JudgedPackage, Vec<ActionId>),
) -> Result<()> {
    let quiet = call.unattended();

    // A damaged generation must not stop an audit, which can still find names in the group's sets.
    let own_programs = programs(call).unwrap_or_else(|error| {
        warn!(%error, "cannot search the installed programs");
        Vec::new()
    });
    for listing in own_programs {
        if wanted.is_empty() {
            break;
        }
        search_package(&quiet, trust, &listing, &mut wanted, &mut found)?;
    }
    if wanted.is_empty() {
        return Ok(());
    }

    let candidates = candidates(call, &wanted)?;
    let begun = Instant::now();
    let mut is_announced = false;
    for listing in candidates {
        if begun.elapsed() > SEARCH_TIMEOUT {
            call.machine.tell(Notice::SearchUnfinished);
            break;
        }
        if begun.elapsed() > SEARCH_GRACE && !is_announced {
            is_announced = true;
            call.machine.tell(Notice::SearchingSet);
        }

        search_package(&quiet, trust, &listing, &mut wanted, &mut found)?;
        if wanted.is_empty() {
            break;
        }
    }
    Ok(())
}

/// Removes the actions of one package from `wanted`, and passes them to `found`.
fn search_package(
    call: &Call,
    trust: &TrustState,
    listing: &Listing,
    wanted: &mut BTreeSet<ActionId>,
    found: &mut impl FnMut(JudgedPackage, Vec<ActionId>),
) -> Result<()> {
    let package = match judge(call, trust, listing) {
        Ok(Some(package)) => package,
        Ok(None) => return Ok(()),
        Err(Error::Interrupted) => return Err(Error::Interrupted),
        // One broken package must not hide the names in the other packages.
        Err(error) => {
            debug!(package = listing.name, %error, "cannot search a package");
            return Ok(());
        }
    };

    let mut actions = Vec::new();
    for step in &package.steps {
        if wanted.remove(&step.action) {
            actions.push(step.action);
        }
    }
    if !actions.is_empty() {
        found(package, actions);
    }
    Ok(())
}

/// Returns the group's packages that may have one of the actions, with the likeliest first.
fn candidates(call: &Call, wanted: &BTreeSet<ActionId>) -> Result<Vec<Listing>> {
    let (mut certain, mut unknown, mut incomplete) = (Vec::new(), Vec::new(), Vec::new());
    for listing in in_all_sets(call)? {
        match remembered_actions(call, &listing) {
            Some(known) if known.has_any(wanted) => certain.push(listing),
            Some(known) if known.is_complete => {}
            // Every search judges the incomplete packages again. They come last, so that they
            // cannot use up the time before a new package has had its turn.
            Some(_) => incomplete.push(listing),
            None => unknown.push(listing),
        }
    }
    Ok([certain, unknown, incomplete].concat())
}
