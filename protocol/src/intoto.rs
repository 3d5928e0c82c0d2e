//! Attestations in the in-toto format (SPEC §12.1), for use by other tools. Each one is an in-toto
//! statement with SLSA provenance in a DSSE envelope.
//!
//! An envelope makes no claims beyond what the attestation says. It is signed with the attester's
//! key, so only the attester can create it. The signature has its own context, so it can never pass
//! as the signature of a feed entry.

use serde_json::{Value, json};

use crate::{
    action::Action,
    id::NarHash,
    key::{Context, Signer, SignerError},
    statement::{Body, Signed},
};

/// The media type of the payload. It is part of the signed bytes.
const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";

/// A file in an output. Each file is listed as a separate in-toto subject, so that common tools can
/// check it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputFile {
    /// The output name, followed by a slash and the file's path within the output. The path is
    /// empty if the output is a single file.
    pub name: String,
    /// The SHA-256 hash of the content.
    pub sha256: [u8; 32],
}

fn digest(nar: &NarHash) -> Value {
    json!({ "blake3": nar.to_hex() })
}

/// Returns the in-toto statement, or null if `signed` is not an attestation. If `action` is `Some`,
/// the statement lists the inputs of the action.
fn statement(signed: &Signed, action: Option<&Action>, files: &[OutputFile]) -> Value {
    let Body::Built(built) = &signed.statement().body else { return Value::Null };
    let subject: Vec<_> = built
        .outputs
        .iter()
        .map(|(name, output)| json!({ "name": name.as_str(), "digest": digest(&output.nar) }))
        .chain(files.iter().map(|file| {
            let sha256 = data_encoding::HEXLOWER.encode(&file.sha256);
            json!({ "name": file.name, "digest": { "sha256": sha256 } })
        }))
        .collect();
    let dependencies: Vec<_> = match action {
        Some(Action::Build(build)) => build
            .inputs
            .iter()
            .map(|(name, nar)| json!({ "name": name.as_str(), "digest": digest(nar) }))
            .collect(),
        Some(Action::Fetch(_)) | None => vec![],
    };
    let build_type = match action {
        Some(Action::Build(build)) => build.recipe.abi.name(),
        Some(Action::Fetch(_)) | None => "action",
    };
    json!({
        "_type": "https://in-toto.io/Statement/v1",
        "subject": subject,
        "predicateType": "https://slsa.dev/provenance/v1",
        "predicate": {
            "buildDefinition": {
                "buildType": format!("urn:assize:{build_type}"),
                "externalParameters": { "action": built.action.to_string() },
                "resolvedDependencies": dependencies,
            },
            "runDetails": {
                "builder": {
                    "id": format!("urn:assize:{}", signed.statement().attester),
                    "version": {
                        "engine": built.platform.engine.as_str(),
                        "arch": built.platform.arch.as_str(),
                        "os": built.platform.os.as_str(),
                    },
                },
                "metadata": { "invocationId": signed.id().to_string() },
            },
        },
    })
}

