//! The sets, the catalogues and the signed results of the modelled group.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, LazyLock, Mutex},
};

use protocol::{
    id::{ActionId, DerivationId, NarHash, StatementId},
    key::{Context, Signature},
    name::Name,
    output::Output,
    secret::Secret,
    statement::{Attestation, Body, Platform, Signed, Statement, succession},
};
use serde_json::{Value, json};
use trust::{
    group::{Chain, Document, PackageSet, catalogue::Catalogue, withdrawals::with_withdrawals},
    results::{self, Details, Package, Report, SignedResult, Step, page::NewPages},
};

use crate::world::{self, Party};

/// The name that the user installs, and another package of each set.
pub(crate) const TOOL: &str = "tool";
const OTHER: &str = "other";

/// The output for which liars vote.
pub(crate) const FALSE_OUTPUT: NarHash = NarHash::from_bytes([99; 32]);

const FIRST_SET: NarHash = NarHash::from_bytes([1; 32]);

/// Every page that anyone has made. No page is withheld, which is the best case for an attacker.
static PAGES: LazyLock<Mutex<NewPages>> = LazyLock::new(Mutex::default);

/// The difference between a version and the one before it. Each applies at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    NewSet,
    /// Keeps the set, with a catalogue in which [`TOOL`] is an alias of another package.
    Redirect,
    /// Lists the first set again.
    Return,
    /// Like [`Change::Return`], and withdraws the last set.
    Withdraw,
}

/// The end of a feed, as a source offers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Tail {
    pub(crate) signer: Party,
    /// The sequence number of its report.
    pub(crate) seq: u64,
    /// The index of the version that the report acknowledges, and whose set it has results for.
    pub(crate) version: usize,
    pub(crate) is_lie: bool,
    pub(crate) successor: Option<Party>,
}

/// The signed form of a [`Tail`].
pub(crate) struct SignedTail {
    pub(crate) acknowledgement: Signed,
    pub(crate) page: Output,
    pub(crate) report: Report,
    /// The statement that signs the report, and then any succession.
    pub(crate) entries: Vec<Signed>,
}

pub(crate) fn load(pages: &[Output]) -> Vec<Option<Vec<u8>>> {
    let all = PAGES.lock().unwrap();
    pages.iter().map(|page| all.0.get(&page.nar).cloned()).collect()
}

fn page(value: &Value) -> Output {
    PAGES.lock().unwrap().add(value)
}

/// Returns the output that a set gives for a name.
pub(crate) fn true_output(set: &NarHash, name: &str) -> NarHash {
    NarHash::from_archive(format!("{set} {name}").as_bytes())
}

fn set(nar: NarHash, tool: &Value) -> PackageSet {
    let Output { nar: first, size } =
        page(&json!({ "entries": { TOOL: tool, OTHER: { "package": true } } }));
    let set = PackageSet { nar, size: 1, from: 0, attributes: Vec::new() };
    set.with_catalogue(Catalogue { nar: first, size, count: 2 })
}

/// Returns the versions that result from some changes. Signing is slow, so each chain is made once.
pub(crate) fn chain(changes: &[Change]) -> Arc<Chain> {
    static CHAINS: LazyLock<Mutex<HashMap<Vec<Change>, Arc<Chain>>>> =
        LazyLock::new(Mutex::default);
    if let Some(known) = CHAINS.lock().unwrap().get(changes) {
        return known.clone();
    }

    let new = match changes.split_last() {
        None => {
            let mut terms = world::first_terms();
            terms.packages = vec![set(FIRST_SET, &json!({ "package": true }))];
            Chain::new(world::sign(&terms, Secret([0; 32])), 0).unwrap()
        }
        Some((last, earlier)) => {
            let mut longer = Chain::clone(&chain(earlier));
            longer.adopt(apply(longer.current(), *last), 0).unwrap();
            longer
        }
    };
    CHAINS.lock().unwrap().entry(changes.into()).or_insert(Arc::new(new)).clone()
}

