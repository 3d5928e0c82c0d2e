//! The destination directory, and the rules for what an archive can write there.
//!
//! All parent directories of a written file are real directories, and files that existed before are
//! never overwritten. Symlinks are created last. In a symlink's target, `..` may only leave a real
//! directory below the root. The rest of the target leads down, through directories and through
//! other symlinks that follow the same rule. Therefore, no symlink from an archive can lead out of
//! the destination, not even indirectly.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use stage0::glob::Selection;
use stage0::path::Relative;
use stage0::tree::{self, BUFFER_BYTES, Kind, TreeError};

use crate::names;
use crate::notices::Notices;
use crate::problem::{EntryProblem, Problem};

/// Maximum length of a symlink target, in bytes. NAR and Linux have the same limit.
pub const TARGET_BYTES: usize = 4095;

/// The start of a file in which macOS keeps the attributes of another file.
const APPLE_DOUBLE: [u8; 4] = [0, 5, 0x16, 7];

/// Maximum number of symlinks in a path, as on Linux.
const LINKS_MAX: usize = 40;

const METADATA: &str = "left out metadata of macOS";

/// The selection of entries from an archive, and their new names.
#[derive(Debug, Default)]
pub struct Choice {
    /// The number of leading components to remove. Entries that have no components left are
    /// skipped.
    pub strip: usize,
    /// The globs that select entries by their paths after stripping.
    pub only: Selection,
    /// Pairs of old and new paths. The first pair whose old path is the entry or one of its parent
    /// directories is applied.
    pub rename: Vec<(Relative, Relative)>,
}

/// The directory into which an archive is unpacked.
pub struct Destination<'a> {
    root: PathBuf,
    choice: &'a Choice,
    /// All unpacked entries, and their parent directories.
    unpacked: BTreeMap<Relative, Unpacked>,
    /// The name in the archive of each chosen entry that is not a directory.
    origins: BTreeMap<Relative, (Relative, bool)>,
    /// The directories that `strip` has removed from those names.
    stripped: BTreeSet<Relative>,
    /// `true` if an entry replaces an earlier one of the same name, as after `tar --update`.
    pub(crate) has_versions: bool,
    pub(crate) notices: Notices,
    has_entries: bool,
    has_chosen: bool,
    buffer: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Unpacked {
    File,
    Directory,
    Symlink(String),
}

impl<'a> Destination<'a> {
    /// Opens the directory `root`, which is created if it is missing.
    pub(crate) fn new(root: &Path, choice: &'a Choice) -> Result<Self, Problem> {
        tree::make_directory(root)?;
        Ok(Self {
            root: root.to_owned(),
            choice,
            unpacked: BTreeMap::new(),
            origins: BTreeMap::new(),
            stripped: BTreeSet::new(),
            has_versions: false,
            notices: Notices::default(),
            has_entries: false,
            has_chosen: false,
            buffer: vec![0; BUFFER_BYTES],
        })
    }

    /// Returns the path at which to create the entry `name`, or `None` if the entry is not
    /// selected.
    pub(crate) fn choose(
        &mut self,
        name: &[u8],
        is_directory: bool,
    ) -> Result<Option<Relative>, Problem> {
        let path = parse(name)?;
        if path.is_root() {
            // Archives of the current directory usually begin with the entry `./`.
            return if is_directory { Ok(None) } else { Err(Problem::Nameless) };
        }
        self.has_entries = true;
        if path.components().next() == Some("__MACOSX") && (is_directory || is_apple_name(&path)) {
            if !is_directory {
                self.notices.add(METADATA, path);
            }
            return Ok(None);
        }
        let Some(place) = self.place(&path) else {
            if !is_directory
                && path.depth() <= self.choice.strip
                && self.choice.only.has(path.as_str())
            {
                let kind = "left out, because `strip` removes the whole name";
                self.notices.add(if is_apple_name(&path) { METADATA } else { kind }, path);
            }
            return Ok(None);
        };
        self.has_chosen = true;
        if place.is_root() {
            return if is_directory { Ok(None) } else { Err(Problem::Nameless) };
        }
        let (named, place) = (place.clone(), self.resolve(place));
        if named != place {
            self.notices.add("unpacked through a symlink", format!("{named} as {place}"));
        }
        let is_escaped = str::from_utf8(name).is_err();
        if is_escaped {
            self.notices.add("renamed, because the name is not UTF-8", &place);
        }
        if name.starts_with(b"/") {
            self.notices.add("removed the leading `/`", &path);
        }
        if !is_directory {
            self.stripped.extend(path.ancestors().take(self.choice.strip).last());
            let origin = (path, is_escaped);
            if let Some(other) =
                self.origins.insert(place.clone(), origin.clone()).filter(|it| *it != origin)
            {
                return Err(Problem::Collision(other.0.to_string()));
            }
        }
        Ok(Some(place))
    }

