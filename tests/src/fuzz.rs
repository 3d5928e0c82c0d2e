//! Properties that hold for every decoder, whatever the input. For each decoder, there is a
//! function that panics if a property does not hold.
//!
//! ```text
//! tests/spec/fuzz/targets/<name>.rs   libFuzzer searches for inputs that break a property
//! tests/spec/replay.rs                every test run checks all seeds and a fixed number of corrupted inputs
//! tests/spec/fuzz/seeds/<name>/       initial inputs, and every input that once broke a property
//! ```
//!
//! A decoder may reject any input, but must never panic. Accepted data must round-trip through
//! encoding and decoding. Each function returns `true` if the decoder accepts the input. This makes
//! it possible to detect a target that rejects all of its seeds, and so tests nothing.

mod groups;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::LazyLock,
};

use node::{
    build, eval, fetch,
    net::blob::{self, Body},
};
use protocol::{
    action::Action,
    compressed,
    derivation::Derivation,
    evidence::{self, Equivocation, Evidence, Revocation, UnverifiedEvidence},
    execution_proof::TranscriptHash,
    glob::Glob,
    id::{ActionId, DerivationId, NarHash, StatementId},
    key::{AttesterKey, Signature, SigningKey, parse_secret, secret_text},
    location::Location,
    message::{Gossip, PieceRequest, PieceResponse, Request, Response},
    name::{GuestPath, Name},
    nar::{Index, Node, NodeId, Writer},
    output::{Output, Outputs},
    rebuild_request::UnverifiedRebuildRequest,
    sri::Sri,
    statement::{self, Attestation, Failure, FailureKind, Platform, Signed, Statement, Unverified},
    ticket::Ticket,
    trace::Trace,
};
use serde::Deserialize;
use serde_json::Value;
use store::{Fact, Notice, Store};
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, Execution, Voters},
    policy::{Policy, Voter},
    roster::{Attester, Roster},
    verdict::judge,
};

pub use self::groups::{document, feed_index, link, sigstore};

/// A decoder and its test inputs.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// The name of the target, also used by libFuzzer.
    pub name: &'static str,
    /// Returns `true` if the decoder accepts the input. Panics if a property does not hold.
    pub check: fn(&[u8]) -> bool,
    /// Directories under `tests/` that contain initial inputs.
    pub seeds: &'static [&'static str],
    /// Number of corrupted inputs per test run.
    pub mutations: u32,
}

/// Number of corrupted inputs for decoders that take only microseconds.
const FAST_MUTATIONS: u32 = 20_000;

/// Number of corrupted inputs for decoders that verify signatures.
const SIGNED_MUTATIONS: u32 = 4_000;

/// Number of corrupted inputs for decoders that open a store.
const SLOW_MUTATIONS: u32 = 400;

