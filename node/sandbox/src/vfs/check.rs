//! The invariants of the file system.

use std::collections::HashMap;

use super::*;

impl Vfs {
    /// Panics if an invariant does not hold. Must not be called after an [`Abort`], because the
    /// aborted operation may be incomplete.
    pub(super) fn check(&self) {
        let names = self.count_names();
        let mut used_bytes = 0;
        let mut used_files = 0;
        for (slot, made) in self.made.iter().enumerate() {
            let Some(made) = made else { continue };
            let id = Id::Made(slot as u32);
            assert_eq!(made.links, names.get(&id).copied().unwrap_or(0), "the names of {id:?}");
            assert!(made.links > 0 || made.open_descriptors > 0, "{id:?} has not been deleted");
            match &made.body {
                // The root and the directories in it do not count towards the quota.
                Body::Directory { parent: ROOT, .. } => continue,
                Body::Directory { entries, .. } => {
                    assert!(made.links == 1 || entries.is_empty(), "{id:?} was removed with files");
                }
                Body::Symlink(target) => assert!(!target.is_empty(), "{id:?} has no target"),
                Body::File(_) => {}
                Body::Null => continue,
            }
            // Each hard link counts towards the quota. A node without links counts once while it is
            // open.
            let charges = u64::from(made.links.max(1));
            used_bytes += self.len(id) + charges * NODE_BYTES;
            used_files += charges;
        }
        assert_eq!((self.used_bytes, self.used_files), (used_bytes, used_files), "the disk usage");
        assert!(used_bytes <= self.quota.bytes && used_files <= self.quota.files, "the quota");
        assert!(used_bytes <= self.peak_bytes, "the peak is less than the disk usage");
        self.check_free_slots();
        self.check_inodes();
    }

    /// Counts the hard links to each node by walking the tree from the root. Also checks that the
    /// tree is valid.
    fn count_names(&self) -> HashMap<Id, u32> {
        let mut names = HashMap::from([(ROOT, 1)]);
        let mut remaining = vec![ROOT];
        while let Some(directory) = remaining.pop() {
            for (name, id) in self.entries(directory, None) {
                assert!(
                    (1..=limits::NAR_NAME_BYTES_MAX).contains(&name.len())
                        && !matches!(name, b"." | b"..")
                        && !name.iter().any(|byte| matches!(byte, 0 | b'/')),
                    "invalid name {name:?}"
                );
                let count = names.entry(id).or_insert(0);
                *count += 1;
                if let Id::Made(_) = id
                    && let Body::Directory { parent, .. } = &self.made(id).body
                {
                    assert_eq!((*parent, *count), (directory, 1), "{id:?} is in two directories");
                    remaining.push(id);
                }
            }
        }
        names
    }

    fn check_free_slots(&self) {
        let mut free = self.free.clone();
        free.sort_unstable();
        let is_free = |slot: &u32| self.made[*slot as usize].is_none();
        let expected: Vec<u32> = (0..self.made.len() as u32).filter(is_free).collect();
        assert_eq!(free, expected, "the free slots");
    }

    /// Checks that no two nodes have the same inode number.
    fn check_inodes(&self) {
        let made = self.made.iter().flatten().map(|made| (made.inode, 1));
        let mounts = self.mounts.iter().map(|m| (m.inode, m.archive.index().len() as u64));
        let mut ranges: Vec<(u64, u64)> = made.chain(mounts).collect();
        ranges.sort_unstable();
        let mut next = 1;
        for (first, count) in ranges {
            assert!(first >= next, "inode {first} is used twice");
            next = first + count;
        }
        assert!(next <= self.next_inode, "the next inode number is in use");
    }
}