    /// Creates a directory. An archive can contain the same directory more than once.
    pub(crate) fn directory(&mut self, path: &Relative) -> Result<(), Problem> {
        self.make_ancestors(path)?;
        match self.unpacked.get(path) {
            None => self.make_directory(path),
            Some(Unpacked::Directory) => Ok(()),
            Some(Unpacked::File | Unpacked::Symlink(_)) => Err(Problem::Duplicate),
        }
    }

    /// Writes all of `content` to a new file, and returns the number of bytes written.
    pub(crate) fn file(&mut self, path: &Relative, content: &mut dyn Read) -> Result<u64, Problem> {
        let mut start = Vec::new();
        if is_apple_name(path) {
            content
                .take(APPLE_DOUBLE.len() as u64)
                .read_to_end(&mut start)
                .map_err(Problem::Read)?;
        }
        let mut content = start.as_slice().chain(content);
        if start == APPLE_DOUBLE {
            self.notices.add(METADATA, path);
            return io::copy(&mut content, &mut io::sink()).map_err(Problem::Read);
        }
        self.make_room(path)?;
        let place = path.on(&self.root);
        let mut file = File::create_new(&place).map_err(|error| taken(&place, error))?;
        self.unpacked.insert(path.clone(), Unpacked::File);
        let mut total = 0;
        loop {
            match content.read(&mut self.buffer) {
                Ok(0) => return Ok(total),
                Ok(count) => {
                    file.write_all(&self.buffer[..count]).map_err(TreeError::at(&place))?;
                    total += count as u64;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(Problem::Read(error)),
            }
        }
    }

    /// Records a symlink to `target`, which [`Self::finish`] creates.
    pub(crate) fn symlink(&mut self, path: &Relative, target: &[u8]) -> Result<(), Problem> {
        let target = names::escape(target);
        if target.is_empty() || target.len() > TARGET_BYTES || target.contains('\0') {
            return Err(Problem::LinkTarget);
        }
        self.make_room(path)?;
        self.unpacked.insert(path.clone(), Unpacked::Symlink(target));
        Ok(())
    }

    /// Emulates a hard link by copying the file that is named `target` in the archive. Under WASI,
    /// a copy can't be distinguished from a hard link.
    pub(crate) fn hard_link(&mut self, path: &Relative, target: &[u8]) -> Result<(), Problem> {
        let name = parse(target)?;
        let found = self
            .place(&name)
            .map(|it| self.resolve(it))
            .and_then(|it| Some((self.unpacked.get(&it)?.clone(), it)));
        let original = match found {
            // tar writes this for a file that its arguments name twice.
            Some((Unpacked::File | Unpacked::Symlink(_), original)) if original == *path => {
                return Ok(());
            }
            Some((Unpacked::File, original)) => original,
            Some((Unpacked::Symlink(target), _)) => return self.symlink(path, target.as_bytes()),
            _ => return Err(Problem::LinkMissing(name.to_string())),
        };
        let original = original.on(&self.root);
        let mut content = File::open(&original).map_err(TreeError::at(&original))?;
        self.file(path, &mut content)?;
        Ok(())
    }

    /// Creates the symlinks, and returns the notices. Fails if the archive has entries but none of
    /// them was selected.
    pub(crate) fn finish(mut self) -> Result<Vec<String>, EntryProblem> {
        if self.has_entries && !self.has_chosen {
            return Err(Problem::NothingChosen.into());
        }
        for (path, entry) in &self.unpacked {
            let Unpacked::Symlink(target) = entry else { continue };
            if self.inside(path, target).is_some() {
                let place = path.on(&self.root);
                tree::symlink(Path::new(target), &place)
                    .map_err(|error| taken(&place, error.source).of(path.as_str().as_bytes()))?;
            } else {
                self.notices
                    .add("left out symlinks that may lead outside", format!("{path} -> {target}"));
            }
        }
        if self.stripped.len() > 1 {
            self.stripped.iter().for_each(|it| self.notices.add("`strip` merged directories", it));
        }
        Ok(self.notices.into_lines())
    }

    /// Returns the path to which a symlink leads, unless it may lead outside.
    fn inside(&self, link: &Relative, target: &str) -> Option<String> {
        let mut at: Vec<&str> = link.components().collect();
        at.pop();
        for component in target.split('/').filter(|it| !matches!(*it, "" | ".")) {
            if component != ".." {
                at.push(component);
                continue;
            }
            let left = Relative::parse(at.join("/").as_bytes());
            if !left.is_ok_and(|it| self.unpacked.get(&it) == Some(&Unpacked::Directory)) {
                return None;
            }
            at.pop();
        }
        (!target.starts_with('/')).then(|| at.join("/"))
    }

    fn place(&self, path: &Relative) -> Option<Relative> {
        let path = path.without(self.choice.strip)?;
        if !self.choice.only.has(path.as_str()) {
            return None;
        }
        let renamed = self.choice.rename.iter().find_map(|(from, to)| {
            let below = path.below(from)?;
            Some(to.join(&below))
        });
        Some(renamed.unwrap_or(path))
    }

    /// Replaces the parents of `path` that are symlinks to unpacked directories.
    fn resolve(&self, mut path: Relative) -> Relative {
        for _ in 0..LINKS_MAX {
            let Some(real) = path.ancestors().find_map(|link| {
                let Unpacked::Symlink(target) = self.unpacked.get(&link)? else { return None };
                let target = Relative::parse(self.inside(&link, target)?.as_bytes()).ok()?;
                let exists = target.is_root() || self.unpacked.contains_key(&target);
                exists.then_some(target.join(&path.below(&link)?))
            }) else {
                break;
            };
            path = real;
        }
        path
    }

    /// Creates the parent directories of `path`, and removes an earlier version of it.
    fn make_room(&mut self, path: &Relative) -> Result<(), Problem> {
        self.make_ancestors(path)?;
        match self.unpacked.get(path) {
            None => return Ok(()),
            Some(Unpacked::File) if self.has_versions => {
                let place = path.on(&self.root);
                fs::remove_file(&place).map_err(TreeError::at(&place))?;
            }
            Some(Unpacked::Symlink(_)) if self.has_versions => {}
            Some(_) => return Err(Problem::Duplicate),
        }
        self.notices.add("in the archive twice, so the later entry counts", path);
        Ok(())
    }

    /// Checks that all parents of `path` are real directories, and creates the missing ones.
    fn make_ancestors(&mut self, path: &Relative) -> Result<(), Problem> {
        for ancestor in path.ancestors() {
            match self.unpacked.get(&ancestor) {
                None => self.make_directory(&ancestor)?,
                Some(Unpacked::Directory) => {}
                Some(Unpacked::File) => return Err(Problem::ThroughFile),
                Some(Unpacked::Symlink(_)) => return Err(Problem::ThroughLink),
            }
        }
        Ok(())
    }

    /// Creates a directory that has not been unpacked yet. Its parent must be a real directory.
    fn make_directory(&mut self, path: &Relative) -> Result<(), Problem> {
        let place = path.on(&self.root);
        match tree::kind(&place) {
            Ok(Kind::Directory) => {}
            Ok(Kind::File) => return Err(Problem::ThroughFile),
            Ok(Kind::Symlink(_)) => return Err(Problem::ThroughLink),
            Err(error) if error.source.kind() == ErrorKind::NotFound => {
                fs::create_dir(&place).map_err(TreeError::at(&place))?;
            }
            Err(error) => return Err(error.into()),
        }
        self.unpacked.insert(path.clone(), Unpacked::Directory);
        Ok(())
    }
}

fn parse(name: &[u8]) -> Result<Relative, Problem> {
    Ok(Relative::parse(names::escape(name).trim_start_matches('/').as_bytes())?)
}

fn is_apple_name(path: &Relative) -> bool {
    path.components().last().is_some_and(|name| name.starts_with("._"))
}

fn taken(place: &Path, error: std::io::Error) -> Problem {
    match error.kind() {
        ErrorKind::AlreadyExists => Problem::Exists,
        _ => Problem::Write(TreeError::at(place)(error)),
    }
}
