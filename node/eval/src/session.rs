//! The state of an evaluation: its derivations, its sources, and the errors that pass through
//! Jsonnet.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    path::{Path, PathBuf},
    rc::Rc,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use jrsonnet_evaluator::{
    Error, ObjValue,
    error::ErrorKind,
    parser::{Source, SourceFile, SourcePath, Span},
};
use platform::posix::process::{ClockId, clock_gettime};
use protocol::{
    derivation::Derivation,
    glob::Glob,
    id::{DerivationId, NarHash},
    name::Name,
};

use super::{
    FileUse, Pack, Request, SourceUse,
    answers::OpenQuestion,
    error::{EvalError, Fault, SourceLocation, clean},
    record::Record,
};

/// Maximum number of nested calls. Chains of derivations do not count towards this limit, because
/// `handle::resolve` is not recursive.
pub(super) const CALL_DEPTH_MAX: usize = 4000;

/// Maximum number of frames in a trace.
const FRAMES_MAX: usize = 20;

/// Maximum number of characters that are shown on each side of a syntax error.
const CONTEXT_CHARS_MAX: usize = 60;

/// First character of our own error messages while they pass through Jsonnet. It is followed by an
/// index into `Session::failures`.
const MARK: char = '\u{1}';

/// A function that receives the canonical encoding of each new derivation.
pub(super) type OnDerivation = Box<dyn FnMut(&[u8])>;

/// The common part of all handles whose derivations have the same outputs.
#[derive(Clone)]
pub(super) struct Base {
    pub(super) outputs: Rc<BTreeSet<Name>>,
    /// The object that these handles extend. It has all of their fields except the token.
    pub(super) object: ObjValue,
}

/// A value for each path with its `exclude`.
type BySource<T> = RefCell<BTreeMap<(PathBuf, Vec<Glob>), T>>;

/// A fault, with its location if that is known without a trace.
#[derive(Clone)]
struct Failure {
    at: Option<SourceLocation>,
    fault: Fault,
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self { at: None, fault }
    }
}

/// The state of one evaluation.
pub(super) struct Session {
    pub(super) request: Request,
    /// The questions about outputs that have no saved answers.
    pub(super) unbuilt: RefCell<BTreeSet<OpenQuestion>>,
    /// The outputs whose saved answers were used.
    pub(super) reads: RefCell<BTreeSet<super::OutputUse>>,
    /// The fetches of the compilers for which outputs are read.
    pub(super) compilers: RefCell<BTreeSet<DerivationId>>,
    pub(super) notes: RefCell<super::notes::Pending>,
    pub(super) record: RefCell<Record>,
    is_closed: Cell<bool>,
    uses: RefCell<BTreeSet<FileUse>>,
    pub(super) activity: Arc<Activity>,
    pack: Pack,
    /// Called with the canonical encoding of each new derivation.
    on_derivation: RefCell<OnDerivation>,
    /// The derivations that `on_derivation` has got.
    known: RefCell<BTreeSet<DerivationId>>,
    sources: BySource<NarHash>,
    omitted: BySource<Vec<Glob>>,
    bases: RefCell<BTreeMap<BTreeSet<Name>, Base>>,
    failures: RefCell<Vec<Failure>>,
}

impl Session {
    pub(super) fn new(
        request: Request,
        pack: Pack,
        activity: Arc<Activity>,
        on_derivation: OnDerivation,
    ) -> Self {
        Self {
            request,
            unbuilt: RefCell::default(),
            reads: RefCell::default(),
            compilers: RefCell::default(),
            notes: RefCell::default(),
            record: RefCell::default(),
            is_closed: Cell::new(false),
            uses: RefCell::default(),
            activity,
            pack,
            on_derivation: RefCell::new(on_derivation),
            known: RefCell::default(),
            sources: RefCell::default(),
            omitted: RefCell::default(),
            bases: RefCell::default(),
            failures: RefCell::default(),
        }
    }

