//! The invariants that must hold for all honest nodes. They are checked from outside the nodes,
//! after each event that could violate them, or at the end.
//!
//! This module counts the votes a second time, from the data on a node's disk. It does not use the
//! ledger, the policies or the verdicts of `trust`, so every result is confirmed by two independent
//! implementations.

use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};

use protocol::{
    evidence::UnverifiedEvidence,
    id::ActionId,
    key::AttesterKey,
    output::Outputs,
    statement::{Attestation, Body, Statement},
};
use replication::{Misbehaviour, Status, limits};
use trust::{limits::REBUILD_QUEUE_MAX, verdict::Side};

use crate::{
    builds::{Execution, archive},
    node::{GossipContent, GossipMessage, Node},
    notary::SignatureCache,
    scenario::{Accepted, Attribute, Expect, Fooled, ProofRule},
};

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// A node's state machine panics, or one of its own invariants does not hold.
    #[error("the state machine of n{node} panics: {message}")]
    Panic { node: usize, message: String },
    /// An internal invariant of the `trust` ledger does not hold. The panic message that precedes
    /// this error identifies the invariant.
    #[error("the ledger of n{node} breaks an invariant for {action}")]
    Ledger { node: usize, action: ActionId },
    /// A node accepts wrong outputs, even though there are too few liars to satisfy its policy.
    #[error("n{node} accepts wrong outputs of {action}")]
    Wrong { node: usize, action: ActionId },
    /// A node accepts outputs, although too few voters have attested them.
    #[error(
        "n{node} accepts outputs of {action} with {have} votes, but the policy requires {need}"
    )]
    Quorum {
        node: usize,
        action: ActionId,
        /// Number of voters that attested the outputs.
        have: usize,
        /// Number of voters that the policy requires.
        need: usize,
    },
    /// A key's vote is counted even though the node has a proof that the key equivocated.
    #[error(
        "n{node} counts the vote of {attester} about {action}, although it has a proof of equivocation"
    )]
    Equivocator { node: usize, action: ActionId, attester: AttesterKey },
    /// A key's vote is counted even though the node knows that the key was revoked before the vote.
    #[error(
        "n{node} counts the vote of {attester} about {action}, although the key is revoked from entry {since} on"
    )]
    Revoked {
        node: usize,
        action: ActionId,
        attester: AttesterKey,
        /// The sequence number from which the key's statements no longer count.
        since: u64,
    },
    /// A node accepts two different outputs of the same action.
    #[error("n{node} accepts two different outputs of {action}")]
    Two { node: usize, action: ActionId },
    /// An honest builder has signed two contradictory statements.
    #[error("{attester} equivocated, although its builder is honest")]
    HonestEquivocator { attester: AttesterKey },
    /// A node has relayed gossip that is forged or cannot be decoded.
    #[error("n{node} passes on forged or invalid gossip")]
    Relayed { node: usize },
    /// A node publishes gossip more often than gossipsub allows.
    #[error("n{node} publishes gossip twice within {millis} ms")]
    Hasty {
        node: usize,
        /// The time between the two messages, in milliseconds.
        millis: u64,
    },
    /// A node has disconnected an honest peer for misbehaviour.
    #[error("n{node} disconnects the honest node n{other}: {why:?}")]
    Innocent {
        node: usize,
        /// The honest peer.
        other: usize,
        why: Misbehaviour,
    },
    /// A limit is exceeded.
    #[error("n{node} has {count} {what}, but the limit is {limit}")]
    LimitExceeded {
        node: usize,
        /// A description of the items that are counted.
        what: &'static str,
        count: u64,
        limit: u64,
    },
    /// At the end, the honest nodes do not form a connected network.
    #[error("no path of honest nodes connects n{node} and n0")]
    Apart { node: usize },
    /// At the end, two nodes have different entries in a feed that both of them follow.
    #[error(
        "n{node} and n{other} have different feeds of {attester}, with {len} and {other_len} entries"
    )]
    Differ {
        node: usize,
        other: usize,
        attester: AttesterKey,
        /// Number of entries at `node`.
        len: u64,
        /// Number of entries at `other`.
        other_len: u64,
    },
    /// At the end, a node has too few or too many proofs of equivocation.
    #[error("n{node} has proofs against {known} builders, but {expected} equivocated")]
    Proofs {
        node: usize,
        /// Number of builders against which the node has such a proof.
        known: usize,
        /// Number of builders that equivocated.
        expected: usize,
    },
    /// At the end, a node has accepted the outputs of too few or too many actions.
    #[error("n{node} accepts the outputs of {accepted} actions, but should accept {expected}")]
    Stuck {
        node: usize,
        /// Number of actions whose outputs are accepted.
        accepted: usize,
        /// Number of actions whose outputs should be accepted.
        expected: usize,
    },
    /// At the end, a node is still missing some of the archives that it accepted.
    #[error("n{node} lacks {lacking} archives that it has accepted")]
    Unfetched {
        node: usize,
        /// Number of missing archives.
        lacking: usize,
    },
    /// At the end, too many copied votes are still being counted.
    #[error("{share} thousandths of all copied votes count, but at most {most} may")]
    Copies {
        /// The share of copied votes that count, in thousandths.
        share: u64,
        /// The maximum share that is allowed, in thousandths.
        most: u64,
    },
    /// At the end, no node has accepted wrong outputs, although there are enough liars to fool a
    /// node.
    #[error("no node accepted wrong outputs, although there are enough liars")]
    NotFooled,
}