/// All fuzz targets.
pub const TARGETS: &[Target] = &[
    Target {
        name: "nar_read",
        check: nar_read,
        seeds: &["vectors/nar"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "nar_lookup",
        check: nar_lookup,
        seeds: &["spec/fuzz/seeds/nar_lookup"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "derivation",
        check: derivation,
        seeds: &["vectors/derivation"],
        mutations: FAST_MUTATIONS,
    },
    Target { name: "action", check: action, seeds: &["vectors/action"], mutations: FAST_MUTATIONS },
    Target {
        name: "name",
        check: name,
        seeds: &["spec/fuzz/seeds/name"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "glob",
        check: glob,
        seeds: &["spec/fuzz/seeds/glob"],
        mutations: FAST_MUTATIONS,
    },
    Target { name: "sri", check: sri, seeds: &["spec/fuzz/seeds/sri"], mutations: FAST_MUTATIONS },
    Target {
        name: "location",
        check: location,
        seeds: &["spec/fuzz/seeds/location"],
        mutations: FAST_MUTATIONS,
    },
    Target { name: "id", check: id, seeds: &["spec/fuzz/seeds/id"], mutations: FAST_MUTATIONS },
    Target {
        name: "fact",
        check: fact,
        seeds: &["spec/fuzz/seeds/fact"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "statement",
        check: statement,
        seeds: &["vectors/statement"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "evidence",
        check: evidence,
        seeds: &["vectors/evidence"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "message",
        check: message,
        seeds: &["vectors/message", "vectors/swarm"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "patch",
        check: patch,
        seeds: &["spec/fuzz/seeds/patch"],
        mutations: SIGNED_MUTATIONS,
    },
    Target { name: "range", check: range, seeds: &["vectors/blob"], mutations: FAST_MUTATIONS },
    Target { name: "body", check: body, seeds: &["vectors/blob"], mutations: 2000 },
    Target {
        name: "rebuild_request",
        check: rebuild_request,
        seeds: &["vectors/rebuild_request"],
        mutations: FAST_MUTATIONS,
    },
    Target { name: "graph", check: graph, seeds: &["vectors/graph"], mutations: FAST_MUTATIONS },
    Target { name: "trace", check: trace, seeds: &["vectors/trace"], mutations: FAST_MUTATIONS },
    Target { name: "ticket", check: ticket, seeds: &["vectors/ticket"], mutations: FAST_MUTATIONS },
    Target { name: "key", check: key, seeds: &["spec/fuzz/seeds/key"], mutations: FAST_MUTATIONS },
    Target { name: "roster", check: roster, seeds: &["vectors/roster"], mutations: FAST_MUTATIONS },
    Target {
        name: "policy",
        check: policy,
        seeds: &["spec/fuzz/seeds/policy"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "ledger",
        check: ledger,
        seeds: &["spec/fuzz/seeds/ledger"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "journal",
        check: journal,
        seeds: &["spec/fuzz/seeds/journal"],
        mutations: SLOW_MUTATIONS,
    },
    Target {
        name: "bundle",
        check: bundle,
        seeds: &["spec/fuzz/seeds/bundle"],
        mutations: SLOW_MUTATIONS,
    },
    Target {
        name: "frames",
        check: frames,
        seeds: &["spec/fuzz/seeds/frames"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "answer",
        check: answer,
        seeds: &["spec/fuzz/seeds/answer"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "paths",
        check: paths,
        seeds: &["spec/fuzz/seeds/paths"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "jsonnet",
        check: jsonnet,
        seeds: &["spec/fuzz/seeds/jsonnet"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "index_page",
        check: index_page,
        seeds: &["spec/fuzz/seeds/index_page"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "module",
        check: module,
        seeds: &["spec/fuzz/seeds/module"],
        mutations: FAST_MUTATIONS,
    },
    Target {
        name: "document",
        check: document,
        seeds: &["vectors/group"],
        mutations: SIGNED_MUTATIONS,
    },
    Target { name: "link", check: link, seeds: &["vectors/link"], mutations: FAST_MUTATIONS },
    Target {
        name: "feed_index",
        check: feed_index,
        seeds: &["spec/fuzz/seeds/feed_index"],
        mutations: SIGNED_MUTATIONS,
    },
    Target {
        name: "sigstore",
        check: sigstore,
        seeds: &["vectors/envelope"],
        mutations: SIGNED_MUTATIONS,
    },
];

/// Asserts that a valid archive has only one encoding, and that the position in an error is never
/// beyond the end of the input.
pub fn nar_read(data: &[u8]) -> bool {
    let index = match Index::read(data) {
        Ok(index) => index,
        Err(error) => {
            assert!(error.at <= data.len() as u64, "{error}");
            return false;
        }
    };
    let mut writer = Writer::new(Vec::new());
    write(&index, NodeId::ROOT, data, &mut writer);
    assert_eq!(writer.finish().expect("writing to a vector cannot fail"), data);
    assert_eq!(index.walk(data).len(), index.len());
    true
}

/// Asserts that a valid message has only one encoding and only one type.
pub fn message(data: &[u8]) -> bool {
    let written = [
        Request::from_bytes(data).ok().map(|message| message.to_bytes()),
        Response::from_bytes(data).ok().map(|message| message.to_bytes()),
        Gossip::from_bytes(data).ok().map(|message| message.to_bytes()),
    ];
    let written: Vec<_> = written.into_iter().flatten().collect();
    // Items of unknown kinds are left out.
    let has_items = Gossip::from_bytes(data).is_ok()
        || matches!(Response::from_bytes(data), Ok(Response::Items(_)));
    assert!(
        written.iter().all(|encoded| encoded == data || has_items && encoded.len() < data.len())
    );
    // No message has two types, because even a `heads` request and a `heads` response have
    // different lengths.
    assert!(written.len() <= 1);
    let swarm = protocol::swarm::Message::from_bytes(data);
    swarm.inspect(|message| assert_eq!(message.to_bytes(), data)).is_ok() || !written.is_empty()
}

/// Asserts that a valid message about a piece has only one encoding.
pub fn range(data: &[u8]) -> bool {
    let written = [
        PieceRequest::from_bytes(data).ok().map(|message| message.to_bytes()),
        PieceResponse::from_bytes(data).ok().map(|message| message.to_bytes()),
        compressed::Request::from_bytes(data).ok().map(|message| message.to_bytes()),
        compressed::Response::from_bytes(data).ok().map(|message| message.to_bytes()),
    ];
    let written: Vec<_> = written.into_iter().flatten().collect();
    assert!(written.iter().all(|written| written == data));
    !written.is_empty()
}

/// Asserts that a patch adds either the wanted archive to a store or nothing, and that decoding
/// stops after that archive's size. The base has the numbers below 4,000, and the archive lacks one.
pub fn patch(data: &[u8]) -> bool {
    static STORE: LazyLock<(tempfile::TempDir, Store)> = LazyLock::new(|| {
        let home = tempfile::tempdir().expect("a directory");
        let store = Store::open(home.path(), |_| false).expect("a store");
        (home, store)
    });
    static ARCHIVES: LazyLock<[Vec<u8>; 2]> = LazyLock::new(|| {
        [4000, 2000].map(|omitted| {
            let numbers = (0..4000).filter(|number| *number != omitted);
            let text = String::from_iter(numbers.map(|number| format!("{number}\n")));
            protocol::nar::dump_file(Vec::new(), false, text.len() as u64, text.as_bytes())
                .expect("an archive")
        })
    });

    let [base, archive] = &*ARCHIVES;
    let (nar, size) = (NarHash::from_archive(archive), archive.len() as u64);
    let decode =
        || store::compression::decode(data, size, Some(base)).expect("the sizes are small");
    let len = std::io::copy(&mut decode(), &mut std::io::sink()).unwrap_or(0);
    assert!(len <= size + 1);

    let store = &STORE.1;
    let is_added = store.add_archive(decode(), Some(nar), size).is_ok();
    for stored in store.archives().expect("a list") {
        assert!(store.open_nar(&stored.hash).expect("an archive").bytes() == archive);
    }
    is_added
}

/// Asserts that a response body is accepted only if it contains the requested piece. The
/// archive is the one in `vectors/blob/ok_one_piece`.
pub fn body(data: &[u8]) -> bool {
    let archive: Vec<u8> = (0..3_u32 * 4096 + 7).flat_map(u32::to_le_bytes).collect();
    let size = archive.len() as u64;
    let request =
        |zstd| PieceRequest { nar: NarHash::from_archive(&archive), size, piece: 0, zstd };
    let read = |zstd| blob::read(&request(zstd), Body { zstd, bytes: data.to_vec() });
    let pieces: Vec<_> = [false, true].into_iter().filter_map(read).collect();
    assert!(pieces.iter().all(|piece| *piece == archive));
    !pieces.is_empty()
}

/// Writes a node and everything below it. Recursion is safe, because the reader rejects archives
/// that are nested more than 64 levels deep.
fn write(index: &Index, id: NodeId, data: &[u8], to: &mut Writer<Vec<u8>>) {
    let content = index.content(id, data);
    match index.node_of(id) {
        Node::File { executable, len, .. } => {
            to.file(executable, len, content.expect("a file has content"))
        }
        Node::Symlink { .. } => to.symlink(content.expect("a symlink has a target")),
        Node::Directory(children) => {
            to.directory().expect("the reader accepted the directory");
            for child in index.children(children) {
                to.entry(index.name(*child, data)).expect("the reader accepted the name");
                write(index, *child, data, to);
            }
            to.end()
        }
    }
    .expect("the writer accepts what the reader accepts");
}

/// Asserts that a path lookup finds the same node as a walk over the whole archive. The input
/// consists of a one-byte path length, the path, and the archive.
pub fn nar_lookup(data: &[u8]) -> bool {
    let Some((path, archive)) = split(data) else { return false };
    let Ok(index) = Index::read(archive) else { return false };
    let tree: BTreeMap<_, _> = index.walk(archive).into_iter().collect();
    assert_eq!(tree.len(), index.len(), "two nodes have one path");
    for (path, id) in &tree {
        assert_eq!(index.lookup(path, archive), Some(*id));
    }
    let components: Vec<_> =
        path.split(|byte| *byte == b'/').filter(|component| !component.is_empty()).collect();
    let found = index.lookup(path, archive);
    assert_eq!(found, tree.get(&components.join(&b'/')).copied());
    found.is_some()
}

/// Splits off a prefix whose length is in the first byte.
fn split(data: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = data.split_first()?;
    rest.split_at_checked(usize::from(*len))
}

/// Asserts that a valid derivation and the action that it resolves to each have only one encoding.
pub fn derivation(data: &[u8]) -> bool {
    let Ok(derivation) = Derivation::from_bytes(data) else { return false };
    assert_eq!(derivation.to_bytes(), data);
    assert!(!derivation.outputs().is_empty());
    let unresolved = derivation.resolve(|_, _| None);
    assert_eq!(unresolved.is_err(), !derivation.dependencies().is_empty());
    let resolved = derivation.resolve(|_, _| Some(NarHash::from_bytes([7; 32])));
    action(&resolved.expect("every output is known").to_bytes())
}

/// The document on stdin, without the author's fields. Those fields can hold arbitrarily large
/// numbers and nest to any depth, so they do not fit in a [`Value`].
#[derive(Deserialize)]
struct Document {
    inputs: BTreeMap<String, String>,
}

/// Asserts that a valid action has only one encoding, and that its stdin document is a JSON object.
pub fn action(data: &[u8]) -> bool {
    let Ok(action) = Action::from_bytes(data) else { return false };
    assert_eq!(action.to_bytes(), data);
    if let Action::Build(build) = action {
        let document = build.stdin_document();
        let document: Document = serde_json::from_str(&document).expect("the document is JSON");
        assert_eq!(document.inputs.len(), build.inputs.len());
    }
    true
}

/// Asserts that parsing does not change valid names and guest paths, and that joining the
/// components of a path gives the same path.
pub fn name(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let name = Name::new(text);
    let path = GuestPath::new(text);
    let accepted = name.is_ok() || path.is_ok();
    if let Ok(name) = name {
        assert_eq!(name.to_string(), text);
        assert!(
            GuestPath::new(name.input_mount()).is_ok()
                && GuestPath::new(name.output_mount()).is_ok()
        );
    }
    if let Ok(path) = path {
        assert_eq!(path.to_string(), text);
        let joined: String = path.components().map(|component| format!("/{component}")).collect();
        assert!(joined == text || text == "/", "{text}");
        assert!(path.components().all(|component| component != "." && component != ".."));
        if let Some((input, below)) = path.in_input() {
            assert_eq!(format!("/in/{input}/{below}").trim_end_matches('/'), text);
        }
    }
    accepted
}

/// Asserts that the matcher agrees with the definition of globs (SPEC §5.4). The input consists of
/// a pattern, a line feed and a path.
pub fn glob(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let Some((pattern, path)) = text.split_once('\n') else { return false };
    let Ok(glob) = Glob::new(pattern) else { return false };
    assert_eq!(glob.as_str(), pattern);
    let pattern: Vec<&[u8]> = pattern.as_bytes().split(|byte| *byte == b'/').collect();
    let components: Vec<&[u8]> = path.as_bytes().split(|byte| *byte == b'/').collect();
    let matches_component = |part: &&[u8], component: &&[u8]| {
        let matches_byte = |wanted: &u8, found: &u8| *wanted == b'?' || wanted == found;
        matches_by_definition(part, component, |byte| *byte == b'*', matches_byte)
    };
    let expected =
        matches_by_definition(&pattern, &components, |part| *part == b"**", matches_component);
    assert_eq!(glob.matches(path.as_bytes()), expected, "{pattern:?} on {path:?}");
    expected
}

/// Returns `true` if the pattern matches all of `text`. The function tracks the positions that each
/// element of the pattern can reach. It does not backtrack, so it shares no logic with the matcher
/// under test.
fn matches_by_definition<T>(
    pattern: &[T],
    text: &[T],
    any: impl Fn(&T) -> bool,
    one: impl Fn(&T, &T) -> bool,
) -> bool {
    // `reached[n]` is `true` if the pattern so far matches the first `n` elements.
    let mut reached = vec![false; text.len() + 1];
    reached[0] = true;
    for element in pattern {
        if any(element) {
            let first = reached.iter().position(|is_reached| *is_reached).unwrap_or(reached.len());
            reached[first..].fill(true);
        } else {
            for n in (0..text.len()).rev() {
                reached[n + 1] = reached[n] && one(element, &text[n]);
            }
            reached[0] = false;
        }
    }
    reached[text.len()]
}

/// Asserts that a valid SRI hash has only one text form.
pub fn sri(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let Ok(sri) = text.parse::<Sri>() else { return false };
    assert_eq!(sri.to_string(), text);
    assert_eq!(sri.digest().len(), sri.algorithm().digest_bytes());
    true
}

/// Asserts that a valid location has only one text form, and that its parts are safe to use in
/// command lines and file names.
pub fn location(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let Ok(location) = text.parse::<Location>() else { return false };
    assert_eq!(location.to_string(), text);
    let words = match &location {
        Location::Url(_) | Location::Archive(_) => vec![],
        Location::Debian { source, file } => vec![source, file],
        Location::Npm { name, version }
        | Location::Crate { name, version }
        | Location::Go { name, version } => vec![name, version],
        Location::Pypi { name, version, file } => {
            [Some(name), Some(version), file.as_ref()].into_iter().flatten().collect()
        }
    };
    for word in words {
        let safe = |character: char| {
            character.is_ascii_graphic() && !"\"'\\`$;&|<>(){}[]*?".contains(character)
        };
        let word = word.as_str();
        assert!(!word.is_empty() && !word.starts_with('-') && word.chars().all(safe), "{word:?}");
        assert!(!word.split('/').any(|part| part == ".." || part == "."), "{word:?}");
    }
    let name = location.suggested_name();
    assert!(name.is_empty() || Name::new(&name).is_ok(), "{name:?}");
    true
}

/// Asserts that a valid id has only one text form and only one type.
pub fn id(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let read = [
        text.parse::<NarHash>().ok().map(|id| (id.to_string(), id.to_hex())),
        text.parse::<DerivationId>().ok().map(|id| (id.to_string(), id.to_hex())),
        text.parse::<ActionId>().ok().map(|id| (id.to_string(), id.to_hex())),
    ];
    assert!(read.iter().flatten().count() <= 1, "{text} has two types");
    for (again, hex) in read.iter().flatten() {
        assert_eq!(again, text);
        assert_eq!(NarHash::from_hex(hex).map(|id| id.to_hex()).as_ref(), Some(hex));
    }
    let hex = NarHash::from_hex(text);
    if let Some(id) = hex {
        assert_eq!(id.to_hex(), text);
    }
    hex.is_some() || read.iter().any(Option::is_some)
}

/// Asserts that a valid journal fact has only one encoding.
pub fn fact(data: &[u8]) -> bool {
    let Ok(fact) = Fact::from_bytes(data) else { return false };
    assert_eq!(fact.to_bytes(), data);
    true
}

/// The valid statements in the test vectors. Nobody can create other valid statements without the
/// secret keys.
pub const VALID_STATEMENTS: [&[u8]; 14] = [
    include_bytes!("../vectors/statement/ok_built.stm"),
    include_bytes!("../vectors/statement/ok_built_without_proof.stm"),
    include_bytes!("../vectors/statement/ok_exit_256.stm"),
    include_bytes!("../vectors/statement/ok_failed.stm"),
    include_bytes!("../vectors/statement/ok_release_of_set.stm"),
    include_bytes!("../vectors/statement/ok_release_with_longest_texts.stm"),
    include_bytes!("../vectors/statement/ok_retract.stm"),
    include_bytes!("../vectors/statement/ok_signature_of_mixed_key.stm"),
    include_bytes!("../vectors/statement/ok_step_4097.stm"),
    include_bytes!("../vectors/statement/ok_succeed.stm"),
    include_bytes!("../vectors/statement/ok_unstable.stm"),
    include_bytes!("../vectors/statement/ok_kind_unknown.stm"),
    include_bytes!("../vectors/statement/ok_unknown_deep.stm"),
    include_bytes!("../vectors/statement/ok_version_unknown.stm"),
];

/// Asserts that a well-formed statement has only one encoding, and that only the statements in the
/// test vectors have a valid signature.
pub fn statement(data: &[u8]) -> bool {
    let Ok(unverified) = Unverified::from_bytes(data) else { return false };
    assert_eq!(unverified.bytes(), data);
    match unverified.statement() {
        unknown if unknown.body == statement::Body::UNKNOWN => {
            assert!(statement::Statement::from_bytes(&data[64..]).is_err())
        }
        known => assert_eq!(known.to_bytes(), data[64..]),
    }
    let Ok(signed) = unverified.verify() else { return false };
    assert!(
        VALID_STATEMENTS.contains(&data),
        "a forged statement verifies: {:?}",
        signed.statement()
    );
    true
}

/// Asserts that a valid item of evidence is still valid, and equal to the original, after it is
/// encoded and decoded again. The bytes may differ, because the two statements of an equivocation
/// are put into a fixed order.
pub fn evidence(data: &[u8]) -> bool {
    let Ok(items) = evidence::read(data) else { return false };
    let mut verified = false;
    for item in items.flatten() {
        let Ok(good) = item.verify() else { continue };
        verified = true;
        let again = UnverifiedEvidence::from_bytes(&good.to_bytes())
            .expect("the reader accepts the encoding");
        assert_eq!(again.verify().expect("the item has verified before"), good);
    }
    verified
}

/// Asserts that a well-formed rebuild request has only one encoding.
pub fn rebuild_request(data: &[u8]) -> bool {
    let request = UnverifiedRebuildRequest::from_bytes(data);
    request.is_ok_and(|request| {
        assert_eq!(request.to_bytes(), data);
        request.verify().is_ok()
    })
}

/// Asserts that the derivations of a valid graph file survive being written again.
pub fn graph(data: &[u8]) -> bool {
    use protocol::site::{GraphFile, write_graph};
    let read_graph = |bytes: Vec<u8>| {
        let mut file = GraphFile::new(bytes)?;
        let mut all = Default::default();
        let ids = file.ids();
        file.decode(&ids, &mut all).map(|()| all)
    };
    read_graph(data.into()).is_ok_and(|graph| {
        assert_eq!(read_graph(write_graph(graph.values())).ok(), Some(graph));
        true
    })
}

/// Asserts that a valid trace has only one encoding, and that comparing it with itself finds no
/// difference.
pub fn trace(data: &[u8]) -> bool {
    let trace = Trace::from_bytes(data);
    trace.is_ok_and(|trace| {
        assert_eq!(trace.to_bytes(), data);
        trace.first_difference(&trace).is_none()
    })
}

/// Asserts that a valid ticket has only one text form, except for letter case.
pub fn ticket(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let ticket = text.parse::<Ticket>();
    ticket.inspect(|ticket| assert_eq!(ticket.to_string(), text.to_ascii_lowercase())).is_ok()
}

/// Asserts that a valid key has only one text form.
pub fn key(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let key = text.parse::<AttesterKey>();
    let secret = parse_secret(text);
    let again = key.iter().map(AttesterKey::to_string).chain(secret.iter().map(secret_text));
    again.inspect(|again| assert_eq!(again, text)).count() > 0
}

/// Asserts that a valid roster round-trips through serialisation and parsing.
pub fn roster(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let Ok(roster) = Roster::parse(text) else { return false };
    assert_eq!(Roster::parse(&roster.to_json()).ok(), Some(roster));
    true
}

/// The roster from a test vector, and the time at which that vector's policy is compiled.
static ROSTER: LazyLock<(Roster, u64)> = LazyLock::new(|| {
    let case: Value =
        serde_json::from_str(include_str!("../vectors/policy/ok_everything.json")).expect("JSON");
    let roster = Roster::parse(&case["roster"].to_string()).expect("a roster");
    (roster, case["now"].as_u64().expect("a time"))
});

/// Asserts that a valid policy never accepts an action that has no claims, and that every voter
/// other than `self` is in the roster.
pub fn policy(data: &[u8]) -> bool {
    let Ok(value) = serde_json::from_slice::<Value>(data) else { return false };
    let (roster, now) = &*ROSTER;
    let policy = match Policy::compile(&value, roster, *now) {
        Ok(policy) => policy,
        Err(error) => {
            assert!(error.at.starts_with("policy"), "{error}");
            return false;
        }
    };
    let no_claims = Voters::new(roster, None, &KeyStatuses::default(), *now).claims(
        &ActionId::from_bytes([7; 32]),
        None,
        [],
        None,
    );
    for view in policy.package_policies() {
        let verdict = judge(&no_claims, &view);
        assert!(verdict.accepted().is_none(), "accepted without any vote: {verdict}");
        let is_known =
            |voter: &Voter| voter.name().as_str() == "self" || roster.get(voter.name()).is_some();
        assert!(view.rule().voters().into_iter().all(is_known), "{}", view.rule());
    }
    assert!(policy.notes().iter().all(|note| note.to_string().starts_with("policy")));
    true
}

/// The keys of eight attesters. The first key belongs to this machine.
static ATTESTERS: LazyLock<[(SigningKey, AttesterKey); 8]> = LazyLock::new(|| {
    let secret_keys = std::array::from_fn(|n| SigningKey::from_bytes(&[n as u8 + 1; 32]));
    secret_keys.map(|key| (key.clone(), AttesterKey::from_signing_key(&key)))
});

/// A roster with the second to fifth attesters in [`ATTESTERS`]. The last of them has expired.
static FRIENDS: LazyLock<Roster> = LazyLock::new(|| {
    let mut roster = Roster::default();
    for (name, (_, key)) in ["a", "b", "c", "expired"].into_iter().zip(&ATTESTERS[1..]) {
        let until = (name == "expired").then_some(1);
        let name = Name::new(name).expect("a valid name");
        roster.add(name, Attester { until, ..Attester::new(*key) }).expect("a new name and key");
    }
    roster
});

const TRANSCRIPT: TranscriptHash = TranscriptHash::from_bytes([9; 32]);

/// Asserts that the ledger upholds its invariants for any evidence, and that the order of the
/// evidence does not matter. The input consists of four-digit items, which
/// [`evidence_from_digits`] reads.
pub fn ledger(data: &[u8]) -> bool {
    let items = data.as_chunks::<4>().0.iter().take(64);
    let evidence: Vec<Evidence> = items.filter_map(evidence_from_digits).collect();
    let statuses: KeyStatuses = evidence.iter().collect();
    assert_eq!(statuses, evidence.iter().rev().collect());
    let voters = Voters::new(&FRIENDS, Some(ATTESTERS[0].1), &statuses, 1);
    voters.check();
    let statements = evidence.iter().filter_map(|item| match item {
        Evidence::Statement(signed) => ActionClaim::from_statement(signed),
        Evidence::Revocation(_) | Evidence::Head(_) | Evidence::Equivocation(_) => None,
    });
    let statements: Vec<ActionClaim> = statements.collect();
    let action = ActionId::from_bytes([7; 32]);
    let names = BTreeSet::from([Name::out()]);
    let own = Execution {
        outputs: outputs(0),
        platform: Platform::current(Name::out()),
        transcript: Some(TRANSCRIPT),
    };
    let mut has_votes = false;
    for own in [None, Some(&own)] {
        let claims = voters.claims(&action, Some(&names), &statements, own);
        claims.check();
        assert_eq!(voters.claims(&action, Some(&names), statements.iter().rev(), own), claims);
        has_votes |= claims.votes().any(|(_, vote)| vote.key.is_some());
    }
    has_votes
}

/// Creates an item of evidence from four digits: its kind, its attester, its sequence number, and
/// an argument. Only the low three bits of each byte are used, so the digits 0 to 7 can be written
/// as text. Returns `None` if no reader would accept the item.
fn evidence_from_digits(digits: &[u8; 4]) -> Option<Evidence> {
    let [kind, attester, seq, argument] = digits.map(|digit| digit & 7);
    let (key, attester) = &ATTESTERS[usize::from(attester)];
    let sign = |body| sign(*attester, seq.into(), body);
    let action = ActionId::from_bytes([7; 32]);
    let platform = Platform::current(Name::out());
    let built = |argument: u8| {
        let proof_key =
            if argument & 4 == 0 { *attester } else { AttesterKey::from_bytes([1; 32]) };
        let proof = TRANSCRIPT.execution_proof(&proof_key, &action);
        statement::Body::Built(Attestation {
            action,
            outputs: outputs(argument & 1),
            execution_proof: (argument & 2 == 0).then_some(proof),
            platform: platform.clone(),
        })
    };
    let statement = match kind {
        0..=2 => sign(built(argument)),
        3 => {
            let step = argument.into();
            let kind = FailureKind::Trap;
            sign(statement::Body::Failed(Failure { action, step, kind, platform }))
        }
        4 => sign(statement::Body::Retract { first: argument.into(), last: argument.into() }),
        5 => {
            let successor = ATTESTERS[usize::from(argument)].1;
            sign(statement::Body::Succeed { successor, consent: Signature::from_bytes([0; 64]) })
        }
        6 => return Some(Evidence::Revocation(Revocation::sign(key, seq.into()))),
        _ => {
            let both = Equivocation::new(sign(built(0))?, sign(built(1))?);
            return Some(Evidence::Equivocation(both.expect("the outputs differ")));
        }
    };
    statement.map(Evidence::Statement)
}

/// Creates a statement as if its signature had been verified, which skips the most expensive step.
fn sign(attester: AttesterKey, seq: u64, body: statement::Body) -> Option<Signed> {
    let prev = StatementId::from_bytes([u8::from(seq > 0); 32]);
    let statement = Statement { attester, seq, prev, time: 0, body };
    let bytes = [&[0; 64], &statement.to_bytes()[..]].concat();
    Unverified::from_bytes(&bytes).ok().map(Unverified::assume_verified)
}

fn outputs(digit: u8) -> Outputs {
    Outputs::from([(Name::out(), Output { nar: NarHash::from_bytes([digit; 32]), size: 96 })])
}

/// Asserts that the store can be opened even if its only journal segment contains arbitrary
/// bytes. The store then contains all facts before the first corrupted one, and needs no further
/// repair when it is opened again.
pub fn journal(data: &[u8]) -> bool {
    let home = scratch();
    let directory = home.path().join("journal");
    std::fs::create_dir(&directory).expect("a directory for the journal");
    std::fs::write(directory.join("00000001.log"), data).expect("a segment");
    let open = || Store::open(home.path(), |_| false);
    let store = open().expect("the store opens with any journal");
    let mut pins = BTreeMap::new();
    let facts = intact(data);
    let accepted = !facts.is_empty();
    for fact in facts {
        match fact {
            Fact::Action(action) => {
                assert_eq!(store.action(&action.id()).ok().flatten(), Some(action))
            }
            // Only check that there is a result. A later execution of the same action replaces the
            // earlier one, and its record can come after the corrupted data.
            Fact::Built(built) => {
                assert!(store.realisation(&built.action).ok().flatten().is_some())
            }
            Fact::Pinned { name, nars } => drop(pins.insert(name, nars)),
            Fact::Unpinned { name } => drop(pins.remove(&name)),
            // The statement may be missing from its feed, because the journal can contain
            // statements in any order.
            Fact::Evidence(Evidence::Statement(signed)) => {
                let attester = signed.statement().attester;
                assert!(store.attesters().expect("the index is readable").contains(&attester));
            }
            Fact::Evidence(other) => {
                assert!(
                    !store
                        .key_evidence(&other.attester())
                        .expect("the index is readable")
                        .is_empty()
                );
            }
        }
    }
    let found = store.pins().expect("the index is readable");
    if store.notices().iter().all(|notice| matches!(notice, Notice::IndexRebuilt { .. })) {
        assert_eq!(found, pins);
    }
    store.record(&Fact::Unpinned { name: "later".into() }).expect("the journal accepts new facts");
    drop(store);
    let again = open().expect("the store opens again");
    let is_permanent = |notice: &Notice| {
        matches!(notice, Notice::UnknownFact { .. } | Notice::SegmentMissing { .. })
    };
    assert!(again.notices().iter().all(is_permanent), "{:?}", again.notices());
    assert_eq!(again.pins().expect("the index is readable"), found);
    accepted
}

/// Returns the facts in a segment before the first invalid frame. This is an independent
/// implementation of the format in docs/contributing/internals.md.
fn intact(mut bytes: &[u8]) -> Vec<Fact> {
    let mut facts = Vec::new();
    while let Some((head, rest)) = bytes.split_first_chunk::<8>() {
        let number =
            |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let Some(payload) = rest.get(..number(0) as usize) else { break };
        if payload.is_empty()
            || payload.len() > store::FACT_BYTES_MAX
            || crc32c::crc32c(payload) != number(4)
        {
            break;
        }
        facts.extend(Fact::from_bytes(payload));
        bytes = &rest[payload.len()..];
    }
    facts
}

/// Asserts that the archives and actions in an imported bundle match their hashes.
pub fn bundle(data: &[u8]) -> bool {
    // Reject invalid archives early, because the store would write them to disk before rejecting
    // them.
    if Index::read(data).is_err() {
        return false;
    }
    let home = scratch();
    let store = Store::open(home.path(), |_| false).expect("a new store");
    let imported = store.import(data, 1 << 20);
    let accepted = imported.is_ok();
    match imported {
        Ok(imported) => {
            assert!(!imported.plain || imported.nars.len() == 1);
            for nar in &imported.nars {
                let archive = store.open_nar(&nar.hash).expect("the archive was imported");
                assert_eq!(
                    (NarHash::from_archive(archive.bytes()), archive.size()),
                    (nar.hash, nar.size)
                );
            }
            for id in &imported.actions {
                let action = store
                    .action(id)
                    .expect("the index is readable")
                    .expect("the action was imported");
                assert_eq!(action.id(), *id);
            }
        }
        Err(error) => drop(error.to_string()),
    }
    assert!(store.verify(false, |_, _| {}).expect("the store can be read").is_clean());
    accepted
}

/// Asserts that valid frames from a worker do not change when they are decoded and encoded again.
pub fn frames(data: &[u8]) -> bool {
    let Ok(frames) = node::probe::frames(data) else { return false };
    let mut again = Vec::new();
    for (kind, content) in frames {
        again.push(kind);
        again.extend((content.len() as u32).to_le_bytes());
        again.extend(content);
    }
    // An incomplete frame header at the end of the input is ignored.
    assert!(data.starts_with(&again) && data.len() - again.len() < 5);
    !again.is_empty()
}

/// Asserts that a valid evaluation result round-trips through encoding and decoding.
pub fn answer(data: &[u8]) -> bool {
    let Ok(again) = eval::probe::answer(data) else { return false };
    assert_eq!(eval::probe::answer(&again).ok().as_ref(), Some(&again));
    true
}

/// Asserts that a path never escapes its base directory, whatever symlinks the archive
/// contains. The input consists of one byte that selects the directory, a one-byte path length, the
/// path, and the archive.
pub fn paths(data: &[u8]) -> bool {
    let Some((choice, rest)) = data.split_first() else { return false };
    let Some((path, archive)) = split(rest) else { return false };
    let Ok(index) = Index::read(archive) else { return false };
    let tree = index.walk(archive);
    let directories: Vec<_> = tree.iter().filter(|(_, id)| is_directory(&index, *id)).collect();
    if directories.is_empty() {
        return false;
    }
    let base = &directories[usize::from(*choice) % directories.len()].0;
    let scratch = scratch();
    let file = scratch.path().join("nar");
    std::fs::write(&file, archive).expect("an archive");
    let mounted = node::probe::Mounted::open(&file).expect("the reader accepted the archive");
    let is_symlink = |id: NodeId| matches!(index.node_of(id), Node::Symlink { .. });
    let mut accepted = false;
    for follow in [false, true] {
        let Ok(Some(found)) = mounted.resolve(base, path, follow) else { continue };
        accepted = true;
        let (found, id) = tree
            .iter()
            .find(|(_, id)| u64::from(id.position()) == found)
            .expect("the node is in the archive");
        let is_below = found
            .strip_prefix(&base[..])
            .is_some_and(|rest| base.is_empty() || rest.first().is_none_or(|b| *b == b'/'));
        assert!(is_below, "{} leads out of {}", path.escape_ascii(), base.escape_ascii());
        assert!(!follow || !is_symlink(*id), "a symlink at the end was not followed");
    }
    // If the archive has no symlinks, and the path has no `.` or `..`, the result is the same as
    // that of a plain lookup.
    let plain =
        path.split(|byte| *byte == b'/').all(|component| !matches!(component, b"" | b"." | b".."));
    if plain
        && path.len() < 255
        && !path.contains(&0)
        && !tree.iter().any(|(_, id)| is_symlink(*id))
    {
        let full_path = if base.is_empty() { path.to_vec() } else { [base, path].join(&b'/') };
        let expected = index.lookup(&full_path, archive).map(|id| u64::from(id.position()));
        assert_eq!(mounted.resolve(base, path, true).ok().flatten(), expected);
    }
    accepted
}

fn is_directory(index: &Index, id: NodeId) -> bool {
    matches!(index.node_of(id), Node::Directory(_))
}

/// Asserts that every detected import is at the position of an `import` keyword.
pub fn jsonnet(data: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(data) else { return false };
    let Ok(imports) = eval::probe::imports(text) else { return false };
    let mut next_offset = 0;
    for (_, at) in imports {
        assert!(at >= next_offset && text.as_bytes()[at..].starts_with(b"import"), "byte {at}");
        next_offset = at + 1;
    }
    next_offset > 0
}

/// Asserts that files are downloaded only over HTTP or HTTPS, whatever the index page contains.
/// Credentials for the index must be sent only to the index's own origin.
pub fn index_page(data: &[u8]) -> bool {
    // If the page happens to contain the password, finding it in a URL is not a leak.
    let may_contain_secret =
        data.contains(&b'\\') || data.windows(6).any(|window| window == b"secret");
    let urls = fetch::probe::index_page(data);
    for url in &urls {
        assert!(url.starts_with("https://") || url.starts_with("http://"), "{url}");
        if may_contain_secret {
            continue;
        }
        assert!(
            !url.contains("user:secret@") || url.starts_with("https://user:secret@example.org/"),
            "{url}"
        );
    }
    !urls.is_empty()
}

/// Asserts that checking a module never panics, whether or not the module is valid.
pub fn module(data: &[u8]) -> bool {
    let accepted = build::check(data).is_ok();
    assert!(!accepted || data.starts_with(b"\0asm"));
    accepted
}

/// Returns a temporary directory. It is in memory if possible, because stores sync their files,
/// which is slow on disk.
fn scratch() -> tempfile::TempDir {
    let memory = PathBuf::from("/dev/shm");
    let base = if memory.is_dir() { memory } else { std::env::temp_dir() };
    tempfile::tempdir_in(base).expect("a temporary directory")
}
