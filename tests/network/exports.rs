//! Exports the evidence about a file as a user who has built nothing, and checks it with cosign and
//! slsa-verifier.

use std::fs;

use serde_json::Value;
use tests::{manual::commands, python::python, repository};

use crate::groups::{club::Club, servers::Host};

/// `said FILE FILTER` applies a filter of jq to the statement in an envelope or a bundle.
const SAID: &str = r#"said() { jq -r "(.dsseEnvelope // .).payload | @base64d | fromjson | $2" $1; }
"#;

/// Checks bundles against the grammar in SPEC.md, and provenance against the model of in-toto.
const CHECK_FORMATS: &str = r#"
import base64, json, re, sys
from cddl_verifier import Validator
from cddl_verifier.cbor import encode
from google.protobuf import json_format
from in_toto_attestation.predicates.provenance.v1.provenance_pb2 import Provenance

blocks = re.findall(r"^```cddl\n(.*?)^```", open(sys.argv[1]).read(), re.MULTILINE | re.DOTALL)
grammar = Validator("\n".join(blocks))
for kind in sys.argv[2:]:
    bundle = json.load(open(kind))
    statement = json.loads(base64.b64decode(bundle["dsseEnvelope"]["payload"]))
    for name, value in [("sigstore-bundle", bundle), (kind, statement)]:
        result = grammar.validate(encode(value), root_type=name)
        assert result, result.errors
    if "summary" not in kind:
        json_format.ParseDict(statement["predicate"], Provenance())
"#;

/// Dave has only joined and installed.
fn club() -> Club {
    let club = Club::new(Host::nginx(""));
    club.found().ok("join dave; dave install app");
    club
}

