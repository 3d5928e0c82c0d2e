//! Tests that `SPEC.md` matches the program. The specification's grammar must describe all test
//! vectors, and its worked example and the execution vectors must match real executions. An
//! independent reader, written from the text, must agree with all vectors.

use std::{collections::BTreeMap, fs, path::Path, process::Command, sync::Arc};

use node::build::{Builder, Limits, Options};
use protocol::{
    action::Action,
    derivation::Derivation,
    id::ActionId,
    key::{AttesterKey, SigningKey, parse_secret, secret_text},
    nar::dump_file,
    statement::{Attestation, Body, Statement, Unverified},
    trace::{self, Trace},
};
use store::Store;
use tests::{from_hex, python::python, repository, run_command};

/// Returns the values of the worked example by name.
fn worked_example() -> BTreeMap<String, String> {
    let text = fs::read_to_string(repository().join("SPEC.md")).expect("the specification");
    let (_, section) = text.split_once("\n## 22 Worked example\n").expect("the worked example");
    let lines = section.lines().filter_map(|line| line.split_once(" = "));
    lines.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[tokio::test]
#[ignore = "run `.ci/test tests/peers`"]
async fn worked_example_is_what_the_program_computes() {
    let example = worked_example();
    let value = |name: &str| example.get(name).unwrap_or_else(|| panic!("no value `{name}`"));

    let key = parse_secret(value("secret_key_text")).expect("a secret key");
    let attester = AttesterKey::from_signing_key(&key);
    assert_eq!(hex(key.as_bytes()), *value("secret_key"));
    assert_eq!(secret_text(&key), *value("secret_key_text"));
    assert_eq!(hex(attester.as_bytes()), *value("key"));
    assert_eq!(attester.to_string(), *value("key_text"));

    let derivation = Derivation::from_bytes(&from_hex(value("derivation"))).expect("a derivation");
    assert_eq!(derivation.id().to_string(), *value("derivation_id"));
    let action = Action::from_bytes(&from_hex(value("action"))).expect("an action");
    assert_eq!(action.id().to_string(), *value("action_id"));

    let home = tempfile::tempdir().expect("a temporary directory");
    let store = Arc::new(Store::open(home.path(), |_| false).expect("a new store"));
    let archive = from_hex(value("input_archive"));
    let input = store.add_archive(&*archive, None, 1 << 20).expect("the archive of the module");
    assert_eq!(input.hash.to_string(), *value("input_id"));

    let builder = Builder::new(
        store.clone(),
        &node::cache::Cache::new(store.home()),
        Path::new(env!("CARGO_BIN_EXE_assize")),
    );
    let options = Options { limits: Limits::default(), keep_failed: None };
    let Action::Build(build) = &action else { panic!("not a build") };
    let built = builder.build(build, &options, &|_| {}).await.expect("a successful build");
    assert_eq!(hex(built.transcript.as_bytes()), *value("transcript"));
    let proof = built.transcript.execution_proof(&attester, &action.id());
    assert_eq!(hex(proof.as_bytes()), *value("execution_proof"));
    let output = built.outputs.values().next().expect("an output");
    assert_eq!(output.nar.to_string(), *value("output_id"));
    let archive = store.open_nar(&output.nar).expect("the archive of the output");
    assert_eq!(hex(archive.bytes()), *value("output_archive"));

    let expected = [from_hex(value("signature")), from_hex(value("statement"))].concat();
    let expected = Unverified::from_bytes(&expected).expect("a signed statement").verify();
    let expected = expected.expect("a valid signature");
    let Body::Built(attestation) = &expected.statement().body else { panic!("no attestation") };
    let statement = Statement {
        body: Body::Built(Attestation {
            action: action.id(),
            outputs: built.outputs,
            execution_proof: Some(proof),
            platform: attestation.platform.clone(),
        }),
        ..expected.statement().clone()
    };
    let signed = statement.sign(&key).expect("a statement");
    assert_eq!(signed.bytes(), expected.bytes());
    assert_eq!(signed.id().to_string(), *value("statement_id"));
}

/// Returns the trace that a `.calls` file describes (SPEC §0.6).
fn expected_trace(calls: &str, action: &ActionId) -> Trace {
    let mut transcript = blake3::Hasher::new_derive_key("assize 2026-11 transcript");
    transcript.update(action.as_bytes());
    let mut bytes = [trace::MAGIC, action.as_bytes().as_slice()].concat();
    for line in calls.lines() {
        let (call, _) = line.split_once(' ').expect("a call and its description");
        let call = from_hex(call);
        transcript.update(&call);
        bytes.push(call[0]);
        bytes.extend(&transcript.finalize().as_bytes()[..7]);
    }
    Trace::from_bytes(&bytes).expect("a trace")
}

/// The transcripts were computed from the specification alone, without executing anything.
#[tokio::test]
#[ignore = "run `.ci/test tests/peers`"]
async fn executions_have_expected_transcripts() {
    let vectors = repository().join("tests/vectors");
    let home = tempfile::tempdir().expect("a temporary directory");
    let store = Arc::new(Store::open(home.path(), |_| false).expect("a new store"));
    let tree = fs::File::open(vectors.join("nar/ok_directory.nar")).expect("the input `tree`");
    store.add_archive(tree, None, 1 << 20).expect("the input `tree`");
    let builder = Builder::new(
        store.clone(),
        &node::cache::Cache::new(store.home()),
        Path::new(env!("CARGO_BIN_EXE_assize")),
    );
    let attester = AttesterKey::from_signing_key(&SigningKey::from_bytes(&[1; 32]));
    let files = fs::read_dir(vectors.join("execution")).expect("the vectors");
    let paths = files.map(|file| file.expect("a vector").path());
    let mut executed = 0;
    for path in paths.filter(|path| path.extension().is_some_and(|kind| kind == "wasm")) {
        let read = |kind| fs::read(path.with_extension(kind)).expect("a part of the vector");
        let module = read("wasm");
        let archive = dump_file(Vec::new(), false, module.len() as u64, &*module);
        let archive = archive.expect("the archive of the module");
        store.add_archive(&*archive, None, 1 << 20).expect("the input `program`");
        let action = Action::from_bytes(&read("action")).expect("an action");
        let Action::Build(build) = &action else { panic!("not a build") };

        let calls = String::from_utf8(read("calls")).expect("lines");
        let traced = builder.trace(build, Limits::default(), None, &|_| {}).await;
        let (trace, _) = traced.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        if let Some(difference) = expected_trace(&calls, &action.id()).first_difference(&trace) {
            panic!("{}: another result in line {}", path.display(), difference.mark + 1);
        }
        let options = Options { limits: Limits::default(), keep_failed: None };
        let built = builder.build(build, &options, &|_| {}).await.expect("a successful build");
        let proof = built.transcript.execution_proof(&attester, &action.id());
        let found =
            format!("ok\n{}\n{}\n", hex(built.transcript.as_bytes()), hex(proof.as_bytes()));
        assert_eq!(found.as_bytes(), read("expect"), "{}", path.display());
        executed += 1;
    }
    assert!(executed >= 10, "only {executed} vectors were found");
}

/// The reader is a separate program, written from `SPEC.md`. It can also deliberately misread the
/// specification, one mistake at a time. Each mistake must change the result of at least one
/// vector.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn vectors_expose_misreadings() {
    let mut command = Command::new(python());
    command.arg("-B").arg(repository().join("tests/spec/reader"));
    let output = run_command(command);
    assert_eq!(output.code, 0, "{}", output.err);
    let counts: Vec<u32> = output.out.split_whitespace().map(|n| n.parse().unwrap()).collect();
    let [vectors, misreadings] = counts[..] else { panic!("{}", output.out) };
    assert!(vectors >= 400, "only {vectors} vectors were found");
    assert!(misreadings >= 70, "only {misreadings} misreadings were tested");
}

/// An independent validator checks the vectors. This also proves that the grammar is valid CDDL.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn grammar_describes_all_vectors() {
    let tests = repository().join("tests");
    let mut command = Command::new(python());
    command.arg(tests.join("spec/check_grammar.py"));
    command.arg(repository().join("SPEC.md")).arg(tests.join("vectors"));
    let output = run_command(command);
    assert_eq!(output.code, 0, "{}", output.err);
    let counts: Vec<u32> = output.out.split_whitespace().map(|n| n.parse().unwrap()).collect();
    let [valid, rejected] = counts[..] else { panic!("{}", output.out) };
    assert!(valid >= 130, "only {valid} valid values");
    assert!(rejected >= 110, "the grammar rejects only {rejected} vectors");
}
