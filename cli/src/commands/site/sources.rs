//! Checks the sources that a site makes public, and finds their text files.

use std::{collections::BTreeMap, ffi::OsStr, path::Path};

use node::eval::{Evaluation, FileUse};
use platform::paths::Real as _;
use protocol::{glob::Glob, id::NarHash, nar::Node};
use report::exit::{CliError, Code};
use serde::Serialize;
use store::Store;
use web::site::INDEX;

use super::Site;

/// Maximum size of a file that visitors can edit, in bytes.
const EDITABLE_BYTES_MAX: usize = 256 << 10;

/// A file of the project that visitors can edit.
#[derive(Serialize)]
pub(super) struct TextFile {
    /// The path in the project.
    pub(super) name: String,
    /// The source that contains the file.
    nar: NarHash,
    /// The path in that source.
    path: String,
}

/// The text files of each source.
pub(super) type TextFiles = BTreeMap<NarHash, Vec<TextFile>>;

impl Site {
    /// Fails if the site would become a part of its own sources.
    pub(super) fn check_outside(&self, evaluation: &Evaluation) -> Result<(), CliError> {
        let absolute = std::path::absolute(self.directory.join(INDEX))?;
        let resolve =
            |known: &Path| Some(known.real().ok()?.join(absolute.strip_prefix(known).ok()?));
        let index = absolute.ancestors().find_map(resolve).unwrap_or_default();
        for source in &evaluation.sources {
            let Ok(inside) = index.strip_prefix(&source.path) else { continue };
            let matches_index = |glob: Glob| {
                inside.ancestors().any(|ancestor| {
                    glob.matches(
                        platform::paths::with_slashes(ancestor).as_os_str().as_encoded_bytes(),
                    )
                })
            };
            let is_excluded = source.exclude.iter().flat_map(Glob::new).any(matches_index);
            if !is_excluded {
                let site = self.directory.display();
                let source = source.path.display();
                return Err(CliError::new(Code::Usage, format!("`{site}` is inside the source `{source}`"))
                    .hint("choose another directory, or exclude it, as in `assize.source('.', ['public'])`"));
            }
        }
        Ok(())
    }

    /// Returns the project's text files by source. Fails if a hidden file would become public.
    pub(super) fn text_files(
        &self,
        store: &Store,
        root: &Path,
        evaluation: &Evaluation,
    ) -> Result<TextFiles, CliError> {
        let mut files = BTreeMap::new();
        for source in &evaluation.sources {
            // The sources of other package sets are public already.
            let Ok(directory) = source.path.strip_prefix(root) else { continue };
            let archive = store.open_nar(&source.hash)?;
            let mut texts = Vec::new();
            for (path, id) in archive.index().walk(archive.bytes()) {
                let path = String::from_utf8_lossy(&path);
                let name = format!("{}/{path}", directory.display()).trim_matches('/').to_owned();
                self.check_visible(&name, "exclude it, as in `assize.source('.', ['**/.*'])`")?;
                let content = archive.index().content(id, archive.bytes()).unwrap_or_default();
                if matches!(archive.index().node_of(id), Node::File { .. })
                    && content.len() <= EDITABLE_BYTES_MAX
                    && str::from_utf8(content).is_ok_and(|text| !text.contains('\0'))
                {
                    texts.push(TextFile { name, nar: source.hash, path: path.into_owned() });
                }
            }
            files.insert(source.hash, texts);
        }
        Ok(files)
    }

    /// Fails if the project imports a hidden file, whose text can end up in a derivation.
    pub(super) fn check_imports(
        &self,
        root: &Path,
        evaluation: &Evaluation,
    ) -> Result<(), CliError> {
        evaluation.uses.iter().try_for_each(|used| match used {
            // The files of other package sets are not in the project's directory.
            FileUse::Import { path, .. } if root.join(path).exists() => {
                self.check_visible(&path.to_string_lossy(), "rename it")
            }
            // A symlink with a hidden name can refer to a visible file.
            FileUse::Path { from, path, .. } => {
                let named = from.with_file_name(path);
                let mut links =
                    named.ancestors().filter(|ancestor| root.join(ancestor).is_symlink());
                let check = |name: &OsStr| self.check_visible(&name.to_string_lossy(), "rename it");
                links.try_for_each(|link| link.file_name().map_or(Ok(()), check))
            }
            _ => Ok(()),
        })
    }

    fn check_visible(&self, name: &str, remedy: &str) -> Result<(), CliError> {
        if self.hidden || !format!("/{name}").contains("/.") {
            return Ok(());
        }
        Err(CliError::new(Code::Failed, format!("the hidden file `{name}` would become public"))
            .hint(format!("{remedy}, or add `--hidden`")))
    }
}
