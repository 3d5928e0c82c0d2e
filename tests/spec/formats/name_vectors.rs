//! Runs the vectors in which a client installs a name from the members' entries (SPEC §26.5, §27).

use std::collections::{BTreeMap, BTreeSet};

use node::attest::feed_checkpoint::{FeedCheckpoint, Tail};
use protocol::{
    evidence::{self, Evidence, KeyProofs},
    feed::Head,
    id::{ActionId, NarHash, bare},
    key::AttesterKey,
    output::Output,
    statement::Signed,
};
use tests::from_hex;
use trust::{
    group::{
        Acknowledgement, Chain, Document,
        approvals::Approval,
        sets::{ConfirmedSets, Witnesses},
    },
    key_status::KeyStatuses,
    ledger::{ActionClaim, Voters},
    policy::Policy,
    results::{
        self, Details, Encoded, Report,
        known::KnownEntries,
        page,
        verdict::{Doubt, Signature, Verifier},
    },
};

struct Files<'f>(BTreeMap<&'f str, Vec<u8>>);

/// All that the client has learned about one key.
struct Feed {
    key: AttesterKey,
    proofs: Vec<Evidence>,
    statements: Vec<Signed>,
    /// The end of the whole copy, or of the tail that is used.
    end: Head,
    /// The number of entries that the feed is known to have.
    proven: u64,
    /// The statement that signs the last report.
    last_report: Option<Signed>,
    is_whole: bool,
    disputed: BTreeSet<ActionId>,
}

/// All that the client has learned about the members of all versions.
struct Knowledge {
    feeds: BTreeMap<AttesterKey, Feed>,
    statuses: KeyStatuses,
}

/// Returns the text that the vector's `.expect` file must have.
pub(crate) fn result(list: &[u8]) -> String {
    let lines = str::from_utf8(list).unwrap().lines().map(|line| line.split_once(' ').unwrap());
    let files = Files(lines.map(|(path, content)| (path, from_hex(content))).collect());

    match files.install() {
        Ok(Details { package, steps, .. }) => {
            let outputs = &steps.last().unwrap().outputs;
            let output = node::program::choose_output(outputs, package.output.as_ref()).unwrap();
            format!("ok\noutput {} {}\naccess {}", output.nar, output.size, package.access.len())
        }
        Err(doubt) => format!("the entries do not suffice: {doubt:?}"),
    }
}

fn statement(item: Evidence) -> Option<Signed> {
    if let Evidence::Statement(signed) = item { Some(signed) } else { None }
}

