//! Pieces of archives with their proofs (SPEC §18). The proofs are nodes of BLAKE3's hash tree over
//! groups of 16 KiB.
//!
//! ```text
//! archive ─▶ TreeCache::piece ─▶ body: [tree nodes, groups of bytes, …] ─▶ read ─▶ verified bytes
//! ```
//!
//! The hash of an archive is the root of a tree over its bytes. The tree nodes on the path from the
//! root to a byte range therefore authenticate that range.
//!
//! The sender verifies its own archive when it creates the tree. Otherwise, a node with a faulty
//! disk would look like a malicious one.
//!
//! The `bao-tree` crate determines which nodes and groups a piece contains, and in which order.
//! Archives are read piece by piece, because a mapped one would count as resident memory.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read as _, Write as _},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bao_tree::{
    BaoTree, BlockSize, ChunkNum, ChunkRanges,
    io::{outboard::PreOrderMemOutboard, sync::Outboard as _},
    iter::BaoChunk,
};
use blake3::hazmat::{
    ChainingValue, HasherExt as _, Mode, left_subtree_len, merge_subtrees_non_root,
    merge_subtrees_root,
};
use platform::files::Positioned as _;
use protocol::{
    id::NarHash,
    limits::{GROUP_BYTES, PIECE_BODY_BYTES_MAX, PIECE_BYTES},
    message::{PieceRequest, piece_count},
    output::Output,
};
use store::{Store, compressed::Form, compression};

const _: () = assert!(PIECE_BYTES.is_multiple_of(GROUP_BYTES));

/// Group size: 16 BLAKE3 chunks (1 KiB each).
const GROUP: BlockSize = BlockSize::from_chunk_log(4);
const _: () = assert!(GROUP.bytes() as u64 == GROUP_BYTES);

/// Maximum number of cached trees, and their maximum total size. A tree is 1/256 the size of its
/// archive.
const TREES_MAX: usize = 64;
const TREE_BYTES_MAX: usize = 64 << 20;

/// The hash trees of recently requested archives.
#[derive(Default)]
pub(crate) struct TreeCache {
    trees: Mutex<VecDeque<Arc<Tree>>>,
    /// Locked while a tree is being created. Concurrent requests often need the same tree, so they
    /// wait for it instead of each creating their own.
    creation_lock: Mutex<()>,
    /// The archives that were moved to the quarantine, until the event loop has reported them.
    damaged: Mutex<Vec<NarHash>>,
}

/// Maximum size of a subtree that is hashed on a single thread, in bytes.
const SINGLE_THREAD_BYTES_MAX: u64 = 1 << 20;

/// The hash tree of an archive.
struct Tree {
    nar: NarHash,
    outboard: PreOrderMemOutboard,
}

/// The inner nodes that authenticate one piece, in the order of its body.
pub(crate) type Proof = Vec<[ChainingValue; 2]>;

/// A piece that matches the hash of its archive.
pub(crate) struct Verified {
    pub(crate) bytes: Vec<u8>,
    pub(crate) proof: Proof,
}

/// The bytes that are sent for a piece, including its proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Body {
    /// `true` if `bytes` are compressed with zstd.
    pub zstd: bool,
    pub bytes: Vec<u8>,
}

impl TreeCache {
    /// Returns the body of a piece, or `None` if the archive is missing, is corrupted, or does not
    /// have the requested size.
    pub(crate) fn piece(&self, store: &Store, request: &PieceRequest) -> Option<Body> {
        if let Some(body) = prepared_piece(store, request) {
            return Some(body);
        }

        let file = File::open(store.nar_path(&request.nar)).ok()?;
        let Some(tree) = self.tree(&file, &request.nar) else {
            self.examine(store, &request.nar);
            return None;
        };
        if tree.outboard.tree.size() != request.size {
            return None;
        }

        let mut proof = Proof::new();
        for part in tree.outboard.tree.ranges_pre_order_chunks_iter_ref(&chunks(request), 0) {
            if let BaoChunk::Parent { node, .. } = part {
                let (left, right) = tree.outboard.load(node).ok()??;
                proof.push([*left.as_bytes(), *right.as_bytes()]);
            }
        }

        // The tree may be older than a damage, and the peer would ban this node for a wrong piece.
        let is_intact =
            |bytes: &Vec<u8>| verify(request, Body { zstd: false, bytes: bytes.clone() }).is_some();
        let Some(bytes) = interleave(request, &file, &proof).filter(is_intact) else {
            self.examine(store, &request.nar);
            return None;
        };
        Some(compress(request, bytes))
    }

