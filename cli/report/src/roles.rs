//! Describes the work that a node does for its group.

use node::daemon::Roles;

use crate::output;

/// Says what a node builds, keeps and pushes for its group.
pub fn describe(roles: &Roles) -> Vec<String> {
    let terms = roles.group.terms();
    let packages = output::count(roles.group.packages(u64::MAX).count(), "package");
    let builds = match &roles.member {
        Some(member) if roles.builds => {
            format!("{packages} as {member}, at a low priority")
        }
        Some(_) => "nothing, because of `attest` or `watch.secondsPerDay`".into(),
        None => "nothing; to become a member, send an admin the key from `assize key show`".into(),
    };
    let size = output::bytes(roles.seed_bytes);
    let keeps = match roles {
        Roles { seeds: true, .. } => {
            format!("the group's packages for its users, and old ones up to {size}")
        }
        Roles { is_size_stated: true, .. } => "only what you use or build".into(),
        Roles { .. } => format!(
            "only what you use or build; once it is reachable, also the group's packages up to {size}"
        ),
    };
    let mut lines = vec![
        format!("group      {}, version {}", terms.name, terms.number),
        format!("builds     {builds}"),
        format!("keeps      {keeps}"),
    ];
    lines.extend(
        roles.mirror.iter().map(|place| output::plain(&format!("pushes to  {}", place.display()))),
    );
    lines
}
