//! Benchmarks for verifying and storing statements, computing verdicts, resolving derivations, and
//! using a store with many statements.
//!
//! ```text
//! cargo bench --workspace --bench trust [-- NAME...]
//! ```
//!
//! Unless stated otherwise, all figures are CPU time, summed over this process's threads.
//! README.md beside this file has the results.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    hint::black_box,
    os::unix::fs::MetadataExt as _,
    path::Path,
    time::{Duration, Instant},
};

use ed25519_dalek::VerifyingKey;
use protocol::{
    derivation::{Build, Derivation, Input, Limits, Recipe, Step},
    evidence::Evidence,
    execution_proof::ExecutionProof,
    feed::Head,
    id::{ActionId, DerivationId, NarHash},
    key::{AttesterKey, Context, SigningKey, Verifier},
    name::{GuestPath, Name},
    output::{Output, Outputs},
    statement::{Attestation, Body, Platform, Signed, Statement, Unverified},
};
use rustix::time::{ClockId, clock_gettime};
use store::{Kept, Store};
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, Execution, Voters},
    policy::Policy,
    resolve::{OutputLookup, resolve},
    roster::{Attester, Roster},
    verdict::{decide, judge},
};

/// Number of statements per batch. Each batch is synced to disk once. A single response from a peer
/// can contain this many statements.
const BATCH_LEN: usize = 1024;

type Bench = fn();

const BENCHES: &[(&str, Bench)] =
    &[("keep", keep), ("verdict", verdict), ("resolve", resolution), ("million", million)];

fn main() {
    if let Some(home) = std::env::var_os("ASSIZE_BENCH_WRITE") {
        return write_million(Path::new(&home));
    }
    // Ignore `--bench`, which Cargo adds.
    let wanted: Vec<_> = std::env::args().skip(1).filter(|arg| !arg.starts_with("--")).collect();
    for (name, bench) in BENCHES {
        if wanted.is_empty() || wanted.iter().any(|wanted| wanted == name) {
            bench();
        }
    }
}

/// Measures how fast one attester's statements are verified and stored, compared with only
/// checking their signatures.
fn keep() {
    let wire: Vec<Vec<u8>> =
        feed(1).take(32 * BATCH_LEN).map(|signed| signed.bytes().to_vec()).collect();
    let key = VerifyingKey::from_bytes(attester(1).as_bytes()).unwrap();
    for _ in 0..3 {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path());
        let verifier = Verifier::new(attester(1)).unwrap();
        let verify =
            |bytes: &Vec<u8>| Unverified::from_bytes(bytes).unwrap().verify_by(&verifier).unwrap();
        let [mut bare, mut verified, mut kept, mut wall] = [Duration::ZERO; 4];
        // Alternate between the three measurements, so that other load on the machine affects all
        // of them.
        for batch in wire.chunks(BATCH_LEN) {
            bare += cpu(|| {
                for bytes in batch {
                    let (signature, statement) = bytes.split_first_chunk::<64>().unwrap();
                    let message = [Context::Statement.prefix(), statement].concat();
                    key.verify_strict(&message, &ed25519_dalek::Signature::from_bytes(signature))
                        .unwrap();
                }
            })
            .0;
            verified += cpu(|| batch.iter().for_each(|bytes| drop(black_box(verify(bytes))))).0;
            let (time, clock) = cpu(|| {
                let kept = store.ingest(batch.iter().map(verify).map(Evidence::Statement)).unwrap();
                assert!(kept.iter().all(|kept| *kept == Kept::New));
            });
            (kept, wall) = (kept + time, wall + clock);
        }
        // Dropping the store flushes the remaining index entries.
        let (time, clock) = cpu(|| drop(store));
        (kept, wall) = (kept + time, wall + clock);
        let rate = |time: Duration| wire.len() as f64 / time.as_secs_f64();
        println!(
            "keep: {:.0} bare verify_strict, {:.0} read and verified ({:.2}), {:.0} verified and kept ({:.2}) \
             per CPU second; {:.0} per second of time",
            rate(bare),
            rate(verified),
            bare.as_secs_f64() / verified.as_secs_f64(),
            rate(kept),
            bare.as_secs_f64() / kept.as_secs_f64(),
            rate(wall),
        );
    }
}

