//! Reads and writes the files of a project's pinned tools.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use local::document;

use super::{
    Conflicts, DIRECTORY, ENTRIES_MAX, FILE, Fault, Tool, Tools,
    formats::{self, MARKER, Named, Top},
    merging::{self, Merged, Sides},
    nearest,
    reading::{damaged, read_file},
};

/// Maximum size of all pinned tools in the directory, in bytes. The hook reads them at each prompt.
const DIRECTORY_BYTES_MAX: usize = 1 << 20;

/// An empty file, because Git does not keep a directory without files.
const KEEP: &str = ".keep";

/// The contents of files, by their paths.
type Texts = BTreeMap<PathBuf, String>;

/// The pinned tools as their files have them, which may be in the middle of a merge.
#[derive(Clone)]
pub struct Stored {
    /// The tools without a conflict.
    pub tools: Tools,
    pub(crate) conflicts: Conflicts,
    top: String,
    /// The files in the directory. `None` in format 1.
    files: Option<Texts>,
}

/// Returns the pinned tools in a directory, without the files that editors and merge tools
/// leave there.
fn read_directory(directory: &Path) -> io::Result<Texts> {
    match directory.symlink_metadata() {
        Ok(metadata) if metadata.is_dir() => {}
        Ok(_) => return Err(damaged(directory)(io::Error::other("it is not a directory"))),
        Err(_) => return Err(Fault::NoDirectory(directory.into()).into()),
    }

    let mut texts = Texts::new();
    let mut bytes = 0;
    for (index, entry) in fs::read_dir(directory).map_err(damaged(directory))?.enumerate() {
        let entry = entry.map_err(damaged(directory))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".json")
            && !name.starts_with('.')
            && let Some(text) = read_file(&entry.path())?
        {
            bytes += text.len();
            texts.insert(entry.path(), text);
        }
        check_size(index + 1, bytes).map_err(damaged(directory))?;
    }
    Ok(texts)
}

fn check_size(entries: usize, bytes: usize) -> io::Result<()> {
    if entries <= ENTRIES_MAX && bytes <= DIRECTORY_BYTES_MAX {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the limits are {ENTRIES_MAX} files, and {DIRECTORY_BYTES_MAX} bytes in all"
    )))
}

/// Selects one side of a merge.
type Side = fn(&Sides) -> Option<&String>;

/// Parses one side of a file. Returns `None` for a side that did not have the file.
fn parse_side<T>(
    path: &Path,
    text: &str,
    side: Side,
    parse: fn(&str) -> io::Result<T>,
) -> io::Result<Option<T>> {
    if !merging::has_markers(text) {
        return parse(text).map(Some).map_err(damaged(path));
    }

    let sides = Sides::split(text).map_err(damaged(path))?;
    let Some(text) = side(&sides) else {
        return Err(damaged(path)(io::ErrorKind::NotFound.into()));
    };
    if text.trim().is_empty() {
        return Ok(None);
    }
    parse(text).map(Some).map_err(damaged(path))
}

impl Stored {
    /// Returns the pinned tools that apply in the current directory.
    pub fn find() -> io::Result<Option<Self>> {
        nearest(FILE).map_or(Ok(None), Self::read)
    }

    fn read(directory: PathBuf) -> io::Result<Option<Self>> {
        let Some(top) = read_file(&directory.join(FILE))? else { return Ok(None) };
        let tools = Tools {
            access: super::declared::read(&directory)?,
            typed: super::typed::read(&directory)?,
            directory,
            tools: BTreeMap::new(),
        };
        let mut stored = Self { tools, conflicts: Conflicts::new(), top, files: None };

        let ours = stored.read_side(|sides| Some(&sides.ours))?;
        let Merged { tools, conflicts } = if stored.unmerged().is_some() {
            let theirs = stored.read_side(|sides| Some(&sides.theirs))?;
            // The style `zdiff3` moves lines out of a conflict, so its base need not be valid.
            let base = stored.read_side(|sides| sides.base.as_ref()).ok();
            merging::merge(&ours, &theirs, base.as_deref())
        } else {
            merging::merge(&ours, &[], None)
        };

        stored.tools.tools = tools;
        Ok(Some(Self { conflicts, ..stored }))
    }

    fn read_side(&mut self, side: Side) -> io::Result<Vec<Named>> {
        match parse_side(&self.tools.path(), &self.top, side, formats::parse_top)? {
            None => return Ok(Vec::new()),
            Some(Top::Whole(tools)) => return Ok(tools),
            Some(Top::Marker) => {}
        }

        if self.files.is_none() {
            self.files = Some(read_directory(&self.tools.directory.join(DIRECTORY))?);
        }
        let files = self.files.iter().flatten();
        let parsed = files.map(|(path, text)| parse_side(path, text, side, formats::parse_tool));
        parsed.filter_map(Result::transpose).collect()
    }