    fn examine(&self, store: &Store, nar: &NarHash) {
        let _guard = self.creation_lock.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(store.quarantine_if_damaged(nar), Ok(Some(_))) {
            self.damaged.lock().unwrap_or_else(PoisonError::into_inner).push(*nar);
        }
    }

    pub(crate) fn take_damaged(&self) -> Vec<NarHash> {
        std::mem::take(&mut self.damaged.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn tree(&self, file: &File, nar: &NarHash) -> Option<Arc<Tree>> {
        if let Some(tree) = self.find(nar) {
            return Some(tree);
        }
        let _guard = self.creation_lock.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(tree) = self.find(nar) {
            return Some(tree);
        }
        let outboard = outboard(file).ok()?;
        if outboard.root.as_bytes() != nar.as_bytes() {
            return None;
        }
        let tree = Arc::new(Tree { nar: *nar, outboard });
        let mut trees = self.lock();
        trees.push_front(tree.clone());
        let mut bytes = 0;
        let kept = trees.iter().take(TREES_MAX).take_while(|tree| {
            bytes += tree.outboard.data.len();
            bytes <= TREE_BYTES_MAX
        });
        // The requested tree is always kept, however large it is.
        let kept = kept.count().max(1);
        trees.truncate(kept);
        Some(tree)
    }

    fn find(&self, nar: &NarHash) -> Option<Arc<Tree>> {
        let mut trees = self.lock();
        let index = trees.iter().position(|tree| tree.nar == *nar)?;
        let tree = trees.remove(index)?;
        trees.push_front(tree.clone());
        Some(tree)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Arc<Tree>>> {
        self.trees.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Compresses the pieces of a shared archive well, so that no request has to.
#[doc(hidden)]
pub fn prepare_pieces(
    store: &Store,
    Output { nar, size }: Output,
    is_stopped: impl Fn() -> bool,
) -> io::Result<()> {
    let trees = TreeCache::default();
    for piece in (0..piece_count(size)).take_while(|_| !is_stopped()) {
        store.prepare_copy(&nar, Form::Piece(piece), |_, to| {
            let plain = trees.piece(store, &PieceRequest { nar, size, piece, zstd: false });
            let plain = plain.ok_or_else(|| io::Error::other("the archive is damaged"))?.bytes;

            let short = compression::compress_well(&plain)?;
            if compression::is_worthwhile(short.len(), plain.len()) {
                to.write_all(&short)?;
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Returns a body from [`prepare_pieces`], unless the disk has damaged it.
fn prepared_piece(store: &Store, request: &PieceRequest) -> Option<Body> {
    if !request.zstd {
        return None;
    }

    let copy = store.compressed_copy(&request.nar, Form::Piece(request.piece))?;
    let mut body = Body { zstd: true, bytes: Vec::new() };
    copy.take(PIECE_BODY_BYTES_MAX).read_to_end(&mut body.bytes).ok()?;
    verify(request, body.clone()).map(|_| body)
}

/// Returns the body of a piece. `file` is the archive, which need not have the other pieces.
pub(crate) fn assemble(request: &PieceRequest, file: &File, proof: &Proof) -> Option<Body> {
    Some(compress(request, interleave(request, file, proof)?))
}

/// Returns the bytes of a piece with the nodes of its proof between them.
fn interleave(request: &PieceRequest, file: &File, proof: &Proof) -> Option<Vec<u8>> {
    let mut bytes = vec![0; PIECE_BODY_BYTES_MAX as usize];
    let mut free = &mut bytes[..];
    let mut proof = proof.iter();
    for part in
        BaoTree::new(request.size, GROUP).ranges_pre_order_chunks_iter_ref(&chunks(request), 0)
    {
        match part {
            BaoChunk::Parent { .. } => {
                free.split_off_mut(..64)?.copy_from_slice(proof.next()?.as_flattened())
            }
            BaoChunk::Leaf { start_chunk, size, .. } => {
                file.read_exact_at(free.split_off_mut(..size)?, start_chunk.to_bytes()).ok()?
            }
        }
    }
    let unused = free.len();
    bytes.truncate(bytes.len() - unused);
    Some(bytes)
}

fn compress(request: &PieceRequest, bytes: Vec<u8>) -> Body {
    if request.zstd
        && let Ok(short) = zstd::bulk::compress(&bytes, compression::QUICK_LEVEL)
        && compression::is_worthwhile(short.len(), bytes.len())
    {
        return Body { zstd: true, bytes: short };
    }
    Body { zstd: false, bytes }
}

/// Verifies a body and returns the bytes of the requested piece. Returns `None` if the body is not
/// valid for this request.
pub fn read(request: &PieceRequest, body: Body) -> Option<Vec<u8>> {
    verify(request, body).map(|piece| piece.bytes)
}

/// Like [`read`], but keeps the proof, with which this node can pass the piece on.
pub(crate) fn verify(request: &PieceRequest, body: Body) -> Option<Verified> {
    let mut proof = Proof::new();
    let mut body = match body.zstd {
        true => zstd::bulk::decompress(&body.bytes, PIECE_BODY_BYTES_MAX as usize).ok()?,
        false => body.bytes,
    };
    // The hashes that have not been checked yet. The next one is at the end.
    let mut hashes: Vec<ChainingValue> = vec![*request.nar.as_bytes()];
    // The number of bytes that have been read from the body, and how many of them belong to the
    // piece. The bytes of the piece are moved to the start of the body.
    let mut read = 0;
    let mut piece = 0;
    for part in
        BaoTree::new(request.size, GROUP).ranges_pre_order_chunks_iter_ref(&chunks(request), 0)
    {
        let expected = hashes.pop()?;
        match part {
            BaoChunk::Parent { is_root, left, right, .. } => {
                let (pair, _) = body.get(read..)?.split_first_chunk::<64>()?;
                let ([left_hash, right_hash], []) = pair.as_chunks::<32>() else { return None };
                if parent(left_hash, right_hash, is_root) != expected {
                    return None;
                }
                hashes.extend(
                    [right.then_some(*right_hash), left.then_some(*left_hash)]
                        .into_iter()
                        .flatten(),
                );
                proof.push([*left_hash, *right_hash]);
                read += pair.len();
            }
            BaoChunk::Leaf { start_chunk, size, is_root, .. } => {
                if group(start_chunk, body.get(read..read + size)?, is_root) != expected {
                    return None;
                }
                body.copy_within(read..read + size, piece);
                read += size;
                piece += size;
            }
        }
    }
    let Range { start, end } = request.bytes();
    (read == body.len() && piece as u64 == end - start).then(|| {
        body.truncate(piece);
        Verified { bytes: body, proof }
    })
}

/// Creates the tree of an archive. The result is the same as that of
/// [`PreOrderMemOutboard::create`], but this function uses all cores.
fn outboard(file: &File) -> io::Result<PreOrderMemOutboard> {
    let tree = BaoTree::new(file.metadata()?.len(), GROUP);
    let mut data = vec![0; tree.outboard_size() as usize];
    let root = subtree(file, 0..tree.size(), true, &mut data)?.into();
    Ok(PreOrderMemOutboard { root, tree, data })
}

/// Returns the hash of the subtree over a range of bytes. Writes the nodes of the subtree to
/// `nodes`: first its root, then the left subtree, then the right one.
fn subtree(
    file: &File,
    bytes: Range<u64>,
    is_root: bool,
    nodes: &mut [u8],
) -> io::Result<ChainingValue> {
    let len = bytes.end - bytes.start;
    let Some((pair, below)) = nodes.split_first_chunk_mut::<64>() else {
        let mut leaf = vec![0; len as usize];
        file.read_exact_at(&mut leaf, bytes.start)?;
        return Ok(group(ChunkNum::full_chunks(bytes.start), &leaf, is_root));
    };
    let left_len = left_subtree_len(len);
    let middle = bytes.start + left_len;
    let (left_nodes, right_nodes) =
        below.split_at_mut((left_len / GROUP_BYTES - 1) as usize * pair.len());
    let mut left_hash = || subtree(file, bytes.start..middle, false, left_nodes);
    let mut right_hash = || subtree(file, middle..bytes.end, false, right_nodes);
    let (left, right) = match len <= SINGLE_THREAD_BYTES_MAX {
        true => (left_hash(), right_hash()),
        false => rayon::join(left_hash, right_hash),
    };
    let children = [left?, right?];
    pair.copy_from_slice(children.as_flattened());
    Ok(parent(&children[0], &children[1], is_root))
}

/// Returns the hash of an inner node.
fn parent(left: &ChainingValue, right: &ChainingValue, is_root: bool) -> ChainingValue {
    match is_root {
        true => *merge_subtrees_root(left, right, Mode::Hash).as_bytes(),
        false => merge_subtrees_non_root(left, right, Mode::Hash),
    }
}

/// Returns the hash of a group of bytes.
fn group(start: ChunkNum, bytes: &[u8], is_root: bool) -> ChainingValue {
    match is_root {
        true => *blake3::hash(bytes).as_bytes(),
        false => blake3::Hasher::new()
            .set_input_offset(start.to_bytes())
            .update(bytes)
            .finalize_non_root(),
    }
}

/// Returns the BLAKE3 chunks of a piece. Pieces consist of whole groups, so no group is split.
fn chunks(request: &PieceRequest) -> ChunkRanges {
    let Range { start, end } = request.bytes();
    match end < request.size {
        true => ChunkRanges::from(ChunkNum::full_chunks(start)..ChunkNum::full_chunks(end)),
        false => ChunkRanges::from(ChunkNum::full_chunks(start)..),
    }
}

#[cfg(test)]
mod tests {
    use protocol::nar;

    use super::*;

    /// Returns an archive that contains a file of `len` pseudo-random bytes.
    fn archive(len: u64) -> Vec<u8> {
        let mut content = vec![0; len as usize];
        blake3::Hasher::new().finalize_xof().fill(&mut content);
        nar::dump_file(Vec::new(), false, len, &content[..]).unwrap()
    }

    fn store_with(bytes: &[u8]) -> (tempfile::TempDir, Store, NarHash) {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let hash = store.add_archive(bytes, None, u64::MAX).unwrap().hash;
        (home, store, hash)
    }

    #[test]
    fn valid_pieces_restore_archive() {
        let trees = TreeCache::default();
        for len in [
            0,
            1,
            GROUP_BYTES,
            PIECE_BYTES - 112,
            PIECE_BYTES,
            PIECE_BYTES + 1,
            5 * PIECE_BYTES / 2,
        ] {
            let bytes = archive(len);
            let (_home, store, nar) = store_with(&bytes);
            let size = bytes.len() as u64;
            let mut all = Vec::new();
            for piece in 0..piece_count(size) {
                let request = PieceRequest { nar, size, piece, zstd: false };
                let body = trees.piece(&store, &request).unwrap();
                assert!(body.bytes.len() as u64 <= PIECE_BODY_BYTES_MAX);
                all.extend(read(&request, body).unwrap());
            }
            assert!(all == bytes, "{len}");
        }
    }

    #[test]
    fn parallel_tree_equals_tree_of_library() {
        let group = GROUP_BYTES as usize;
        let mut bytes = vec![0; 300 * group];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        let around = |len: usize| [len.saturating_sub(1), len, len + 1];
        let lens = [0, 1024, group, 2 * group, 3 * group, 64 * group, 65 * group, 200 * group];
        for len in lens.into_iter().flat_map(around) {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(&bytes[..len], 0).unwrap();
            assert_eq!(
                outboard(&file).unwrap(),
                PreOrderMemOutboard::create(&bytes[..len], GROUP),
                "{len}"
            );
        }
    }

    /// A body is rejected if it has been altered or truncated, or if the request is for a different
    /// piece, size or archive.
    #[test]
    fn altered_piece_is_refused() {
        let bytes = archive(3 * PIECE_BYTES / 2);
        let (_home, store, nar) = store_with(&bytes);
        let trees = TreeCache::default();
        let size = bytes.len() as u64;
        let request = PieceRequest { nar, size, piece: 1, zstd: false };
        let good = trees.piece(&store, &request).unwrap().bytes;
        let accepts = |request: &PieceRequest, bytes: Vec<u8>| {
            read(request, Body { zstd: false, bytes }).is_some()
        };
        assert!(accepts(&request, good.clone()));
        for at in (0..good.len()).step_by(1009).chain(0..64) {
            let mut bad = good.clone();
            bad[at] ^= 1 << (at % 8);
            assert!(!accepts(&request, bad), "byte {at}");
        }
        for cut in (0..good.len()).step_by(4099).chain([good.len() - 1]) {
            assert!(!accepts(&request, good[..cut].to_vec()), "{cut} bytes");
        }
        assert!(!accepts(&request, [&good[..], b"x"].concat()), "more");
        assert!(!accepts(&PieceRequest { piece: 0, ..request }, good.clone()));
        for other in [size - 1, size + 1, 2 * size] {
            let request = PieceRequest { size: other, ..request };
            assert!(!accepts(&request, good.clone()), "{other} bytes");
            assert_eq!(trees.piece(&store, &request), None);
        }
        let other = NarHash::from_archive(b"another");
        assert!(!accepts(&PieceRequest { nar: other, ..request }, good));
        assert_eq!(trees.piece(&store, &PieceRequest { nar: other, ..request }), None);
    }

    #[test]
    fn compressible_piece_is_sent_compressed() {
        let content = vec![b'a'; 100_000];
        let bytes = nar::dump_file(Vec::new(), false, 100_000, &content[..]).unwrap();
        let (_home, store, nar) = store_with(&bytes);
        let trees = TreeCache::default();
        let size = bytes.len() as u64;
        let request = PieceRequest { nar, size, piece: 0, zstd: true };
        let body = trees.piece(&store, &request).unwrap();
        assert!(body.zstd && body.bytes.len() < 10_000);
        assert_eq!(read(&request, body).unwrap(), bytes);
        let plain = trees.piece(&store, &PieceRequest { zstd: false, ..request }).unwrap();
        assert!(!plain.zstd);
        let bomb = zstd::bulk::compress(&vec![0; 1 << 30], 1).unwrap();
        assert_eq!(read(&request, Body { zstd: true, bytes: bomb }), None);
        assert_eq!(read(&request, Body { zstd: true, bytes: b"none".to_vec() }), None);
        // Incompressible data is sent uncompressed.
        let bytes = archive(100_000);
        let (_home, store, nar) = store_with(&bytes);
        let request = PieceRequest { nar, size: bytes.len() as u64, piece: 0, zstd: true };
        assert!(!trees.piece(&store, &request).unwrap().zstd);
    }

    #[test]
    fn prepared_piece_is_shorter_and_is_not_sent_after_a_damage() {
        let text = String::from_iter((0..200_000).map(|number| format!("{}\n", number * 7)));
        let bytes = nar::dump_file(Vec::new(), false, text.len() as u64, text.as_bytes()).unwrap();
        let (home, store, nar) = store_with(&bytes);
        store.share(None, [&nar]).unwrap();
        let size = bytes.len() as u64;
        let request = PieceRequest { nar, size, piece: 1, zstd: true };
        let body = || TreeCache::default().piece(&store, &request).unwrap();
        let quick = body();

        prepare_pieces(&store, Output { nar, size }, || false).unwrap();
        assert!(body().bytes.len() < quick.bytes.len());
        assert!(read(&request, body()).unwrap() == bytes[PIECE_BYTES as usize..]);

        let copies = home.path().join("compressed").join(nar.to_string().replace(':', "-"));
        std::fs::rename(copies.join("piece-0"), copies.join("piece-1")).unwrap();
        assert_eq!(body(), quick);
    }

    #[test]
    fn damaged_archive_is_not_served() {
        let bytes = archive(PIECE_BYTES);
        let (_home, store, nar) = store_with(&bytes);
        let path = store.nar_path(&nar);
        let mut damaged = bytes.clone();
        damaged[500_000] ^= 1;
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, damaged).unwrap();
        let request = PieceRequest { nar, size: bytes.len() as u64, piece: 0, zstd: false };
        assert_eq!(TreeCache::default().piece(&store, &request), None);
    }

    #[test]
    fn full_cache_drops_old_trees() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let trees = TreeCache::default();
        for n in 0..TREES_MAX as u64 + 10 {
            let bytes = archive(n);
            let nar = store.add_archive(&bytes[..], None, 10_000).unwrap().hash;
            let request = PieceRequest { nar, size: bytes.len() as u64, piece: 0, zstd: false };
            assert!(trees.piece(&store, &request).is_some());
        }
        assert_eq!(trees.lock().len(), TREES_MAX);
    }
}
