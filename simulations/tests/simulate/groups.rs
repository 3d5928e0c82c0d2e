//! A month of a group whose members change, vote, dissent and pause. Its user often reaches only a
//! hostile mirror, which serves any old state of each file, and forged documents.

use protocol::{
    feed::Head,
    id::{ActionId, NarHash},
    key::{Signature, Signer as _, SigningKey},
    name::Name,
    output::Output,
    statement::{Attestation, Body, Platform, Signed, Statement},
};
use serde_json::{Value, json};
use simulations::seed::Seed;
use trust::{
    group::{Chain, Document, Terms},
    key_status::KeyStatuses,
    ledger::{ActionClaim, Voters},
    policy::Policy,
    roster::Roster,
    verdict::judge,
};

const DAY: u64 = 86_400;
const FRESH: u64 = 3 * DAY;
const BUILDERS: usize = 5;
const ADMIN: usize = 9;

fn key(n: usize) -> SigningKey {
    SigningKey::from_bytes(&[n as u8; 32])
}

fn name(n: usize) -> Name {
    Name::new(format!("m{n}")).unwrap()
}

/// Returns a version with three random members, and with `admin` as its only admin.
fn version(previous: Option<&Document>, admin: usize, seed: &mut Seed) -> Document {
    let first = seed.below(BUILDERS);
    let members = [0, 1, 2].map(|n| (first + n) % BUILDERS);
    let attesters = Value::from_iter(
        members.map(|n| (name(n).to_string(), json!({ "key": key(n).attester() }))),
    );
    let number = previous.map_or(1, |previous| previous.terms().number + 1);
    let terms: Terms = serde_json::from_value(json!({
        "format": 1, "name": "club", "number": number,
        "previous": previous.map(Document::id), "first": previous.map(Document::first),
        "expires": 100 * DAY, "admins": [key(admin).attester()], "threshold": 1,
        "roster": { "version": 1, "attesters": attesters },
        "policy": { "rule": { "atLeast": 2, "of": members.map(name) }, "dissent": "hold", "fresh": "3 days" },
        "mirrors": ["https://example.org/"], "peers": [], "assize": "0",
        "packages": [{ "nar": NarHash::from_bytes([0; 32]), "size": 0, "from": 0, "attributes": [] }],
    })).unwrap();
    let mut document = Document::new(&terms).unwrap();
    let signature = Signature::sign_message(&key(admin), &document.message());
    document.add_signature(key(admin).attester(), signature).unwrap();
    document
}

fn vote(day: u64, result: u8) -> Body {
    Body::Built(Attestation {
        action: ActionId::from_bytes([day as u8; 32]),
        outputs: [(Name::out(), Output { nar: NarHash::from_bytes([result; 32]), size: 1 })].into(),
        execution_proof: None,
        platform: Platform::current(Name::unknown()),
    })
}

struct World {
    seed: Seed,
    versions: Vec<Document>,
    feeds: [Vec<Signed>; BUILDERS],
    /// The user's versions, and the length of the user's copy of each feed.
    chain: Chain,
    copied: [usize; BUILDERS],
}

impl World {
    fn pass(&mut self, day: u64) {
        let time = day * DAY;
        if self.seed.chance(100) {
            self.versions.push(version(self.versions.last(), ADMIN, &mut self.seed));
        }
        let is_honest = self.seed.chance(100);
        for (n, feed) in self.feeds.iter_mut().enumerate() {
            let bodies = [
                self.versions.last().unwrap().acknowledge(),
                vote(day, self.seed.chance(100).into()),
            ];
            for body in bodies.into_iter().take(2 * usize::from(self.seed.chance(900))) {
                let head = feed.last().map_or(Head::empty(key(n).attester()), Head::after);
                let statement = Statement {
                    attester: head.attester(),
                    seq: head.len(),
                    prev: head.last(),
                    time,
                    body,
                };
                feed.push(statement.sign(&key(n)).unwrap());
            }
            let served = if is_honest || self.seed.chance(400) {
                feed.len()
            } else {
                self.seed.below(feed.len())
            };
            self.copied[n] = self.copied[n].max(served);
        }
        let forged = version(Some(self.chain.current()), 0, &mut self.seed);
        let served =
            if is_honest { self.versions.len() } else { self.seed.below(self.versions.len()) };
        for offer in [&forged].into_iter().chain(&self.versions[..served]) {
            let _ = self.chain.adopt(offer.clone(), time);
        }
        assert!(self.versions.starts_with(self.chain.versions()));
        assert!(!is_honest || self.versions == self.chain.versions());
    }

    /// Returns the number of accepted actions, or what was hidden without making anyone stale.
    fn check(&self, day: u64, reads_acknowledgements: bool) -> Result<usize, &'static str> {
        let now = day * DAY;
        let document = self.chain.current();
        let roster = document.extend(&Roster::default(), &[]).unwrap();
        let policy = Policy::compile(&document.terms().policy, &roster, now).unwrap();
        let copy = |n: usize| &self.feeds[n][..self.copied[n]];
        let heads = (0..BUILDERS).filter_map(|n| copy(n).last()).map(Head::after);
        let mut voters =
            Voters::new(&roster, None, &KeyStatuses::default(), now).with_heads(heads, now);
        let acknowledged = |signed: &Signed| document.acknowledged_by(&signed.statement().body);
        for n in (0..BUILDERS).filter(|n| roster.get(&name(*n)).is_some()) {
            if reads_acknowledgements
                && copy(n)
                    .iter()
                    .filter_map(acknowledged)
                    .max()
                    .is_some_and(|latest| self.chain.lacks(&latest))
            {
                voters.set_stale(&name(n));
            }
            match self.feeds[n].iter().filter(|signed| signed.statement().time + FRESH < now) {
                _ if policy.stale(&voters).contains(&&name(n)) => {}
                old if old.clone().count() > self.copied[n] => return Err("a statement"),
                old if old
                    .clone()
                    .filter_map(acknowledged)
                    .any(|version| version.number > document.terms().number) =>
                {
                    return Err("a version");
                }
                _ => {}
            }
        }
        let claims =
            Vec::from_iter((0..BUILDERS).flat_map(copy).filter_map(ActionClaim::from_statement));
        let verdicts = (0..=day).map(|day| {
            let claims = voters.claims(&ActionId::from_bytes([day as u8; 32]), None, &claims, None);
            judge(&claims, &policy.for_package(&Name::unknown()))
        });
        let accepted = verdicts.filter(|verdict| verdict.accepted().is_some()).count();
        assert!(accepted == 0 || policy.has_quorum(&voters));
        Ok(accepted)
    }
}

fn simulate(seed: u64, reads_acknowledgements: bool) -> Result<usize, &'static str> {
    let mut seed = Seed(seed);
    let first = version(None, ADMIN, &mut seed);
    let chain = Chain::new(first.clone(), 0).unwrap();
    let mut world = World {
        seed,
        versions: vec![first],
        feeds: Default::default(),
        chain,
        copied: [0; BUILDERS],
    };
    (0..30)
        .map(|day| {
            world.pass(day);
            world.check(day, reads_acknowledgements)
        })
        .sum()
}

#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn hidden_news_makes_its_member_stale_in_time() {
    let run =
        |seed| simulate(seed, true).unwrap_or_else(|hidden| panic!("seed {seed} hides {hidden}"));
    assert!((0..100).map(run).sum::<usize>() > 10_000);
}

#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn version_stays_hidden_without_acknowledgements() {
    assert!((0..100).any(|seed| simulate(seed, false) == Err("a version")));
}
