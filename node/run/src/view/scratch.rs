//! The files that a program may create although nobody has named them.

use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use local::cache::Cache;
use platform::{
    paths::Real as _,
    posix::io::{Errno, Result},
};

use super::{View, has_dot, is_within, locked};
use crate::resolve::{last_name, resolve};

/// The prefix of the names that [`View::disguise`] gives to files.
const DISGUISE: &str = ".assize-";

/// A private directory that is created when the program first uses it.
#[derive(Debug)]
pub(super) struct Temporary {
    pub(super) path: PathBuf,
    /// The process that removes the directory.
    owner: u32,
    is_created: OnceLock<bool>,
    is_kept: OnceLock<bool>,
}

/// The cache that remembers a command's new files, and the name of that command.
#[derive(Debug, Clone)]
pub(super) struct Records {
    cache: Cache,
    command: String,
}

impl View {
    /// Lets the program use the files that its earlier runs have left beside a named one.
    pub(crate) fn record_outputs_in(&mut self, cache: Cache, command: String) {
        self.output_records = Some(Records { cache, command });
    }

    /// Returns the key of a file's record. Any change to the file gives it another key.
    fn output_record(&self, path: &Path) -> Option<(&Cache, Vec<u8>)> {
        let Records { cache, command } = self.output_records.as_ref()?;
        let is_output =
            self.takes_new_files(path.parent()?) && path.symlink_metadata().ok()?.is_file();
        let stamp = is_output.then(|| platform::files::change_stamp(path))?.ok()?;
        Some((cache, format!("output {command} {path:?} {stamp:?}").into()))
    }

    /// Grants a file and returns `true` if it is an unchanged output of an earlier run.
    pub(super) fn reclaim(&self, path: &Path) -> bool {
        let is_own = self.output_record(path).is_some_and(|(cache, key)| cache.get(&key).is_some());
        self.claim(path, is_own);
        is_own
    }

    /// Ends a run in which the program has exited. Temporary files with data stay, because they may
    /// be meant for its caller.
    pub(crate) fn finish(&self) {
        for path in self.claimed() {
            if let Some((cache, key)) = self.output_record(&path) {
                cache.put(&key, &[]);
            }
        }
        if let Some(temporary) = &self.temporary {
            let mut left = temporary
                .path
                .read_dir()
                .into_iter()
                .flatten()
                .flatten()
                .flat_map(|entry| entry.metadata());
            temporary
                .is_kept
                .get_or_init(|| left.any(|metadata| metadata.is_dir() || metadata.len() > 0));
        }
    }

    /// Grants a directory for temporary files, and returns its path.
    pub(crate) fn add_temporary(&mut self) -> Option<PathBuf> {
        let mut places =
            [env::temp_dir(), "/tmp".into()].into_iter().flat_map(|place| place.real());
        let parent = places.find(|place| !self.is_hidden(place))?;
        let path = parent.join(format!("assize-{:016x}", getrandom::u64().ok()?));
        self.spellings.add_exactly(&path);
        self.grant(&path, parent.ancestors().map(Path::to_owned).collect(), true);
        self.fixed.insert(path.clone());
        self.temporary = Some(Arc::new(Temporary {
            owner: std::process::id(),
            path: path.clone(),
            is_created: OnceLock::new(),
            is_kept: OnceLock::new(),
        }));
        Some(path)
    }

    /// Creates the directory for temporary files if the path `used` is in it.
    pub(super) fn prepare_temporary(&self, used: &Path) -> Result<()> {
        let Some(temporary) =
            self.temporary.as_ref().filter(|temporary| is_within(used, &temporary.path))
        else {
            return Ok(());
        };
        let create = || platform::files::private_directory().create(&temporary.path).is_ok();
        if *temporary.is_created.get_or_init(create) { Ok(()) } else { Err(Errno::ACCESS) }
    }

    /// Creates the directory for temporary files, on which several processes could not agree later.
    pub(crate) fn share_temporary(&self) {
        if let Some(temporary) = &self.temporary {
            // The error comes again when a program uses the directory.
            let _ = self.prepare_temporary(&temporary.path);
        }
    }

    /// Ends this process's part in the run, for whatever reason.
    pub(crate) fn leave(&self) {
        self.unit.leave();
        self.clean_up();
        self.conclude();
    }

