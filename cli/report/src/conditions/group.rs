//! Finds the reasons why the store's group accepts nothing, or soon will not.

use std::{sync::Arc, time::Duration};

use node::{
    attest::{self, news::Obstacle},
    control::NodeClient,
    judgement::TrustStateError,
    machine::{Call, Standing},
    net::tickets,
};
use store::Store;
use trust::{date::Day, group::Document, policy::Policy};

use super::kinds::{Condition, Kind};
use crate::{
    agreement::{self, Awaited},
    exit::CliError,
    output,
};

/// Time before a document's end from which operators are warned. Several admins may have to sign.
const EXPIRY_NOTICE: Duration = Duration::from_hours(45 * 24);

const RENEW: &str = "an admin must renew it with `assize group change`";

pub(super) fn check(call: &Call, store: &Arc<Store>) -> Result<Vec<Condition>, CliError> {
    let Some(standing) = call.standing(store)? else { return Ok(Vec::new()) };
    let document = &standing.document;
    let mut found = Vec::from_iter(address(call, document)?);

    if call.machine.group_files().split()?.is_some() {
        let fact =
            "the group has split, because its admins have signed two successors of one version";
        found.push(Condition::new(Kind::Split, fact, agreement::END_SPLIT));
    }
    for (name, obstacle) in &standing.trust.obstacles {
        if let Obstacle::Future = obstacle {
            let fact = format!("{name} has a signature from the future");
            found.push(
                Condition::new(
                    Kind::Clock,
                    fact,
                    "correct this machine's clock, or ask them to correct theirs",
                )
                .about(name),
            );
        }
    }

    if let Err(expired) = document.check_expiry(attest::now()) {
        found.push(Condition::new(
            Kind::Expired,
            expired,
            format!("if this machine's clock is right, {RENEW}"),
        ));
        return Ok(found);
    }
    if document.check_expiry(attest::now() + EXPIRY_NOTICE.as_secs()).is_err() {
        let fact =
            format!("the group's document expires on {}", Day::from_time(document.terms().expires));
        found.push(Condition::new(Kind::Expiring, fact, RENEW));
    }
    found.extend(quorum(&standing)?);
    for Awaited { subject, fact, remedy } in agreement::awaited(call, &standing)? {
        found.push(Condition::new(Kind::Agreement, fact, remedy).about(subject));
    }
    Ok(found)
}

/// Warns once the members that a quorum needs have been silent for two thirds of `fresh`.
fn quorum(Standing { document, trust, .. }: &Standing) -> Result<Option<Condition>, CliError> {
    let voters = trust.voters();
    let remedy = |policy: &Policy| {
        let absent = policy.stale(voters).into_iter().chain(voters.ineligible().keys());
        format!(
            "ask {} to run `assize node start`, or replace them with `assize group change`",
            output::list(absent)
        )
    };
    if !trust.policy().has_quorum(voters) {
        let mut dropped = Vec::from_iter(voters.ineligible().keys());
        dropped.retain(|name| {
            let [own, listed] = [trust.roster(), document.members()]
                .map(|roster| roster.get(name).map(|builder| builder.expired(attest::now())));
            own == Some(true) && listed == Some(false)
        });
        if !dropped.is_empty() {
            let fact = format!(
                "you have stopped counting {}, so no quorum is possible",
                output::list(dropped)
            );
            let remedy = "ask the group's admins to replace them, or count one again with `assize trust add NAME KEY --replace`";
            return Ok(Some(Condition::new(Kind::NoQuorum, fact, remedy)));
        }

        let fact =
            "the group has no quorum: too few members have signed recently, so nothing is accepted";
        return Ok(Some(Condition::new(Kind::NoQuorum, fact, remedy(trust.policy()))));
    }
    if !trust.policy().has_agreed_quorum(voters) {
        let fact = "the rule that you agreed to can no longer be met";
        return Ok(Some(Condition::new(Kind::NoQuorum, fact, agreement::REVIEW).about("agreed")));
    }

    let fresh = trust.policy().package_policies().find_map(|part| part.fresh()).unwrap_or_default();
    let soon = attest::now()..attest::now().saturating_add(fresh.as_secs() / 3);
    let signed = document.members().iter().filter_map(|(name, _)| voters.as_of(name));
    let mut ends = Vec::from_iter(signed.map(|time| time.saturating_add(fresh.as_secs() + 1)));
    ends.sort_unstable();

    for end in ends.into_iter().filter(|end| soon.contains(end)) {
        let then = Policy::compile(&document.terms().policy, trust.roster(), end)
            .map_err(TrustStateError::Policy)?;
        if !then.has_quorum(voters) {
            let fact = format!(
                "the group's quorum expires on {}, and users then get nothing",
                Day::from_time(end)
            );
            return Ok(Some(Condition::new(Kind::QuorumEnding, fact, remedy(&then))));
        }
    }
    Ok(None)
}

fn address(call: &Call, document: &Document) -> Result<Option<Condition>, CliError> {
    let Ok(node) = NodeClient::connect(call.machine.home()) else { return Ok(None) };
    // A node that is stopping has no address.
    let Ok(status) = call.block_on(node.status())? else { return Ok(None) };
    let fact = "the group lists this node at another address";
    let remedy =
        "an admin must pass the ticket from `assize peer invite` to `assize group change --node`";
    Ok(tickets::has_moved(document, &status).then(|| Condition::new(Kind::Network, fact, remedy)))
}