    /// Ends the evaluation of the request. Values that are examined afterwards send no derivations
    /// and no traces.
    pub(super) fn close(&self) -> Record {
        self.is_closed.set(true);
        self.record.take()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// Returns the id of a derivation. If the derivation is new, passes its encoding to
    /// `on_derivation`.
    pub(super) fn register(&self, derivation: &Derivation) -> DerivationId {
        let (id, encoding) = derivation.id_and_bytes();
        if !self.is_closed() && self.known.borrow_mut().insert(id) {
            self.on_derivation.borrow_mut()(&encoding);
        }
        id
    }

    /// Returns the common part of all handles whose derivations have these outputs. Calls `make` to
    /// create it the first time.
    pub(super) fn base(
        self: &Rc<Self>,
        outputs: BTreeSet<Name>,
        make: fn(&Rc<Self>, &BTreeSet<Name>) -> Base,
    ) -> Base {
        let base = |outputs: &BTreeSet<Name>| make(self, outputs);
        self.bases.borrow_mut().entry(outputs).or_insert_with_key(base).clone()
    }

    /// Returns `exclude` with the paths in a source that the project does not track. A package set has
    /// none.
    pub(super) fn with_omitted(&self, path: &Path, exclude: &[Glob]) -> Result<Vec<Glob>, Fault> {
        if !self.activity.has_parent || !self.request.set_key(path).is_empty() {
            return Ok(exclude.into());
        }
        match self.omitted.borrow_mut().entry((path.into(), exclude.into())) {
            Entry::Occupied(known) => Ok(known.get().clone()),
            Entry::Vacant(unknown) => {
                let patterns = super::omitted::ask_parent(path, exclude)
                    .map_err(|why| Fault::Source { path: path.to_string_lossy().into(), why })?;
                Ok(unknown.insert(patterns).clone())
            }
        }
    }

    /// Returns the NAR hash of a source. Each source is hashed only once. `path` is relative to the
    /// root.
    pub(super) fn pack(&self, path: &Path, exclude: &[Glob]) -> Result<NarHash, Fault> {
        let key = (path.to_owned(), exclude.to_vec());
        if let Some(hash) = self.sources.borrow().get(&key) {
            return Ok(*hash);
        }
        let hash = (self.pack)(&self.request.host_path(path), exclude).map_err(|failed| {
            let inside = failed.path.strip_prefix(&self.request.root).unwrap_or(path);
            Fault::Source { path: inside.to_string_lossy().into_owned(), why: failed.cause }
        })?;
        self.sources.borrow_mut().insert(key, hash);
        Ok(hash)
    }

    /// Resolves a path, and records the result.
    pub(super) fn resolve(&self, from: &Path, path: &str) -> Result<PathBuf, String> {
        let resolved = self.request.resolve(from, path)?;
        let used =
            FileUse::Path { from: from.into(), path: path.into(), resolved: resolved.clone() };
        self.uses.borrow_mut().insert(used);
        Ok(resolved)
    }

    /// Reads a file, and records its hash.
    pub(super) fn read(&self, path: &Path) -> Result<Vec<u8>, String> {
        let bytes = self.request.read(path)?;
        let used = FileUse::Import { path: path.into(), hash: blake3::hash(&bytes).into() };
        self.uses.borrow_mut().insert(used);
        if bytes.contains(&b'\r') {
            let patterns = self.with_omitted(path, &[]).map_err(|fault| fault.to_string())?;
            if patterns.contains(&store::Conversion::UnixLines.pattern(b"")) {
                // As a source, the file is converted in a release too.
                self.pack(path, &patterns).map_err(|fault| fault.to_string())?;
                return Ok(store::Conversion::unix_lines(&bytes));
            }
        }
        Ok(bytes)
    }

    /// Returns all observations about files, beginning with those that are cheapest to check.
    pub(super) fn take_uses(&self) -> Vec<FileUse> {
        self.uses
            .take()
            .into_iter()
            .chain(self.sources().into_iter().map(FileUse::Source))
            .collect()
    }

    /// Returns all sources that were hashed.
    pub(super) fn sources(&self) -> Vec<SourceUse> {
        let sources = self.sources.borrow();
        let used = sources.iter().map(|((path, exclude), hash)| SourceUse {
            path: path.clone(),
            exclude: exclude.iter().map(ToString::to_string).collect(),
            hash: *hash,
        });
        used.collect()
    }

    /// Returns the packages in each source that has any.
    pub(super) fn vendored(&self) -> BTreeMap<NarHash, BTreeSet<super::notes::Declared>> {
        let sources = self.sources.borrow();
        let found = sources.iter().map(|((path, exclude), hash)| {
            (*hash, super::vendored::find(&self.request.host_path(path), exclude))
        });
        found.filter(|(_, packages)| !packages.is_empty()).collect()
    }

    /// Creates an error that can pass through Jsonnet. Its location is the innermost call in the
    /// author's files.
    pub(super) fn fail(&self, fault: Fault) -> Error {
        self.fail_at(None, fault)
    }

    /// Creates an error with an explicit source location.
    pub(super) fn fail_at(&self, at: Option<SourceLocation>, fault: Fault) -> Error {
        self.uses.borrow_mut().insert(FileUse::Failure);
        let mut failures = self.failures.borrow_mut();
        failures.push(Failure { at, fault });
        ErrorKind::RuntimeError(format!("{MARK}{}", failures.len() - 1).into()).into()
    }

    /// Returns the imported file that has this text.
    pub(super) fn file_with(&self, text: &str) -> Option<PathBuf> {
        let has_text = |bytes: Vec<u8>| {
            protocol::text::decode_data(&bytes).is_ok_and(|decoded| decoded == text)
        };
        self.uses.borrow().iter().find_map(|used| match used {
            FileUse::Import { path, .. } if self.request.read(path).is_ok_and(has_text) => {
                Some(path.clone())
            }
            _ => None,
        })
    }

    /// Creates an error about a file of data. It has no trace, because the code is not to blame.
    pub(super) fn fail_in_data(&self, file: &Path, fault: Fault) -> Error {
        self.fail_at(Some(SourceLocation::whole_file(file.to_string_lossy())), fault)
    }

    /// Converts a Jsonnet error to an error that can be shown to the build file's author.
    pub(super) fn explain(&self, error: &Error, attribute: Option<&str>) -> EvalError {
        let mut trace: Vec<String> = Vec::new();
        let mut innermost = None;
        for frame in &error.trace().0 {
            let Some(at) = frame.location.as_ref().and_then(span_location) else {
                continue;
            };
            trace.push(clean(&format!("{at}: {}", frame.desc)));
            innermost.get_or_insert(at);
            if trace.len() == FRAMES_MAX {
                break;
            }
        }
        let Failure { at: known, mut fault } = self.failure(error.error(), attribute);
        if let Fault::Runtime { message, hint } = &mut fault
            && let Some(omitted) = super::omission_hint(self.sources().iter(), message)
        {
            *hint = Some(match hint.take() {
                Some(other) => format!("{omitted}; otherwise, {other}"),
                None => omitted,
            });
        }
        // Only `fail_in_data` blames a whole file.
        if known.as_ref().is_some_and(|at| at.line == 0) {
            trace.clear();
        }
        if let (ErrorKind::ImportSyntaxError { path, .. }, Some(at)) = (error.error(), &known) {
            trace.splice(..0, marked_line(path.code(), at));
        }
        EvalError { at: known.or(innermost), fault: Box::new(fault), trace }
    }

    /// Returns the failure that an error stands for, or translates an error of jrsonnet.
    fn failure(&self, error: &ErrorKind, attribute: Option<&str>) -> Failure {
        let runtime = |message: String, hint: Option<String>| {
            Failure::from(Fault::Runtime {
                message: clean(&message),
                hint: hint.as_deref().map(clean),
            })
        };
        match error {
            ErrorKind::RuntimeError(message) => {
                let number =
                    message.strip_prefix(MARK).and_then(|digits| digits.parse::<usize>().ok());
                match number.and_then(|n| self.failures.borrow().get(n).cloned()) {
                    Some(failure) => failure,
                    None => runtime(message.to_string(), None),
                }
            }
            ErrorKind::ImportSyntaxError { path, error } => {
                let text = path.code();
                let at = SourceLocation::from_byte_offset(
                    display_name(path),
                    text,
                    error.location.offset,
                );
                let found = text.get(error.location.offset..).and_then(|rest| rest.chars().next());
                let found = found.map_or("the end of the file".into(), |next| {
                    format!("`{}`", next.escape_debug())
                });
                let expected = shortened_alternatives(&error.expected.to_string());
                Failure { at: Some(at), fault: Fault::Parse { expected, found } }
            }
            ErrorKind::InfiniteRecursionDetected => {
                Fault::InfiniteRecursion { attribute: attribute.map(str::to_owned) }.into()
            }
            ErrorKind::StackOverflow => Fault::CallsTooDeep { limit: CALL_DEPTH_MAX }.into(),
            ErrorKind::NoSuchField(name, similar) => {
                runtime(format!("no field `{name}`"), suggestion(similar))
            }
            ErrorKind::VariableIsNotDefined(name, similar) => {
                runtime(format!("`{name}` is not defined"), suggestion(similar))
            }
            ErrorKind::ImportBadFileUtf8(path) => {
                let path = path.to_string();
                Fault::Import { path, why: "it is not UTF-8".into() }.into()
            }
            other => {
                let text = other.to_string();
                match text.split_once('\n') {
                    Some((message, rest)) => runtime(message.to_owned(), Some(rest.to_owned())),
                    None => runtime(text, None),
                }
            }
        }
    }
}

/// Returns the line at a location, and below it a mark for the column.
fn marked_line(text: &str, at: &SourceLocation) -> [String; 2] {
    let line = text.lines().nth(at.line as usize - 1).unwrap_or_default();
    let before = (at.column as usize - 1).min(CONTEXT_CHARS_MAX);
    let shown = line.chars().skip(at.column as usize - 1 - before).take(before + CONTEXT_CHARS_MAX);
    [String::from_iter(shown).replace('\t', " "), " ".repeat(before) + "^"]
}

fn suggestion<T: std::fmt::Display>(similar: &[T]) -> Option<String> {
    similar.first().map(|name| format!("did you mean `{name}`?"))
}

/// Shortens the parser's list of expected alternatives.
fn shortened_alternatives(all: &str) -> String {
    let all = all.trim_prefix("one of ");
    let parts: Vec<&str> = all.split(", ").collect();
    match parts.len() {
        0..=7 => all.to_owned(),
        more => format!("{} or {} others", parts[..6].join(", "), more - 6),
    }
}

/// Returns a file's name for use in messages.
fn display_name(source: &Source) -> String {
    match project_file(source.source_path()) {
        Some(path) => path.to_string_lossy().into_owned(),
        None => source.source_path().to_string(),
    }
}

/// Returns the location of a span, or `None` if the span is not in a project file.
pub(super) fn span_location(span: &Span) -> Option<SourceLocation> {
    let Span(source, start, _) = span;
    project_file(source.source_path())?;
    Some(SourceLocation::from_byte_offset(display_name(source), source.code(), *start as usize))
}

/// The current activity of an evaluation. Another thread can read it.
#[derive(Default)]
pub(super) struct Activity {
    /// The file that is being parsed, and the CPU time that had been used before.
    parsing: Mutex<Option<(String, Duration)>>,
    /// `true` in a worker process, whose parent gets reports and answers questions.
    has_parent: bool,
}

impl Activity {
    /// Creates an activity that is also reported on stderr.
    pub(super) fn reporting() -> Self {
        Self { has_parent: true, ..Self::default() }
    }

    /// Records that the parser has started to parse a file.
    pub(super) fn parsing(&self, file: String) {
        if self.has_parent {
            super::stderr::report(&format!("parsing {file}"));
        }
        *self.parsing.lock().unwrap_or_else(PoisonError::into_inner) = Some((file, cpu_time()));
    }

    /// Records that the parser has finished.
    pub(super) fn parsed(&self) {
        let finished = self.parsing.lock().unwrap_or_else(PoisonError::into_inner).take();
        if self.has_parent && finished.is_some() {
            super::stderr::report("");
        }
    }

    /// Returns the file that is being parsed, if that has taken more CPU time than `limit`.
    pub(super) fn parsing_longer_than(&self, limit: Duration) -> Option<String> {
        let parsing = self.parsing.lock().unwrap_or_else(PoisonError::into_inner);
        let (file, before) = parsing.as_ref()?;
        (cpu_time().saturating_sub(*before) > limit).then(|| file.clone())
    }
}

pub(super) fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// Returns the path of the project file that `source` refers to, or `None` for the library.
pub(super) fn project_file(source: &SourcePath) -> Option<&Path> {
    source.downcast_ref::<SourceFile>().map(SourceFile::path)
}