    /// Removes the directory for temporary files.
    fn clean_up(&self) {
        if let Some(temporary) = &self.temporary
            // If the directory does not exist yet, this also keeps it from being created.
            && *temporary.is_created.get_or_init(|| false)
            && temporary.owner == std::process::id()
            && temporary.is_kept.get() != Some(&true)
        {
            // The program may still be creating files, which it cannot do under another name.
            let renamed = temporary.path.with_extension("old");
            let is_moved = platform::files::rename_at_once(&temporary.path, &renamed).is_ok();
            let _ = fs::remove_dir_all(if is_moved { &renamed } else { &temporary.path });
        }
    }

    pub(crate) fn takes_new_files(&self, directory: &Path) -> bool {
        self.beside.contains(directory)
    }

    /// Returns `true` for a free name beside a named file.
    pub(super) fn is_free(&self, path: &Path) -> bool {
        path.parent().is_some_and(|parent| self.takes_new_files(parent)) && self.is_unused(path)
    }

    fn is_unused(&self, path: &Path) -> bool {
        !self.is_fixed(path) && path.symlink_metadata().is_err()
    }

    /// Notes that the current call creates or removes `path`.
    pub(super) fn claim(&self, path: &Path, is_new: bool) {
        let text = path.as_os_str().as_encoded_bytes();
        if is_new {
            self.unit.claims.insert(text);
        }
        if is_new || self.unit.claims.current().texts.contains(text) {
            locked(&self.unsettled).insert(path.into());
        }
    }

    fn claimed(&self) -> Vec<PathBuf> {
        let claims = self.unit.claims.current();
        claims
            .texts
            .iter()
            .filter_map(|text| Some(platform::paths::from_bytes(text)?.into()))
            .collect()
    }

    /// Grants a name directly in `/tmp`, unless a file has that name.
    pub(crate) fn claim_in_tmp(&self, passed: &Path) {
        // On macOS, `/tmp` is a symlink.
        if let Ok(path) = resolve(&Path::new("/").join(passed), false, |_| true)
            && Path::new("/tmp").real().is_ok_and(|tmp| path.parent() == Some(&tmp))
            && self.is_unused(&path)
        {
            self.claim(&path, true);
        }
    }

    /// Gives up the names that have no file. Another process may use them later.
    pub(crate) fn settle_claims(&self) {
        let mut unsettled = locked(&self.unsettled);
        while let Some(path) = unsettled.pop_first() {
            if path.symlink_metadata().is_err() {
                self.unit.claims.remove(path.as_os_str().as_encoded_bytes());
            }
        }
    }

    /// Returns where a new file beside a named one is really kept. Other programs execute files such
    /// as `.envrc`, and those in `~/.ssh` or on the `PATH`. Editing a file in such a place still
    /// needs a temporary one, whose name may look like a dangerous one.
    pub(super) fn disguise(&self, path: &Path) -> Option<PathBuf> {
        let parent = path.parent()?;
        let is_delicate = has_dot(path)
            || parent.ancestors().any(|at| self.is_dotfile(at))
            || self.is_hidden(&parent.join(platform::shell::executable_name("assize")));
        let mut name = OsString::from(DISGUISE);
        name.extend([
            format!("{}-", self.unit.first_id()).as_ref(),
            path.file_name()?,
            "~".as_ref(),
        ]);
        let is_expected =
            self.stems.contains(&stem(path)) && !platform::paths::is_executable_by_name(path);
        (is_delicate && !is_expected).then(|| parent.join(name))
    }

    /// Returns the files that have stayed under another name than the program gave them.
    pub fn disguised(&self) -> Vec<PathBuf> {
        self.claimed().into_iter().filter(|path| is_disguise(path) && path.exists()).collect()
    }

    /// The program could not reach the files in a disguised directory.
    pub(crate) fn check_new_directory(&self, path: &Path) -> Result<()> {
        if is_disguise(path) { Err(Errno::PERM) } else { Ok(()) }
    }
}

fn is_disguise(path: &Path) -> bool {
    last_name(path).as_encoded_bytes().starts_with(DISGUISE.as_bytes())
}

/// `a.tar`, `a.tar.gz` and `a~` have the same stem.
pub(super) fn stem(path: &Path) -> PathBuf {
    path.with_file_name(
        path.file_prefix().unwrap_or_default().to_string_lossy().trim_end_matches('~'),
    )
}

impl Drop for View {
    fn drop(&mut self) {
        if self.working.is_none() {
            self.clean_up();
        }
    }
}
