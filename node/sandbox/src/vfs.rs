//! The file system of a build (SPEC §7.2). Input archives are mounted read-only without being
//! copied. Files that the build writes are stored separately.
//!
//! ```text
//! /                          fixed
//! /in/<name>                 Packed: nodes of a mapped archive
//! /out /out-… /build /tmp    Made: nodes in memory, contents in memory or on disk
//! /dev/null                  fixed
//! ```
//!
//! Everything that a guest can observe here depends only on the action. Directory entries are in
//! byte order. Inode numbers follow the order in which archives are mounted and files are created.
//! Timestamps come from the virtual clock. Operations behave like the POSIX functions that take a
//! directory descriptor, such as `openat`. Paths are byte strings and cannot escape their base
//! directory.
//!
//! Permissions, owners and access time updates are intentionally not supported.

use std::{borrow::Cow, collections::BTreeMap, ops::Bound, sync::Arc};

use protocol::{limits, nar};

use crate::{
    content::{Content, Disk, Reader, Spill},
    errno::{Abort, CallError, Errno},
};

/// Maximum number of symlinks followed when resolving a path, as on Linux. A longer chain is
/// treated as a loop.
const SYMLINKS_MAX: usize = 40;

/// Disk usage counted for each node in addition to its content, in bytes. Without this overhead, a
/// million empty files would not count towards the limit.
const NODE_BYTES: u64 = 256;

type Result<T, E = CallError> = std::result::Result<T, E>;

/// A node: either created by the build, or part of a mounted archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Id {
    /// An index into the table of created nodes.
    Made(u32),
    /// The index of a mount, and a node in its archive.
    Packed(u32, nar::NodeId),
}

pub const ROOT: Id = Id::Made(0);

/// The type of a node, with the number that WASI assigns to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum FileType {
    Unknown = 0,
    Device = 2,
    Directory = 3,
    Regular = 4,
    Symlink = 7,
}

/// The attributes of a node, as returned by `stat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    pub inode: u64,
    pub file_type: FileType,
    pub links: u64,
    pub size: u64,
    pub times: Times,
}

/// Timestamps in nanoseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Times {
    pub accessed: u64,
    pub modified: u64,
    pub changed: u64,
}

impl Times {
    pub const fn all(time: u64) -> Self {
        Self { accessed: time, modified: time, changed: time }
    }
}

/// The result of resolving a path.
#[derive(Debug)]
pub struct Place {
    /// The directory that contains the last component, or would contain it. If the path ends in `.`
    /// or `..`, this is the directory itself.
    parent: Id,
    /// The last component. Empty if the path ends in `.` or `..` or refers to the base directory.
    name: Box<[u8]>,
    /// The node, if it exists.
    pub node: Option<Id>,
    /// `true` if the path ends in `/`.
    pub slash: bool,
}

impl Place {
    /// Returns the place for a path that refers to a directory without naming it, such as `..`.
    fn directory(id: Id) -> Self {
        Self { parent: id, name: Box::default(), node: Some(id), slash: true }
    }
}

struct Made {
    inode: u64,
    links: u32,
    /// The number of open descriptors.
    open_descriptors: u32,
    times: Times,
    body: Body,
}

enum Body {
    Directory { entries: BTreeMap<Box<[u8]>, Id>, parent: Id, fixed: bool },
    File(Content),
    Symlink(Box<[u8]>),
    Null,
}

/// A valid archive with its index.
pub trait Archive: Send + Sync {
    fn bytes(&self) -> &[u8];
    fn index(&self) -> &nar::Index;
}

/// An archive in memory.
pub struct OwnedArchive {
    bytes: Vec<u8>,
    index: nar::Index,
}

impl OwnedArchive {
    pub fn new(bytes: Vec<u8>) -> Result<Self, nar::ReadError> {
        Ok(Self { index: nar::Index::read(&bytes)?, bytes })
    }
}

impl Archive for OwnedArchive {
    fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn index(&self) -> &nar::Index {
        &self.index
    }
}

