//! Compares the build's file system with a real one. The same operations must produce the same
//! results and the same tree on both.
//!
//! The reference is the host's own file system, used through `openat` and related calls. The
//! build's file system rejects operations that leave the base directory. The host allows them, but
//! its base directory is nested so deeply that they cause no harm.

use std::{assert_matches, collections::BTreeMap, os::fd::OwnedFd, path::Path};

use proptest::prelude::*;
use rustix::{
    fs::{self, AtFlags, Mode, OFlags},
    io::Errno as Host,
};

use super::*;
use crate::content::tests::TemporaryFiles;

#[derive(Debug, Clone)]
enum Op {
    Create { path: String, exclusive: bool },
    MakeDirectory(String),
    Symlink { target: String, path: String },
    Link { from: String, to: String },
    Unlink(String),
    RemoveDirectory(String),
    Rename { from: String, to: String },
    Write { path: String, at: u16, bytes: Vec<u8> },
    Truncate { path: String, to: u16 },
    Stat { path: String, follow: bool },
}

fn path() -> impl Strategy<Value = String> {
    let component = prop_oneof![
        8 => prop_oneof!["a", "b", "c"],
        1 => Just(".".to_owned()),
        1 => Just("..".to_owned()),
    ];
    (prop::collection::vec(component, 1..4), prop::bool::weighted(0.15))
        .prop_map(|(components, slash)| components.join("/") + if slash { "/" } else { "" })
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        (path(), any::<bool>()).prop_map(|(path, exclusive)| Op::Create { path, exclusive }),
        path().prop_map(Op::MakeDirectory),
        (prop::sample::select(&["a", "b", "../a", "b/c", "a/..", "c/"][..]), path())
            .prop_map(|(target, path)| Op::Symlink { target: target.into(), path }),
        (path(), path()).prop_map(|(from, to)| Op::Link { from, to }),
        path().prop_map(Op::Unlink),
        path().prop_map(Op::RemoveDirectory),
        (path(), path()).prop_map(|(from, to)| Op::Rename { from, to }),
        (path(), 0..300u16, prop::collection::vec(any::<u8>(), 0..50))
            .prop_map(|(path, at, bytes)| Op::Write { path, at, bytes }),
        (path(), 0..300u16).prop_map(|(path, to)| Op::Truncate { path, to }),
        (path(), any::<bool>()).prop_map(|(path, follow)| Op::Stat { path, follow }),
    ]
}

/// The type of a node, and its size if it is a file, as reported by `stat`.
type StatResult = Option<(FileType, u64)>;

fn run_on_host(op: &Op, base: &OwnedFd) -> Result<StatResult, Host> {
    let open = |path: &str, flags| {
        fs::openat(base, path, flags | OFlags::CLOEXEC, Mode::from_raw_mode(0o644))
    };
    match op {
        Op::Create { path, exclusive } => {
            let flags = OFlags::CREATE | OFlags::WRONLY;
            open(path, if *exclusive { flags | OFlags::EXCL } else { flags })?;
        }
        Op::MakeDirectory(path) => fs::mkdirat(base, path, Mode::from_raw_mode(0o755))?,
        Op::Symlink { target, path } => fs::symlinkat(target, base, path)?,
        Op::Link { from, to } => fs::linkat(base, from, base, to, AtFlags::empty())?,
        Op::Unlink(path) => fs::unlinkat(base, path, AtFlags::empty())?,
        Op::RemoveDirectory(path) => fs::unlinkat(base, path, AtFlags::REMOVEDIR)?,
        Op::Rename { from, to } => fs::renameat(base, from, base, to)?,
        Op::Write { path, at, bytes } => {
            let file = open(path, OFlags::WRONLY)?;
            rustix::io::pwrite(file, bytes, u64::from(*at))?;
        }
        Op::Truncate { path, to } => fs::ftruncate(open(path, OFlags::WRONLY)?, u64::from(*to))?,
        Op::Stat { path, follow } => {
            let flags = if *follow { AtFlags::empty() } else { AtFlags::SYMLINK_NOFOLLOW };
            let stat = fs::statat(base, path, flags)?;
            return Ok(Some(match fs::FileType::from_raw_mode(stat.st_mode) {
                fs::FileType::Directory => (FileType::Directory, 0),
                fs::FileType::Symlink => (FileType::Symlink, 0),
                _ => (FileType::Regular, stat.st_size as u64),
            }));
        }
    }
    Ok(None)
}