/// Benchmarks computing the verdict for an action with claims from a thousand attesters.
fn verdict() {
    let attesters: Vec<_> = (0..1000).collect();
    let (roster, voters) = trust_attesters(&attesters);
    let policy = Policy::default_for(&roster, NOW);
    let records: Vec<_> =
        attesters.iter().map(|n| claim(*n, ActionId::from_bytes([7; 32]), *n < 600)).collect();
    let action = ActionId::from_bytes([7; 32]);
    let claims = voters.claims(&action, None, &records, None);
    let view = policy.for_package(&name("lua"));
    assert!(judge(&claims, &view).accepted().is_some());
    let micros = |runs: u32, work: &dyn Fn()| {
        let (time, _) = cpu(|| (0..runs).for_each(|_| work()));
        time.as_secs_f64() * 1e6 / f64::from(runs)
    };
    let decided = micros(20_000, &|| drop(black_box(decide(black_box(&claims), &view))));
    let judged = micros(1000, &|| drop(black_box(judge(black_box(&claims), &view))));
    let gathered = micros(1000, &|| drop(black_box(voters.claims(&action, None, &records, None))));
    println!(
        "verdict: {decided:.1} µs from {} claims, {judged:.0} µs with the reasons; {gathered:.0} µs to collect the claims from the records",
        claims.votes().len()
    );
}

/// Measures the resolution of ten thousand derivations, with five identical claims about each.
fn resolution() {
    struct Claims(BTreeMap<ActionId, Vec<ActionClaim>>);
    impl OutputLookup for Claims {
        type Error = Infallible;
        fn claims(&mut self, action: &ActionId) -> Result<Vec<ActionClaim>, Infallible> {
            let create_claims = || (0..5).map(|n| claim(n, *action, true)).collect();
            Ok(self.0.entry(*action).or_insert_with(create_claims).clone())
        }
        fn execution(&mut self, _: &ActionId) -> Result<Option<Execution>, Infallible> {
            Ok(None)
        }
        fn has_archive(&mut self, _: &NarHash) -> Result<bool, Infallible> {
            Ok(false)
        }
    }
    let (roster, voters) = trust_attesters(&[0, 1, 2, 3, 4]);
    let policy = Policy::default_for(&roster, NOW);
    let (derivations, root) = graph(10_000);
    let roots = BTreeSet::from([root]);
    let mut claims = Claims(BTreeMap::new());
    let mut run = || {
        cpu(|| {
            assert!(
                resolve(&derivations, &roots, &mut claims, &voters, &policy).unwrap().is_complete()
            )
        })
        .0
    };
    // The first run also creates the claims.
    run();
    let times = [run(), run(), run()].map(|time| format!("{:.3}", time.as_secs_f64())).join(", ");
    println!("resolve: {times} s for {} derivations", derivations.len());
}

/// Benchmarks a store with a million statements from ten attesters. Another process writes the
/// store, so that this process's memory usage reflects only reads.
fn million() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = std::process::Command::new(std::env::current_exe().unwrap());
    assert!(writer.env("ASSIZE_BENCH_WRITE", dir.path()).status().unwrap().success());
    println!("million: {} MiB on disk", bytes(dir.path()) >> 20);
    let start = Instant::now();
    let store = open(dir.path());
    println!(
        "million: opened in {:.2} s, {} MiB resident",
        start.elapsed().as_secs_f64(),
        resident()
    );
    let start = Instant::now();
    let disputed = store.disputed_actions().unwrap();
    let claims: usize = disputed.iter().map(|action| store.claims(action).unwrap().len()).sum();
    assert_eq!((disputed.len(), claims), (1000, 10_000));
    println!(
        "million: {:.3} s to find the disputed actions and their claims",
        start.elapsed().as_secs_f64()
    );
    let start = Instant::now();
    for n in 0..10_000_u64 {
        let found = store.claims(&action((n * 7919) % 100_000)).unwrap();
        assert_eq!(found.len(), 10);
    }
    println!(
        "million: {:.0} µs to find the ten claims of an action",
        start.elapsed().as_secs_f64() * 1e2
    );
    println!("million: {} MiB resident afterwards", resident());
    drop(store);
    std::fs::remove_dir_all(dir.path().join("index")).unwrap();
    let start = Instant::now();
    let store = open(dir.path());
    println!("million: opened without its index in {:.1} s", start.elapsed().as_secs_f64());
    drop(store);
}

fn write_million(home: &Path) {
    let store = open(home);
    let mut feeds: Vec<_> = (0..10).map(feed).collect();
    let (cpu_time, wall) = cpu(|| {
        for round in 0..1_000_000 / 10 / BATCH_LEN + 1 {
            for feed in &mut feeds {
                let left = 100_000 - (round * BATCH_LEN).min(100_000);
                let batch: Vec<_> =
                    feed.take(BATCH_LEN.min(left)).map(Evidence::Statement).collect();
                store.ingest(batch).unwrap();
            }
        }
    });
    println!(
        "million: signed and stored in {:.1} s of CPU time, {:.1} s of wall time",
        cpu_time.as_secs_f64(),
        wall.as_secs_f64()
    );
    let (_, close) = cpu(|| drop(store));
    println!("million: closed in {:.2} s", close.as_secs_f64());
}