struct Mount {
    archive: Arc<dyn Archive>,
    /// The inode number of the archive's root.
    inode: u64,
}

/// Limits for the files that a build writes.
#[derive(Debug, Clone, Copy)]
pub struct Quota {
    /// Maximum total size of contents and nodes, in bytes.
    pub bytes: u64,
    /// Maximum number of nodes.
    pub files: u64,
}

/// The file system of one build.
pub struct Vfs {
    mounts: Vec<Mount>,
    made: Vec<Option<Made>>,
    free: Vec<u32>,
    next_inode: u64,
    epoch: u64,
    spill: Spill,
    quota: Quota,
    used_bytes: u64,
    used_files: u64,
    peak_bytes: u64,
}

impl Vfs {
    /// Creates a file system with an empty root. `epoch` is the timestamp of everything that exists
    /// before the first step. Contents that are too large for memory are stored on `disk`.
    pub fn new(epoch: u64, quota: Quota, disk: Option<Box<dyn Disk>>) -> Self {
        let mut vfs = Self {
            mounts: Vec::new(),
            made: Vec::new(),
            free: Vec::new(),
            next_inode: 1,
            epoch,
            spill: Spill::new(disk),
            quota,
            used_bytes: 0,
            used_files: 0,
            peak_bytes: 0,
        };
        let entries = BTreeMap::new();
        vfs.insert(Body::Directory { entries, parent: ROOT, fixed: true }, epoch);
        vfs
    }

    fn insert(&mut self, body: Body, now: u64) -> Id {
        let inode = self.next_inode;
        self.next_inode += 1;
        let node = Made { inode, links: 1, open_descriptors: 0, times: Times::all(now), body };
        match self.free.pop() {
            Some(slot) => {
                self.made[slot as usize] = Some(node);
                Id::Made(slot)
            }
            None => {
                self.made.push(Some(node));
                Id::Made(self.made.len() as u32 - 1)
            }
        }
    }

    /// Creates a directory in the root, for mounts or for the build's files. Guests cannot add or
    /// remove entries in a `fixed` directory.
    pub fn fixture(&mut self, name: &str, fixed: bool) -> Id {
        let (parent, epoch) = (ROOT, self.epoch);
        let id = self.insert(Body::Directory { entries: BTreeMap::new(), parent, fixed }, epoch);
        self.attach(ROOT, name.as_bytes(), id);
        id
    }

    /// Creates `/dev/null`.
    pub fn add_null(&mut self) {
        let directory = self.fixture("dev", true);
        let null = self.insert(Body::Null, self.epoch);
        self.attach(directory, b"null", null);
    }

    fn is_null(&self, id: Id) -> bool {
        self.file_type(id) == FileType::Device
    }

    /// Mounts an archive under `name` in the directory `at`, which must come from [`Vfs::fixture`].
    pub fn mount(&mut self, at: Id, name: &str, archive: Arc<dyn Archive>) {
        let inode = self.next_inode;
        self.next_inode += archive.index().len() as u64;
        self.mounts.push(Mount { archive, inode });
        self.attach(
            at,
            name.as_bytes(),
            Id::Packed(self.mounts.len() as u32 - 1, nar::NodeId::ROOT),
        );
    }

    /// Creates an unnamed file for a step's stdin. It has one open descriptor, as if
    /// [`Vfs::hold`] had been called.
    pub fn anonymous(&mut self, content: Vec<u8>) -> Result<Id> {
        let mut body = Content::empty();
        body.write(0, &content, &mut self.spill)?;
        let id = self.insert(Body::File(body), self.epoch);
        let made = self.made_mut(id);
        (made.links, made.open_descriptors) = (0, 1);
        self.charge(content.len() as u64 + NODE_BYTES, 1)?;
        Ok(id)
    }

    fn attach(&mut self, directory: Id, name: &[u8], id: Id) {
        match &mut self.made_mut(directory).body {
            Body::Directory { entries, .. } => entries.insert(name.into(), id),
            _ => unreachable!("callers pass only directories"),
        };
    }

