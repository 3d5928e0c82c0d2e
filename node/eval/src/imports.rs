//! Resolves imports. A project may import the library, and the files that `files.rs` allows.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    rc::Rc,
};

use jrsonnet_evaluator::{
    Error, ImportResolver, Result,
    parser::{SourceFile, SourcePath, SourceVirtual},
};
use jrsonnet_gcmodule::Trace;
use protocol::text;

use super::{
    error::{Fault, SourceLocation},
    mistakes::watching,
    nesting::{self, Import, Kind},
    session::{Session, project_file},
};

/// The name under which every file can import the library.
pub(super) const LIBRARY: &str = "assize.libsonnet";

const LIBRARY_TEXT: &str = include_str!("assize.libsonnet");

/// The key of a set that replaces the library. No lock file can name it.
const LIBRARY_SET: &str = "@";

/// Adds this version's library to a source tree, so that later versions get the same derivations.
pub fn pin_library(tree: &mut store::Assembly<'_>) -> std::io::Result<()> {
    tree.add(format!("{LIBRARY_SET}/{LIBRARY}"), store::Assembly::file(LIBRARY_TEXT.as_bytes()))
}

/// Returns the library as standard Jsonnet, with all its lines in their places.
#[doc(hidden)]
pub fn library_for_other_tools() -> String {
    format!(
        "local native = error 'only Assize can call this function; run `assize eval`'; {LIBRARY_TEXT}"
    )
}

/// Maximum combined size of all imported files, in bytes.
const TOTAL_BYTES_MAX: u64 = 64 << 20;

/// An import, with the location of its keyword.
#[derive(Clone)]
struct LocatedImport {
    import: Import,
    at: SourceLocation,
}

/// Resolves and reads imports for the evaluator.
#[derive(Trace)]
pub(super) struct Imports {
    #[trace(skip)]
    session: Rc<Session>,
    /// Files that have been read but not yet requested by the evaluator.
    #[trace(skip)]
    read: RefCell<BTreeMap<PathBuf, Vec<u8>>>,
    /// Files that are safe to parse, with their imports by the imported path.
    #[trace(skip)]
    scanned: RefCell<BTreeMap<PathBuf, BTreeMap<String, Vec<LocatedImport>>>>,
    /// The files that count towards `total_bytes`.
    #[trace(skip)]
    counted: RefCell<BTreeSet<PathBuf>>,
    #[trace(skip)]
    total_bytes: Cell<u64>,
    /// The files that are imported as text, as bytes or with probes, by the names that the evaluator has
    /// for them.
    #[trace(skip)]
    data: RefCell<BTreeMap<String, (PathBuf, Kind)>>,
}

impl Imports {
    pub(super) fn new(session: Rc<Session>) -> Self {
        Self {
            session,
            read: RefCell::default(),
            scanned: RefCell::default(),
            counted: RefCell::default(),
            total_bytes: Cell::new(0),
            data: RefCell::default(),
        }
    }

    /// Returns the path of the library that replaces the built-in one, if the request has one.
    fn pinned_library(&self) -> Option<PathBuf> {
        let is_pinned = self.session.request.sets.contains_key(LIBRARY_SET);
        is_pinned.then(|| Path::new(LIBRARY_SET).join(LIBRARY))
    }

    /// Finds the import of `path` in the file `from`. Returns `None` if the file does not contain
    /// the path as a string literal.
    fn find(&self, from: &Path, path: &str) -> Option<LocatedImport> {
        let scanned = self.scanned.borrow();
        let same = scanned.get(from)?.get(path)?.iter();
        // If a file is imported both as code and as data, it will be parsed, so the code import
        // takes precedence.
        let rank = |found: &&LocatedImport| match found.import.kind {
            Kind::Code => 0,
            Kind::Data => 1,
            Kind::Text => 2,
        };
        same.min_by_key(rank).cloned()
    }

    /// Returns the contents of a file, reading it unless it is already in `self.read`.
    fn load(&self, path: &Path, kind: Kind) -> std::result::Result<Vec<u8>, String> {
        if kind == Kind::Code
            && let Some(bytes) = self.read.borrow_mut().remove(path)
        {
            return Ok(bytes);
        }
        let bytes = self.session.read(path)?;
        if self.counted.borrow_mut().insert(path.to_owned()) {
            self.total_bytes.set(self.total_bytes.get() + bytes.len() as u64);
        }
        if self.total_bytes.get() > TOTAL_BYTES_MAX {
            return Err(format!(
                "the imported files have more than {TOTAL_BYTES_MAX} bytes in total"
            ));
        }
        let text = match kind {
            Kind::Code => text::decode(&bytes).map(|code| text::unix_lines(&code)),
            Kind::Text => text::decode_data(&bytes).map(Into::into),
            Kind::Data => return Ok(bytes),
        };
        text.map(String::into_bytes).map_err(|error| error.to_string())
    }