impl Files<'_> {
    fn page(&self, page: &Output) -> Option<Vec<u8>> {
        let archive = self.0.get(format!("archives/{}", bare(&page.nar)).as_str())?;
        (NarHash::from_archive(archive) == page.nar).then(|| archive.clone())
    }

    /// Returns `None` for a file that is missing, and no items for one that has a forged item.
    fn items(&self, path: &str) -> Option<Vec<Evidence>> {
        let items = evidence::read(self.0.get(path)?).unwrap().map(Result::unwrap);
        Some(items.map(node::attest::verifier()).collect::<Result<_, _>>().unwrap_or_default())
    }

    fn chain(&self) -> Chain {
        let mut chain = Chain::new(Document::parse(&self.0["chosen"]).unwrap(), 0).unwrap();
        while let Some(next) =
            self.0.get(format!("group/{}", chain.current().terms().number + 1).as_str())
        {
            chain.adopt(Document::parse(next).unwrap(), 0).unwrap();
        }
        chain
    }

    fn feed(&self, key: AttesterKey) -> Feed {
        let mut announced = self.items("heads").unwrap_or_default();
        announced.retain(|item| item.attester() == key);
        let (last_statements, proofs): (Vec<_>, Vec<_>) =
            announced.into_iter().partition(|item| matches!(item, Evidence::Statement(_)));

        let mut feed = Feed {
            key,
            proven: KeyProofs::from_iter(&proofs).head.map_or(0, |head| head.entries()),
            proofs,
            statements: Vec::new(),
            end: Head::empty(key),
            last_report: None,
            is_whole: false,
            disputed: BTreeSet::new(),
        };
        match self.items(&format!("feeds/{}", bare(&key))) {
            Some(items) => feed.read_whole(items.into_iter().filter_map(statement).collect()),
            None => self.read_tails(&mut feed, last_statements),
        }
        feed
    }

    fn read_tails(&self, feed: &mut Feed, announced: Vec<Evidence>) {
        let mut known = KnownEntries::default();
        for signed in announced.into_iter().filter_map(statement) {
            feed.proofs.extend(known.add(&signed).map(Evidence::Equivocation));
        }

        let mut used: Option<FeedCheckpoint> = None;
        for suffix in ["", ".1", ".2"] {
            let Some(items) = self.items(&format!("tails/{}{suffix}", bare(&feed.key))) else {
                continue;
            };
            let entries = items.into_iter().filter_map(statement);
            let entries = entries.map(|signed| Encoded::from(&signed)).collect();
            feed.proven = feed.proven.max(1);
            let Some(tail) = (Tail { key: feed.key, len: 0, entries }).verify() else { continue };
            feed.proven = feed.proven.max(tail.head().len());

            let forks = used.iter().filter_map(|used| tail.contradiction(&used.tail));
            feed.proofs.extend(Vec::from_iter(forks.map(Evidence::Equivocation)));
            let entries = tail.entries().to_vec();
            let checkpoint = self.page(&tail.page()).and_then(|page| tail.complete(&page));
            for signed in entries.iter().chain(checkpoint.iter().flat_map(|new| &new.others)) {
                feed.proofs.extend(known.add(signed).map(Evidence::Equivocation));
            }

            let reports = checkpoint.iter().map(|new| &new.report);
            feed.disputed.extend(reports.flat_map(|report| &report.disputed).flatten());
            let usable = used.into_iter().chain(checkpoint).filter(|one| known.admits(&one.head()));
            used = usable.max_by_key(|one| one.head().len());
        }

        feed.proven = known.end().unwrap_or(feed.proven.max(known.proven_len()));
        feed.statements.extend(known.statements().cloned());
        if let Some(used) = used {
            feed.end = used.head();
            feed.last_report = used.tail.first().cloned();
            feed.statements.extend(used.others);
        }
    }

    fn knowledge(&self, chain: &Chain) -> Knowledge {
        let members = chain.versions().iter().flat_map(|version| version.members().iter());
        let mut open = Vec::from_iter(members.map(|(_, member)| member.key));
        let mut all = Knowledge { feeds: BTreeMap::new(), statuses: KeyStatuses::default() };

        while let Some(key) = open.pop() {
            if all.feeds.contains_key(&key) {
                continue;
            }
            let feed = self.feed(key);
            let statements = feed.statements.iter().cloned().map(Evidence::Statement);
            for item in statements.chain(feed.proofs.clone()) {
                all.statuses.apply(&item);
            }
            all.feeds.insert(key, feed);

            let entry = |key: &AttesterKey, seq: u64| {
                let copy = &all.feeds[key];
                Ok::<_, ()>(
                    copy.statements.get(seq as usize).filter(|_| copy.is_whole).map(Signed::id),
                )
            };
            all.statuses.check_anchors(entry).unwrap();
            open.extend(all.statuses.get(&key).and_then(|status| status.successor()));
        }
        all
    }

    /// Returns the last report of a key, or `None` if it has none that counts.
    fn signature(&self, feed: &Feed, statuses: &KeyStatuses) -> Option<Signature> {
        let counts =
            |seq| statuses.get(&feed.key).is_none_or(|key| key.invalidation(seq).is_none());
        let proofs = KeyProofs::from_iter(&feed.proofs);
        let is_unsound = proofs.has_equivocated || proofs.revoked_since.is_some();
        let lacks_entries =
            feed.proven > feed.end.len() && (counts(feed.end.len()) || !feed.is_whole);
        if lacks_entries || (is_unsound && !feed.is_whole && feed.proven > 0) {
            return Some(Signature { key: feed.key, page: None, report: None });
        }

        let signed = feed.last_report.as_ref()?.statement();
        let page = results::signed_report(&signed.body)?;
        let report = self.page(&page).and_then(|archive| page::parse::<Report>(&archive));
        let report = report.filter(|report| report.seq == signed.seq);
        (counts(signed.seq) || !feed.is_whole).then_some(Signature {
            key: feed.key,
            page: Some(page),
            report,
        })
    }

    fn signatures(&self, known: &Knowledge, voters: &Voters) -> Vec<Signature> {
        let mut last = BTreeMap::new();
        let mut missing = Vec::new();
        for (key, name) in voters.keys() {
            let Some(feed) = known.feeds.get(key) else { continue };
            let successors =
                std::iter::successors(Some(*key), |key| known.statuses.get(key)?.successor());
            let later_keys = successors.take(trust::limits::SUCCESSIONS_MAX).count();
            match self.signature(feed, &known.statuses) {
                Some(signature) if signature.page.is_none() => missing.push(signature),
                Some(signature) => {
                    _ = last.entry(name).or_insert_with(BTreeMap::new).insert(later_keys, signature)
                }
                None => {}
            }
        }
        last.into_values()
            .filter_map(|mut signed| Some(signed.pop_first()?.1))
            .chain(missing)
            .collect()
    }

    fn install(&self) -> Result<Details, Doubt> {
        let chain = self.chain();
        let known = self.knowledge(&chain);
        let statuses = &known.statuses;

        let link = &chain.versions()[0];
        let approvals = known.about_versions(|signed| link.approved_by(&signed.statement().body));
        let agreed = chain.last_agreed(link, &approvals, statuses, 0);
        let acknowledgements =
            known.about_versions(|signed| link.acknowledged_by(&signed.statement().body));
        let mut confirmed = ConfirmedSets::new(link);
        for version in [link, agreed] {
            confirmed.confirm(&Witnesses::new(&chain, version, &acknowledgements, statuses, 0));
        }

        let compile = |version: &Document| {
            Policy::compile(&version.terms().policy, version.members(), 0).unwrap()
        };
        let mut voters = known.voters(&chain, &acknowledgements);
        let mut policy = compile(chain.current());
        if !agreed.has_same_rule(chain.current()) {
            let earlier = Voters::new(agreed.members(), None, statuses, 0);
            policy = policy.with_agreed(compile(agreed), &earlier, &voters);
            voters = voters.with_agreed(earlier);
        }

        let signatures = &self.signatures(&known, &voters);
        let disputed = &known.feeds.values().flat_map(|feed| feed.disputed.clone()).collect();
        let verifier =
            Verifier { signatures, disputed, voters: &voters, statuses, policy: &policy };

        let load = |pages: &[Output]| pages.iter().map(|page| self.page(page)).collect();
        let set = confirmed.choice(&chain, 0).current;
        if chain.withdrawn_sets().contains(&set.nar) {
            return Err(Doubt::Catalogue);
        }
        let found = verifier.find(&load, set, str::from_utf8(&self.0["wanted"]).unwrap())?;
        let details: Details =
            page::read(&load, Verifier::agreed_details(&found.supports)?).ok_or(Doubt::Withheld)?;

        let statements = known.feeds.values().flat_map(|feed| &feed.statements);
        let mut claims = Vec::from_iter(statements.filter_map(ActionClaim::from_statement));
        claims.retain(|claim| details.steps.iter().any(|step| step.action == claim.action));
        verifier.accept(&found.offer, &found.supports, &details, &claims).map(|_| details)
    }
}