fn run_on_vfs(op: &Op, vfs: &mut Vfs, base: Id) -> Result<StatResult> {
    let bytes = |path: &String| path.clone().into_bytes();
    let file = |vfs: &Vfs, path: &String| {
        let id = vfs.find(base, &bytes(path), true)?;
        if vfs.file_type(id) == FileType::Directory { Err(Errno::Isdir) } else { Ok(id) }
    };
    match op {
        Op::Create { path, exclusive } => {
            let place = vfs.resolve(base, &bytes(path), !exclusive)?;
            match place.node {
                Some(_) if *exclusive => return Err(Errno::Exist.into()),
                Some(id) if vfs.file_type(id) == FileType::Directory => {
                    return Err(Errno::Isdir.into());
                }
                Some(_) => {}
                None => drop(vfs.create(&place, 0)?),
            }
        }
        Op::MakeDirectory(path) => {
            let place = vfs.resolve_name(base, &bytes(path))?;
            vfs.make_directory(&place, 0)?;
        }
        Op::Symlink { target, path } => {
            let place = vfs.resolve_name(base, &bytes(path))?;
            vfs.make_symlink(&place, target.as_bytes(), 0)?;
        }
        Op::Link { from, to } => {
            let id = vfs.find(base, &bytes(from), false)?;
            let place = vfs.resolve_name(base, &bytes(to))?;
            vfs.link(id, &place, 0)?;
        }
        Op::Unlink(path) => {
            let place = vfs.resolve_name(base, &bytes(path))?;
            vfs.unlink(&place, 0)?;
        }
        Op::RemoveDirectory(path) => {
            let place = vfs.resolve_name(base, &bytes(path))?;
            vfs.remove_directory(&place, 0)?;
        }
        Op::Rename { from, to } => {
            let from = vfs.resolve_name(base, &bytes(from))?;
            let to = vfs.resolve_name(base, &bytes(to))?;
            vfs.rename(&from, &to, 0)?;
        }
        Op::Write { path, at, bytes } => {
            let id = file(vfs, path)?;
            vfs.write(id, u64::from(*at), bytes, 0)?;
        }
        Op::Truncate { path, to } => {
            let id = file(vfs, path)?;
            vfs.resize(id, u64::from(*to), 0)?;
        }
        Op::Stat { path, follow } => {
            let id = vfs.find(base, &bytes(path), *follow)?;
            let size = if vfs.file_type(id) == FileType::Regular { vfs.len(id) } else { 0 };
            return Ok(Some((vfs.file_type(id), size)));
        }
    }
    Ok(None)
}

/// All nodes below a directory. Maps each path to the node's type, its content or target, and its
/// link count.
type Tree = BTreeMap<String, (char, Vec<u8>, u64)>;

fn host_tree(base: &Path, prefix: &str, tree: &mut Tree) {
    use std::os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _};
    for entry in std::fs::read_dir(base).unwrap() {
        let entry = entry.unwrap();
        let path = format!("{prefix}{}", entry.file_name().to_str().unwrap());
        let metadata = entry.path().symlink_metadata().unwrap();
        if metadata.is_dir() {
            tree.insert(path.clone(), ('d', vec![], 0));
            host_tree(&entry.path(), &format!("{path}/"), tree);
        } else if metadata.is_symlink() {
            let target = std::fs::read_link(entry.path()).unwrap();
            tree.insert(path, ('l', target.as_os_str().as_bytes().to_vec(), metadata.nlink()));
        } else {
            tree.insert(path, ('f', std::fs::read(entry.path()).unwrap(), metadata.nlink()));
        }
    }
}

fn our_tree(vfs: &Vfs, base: Id, prefix: &str, tree: &mut Tree) {
    for (name, id) in vfs.entries(base, None) {
        let path = format!("{prefix}{}", String::from_utf8_lossy(name));
        match (vfs.file_type(id), vfs.target(id)) {
            (FileType::Directory, _) => {
                tree.insert(path.clone(), ('d', vec![], 0));
                our_tree(vfs, id, &format!("{path}/"), tree);
            }
            (_, Some(target)) => {
                drop(tree.insert(path, ('l', target.to_vec(), vfs.stat(id).links)))
            }
            _ => {
                drop(tree.insert(path, ('f', vfs.read_all(id).unwrap().into(), vfs.stat(id).links)))
            }
        }
    }
}

/// Returns `true` if the error from our file system matches the error from the host.
///
/// If several errors apply, file systems differ in which one they report. This happens if an
/// operation has two paths, or if a path ends in `/`, `.` or `..`. In these cases, any two errors
/// match.
fn errors_match(op: &Op, ours: Errno, host: Host) -> bool {
    let path = match op {
        // Creating a file follows symlinks, and their targets may end in `/` or `..`, too.
        Op::Link { .. } | Op::Rename { .. } | Op::Create { exclusive: false, .. } => return true,
        Op::Create { path, .. }
        | Op::MakeDirectory(path)
        | Op::Symlink { path, .. }
        | Op::Unlink(path)
        | Op::RemoveDirectory(path)
        | Op::Write { path, .. }
        | Op::Truncate { path, .. }
        | Op::Stat { path, .. } => path,
    };
    let known = [
        (Errno::Exist, Host::EXIST),
        (Errno::Inval, Host::INVAL),
        (Errno::Isdir, Host::ISDIR),
        (Errno::Loop, Host::LOOP),
        (Errno::Noent, Host::NOENT),
        (Errno::Notdir, Host::NOTDIR),
        (Errno::Notempty, Host::NOTEMPTY),
        (Errno::Perm, Host::PERM),
    ];
    path.ends_with(['/', '.']) || known.contains(&(ours, host))
}

