"""Creates the test vectors of SPEC §12.3, independently of the Rust code. The vectors are committed."""

import base64
import copy
import json

import curve
from encoding import id_text, key_text
from envelopes import PAYLOAD_TYPE, VECTORS, attestation, fingerprint, framed, public, subjects

HERE = VECTORS / "envelope"
VOTE = attestation()
SECRET = next(key for key in (bytes([byte]) * 32 for byte in range(256)) if curve.public(key) == VOTE.attester)
KEY = key_text(VOTE.attester)
MALFORMED = "the file is no Sigstore bundle with an in-toto statement"
FORGED = f"the signature is not that of {KEY}"
ORIGIN = {"name": "src", "digest": {"blake3": "00" * 32}, "annotations": {"kind": "source"}}
STATEMENT = {
    "_type": "https://in-toto.io/Statement/v1",
    "subject": subjects(VOTE),
    "predicateType": "https://slsa.dev/provenance/v1",
    "predicate": {
        "buildDefinition": {
            "buildType": "urn:assize:action",
            "externalParameters": {"action": id_text("act", VOTE.body[1])},
            "resolvedDependencies": [],
        },
        "runDetails": {
            "builder": {
                "id": f"urn:assize:{KEY}",
                "version": dict(zip(["engine", "arch", "os"], VOTE.body[4], strict=True)),
            },
            "metadata": {"invocationId": id_text("att", VOTE.id)},
        },
    },
}


def changed(document, path, value):
    document = inner = copy.deepcopy(document)
    *parents, last = path.split("/")[1:]
    for name in parents:
        inner = inner[name]
    inner[last] = value
    return document


def bundle(statement, secret=SECRET, frame=framed):
    payload = json.dumps(statement, separators=(",", ":")).encode()
    signature = base64.b64encode(curve.sign(secret, frame(payload))).decode()
    return {
        "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
        "verificationMaterial": {"publicKey": {"hint": fingerprint(VOTE.attester)}},
        "dsseEnvelope": {
            "payloadType": PAYLOAD_TYPE,
            "payload": base64.b64encode(payload).decode(),
            "signatures": [{"keyid": fingerprint(VOTE.attester), "sig": signature}],
        },
    }


def write(name, content, expected):
    (HERE / name).write_text(content if isinstance(content, str) else json.dumps(content) + "\n")
    (HERE / name).with_suffix(".expect").write_text(expected + "\n")


HERE.mkdir(exist_ok=True)
write("ok_key.public", KEY, "\n".join(public(KEY.encode())))
write("ok_bundle.sigstore", bundle(STATEMENT), "ok")
origins = changed(STATEMENT, "/predicate/buildDefinition/resolvedDependencies", [ORIGIN])
write("ok_origins.sigstore", bundle(origins), "ok")
write("bare_envelope.sigstore", bundle(STATEMENT)["dsseEnvelope"], MALFORMED)
write("no_signature.sigstore", changed(bundle(STATEMENT), "/dsseEnvelope/signatures", []), MALFORMED)
write("other_payload_type.sigstore", changed(bundle(STATEMENT), "/dsseEnvelope/payloadType", "text/plain"), MALFORMED)
write("other_signer.sigstore", bundle(STATEMENT, secret=bytes([99]) * 32), FORGED)
write("no_framing.sigstore", bundle(STATEMENT, frame=bytes), FORGED)
for name, path, value in [
    ("further_file", "/subject", [*subjects(VOTE), {"name": "out/a", "digest": {"sha256": "00" * 32}}]),
    ("summary", "/predicateType", "https://slsa.dev/verification_summary/v1"),
    ("other_action", "/predicate/buildDefinition/externalParameters/action", id_text("act", bytes([99]) * 32)),
    ("counted_provenance", "/predicate/runDetails/builder/id", "urn:assize:votes"),
    ("other_vote", "/predicate/runDetails/metadata/invocationId", id_text("att", bytes(32))),
]:
    differs = f"`{path}` in the statement differs from the builder's vote"
    write(f"{name}.sigstore", bundle(changed(STATEMENT, path, value)), differs)