/// Checks the part of a node's ledger that concerns an action.
pub(crate) fn check_ledger(number: usize, node: &Node, action: &ActionId) -> Result<(), Violation> {
    catch_unwind(AssertUnwindSafe(|| node.judge.check_ledger(action)))
        .map_err(|_| Violation::Ledger { node: number, action: *action })
}

/// Checks that a node is right to accept these outputs.
pub(crate) fn check_accepted(
    number: usize,
    node: &Node,
    action: &ActionId,
    outputs: &Outputs,
    truth: Option<&Outputs>,
    fooled: Fooled,
) -> Result<(), Violation> {
    let action = *action;
    let sides = node.judge.verdict(&action).reasoning.sides;
    check_votes(number, node, &action, &sides)?;
    if sides.iter().filter(|side| side.met).count() > 1 {
        return Err(Violation::Two { node: number, action });
    }
    let need = node.judge.rules().settings.at_least;
    let have = count_voters(node, &action, outputs);
    if have < need {
        return Err(Violation::Quorum { node: number, action, have, need });
    }
    if let Some(previous) = node.judge.accepted.get(&action)
        && previous != outputs
        && count_voters(node, &action, previous) >= need
    {
        return Err(Violation::Two { node: number, action });
    }
    if fooled == Fooled::Never && truth != Some(outputs) {
        return Err(Violation::Wrong { node: number, action });
    }
    Ok(())
}

/// Checks that no vote on an action comes from a key against which the node has a proof.
fn check_votes(
    number: usize,
    node: &Node,
    action: &ActionId,
    sides: &[Side],
) -> Result<(), Violation> {
    let action = *action;
    for vote in sides.iter().flat_map(|side| &side.votes) {
        let Some(attester) = vote.key else { continue };
        if node.disk.has_equivocated(&attester) {
            return Err(Violation::Equivocator { node: number, action, attester });
        }
        if let Some(since) =
            node.disk.revoked_from(&attester).filter(|since| vote.seq >= Some(*since))
        {
            return Err(Violation::Revoked { node: number, action, attester, since });
        }
    }
    Ok(())
}

/// Returns the number of voters that attested these outputs, according to the data on the node's
/// disk. Keys linked by succession count as a single voter. If the policy requires different
/// operators or architectures, voters with the same operator or architecture are counted only once.
fn count_voters(node: &Node, action: &ActionId, outputs: &Outputs) -> usize {
    let rules = node.judge.rules();
    let mut agreeing = 0;
    let mut values = vec![BTreeSet::new(); rules.settings.distinct.len()];
    for (key, named) in &rules.attesters {
        let attestations: Vec<(&AttesterKey, &Attestation)> =
            keys(node, *key).iter().flat_map(|key| attestations_of(node, action, key)).collect();
        let Some((key, last)) = attestations.last() else { continue };
        if attestations.iter().any(|(_, built)| built.outputs != *outputs)
            || !has_required_proof(node, key, last)
        {
            continue;
        }
        agreeing += 1;
        for (attribute, values) in rules.settings.distinct.iter().zip(&mut values) {
            values.insert(match attribute {
                Attribute::Operator => named.operator.clone(),
                Attribute::Arch => last.platform.arch.clone(),
            });
        }
    }
    values.iter().map(BTreeSet::len).fold(agreeing, usize::min)
}