fn empty() -> (Vfs, Id) {
    let mut vfs = Vfs::new(0, Quota { bytes: 1 << 30, files: 1 << 20 }, TemporaryFiles::disk());
    let base = vfs.fixture("build", false);
    (vfs, base)
}

/// Returns the first entry of a directory.
fn first(vfs: &Vfs, directory: Id) -> Option<(Vec<u8>, Id)> {
    vfs.entries(directory, None).next().map(|(name, id)| (name.to_vec(), id))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn random_operations_match_the_host(ops in prop::collection::vec(op(), 1..40), tight in any::<bool>()) {
        let directory = tempfile::tempdir().unwrap();
        // The base directory is nested more deeply than a path can climb through the maximum number
        // of symlinks, so no operation can leave the temporary directory.
        let base_path = directory.path().join("p/".repeat(50)).join("base");
        std::fs::create_dir_all(&base_path).unwrap();
        let base = fs::open(&base_path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()).unwrap();
        let (mut vfs, root) = empty();
        if tight {
            // These limits are so low that even small files are moved to disk, either to the shared
            // file or to separate ones.
            vfs.spill = Spill::with_limits(TemporaryFiles::disk(), 60, 200);
        }
        for op in &ops {
            let found = run_on_vfs(op, &mut vfs, root);
            vfs.check();
            match found {
                Err(CallError::Errno(Errno::Notcapable)) => continue,
                Err(CallError::Errno(errno)) => {
                    let theirs = run_on_host(op, &base);
                    prop_assert!(
                        matches!(theirs, Err(e) if errors_match(op, errno, e)),
                        "{op:?}: vfs: {errno:?}, host: {theirs:?}"
                    );
                }
                Ok(seen) => prop_assert_eq!(run_on_host(op, &base).ok(), Some(seen), "{:?}", op),
                Err(CallError::Abort(abort)) => prop_assert!(false, "{op:?}: {abort}"),
            }
        }
        let (mut vfs_tree, mut expected_tree) = (Tree::new(), Tree::new());
        our_tree(&vfs, root, "", &mut vfs_tree);
        host_tree(&base_path, "", &mut expected_tree);
        prop_assert_eq!(vfs_tree, expected_tree);
    }

    /// Checks that removing all files frees the whole quota after any sequence of operations, even
    /// if some files and directories are open in the meantime.
    #[test]
    fn removing_all_files_frees_the_quota(
        ops in prop::collection::vec((op(), any::<bool>()), 1..60)
    ) {
        let (mut vfs, root) = empty();
        let mut open = Vec::new();
        for (op, opens) in &ops {
            let _ = run_on_vfs(op, &mut vfs, root);
            if *opens && let Some((_, id)) = first(&vfs, root) {
                vfs.hold(id);
                open.push(id);
            }
            vfs.check();
        }
        while let Some((mut path, id)) = first(&vfs, root) {
            let mut id = id;
            while let Some((name, child)) = first(&vfs, id) {
                path = [path, name].join(&b'/');
                id = child;
            }
            let place = vfs.resolve_name(root, &path).unwrap();
            match vfs.file_type(id) {
                FileType::Directory => vfs.remove_directory(&place, 0).unwrap(),
                _ => vfs.unlink(&place, 0).unwrap(),
            }
            vfs.check();
        }
        for id in open {
            vfs.release(id);
            vfs.check();
        }
        prop_assert_eq!((vfs.used_bytes, vfs.used_files), (0, 0));
    }
}

#[test]
fn unlinked_file_exists_until_closed() {
    let (mut vfs, root) = empty();
    let place = vfs.resolve_name(root, b"f").unwrap();
    let id = vfs.create(&place, 0).unwrap();
    vfs.check();
    vfs.hold(id);
    vfs.check();
    vfs.write(id, 0, b"hello", 0).unwrap();
    vfs.check();
    let place = vfs.resolve_name(root, b"f").unwrap();
    vfs.unlink(&place, 0).unwrap();
    vfs.check();
    assert_eq!(*vfs.read_all(id).unwrap(), *b"hello");
    assert_eq!(vfs.stat(id).links, 0);
    vfs.release(id);
    vfs.check();
    assert_eq!((vfs.used_bytes, vfs.used_files), (0, 0));
}