/// Returns the DSSE envelope of an attestation as JSON. `key` must be the key of the attester who
/// signed the attestation.
pub fn envelope(
    signed: &Signed,
    action: Option<&Action>,
    files: &[OutputFile],
    key: &dyn Signer,
) -> Result<Value, SignerError> {
    let payload = statement(signed, action, files).to_string();
    // The signing context already includes the start of DSSE's framing: `DSSEv1`, the length of the
    // type, and the type.
    let framed = format!("{} {payload}", payload.len());
    let signature = key.try_sign(Context::InToto, framed.as_bytes())?;
    Ok(json!({
        "payloadType": PAYLOAD_TYPE,
        "payload": data_encoding::BASE64.encode(payload.as_bytes()),
        "signatures": [{
            "keyid": signed.statement().attester.to_string(),
            "sig": data_encoding::BASE64.encode(signature.as_bytes()),
        }],
    }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use data_encoding::BASE64;

    use super::*;
    use crate::{
        derivation::{Derivation, Input},
        id::{ActionId, StatementId},
        key::{AttesterKey, Signature, SigningKey, Verifier},
        name::Name,
        output::{Output, Outputs},
        statement::{Attestation, Failure, FailureKind, Platform, Statement},
    };

    #[test]
    fn context_matches_dsse_framing() {
        let framing = format!("DSSEv1 {} {PAYLOAD_TYPE} ", PAYLOAD_TYPE.len());
        assert_eq!(Context::InToto.prefix(), framing.as_bytes());
    }

    fn signed(body: Body) -> Signed {
        let (attester, prev) =
            (AttesterKey::from_signing_key(&key()), StatementId::from_bytes([0; 32]));
        Statement { attester, seq: 0, prev, time: 0, body }.sign(&key()).unwrap()
    }

    fn key() -> SigningKey {
        SigningKey::from_bytes(&[1; 32])
    }

    fn text(value: &Value) -> &[u8] {
        value.as_str().unwrap().as_bytes()
    }

    /// SPEC §12.1: the envelope contains the attested values, signed by the attester.
    #[test]
    fn envelope_contains_attested_values() {
        let mut build = crate::derivation::tests::sample();
        let clang = NarHash::from_archive(b"clang");
        build.inputs = BTreeMap::from([(Name::new("clang").unwrap(), Input::Nar(clang))]);
        let action = Derivation::build(build).unwrap().resolve(|_, _| None).unwrap();
        let nar = NarHash::from_archive(b"hello");
        let name = |text| Name::new(text).unwrap();
        let attestation = signed(Body::Built(Attestation {
            action: action.id(),
            outputs: Outputs::from([(Name::out(), Output { nar, size: 5 })]),
            execution_proof: None,
            platform: Platform { engine: name("v8-1"), arch: name("riscv64"), os: name("freebsd") },
        }));
        let envelope = envelope(&attestation, Some(&action), &[], &key()).unwrap();
        let attester = attestation.statement().attester;
        assert_eq!(envelope["payloadType"], PAYLOAD_TYPE);
        assert_eq!(envelope["signatures"][0]["keyid"], attester.to_string());

        let payload = BASE64.decode(text(&envelope["payload"])).unwrap();
        let signature = BASE64.decode(text(&envelope["signatures"][0]["sig"])).unwrap();
        let signature = Signature::from_bytes(signature.try_into().unwrap());
        let framed = [format!("{} ", payload.len()).as_bytes(), &payload].concat();
        Verifier::new(attester).unwrap().verify(Context::InToto, &framed, &signature).unwrap();

        let statement: Value = serde_json::from_slice(&payload).unwrap();
        for (at, expected) in [
            ("/subject/0/name", "out".to_owned()),
            ("/subject/0/digest/blake3", nar.to_hex()),
            ("/predicate/buildDefinition/buildType", "urn:assize:wasi-p1/2".into()),
            ("/predicate/buildDefinition/externalParameters/action", action.id().to_string()),
            ("/predicate/buildDefinition/resolvedDependencies/0/name", "clang".into()),
            ("/predicate/buildDefinition/resolvedDependencies/0/digest/blake3", clang.to_hex()),
            ("/predicate/runDetails/builder/id", format!("urn:assize:{attester}")),
            ("/predicate/runDetails/builder/version/engine", "v8-1".into()),
            ("/predicate/runDetails/builder/version/arch", "riscv64".into()),
            ("/predicate/runDetails/builder/version/os", "freebsd".into()),
            ("/predicate/runDetails/metadata/invocationId", attestation.id().to_string()),
        ] {
            assert_eq!(statement.pointer(at), Some(&expected.into()), "{at}");
        }
    }

    #[test]
    fn failure_has_no_intoto_statement() {
        let failure = Failure {
            action: ActionId::from_bytes([1; 32]),
            step: 1,
            kind: FailureKind::Trap,
            platform: Platform::current(Name::new("v8-1").unwrap()),
        };
        assert_eq!(statement(&signed(Body::Failed(failure)), None, &[]), Value::Null);
    }
}