impl Feed {
    fn read_whole(&mut self, statements: Vec<Signed>) {
        let is_report =
            |signed: &&Signed| results::signed_report(&signed.statement().body).is_some();
        self.end = statements.last().map_or(self.end, Head::after);
        self.last_report = statements.iter().rfind(is_report).cloned();
        self.is_whole = true;
        self.statements = statements;
    }
}

impl Knowledge {
    fn about_versions(
        &self,
        version: impl Fn(&Signed) -> Option<Acknowledgement>,
    ) -> Vec<Approval> {
        let statements = self.feeds.values().flat_map(|feed| &feed.statements);
        let approval = |signed: &Signed| {
            let statement = signed.statement();
            Some(Approval {
                key: statement.attester,
                seq: statement.seq,
                version: version(signed)?,
            })
        };
        statements.filter_map(approval).collect()
    }

    fn voters(&self, chain: &Chain, acknowledgements: &[Approval]) -> Voters {
        let mut voters = Voters::new(chain.current().members(), None, &self.statuses, 0)
            .with_heads(self.feeds.values().map(|feed| feed.end), 0);

        for (name, _) in chain.current().members().iter() {
            let own = acknowledgements.iter().filter(|one| voters.name_of(&one.key) == Some(name));
            if own.map(|one| one.version).max().is_some_and(|version| chain.lacks(&version)) {
                voters.set_stale(name);
            }
        }
        voters
    }
}