    fn made(&self, id: Id) -> &Made {
        match id {
            Id::Made(slot) => {
                self.made[slot as usize].as_ref().expect("callers pass ids of existing nodes")
            }
            Id::Packed(..) => unreachable!("callers pass only created nodes"),
        }
    }

    fn made_mut(&mut self, id: Id) -> &mut Made {
        match id {
            Id::Made(slot) => {
                self.made[slot as usize].as_mut().expect("callers pass ids of existing nodes")
            }
            Id::Packed(..) => unreachable!("callers pass only created nodes"),
        }
    }

    fn packed(&self, mount: u32, node: nar::NodeId) -> nar::Node {
        self.mounts[mount as usize].archive.index().node_of(node)
    }

    fn packed_content(&self, mount: u32, node: nar::NodeId) -> &[u8] {
        let archive = &self.mounts[mount as usize].archive;
        archive.index().content(node, archive.bytes()).unwrap_or_default()
    }

    fn charge(&mut self, bytes: u64, files: u64) -> Result<()> {
        self.used_bytes += bytes;
        self.used_files += files;
        self.peak_bytes = self.peak_bytes.max(self.used_bytes);
        if self.used_bytes > self.quota.bytes {
            return Err(Abort::Disk { limit: self.quota.bytes }.into());
        }
        if self.used_files > self.quota.files {
            return Err(Abort::Files { limit: self.quota.files }.into());
        }
        Ok(())
    }

    pub(crate) fn quota(&self) -> Quota {
        self.quota
    }

    /// Returns the peak disk usage, in bytes.
    pub fn peak_bytes(&self) -> u64 {
        self.peak_bytes
    }

    // ---- Queries ----

    pub fn file_type(&self, id: Id) -> FileType {
        match id {
            Id::Made(_) => match self.made(id).body {
                Body::Directory { .. } => FileType::Directory,
                Body::File(_) => FileType::Regular,
                Body::Symlink(_) => FileType::Symlink,
                Body::Null => FileType::Device,
            },
            Id::Packed(mount, node) => match self.packed(mount, node) {
                nar::Node::Directory(_) => FileType::Directory,
                nar::Node::File { .. } => FileType::Regular,
                nar::Node::Symlink { .. } => FileType::Symlink,
            },
        }
    }

    fn is_directory(&self, id: Id) -> bool {
        self.file_type(id) == FileType::Directory
    }

    fn inode(&self, id: Id) -> u64 {
        match id {
            Id::Made(_) => self.made(id).inode,
            Id::Packed(mount, node) => {
                self.mounts[mount as usize].inode + u64::from(node.position())
            }
        }
    }

    /// Returns the attributes of a node.
    pub fn stat(&self, id: Id) -> Stat {
        let (links, size, times) = match id {
            Id::Made(_) => {
                let made = self.made(id);
                let size = match &made.body {
                    Body::Directory { .. } | Body::Null => 0,
                    Body::File(content) => content.len(),
                    Body::Symlink(target) => target.len() as u64,
                };
                (u64::from(made.links), size, made.times)
            }
            Id::Packed(mount, node) => {
                (1, self.packed_content(mount, node).len() as u64, Times::all(self.epoch))
            }
        };
        Stat { inode: self.inode(id), file_type: self.file_type(id), links, size, times }
    }

    fn child(&self, directory: Id, name: &[u8]) -> Option<Id> {
        match directory {
            Id::Made(_) => match &self.made(directory).body {
                Body::Directory { entries, .. } => entries.get(name).copied(),
                _ => None,
            },
            Id::Packed(mount, node) => {
                let archive = &self.mounts[mount as usize].archive;
                let nar::Node::Directory(children) = self.packed(mount, node) else { return None };
                let found = archive.index().child(children, name, archive.bytes())?;
                Some(Id::Packed(mount, found))
            }
        }
    }