/// Returns the valid attestations that a key has signed for an action, in order.
fn attestations_of<'n>(
    node: &'n Node,
    action: &ActionId,
    key: &AttesterKey,
) -> Vec<(&'n AttesterKey, &'n Attestation)> {
    let statements =
        node.disk.statements_about(action).iter().map(|entry| entry.signed.statement());
    let statements_of_key =
        statements.filter(|statement| statement.attester == *key && is_valid(node, statement));
    let attestations = statements_of_key.filter_map(|statement| match &statement.body {
        Body::Built(built) => Some((&statement.attester, built)),
        _ => None,
    });
    attestations.collect()
}

fn is_valid(node: &Node, statement: &Statement) -> bool {
    let (attester, disk) = (&statement.attester, &node.disk);
    !disk.has_equivocated(attester)
        && disk.revoked_from(attester).is_none_or(|since| statement.seq < since)
}

/// Returns a key and all of its successors.
fn keys(node: &Node, first: AttesterKey) -> Vec<AttesterKey> {
    let mut keys = vec![first];
    // A succession is always the last entry in a feed.
    let next = |key: &AttesterKey| {
        let last = node.disk.entries(key).last()?.signed.statement();
        match last.body {
            Body::Succeed { successor, .. } if is_valid(node, last) => Some(successor),
            _ => None,
        }
    };
    while let Some(key) = keys.last().and_then(next).filter(|key| !keys.contains(key)) {
        keys.push(key);
    }
    keys
}

fn has_required_proof(node: &Node, attester: &AttesterKey, built: &Attestation) -> bool {
    let execution = node.judge.execution(&built.action).filter(|own| own.outputs == built.outputs);
    let expected = execution
        .and_then(|own| own.transcript)
        .map(|transcript| transcript.execution_proof(attester, &built.action));
    match (built.execution_proof, expected) {
        (Some(proof), Some(expected)) => proof == expected,
        (Some(_), None) => node.judge.rules().settings.execution_proof != ProofRule::Verified,
        (None, _) => node.judge.rules().settings.execution_proof == ProofRule::Any,
    }
}

/// Checks that a gossip message may be relayed.
pub(crate) fn relayed(
    node: usize,
    message: &GossipMessage,
    signatures: &mut SignatureCache,
) -> Result<(), Violation> {
    let good = |item: &UnverifiedEvidence| signatures.verify(item).is_some();
    match &message.content {
        GossipContent::Feeds(Some(gossip)) if gossip.0.iter().all(good) => Ok(()),
        GossipContent::RebuildRequest(Some(request))
            if signatures.verify_rebuild_request(request) =>
        {
            Ok(())
        }
        GossipContent::Feeds(_) | GossipContent::RebuildRequest(_) => {
            Err(Violation::Relayed { node })
        }
    }
}

/// Checks the limits on data from other nodes: unfollowed feeds, rebuild requests, and a
/// rebuilder's queue. `Replicator::check` does not enforce these limits, because a node's owner is
/// allowed to exceed them.
pub(crate) fn check_limits(
    node: usize,
    status: &Status,
    requests: usize,
    queue: usize,
) -> Result<(), Violation> {
    // Evidence that is already being verified when a limit is reached is still stored. It can come
    // from gossip or from responses.
    let pending_gossip = limits::VERIFICATIONS_MAX * limits::GOSSIP_ITEMS_MAX;
    let pending_feeds = pending_gossip + limits::FEED_REQUESTS_MAX;
    let unknown_feeds = limits::UNKNOWN_BYTES_MAX / limits::UNKNOWN_FEED_BYTES_MIN;
    for (what, count, limit) in [
        ("bytes of unknown keys", status.unknown_bytes, limits::UNKNOWN_BYTES_MAX),
        ("feeds", status.feeds as u64, (status.followed + pending_feeds) as u64 + unknown_feeds),
        (
            "rebuild requests",
            requests as u64,
            (status.followed + limits::UNKNOWN_REBUILD_REQUESTS_MAX) as u64,
        ),
        ("actions to rebuild", queue as u64, REBUILD_QUEUE_MAX as u64),
    ] {
        if count > limit {
            return Err(Violation::LimitExceeded { node, what, count, limit });
        }
    }
    Ok(())
}