fn statement(club: &Club, export: &str) -> Value {
    let script = format!("{SAID}dave -q attest export {export} -o out; said out .");
    serde_json::from_str(&club.ok(&script).text).unwrap()
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn manual_commands_have_documented_output() {
    let manual = fs::read_to_string(repository().join("docs/guides/evidence.md")).unwrap();
    // The group's package stands for jq, but Erin's filters need the real one.
    let manual = manual.replace("jq", "app").replace("$ app ", "$ jq ").replace("1.8.2", "1.0");
    let club = club();
    let commands = commands(&manual, &["dave", "erin"]);
    assert!(commands.len() > 20, "only {} commands were found", commands.len());
    let mut functions = String::new();
    for command in commands {
        if command.line.contains("() {") {
            functions += command.line;
            continue;
        }
        let person = command.person;
        let prelude = format!("export ASSIZE_HOME=$TOP/{person} ASSIZE_CACHE=$TOP/{person}");
        let script = format!("{prelude} HOME=$TOP/{person}\n{functions}\n{}", command.line);
        let said = club.exits(command.code, &script).text;
        assert!(command.matches(command.code, &said), "{command:#?}\n{said}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn documents_match_their_grammar_and_bare_envelopes_are_verified() {
    let club = club();
    club.sandbox.write("check.py", CHECK_FORMATS);
    club.ok(&format!(
        "dave attest export --in-toto app bob --sigstore -o in-toto-statement
         dave attest export --provenance app --sigstore -o counted-provenance
         dave attest export --summary app --sigstore -o verification-summary
         {:?} -I check.py {:?} in-toto-statement counted-provenance verification-summary",
        python(),
        repository().join("SPEC.md")
    ));
    club.ok("dave attest export --in-toto app bob -o bob.json; dave key show --pem bob >bob.pem
        HOME=$PWD cosign verify-blob-attestation --key bob.pem --type slsaprovenance1 \\
          --insecure-ignore-tlog --signature bob.json set/app.wasm
        openssl pkey -pubin -in bob.pem | cmp - <(bob key show --pem)")
        .has("Verified OK");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn name_file_and_command_give_the_whole_graph() {
    let club = club();
    let by_name = statement(&club, "--provenance app");
    club.ok("PATH=$PWD/dave/bin:$PATH; cp set/app.wasm copy; command -v app >launcher");
    for target in ["./copy", "$(cat launcher)"] {
        assert_eq!(statement(&club, &format!("--provenance {target}")), by_name, "{target}");
    }
    let origins = |statement: &Value| {
        let all = statement["predicate"]["buildDefinition"]["resolvedDependencies"].as_array();
        let origins = all.unwrap().iter().filter(|entry| entry["annotations"].is_object());
        Vec::from_iter(origins.cloned())
    };
    assert_eq!(origins(&statement(&club, "--in-toto ./copy carol")), origins(&by_name));
    for (name, kind) in [("app.wasm", "source"), ("files.wasm", "tool")] {
        let hash = club.ok(&format!("dave nar hash --hex set/{name}")).text;
        let origin = origins(&by_name).into_iter().find(|entry| entry["name"] == name).unwrap();
        assert_eq!(origin["digest"]["blake3"], hash[..64], "{name}");
        assert_eq!(origin["annotations"]["kind"], kind);
    }
    let own = club.ok("dave key show").text;
    assert!(!by_name.to_string().contains(own.trim()), "Dave has built nothing");
    club.ok("dave attest export --package ./copy -o votes; erin attest verify votes | grep -c '  2 statements, all' | grep -x 3");
    club.ok("dave attest export --in-toto app alice bob carol -o - | jq -r .signatures[0].keyid | sort -u | wc -l | grep -x 3");
    club.exits(4, "dave attest export --in-toto app -o out").has("a builder (alice, bob, carol)");
    club.exits(4, "echo other >other; dave attest export --summary ./other -o out");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn levels_count_only_the_builders_of_all_steps() {
    let club = club();
    let levels = |target| {
        statement(&club, &format!("--summary {target}"))["predicate"]["verifiedLevels"].clone()
    };
    let two = ["ASSIZE_ACCEPTED", "ASSIZE_REPRODUCED_BY_1", "ASSIZE_REPRODUCED_BY_2"];
    assert_eq!(levels("b"), Value::from(two.to_vec()), "the output is downloaded for its hashes");
    assert_eq!(levels("app")[3], "ASSIZE_REPRODUCED_BY_3");
    let retract = |member: &str| {
        club.ok(&format!(
            "{member} attest retract $({member} attest list self | awk '$3 == \"part\" {{ print $1 }}'); push {member}"
        ))
    };
    retract("carol");
    assert_eq!(levels("app"), Value::from(two.to_vec()));
    retract("bob");
    for option in ["--summary", "--provenance"] {
        club.exits(10, &format!("dave attest export {option} app -o none")).has("step `part`");
        // An own execution makes the output usable, but is too few votes for the group's policy.
        club.exits(10, &format!("alice attest export {option} app -o none"));
    }
    club.ok("[ ! -e none ]");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn dispute_is_not_signed_and_tolerated_dissent_is_named() {
    let club = club();
    club.lie("carol");
    club.exits(11, "push carol; dave attest export --summary b -o none").has("is disputed");
    club.exits(11, "dave attest export --in-toto b carol -o none").has("`carol` has no valid vote");
    club.ok("[ ! -e none ]; dave attest export --package b -o votes; erin attest verify votes | grep -c 'gave out' | grep -x 3");
    club.sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'bob', 'carol'] }, dissent: 'ignore' }, fetch: { privateHosts: ['127.0.0.1'] } }");
    let verdict = &statement(&club, "--summary b")["predicate"]["urn:assize:verdict"];
    assert_eq!(verdict["dissenters"], Value::from(["carol"].to_vec()));
    assert_eq!(verdict["builders"].as_array().unwrap().len(), 2);
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn mirror_cannot_replace_an_envelope() {
    let club = club();
    club.ok(&format!(
        "{SAID}ls $DEST/bob/provenance | wc -l | grep -x 3
         dave -q attest export --in-toto app bob -o real
         echo provenance/$(said real .predicate.runDetails.metadata.invocationId | cut -d: -f2).sigstore.json >path"
    ));
    for (forgery, cause) in [
        ("alice -q attest export --in-toto app --sigstore -o forged", "signature is not that of"),
        ("bob -q attest export --in-toto a --sigstore -o forged", "`/subject`"),
        ("bob -q attest export --provenance app --sigstore -o forged", "builder/id"),
        ("echo '[1]' >forged", "no Sigstore bundle"),
    ] {
        let export = "dave attest export --in-toto app bob -o none";
        club.exits(4, &format!("{forgery}; put bob/$(cat path) forged; {export}")).has(cause);
    }
    club.ok("delete bob/$(cat path); push bob; dave attest export --in-toto app bob -o again; cmp real again");
    club.exits(
        4,
        "bob attest retract $(bob attest list self | awk '$3 == \"app\" { print $1 }'); push bob
        dave attest export --in-toto app bob -o none",
    )
    .has("no valid vote");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn job_without_a_disk_writes_its_envelopes() {
    let club = Club::new(Host::nginx(""));
    club.ok("change club --as alice --member ci=$(alice push $DEST/ci --key-file ci.key --new) --packages set --mirror $URL/{alice,ci}
        alice group build; alice --json push $DEST/alice | jq -r .data.link >link; join job1; join dave
        job1 group build --as ci; job1 push $DEST/ci --key-file ci.key --archives none
        dave attest export --in-toto app ci --sigstore -o ci.json; dave key show --pem ci >ci.pem
        HOME=$PWD cosign verify-blob-attestation --key ci.pem --type slsaprovenance1 \\
          --insecure-ignore-tlog --bundle ci.json set/app.wasm")
        .has("Verified OK");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn light_client_exports_without_the_whole_feeds() {
    let club = Club::new(Host::nginx(""));
    let carol = club.found().machine("carol");
    let key = node::key::Keys::new(carol.sandbox.home()).load().unwrap().unwrap();
    let filler = (0..9000).map(tests::inside::attestation);
    carol.store().append_signed(&key, node::attest::now(), filler).unwrap();
    club.ok("push carol; join dave; dave install app; dave attest export --in-toto app carol -o out
        dave attest export --summary ./set/app.wasm -o out; dave attest list carol | wc -l | grep -x 0")
        .has("3 builders ran all steps");
    club.ok("dave attest export --package app -o votes; erin attest verify votes | grep -c 'gave out' | grep -x 6");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn name_stands_for_the_current_key_and_old_envelopes_name_theirs() {
    let club = club();
    club.ok("old=$(bob key show); bob key rotate; push bob
        dave --json attest export --in-toto app bob -o out | grep \"signers.*$old\"
        [ $(dave key show bob) = $(bob key show) ]; [ $(dave key show $old) = $old ]
        cmp <(dave --json key show --pem bob | jq -j .data.pem) <(bob key show --pem)");
    club.exits(4, "dave key show --pem nobody");
}

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn installed_program_is_exported_after_the_cache_is_lost() {
    let club = club();
    club.ok("mkdir empty; cache=$PWD/empty dave attest export --summary app -o out")
        .has("3 builders ran all steps");
}

/// The compiler is downloaded, unpacked by one step, and run by the next.
const DOWNLOADING: &str = "local assize = import 'assize.libsonnet';
local download = assize.fetch({ name: 'kit', url: '$URL/kit.wasm?token=s3cret', hash: 'sha256:$HASH' });
local compiler = assize.run({
  name: 'compiler', tool: assize.source('files.wasm'), inputs: { kit: download }, args: ['copy', '/in/kit', '/out/cc.wasm'],
});
local object = assize.run({
  name: 'object', tool: compiler, program: 'cc.wasm', stdin: { text: 'made' }, args: ['write', '--json-field', 'text', '/out/a'],
});
{ tool: assize.run({
  name: 'linked', version: '2', tool: assize.source('files.wasm'), inputs: { object: object }, args: ['copy', '/in/object/a', '/out/b'],
}) }";

#[test]
#[ignore = "run `.ci/test tests/exports`"]
fn file_of_an_own_project_leads_to_its_downloads_and_compilers() {
    let club = Club::new(Host::nginx(""));
    club.ok(&format!(
        "put kit.wasm set/files.wasm; HASH=$(sha256sum <set/files.wasm | cut -c 1-64); cd set
         echo \"{DOWNLOADING}\" >build.jsonnet; alice build --share tool -o ../result
         alice attest export --summary ../result/b -o ../out"
    ))
    .has("1 builder ran all steps: self");
    for option in ["--in-toto", "--provenance"] {
        let origins = club.ok(&format!(
            r#"{SAID}alice -q attest export {option} tool -f set -o out
            said out '.predicate.buildDefinition.resolvedDependencies[] | [.annotations.kind, .name, .downloadLocation, .digest.sha256] | join(" ")' >origins
            grep -x "download kit $URL/kit.wasm $(sha256sum <set/files.wasm | cut -c 1-64)" origins; cat origins; said out ."#
        ));
        origins.has("tool compiler").has("tool files.wasm").lacks("s3cret").lacks("/tmp/");
    }
}