#[test]
fn removed_directory_accepts_no_files() {
    let (mut vfs, root) = empty();
    let place = vfs.resolve_name(root, b"d").unwrap();
    let id = vfs.make_directory(&place, 0).unwrap();
    vfs.check();
    vfs.hold(id);
    vfs.check();
    let place = vfs.resolve_name(root, b"d").unwrap();
    vfs.remove_directory(&place, 0).unwrap();
    vfs.check();
    let inside = vfs.resolve_name(id, b"f").unwrap();
    assert_matches!(vfs.create(&inside, 0), Err(CallError::Errno(Errno::Noent)));
    let (this, parent) = vfs.dots(id);
    assert_eq!(this, parent);
    vfs.release(id);
    vfs.check();
}

#[test]
fn directory_can_be_moved_but_not_into_itself() {
    let (mut vfs, root) = empty();
    let rename = |from: &str, to: &str| Op::Rename { from: from.into(), to: to.into() };
    for (op, succeeds) in [
        (Op::MakeDirectory("a".into()), true),
        (Op::MakeDirectory("b".into()), true),
        (rename("b", "a/b"), true),
        (rename("a", "a/b/a"), false),
    ] {
        assert_eq!(run_on_vfs(&op, &mut vfs, root).is_ok(), succeeds, "{op:?}");
        vfs.check();
    }
}

#[test]
fn large_and_sparse_files_are_stored_on_disk() {
    let mut vfs = Vfs::new(0, Quota { bytes: 8 << 30, files: 10 }, TemporaryFiles::disk());
    let root = vfs.fixture("build", false);
    let place = vfs.resolve_name(root, b"f").unwrap();
    let id = vfs.create(&place, 0).unwrap();
    vfs.check();
    vfs.write(id, 5 << 30, b"end", 0).unwrap();
    vfs.check();
    assert_eq!(vfs.len(id), (5 << 30) + 3);
    let mut end = [9; 5];
    assert_eq!(vfs.read(id, (5 << 30) - 2, &mut end).unwrap(), 5);
    assert_eq!(&end, b"\0\0end");
    vfs.resize(id, 1, 0).unwrap();
    vfs.check();
    assert_eq!(*vfs.read_all(id).unwrap(), [0]);
    assert_matches!(vfs.resize(id, 9 << 30, 0), Err(CallError::Abort(Abort::Disk { .. })));
}

#[test]
fn mounted_archive_equals_packed_directory() {
    let (mut vfs, root) = empty();
    for op in [
        Op::MakeDirectory("d".into()),
        Op::Create { path: "d/f".into(), exclusive: true },
        Op::Write { path: "d/f".into(), at: 0, bytes: b"hello".into() },
        Op::Symlink { target: "f".into(), path: "d/l".into() },
    ] {
        run_on_vfs(&op, &mut vfs, root).unwrap();
    }
    let inputs = vfs.fixture("in", true);
    for name in ["x", "y"] {
        let mut archive = Vec::new();
        vfs.pack(root, &mut archive, |_| false).unwrap();
        vfs.mount(inputs, name, Arc::new(OwnedArchive::new(archive).unwrap()));
        vfs.check();
        let mounted = vfs.find(inputs, name.as_bytes(), false).unwrap();
        let (mut packed_tree, mut mounted_tree) = (Tree::new(), Tree::new());
        our_tree(&vfs, root, "", &mut packed_tree);
        our_tree(&vfs, mounted, "", &mut mounted_tree);
        assert_eq!(mounted_tree, packed_tree);
    }
}

#[test]
fn loops_and_escapes_are_refused() {
    let (mut vfs, root) = empty();
    for (name, target) in [("a", "b"), ("b", "a"), ("up", ".."), ("abs", "/build")] {
        let place = vfs.resolve_name(root, name.as_bytes()).unwrap();
        vfs.make_symlink(&place, target.as_bytes(), 0).unwrap();
        vfs.check();
    }
    let fails = |base, path: &[u8]| vfs.find(base, path, true).unwrap_err();
    assert_eq!(fails(root, b"a"), Errno::Loop);
    assert_eq!(fails(root, b"a/x"), Errno::Loop);
    assert_eq!(fails(root, b".."), Errno::Notcapable);
    assert_eq!(fails(root, b"up"), Errno::Notcapable);
    assert_eq!(fails(root, b"abs"), Errno::Notcapable);
    assert_eq!(fails(root, b"/build"), Errno::Notcapable);
    assert_eq!(fails(root, &[b'x'; 256]), Errno::Nametoolong);
    assert_eq!(fails(root, &b"x/".repeat(2049)), Errno::Nametoolong);
    // An absolute symlink resolved from the root does not leave the base directory.
    assert_eq!(vfs.find(ROOT, b"build/abs", true).unwrap(), root);
    assert_eq!(vfs.find(ROOT, b"build/abs/up/build", true).unwrap(), root);
}
