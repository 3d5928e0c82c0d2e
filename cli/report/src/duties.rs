//! Describes the work that a node does for its group.

use node::daemon::Duties;

use crate::output;

/// Says what a node builds, keeps and pushes for its group.
pub fn describe(duties: &Duties) -> Vec<String> {
    let terms = duties.group.terms();
    let packages = output::count(duties.group.packages(u64::MAX).count(), "package");
    let builds = match &duties.member {
        Some(member) if duties.builds => {
            format!("{packages} as {member}, at a low priority and within the `watch` settings")
        }
        Some(_) => "nothing, because of `attest` or `watch.secondsPerDay`".into(),
        None => "nothing; to become a member, send an admin the key from `assize key show`".into(),
    };
    let size = output::bytes(duties.seed_bytes);
    let keeps = match duties {
        Duties { seeds: true, .. } => {
            format!("the group's archives, and evicts those of old sets beyond {size}")
        }
        Duties { is_size_stated: true, .. } => "only what you use or build".into(),
        Duties { .. } => format!(
            "only what you use or build; once it is reachable, also the group's archives up to {size}"
        ),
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
