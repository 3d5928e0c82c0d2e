//! Runs every target in `tests/src/fuzz.rs` on all of its seeds, and on a fixed number of corrupted
//! copies.
//!
//! The corrupted inputs depend only on the seeds, so every failure can be reproduced on any
//! machine. A failure prints its input. Save this input in `fuzz/seeds/<target>/`, and every later
//! run will test it again.

use std::{
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
};

use protocol::evidence;
use store::Fact;
use tests::{
    fuzz::{TARGETS, Target},
    mutation::{Random, mutated},
    repository,
};

fn tests_dir() -> PathBuf {
    repository().join("tests")
}

fn seeds(target: &Target) -> Vec<(String, Vec<u8>)> {
    let mut seeds = Vec::new();
    let kept = format!("spec/fuzz/seeds/{}", target.name);
    for directory in
        target.seeds.iter().copied().chain((!target.seeds.contains(&&*kept)).then_some(&*kept))
    {
        let Ok(entries) = fs::read_dir(tests_dir().join(directory)) else { continue };
        let paths = entries.map(|entry| entry.unwrap().path());
        let inputs =
            paths.filter(|path| path.extension().is_none_or(|extension| extension != "expect"));
        seeds.extend(inputs.map(|path| (path.display().to_string(), fs::read(path).unwrap())));
    }
    seeds.sort();
    assert!(!seeds.is_empty(), "{} has no seeds", target.name);
    seeds
}

/// The seeds for facts and journals contain the evidence from the test vectors. With
/// `ASSIZE_BLESS=1`, the test writes missing seeds.
#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn seeds_contain_evidence_of_vectors() {
    let file = fs::read(tests_dir().join("vectors/evidence/ok_all.evidence")).unwrap();
    let items = evidence::read(&file).unwrap().map(|item| item.unwrap().verify().unwrap());
    let facts: Vec<_> = items.map(|item| Fact::Evidence(item).to_bytes()).collect();
    for (name, n) in [("statement", 0), ("revocation", 2), ("equivocation", 3)] {
        check_derived_seed(&format!("spec/fuzz/seeds/fact/{name}"), &facts[n]);
    }
    // Copy the segment header from an existing seed.
    let other = fs::read(tests_dir().join("spec/fuzz/seeds/journal/three_facts")).unwrap();
    let mut segment = other[..8 + usize::from(other[0])].to_vec();
    for fact in facts {
        segment.extend((fact.len() as u32).to_le_bytes());
        segment.extend(crc32c::crc32c(&fact).to_le_bytes());
        segment.extend(fact);
    }
    check_derived_seed("spec/fuzz/seeds/journal/evidence", &segment);
}

fn check_derived_seed(path: &str, bytes: &[u8]) {
    let file = tests_dir().join(path);
    if !file.exists() && std::env::var_os("ASSIZE_BLESS").is_some() {
        fs::write(&file, bytes).unwrap();
    }
    assert!(
        fs::read(&file).is_ok_and(|found| found == bytes),
        "{path} differs from the test vectors"
    );
}

fn replay(name: &str) {
    let target = TARGETS
        .iter()
        .find(|target| target.name == name)
        .expect("the macro below lists only targets of the table");
    let seeds = seeds(target);
    let accepted = seeds.iter().filter(|(path, seed)| check(target, seed, path)).count();
    assert!(accepted > 0, "{name} rejects all of its {} seeds, so it tests nothing", seeds.len());
    let mut random = Random::new(name.bytes().map(u64::from).sum());
    for n in 0..target.mutations as usize {
        let (path, seed) = &seeds[n % seeds.len()];
        let (_, other) = &seeds[n / seeds.len() % seeds.len()];
        check(target, &mutated(seed, other, &mut random), &format!("mutation {n} of {path}"));
    }
}

/// Returns `true` if the target accepts the input.
fn check(target: &Target, input: &[u8], description: &str) -> bool {
    let checked = catch_unwind(AssertUnwindSafe(|| (target.check)(input)));
    checked.unwrap_or_else(|_| {
        panic!("{} fails on {description}: b\"{}\"", target.name, input.escape_ascii())
    })
}

macro_rules! replayed {
    ($($name:ident)*) => {
        $(
            #[test]
            #[ignore = "run `.ci/test tests/attacks`"]
            fn $name() {
                replay(stringify!($name));
            }
        )*

        /// The tests in this file, the table of targets, and the libFuzzer binaries all cover the
        /// same targets.
        #[test]
        #[ignore = "run `.ci/test tests/attacks`"]
        fn every_target_is_replayed_and_fuzzed() {
            let known: Vec<_> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(known, [$(stringify!($name)),*]);
            let manifest = fs::read_to_string(tests_dir().join("spec/fuzz/Cargo.toml")).unwrap();
            for name in &known {
                let binary = format!("[[bin]]\nname = \"{name}\"\npath = \"targets/{name}.rs\"\n");
                assert!(manifest.contains(&binary), "fuzz/Cargo.toml has no {name}");
                let body = fs::read_to_string(tests_dir().join(format!("spec/fuzz/targets/{name}.rs"))).unwrap();
                assert!(body.contains(&format!("tests::fuzz::{name}(data)")), "{body}");
            }
            assert_eq!(manifest.matches("[[bin]]").count(), known.len());
        }
    };
}

replayed! {
    nar_read nar_lookup derivation action name glob sri location id fact statement evidence message patch range body rebuild_request graph trace ticket key roster policy
    ledger journal bundle frames answer paths jsonnet index_page module document link feed_index sigstore
}
