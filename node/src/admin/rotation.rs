//! Passes the role of an admin on when the store's key is rotated. A succession in a feed does not
//! apply to admins, so both keys sign an ordinary version.

use attest::key::KeyFile;
use protocol::key::AttesterKey;
use trust::group::Document;

use super::{
    Admin,
    drafting::{Additions, Changes},
    signing::check_caught_up,
};
use crate::machine::{Call, Error, Result, error::extra::ExtraError};

/// Returns `true` if `key` is an admin. Fails if it cannot pass that role on by itself now.
pub fn must_pass_role(call: &Call, key: AttesterKey) -> Result<bool> {
    let was_admin = call.machine.group()?.is_some_and(|group| is_admin(&group, key));
    let latest = match call.refresh_once() {
        // A fault of the group, such as a split, must not keep an ordinary member from
        // rotating.
        Err(Error::Group(_)) if !was_admin => None,
        refreshed => refreshed.and_then(|()| call.machine.group())?,
    };
    let Some(group) = latest.filter(|group| is_admin(group, key)) else { return Ok(false) };

    if group.terms().threshold > 1 {
        return Err(ExtraError::RotatesAdmin(key).into());
    }

    // Signing a second successor could split the group. The draft of an interrupted rotation is
    // harmless, because it has never left this machine.
    if call.machine.keys().successor()?.is_none()
        && call.machine.group_files().has_signed_successor(&group)?
    {
        return Err(ExtraError::RotatesBesideDraft.into());
    }

    check_caught_up(call, &group)?;
    Ok(true)
}

/// Signs and adopts the version in which `new` replaces `old` among the admins.
pub fn pass_role(call: &Call, old: KeyFile, new: KeyFile) -> Result<Document> {
    let changes = Changes {
        admins: vec![new.attester()],
        remove: vec![old.attester().to_string()],
        ..Changes::default()
    };
    let mut draft = Admin::open(call)?.draft(&changes, &Additions::default())?;

    call.machine.group_files().remember_signature(&draft)?;
    for key in [old, new] {
        let key = call.machine.unlock(key)?;
        draft.add_signature(key.attester(), key.sign_message(&draft.message())?)?;
    }

    call.join(call.plan_join(draft.clone(), None)?.without_agreeing())?;
    Ok(draft)
}

fn is_admin(group: &Document, key: AttesterKey) -> bool {
    group.terms().admins.contains(&key)
}