/// Runs `work`, and returns the CPU time (summed over all threads) and the wall time that it took.
fn cpu(work: impl FnOnce()) -> (Duration, Duration) {
    let used = || {
        let time = clock_gettime(ClockId::ProcessCPUTime);
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    };
    let before = used();
    let start = Instant::now();
    work();
    (used() - before, start.elapsed())
}

fn open(home: &Path) -> Store {
    Store::open(home, |_| false).unwrap()
}

/// Returns the resident memory of this process in MiB.
fn resident() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    (statm.split(' ').nth(1).unwrap().parse::<u64>().unwrap() * 4) >> 10
}

/// Returns the disk usage of a directory in bytes.
fn bytes(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap());
    let size = |entry: std::fs::DirEntry| match entry.metadata().unwrap() {
        dir if dir.is_dir() => bytes(&entry.path()),
        file => file.blocks() * 512,
    };
    entries.map(size).sum()
}

const NOW: u64 = 1_800_000_000;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn signing_key(n: u64) -> SigningKey {
    let mut seed = [1; 32];
    seed[..8].copy_from_slice(&n.to_le_bytes());
    SigningKey::from_bytes(&seed)
}

fn attester(n: u64) -> AttesterKey {
    AttesterKey::from_signing_key(&signing_key(n))
}

fn action(n: u64) -> ActionId {
    ActionId::from_bytes(*blake3::hash(&n.to_le_bytes()).as_bytes())
}

fn platform() -> Platform {
    Platform { engine: name("wasmtime-48.0.8"), arch: name("x86_64"), os: name("linux") }
}

fn outputs(action: &ActionId, honest: bool) -> Outputs {
    let nar = NarHash::from_archive(&[&action.as_bytes()[..], &[u8::from(honest)]].concat());
    Outputs::from([(Name::out(), Output { nar, size: 4096 })])
}

fn attestation(action: ActionId, honest: bool) -> Attestation {
    let proof = Some(ExecutionProof::from_bytes([9; 32]));
    Attestation {
        action,
        outputs: outputs(&action, honest),
        execution_proof: proof,
        platform: platform(),
    }
}

/// Returns an endless feed in which attester `n` attests actions 0, 1, 2 and so on. Attester 0 is
/// wrong about every hundredth action.
fn feed(n: u64) -> impl Iterator<Item = Signed> {
    let key = signing_key(n);
    let mut head = Head::empty(attester(n));
    std::iter::from_fn(move || {
        let attester = head.attester();
        let seq = head.len();
        let prev = head.last();
        let honest = n > 0 || !seq.is_multiple_of(100);
        let body = Body::Built(attestation(action(seq), honest));
        let signed = Statement { attester, seq, prev, time: NOW, body }.sign(&key).unwrap();
        head = head.follow(&signed).unwrap();
        Some(signed)
    })
}

fn claim(n: u64, action: ActionId, honest: bool) -> ActionClaim {
    let Attestation { action, outputs, execution_proof: proof, platform } =
        attestation(action, honest);
    let result = trust::ledger::ClaimedResult::Built { outputs, execution_proof: proof, platform };
    ActionClaim { action, attester: attester(n), seq: 0, result }
}

fn trust_attesters(attesters: &[u64]) -> (Roster, Voters) {
    let mut roster = Roster::default();
    for n in attesters {
        roster.add(name(&format!("p{n}")), Attester::new(attester(*n))).unwrap();
    }
    let voters = Voters::new(&roster, None, &KeyStatuses::default(), NOW);
    (roster, voters)
}

/// Returns a graph of `count` builds, along with its root. Each build depends on the two before it.
fn graph(count: usize) -> (BTreeMap<DerivationId, Derivation>, DerivationId) {
    let mut derivations = BTreeMap::new();
    let mut earlier: Vec<DerivationId> = Vec::new();
    for n in 0..count {
        let inputs = earlier.iter().rev().take(2).enumerate();
        let input = |(at, derivation): (usize, &DerivationId)| {
            (
                name(&format!("i{at}")),
                Input::Output { derivation: *derivation, output: Name::out() },
            )
        };
        let tool = (name("tool"), Input::Nar(NarHash::from_bytes([1; 32])));
        let step = Step {
            run: GuestPath::new("/in/tool/x.wasm").unwrap(),
            args: vec![n.to_string()],
            stdin: None,
            stdout: None,
            cwd: None,
        };
        let recipe = Recipe {
            abi: Default::default(),
            steps: vec![step],
            env: BTreeMap::new(),
            stdin: "{}".into(),
            outputs: BTreeSet::from([Name::out()]),
            executable: BTreeSet::new(),
        };
        let inputs = inputs.map(input).chain([tool]).collect();
        let build = Build { name: name("node"), recipe, inputs, limits: Limits::default() };
        let derivation = Derivation::build(build).unwrap();
        earlier.push(derivation.id());
        derivations.insert(derivation.id(), derivation);
    }
    (derivations, *earlier.last().unwrap())
}
