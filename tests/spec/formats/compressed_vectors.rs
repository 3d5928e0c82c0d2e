//! The vectors for small archives and patches (SPEC §18.6).

use std::io::Read as _;

use protocol::compressed::{Request, Response};
use tests::error_chain;

pub(super) fn result(kind: &str, bytes: &[u8]) -> String {
    let encoded = match kind {
        "ask" => Request::from_bytes(bytes).map(|request| request.to_bytes()),
        "reply" => Response::from_bytes(bytes).map(|response| response.to_bytes()),
        _ => return patch(bytes),
    };

    match encoded {
        Ok(encoded) => {
            assert_eq!(encoded, bytes);
            "ok".into()
        }
        Err(error) => error_chain(&error),
    }
}

fn patch(bytes: &[u8]) -> String {
    let mut decoded = Vec::new();
    let mut decoder = store::compression::decode(bytes, 1000, Some(&[0; 1000])).unwrap();

    match decoder.read_to_end(&mut decoded) {
        Ok(_) if decoded == [b'a'; 1000] => "ok".into(),
        Ok(_) => "not the requested archive".into(),
        Err(_) => "not a valid patch".into(),
    }
}
