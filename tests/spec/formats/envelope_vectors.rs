//! The vectors of keys and bundles for other tools (SPEC §12.3).

use std::fs;

use node::attest::{envelope::Envelope, public_key};
use protocol::statement::Unverified;
use serde_json::Value;
use tests::repository;

pub(super) fn result(kind: &str, bytes: &[u8]) -> String {
    if kind == "public" {
        let key = str::from_utf8(bytes).unwrap().parse().unwrap();
        return format!("ok\n{}\n{}", public_key::fingerprint(&key), public_key::pem(&key));
    }
    let vote = fs::read(repository().join("tests/vectors/statement/ok_built.stm")).unwrap();
    let vote = Unverified::from_bytes(&vote).unwrap().verify().unwrap();
    match Envelope::from_bundle(bytes, &vote, &[]) {
        Ok(envelope) => {
            assert_eq!(envelope.bundle(), serde_json::from_slice::<Value>(bytes).unwrap());
            "ok".into()
        }
        Err(error) => error.to_string(),
    }
}
