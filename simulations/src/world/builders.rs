//! The builders, and the results that they attest: the truth, a lie, or both.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    evidence::{Revocation, UnverifiedEvidence},
    execution_proof::ExecutionProof,
    feed::Head,
    id::{ActionId, NarHash},
    key::{AttesterKey, Context, Signature, SigningKey},
    name::Name,
    output::Outputs,
    statement::{Attestation, Body, Platform, Signed, Statement, succession},
};
use replication::Input;

use super::{Event, World, Write, short};
use crate::{
    builds::{Execution, archive, outputs},
    faults::FaultEvent,
    judge::{RosterEntry, VERDICT_TIME},
    node::GossipMessage,
    notary::{VerifiedEvidence, VerifiedStatement},
    scenario::{BuilderGroup, BuilderKind, Scenario, x86_64},
    variant::Variant,
};

/// The suffix that determines the wrong outputs. All colluding builders share it, so their outputs
/// are identical.
pub(super) const LIE: &str = " and a lie";

/// Delay before a builder retries an operation, in milliseconds.
const RETRY_DELAY: u64 = 3_000;

/// A builder, which runs on the node with the same index.
#[derive(Debug)]
pub(super) struct Builder {
    pub(super) name: Name,
    pub(super) attester: AttesterKey,
    /// Earlier keys of this builder, which have been succeeded by the current one.
    earlier_keys: Vec<AttesterKey>,
    pub(super) kind: BuilderKind,
    operator: Name,
    platform: Platform,
    pub(super) key: SigningKey,
    /// `true` while the builder's last statement is being written to disk. `job` is the work that
    /// the statement is about.
    pub(super) writing: bool,
    job: Job,
    /// Sequence number of the first entry that a thief signed.
    stolen_from: Option<u64>,
    /// Actions whose results this builder has copied, or is about to copy.
    copied: BTreeSet<ActionId>,
    /// An equivocator's second feed, which contradicts the first. `halves` records for each
    /// known peer whether it is shown this feed.
    pub(super) fork: Vec<Arc<VerifiedStatement>>,
    halves: BTreeMap<usize, bool>,
}

/// Work that a builder completes by signing a statement.
#[derive(Debug, Clone, Copy)]
enum Job {
    /// Executes the action with this index.
    Build { index: usize },
    /// Switches to a new key.
    Succeed,
}

/// Returns the builders and rebuilders of a scenario.
pub(super) fn create_builders(scenario: &Scenario) -> Vec<Builder> {
    let rebuilders = BuilderGroup {
        count: scenario.rebuilders,
        kind: BuilderKind::Rebuild,
        operator: None,
        arch: x86_64(),
    };
    let kinds = scenario.builder.iter().chain([&rebuilders]);
    let kinds = kinds.flat_map(|builders| std::iter::repeat_n(builders, builders.count));
    let builder = |(n, builders): (usize, &BuilderGroup)| {
        let name = to_name(&match builders.kind {
            BuilderKind::Rebuild => format!("rebuilder-{n}"),
            _ => format!("builder-{n}"),
        });
        let key = derive_key(name.as_str());
        Builder {
            attester: AttesterKey::from_signing_key(&key),
            earlier_keys: Vec::new(),
            kind: builders.kind,
            operator: builders.operator.as_deref().map_or(name.clone(), to_name),
            platform: platform(&builders.arch),
            key,
            writing: false,
            job: Job::Build { index: 0 },
            stolen_from: None,

            copied: BTreeSet::new(),
            fork: Vec::new(),
            halves: BTreeMap::new(),
            name,
        }
    };
    kinds.enumerate().map(builder).collect()
}

fn derive_key(name: &str) -> SigningKey {
    SigningKey::from_bytes(NarHash::from_archive(name.as_bytes()).as_bytes())
}

/// Returns the successor to a builder's original key.
fn successor_key(name: &Name) -> SigningKey {
    derive_key(&format!("{name}, again"))
}

/// Converts a string to a name. Scenarios with invalid names have already been rejected.
fn to_name(text: &str) -> Name {
    Name::new(text).expect("the scenario was checked")
}

fn platform(arch: &str) -> Platform {
    Platform { engine: to_name("engine"), arch: to_name(arch), os: to_name("linux") }
}

impl Builder {
    pub(super) fn to_attester(&self) -> RosterEntry {
        RosterEntry { name: self.name.clone(), key: self.attester, operator: self.operator.clone() }
    }

