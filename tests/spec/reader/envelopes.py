"""Keys and bundles for other tools (SPEC §12.3), as a client checks them (SPEC §25.2)."""

import base64
import json
from hashlib import sha256
from pathlib import Path

import curve
from encoding import Rejected, id_text, key_text, need, parse_key
from misreadings import misread
from statements import Statement

PAYLOAD_TYPE = "application/vnd.in-toto+json"
VECTORS = Path(__file__).resolve().parents[2] / "vectors"


def fingerprint(key):
    blob = (11).to_bytes(4, "big") + b"ssh-ed25519" + (32).to_bytes(4, "big") + key
    digits = base64.b64encode(sha256(key if misread("fingerprint of the bare key") else blob).digest())
    return "SHA256:" + digits.decode().rstrip("=")


def public(data):
    key = parse_key(data.decode())
    der = base64.b64encode(bytes.fromhex("302a300506032b6570032100") + key).decode()
    return ["ok", fingerprint(key), "-----BEGIN PUBLIC KEY-----", der, "-----END PUBLIC KEY-----"]


def attestation():
    return Statement((VECTORS / "statement/ok_built.stm").read_bytes())


def framed(payload):
    return f"DSSEv1 28 {PAYLOAD_TYPE} {len(payload)} ".encode() + payload


def subjects(vote):
    return [{"name": name, "digest": {"blake3": nar.hex()}} for name, nar, _ in vote.body[2]]


def bundle(data):
    try:
        check(json.loads(data)["dsseEnvelope"], attestation())
    except (LookupError, TypeError, ValueError) as error:
        raise Rejected("no bundle") from error


def check(envelope, vote):
    need(envelope["payloadType"] == PAYLOAD_TYPE or misread("any type of payload"), "another type")
    payload = base64.b64decode(envelope["payload"], validate=True)
    signature = base64.b64decode(envelope["signatures"][0]["sig"], validate=True)
    need(len(signature) == 64 and curve.verify(vote.attester, framed(payload), signature), "forged")
    statement = json.loads(payload)
    need(statement["_type"] == "https://in-toto.io/Statement/v1", "no statement")
    need(statement["predicateType"] == "https://slsa.dev/provenance/v1", "no provenance")
    need(statement["subject"] == subjects(vote) or misread("any subjects"), "other subjects")
    build, run = (statement["predicate"][part] for part in ["buildDefinition", "runDetails"])
    need(build["externalParameters"]["action"] == id_text("act", vote.body[1]), "another action")
    is_builder = run["builder"]["id"] == "urn:assize:" + key_text(vote.attester)
    need(is_builder or misread("the signer is the builder"), "another builder")
    need(run["metadata"]["invocationId"] == id_text("att", vote.id) or misread("any vote"), "another vote")