    /// Resolves an import and scans the file. `kind` is `None` if the kind of import could not be
    /// determined.
    fn resolve_and_scan(
        &self,
        from: &Path,
        path: &str,
        kind: Option<Kind>,
        at: Option<SourceLocation>,
    ) -> Result<SourcePath> {
        let resolved = self.session.resolve(from, path).map_err(|why| {
            self.session.fail_at(at.clone(), Fault::Import { path: path.to_owned(), why })
        })?;
        if let Some(kind @ (Kind::Text | Kind::Data)) = kind {
            return Ok(self.alias(resolved, kind));
        }
        if !self.scanned.borrow().contains_key(&resolved) {
            self.scan(&resolved, path, at, kind.is_some())?;
        }
        if kind.is_some()
            && !self.is_also_data(from, path)
            && watching::is_watched(&self.session.request, &resolved)
        {
            return Ok(self.alias(resolved, Kind::Code));
        }
        Ok(SourcePath::new(SourceFile::new(resolved)))
    }

    /// The evaluator caches one content for each path, but each kind is decoded differently.
    fn alias(&self, resolved: PathBuf, kind: Kind) -> SourcePath {
        let name = SourcePath::new(SourceVirtual(format!("{kind:?} {resolved:?}").into()));
        self.data.borrow_mut().insert(name.to_string(), (resolved, kind));
        name
    }

    fn is_also_data(&self, from: &Path, path: &str) -> bool {
        let scanned = self.scanned.borrow();
        let imports = scanned.get(from).and_then(|imports| imports.get(path));
        imports.into_iter().flatten().any(|found| found.import.kind != Kind::Code)
    }

    /// Checks that a file is safe to parse, and stores its imports.
    fn scan(
        &self,
        path: &Path,
        import: &str,
        at: Option<SourceLocation>,
        will_be_parsed: bool,
    ) -> Result<()> {
        let failed =
            |why| self.session.fail_at(at.clone(), Fault::Import { path: import.to_owned(), why });
        let name = path.to_string_lossy().into_owned();
        let bytes = self.load(path, Kind::Code).map_err(failed)?;
        let text = str::from_utf8(&bytes).map_err(|_| failed("it is not UTF-8".into()))?;
        let imports = nesting::scan(text).map_err(|found| {
            let at = found.at(&name, text);
            self.session.fail_at(Some(at), found.fault())
        })?;
        // A set's main file has an import for each package, so its text must be read only once.
        let mut located = BTreeMap::<String, Vec<LocatedImport>>::new();
        let mut at = SourceLocation::from_byte_offset(name.clone(), text, 0);
        let mut offset = 0;
        for import in imports {
            let next = text.floor_char_boundary(import.byte).max(offset);
            at.advance(&text[offset..next]);
            offset = next;
            let same = located.entry(import.path.clone()).or_default();
            same.push(LocatedImport { import, at: at.clone() });
        }

        self.scanned.borrow_mut().insert(path.to_owned(), located);
        self.read.borrow_mut().insert(path.to_owned(), bytes);
        if will_be_parsed {
            self.session.activity.parsing(name);
        }
        Ok(())
    }
}

impl ImportResolver for Imports {
    fn resolve_from(&self, from: &SourcePath, path: &str) -> Result<SourcePath> {
        if path == LIBRARY {
            if let Some(pinned) = self.pinned_library() {
                self.resolve_and_scan(&pinned, LIBRARY, Some(Kind::Code), None)?;
            }
            return Ok(SourcePath::new(SourceVirtual(LIBRARY.into())));
        }
        let from = project_file(from).unwrap_or(Path::new(""));
        let found = self.find(from, path);
        let kind = found.as_ref().map(|found| found.import.kind);
        self.resolve_and_scan(from, path, kind, found.map(|found| found.at))
    }

    /// Resolves the path of the file to evaluate, which is relative to the root.
    fn resolve(&self, path: &Path) -> Result<SourcePath> {
        self.resolve_and_scan(Path::new(""), &path.to_string_lossy(), Some(Kind::Code), None)
    }

    fn load_file_contents(&self, resolved: &SourcePath) -> Result<Vec<u8>> {
        let alias = self.data.borrow().get(&resolved.to_string()).cloned();
        let is_watched = project_file(resolved).is_none() && matches!(alias, Some((_, Kind::Code)));
        let (path, kind) = if let Some(path) = project_file(resolved) {
            (path.to_owned(), Kind::Code)
        } else if let Some(alias) = alias {
            alias
        } else if let Some(pinned) = self.pinned_library() {
            (pinned, Kind::Code)
        } else {
            return Ok(LIBRARY_TEXT.into());
        };
        let bytes = self.load(&path, kind).map_err(|why| -> Error {
            self.session.fail(Fault::Import { path: path.to_string_lossy().into_owned(), why })
        })?;
        if !is_watched {
            return Ok(bytes);
        }
        watching::load_file(&self.session, path, &String::from_utf8_lossy(&bytes))?;
        Ok(watching::STAND_IN.into())
    }

    fn as_any(&self) -> &dyn Any {
        self
    }

    fn as_any_mut(&mut self) -> &mut dyn Any {
        self
    }
}
