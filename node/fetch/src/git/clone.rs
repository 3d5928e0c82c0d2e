//! Reads commits from the user's own clone, which may be shallow, partial, or another user's.
//!
//! The temporary repository borrows the clone's objects. Fetching from the clone would instead run a
//! server with the clone's settings, and fail for each of those kinds.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{Entry, LIST_BYTES_MAX, NEVER, Origin, Repository, is_on_disk, missing};
use crate::{Config, FetchError, client::Client, error::GIT, partial::disk_error};

/// Maximum number of requests for missing objects. A tree can name further missing ones.
const FETCHES_MAX: usize = 2;

pub(super) struct OwnClone<'c> {
    directory: &'c Path,
    config: &'c Config,
    /// The directory that all worktrees share.
    common: PathBuf,
    object_format: String,
}

/// Runs a command that only reads, and is therefore safe in a repository of another user.
fn ask(directory: &Path, config: &Config, args: &[&str]) -> Result<String, FetchError> {
    let client = Client {
        name: GIT,
        programs: &[&[GIT, "-c", "safe.directory=*", "-c", "protocol.allow=never"]],
        dir: directory,
        env: &[("GIT_NO_LAZY_FETCH", "1")],
        location: &directory.to_string_lossy(),
        timeout: config.client_timeout,
    };
    Ok(client.run(args, &NEVER)?.trim_end_matches(['\r', '\n']).into())
}

impl<'c> OwnClone<'c> {
    pub(super) fn open(directory: &'c Path, config: &'c Config) -> Result<Self, FetchError> {
        let facts =
            ask(directory, config, &["rev-parse", "--show-object-format", "--git-common-dir"])?;
        let (object_format, common) =
            facts.split_once('\n').ok_or_else(|| missing("repository"))?;
        Ok(Self {
            directory,
            config,
            common: directory.join(common),
            object_format: object_format.into(),
        })
    }

    /// Returns the address against which Git resolves those of submodules.
    pub(super) fn remote(&self) -> String {
        match ask(self.directory, self.config, &["ls-remote", "--get-url"]) {
            Ok(url) if url.starts_with('.') => self.directory.join(url).to_string_lossy().into(),
            Ok(url) => url,
            // A repository without a remote is its own.
            Err(_) => self.directory.to_string_lossy().into(),
        }
    }

    /// Returns the origin of a submodule that is checked out, and that has the commit.
    pub(super) fn submodule(&self, entry: &Entry) -> Option<Origin> {
        let directory = self.directory.join(str::from_utf8(entry.path).ok()?);
        directory.join(".git").metadata().ok()?;
        ask(&directory, self.config, &["cat-file", "-e", entry.id]).ok()?;
        Some(Origin::Clone { directory, commit: entry.id.into() })
    }

    /// Returns the file in which Git LFS keeps the content with a SHA-256 hash.
    pub(super) fn lfs_object(&self, hex: &str) -> PathBuf {
        self.common.join("lfs/objects").join(&hex[..2]).join(&hex[2..4]).join(hex)
    }
}

impl Repository<'_> {
    /// Makes all objects of a commit available. Those that a partial clone lacks come from its remote.
    pub(super) fn borrow(&self, clone: &OwnClone<'_>, commit: &str) -> Result<(), FetchError> {
        self.create(&clone.object_format)?;
        let alternates = self.directory.join("objects/info/alternates");
        let objects = clone.common.join("objects");
        fs::write(&alternates, objects.as_os_str().as_encoded_bytes())
            .map_err(disk_error(&alternates))?;

        for _ in 0..FETCHES_MAX {
            let absent = self.absent_objects(commit)?;
            if absent.is_empty() {
                break;
            }

            let remote = clone.remote();
            if !is_on_disk(&remote) {
                self.config.check_online(&super::shown(&remote))?;
            }
            let fetch = ["-c", "fetch.negotiationAlgorithm=noop", "fetch", "--quiet", "--no-tags"];
            let args = [&fetch[..], &["--no-write-fetch-head", "--stdin", "--", &remote]].concat();
            self.pipe(&args, absent.as_bytes(), LIST_BYTES_MAX)?;
        }
        Ok(())
    }

    /// Returns the missing objects of a commit, one in each line.
    fn absent_objects(&self, commit: &str) -> Result<String, FetchError> {
        // A shallow clone lacks the parents, so the walk begins at the tree.
        let text = self.pipe(&["cat-file", "commit", commit], b"", LIST_BYTES_MAX)?;
        let text = String::from_utf8_lossy(&text);
        let tree = text.lines().next().and_then(|line| line.strip_prefix("tree "));
        let tree = tree.ok_or_else(|| missing("tree"))?;
        if self.git(&["cat-file", "-e", tree]).is_err() {
            return Ok(format!("{tree}\n"));
        }

        let walk = ["rev-list", "--objects", "--missing=print", "--quiet", tree];
        let listed = self.pipe(&walk, b"", LIST_BYTES_MAX)?;
        let listed = String::from_utf8_lossy(&listed);
        Ok(listed
            .lines()
            .filter_map(|line| line.strip_prefix('?'))
            .flat_map(|id| [id, "\n"])
            .collect())
    }
}
