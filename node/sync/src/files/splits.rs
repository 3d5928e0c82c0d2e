//! Remembers the evidence that a group has split, and the versions that an admin has signed (SPEC
//! §24.2).

use std::collections::BTreeSet;

use local::records::Records;
use protocol::id::GroupId;
use trust::group::{Chain, Document, GroupError};

use crate::{GroupFiles, Result};

/// The beginning of the name of a record whose split the user has ended.
const DISMISSED: &str = "dismissed";

impl GroupFiles {
    /// Returns the file with the evidence of each split: one version from each branch.
    pub fn splits_file(&self) -> Records {
        Records(self.directory.join("splits.json"))
    }

    /// Returns the file with the versions that this store has signed.
    pub fn signed_file(&self) -> Records {
        Records(self.directory.join("signed.json"))
    }

    /// Returns the last known version of each branch, if the group has split.
    pub fn split(&self) -> Result<Option<[Document; 2]>> {
        let Some(group) = self.document()? else { return Ok(None) };
        let mut all = self.splits_file().read::<[String; 2]>()?;
        let Some(texts) = all.remove(&group.first().to_string()) else { return Ok(None) };

        let [one, other] = texts.map(|text| Document::parse(text.as_bytes()));
        Ok(Some([one?, other?]))
    }

    /// Fails if the group has split.
    pub fn check_not_split(&self) -> Result<()> {
        match self.split()? {
            Some(tips) => Err(fork(&tips).into()),
            None => Ok(()),
        }
    }

    /// Returns the branches of the splits that the user has ended by choosing one.
    pub(crate) fn dismissed_branches(&self) -> Result<Vec<Document>> {
        let mut all = self.splits_file().read::<[String; 2]>()?;
        all.retain(|name, _| name.starts_with(DISMISSED));
        all.values().flatten().map(|text| Ok(Document::parse(text.as_bytes())?)).collect()
    }

    pub(crate) fn remember_split(&self, both: [Document; 2]) -> Result<()> {
        let group = both[0].first().to_string();
        self.splits_file().change(|all| all.insert(group, both.map(|tip| tip.to_string())))?;
        Ok(())
    }

    /// Ends the split of a group. If the user has chosen a branch (`is_choice`), the evidence is
    /// kept as dismissed, so that members on the other branch do not bring the split back.
    pub(crate) fn end_split(&self, group: GroupId, is_choice: bool) -> Result<()> {
        Ok(self.splits_file().change::<[String; 2], _>(|all| {
            let removed = all.remove(&group.to_string());
            if is_choice && let Some(both) = removed {
                all.insert(format!("{DISMISSED} {}", all.len()), both);
            }
        })?)
    }

    /// Returns `true` if this store has signed another successor of the same version.
    pub fn has_signed_rival(&self, draft: &Document) -> Result<bool> {
        let mut all = self.signed_file().read::<BTreeSet<GroupId>>()?;
        let rivals = draft.terms().previous.and_then(|previous| all.remove(&previous.to_string()));
        Ok(rivals.into_iter().flatten().any(|rival| rival != draft.id()))
    }

    /// Returns `true` if this store has signed `own`, and no later version of `branch`.
    pub(crate) fn has_chosen_against(&self, own: &Document, branch: &Chain) -> Result<bool> {
        let all = self.signed_file().read::<BTreeSet<GroupId>>()?;
        let signed = BTreeSet::from_iter(all.into_values().flatten());

        let mut later =
            branch.versions().iter().filter(|other| other.terms().number > own.terms().number);
        Ok(signed.contains(&own.id()) && !later.any(|version| signed.contains(&version.id())))
    }

    pub fn has_signed_successor(&self, version: &Document) -> Result<bool> {
        Ok(self.signed_file().read::<BTreeSet<GroupId>>()?.contains_key(&version.id().to_string()))
    }

    /// Returns `true` if this store has signed any version of a draft's group.
    pub fn has_signed_in_group(&self, draft: &Document) -> Result<bool> {
        Ok(self.signed_file().read::<BTreeSet<GroupId>>()?.contains_key(&group_record(draft)))
    }

    pub fn remember_signature(&self, draft: &Document) -> Result<()> {
        self.signed_file().change::<BTreeSet<_>, _>(|all| {
            all.entry(group_record(draft)).or_default();
            if let Some(previous) = draft.terms().previous {
                all.entry(previous.to_string()).or_default().insert(draft.id());
            }
        })?;
        Ok(())
    }
}

fn group_record(version: &Document) -> String {
    format!("group {}", version.first())
}

/// Returns the error for a split whose branches end with these versions.
pub(crate) fn fork([one, other]: &[Document; 2]) -> GroupError {
    GroupError::Fork(one.terms().number.min(other.terms().number))
}
