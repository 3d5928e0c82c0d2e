//! A group of three members with a quorum of two. Its set has one package with one step.

use std::{collections::BTreeSet, fs, path::Path};

use attest::{key::KeyFile, now};
use local::cache::Cache;
use mirror::{Destination, push};
use protocol::{
    evidence::Evidence,
    feed::SignedHead,
    id::{ActionId, DerivationId},
    key::AttesterKey,
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Platform, Signed, succession},
};
use serde_json::{Value, json};
use store::Store;
use tempfile::TempDir;
use trust::{
    group::{Chain, Document, PackageSet, Terms, catalogue::Catalogue},
    results::{self, Details, Package, Report, SignedResult, Step, page::NewPages, table::Writer},
};

use crate::source::{Files, Source};

pub(crate) const ALICE: usize = 0;
pub(crate) const BOB: usize = 1;
pub(crate) const CAROL: usize = 2;

pub(crate) const ACTION: ActionId = ActionId::from_bytes([1; 32]);

pub(crate) struct Group {
    directory: TempDir,
    /// Has the feeds of all members.
    store: Store,
    /// Alice is also the admin.
    pub(crate) keys: [KeyFile; 3],
    retired: Vec<AttesterKey>,
    pub(crate) chain: Chain,
    pub(crate) set: PackageSet,
    pages: NewPages,
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn table(pages: &mut NewPages, entry: Value) -> Output {
    let mut writer = Writer { load: &|_| Vec::new(), page_entries: 8, new: pages };
    writer.update(None, [("app".into(), Some(entry))].into()).unwrap()
}

fn signed(terms: &Terms, key: &KeyFile) -> Document {
    let mut version = Document::draft(terms, None).unwrap();
    version.add_signature(key.attester(), key.sign_message(&version.message()).unwrap()).unwrap();
    version
}

impl Group {
    pub(crate) fn new(sources: &[&Source]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let keys = [(); 3].map(|()| KeyFile::generate().unwrap());
        let [alice, bob, carol] = keys.each_ref().map(|key| json!({ "key": key.attester() }));

        let mut pages = NewPages::default();
        let Output { nar, size } = pages.add(&"the sources");
        let set = PackageSet { nar, size, from: 0, attributes: Vec::new() };
        let Output { nar, size } = table(&mut pages, json!({ "package": true, "built": true }));
        let set = set.with_catalogue(Catalogue { nar, size, count: 1 });

        let terms = Terms {
            format: 1,
            name: name("club"),
            number: 1,
            previous: None,
            first: None,
            expires: now() + 86_400,
            admins: vec![keys[ALICE].attester()],
            threshold: 1,
            roster: json!({ "version": 1, "attesters": { "alice": alice, "bob": bob, "carol": carol } }),
            policy: json!({
                "rule": { "atLeast": 2, "of": ["alice", "bob", "carol"] },
                "dissent": "hold",
                "fresh": "3 days",
            }),
            mirrors: sources.iter().map(|source| source.url()).collect(),
            peers: Vec::new(),
            packages: vec![set.clone()],
            assize: name("1"),
        };

        Self {
            store: Store::open(&directory.path().join("store"), |_| true).unwrap(),
            chain: Chain::new(signed(&terms, &keys[ALICE]), now()).unwrap(),
            directory,
            keys,
            retired: Vec::new(),
            set,
            pages,
        }
    }

    /// Returns a successor of the current version with another name.
    pub(crate) fn successor(&self, new_name: &str, signer: usize) -> Document {
        let terms = Terms { name: name(new_name), ..self.chain.current().next_terms() };
        signed(&terms, &self.keys[signer])
    }

    pub(crate) fn sign(
        &self,
        member: usize,
        bodies: impl IntoIterator<Item = Body>,
    ) -> Vec<Signed> {
        self.store.append_signed(&self.keys[member], now(), bodies).unwrap()
    }

    /// Returns the archive of a program.
    pub(crate) fn program(&mut self, content: &str) -> Output {
        self.pages.add(&content)
    }

    pub(crate) fn vote(action: ActionId, outputs: Outputs) -> Body {
        let platform = Platform { arch: name("x86_64"), os: name("linux"), engine: name("test") };
        Body::Built(Attestation { action, outputs, execution_proof: None, platform })
    }

    /// Lets a member vote on `count` other actions.
    pub(crate) fn lengthen(&mut self, member: usize, count: u16) {
        let outputs = Outputs::from([(name("out"), self.program("other"))]);
        let votes = (0..count).map(|number| {
            let mut id = [2; 32];
            id[..2].copy_from_slice(&number.to_le_bytes());
            Self::vote(ActionId::from_bytes(id), outputs.clone())
        });
        self.sign(member, votes);
    }