    /// Returns the current key and all earlier ones.
    pub(super) fn keys(&self) -> impl Iterator<Item = &AttesterKey> {
        self.earlier_keys.iter().chain([&self.attester])
    }

    /// Returns `true` if an equivocator shows its false feed to this peer. It does so for every
    /// second peer.
    pub(super) fn lies_to(&mut self, node: usize) -> bool {
        let met = self.halves.len();
        *self.halves.entry(node).or_insert(met % 2 == 1)
    }
}

/// Signs an attestation as the next entry in a feed. `head` is the current head of the feed.
pub(super) fn sign_attestation(
    key: &SigningKey,
    head: &Head,
    time: u64,
    built: Attestation,
) -> Signed {
    sign(key, head, time, Body::Built(built))
}

fn sign(key: &SigningKey, head: &Head, time: u64, body: Body) -> Signed {
    let (attester, seq, prev) = (AttesterKey::from_signing_key(key), head.len(), head.last());
    let statement = Statement { attester, seq, prev, time, body };
    statement.sign(key).expect("simulated statements are valid")
}

impl World<'_> {
    /// Schedules all builds, key changes, thefts and revocations.
    pub(super) fn plan_builds(&mut self) {
        // All builds start during the fault phase. After that, only failed attempts are retried.
        let trouble = self.scenario.trouble * 1000;
        for builder in 0..self.builders.len() {
            match self.builders[builder].kind {
                BuilderKind::Rebuild => {
                    self.start_rebuilder(builder);
                    continue;
                }
                BuilderKind::Request => {
                    self.schedule_rebuild_requests(builder);
                    continue;
                }
                // Copycats start as soon as there is something to copy.
                BuilderKind::Copy | BuilderKind::CopyWithProof => continue,
                _ => {}
            }
            for place in 0..self.correct.len() {
                let period = match self.builders[builder].kind {
                    // The owner signs half of the statements before the theft, and the thief signs
                    // the other half afterwards.
                    BuilderKind::Stolen if place % 2 == 0 => [0, trouble / 2 - 1],
                    BuilderKind::Stolen => [trouble / 2, trouble * 9 / 10],
                    _ => [0, trouble * 9 / 10],
                };
                let at = self.seed.between(period);
                self.schedule_at(at, Event::Build { builder, index: place });
            }
            match self.builders[builder].kind {
                BuilderKind::Restored => {
                    self.schedule_at(
                        trouble / 2,
                        Event::Fault(FaultEvent::Stop { node: builder, empty: true }),
                    );
                    self.schedule_at(
                        trouble / 2 + RETRY_DELAY,
                        Event::Fault(FaultEvent::Start { node: builder }),
                    );
                }
                BuilderKind::Succeed => self.schedule_at(trouble / 2, Event::Succeed { builder }),
                BuilderKind::Stolen => self.plan_revocations(builder),
                _ => {}
            }
        }
    }

    pub(super) fn build(&mut self, builder: usize, index: usize) {
        let (kind, n) = (self.builders[builder].kind, builder);
        if !self.nodes[n].up || self.builders[builder].writing {
            return self.schedule_after(RETRY_DELAY, Event::Build { builder, index });
        }
        let right = self.correct[index].clone();
        match kind {
            BuilderKind::Honest | BuilderKind::Restored => self.execute(builder, index, &right),
            BuilderKind::Succeed => self.execute(builder, index, &right),
            BuilderKind::Stolen if self.now < self.scenario.trouble * 1000 / 2 => {
                self.execute(builder, index, &right);
            }
            BuilderKind::Miscompile => {
                let wrong = self.faulty[index].clone();
                self.execute(builder, index, &wrong);
            }
            BuilderKind::Collude | BuilderKind::Stolen => {
                if kind == BuilderKind::Stolen {
                    let end = self.nodes[n].disk.feed_head(&self.builders[builder].attester).len();
                    self.builders[builder].stolen_from.get_or_insert(end);
                }
                let lie = outputs(&right.action, LIE);
                let proof = ExecutionProof::from_bytes(self.seed.bytes());
                self.attest(builder, index, &right, lie, Some(proof));
            }
            BuilderKind::Equivocate => self.equivocate(builder, &right),
            BuilderKind::Copy | BuilderKind::CopyWithProof => {
                let Some(copied) = self.outputs_to_copy(builder, &right.action) else { return };
                let proof = ExecutionProof::from_bytes(self.seed.bytes());
                let proof = (kind == BuilderKind::CopyWithProof).then_some(proof);
                self.attest(builder, index, &right, copied, proof);
            }
            // These builders do not execute actions on a schedule.
            BuilderKind::Request | BuilderKind::Rebuild => {}
        }
    }

    /// Returns the outputs that another builder has attested for an action.
    fn outputs_to_copy(&self, builder: usize, action: &ActionId) -> Option<Outputs> {
        let is_other = |verified: &VerifiedStatement| {
            let attester = verified.signed.statement().attester;
            attester != self.builders[builder].attester
                && self.builders.iter().any(|builder| builder.attester == attester)
        };
        let others = self.nodes[builder]
            .disk
            .statements_about(action)
            .iter()
            .filter(|verified| is_other(verified));
        let mut outputs = others.filter_map(|verified| match &verified.signed.statement().body {
            Body::Built(built) => Some(&built.outputs),
            _ => None,
        });
        outputs.next().cloned()
    }

    /// If the builder is a copycat, copies new attestations immediately.
    pub(super) fn copy_new_attestations(&mut self, n: usize, about: &BTreeSet<ActionId>) {
        if !self.builders.get(n).is_some_and(|builder| builder.kind.copies()) {
            return;
        }
        for action in about {
            let index = self.correct.iter().position(|execution| execution.action == *action);
            if let Some(build_index) = index.filter(|_| self.outputs_to_copy(n, action).is_some())
                && self.builders[n].copied.insert(*action)
            {
                self.schedule_after(0, Event::Build { builder: n, index: build_index });
            }
        }
    }

    /// Executes an action, and attests the result.
    pub(super) fn execute(&mut self, builder: usize, index: usize, execution: &Execution) {
        let Builder { attester, platform, .. } = &self.builders[builder];
        let proof = execution.transcript().execution_proof(attester, &execution.action);
        let platform = platform.clone();
        self.nodes[builder].judge.record_execution(execution, platform);
        if let Some(measures) = &mut self.measures {
            measures.executed.entry(execution.action).or_insert(self.now);
        }
        self.attest(builder, index, execution, execution.outputs.clone(), Some(proof));
    }

    fn attest(
        &mut self,
        builder: usize,
        index: usize,
        execution: &Execution,
        outputs: Outputs,
        proof: Option<ExecutionProof>,
    ) {
        self.nodes[builder].disk.nars.insert(archive(&outputs));
        let built = self.attestation(builder, execution, outputs, proof);
        self.publish_attestation(builder, index, built);
    }

    fn attestation(
        &self,
        builder: usize,
        execution: &Execution,
        outputs: Outputs,
        proof: Option<ExecutionProof>,
    ) -> Attestation {
        let platform = self.builders[builder].platform.clone();
        Attestation { action: execution.action, outputs, execution_proof: proof, platform }
    }

    /// Signs an attestation, and publishes it as soon as it is on disk.
    fn publish_attestation(&mut self, builder: usize, index: usize, built: Attestation) {
        self.publish_statement(builder, Job::Build { index }, Body::Built(built));
    }

    fn publish_statement(&mut self, builder: usize, job: Job, body: Body) {
        let n = builder;
        let head = self.nodes[n].disk.feed_head(&self.builders[builder].attester);
        let signed = sign(&self.builders[builder].key, &head, VERDICT_TIME + self.now / 1000, body);
        let verified = self.signatures.add_signed(signed);
        let signer = &mut self.builders[builder];
        (signer.writing, signer.job) = (true, job);
        self.log(n, || format!("signs statement {} of its own", head.len()));
        let publishes_early = self.variant == Some(Variant::SpeaksBeforeDisk);
        self.write(
            n,
            Write::OwnStatement { builder, statement: verified.clone(), publish: !publishes_early },
        );
        if publishes_early {
            let mut disk = self.nodes[n].disk.clone();
            disk.ingest(VerifiedEvidence::Statement(verified.clone()));
            let heads = vec![disk.announced_head(&self.builders[builder].attester)];
            self.input(n, Input::LocalAppend { items: vec![verified.to_item()], heads });
        }
    }

    /// Handles the crash of a builder's node. If a statement was being written, it has not been
    /// published, so the work is repeated.
    pub(super) fn on_builder_killed(&mut self, n: usize) {
        if let Some(builder) = self.builders.get_mut(n)
            && std::mem::take(&mut builder.writing)
        {
            let event = match builder.job {
                Job::Build { index } => Event::Build { builder: n, index },
                Job::Succeed => Event::Succeed { builder: n },
            };
            self.schedule_after(RETRY_DELAY, event);
        }
    }

    /// Signs a succession that names the builder's next key.
    pub(super) fn start_succession(&mut self, builder: usize) {
        if !self.nodes[builder].up || self.builders[builder].writing {
            return self.schedule_after(RETRY_DELAY, Event::Succeed { builder });
        }
        let Builder { name, attester, .. } = &self.builders[builder];
        let key = successor_key(name);
        let successor = AttesterKey::from_signing_key(&key);
        let consent = Signature::sign(&key, Context::Succession, &succession(attester, &successor));
        self.log(builder, || format!("changes to the key {}", short(&successor)));
        self.publish_statement(builder, Job::Succeed, Body::Succeed { successor, consent });
    }

    /// Switches to the next key if this statement is a succession. The statement is already on
    /// disk.
    pub(super) fn finish_succession(&mut self, builder: usize, verified: &VerifiedStatement) {
        if let Body::Succeed { successor: attester, .. } = verified.signed.statement().body {
            let builder = &mut self.builders[builder];
            builder.key = successor_key(&builder.name);
            builder.earlier_keys.push(std::mem::replace(&mut builder.attester, attester));
        }
    }

    /// Schedules two revocations of a stolen key: one by the thief and one by the owner. Both
    /// happen at the same time, so either one can reach a node first.
    fn plan_revocations(&mut self, builder: usize) {
        let at = self.scenario.trouble * 1000 * 95 / 100;
        self.schedule_at(at, Event::Revoke { builder, node: builder, owner: false });
        // The owner revokes the key on a different node.
        let first = self.builders.len();
        let node = first + self.seed.below(self.scenario.nodes - first);
        self.schedule_at(at, Event::Revoke { builder, node, owner: true });
    }

    /// Revokes a key on one node. The owner's revocation covers everything since the theft. The
    /// thief's covers only what comes after the current end of the feed.
    pub(super) fn revoke(&mut self, builder: usize, n: usize, owner: bool) {
        if !self.nodes[n].up {
            return self.schedule_after(RETRY_DELAY, Event::Revoke { builder, node: n, owner });
        }
        let Builder { attester, key, stolen_from: stolen, .. } = &self.builders[builder];
        let (attester, end) = (*attester, self.nodes[builder].disk.feed_head(attester).len());
        let since = stolen.filter(|_| owner).unwrap_or(end);
        let item = UnverifiedEvidence::Revocation(Revocation::sign(key, since));
        let Some(good) = self.signatures.verify(&item) else { return };
        self.log(n, || {
            format!("learns that {} is revoked from entry {since} on", short(&attester))
        });
        self.nodes[n].disk.ingest(good.clone());
        let about = self.apply_evidence(n, &[good]);
        let heads = vec![self.nodes[n].disk.announced_head(&attester)];
        self.input(n, Input::LocalAppend { items: vec![item], heads });
        self.update_verdicts(n, about);
    }

    /// Signs two contradictory attestations with the same sequence number, and sends each one to
    /// half of the peers.
    fn equivocate(&mut self, builder: usize, execution: &Execution) {
        let n = builder;
        let attester = self.builders[builder].attester;
        let (true_head, time) =
            (self.nodes[n].disk.feed_head(&attester), VERDICT_TIME + self.now / 1000);
        let false_head = self.builders[builder]
            .fork
            .last()
            .map_or(Head::empty(attester), |last| Head::after(&last.signed));
        let lie = outputs(&execution.action, LIE);
        let proof = Some(execution.transcript().execution_proof(&attester, &execution.action));
        let truth = self.attestation(builder, execution, execution.outputs.clone(), proof);
        let lie = self.attestation(builder, execution, lie, proof);
        let key = self.builders[builder].key.clone();
        let truth = self.signatures.add_signed(sign_attestation(&key, &true_head, time, truth));
        let lie = self.signatures.add_signed(sign_attestation(&key, &false_head, time, lie));
        self.builders[builder].fork.push(lie.clone());
        self.nodes[n].disk.ingest(VerifiedEvidence::Statement(truth.clone()));
        let heads = vec![self.nodes[n].disk.announced_head(&attester)];
        self.log(n, || format!("signs two contradictory statements for entry {}", true_head.len()));
        self.input(n, Input::LocalAppend { items: Vec::new(), heads });
        let messages = [truth, lie].map(|verified| {
            GossipMessage::new(protocol::message::Gossip(vec![verified.to_item()]))
        });
        let links: Vec<usize> = self.nodes[n].links.keys().copied().collect();
        for link in links {
            let half = usize::from(self.builders[builder].lies_to(link));
            self.send_gossip_to(n, link, messages[half].clone());
        }
    }
}
