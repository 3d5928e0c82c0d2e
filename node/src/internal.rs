//! Items that only the other crates of Assize need. Any release may change them.

use crate::{Machine, machine::Result, watch::Watch};
pub use local::records::Records;

pub use crate::{
    config::NodeSettings,
    machine::{
        drafting::{Additions, draft},
        duties::{
            Duties, Follower, Lookout, Seeded, Seeder, Worked, Worker, node_settings, with_frontend,
        },
        group_building::{GroupWork, build_group},
        links::{link, own_ticket, plan_invitation},
    },
};

/// Lets a rebuilder supply the votes that the policy needs, and then check the other actions. With
/// the setting `watch.votes`, it stops at that number instead.
pub fn follow_policy(mut watch: Watch, machine: Machine) -> Result<Watch> {
    watch.checks = (!machine.limits_votes()?).then(Default::default);
    Ok(watch.with_votes(move || machine.wanted_votes().ok()))
}