/// Checks the expected result at the end of the recovery phase. `fooled` is `true` if any honest
/// node has ever accepted wrong outputs.
pub(crate) fn check_result(
    nodes: &[Node],
    truth: &[Execution],
    expect: &Expect,
    fooled: bool,
) -> Result<(), Violation> {
    let honest: Vec<usize> =
        (0..nodes.len()).filter(|n| nodes[*n].honest && !nodes[*n].gone).collect();
    let Some(first) = honest.first() else { return Ok(()) };
    check_connected(nodes, *first, &honest)?;
    for node in &honest {
        check_same_feeds(nodes, *first, *node)?;
        let known = &nodes[*node].judge.rules().attesters;
        let known = known.keys().filter(|key| nodes[*node].disk.has_equivocated(key)).count();
        if known != expect.equivocators {
            return Err(Violation::Proofs { node: *node, known, expected: expect.equivocators });
        }
        check_node_result(*node, &nodes[*node], truth, expect)?;
    }
    let wrong = |node: usize| {
        let accepted = &nodes[node].judge.accepted;
        let is_wrong =
            |of: &&Execution| accepted.get(&of.action).is_some_and(|outputs| *outputs != of.truth);
        truth.iter().find(is_wrong).map(|execution| (node, execution.action))
    };
    match (expect.fooled, honest.into_iter().find_map(wrong)) {
        (Fooled::Meanwhile, None) if !fooled => Err(Violation::NotFooled),
        (Fooled::Finally, None) => Err(Violation::NotFooled),
        (Fooled::Finally, Some(_)) | (_, None) => Ok(()),
        (_, Some((node, action))) => Err(Violation::Wrong { node, action }),
    }
}

fn check_connected(nodes: &[Node], first: usize, honest: &[usize]) -> Result<(), Violation> {
    let mut reached = BTreeSet::from([first]);
    let mut queue = vec![first];
    while let Some(node) = queue.pop() {
        let others = nodes[node].links.keys().filter(|other| nodes[**other].honest);
        queue.extend(others.copied().filter(|other| reached.insert(*other)));
    }
    match honest.iter().find(|node| !reached.contains(node)) {
        Some(node) => Err(Violation::Apart { node: *node }),
        None => Ok(()),
    }
}

/// Checks that two nodes have the same entries in all feeds that either of them follows. If a key
/// has equivocated, it is enough for both nodes to have a proof.
fn check_same_feeds(nodes: &[Node], other: usize, node: usize) -> Result<(), Violation> {
    for attester in nodes[node].replicator.followed().union(nodes[other].replicator.followed()) {
        let (head, other_head) =
            (nodes[node].disk.announced_head(attester), nodes[other].disk.announced_head(attester));
        let has_equivocated = [node, other].map(|n| nodes[n].disk.has_equivocated(attester));
        if head != other_head && has_equivocated != [true, true] {
            let (len, other_len) = (head.len, other_head.len);
            return Err(Violation::Differ { node, other, attester: *attester, len, other_len });
        }
    }
    Ok(())
}

/// Checks that the share of copied votes being counted is within the limit. Out of `all` copied
/// votes, `counting` are counted.
pub(crate) fn check_copies(counting: u64, all: u64, expect: &Expect) -> Result<(), Violation> {
    let (share, most) = (counting * 1000 / all.max(1), expect.copies.unwrap_or(1000));
    if share > most { Err(Violation::Copies { share, most }) } else { Ok(()) }
}

fn check_node_result(
    number: usize,
    node: &Node,
    truth: &[Execution],
    expect: &Expect,
) -> Result<(), Violation> {
    let accepted = &node.judge.accepted;
    for action in accepted.keys() {
        check_votes(number, node, action, &node.judge.verdict(action).reasoning.sides)?;
    }
    let count = truth.iter().filter(|execution| accepted.contains_key(&execution.action)).count();
    let expected = match expect.accepted {
        Accepted::All => truth.len(),
        Accepted::Some => count,
        Accepted::None => 0,
    };
    if count != expected {
        return Err(Violation::Stuck { node: number, accepted: count, expected });
    }
    let lacking = accepted.values().filter(|outputs| !node.disk.nars.contains(&archive(outputs)));
    let lacking = lacking.count();
    if expect.fetched && lacking > 0 {
        return Err(Violation::Unfetched { node: number, lacking });
    }
    Ok(())
}
