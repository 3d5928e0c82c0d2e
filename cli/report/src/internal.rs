//! Items that only the other crates of Assize need. Any release may change them.

use node::{
    control::NodeClient, internal::Duties, machine::Standing, mirror::internal::Invitation,
};
use trust::policy::Policy;

use crate::{
    Context, group,
    network::NOT_SENT,
    output::{self, Line},
};

pub mod bases {
    pub use crate::bases::*;
}

pub mod findings {
    pub use crate::findings::*;
}

pub mod namesakes {
    pub use crate::namesakes::*;
}

pub mod notices {
    pub use crate::notices::*;
}

pub mod packages {
    pub use crate::packages::*;
}

pub mod setups {
    pub use crate::setups::*;
}

pub mod standings {
    pub use crate::standings::*;
}

pub mod refusals {
    pub use crate::refusals::*;
}

pub mod updates {
    pub use crate::updates::*;
}

/// Like [`group::describe`], with the builders' standings, and a link that also has the nodes
/// which the store has found.
pub fn describe_group(
    standing: &Standing,
    policy: &Policy,
    link: &Invitation,
    builders: &standings::Standings,
) -> Vec<Line> {
    group::describe_with(standing, policy, link, builders)
}

/// Like [`group::to_json`], with such a link.
pub fn group_json(standing: &Standing, link: &Invitation) -> serde_json::Value {
    let mut json = group::to_json(standing);
    json["link"] = link.to_string().into();
    json
}

/// Says so if new statements stay on this machine, because no node is running.
pub fn tell_if_not_sent(context: &Context) {
    if NodeClient::connect(context.machine.home()).is_err() {
        context.tell(NOT_SENT);
    }
}

/// Says what a node builds, keeps and pushes for its group.
pub fn duties(duties: &Duties) -> Vec<String> {
    let terms = duties.group.terms();
    let packages = output::count(duties.group.packages(u64::MAX).attributes.len(), "package");
    let builds = match &duties.member {
        Some(member) if duties.builds => {
            format!("{packages} as {member}, at a low priority and within the `watch` settings")
        }
        Some(_) => "nothing, because of `attest` or `watch.secondsPerDay`".into(),
        None => "nothing; to become a member, send an admin the key from `assize key show`".into(),
    };
    let size = output::bytes(duties.seed_bytes);
    let keeps = match duties {
        Duties { seeds: true, evicts: true, .. } => {
            format!("the group's archives, and evicts others' builds beyond {size}")
        }
        Duties { seeds: false, evicts: true, .. } => "only what you use".into(),
        Duties { seeds: true, .. } => format!(
            "the group's archives up to {size}, and deletes nothing until you set `seed.bytes`"
        ),
        Duties { seeds: false, .. } => {
            format!(
                "only what you use; once it is reachable, also the group's archives up to {size}"
            )
        }
    };
    let mut lines = vec![
        format!("group      {}, version {}", terms.name, terms.number),
        format!("builds     {builds}"),
        format!("keeps      {keeps}"),
    ];
    lines.extend(
        duties.mirror.iter().map(|place| output::plain(&format!("pushes to  {}", place.display()))),
    );
    lines
}

/// Describes the policy of a document in words, with one line for each part.
pub fn group_rules(document: &trust::group::Document) -> Vec<String> {
    group::rules(document)
}

/// Returns the names under which an installation could judge a package.
pub fn possible_names(
    package: &protocol::name::Name,
    states: &[&node::judgement::TrustState],
) -> Vec<protocol::name::Name> {
    crate::policy::possible_names(package, states)
}
