//! Checks the test vectors for the formats in SPEC.md. They are in `tests/vectors/<section>/`,
//! each with the expected result.
//!
//! With `ASSIZE_BLESS=1`, the test writes missing `.expect` files. Review these files before you
//! commit them.

mod compressed_vectors;
mod envelope_vectors;
mod mirror_vectors;
mod name_vectors;
mod swarm_vectors;

use std::{error::Error, fs, path::Path, str::FromStr};

use node::net::blob::Body;
use protocol::{
    action::Action,
    derivation::Derivation,
    evidence::{Evidence, UnverifiedEvidence},
    id::NarHash,
    key::{AttesterKey, parse_secret},
    location::Location,
    message::{Gossip, PieceRequest, PieceResponse, ProofsDigest, Request, Response},
    nar::Index,
    rebuild_request::UnverifiedRebuildRequest,
    statement::Unverified,
    ticket::Ticket,
    trace::Trace,
    wrapper::Wrapper,
};
use tests::{check_vectors, error_chain, repository};
use trust::group::{Document, GroupError};

fn describe(error: impl Error) -> String {
    error_chain(&error)
}

/// Returns the result of a vector, or `None` if another test reads its kind.
#[allow(clippy::too_many_lines, reason = "one arm for each kind of vector")]
fn decode(path: &Path, kind: &str, bytes: Vec<u8>) -> Option<String> {
    let result = match kind {
        "nar" => Index::read(&bytes).map(drop).map_err(describe),
        "drv" => Derivation::from_bytes(&bytes)
            .map(|derivation| assert_eq!(derivation.to_bytes(), bytes))
            .map_err(describe),
        "act" => Action::from_bytes(&bytes)
            .map(|action| assert_eq!(action.to_bytes(), bytes))
            .map_err(describe),
        "stm" => {
            let read = Unverified::from_bytes(&bytes).map_err(describe);
            read.and_then(|statement| statement.verify().map_err(describe))
                .map(|statement| assert_eq!(statement.bytes(), bytes))
        }
        "evidence" => check_evidence(&bytes),
        "request" => Request::from_bytes(&bytes)
            .map(|request| assert_eq!(request.to_bytes(), bytes))
            .map_err(describe),
        "answer" => Response::from_bytes(&bytes)
            .map(|response| assert_eq!(response.to_bytes(), without_unknown_item(&bytes)))
            .map_err(describe),
        "gossip" => Gossip::from_bytes(&bytes)
            .inspect(|gossip| assert_eq!(gossip.is_understood(&bytes), gossip.to_bytes() == bytes))
            .map(|gossip| assert_eq!(gossip.to_bytes(), without_unknown_item(&bytes)))
            .map_err(describe),
        "range" => PieceRequest::from_bytes(&bytes)
            .map(|request| assert_eq!(request.to_bytes(), bytes))
            .map_err(describe),
        "offer" => PieceResponse::from_bytes(&bytes)
            .map(|response| assert_eq!(response.to_bytes(), bytes))
            .map_err(describe),
        "ask" | "reply" | "patch" => return Some(compressed_vectors::result(kind, &bytes)),
        "body" => {
            let request =
                PieceRequest::from_bytes(&fs::read(path.with_extension("of")).unwrap()).unwrap();
            let piece = node::net::blob::read(&request, Body { zstd: false, bytes: bytes.clone() });
            piece.map(drop).ok_or_else(|| "not the requested piece".into())
        }
        "rebuild" => {
            let read = UnverifiedRebuildRequest::from_bytes(&bytes).map_err(describe);
            read.and_then(|request| request.verify().map_err(describe))
                .map(|request| assert_eq!(request.to_bytes(), bytes))
        }
        "trace" => Trace::from_bytes(&bytes)
            .map(|trace| assert_eq!(trace.to_bytes(), bytes))
            .map_err(describe),
        "graph" => protocol::site::GraphFile::new(bytes.clone())
            .and_then(|mut file| {
                let ids = file.ids();
                file.decode(&ids, &mut Default::default())
            })
            .map_err(describe),
        "ticket" => {
            let text = str::from_utf8(&bytes).unwrap();
            let read = text.parse::<Ticket>().map_err(describe);
            read.map(|ticket| assert_eq!(ticket.to_string(), text.to_lowercase()))
        }
        "group" => return Some(adopt(path, &bytes).unwrap_or_else(describe)),
        "feed" => {
            let statement = |item| match item {
                Ok(UnverifiedEvidence::Statement(statement)) => statement.verify().unwrap(),
                other => panic!("{other:?}"),
            };
            let feed = Vec::from_iter(protocol::evidence::read(&bytes).unwrap().map(statement));
            return Some(format!("ok\n{}", blake3::hash(&node::mirror::index::write(&feed))));
        }
        "mirror" | "home" | "excerpt" | "pushed" | "members" | "branches" => {
            return Some(mirror_vectors::result(kind, &bytes));
        }
        "name" => return Some(name_vectors::result(&bytes)),
        "swarm" | "heads" | "pass" | "link" => return Some(swarm_vectors::result(kind, &bytes)),
        "public" | "sigstore" => return Some(envelope_vectors::result(kind, &bytes)),
        "id" => parse::<NarHash>(&bytes),
        "key" => parse::<AttesterKey>(&bytes),
        "location" => parse::<Location>(&bytes),
        "wrapper" => {
            Wrapper::parse(&bytes).map(|wrapper| assert!(wrapper.is_some())).map_err(describe)
        }
        "secret" => parse_secret(str::from_utf8(&bytes).unwrap()).map(drop).map_err(describe),
        _ => return None,
    };
    Some(match result {
        Ok(()) => ["ok".into()].into_iter().chain(id(kind, &bytes)).collect::<Vec<_>>().join("\n"),
        Err(error) => error,
    })
}