    /// Returns the target of a symlink, or `None` for other nodes.
    pub fn target(&self, id: Id) -> Option<&[u8]> {
        match id {
            Id::Made(_) => match &self.made(id).body {
                Body::Symlink(target) => Some(target),
                _ => None,
            },
            Id::Packed(mount, node) => match self.packed(mount, node) {
                nar::Node::Symlink { .. } => Some(self.packed_content(mount, node)),
                _ => None,
            },
        }
    }

    /// Returns the entries of a directory, in byte order. If `after` is given, starts with the
    /// first name that is greater than `after`.
    pub fn entries<'v>(
        &'v self,
        directory: Id,
        after: Option<&'v [u8]>,
    ) -> Box<dyn Iterator<Item = (&'v [u8], Id)> + 'v> {
        match directory {
            Id::Made(_) => {
                let Body::Directory { entries, .. } = &self.made(directory).body else {
                    return Box::new(std::iter::empty());
                };
                let from = after.map_or(Bound::Unbounded, Bound::Excluded);
                let range = entries.range::<[u8], _>((from, Bound::Unbounded));
                Box::new(range.map(|(name, id)| (&**name, *id)))
            }
            Id::Packed(mount, node) => {
                let archive = &self.mounts[mount as usize].archive;
                let nar::Node::Directory(children) = self.packed(mount, node) else {
                    return Box::new(std::iter::empty());
                };
                let children = archive.index().children(children);
                let name = |id| archive.index().name(id, archive.bytes());
                let from = after.map_or(0, |after| children.partition_point(|c| name(*c) <= after));
                Box::new(children[from..].iter().map(move |c| (name(*c), Id::Packed(mount, *c))))
            }
        }
    }

    /// Returns the inode numbers of `.` and `..` in a directory.
    pub fn dots(&self, directory: Id) -> (u64, u64) {
        let this = self.inode(directory);
        match directory {
            Id::Made(_) => match self.made(directory) {
                Made { body: Body::Directory { parent, .. }, links: 1.., .. } => {
                    (this, self.inode(*parent))
                }
                // The directory has been removed but is still open. Its parent may have been
                // removed as well.
                _ => (this, this),
            },
            // Archives do not store parents, and no call needs the inode number of `..` in a
            // mounted directory.
            Id::Packed(..) => (this, this),
        }
    }

    /// Resolves `path` relative to the directory `base`. If `follow` is `true`, follows a symlink
    /// in the last component.
    ///
    /// A path cannot escape its base directory. [`Errno::Notcapable`] is returned for `..` in the
    /// base directory, and for an absolute symlink unless the base directory is the root.
    pub fn resolve(&self, base: Id, path: &[u8], follow: bool) -> Result<Place, Errno> {
        self.walk(base, path, follow, true)
    }

    /// Resolves `path` for calls that add or remove a name. As on Linux, a symlink in the last
    /// component is not followed, even if the path ends in `/`.
    pub fn resolve_name(&self, base: Id, path: &[u8]) -> Result<Place, Errno> {
        self.walk(base, path, false, false)
    }

    fn walk(
        &self,
        base: Id,
        path: &[u8],
        follow: bool,
        through_slash: bool,
    ) -> Result<Place, Errno> {
        check_path(path)?;
        let mut remaining: Vec<&[u8]> = path.split(|b| *b == b'/').rev().collect();
        let mut trail = vec![base];
        let mut followed = 0;
        let mut slash = false;
        while let Some(name) = remaining.pop() {
            let directory = trail[trail.len() - 1];
            if !self.is_directory(directory) {
                return Err(Errno::Notdir);
            }
            // If the path ends in `/`, the last name is followed by empty components.
            let last = remaining.iter().all(|c| c.is_empty());
            match name {
                b"" | b"." => {
                    if last {
                        return Ok(Place::directory(directory));
                    }
                    continue;
                }
                b".." => {
                    trail.pop();
                    let Some(parent) = trail.last() else { return Err(Errno::Notcapable) };
                    if last {
                        return Ok(Place::directory(*parent));
                    }
                    continue;
                }
                _ if name.len() > limits::NAR_NAME_BYTES_MAX => return Err(Errno::Nametoolong),
                _ => {}
            }
            slash = slash || (last && !remaining.is_empty());
            let node = self.child(directory, name);
            if let Some(target) = node.and_then(|id| self.target(id))
                && (!last || follow || (slash && through_slash))
            {
                followed += 1;
                if followed > SYMLINKS_MAX {
                    return Err(Errno::Loop);
                }
                if target[0] == b'/' {
                    if base != ROOT {
                        return Err(Errno::Notcapable);
                    }
                    trail.truncate(1);
                }
                remaining.extend(target.split(|b| *b == b'/').rev());
                continue;
            }
            match node {
                _ if last => {
                    if slash && node.is_some_and(|id| !self.is_directory(id)) {
                        return Err(Errno::Notdir);
                    }
                    return Ok(Place { parent: directory, name: name.into(), node, slash });
                }
                Some(id) => trail.push(id),
                None => return Err(Errno::Noent),
            }
        }
        // The loop ends without returning only if the path is a symlink whose target consists
        // entirely of slashes.
        Ok(Place::directory(trail[trail.len() - 1]))
    }

    /// Returns the node that `path` refers to.
    pub fn find(&self, base: Id, path: &[u8], follow: bool) -> Result<Id, Errno> {
        self.resolve(base, path, follow)?.node.ok_or(Errno::Noent)
    }

    // ---- Changes ----

    /// Checks that entries can be added to and removed from a directory.
    fn check_writable(&self, directory: Id) -> Result<(), Errno> {
        match directory {
            Id::Packed(..) => Err(Errno::Rofs),
            Id::Made(_) => match &self.made(directory).body {
                Body::Directory { fixed: true, .. } => Err(Errno::Rofs),
                Body::Directory { .. } if self.made(directory).links == 0 => Err(Errno::Noent),
                Body::Directory { .. } => Ok(()),
                _ => Err(Errno::Notdir),
            },
        }
    }

    fn add(&mut self, place: &Place, body: Body, now: u64) -> Result<Id> {
        if place.node.is_some() {
            return Err(Errno::Exist.into());
        }
        self.check_writable(place.parent)?;
        let bytes = match &body {
            Body::Symlink(target) => target.len() as u64,
            _ => 0,
        };
        self.charge(bytes + NODE_BYTES, 1)?;
        let id = self.insert(body, now);
        self.attach(place.parent, &place.name, id);
        self.touch(place.parent, now);
        Ok(id)
    }

    fn touch(&mut self, id: Id, now: u64) {
        let times = &mut self.made_mut(id).times;
        (times.modified, times.changed) = (now, now);
    }

    /// Creates an empty file.
    pub fn create(&mut self, place: &Place, now: u64) -> Result<Id> {
        if place.slash {
            return Err(Errno::Isdir.into());
        }
        self.add(place, Body::File(Content::empty()), now)
    }

    /// Creates an empty directory.
    pub fn make_directory(&mut self, place: &Place, now: u64) -> Result<Id> {
        let (entries, parent) = (BTreeMap::new(), place.parent);
        self.add(place, Body::Directory { entries, parent, fixed: false }, now)
    }

    /// Creates a symlink.
    pub fn make_symlink(&mut self, place: &Place, target: &[u8], now: u64) -> Result<()> {
        if target.is_empty() {
            return Err(Errno::Noent.into());
        }
        if target.contains(&0) {
            return Err(Errno::Inval.into());
        }
        if target.len() > limits::NAR_TARGET_BYTES_MAX {
            return Err(Errno::Nametoolong.into());
        }
        if place.slash && place.node.is_none() {
            return Err(Errno::Noent.into());
        }
        self.add(place, Body::Symlink(target.into()), now).map(drop)
    }

    /// Adds a hard link to a file.
    pub fn link(&mut self, id: Id, place: &Place, now: u64) -> Result<()> {
        if place.node.is_some() {
            return Err(Errno::Exist.into());
        }
        if place.slash {
            return Err(Errno::Noent.into());
        }
        if self.is_directory(id) {
            return Err(Errno::Perm.into());
        }
        self.check_writable(place.parent)?;
        if matches!(id, Id::Packed(..)) || self.is_null(id) {
            return Err(Errno::Xdev.into());
        }
        if self.made(id).links == 0 {
            return Err(Errno::Noent.into());
        }
        self.charge(NODE_BYTES, 1)?;
        let made = self.made_mut(id);
        made.links += 1;
        made.times.changed = now;
        self.attach(place.parent, &place.name, id);
        self.touch(place.parent, now);
        Ok(())
    }

    /// Removes one of the names of a file or a symlink.
    pub fn unlink(&mut self, place: &Place, now: u64) -> Result<()> {
        let Some(id) = place.node else { return Err(Errno::Noent.into()) };
        if self.is_directory(id) {
            return Err(Errno::Isdir.into());
        }
        self.check_writable(place.parent)?;
        self.detach(place, now);
        self.forget_name(id, now);
        Ok(())
    }

    /// Removes an empty directory.
    pub fn remove_directory(&mut self, place: &Place, now: u64) -> Result<()> {
        let Some(id) = place.node else { return Err(Errno::Noent.into()) };
        if !self.is_directory(id) {
            return Err(Errno::Notdir.into());
        }
        if place.name.is_empty() {
            return Err(Errno::Inval.into());
        }
        self.check_writable(place.parent)?;
        if self.entries(id, None).next().is_some() {
            return Err(Errno::Notempty.into());
        }
        self.detach(place, now);
        self.forget_name(id, now);
        Ok(())
    }

    fn detach(&mut self, place: &Place, now: u64) {
        if let Body::Directory { entries, .. } = &mut self.made_mut(place.parent).body {
            entries.remove(&place.name);
        }
        self.touch(place.parent, now);
    }

    /// Updates a node after one of its names has been removed. Deletes the node if it has no names
    /// and no open descriptors left.
    fn forget_name(&mut self, id: Id, now: u64) {
        let made = self.made_mut(id);
        made.links -= 1;
        made.times.changed = now;
        if made.links > 0 {
            // Each hard link counts towards the quota.
            self.used_bytes -= NODE_BYTES;
            self.used_files -= 1;
        }
        self.collect(id);
    }

    fn collect(&mut self, id: Id) {
        let Id::Made(slot) = id else { return };
        let made = self.made(id);
        if made.links > 0 || made.open_descriptors > 0 {
            return;
        }
        let bytes = self.len(id);
        if let Some(Made { body: Body::File(content), .. }) = self.made[slot as usize].take() {
            content.release(&mut self.spill);
        }
        self.used_bytes -= bytes + NODE_BYTES;
        self.used_files -= 1;
        self.free.push(slot);
    }

    /// Moves the node at `from` to `to`, replacing any existing node.
    pub fn rename(&mut self, from: &Place, to: &Place, now: u64) -> Result<()> {
        let Some(id) = from.node else { return Err(Errno::Noent.into()) };
        if from.name.is_empty() || to.name.is_empty() {
            return Err(Errno::Inval.into());
        }
        let directory = self.is_directory(id);
        if to.slash && !directory {
            return Err(Errno::Notdir.into());
        }
        self.check_writable(from.parent)?;
        self.check_writable(to.parent)?;
        if directory && self.is_below(to.parent, id) {
            return Err(Errno::Inval.into());
        }
        if let Some(old) = to.node {
            if old == id {
                return Ok(());
            }
            match (directory, self.is_directory(old)) {
                (true, false) => return Err(Errno::Notdir.into()),
                (false, true) => return Err(Errno::Isdir.into()),
                (true, true) if self.entries(old, None).next().is_some() => {
                    return Err(Errno::Notempty.into());
                }
                _ => {}
            }
            self.detach(to, now);
            self.forget_name(old, now);
        }
        self.detach(from, now);
        self.attach(to.parent, &to.name, id);
        self.touch(to.parent, now);
        let made = self.made_mut(id);
        made.times.changed = now;
        if let Body::Directory { parent, .. } = &mut made.body {
            *parent = to.parent;
        }
        Ok(())
    }

    /// Returns `true` if `id` is `top` or a descendant of it.
    fn is_below(&self, mut id: Id, top: Id) -> bool {
        loop {
            if id == top {
                return true;
            }
            match (id, id != ROOT) {
                (Id::Made(_), true) => match &self.made(id).body {
                    Body::Directory { parent, .. } => id = *parent,
                    _ => return false,
                },
                _ => return false,
            }
        }
    }

    /// Records that a descriptor has been opened. The node exists until the descriptor is closed,
    /// even if the node loses its last name.
    pub fn hold(&mut self, id: Id) {
        if let Id::Made(_) = id {
            self.made_mut(id).open_descriptors += 1;
        }
    }

    /// Records that a descriptor has been closed.
    pub fn release(&mut self, id: Id) {
        if let Id::Made(_) = id {
            self.made_mut(id).open_descriptors -= 1;
            self.collect(id);
        }
    }

    // ---- Contents ----

    /// Returns the size of a file in bytes.
    pub fn len(&self, id: Id) -> u64 {
        self.stat(id).size
    }

    /// Reads from offset `at`. Returns fewer bytes than requested only at the end of the file.
    pub fn read(&self, id: Id, at: u64, to: &mut [u8]) -> Result<usize> {
        match id {
            Id::Made(_) => match &self.made(id).body {
                Body::File(content) => Ok(content.read(at, to)?),
                Body::Null => Ok(0),
                _ => Err(Errno::Isdir.into()),
            },
            Id::Packed(mount, node) => {
                if self.is_directory(id) {
                    return Err(Errno::Isdir.into());
                }
                let content = self.packed_content(mount, node);
                let rest = content.get(at.min(content.len() as u64) as usize..).unwrap_or_default();
                let n = rest.len().min(to.len());
                to[..n].copy_from_slice(&rest[..n]);
                Ok(n)
            }
        }
    }

    /// Writes all of `from` at offset `at`.
    pub fn write(&mut self, id: Id, at: u64, from: &[u8], now: u64) -> Result<()> {
        if from.is_empty() {
            return Ok(());
        }
        let end = at.checked_add(from.len() as u64).filter(|e| *e <= i64::MAX as u64);
        let Some(end) = end else { return Err(Errno::Inval.into()) };
        if self.is_null(id) {
            return Ok(());
        }
        if end > self.len(id) {
            self.charge(end - self.len(id), 0)?;
        }
        let (content, spill) = self.content_mut(id)?;
        content.write(at, from, spill)?;
        self.touch(id, now);
        Ok(())
    }

    /// Truncates a file, or extends it with zeros.
    pub fn resize(&mut self, id: Id, to: u64, now: u64) -> Result<()> {
        if to > i64::MAX as u64 {
            return Err(Errno::Inval.into());
        }
        if self.is_null(id) {
            return Ok(());
        }
        let old = self.len(id);
        if to > old {
            self.charge(to - old, 0)?;
        }
        let (content, spill) = self.content_mut(id)?;
        content.resize(to, spill)?;
        self.used_bytes -= old.saturating_sub(to);
        self.touch(id, now);
        Ok(())
    }

    fn content_mut(&mut self, id: Id) -> Result<(&mut Content, &mut Spill)> {
        let Id::Made(slot) = id else { return Err(Errno::Rofs.into()) };
        match self.made[slot as usize].as_mut().map(|made| &mut made.body) {
            Some(Body::File(content)) => Ok((content, &mut self.spill)),
            _ => Err(Errno::Isdir.into()),
        }
    }

    /// Returns `true` if the content of a file can be changed.
    pub fn is_writable(&self, id: Id) -> bool {
        matches!(id, Id::Made(_))
    }

    /// Sets the access time and the modification time. If a time is `None`, it is left unchanged.
    pub fn set_times(
        &mut self,
        id: Id,
        accessed: Option<u64>,
        modified: Option<u64>,
        now: u64,
    ) -> Result<()> {
        let Id::Made(_) = id else { return Err(Errno::Rofs.into()) };
        let times = &mut self.made_mut(id).times;
        times.accessed = accessed.unwrap_or(times.accessed);
        times.modified = modified.unwrap_or(times.modified);
        times.changed = now;
        Ok(())
    }

    /// Returns the whole content of a file. Copies it only if the build has written it.
    pub fn read_all(&self, id: Id) -> Result<Cow<'_, [u8]>> {
        if let (Id::Packed(mount, node), FileType::Regular) = (id, self.file_type(id)) {
            return Ok(self.packed_content(mount, node).into());
        }
        let mut bytes = vec![0; self.len(id) as usize];
        self.read(id, 0, &mut bytes)?;
        Ok(bytes.into())
    }

    // ---- Archives ----

    /// Writes an archive of a directory that the build has created. A file is executable if it
    /// begins with the WebAssembly magic number, or if `executable` returns `true` for its path
    /// below `top` (SPEC §7.5).
    ///
    /// Fails if the tree exceeds an archive limit, or if writing to `to` fails.
    pub fn pack(
        &self,
        top: Id,
        to: impl std::io::Write,
        executable: impl Fn(&[u8]) -> bool,
    ) -> Result<(), nar::WriteError> {
        /// The next part to write: a node with its name and path, or the end of a directory.
        enum Remaining {
            Node(Id, Box<[u8]>, Vec<u8>),
            End,
        }
        let mut writer = nar::Writer::new(to);
        let mut remaining = vec![Remaining::Node(top, Box::default(), Vec::new())];
        while let Some(next) = remaining.pop() {
            let Remaining::Node(id, name, path) = next else {
                writer.end()?;
                continue;
            };
            if id != top {
                writer.entry(&name)?;
            }
            if let Some(target) = self.target(id) {
                writer.symlink(target)?;
                continue;
            }
            if !self.is_directory(id) {
                self.pack_file(id, &path, &mut writer, &executable)?;
                continue;
            }
            writer.directory()?;
            remaining.push(Remaining::End);
            let first = remaining.len();
            for (name, child) in self.entries(id, None) {
                let path = if path.is_empty() { name.to_vec() } else { [&path, name].join(&b'/') };
                remaining.push(Remaining::Node(child, name.into(), path));
            }
            remaining[first..].reverse();
        }
        writer.finish().map(drop)
    }

    fn pack_file(
        &self,
        id: Id,
        path: &[u8],
        to: &mut nar::Writer<impl std::io::Write>,
        executable: impl Fn(&[u8]) -> bool,
    ) -> Result<(), nar::WriteError> {
        let mut magic = [0; 4];
        let wasm = matches!(self.read(id, 0, &mut magic), Ok(4)) && magic == *b"\0asm";
        let executable = wasm || executable(path);
        match id {
            Id::Made(_) => match &self.made(id).body {
                Body::File(content) => {
                    to.file(executable, content.len(), Reader { content, at: 0 })
                }
                _ => unreachable!("callers pass only files"),
            },
            Id::Packed(mount, node) => {
                let content = self.packed_content(mount, node);
                to.file(executable, content.len() as u64, content)
            }
        }
    }
}

/// Validates a guest-supplied path.
fn check_path(path: &[u8]) -> Result<(), Errno> {
    match path {
        [] => Err(Errno::Noent),
        _ if path.len() > limits::PATH_BYTES_MAX => Err(Errno::Nametoolong),
        _ if path.contains(&0) => Err(Errno::Inval),
        [b'/', ..] => Err(Errno::Notcapable),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod check;
#[cfg(test)]
mod tests;
