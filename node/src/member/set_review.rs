//! Examines the sets that a member acknowledges (SPEC §24.8). An acknowledgement only makes a set
//! public, so a person must hear of anything that keeps them from reviewing it.

use std::{sync::Arc, time::Duration};

use attest::{agreement::Agreement, confirmed_sets, group::Membership, summary::Acknowledged};
use protocol::name::Name;
use store::Store;
use trust::group::{Chain, Document, PackageSet};

use super::cataloguing;
use crate::machine::{
    Call, Error, Result,
    notice::{Notice, SetAlert, SetFault},
};

/// Time for which a member is alerted to a set that had no delay. It is the usual delay.
const HURRY_ALERT_TIME: Duration = Duration::from_hours(3 * 24);

/// Sends a notice for each alert of [`review`].
pub(crate) fn warn(call: &Call, store: &Arc<Store>, member: &Name) -> Result<()> {
    for alert in review(call, store, member)? {
        call.machine.tell(Notice::SetAlert(&alert));
    }
    Ok(())
}

/// Like [`warn`], for a key from a file, if it is about to acknowledge the group's last version.
pub(crate) fn warn_if_new(
    call: &Call,
    store: &Arc<Store>,
    chain: &Chain,
    member: &Name,
) -> Result<()> {
    let signed = acknowledgements(&call.read_only_view(chain.current()), store, chain, member)?;
    if signed.iter().any(|entry| entry.version == chain.current().acknowledgement()) {
        return Ok(());
    }
    warn(call, store, member)
}

/// Like [`review`], if this machine is a member.
pub fn review_own(call: &Call, store: &Arc<Store>) -> Result<Vec<SetAlert>> {
    let Some(group) = call.machine.group()? else { return Ok(Vec::new()) };
    let Some(name) = group.member(&call.machine.keys().attesters()?) else { return Ok(Vec::new()) };
    review(call, store, name)
}

/// Returns the faults of the sets that the group lists. An offline call examines no new set.
fn review(call: &Call, store: &Arc<Store>, member: &Name) -> Result<Vec<SetAlert>> {
    let Some(Membership { chain, .. }) = call.machine.group_file().read()? else {
        return Ok(Vec::new());
    };
    let reader = call.read_only_view(chain.current());
    let acknowledgements = acknowledgements(&reader, store, &chain, member)?;
    let known = last_own_version(call, &chain)?;

    let mut alerts = Vec::new();
    for set in &chain.current().terms().packages {
        let alert = |fault| SetAlert { set: set.nar, fault };
        alerts.extend(content_fault(&reader, set)?.map(alert));

        let announced = announcement(&chain, set).filter(|number| *number > known);
        if announced
            .is_some_and(|number| is_unreviewed(set, number, &acknowledgements, attest::now()))
        {
            alerts.push(alert(SetFault::Unreviewed));
        }
    }
    Ok(alerts)
}

/// Returns the number of the last version that needs no alert: that of the member's first link, or
/// a later one that the member has both signed and chosen.
fn last_own_version(call: &Call, chain: &Chain) -> Result<u64> {
    let (home, keys) = (call.machine.home(), call.machine.keys());
    let mut own = keys.attesters()?;
    own.extend(keys.admin()?.map(|key| key.attester()));

    let chosen = confirmed_sets::read(home, chain)?.chosen(chain);
    if own.iter().any(|key| chosen.is_signed_by(key)) {
        return Ok(chosen.terms().number);
    }
    Ok(Agreement::read(home, chain)?.linked(chain).terms().number)
}

fn acknowledgements(
    call: &Call,
    store: &Arc<Store>,
    chain: &Chain,
    member: &Name,
) -> Result<Vec<Acknowledged>> {
    let trust = call.judgement(store, None)?;
    let mut keys = trust.voters().keys_of(member);
    if trust.roster().get(member).is_none() {
        keys = call.machine.keys().attesters()?;
    }

    let mut all = Vec::new();
    for key in keys {
        let summary = trust.summary(&key, chain.current(), call.machine.cache())?;
        all.extend(summary.acknowledgements.into_values());
    }
    Ok(all)
}

/// Compares a set with its catalogue. The result is cached, because neither can change.
fn content_fault(call: &Call, set: &PackageSet) -> Result<Option<SetFault>> {
    let cache = call.machine.cache();
    let key = format!("review of {:?} {:?}", set.id(), call.machine.home());
    if let Some(name) = cache.get(key.as_bytes()) {
        let name = String::from_utf8_lossy(&name);
        return Ok(name.strip_prefix('!').map(|name| SetFault::Catalogue(name.into())));
    }
    if call.is_offline() {
        return Ok(None);
    }

    match call.set_tree(set).and_then(|_| cataloguing::difference(call, set)) {
        Ok(difference) => {
            let saved = difference.as_ref().map_or("=".into(), |name| format!("!{name}"));
            cache.put(key.as_bytes(), saved.as_bytes());
            Ok(difference.map(SetFault::Catalogue))
        }
        Err(Error::Interrupted) => Err(Error::Interrupted),
        Err(cause) => Ok(Some(SetFault::Unavailable(cause))),
    }
}

/// Returns the number of the version that has given a set its date. Returns `None` if the set was
/// due before that version, which then has only declared it urgent.
fn announcement(chain: &Chain, set: &PackageSet) -> Option<u64> {
    let has_date = |version: &Document| {
        version
            .terms()
            .packages
            .iter()
            .any(|listed| (listed.nar, listed.from) == (set.nar, set.from))
    };
    let before = chain.versions().iter().rfind(|version| !has_date(version))?;
    (before.packages(set.from).nar != set.nar).then_some(before.terms().number + 1)
}

/// Returns `true` if a member has recently learned of the version `announced`, and its set was due
/// by then.
fn is_unreviewed(set: &PackageSet, announced: u64, own: &[Acknowledged], now: u64) -> bool {
    let later = own.iter().filter(|entry| entry.version.number >= announced);
    let seen = later.map(|entry| entry.time).min().unwrap_or(now);
    set.from <= seen && now.saturating_sub(seen) < HURRY_ALERT_TIME.as_secs()
}