    /// Lets a member vote for a program, and sign a report with it. Returns the report's page.
    pub(crate) fn build(&mut self, member: usize, content: &str) -> Output {
        let outputs = self.outputs(content);
        let vote = self.sign(member, [Self::vote(ACTION, outputs)]).remove(0);
        let report = self.report_with(&vote);
        self.sign_report(member, report)
    }

    pub(crate) fn outputs(&mut self, content: &str) -> Outputs {
        Outputs::from([(name("out"), self.program(content))])
    }

    /// Returns a report without results or disputes. Its signer must still set `seq`.
    pub(crate) fn empty_report(key: AttesterKey) -> Report {
        Report { keys: vec![key], disputed: Some(BTreeSet::new()), ..Report::default() }
    }

    /// Like [`Group::empty_report`], with the result that a vote stands for.
    pub(crate) fn report_with(&mut self, vote: &Signed) -> Report {
        let Body::Built(Attestation { outputs, .. }) = vote.statement().body.clone() else {
            panic!("no vote");
        };
        let step =
            Step { name: name("app"), action: ACTION, outputs, is_fetch: false, is_read: false };
        let package = Package {
            derivation: DerivationId::from_bytes([3; 32]),
            output: None,
            main: None,
            version: None,
            description: None,
            access: Vec::new(),
        };

        let details = self.pages.add(&Details { package, steps: vec![step], bill: Value::Null });
        let result = SignedResult { details, vote: vote.into(), has_proofs: false };
        let tables = [(self.set.nar, table(&mut self.pages, json!(result)))].into();
        Report { tables, ..Self::empty_report(vote.statement().attester) }
    }

    /// Returns the page of a report, and the statement that signs it as the entry `seq`.
    pub(crate) fn report_at(&mut self, seq: u64, report: Report) -> (Output, Body) {
        let page = self.pages.add(&Report { seq, ..report });
        (page, results::statement(self.chain.current(), page))
    }

    pub(crate) fn sign_report(&mut self, member: usize, report: Report) -> Output {
        let seq = self.store.head(&self.keys[member].attester()).unwrap().len();
        let (page, statement) = self.report_at(seq, report);
        self.sign(member, [statement]);
        page
    }

    /// Lets a member continue with a new key. Returns the retired one.
    pub(crate) fn rotate(&mut self, member: usize) -> KeyFile {
        let new = KeyFile::generate().unwrap();
        self.sign(member, [succession_to(&self.keys[member], &new)]);
        let old = std::mem::replace(&mut self.keys[member], new);
        self.retired.push(old.attester());
        old
    }

    /// Returns what an honest mirror has now.
    pub(crate) fn files(&self) -> Files {
        let place = tempfile::tempdir().unwrap();
        let to = Destination::open(place.path(), &self.store, &Default::default()).unwrap();

        for (nar, archive) in &self.pages.0 {
            self.store.add_archive(&archive[..], Some(*nar), archive.len() as u64).unwrap();
            self.store.share(None, [nar]).unwrap();
        }
        push::archives(&to, &self.store, &Vec::from_iter(self.pages.0.keys().copied())).unwrap();
        push::documents(&to, &self.chain).unwrap();

        let keys = self.keys.iter().map(KeyFile::attester).chain(self.retired.clone());
        for key in &self.keys {
            let head = self.store.head(&key.attester()).unwrap();
            self.store
                .ingest([Evidence::Head(SignedHead::sign(key, &head, now()).unwrap())])
                .unwrap();
        }
        let cache = Cache::new(self.directory.path());
        push::feeds_in_segments(&to, &self.store, &cache, keys, Vec::new()).unwrap();

        let mut files = Files::new();
        read_files(place.path(), "", &mut files);
        files
    }
}

fn read_files(directory: &Path, prefix: &str, files: &mut Files) {
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let path = format!("{prefix}{}", entry.file_name().display());
        if entry.path().is_dir() {
            read_files(&entry.path(), &format!("{path}/"), files);
        } else {
            files.insert(path, fs::read(entry.path()).unwrap());
        }
    }
}

pub(crate) fn succession_to(old: &KeyFile, new: &KeyFile) -> Body {
    let both = succession(&old.attester(), &new.attester());
    let consent = new.sign_message(&[b"assize 2026-11 succession\n", &both[..]].concat()).unwrap();
    Body::Succeed { successor: new.attester(), consent }
}
