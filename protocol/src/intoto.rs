//! Attestations in the in-toto format (SPEC §12.1), for use by other tools. Each one is an in-toto
//! statement with SLSA provenance in a DSSE envelope.
//!
//! An envelope makes no claims beyond what the attestation says. It is signed with the attester's
//! key, so only the attester can create it. The signature has its own context, so it can never pass
//! as the signature of a feed entry.

#[doc(hidden)]
pub mod parts;

use serde_json::Value;

use self::parts::{seal, statement};
use crate::{
    action::Action,
    key::{Signer, SignerError},
    statement::Signed,
};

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

/// Returns the DSSE envelope of an attestation as JSON. `key` must be the key of the attester who
/// signed the attestation.
pub fn envelope(
    signed: &Signed,
    action: Option<&Action>,
    files: &[OutputFile],
    key: &dyn Signer,
) -> Result<Value, SignerError> {
    seal(&statement(signed, action, files), key)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use data_encoding::BASE64;

    use super::{parts::PAYLOAD_TYPE, *};
    use crate::{
        derivation::{Derivation, Input},
        id::{ActionId, NarHash, StatementId},
        key::{AttesterKey, Context, Signature, SigningKey, Verifier},
        name::Name,
        output::{Output, Outputs},
        statement::{Attestation, Body, Failure, FailureKind, Platform, Statement},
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