    /// Returns the first file that has conflict markers.
    fn unmerged(&self) -> Option<PathBuf> {
        if merging::has_markers(&self.top) {
            return Some(self.tools.path());
        }
        let mut files = self.files.iter().flatten();
        files.find(|(_, text)| merging::has_markers(text)).map(|(path, _)| path.clone())
    }

    /// Returns the tools, unless a merge is unfinished.
    pub fn into_tools(self) -> io::Result<Tools> {
        if !self.conflicts.is_empty() {
            return Err(Fault::Conflicts(self.conflicts).into());
        }

        match self.unmerged() {
            Some(path) => Err(Fault::Unmerged(path).into()),
            None => Ok(self.tools),
        }
    }

    /// Returns all pinned tools, including those that are in conflict.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Tool> {
        self.tools.tools.values().chain(self.conflicts.values().flatten())
    }
}

/// Replaces `old`, and returns the file and the directory that belong into the next commit. Fails if
/// another command has written other tools since they were read.
pub(crate) fn write(tools: &Tools, old: Option<&Stored>) -> io::Result<Vec<PathBuf>> {
    // Some shared file systems have no locks, so the change goes ahead without one.
    let _turn = platform::locks::hold(&tools.directory);
    let current = Stored::read(tools.directory.clone())?;
    if !has_same_files(current.as_ref(), old) {
        return match current.map(Stored::into_tools) {
            Some(Ok(stored)) if stored == *tools => Ok(Vec::new()),
            _ => Err(io::Error::other(
                "another command has changed the pinned tools in the meantime",
            )),
        };
    }

    if old.is_some_and(|old| keeps_single_file(old, tools))
        && let Some(text) = formats::format_whole(tools)
    {
        return document::write_source(&tools.path(), &text).map(|()| vec![tools.path()]);
    }

    let directory = tools.directory.join(DIRECTORY);
    write_directory(&directory, tools)?;
    super::typed::write(&tools.directory, &tools.typed)?;
    // This comes last, so that an interrupted conversion leaves a valid file of format 1.
    if old.is_none_or(|old| old.files.is_none() || merging::has_markers(&old.top)) {
        document::write_source(&tools.path(), MARKER)?;
    }
    Ok(vec![tools.path(), directory])
}

fn has_same_files(current: Option<&Stored>, old: Option<&Stored>) -> bool {
    match (current, old) {
        (Some(current), Some(old)) => current.top == old.top && current.files == old.files,
        (None, None) => true,
        _ => false,
    }
}

/// Returns `true` if a project may stay in format 1.
///
/// Older versions of Assize, and jobs that update and commit one file, must keep working. Only a
/// new tool, or one that is updated alone, needs a file of its own.
fn keeps_single_file(old: &Stored, new: &Tools) -> bool {
    old.files.is_none()
        && old.tools.typed == new.typed
        && new.tools.iter().all(|(name, tool)| {
            let was_pinned = old.tools.tools.contains_key(name) || old.conflicts.contains_key(name);
            was_pinned && !tool.source.is_exact
        })
}

/// Leaves the files of unchanged tools as they are, because another branch may change those.
fn write_directory(directory: &Path, tools: &Tools) -> io::Result<()> {
    let mut missing = Texts::from_iter(tools.tools.iter().map(|(name, tool)| {
        (directory.join(formats::file_name(name)), formats::format_tool(name, tool))
    }));
    check_size(missing.len() + 1, missing.values().map(String::len).sum())
        .map_err(damaged(directory))?;
    if directory.symlink_metadata().is_err() {
        fs::create_dir(directory).map_err(damaged(directory))?;
    }

    let mut stale = Vec::new();
    for (path, text) in read_directory(directory)? {
        // This fails for a file that describes no tool, which must be neither replaced nor removed.
        let old = parse_side(&path, &text, |sides| Some(&sides.ours), formats::parse_tool)?;
        let Some(new) = missing.get(&path) else {
            stale.push(path);
            continue;
        };
        if !merging::has_markers(&text)
            && old.is_some_and(|old| formats::format_tool(&old.name, &old.tool) == *new)
        {
            missing.remove(&path);
        }
    }

    let keep = directory.join(KEEP);
    if keep.symlink_metadata().is_err() {
        missing.insert(keep, String::new());
    }

    for (path, text) in &missing {
        document::write_source(path, text)?;
    }
    for path in stale {
        fs::remove_file(path)?;
    }
    Ok(())
}
