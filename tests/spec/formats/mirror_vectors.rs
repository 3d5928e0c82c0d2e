//! Runs the vectors that are lists of files (SPEC §0.6) against the code for mirrors.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{Arc, mpsc},
};

use ed25519_dalek::SigningKey;
use node::{
    cache::Cache,
    fetch::{Config, logins::Logins},
    judgement::TrustState,
    mirror::{Destination, Fault, Mirrors, Wanted, diskless, excerpt::is_valid_index},
    sync::is_hurried,
};
use protocol::{
    evidence,
    id::{NarHash, bare},
    key::AttesterKey,
    output::Output,
};
use store::Store;
use tests::{error_chain, from_hex};
use trust::group::{Chain, Document};

const MIRRORS: [&str; 2] = ["a", "b"];

fn secret() -> SigningKey {
    SigningKey::from_bytes(&[2; 32])
}

fn member() -> AttesterKey {
    AttesterKey::from_signing_key(&secret())
}

/// Returns the text that the vector's `.expect` file must have.
pub(crate) fn result(kind: &str, list: &[u8]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    for line in str::from_utf8(list).unwrap().lines() {
        let (path, content) = line.split_once(' ').unwrap();
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), from_hex(content)).unwrap();
    }
    let read = |path| fs::read(root.join(path)).unwrap();
    if kind == "excerpt" {
        let is_valid = is_valid_index(&member(), read("index"), &read("tail"));
        return if is_valid { "ok" } else { "the index does not match the feed" }.into();
    }
    if kind == "pushed" {
        let mirrors = Mirrors::new(&Config::default(), None, &[], Arc::new(drop)).with(
            &Logins::default(),
            Some(&root.join("a")),
            false,
        );
        let wanted = protocol::id::ActionId::from_bytes(read("wanted").try_into().unwrap());
        return if mirrors.action(&wanted).is_some() { "ok" } else { "no mirror has the action" }
            .into();
    }
    let store = Arc::new(Store::open(&root.join("store"), |_| false).unwrap());
    if let Ok(known) = fs::read(root.join("known")) {
        ingest(&store, &known);
    }
    let chosen = Document::parse(&read("chosen")).unwrap();
    match kind {
        "home" => sign(&root.join("a"), &store, &chosen),
        "members" => count_members(root, &store, chosen),
        "branches" => compare_branches(root, chosen),
        _ => ask(root, &store, chosen),
    }
}

fn ingest(store: &Store, file: &[u8]) {
    store
        .ingest(evidence::read(file).unwrap().map(|item| item.unwrap().verify().unwrap()))
        .unwrap();
}

fn read_chain(directory: &Path, chosen: Document) -> Chain {
    let files = (2..).map_while(|number: u64| fs::read(directory.join(number.to_string())).ok());
    Chain::from_versions(chosen, files.map(|file| Document::parse(&file).unwrap()), 0).unwrap()
}

fn compare_branches(root: &Path, chosen: Document) -> String {
    let own = read_chain(&root.join("group"), chosen.clone());
    let rival = read_chain(&root.join("rival"), chosen);

    let agreed =
        rival.agreed_after_switch(&own, own.current()).map_or(0, |version| version.terms().number);
    let hurried = own.versions().windows(2).filter(|pair| {
        is_hurried(
            pair[1].packages(u64::MAX).nar,
            &pair[0].terms().packages,
            &pair[1].terms().packages,
        )
    });
    format!("ok\nagreed {agreed}\nhurried {}", hurried.count())
}

fn count_members(root: &Path, store: &Arc<Store>, chosen: Document) -> String {
    let chain = read_chain(&root.join("group"), chosen);
    let (cache, group) = (Cache::new(store.home()), chain.current());
    let trust = TrustState::new(store.clone(), group.members().clone(), None, None).unwrap();

    let link = &chain.versions()[0];
    let approvals = trust.group_statements(&chain, link, &cache).unwrap().approvals;
    let agreed = chain.last_agreed(link, &approvals, trust.key_statuses(), node::attest::now());
    let tags = trust.member_nodes(group, &cache).unwrap().into_values();
    let nodes = tags.filter(|tag| *tag == group.node_tag(&[3; 32])).count();
    format!("ok\nagreed {}\nnodes {nodes}", agreed.terms().number)
}

fn sign(home: &Path, store: &Store, chosen: &Document) -> String {
    let feed = || fs::read(home.join("feeds").join(bare(&member()))).ok();
    let before = feed();
    let destination = Destination::open(home, store, &Config::default()).unwrap();
    if let Err(error) = diskless::sign(&destination, store, &secret(), Some(chosen)) {
        assert_eq!(feed(), before);
        return error_chain(&error);
    }
    ingest(store, &feed().unwrap());
    format!("ok\nentries {}", store.head(&member()).unwrap().len())
}

fn ask(root: &Path, store: &Arc<Store>, chosen: Document) -> String {
    let (faults, reported) = mpsc::channel();
    let report = Arc::new(move |fault: Fault| faults.send(fault.mirror.to_string()).unwrap());
    let mut mirrors = Mirrors::new(&Config::default(), None, &[], report);
    for directory in MIRRORS.map(|name| root.join(name)).iter().filter(|path| path.exists()) {
        mirrors = mirrors.with(&Logins::default(), Some(directory), false);
    }
    let mut chain = Chain::new(chosen, 0).unwrap();
    loop {
        match mirrors.advance(&mut chain) {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => return error_chain(&error),
        }
    }
    let cache = Cache::new(store.home());
    let group = chain.current();
    let wanted =
        Wanted { keys: vec![member()], group: Some(group.clone().into()), is_light: false };
    mirrors.update(store, &cache, wanted).unwrap();
    let trust = TrustState::new(store.clone(), group.members().clone(), None, None).unwrap();
    let trust = trust.in_group(&chain, &cache).unwrap();
    let is_stale = trust.voters().as_of(trust.voters().name_of(&member()).unwrap()).is_none();
    let has_archive = fs::read(root.join("wanted")).is_ok_and(|bytes| {
        let archive = Output { nar: NarHash::from_archive(&bytes), size: bytes.len() as u64 };
        mirrors.archive(store, archive, &|_| {}).unwrap()
    });
    let named = BTreeSet::from_iter(reported.try_iter());
    format!(
        "ok\nversion {}\nentries {}\nstale {}\narchives {}\nnamed{}",
        group.terms().number,
        store.head(&member()).unwrap().len(),
        u8::from(is_stale),
        u8::from(has_archive),
        String::from_iter(named.iter().flat_map(|url| [" ", url.rsplit('/').nth(1).unwrap()])),
    )
}
