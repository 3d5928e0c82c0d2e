//! Items that only the other crates of Assize need. Any release may change them.

use std::{path::PathBuf, sync::Arc};

pub use bom;
pub use exec::internal::probe;

use crate::{
    Machine,
    machine::{Call, Frontend, Result},
    watch::Watch,
};
pub use crate::{
    config::NodeSettings,
    machine::{
        build::supply_checks::announce_builds,
        console::Console,
        error::extra::{ExtraError, Instead, KnownVersions},
        group::{
            drafting::{Additions, draft, offer_drafted_set},
            duties::{Duties, Follower, Lookout, Seeded, Seeder, Worked, Worker, node_settings},
            links::{link, own_ticket, plan_invitation},
            member_builds::{GroupWork, build_group},
        },
        notice::{BuildReason, HiddenCommand, Notice, Omission},
        package_name::PackageName,
        purpose::Purpose,
        release::by_name::{OpenedRelease, open_release},
        votes::judging::needs_own_vote,
    },
};
pub use local::internal::{records::Records, staging::Staging};

/// Exports the public items of private modules under the modules' names.
macro_rules! export {
    ($($name:ident from $($parent:ident)::+;)*) => {
        $(pub mod $name { pub use $($parent)::+::$name::*; })*
    };
}

export! {
    advisories from crate::machine::inspect;
    bills from crate::machine::inspect;
    catalogue from crate::machine::inspect;
    compiler_recipes from crate::machine::build;
    consent from crate::machine::install;
    exports from crate::machine::inspect;
    failed_inputs from crate::machine::inspect;
    listings from crate::machine::votes;
    logins from crate::machine::group;
    namesake from crate;
    namesakes from crate::machine::inspect;
    outdated_pins from crate::machine::install;
    packages from crate::machine::votes;
    pin_changes from crate::machine::install;
    pinning from crate::machine::install;
    prepared_tools from crate::machine::build;
    producers from crate::machine::votes;
    pushing from crate::machine::group;
    reproducing from crate::machine::build;
    rival_versions from crate::machine::group;
    set_updates from crate;
    setup from crate::machine::project;
    shell from crate::machine::build;
    shipped_files from crate::machine::inspect;
    subjects from crate::machine::inspect;
    summaries from crate::machine::votes;
    tools from crate;
    unpacking from crate::machine::build;
    updates from crate::machine::group;
    verifying from crate::machine::release;
}

/// Returns a machine that sends its events and its notices to `both`.
pub fn with_console(machine: Machine, both: Arc<impl Frontend + Console + 'static>) -> Machine {
    machine.with_console(both)
}

/// Returns a machine whose default call is `call`, for code that gets only a machine.
pub fn with_default_call(Call { mut machine, request }: Call) -> Machine {
    machine.offline = request.offline;
    machine.policy.clone_from(&request.policy);
    machine.reading = request.reading.clone();
    machine.defaults = request;
    machine
}

pub fn with_purpose(call: &Call, purpose: Purpose) -> Call {
    call.with_purpose(purpose)
}

/// `policy` replaces the configured one and that of the group.
pub fn with_policy(call: &Call, policy: Option<serde_json::Value>) -> Call {
    call.with_policy(policy)
}

/// `directory` is absolute, and serves as a further mirror.
pub fn with_mirror_copy(call: &Call, directory: Option<PathBuf>) -> Call {
    call.with(|request| request.mirror_copy = directory)
}

/// Returns a call that uses only the store: it asks no source, and builds nothing.
pub fn within_store(call: &Call) -> Call {
    call.within_store()
}

/// Lets a rebuilder supply the votes that the policy needs, and then check the other actions. With
/// the setting `watch.votes`, it stops at that number instead.
pub fn follow_policy(mut watch: Watch, call: Call) -> Result<Watch> {
    watch.checks = (!call.machine.limits_votes()?).then(Default::default);
    Ok(watch.with_votes(move || call.wanted_votes().ok()))
}
