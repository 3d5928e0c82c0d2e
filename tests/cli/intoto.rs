//! Verifies in-toto envelopes (SPEC §12.1) with independent tools. securesystemslib, which in-toto
//! itself uses, checks the signature. The in-toto-attestation models check the signed statement.

use std::{fs, process::Command};

use data_encoding::BASE64;
use protocol::id::NarHash;
use serde_json::{Value, json};
use tests::{CommandOutput, Sandbox, python::python, repository, run_command, run_with_stdin};

const PROJECT: &str = "
local assize = import 'assize.libsonnet';
local tools = assize.tools(assize.source('files.wasm'), assize.source('unpack.wasm'));
{
  a: tools.write({ name: 'a', file: 'a.txt', text: 'a\\n' }),
  b: tools.select({ name: 'b', from: $.a, globs: ['*.txt'] }),
}
";

/// Prints the statement, or fails if the signature is invalid.
const CHECK_SIGNATURE: &str = r#"
import base64, json, sys
from securesystemslib.dsse import Envelope
from securesystemslib.signer import SSlibKey

text, file = sys.argv[1:]
key = base64.b32decode(text.removeprefix("key:").upper())[:32]  # The rest is a checksum.
envelope = Envelope.from_dict(json.load(open(file)))
envelope.verify([SSlibKey(text, "ed25519", "ed25519", {"public": key.hex()})], threshold=1)
print(envelope.payload.decode())
"#;

/// Checks the fields that SLSA requires in provenance v1. The in-toto-attestation models do not
/// enforce them, because all protocol buffer fields are optional. However, the models reject
/// unknown fields.
const CHECK_STATEMENT: &str = r#"
import json, sys, urllib.parse
from google.protobuf import json_format
from in_toto_attestation.predicates.provenance.v1.provenance_pb2 import Provenance
from in_toto_attestation.v1.statement import Statement
from in_toto_attestation.v1 import statement_pb2

payload = sys.stdin.read()
statement = Statement.copy_from_pb(json_format.Parse(payload, statement_pb2.Statement()))
statement.validate()
if statement.pb.predicate_type != "https://slsa.dev/provenance/v1":
    raise ValueError("unexpected predicate type")
provenance = json_format.ParseDict(json.loads(payload)["predicate"], Provenance())
build, run = provenance.build_definition, provenance.run_details
if not len(build.external_parameters):
    raise ValueError("externalParameters is required")
for uri in [build.build_type, run.builder.id]:
    if not urllib.parse.urlsplit(uri).scheme:
        raise ValueError(f"not a URI: {uri!r}")
for one in [*statement.pb.subject, *build.resolved_dependencies]:
    print(one.name, *one.digest.values())
"#;

fn script(text: &str) -> Command {
    let mut command = Command::new(python());
    // In isolated mode, Python uses only the installed packages.
    command.args(["-I", "-c", text]);
    command
}

fn verify(key: &str, envelope: &Value) -> CommandOutput {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(file.path(), envelope.to_string()).expect("a temporary file");
    let mut command = script(CHECK_SIGNATURE);
    command.arg(key).arg(file.path());
    run_command(command)
}

fn check_statement(payload: &Value) -> CommandOutput {
    run_with_stdin(script(CHECK_STATEMENT), payload.to_string().as_bytes())
}

/// Creates a project with two packages. `b` is built from `a`.
fn sandbox() -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    for seed in ["files.wasm", "unpack.wasm"] {
        let bytes =
            fs::read(repository().join("packages/stage0/seeds").join(seed)).expect("the seed");
        sandbox.write(seed, bytes);
    }
    sandbox.write("build.jsonnet", PROJECT);
    sandbox
}

fn payload(envelope: &Value) -> Vec<u8> {
    BASE64.decode(envelope["payload"].as_str().expect("a payload").as_bytes()).expect("base64")
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn independent_tools_verify_envelope() {
    let sandbox = sandbox();
    let hex =
        |attribute: &str| sandbox.build(attribute).parse::<NarHash>().expect("a hash").to_hex();
    let a = hex("a");
    let b = hex("b");
    let key = sandbox.ok(["key", "show"]).trim_end().to_owned();
    let envelope: Value =
        serde_json::from_str(&sandbox.ok(["attest", "export", "--in-toto", "b", "-o", "-"]))
            .expect("JSON");
    let output = verify(&key, &envelope);
    assert_eq!(output.code, 0, "{}", output.err);
    assert_eq!(output.out.trim_end().as_bytes(), payload(&envelope));

    let statement: Value = serde_json::from_str(&output.out).expect("JSON");
    let found = check_statement(&statement);
    assert_eq!(found.code, 0, "{}", found.err);
    let lines: Vec<_> = found.out.lines().collect();
    let sum = run_with_stdin(Command::new("sha256sum"), b"a\n").out;
    let file = format!("out/a.txt {}", &sum[..64]);
    assert_eq!(lines[..3], [format!("out {b}"), file, format!("from {a}")], "{}", found.out);
    // Invalid statements are rejected.
    for (pointer, value) in [
        ("/subject", json!([])),
        ("/subject/0/digest", json!({})),
        ("/predicateType", json!("")),
        ("/predicate/buildDefinition/buildType", json!("wasi-p1/1")),
        ("/predicate/runDetails/builder", json!({ "name": key })),
    ] {
        let mut other = statement.clone();
        *other.pointer_mut(pointer).expect("a field") = value;
        assert_ne!(check_statement(&other).code, 0, "{pointer}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn independent_tools_reject_modified_envelopes() {
    let sandbox = sandbox();
    sandbox.build("a");
    let key = sandbox.ok(["key", "show"]).trim_end().to_owned();
    let other_key =
        Sandbox::new(env!("CARGO_BIN_EXE_assize")).ok(["key", "show"]).trim_end().to_owned();
    let envelope: Value =
        serde_json::from_str(&sandbox.ok(["attest", "export", "--in-toto", "a", "-o", "-"]))
            .expect("JSON");
    let assert_refused = |description: &str, key: &str, envelope: &Value| {
        let output = verify(key, envelope);
        assert_eq!((output.code, &*output.out), (1, ""), "{description}");
        assert!(
            output.err.contains("VerificationError: Accepted signatures"),
            "{description}: {}",
            output.err
        );
    };
    let with_field = |pointer: &str, value: String| {
        let mut other = envelope.clone();
        *other.pointer_mut(pointer).expect("a field") = value.into();
        other
    };
    let payload = payload(&envelope);
    for at in [0, payload.len() / 2, payload.len() - 1] {
        let mut flipped = payload.clone();
        flipped[at] ^= 1;
        assert_refused("changed payload", &key, &with_field("/payload", BASE64.encode(&flipped)));
    }
    assert_refused(
        "other payload type",
        &key,
        &with_field("/payloadType", "application/vnd.in-toto+jsom".into()),
    );
    let mut signature =
        BASE64.decode(envelope["signatures"][0]["sig"].as_str().unwrap().as_bytes()).unwrap();
    signature[40] ^= 1;
    assert_refused(
        "changed signature",
        &key,
        &with_field("/signatures/0/sig", BASE64.encode(&signature)),
    );
    assert_refused("other key", &other_key, &envelope);
    assert_refused(
        "other key with its own key id",
        &other_key,
        &with_field("/signatures/0/keyid", other_key.clone()),
    );
    assert_eq!(verify(&key, &envelope).code, 0);
}
