//! The properties of the files that a user gets from a group's sources.

use std::sync::LazyLock;

use node::{
    attest::envelope::Envelope,
    mirror::{excerpt, invitation::Invitation},
};
use protocol::{
    id::ActionId,
    key::{AttesterKey, SigningKey},
    statement::{Signed, Unverified},
};
use trust::{
    group::{Chain, Document},
    policy::{Policy, words},
};

/// Separates the index from the end of the feed in the inputs of [`feed_index`].
const TAIL: &[u8] = b"\n--tail--\n";

/// Asserts that a valid document keeps its meaning when it is stored, and that its policy compiles.
pub fn document(data: &[u8]) -> bool {
    // Nearly every mutation breaks the signatures, which would hide the fields from the search.
    let unsigned = data.windows(5).position(|window| window == b"\nkey:").map(|end| &data[..end]);
    let parsed = Document::parse(data).or_else(|_| Document::parse(unsigned.unwrap_or_default()));
    let Ok(document) = parsed else { return false };

    assert_eq!(Document::parse(document.to_string().as_bytes()).as_ref().ok(), Some(&document));
    let policy = Policy::compile(&document.terms().policy, document.members(), 0).unwrap();
    assert!(!words::rules(&policy).is_empty());
    assert_eq!(document.acknowledged_by(&document.acknowledge()), Some(document.acknowledgement()));
    assert_eq!(document.acknowledged_by(&document.approve()), None);
    if let Ok(mut chain) = Chain::new(document.clone(), 0) {
        chain.adopt(document, 0).unwrap();
        assert_eq!(chain.versions().len(), 1);
    }
    true
}

/// Asserts that a valid link keeps its version and its secret when it is printed.
pub fn link(data: &[u8]) -> bool {
    let Some(link) = str::from_utf8(data).ok().and_then(|text| text.parse::<Invitation>().ok())
    else {
        return false;
    };

    // Escaping can take a link beyond the limit for its length.
    if let Ok(again) = link.to_string().parse::<Invitation>() {
        assert_eq!(
            (again.version, again.secret, &again.nodes),
            (link.version, link.secret, &link.nodes)
        );
    }
    let public = link.clone().without_secret().to_string();
    assert!(!public.rsplit('#').next().unwrap().contains('.'));
    true
}

/// Asserts that no index makes a light client fail while it looks for the claims about an action.
pub fn feed_index(data: &[u8]) -> bool {
    let Some(end) = data.windows(TAIL.len()).position(|window| window == TAIL) else {
        return false;
    };
    let (index, tail) = (&data[..end], &data[end + TAIL.len()..]);
    let key = AttesterKey::from_signing_key(&SigningKey::from_bytes(&[2; 32]));

    // A member can sign the hash of any index, so the checkpoint must not hide it from the search.
    let blocks = excerpt::count_blocks(index, &ActionId::from_bytes([7; 32]));
    let is_valid = excerpt::is_valid_index(&key, index.into(), tail);
    assert!(blocks.is_some() || !is_valid);
    is_valid
}

/// Asserts that a bundle which counts for a vote still does after it is written again.
pub fn sigstore(data: &[u8]) -> bool {
    static VOTE: LazyLock<Signed> = LazyLock::new(|| {
        Unverified::from_bytes(include_bytes!("../../vectors/statement/ok_built.stm"))
            .unwrap()
            .verify()
            .unwrap()
    });
    let Ok(envelope) = Envelope::from_bundle(data, &VOTE, &[]) else { return false };

    let again =
        Envelope::from_bundle(envelope.bundle().to_string().as_bytes(), &VOTE, &[]).unwrap();
    assert_eq!(again.bundle(), envelope.bundle());
    assert_eq!(envelope.signer(), VOTE.statement().attester);
    true
}
