//! Judges actions specified by id, and lists the sources and fetched files that they
//! were built from. Votes confirm only the build results, so users must review these inputs
//! themselves.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use node::{
    judgement::TrustState,
    provenance::{JudgedProvenance, ProvenanceError, ProvenanceJudge},
};
use protocol::{id::ActionId, name::Name};
use serde::Serialize;
use store::LookupError;
use trust::provenance::Source;

use crate::{
    context::Context,
    exit::{CliError, Code},
    output::Style,
};

/// Judges an action together with everything that it was built from.
pub(crate) fn judge(
    context: &Context,
    judge: &mut ProvenanceJudge,
    trust: &TrustState,
    action: ActionId,
) -> Result<JudgedProvenance, CliError> {
    Ok(context.block_on(judge.judge(trust, action))??)
}

/// Returns the reasons why the inputs of an action are not accepted.
pub(crate) fn gaps(judged: &JudgedProvenance) -> Vec<String> {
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

impl From<ProvenanceError> for CliError {
    fn from(error: ProvenanceError) -> Self {
        let (code, hint) = match &error {
            ProvenanceError::TooLong { .. } => {
                (Code::Failed, "use an attribute of the project instead of the action")
            }
            ProvenanceError::Node(_) => {
                (Code::Unreachable, "run `assize node status` to see the connected peers")
            }
            ProvenanceError::Lookup(_) | ProvenanceError::Record(_) => {
                (Code::Failed, "run `assize doctor` to check the free disk space")
            }
        };
        Self::from_error(code, &error).hint(hint)
    }
}

/// A source or a fetched file.
#[derive(Debug, Serialize)]
pub(crate) struct ListedSource {
    hash: String,
    names: BTreeSet<Name>,
    /// The voters that agree on everything that was built directly from the source.
    attesters: BTreeSet<Name>,
}

/// Adds the attesters to the result of [`trust::provenance::Provenance::sources`].
pub(crate) fn list(
    trust: &TrustState,
    sources: BTreeMap<String, Source>,
) -> Result<Vec<ListedSource>, LookupError> {
    let mut known = BTreeMap::new();
    let mut listed = Vec::new();
    for (hash, Source { names, used_by }) in sources {
        let mut attesters: Option<BTreeSet<Name>> = None;
        for action in used_by {
            let voters = match known.entry(action) {
                Entry::Occupied(voters) => voters.into_mut(),
                Entry::Vacant(unread) => unread.insert(agreeing_voters(trust, &action)?),
            };
            attesters = Some(match attesters {
                Some(others) => others.intersection(voters).cloned().collect(),
                None => voters.clone(),
            });
        }
        listed.push(ListedSource { hash, names, attesters: attesters.unwrap_or_default() });
    }
    Ok(listed)
}

/// Returns the voters that agree with the outputs that this machine uses.
fn agreeing_voters(trust: &TrustState, action: &ActionId) -> Result<BTreeSet<Name>, LookupError> {
    let (known, verdict) = trust.outputs(action, None, &Name::unknown())?;
    let Some((outputs, _)) = known else { return Ok(BTreeSet::new()) };
    let sides = verdict.reasoning.sides.into_iter().filter(|side| side.outputs == outputs);
    Ok(sides.flat_map(|side| side.votes).map(|vote| vote.voter).collect())
}

/// Describes sources, one line each, after a heading. Returns nothing if there are none.
pub(crate) fn describe(sources: &[ListedSource]) -> Vec<String> {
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
