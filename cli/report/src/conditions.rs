//! The one list of everything that needs the attention of a machine's operator. The setting `alert`,
//! `/health`, the metrics, `assize node status` and `assize doctor` all show it.
//!
//! Most conditions are found anew each time, which also works on a full disk. `records.rs` has those
//! that only the running node can find.

mod group;
mod kinds;
pub mod records;

use std::sync::Arc;

use node::{
    attest::{self, AttestError},
    control::NodeClient,
    daemon::FREE_BYTES_MIN,
    machine::notice::{SetAlert, SetFault},
    machine::{Call, notice::FalseEntry},
    member::set_review,
};
use platform::files::free_space;
use protocol::plain::escape_line;
use store::Store;

pub use self::kinds::{Condition, Kind};
use crate::{
    exit::{CliError, Code, signing_hint},
    file::DISK_FREE_MIN,
    output,
    statements::describe_invalidation,
};

/// Free disk space below which any node fails, in bytes. This is the size of one journal segment.
const DISK_FULL_BYTES: u64 = 64 << 20;

/// Returns the current conditions, with the outages first. Asks no peer.
pub fn list(call: &Call, store: &Arc<Store>) -> Vec<Condition> {
    let call = call.unattended().within_store();
    let mut checks = vec![key(&call, store), group::check(&call, store)];
    // A running node examines the sets itself, and records what it finds.
    if NodeClient::connect(call.machine.home()).is_err() {
        let alerts = set_review::review_own(&call, store).map_err(CliError::from);
        checks.push(alerts.map(|alerts| alerts.iter().map(set_alert).collect()));
    }
    complete(&call, checks)
}

/// Like [`list`], for a command that must also work while the store cannot be opened.
pub fn open_and_list(call: &Call) -> Vec<Condition> {
    match call.machine.store() {
        Ok(store) => list(call, &store),
        Err(error) => complete(call, vec![Err(error.into())]),
    }
}

/// Adds the conditions that need no open store. A check that has failed is a condition too.
fn complete(call: &Call, mut checks: Vec<Result<Vec<Condition>, CliError>>) -> Vec<Condition> {
    let home = call.machine.home();
    // Without a node, nothing keeps the records up to date.
    if NodeClient::connect(home).is_ok() {
        checks.push(records::read(home).map_err(CliError::from));
    }

    let mut all = Vec::from_iter(disk(call));
    for check in checks {
        match check {
            Ok(found) => all.extend(found),
            Err(error) => {
                let remedy =
                    "make sure that the disk has room, restart the node, and run `assize doctor`";
                all.push(Condition::new(Kind::Store, error.summary().0, remedy));
            }
        }
    }
    all.sort_by_key(|condition| condition.kind);
    all.dedup();
    all
}

fn key(call: &Call, store: &Store) -> Result<Vec<Condition>, CliError> {
    let keys = call.machine.keys();
    let Some(attester) = keys.attester()? else { return Ok(Vec::new()) };

    if let Some(why) = attest::invalidation_of_next(store, &attester)? {
        let fact = format!("this machine cannot vote: {}", describe_invalidation(why));
        let remedy = signing_hint(&AttestError::Void { attester, why });
        return Ok(vec![Condition::new(Kind::Key, fact, remedy).about(attester)]);
    }
    let Some(doubt) = keys.doubt()? else { return Ok(Vec::new()) };
    Ok(vec![Condition::new(Kind::Key, doubt, signing_hint(&doubt.into()))])
}

fn disk(call: &Call) -> Option<Condition> {
    let free = free_space(call.machine.home())?;
    let has_group = call.machine.group_file().path().exists();
    let remedy = "run `assize store gc`, or make room on the disk";
    let size = output::bytes(free);

    if free < DISK_FULL_BYTES {
        Some(Condition::new(Kind::FullDisk, format!("the disk is full: {size} free"), remedy))
    } else if free < FREE_BYTES_MIN && has_group {
        let fact = format!(
            "the disk has only {size} free, so the node neither builds nor downloads for its group"
        );
        Some(Condition::new(Kind::FullDisk, fact, remedy))
    } else if free < DISK_FREE_MIN {
        Some(Condition::new(Kind::LowDisk, format!("the disk has only {size} free"), remedy))
    } else {
        None
    }
}

pub fn false_entry(entry: &FalseEntry) -> Condition {
    let FalseEntry { member, package, .. } = entry;
    let fact = format!(
        "{member} has signed a result for `{}` that does not follow from the set and their votes",
        escape_line(package)
    );
    let remedy = format!(
        "users now check every step; an admin removes the member with `assize group change --remove {member}`"
    );
    Condition::new(Kind::Dissent, fact, remedy).about(format!("entry {member} {package:?}"))
}

pub fn set_alert(SetAlert { set, fault }: &SetAlert) -> Condition {
    let (kind, fact) = match fault {
        SetFault::Unavailable(cause) => {
            let (cause, _) = CliError::from_error(Code::Failed, cause).summary();
            ("unavailable", format!("this member cannot get the package set {set}: {cause}"))
        }
        SetFault::Catalogue(name) => (
            "catalogue",
            format!("the catalogue of the package set {set} differs from it about `{name}`"),
        ),
        SetFault::Unreviewed => (
            "unreviewed",
            format!(
                "the package set {set} was already due when this member first saw it, so nobody may have reviewed it"
            ),
        ),
    };
    let remedy = format!(
        "ask an admin by another channel, who can withdraw it with `assize group change --remove {set}`"
    );
    Condition::new(Kind::Set, escape_line(&fact), remedy).about(format!("{kind} {set}"))
}
