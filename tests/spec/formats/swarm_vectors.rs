//! The results of the vectors for swarm messages, links and passes (SPEC §0.6).

use node::mirror::invitation::Invitation;
use protocol::{
    id::NarHash,
    message::Response,
    secret::Secret,
    swarm::{Greeting, HeadsDigest, Message},
};
use tests::error_chain;

/// Returns the text that the vector's `.expect` file must have.
pub(crate) fn result(kind: &str, bytes: &[u8]) -> String {
    let lines = match kind {
        "swarm" => message(bytes),
        "heads" => Ok(vec![digest(bytes)]),
        "pass" => Ok(passes(bytes)),
        _ => link(bytes),
    };
    lines.map_or_else(|error| error, |lines| [vec!["ok".into()], lines].concat().join("\n"))
}

fn message(bytes: &[u8]) -> Result<Vec<String>, String> {
    assert_eq!(Message::from_bytes(bytes).map_err(|error| error_chain(&error))?.to_bytes(), bytes);
    Ok(Vec::new())
}

/// Returns the last 32 bytes in hexadecimal.
fn last_hash(bytes: &[u8]) -> String {
    blake3::Hash::from_bytes(*bytes.last_chunk().unwrap()).to_string()
}

fn digest(bytes: &[u8]) -> String {
    let Ok(Response::Heads { heads, .. }) = Response::from_bytes(bytes) else { panic!("no heads") };
    let greeting = Greeting {
        pass: None,
        version: 0,
        heads: HeadsDigest::from_heads(&heads),
        nodes: Vec::new(),
    };
    last_hash(Message::Greeting(greeting).to_bytes().strip_suffix(b"\x80").unwrap())
}

fn passes(bytes: &[u8]) -> Vec<String> {
    let ([material, sender, receiver, nar], []) = bytes.as_chunks() else {
        panic!("another length")
    };
    let secret = Secret::derive(material);
    let request = Message::Version { number: 1, pass: Some(secret.pass(sender, receiver)) };
    vec![
        last_hash(&request.to_bytes()),
        last_hash(&secret.table_key(&NarHash::from_bytes(*nar))),
        secret.login(),
    ]
}

fn link(bytes: &[u8]) -> Result<Vec<String>, String> {
    let text = str::from_utf8(bytes).unwrap();
    let link: Invitation = text.parse().map_err(|error| error_chain(&error))?;
    assert_eq!(link.to_string(), text);
    let mut lines = Vec::from_iter(link.mirrors.iter().map(ToString::to_string));
    lines.extend(link.nodes.iter().map(ToString::to_string));
    lines.extend([link.version.number.to_string(), link.version.id.to_string()]);
    lines.extend(link.secret.map(|secret| secret.to_text()));
    Ok(lines)
}