fn apply(last: &Document, change: Change) -> Document {
    let mut terms = last.next_terms();
    let old = last.packages(0).nar;
    let plain = json!({ "package": true });

    terms.packages = vec![match change {
        Change::NewSet => set(NarHash::from_bytes([terms.number as u8; 32]), &plain),
        Change::Redirect => set(old, &json!({ "package": true, "sameAs": OTHER })),
        Change::Return | Change::Withdraw => set(FIRST_SET, &plain),
    }];
    if change == Change::Withdraw {
        terms.roster["attesters"]["alice"]["note"] = json!(with_withdrawals(None, &[old]));
    }
    world::sign(&terms, Secret([0; 32]))
}

impl Tail {
    /// Returns the number of entries of the feed.
    pub(crate) fn len(&self) -> u64 {
        self.seq + 1 + u64::from(self.successor.is_some())
    }

    pub(crate) fn sign(self, chain: &Chain) -> Arc<SignedTail> {
        type Tails = HashMap<(Tail, protocol::id::GroupId), Arc<SignedTail>>;
        static TAILS: LazyLock<Mutex<Tails>> = LazyLock::new(Mutex::default);

        let version = &chain.versions()[self.version];
        let mut all = TAILS.lock().unwrap();
        all.entry((self, version.id())).or_insert_with(|| self.sign_for(version).into()).clone()
    }

    fn sign_for(self, version: &Document) -> SignedTail {
        let nar = version.packages(0).nar;
        let entries = BTreeMap::from([TOOL, OTHER].map(|name| (name, self.result(&nar, name))));
        let mut keys = vec![self.signer.key()];
        if matches!(self.signer, Party::Successor | Party::Puppet) {
            keys.insert(0, Party::Bob.key());
        }

        let report = Report {
            seq: self.seq,
            keys,
            tables: [(nar, page(&json!({ "entries": entries })))].into(),
            disputed: Some([].into()),
            ..Report::default()
        };
        let page = page(&json!(report));
        let mut entries = vec![self.statement(self.seq, None, results::statement(version, page))];
        if let Some(successor) = self.successor {
            let both = succession(&self.signer.key(), &successor.key());
            let consent = Signature::sign(&successor.signing_key(), Context::Succession, &both);
            let body = Body::Succeed { successor: successor.key(), consent };
            entries.push(self.statement(self.seq + 1, Some(entries[0].id()), body));
        }

        let acknowledgement = self.statement(self.seq - 4, None, version.acknowledge());
        SignedTail { acknowledgement, page, report, entries }
    }

    fn result(self, set: &NarHash, name: &str) -> SignedResult {
        let output = true_output(set, name);
        let action = ActionId::from_bytes(*output.as_bytes());
        let nar = if self.is_lie { FALSE_OUTPUT } else { output };
        let out = Name::out();
        let outputs = BTreeMap::from([(out.clone(), Output { nar, size: 1 })]);

        let package = Package {
            derivation: DerivationId::from_bytes(*output.as_bytes()),
            output: None,
            main: None,
            version: None,
            description: None,
            access: Vec::new(),
        };
        let step = Step {
            name: out.clone(),
            action,
            outputs: outputs.clone(),
            is_fetch: false,
            is_read: false,
        };
        let details = page(&json!(Details { package, steps: vec![step], bill: Value::Null }));

        let platform = Platform { engine: out.clone(), arch: out.clone(), os: out };
        let vote = Body::Built(Attestation { action, outputs, execution_proof: None, platform });
        SignedResult {
            details,
            vote: (&self.statement(self.seq - 2, None, vote)).into(),
            has_proofs: false,
        }
    }

    /// A user who has only the tail cannot check an entry's link to those before it.
    fn statement(self, seq: u64, prev: Option<StatementId>, body: Body) -> Signed {
        let prev = prev.unwrap_or(StatementId::from_bytes([1; 32]));
        let statement = Statement { attester: self.signer.key(), seq, prev, time: 0, body };
        statement.sign(&self.signer.signing_key()).unwrap()
    }
}
