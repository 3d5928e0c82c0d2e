//! Withdraws package sets, so that their users get a warning (SPEC §24.9).

use protocol::id::NarHash;
use trust::{
    group::{Document, GroupError, PackageSet, Terms, withdrawals::with_withdrawals},
    roster::Roster,
};

use crate::{
    admin::Admin,
    machine::{MemberError, Result, error::extra::ExtraError},
};

impl Admin {
    /// Takes the withdrawn sets out of a draft. If one is due, a new set replaces it at once.
    /// Without a new set, the last earlier one does.
    pub(super) fn drop_withdrawn(
        &self,
        terms: &mut Terms,
        withdrawn: &[NarHash],
        has_new_set: bool,
    ) -> Result<()> {
        let Some(current) = self.current.as_ref().filter(|_| !withdrawn.is_empty()) else {
            return withdrawn.first().map_or(Ok(()), |nar| Err(unknown(nar)));
        };
        let client = self.call.client()?;
        let store = self.call.machine.store()?;
        for nar in withdrawn {
            let is_listed = current.terms().packages.iter().any(|set| set.nar == *nar);
            if !is_listed
                && !client.files.withdrawn_sets()?.contains(nar)
                && client.delivered_sets(&store)?.only(*nar).next_set()?.is_none()
            {
                return Err(unknown(nar));
            }
        }

        let now = attest::now();
        terms.packages.retain(|set| !withdrawn.contains(&set.nar));
        if terms.packages.iter().any(|set| set.from <= now) {
            return Ok(());
        }
        if has_new_set && let Some(new) = terms.packages.last_mut() {
            new.from = now;
            return Ok(());
        }

        let mut delivered = client.delivered_sets(&store)?;
        while let Some(earlier) = delivered.next_set()? {
            if !withdrawn.contains(&earlier.nar) {
                terms.packages.insert(0, PackageSet { from: now, ..earlier });
                return Ok(());
            }
        }
        Err(ExtraError::NoReplacement.into())
    }
}

fn unknown(nar: &NarHash) -> crate::machine::Error {
    MemberError::Unknown { kind: "package set", name: nar.to_string() }.into()
}

/// Writes the withdrawals of `current` and the new ones into the note of the first member.
pub(super) fn record(
    members: &mut Roster,
    current: Option<&Document>,
    new: &[NarHash],
    listed: &[PackageSet],
) -> Result<()> {
    let mut sets = current.map(Document::withdrawals).unwrap_or_default();
    sets.retain(|nar| !new.contains(nar) && listed.iter().all(|set| set.nar != *nar));
    sets.extend(new);

    let mut noted = Roster::default();
    for (name, member) in members.iter() {
        let mut member = member.clone();
        member.note = with_withdrawals(member.note.as_deref(), &std::mem::take(&mut sets));
        noted.add(name.clone(), member).map_err(GroupError::Roster)?;
    }
    *members = noted;
    Ok(())
}