/// Adopts a group's document at the time 0, after the version in the `.of` file if there is one.
fn adopt(path: &Path, bytes: &[u8]) -> Result<String, GroupError> {
    let previous =
        fs::read(path.with_extension("of")).ok().map(|earlier| Document::parse(&earlier).unwrap());
    let document = Document::parse(bytes)?;
    assert_eq!(Document::parse(document.to_string().as_bytes())?, document);
    document.check_adoption(previous.as_ref(), 0).map(|()| format!("ok\n{}", document.id()))
}

/// Removes `["praise", 0]` from the start of a list of two items.
fn without_unknown_item(message: &[u8]) -> Vec<u8> {
    let start = b"\x82\x82\x66praise\x00";
    match message.windows(start.len()).position(|window| window == start) {
        Some(at) => [&message[..at], b"\x81", &message[at + start.len()..]].concat(),
        None => message.into(),
    }
}

fn parse<T: FromStr<Err: Error>>(text: &[u8]) -> Result<(), String> {
    let text = str::from_utf8(text).unwrap();
    text.parse::<T>().map(drop).map_err(describe)
}

/// Returns the id of a valid vector, if values of this type have ids.
fn id(kind: &str, bytes: &[u8]) -> Option<String> {
    match kind {
        "nar" => Some(NarHash::from_archive(bytes).to_string()),
        "drv" => Some(Derivation::from_bytes(bytes).unwrap().id().to_string()),
        "act" => Some(Action::from_bytes(bytes).unwrap().id().to_string()),
        "stm" => Some(Unverified::from_bytes(bytes).unwrap().verify().unwrap().id().to_string()),
        _ => None,
    }
}

/// Returns an error if an item in an evidence file is invalid. The error contains the number of
/// valid items that precede the invalid one.
fn check_evidence(bytes: &[u8]) -> Result<(), String> {
    let items = protocol::evidence::read_all(bytes).map_err(describe)?;
    for (n, item) in items.enumerate() {
        let checked = item.and_then(|item| item.map(UnverifiedEvidence::verify).transpose());
        checked.map_err(|error| format!("after {n} valid items: {}", describe(error)))?;
    }
    Ok(())
}

/// Checks that the digest in a head matches the proofs in the corresponding response (SPEC §17.1).
#[test]
fn head_contains_digest_of_proofs() {
    let read_response = |name: &str| {
        let path = repository().join("tests/vectors/message").join(name);
        Response::from_bytes(&fs::read(path).unwrap()).unwrap()
    };
    let Response::Items(items) = read_response("ok_items.answer") else { panic!("items") };
    let proofs: Vec<Evidence> = items.into_iter().map(|item| item.verify().unwrap()).collect();
    let Response::Heads { heads, .. } = read_response("ok_heads.answer") else { panic!("heads") };
    assert_eq!(heads[0].proofs, ProofsDigest::from_proofs(&proofs));
}

#[test]
fn vectors_give_expected_results() {
    let checked = check_vectors(decode);
    assert!(checked >= 150, "only {checked} vectors were found");
}
