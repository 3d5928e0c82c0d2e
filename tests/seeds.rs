//! Tests that the committed stage 0 seeds can be reproduced exactly from source.
//!
//! `packages/stage0/REBUILD.md` explains why this matters, and `packages/stage0/rebuild` compiles
//! the seeds.

use std::{fs, process::Command};

#[test]
fn rebuilt_seeds_equal_committed_seeds() {
    let stage0 = tests::repository().join("packages/stage0");
    let version = Command::new("rustc").arg("-vV").output().expect("rustc runs");
    let version = String::from_utf8_lossy(&version.stdout).into_owned();
    assert!(
        version.contains("\nrelease: 1.95.0\n"),
        "the seeds were compiled by rustc 1.95.0 and can only be compared with that version \
         (`rustup run 1.95.0 cargo test`); the installed version is:\n{version}"
    );
    let out = tempfile::tempdir().expect("a temporary directory");
    // Compile in a directory outside the repository, because the path must not affect the result.
    let copy = out.path().join("a copy");
    tests::copy_dir(&stage0, &copy);
    let rebuilt = Command::new("bash")
        .arg(copy.join("rebuild"))
        .arg(out.path().join("seeds"))
        .env("JOBS", "2")
        .output()
        .expect("bash runs");
    let log = String::from_utf8_lossy(&rebuilt.stderr);
    assert!(
        rebuilt.status.success(),
        "the rebuild failed; if the target is missing, run `rustup target add wasm32-wasip1`\n{log}"
    );
    for seed in ["files.wasm", "unpack.wasm", "wat.wasm"] {
        let committed = fs::read(stage0.join("seeds").join(seed)).expect("the committed seed");
        let built = fs::read(out.path().join("seeds").join(seed)).expect("the rebuilt seed");
        assert!(committed == built, "{seed} differs from the result of compiling its source code");
    }
}
