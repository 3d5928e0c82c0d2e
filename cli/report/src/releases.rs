//! Describes the votes for a release.

use node::release::Judged;
use protocol::name::Name;

use crate::verdict::{self, VERDICTS_SHOWN_MAX};

pub fn reproduced_by(judged: &Judged) -> String {
    format!("reproduced from source by {}", reproducers(judged))
}

pub(crate) fn reproducers(judged: &Judged) -> String {
    let names: Vec<_> = judged.reproducers.keys().map(Name::as_str).collect();
    if names.is_empty() { "nobody in your roster".into() } else { names.join(", ") }
}

/// Describes the verdicts that prevent acceptance, and those with an alarm.
pub fn objections(judged: &Judged) -> impl Iterator<Item = String> {
    let lines = judged.resolution.nodes.iter().filter_map(|node| {
        let verdict = node
            .state
            .verdict()
            .filter(|verdict| verdict.reasoning.alarm || node.state.outputs().is_none())?;
        Some(verdict::line(node.name.as_str(), verdict))
    });
    lines.take(VERDICTS_SHOWN_MAX)
}
