//! Describes the sources that an action was built from, and the gaps in that chain.

use std::collections::BTreeSet;

use node::{machine::ListedSource, provenance::JudgedProvenance};
use protocol::name::Name;

use crate::output::Style;

/// Returns the reasons why the inputs of an action are not accepted.
pub fn gaps(judged: &JudgedProvenance) -> Vec<String> {
    let mark = Style::Busy.paint("·");
    let missing = judged
        .missing
        .iter()
        .map(|(nar, name)| format!("{mark} no accepted action produces the input `{name}`, {nar}"));
    let unknown = judged
        .unknown
        .iter()
        .map(|action| format!("{mark} no connected peer knows the inputs of {action}"));
    missing.chain(unknown).collect()
}

/// Describes sources, one line each, after a heading. Returns nothing if there are none.
pub fn describe(sources: &[ListedSource]) -> Vec<String> {
    if sources.is_empty() {
        return Vec::new();
    }
    let heading = "built from these sources; votes do not show that they are harmless:".to_owned();
    let line = |source: &ListedSource| {
        let ListedSource { hash, names, attesters } = source;
        let list =
            |names: &BTreeSet<Name>| names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        let by = if attesters.is_empty() { "nobody".into() } else { list(attesters) };
        format!("  {hash}  {}  built by {by}", list(names))
    };
    std::iter::once(heading).chain(sources.iter().map(line)).collect()
}
