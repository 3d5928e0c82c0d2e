//! The parts of in-toto statements (SPEC §12.1), from which other crates make further documents.

use serde_json::{Value, json};

use super::OutputFile;
use crate::{
    action::Action,
    id::NarHash,
    key::{Context, Signer, SignerError},
    output::Outputs,
    statement::{Body, Signed},
};

/// The media type of the payload. It is part of the signed bytes.
pub const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";

/// The `_type` of every statement.
pub const STATEMENT_TYPE: &str = "https://in-toto.io/Statement/v1";

/// The `predicateType` of SLSA provenance.
pub const PROVENANCE_TYPE: &str = "https://slsa.dev/provenance/v1";

/// Returns the digest of an archive.
pub fn digest(nar: &NarHash) -> Value {
    json!({ "blake3": nar.to_hex() })
}

/// Returns the subjects of a statement: the outputs, and then their files.
pub fn subjects(outputs: &Outputs, files: &[OutputFile]) -> Value {
    outputs
        .iter()
        .map(|(name, output)| json!({ "name": name.as_str(), "digest": digest(&output.nar) }))
        .chain(files.iter().map(|file| {
            let sha256 = data_encoding::HEXLOWER.encode(&file.sha256);
            json!({ "name": file.name, "digest": { "sha256": sha256 } })
        }))
        .collect()
}

/// Returns the in-toto statement, or null if `signed` is not an attestation. If `action` is `Some`,
/// the statement lists the inputs of the action.
pub fn statement(signed: &Signed, action: Option<&Action>, files: &[OutputFile]) -> Value {
    let Body::Built(built) = &signed.statement().body else { return Value::Null };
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
        "_type": STATEMENT_TYPE,
        "subject": subjects(&built.outputs, files),
        "predicateType": PROVENANCE_TYPE,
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

/// Returns the bytes that are signed in [`Context::InToto`]. That context has the start of DSSE's
/// framing: `DSSEv1`, the length of the type, and the type.
pub fn framed(payload: &[u8]) -> Vec<u8> {
    [format!("{} ", payload.len()).as_bytes(), payload].concat()
}

/// Signs a statement, and returns its DSSE envelope.
pub fn seal(statement: &Value, key: &dyn Signer) -> Result<Value, SignerError> {
    let payload = statement.to_string();
    let signature = key.try_sign(Context::InToto, &framed(payload.as_bytes()))?;
    Ok(json!({
        "payloadType": PAYLOAD_TYPE,
        "payload": data_encoding::BASE64.encode(payload.as_bytes()),
        "signatures": [{
            "keyid": key.attester().to_string(),
            "sig": data_encoding::BASE64.encode(signature.as_bytes()),
        }],
    }))
}
