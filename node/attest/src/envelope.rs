//! Signed in-toto statements, as DSSE envelopes and as Sigstore bundles (SPEC §12.3).

use data_encoding::BASE64;
use protocol::{
    intoto::{
        OutputFile,
        parts::{self, PAYLOAD_TYPE},
    },
    key::{AttesterKey, Context, Signature, Signer, SignerError, Verifier},
    statement::Signed,
};
use serde_json::{Value, json};

use crate::public_key::fingerprint;

/// Maximum size of a bundle from a mirror, in bytes.
pub const BUNDLE_BYTES_MAX: u64 = 32 << 20;

const BUNDLE_TYPE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";

/// The parts of a builder's statement that its attestation determines.
const ATTESTED: [&str; 6] = [
    "/_type",
    "/subject",
    "/predicateType",
    "/predicate/buildDefinition/externalParameters/action",
    "/predicate/runDetails/builder/id",
    "/predicate/runDetails/metadata/invocationId",
];

/// The reason why a bundle is not a copy of an attestation.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BundleError {
    #[error("the file is no Sigstore bundle with an in-toto statement")]
    Malformed,
    #[error("the signature is not that of {0}")]
    Forged(AttesterKey),
    #[error("`{0}` in the statement differs from the builder's vote")]
    Differs(&'static str),
}

/// A statement with a valid signature.
#[derive(Debug, Clone)]
pub struct Envelope {
    signer: AttesterKey,
    /// The statement and the signature, each in base64.
    payload: Value,
    signature: Value,
}

impl Envelope {
    pub fn sign(statement: &Value, key: &dyn Signer) -> Result<Self, SignerError> {
        Ok(Self::from_dsse(key.attester(), parts::seal(statement, key)?))
    }

    fn from_dsse(signer: AttesterKey, mut dsse: Value) -> Self {
        let signature = dsse["signatures"][0]["sig"].take();
        Self { signer, payload: dsse["payload"].take(), signature }
    }

    /// Reads a builder's bundle for the attestation `vote`, whose outputs have `files`. Keeps
    /// nothing that the signature does not cover.
    pub fn from_bundle(
        bundle: &[u8],
        vote: &Signed,
        files: &[OutputFile],
    ) -> Result<Self, BundleError> {
        let mut bundle: Value =
            serde_json::from_slice(bundle).map_err(|_| BundleError::Malformed)?;
        let dsse = bundle.get_mut("dsseEnvelope").map(Value::take).unwrap_or_default();
        let decode = |at| BASE64.decode(dsse.pointer(at)?.as_str()?.as_bytes()).ok();
        let signature = decode("/signatures/0/sig").and_then(|bytes| bytes.try_into().ok());
        let (payload, signature) = decode("/payload")
            .zip(signature.map(Signature::from_bytes))
            .filter(|_| dsse["payloadType"] == PAYLOAD_TYPE && dsse["signatures"].is_array())
            .ok_or(BundleError::Malformed)?;
        let signer = vote.statement().attester;
        Verifier::new(signer)
            .and_then(|key| key.verify(Context::InToto, &parts::framed(&payload), &signature))
            .map_err(|_| BundleError::Forged(signer))?;
        let found: Value = serde_json::from_slice(&payload).map_err(|_| BundleError::Malformed)?;
        let expected = parts::statement(vote, None, files);
        match ATTESTED.into_iter().find(|at| found.pointer(at) != expected.pointer(at)) {
            Some(at) => Err(BundleError::Differs(at)),
            None => Ok(Self::from_dsse(signer, dsse)),
        }
    }

    pub fn signer(&self) -> AttesterKey {
        self.signer
    }

    /// Returns the DSSE envelope with the key's own text as its id.
    pub fn with_key_text(&self) -> Value {
        self.dsse(&self.signer.to_string())
    }

    /// Returns the DSSE envelope with the only id that Sigstore's and SLSA's verifiers accept.
    pub fn with_fingerprint(&self) -> Value {
        self.dsse(&fingerprint(&self.signer))
    }

    pub fn bundle(&self) -> Value {
        json!({
            "mediaType": BUNDLE_TYPE,
            "verificationMaterial": { "publicKey": { "hint": fingerprint(&self.signer) } },
            "dsseEnvelope": self.with_fingerprint(),
        })
    }

    fn dsse(&self, key_id: &str) -> Value {
        json!({
            "payloadType": PAYLOAD_TYPE,
            "payload": self.payload,
            "signatures": [{ "keyid": key_id, "sig": self.signature }],
        })
    }
}
