//! Checks that a draft follows the group's version, and signs it.

use attest::{AttestError, key::Doubt};
use sync::LastRefresh;
use trust::group::{Document, GroupError};

use super::{Admin, keys};
use crate::machine::{Call, Error, Machine, MemberError, Reach, Result, error::extra::ExtraError};
use crate::member::cataloguing;

impl Admin {
    /// Returns the version that a draft would replace, if the store has it. Fails unless this
    /// machine is an admin of either one, or if another draft has already replaced that version.
    pub fn predecessor(&self, draft: &Document) -> Result<Option<Document>> {
        // The admins of both branches sign the version that ends a split.
        let tip = self.tips.iter().find(|tip| draft.follows(tip));
        let current = tip
            .or(self.current.as_ref())
            .cloned()
            .filter(|latest| latest.first() == draft.first() && latest.id() != draft.id());

        if let Some(current) = current.as_ref().filter(|current| !draft.follows(current)) {
            return Err(GroupError::NotNext(current.terms().number).into());
        }

        let versions = Vec::from_iter(current.iter().chain([draft]));
        if keys::among_admins(&self.call.machine, &versions)?.is_empty() {
            return Err(MemberError::NotAdmin(self.call.machine.key()?.attester()).into());
        }
        Ok(current)
    }

    pub fn sign(&self, draft: &mut Document) -> Result<()> {
        draft.check_expiry(attest::now())?;

        // The store's node may have adopted another version while the admin was reviewing this one.
        let previous = Self::open(&self.call)?.predecessor(draft)?;
        if let Some(previous) = &previous {
            check_caught_up(&self.call, previous)?;
            if is_outdated(previous, draft) {
                return Err(ExtraError::OutdatedDraft.into());
            }
        }
        self.check_new_catalogues(previous.as_ref(), draft)?;

        let versions = Vec::from_iter(previous.iter().chain([&*draft]));
        let keys = keys::among_admins(&self.call.machine, &versions)?.into_iter();
        let keys =
            keys.map(|key| keys::unlock(&self.call.machine, key)).collect::<Result<Vec<_>>>()?;

        self.call.machine.group_files().remember_signature(draft)?;
        for key in keys {
            draft.add_signature(key.attester(), key.sign_message(&draft.message())?)?;
        }
        Ok(())
    }

    /// Fails unless each new catalogue is known to agree with its set.
    fn check_new_catalogues(&self, previous: Option<&Document>, draft: &Document) -> Result<()> {
        let known = Vec::from_iter(previous.iter().flat_map(|version| &version.terms().packages));

        // A machine that is only being named as an admin has no source of the set. Its signature
        // decides nothing, because the previous admins must sign too.
        let is_newcomer = previous.is_none()
            && draft.terms().number > 1
            && !self.call.machine.group_files().has_signed_in_group(draft)?;

        for set in &draft.terms().packages {
            if known.iter().any(|old| old.id() == set.id()) {
                continue;
            }
            match cataloguing::difference(&self.call, set) {
                Ok(None) => {}
                Ok(Some(name)) => return Err(ExtraError::FalseCatalogue(name).into()),
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Err(_) if is_newcomer => {}
                Err(cause) => return Err(ExtraError::UncheckedCatalogue(cause.into()).into()),
            }
        }
        Ok(())
    }
}

/// Returns `true` if a draft was made while a set was waiting that has come due since, and would
/// now replace it with the set before it.
fn is_outdated(previous: &Document, draft: &Document) -> bool {
    let now = attest::now();
    let [first, second] = &previous.terms().packages[..] else { return false };
    second.from <= now && draft.packages(now) == first && !draft.withdrawals().contains(&second.nar)
}

/// Fails if this store may come from a backup that lacks a successor of `version`. A second
/// successor would split the group.
pub(super) fn check_caught_up(call: &Call, version: &Document) -> Result<()> {
    let own = call.machine.keys().attesters()?;
    let is_sole_member = version.members().iter().all(|(_, member)| own.contains(&member.key));
    let Some(doubt) = backup_doubt(&call.machine)? else { return Ok(()) };
    if is_sole_member {
        return Ok(());
    }

    // Without nodes, every version is on a mirror.
    if !call.machine.group_files().has_nodes()?
        && call.request.sync_state.last().is_some_and(|last| has_heard_enough(&last, doubt))
    {
        return Ok(());
    }

    // The check gives the peers time to vouch, which they never do for a revoked key.
    let checked = call.attester(call.machine.key()?, Reach::Peers).check(&call.machine.store()?);
    if let Some(doubt) = backup_doubt(&call.machine)?
        && !matches!(checked, Err(AttestError::Void { .. }))
    {
        return Err(AttestError::from(doubt).into());
    }

    match call.machine.group()? {
        Some(latest) if latest.terms().number > version.terms().number => {
            Err(GroupError::NotNext(latest.terms().number).into())
        }
        _ => Ok(()),
    }
}

/// Returns `true` if enough mirrors have answered to rule out a later version. After a restore, all
/// must answer, because one of them may come from the same backup.
fn has_heard_enough(last: &LastRefresh, doubt: Doubt) -> bool {
    let are_all_heard = last.faults().is_some_and(|faults| faults.is_empty());
    last.has_working_mirror() && (doubt == Doubt::Rebooted || are_all_heard)
}

/// Returns the reason to suspect that the store comes from a backup. Other doubts about the key
/// do not count, because an admin must be able to replace a key that a thief uses.
fn backup_doubt(machine: &Machine) -> Result<Option<Doubt>> {
    Ok(machine.keys().doubt()?.filter(|doubt| matches!(doubt, Doubt::Restored | Doubt::Rebooted)))
}
