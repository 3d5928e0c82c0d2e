//! Remembers the evidence that a group has split, and the versions that an admin has signed (SPEC
//! §24.2).

use std::collections::BTreeSet;

use local::records::Records;
use protocol::id::GroupId;
use trust::group::{Chain, Document, GroupError};

use crate::machine::{Machine, Result};

/// The beginning of the name of a record whose split the user has ended.
const DISMISSED: &str = "dismissed";

/// Returns the file with the evidence of each split: one version from each branch.
pub fn proofs(machine: &Machine) -> Records {
    Records(machine.home().join("splits.json"))
}

/// Returns the file with the versions that this store has signed.
pub fn signed(machine: &Machine) -> Records {
    Records(machine.home().join("signed.json"))
}

/// Returns the last known version of each branch, if the group has split.
pub fn find(machine: &Machine) -> Result<Option<[Document; 2]>> {
    let Some(group) = machine.group()? else { return Ok(None) };
    let Some(texts) = proofs(machine).read::<[String; 2]>()?.remove(&group.first().to_string())
    else {
        return Ok(None);
    };

    let [one, other] = texts.map(|text| Document::parse(text.as_bytes()));
    Ok(Some([one?, other?]))
}

/// Returns the branches of the splits that the user has ended by choosing one.
pub(super) fn dismissed(machine: &Machine) -> Result<Vec<Document>> {
    let mut all = proofs(machine).read::<[String; 2]>()?;
    all.retain(|name, _| name.starts_with(DISMISSED));
    all.values().flatten().map(|text| Ok(Document::parse(text.as_bytes())?)).collect()
}

/// Fails if the store's group has split.
pub(super) fn check(machine: &Machine) -> Result<()> {
    match find(machine)? {
        Some(tips) => Err(fork(&tips).into()),
        None => Ok(()),
    }
}

/// Returns the error for a split whose branches end with these versions.
pub(super) fn fork([one, other]: &[Document; 2]) -> GroupError {
    GroupError::Fork(one.terms().number.min(other.terms().number))
}

pub(super) fn remember(machine: &Machine, both: [Document; 2]) -> Result<()> {
    let group = both[0].first().to_string();
    proofs(machine).change(|all| all.insert(group, both.map(|version| version.to_string())))?;
    Ok(())
}

/// Ends the split of a group. If the user has chosen a branch (`is_choice`), the evidence is kept
/// as dismissed, so that members on the other branch do not bring the split back.
pub(super) fn end(machine: &Machine, group: GroupId, is_choice: bool) -> Result<()> {
    Ok(proofs(machine).change::<[String; 2], _>(|all| {
        let removed = all.remove(&group.to_string());
        if is_choice && let Some(both) = removed {
            all.insert(format!("{DISMISSED} {}", all.len()), both);
        }
    })?)
}

/// Returns `true` if this store has signed another successor of the same version.
pub fn has_signed_rival(machine: &Machine, draft: &Document) -> Result<bool> {
    let mut all = signed(machine).read::<BTreeSet<GroupId>>()?;
    let rivals = draft.terms().previous.and_then(|previous| all.remove(&previous.to_string()));
    Ok(rivals.into_iter().flatten().any(|rival| rival != draft.id()))
}

/// Returns `true` if this store has signed `own`, and no later version of `branch`.
pub(super) fn has_chosen_against(
    machine: &Machine,
    own: &Document,
    branch: &Chain,
) -> Result<bool> {
    let all = signed(machine).read::<BTreeSet<GroupId>>()?;
    let signed_ids = BTreeSet::from_iter(all.into_values().flatten());

    let mut later =
        branch.versions().iter().filter(|other| other.terms().number > own.terms().number);
    Ok(signed_ids.contains(&own.id()) && !later.any(|version| signed_ids.contains(&version.id())))
}

pub(super) fn has_signed_successor(machine: &Machine, version: &Document) -> Result<bool> {
    Ok(signed(machine).read::<BTreeSet<GroupId>>()?.contains_key(&version.id().to_string()))
}

pub(super) fn remember_signature(machine: &Machine, draft: &Document) -> Result<()> {
    let Some(previous) = draft.terms().previous else { return Ok(()) };
    signed(machine).change::<BTreeSet<_>, _>(|all| {
        all.entry(previous.to_string()).or_default().insert(draft.id())
    })?;
    Ok(())
}
