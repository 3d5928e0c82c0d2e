//! Verifies a million corrupted copies of the valid statements in the test vectors. None of them
//! may be accepted. The test runs in its own process, so that its memory usage can be measured.

use std::{fs, time::Instant};

use protocol::statement::Unverified;
use tests::{
    fuzz::VALID_STATEMENTS,
    mutation::{Random, mutated},
};

const MUTANTS: usize = 1_000_000;

/// Maximum growth of memory and address space, in KiB. The longest input is 64 KiB. A decoder that
/// trusts a length in the input, and allocates that much memory, would exceed this limit.
const GROWTH_KIB_MAX: u64 = 16 << 10;

/// Returns the peak memory and the peak address space of this process in KiB, or zeros if the
/// system does not report them. Only their growth matters, because the allocator reserves tens of
/// MiB of address space when the process starts.
fn peaks() -> [u64; 2] {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    ["VmHWM:", "VmPeak:"].map(|name| {
        let line = status.lines().find_map(|line| line.strip_circumfix(name, "kB"));
        line.map_or(0, |number| number.trim().parse().expect("a number"))
    })
}

/// Returns corrupted statement number `n`. In every tenth statement, only the signature is
/// corrupted.
fn damaged(n: usize, random: &mut Random) -> Vec<u8> {
    let seed = VALID_STATEMENTS[n / 10 % VALID_STATEMENTS.len()];
    let other = VALID_STATEMENTS[n / 10 / VALID_STATEMENTS.len() % VALID_STATEMENTS.len()];
    if !n.is_multiple_of(10) {
        return mutated(seed, other, random);
    }
    let mut signature = mutated(&seed[..64], &other[..64], random);
    signature.resize(64, 0);
    [&signature, &seed[64..]].concat()
}

#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn no_damaged_statement_verifies() {
    let mut random = Random::new(1_000_000);
    let mut malformed = 0;
    let mut forged = 0;
    let mut genuine = 0;
    let before = peaks();
    let started = Instant::now();
    for n in 0..MUTANTS {
        let bytes = damaged(n, &mut random);
        let Ok(unverified) = Unverified::from_bytes(&bytes) else {
            malformed += 1;
            continue;
        };
        match unverified.verify() {
            Err(_) => forged += 1,
            // The changes had no effect, or turned one valid statement into another.
            Ok(signed) if VALID_STATEMENTS.contains(&bytes.as_slice()) => {
                assert_eq!(signed.bytes(), bytes);
                genuine += 1;
            }
            Ok(signed) => panic!("corrupted statement {n} verifies: {:?}", signed.statement()),
        }
    }
    let after = peaks();
    let grown = [after[0] - before[0], after[1] - before[1]];
    println!(
        "{malformed} malformed, {forged} forged, {genuine} unchanged; {:?}; {grown:?} KiB",
        started.elapsed()
    );
    assert_eq!(malformed + forged + genuine, MUTANTS);
    // Enough of the corrupted statements must be well-formed, because the signature of a malformed
    // statement is never checked.
    assert!(forged > MUTANTS / 5, "only {forged} statements are well-formed");
    assert!(
        grown.iter().all(|grown| *grown < GROWTH_KIB_MAX),
        "memory and address space grew by {grown:?} KiB"
    );
}
