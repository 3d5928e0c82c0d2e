//! Writes the directory of a site, or updates it in place.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
    path::{Component, Path},
    sync::Arc,
};

use flate2::{Compression, write::GzEncoder};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use node::staging::Staging;
use platform::files;
use protocol::{action::Action, id::NarHash};
use report::{
    Context,
    exit::{CliError, Code},
    output,
};
use store::Store;

use super::{ARCHIVES, TRACES};

/// The file that lists all other files of a site. Nothing else in the directory is ever removed.
const MARKER: &str = ".assize-site";

const FORMAT: protocol::format::Format = protocol::format::Format { name: "site", version: 1 };

/// Maximum size of an existing `site.json` that is checked, in bytes.
const INDEX_BYTES_MAX: u64 = 64 << 20;

/// The directory, and the paths of the files that belong to the new version.
pub struct Writer<'w> {
    directory: &'w Path,
    written: BTreeSet<String>,
    staging: Staging,
}

impl<'w> Writer<'w> {
    /// Fails if the directory has files that are not a site, or a site of a newer version.
    pub fn check(directory: &Path) -> Result<(), CliError> {
        let index =
            report::file::read(&directory.join(super::INDEX), INDEX_BYTES_MAX).unwrap_or_default();
        FORMAT
            .check_json(&String::from_utf8_lossy(&index))
            .map_err(|error| CliError::from_error(Code::Failed, &error))?;
        let has_files = fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_some());
        match has_files && !directory.join(MARKER).exists() {
            true => Err(CliError::new(
                Code::Usage,
                format!("`{}` is not empty, and is not a site", directory.display()),
            )
            .hint("choose a new directory")),
            false => Ok(()),
        }
    }

    pub fn new(directory: &'w Path) -> Result<Self, CliError> {
        let marker = directory.join(MARKER);
        // The marker comes first, so that an interrupted run can be repeated.
        let staging = fs::create_dir_all(directory)
            .and_then(|()| fs::File::options().create(true).append(true).open(&marker))
            .and_then(|_| Staging::beside(&marker))
            .map_err(|error| cannot_write(&marker, &error))?;
        Ok(Self { directory, written: BTreeSet::new(), staging })
    }

    /// Replaces a file atomically, because a server may be reading it.
    pub fn write(&mut self, path: &str, content: &[u8]) -> Result<(), CliError> {
        let target = self.directory.join(path);
        let write = || {
            fs::create_dir_all(target.parent().unwrap_or(self.directory))?;
            let mut file = files::temporary_in(self.staging.path(), files::Readers::Default)?;
            file.write_all(content)?;
            files::replace(file, &target)
        };
        write().map_err(|error| cannot_write(&target, &error))?;
        self.written.insert(path.into());
        Ok(())
    }

    /// Like [`Writer::write`], but with gzip. Servers do not compress files of unknown types.
    pub fn write_compressed(&mut self, path: &str, content: &[u8]) -> Result<(), CliError> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(content)?;
        self.write(path, &encoder.finish()?)
    }

    pub fn copy_archive(&mut self, store: &Store, nar: &NarHash) -> Result<(), CliError> {
        let path = super::path(ARCHIVES, nar);
        store.check_nar(nar)?;
        let archive = store.open_nar(nar)?;
        if fs::read(self.directory.join(&path)).is_ok_and(|old| old == archive.bytes()) {
            self.written.insert(path);
            return Ok(());
        }
        self.write(&path, archive.bytes())
    }

    /// Executes the builds that have no trace yet.
    pub fn write_traces(
        &mut self,
        context: &Context,
        store: &Arc<Store>,
        actions: &[Action],
    ) -> Result<(), CliError> {
        let mut missing = Vec::new();
        for action in actions {
            let path = super::path(TRACES, &action.id());
            if let Action::Build(build) = action
                && self.written.insert(path.clone())
                && !self.directory.join(&path).exists()
            {
                missing.push((path, build));
            }
        }
        if !missing.is_empty() {
            context.tell(&format!(
                "repeating {} to record traces",
                output::count(missing.len(), "build")
            ));
        }
        let config = context.machine.config()?;
        let builder = &context.machine.builder(store).with_baseline(config.uses_baseline());
        let traces = stream::iter(missing).map(async |(path, build)| {
            let traced = builder.trace(build, config.limits, None, &|_| {}).await;
            let failed = |error| {
                CliError::new(Code::Failed, "cannot record a trace")
                    .caused_by(Some(&error))
                    .hint("add `--no-traces`")
            };
            traced.map(|(trace, _)| (path, trace)).map_err(failed)
        });
        let write = |(path, trace): (String, protocol::trace::Trace)| {
            std::future::ready(self.write(&path, &trace.to_bytes()))
        };
        context.call().block_on(traces.buffer_unordered(config.jobs()).try_for_each(write))?
    }

    /// Removes the files that only the last version had. Returns the size of the new version.
    pub fn finish(mut self) -> Result<u64, CliError> {
        let old = fs::read_to_string(self.directory.join(MARKER))?;
        let is_inside = |path: &&str| {
            Path::new(path).components().all(|component| matches!(component, Component::Normal(_)))
        };
        // A feed must never become shorter.
        for path in old
            .lines()
            .filter(is_inside)
            .filter(|path| !path.starts_with(super::FEEDS))
            .filter(|path| !self.written.contains(*path))
        {
            // The owner may have removed the file already.
            let _ = fs::remove_file(self.directory.join(path));
        }
        let sizes = self.written.iter().map(|path| Ok(self.directory.join(path).metadata()?.len()));
        let bytes = sizes.sum::<io::Result<u64>>()?;
        let list: String = self.written.iter().flat_map(|path| [path, "\n"]).collect();
        self.write(MARKER, list.as_bytes()).map(|()| bytes)
    }
}

fn cannot_write(path: &Path, error: &io::Error) -> CliError {
    CliError::new(Code::Failed, format!("cannot write `{}`: {error}", path.display()))
}
