//! Remembers the groups that the user has left, so that no other group's namesake replaces their
//! programs.
//!
//! A further group's program has that group in its generation. The first group's programs get their
//! record only here, because earlier releases must be able to read the generations of such a store.

use std::{collections::BTreeSet, io, path::Path};

use local::records::Records;
use protocol::{id::GroupId, key::AttesterKey};
use run::profile::Installed;
use serde::{Deserialize, Serialize};
use trust::group::Document;

#[derive(Default, Serialize, Deserialize)]
struct Former {
    /// The last admins. A document only claims the id of its first version.
    admins: Vec<AttesterKey>,
    /// The fingerprints of the programs that the group has supplied as the first one.
    programs: BTreeSet<String>,
}

fn file(owner: &Path) -> Records {
    Records(owner.join("left.json"))
}

/// The id under which the programs of a group are kept whose document was damaged.
const UNKNOWN: GroupId = GroupId::from_bytes([0; 32]);

pub(super) fn exist(owner: &Path) -> bool {
    file(owner).0.exists()
}

pub(super) fn remember(
    owner: &Path,
    group: Option<&Document>,
    programs: BTreeSet<String>,
) -> io::Result<()> {
    let id = group.map_or(UNKNOWN, Document::first);
    file(owner).change::<Former, _>(|all| {
        let former = all.entry(id.to_string()).or_default();
        former.admins = group.map(|group| group.terms().admins.clone()).unwrap_or_default();
        former.programs.extend(programs);
    })
}

pub(super) fn group_of(owner: &Path, program: &Installed) -> io::Result<Option<GroupId>> {
    let fingerprint = program.fingerprint();
    let mut all = file(owner).read::<Former>()?.into_iter();
    let found = all.find(|(_, former)| former.programs.contains(&fingerprint));
    Ok(found.map(|(id, _)| id.parse().unwrap_or(UNKNOWN)))
}

/// Lets a program follow the first group, from which the user has just installed the same bytes.
pub(crate) fn forget_program(owner: &Path, program: &Installed) -> io::Result<()> {
    if group_of(owner, program)?.is_none() {
        return Ok(());
    }

    let fingerprint = program.fingerprint();
    file(owner).change::<Former, _>(|all| {
        for former in all.values_mut() {
            former.programs.remove(&fingerprint);
        }
    })
}

/// Returns `true` if a document has the id of a former group, but none of its admins' signatures.
pub(super) fn is_impostor(owner: &Path, document: &Document) -> io::Result<bool> {
    let former = file(owner).read::<Former>()?.remove(&document.first().to_string());
    let is_first_version = document.id() == document.first();
    Ok(former.is_some_and(|former| {
        !is_first_version && !former.admins.iter().any(|admin| document.is_signed_by(admin))
    }))
}
