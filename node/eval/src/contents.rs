//! Reads sources and the outputs of derivations during an evaluation.
//!
//! The evaluator cannot build. If it lacks the answer to a question about an output, its result
//! lists that output. The caller builds the output, saves the answer, and evaluates again.
//!
//! All stores of a user share the answers. One that rests on votes begins with the hash of its
//! archive, and the result of the evaluation lists that hash. The caller must check that its own
//! store and policy give the same one.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
    rc::Rc,
};

use cargo_plan::Outline;
use jrsonnet_evaluator::{Error, ObjValueBuilder, Result, Val, val::ArrValue};
use protocol::{
    id::{DerivationId, NarHash},
    name::Name,
    nar::{Index, Node, NodeId},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    Question, Root,
    error::Fault,
    handle::{self, Token},
    native::Call,
    read::{Fields, describe},
    session::Session,
};

/// Maximum length of a file that is read, and total length of the paths in a tree, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// Length of the text of a NAR hash, in bytes.
const HASH_BYTES: usize = 56;

/// An output that an evaluation has read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutputUse {
    pub derivation: DerivationId,
    pub output: Name,
    question: Question,
    /// The archive, if the answer rests on votes.
    pub voted: Option<NarHash>,
}

impl OutputUse {
    /// Removes the answer, so that the next evaluation asks again.
    pub fn forget(&self, directory: &Path) -> io::Result<()> {
        local::cache::remove(&self.question.path(directory, &self.derivation, &self.output))
    }

    /// Returns `true` unless the answer rests on votes, and has been removed or replaced.
    pub(super) fn is_current(&self, directory: &Path) -> bool {
        let path = self.question.path(directory, &self.derivation, &self.output);
        let mut start = [0; HASH_BYTES];
        self.voted.is_none()
            || fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
                && voted_archive(&start) == self.voted
    }
}

fn voted_archive(answer: &[u8]) -> Option<NarHash> {
    str::from_utf8(answer.get(..HASH_BYTES)?).ok()?.parse().ok()
}

impl Question {
    /// Returns the answer as JSON.
    fn answer(&self, index: &Index, archive: &[u8]) -> Vec<u8> {
        fn json(answer: std::result::Result<impl Serialize, String>) -> Vec<u8> {
            serde_json::to_vec(&answer).expect("an answer has only strings as keys")
        }
        match self {
            Self::Outline => json(Outline::of_archive(index, archive).map_err(|e| e.to_string())),
            Self::Files => json(files(index, archive)),
            Self::Text(path) => json(text(index, archive, path)),
        }
    }

    fn path(&self, directory: &Path, derivation: &DerivationId, output: &Name) -> PathBuf {
        let key = format!("{derivation} {output} {self:?}");
        directory.join(blake3::hash(key.as_bytes()).to_hex().as_str())
    }
}

fn files(index: &Index, archive: &[u8]) -> std::result::Result<Vec<String>, String> {
    let mut files = Vec::new();
    let mut room = BYTES_MAX;
    let mut pending = vec![(String::new(), NodeId::ROOT)];
    while let Some((path, id)) = pending.pop() {
        let Node::Directory(children) = index.node_of(id) else {
            files.extend(path.get(1..).map(String::from));
            continue;
        };
        for child in index.children(children) {
            let path = format!("{path}/{}", String::from_utf8_lossy(index.name(*child, archive)));
            let left = room.checked_sub(path.len());
            room = left.ok_or_else(|| format!("the paths exceed {BYTES_MAX} bytes"))?;
            pending.push((path, *child));
        }
    }
    files.sort_unstable();
    Ok(files)
}

fn text<'a>(index: &Index, archive: &'a [u8], path: &str) -> std::result::Result<&'a str, String> {
    let is_file = |id: &NodeId| matches!(index.node_of(*id), Node::File { .. });
    let file = index.lookup(path.as_bytes(), archive).filter(is_file);
    match file.and_then(|id| index.content(id, archive)) {
        None => Err(format!("there is no file `{path}`")),
        Some(bytes) if bytes.len() > BYTES_MAX => {
            Err(format!("`{path}` exceeds {BYTES_MAX} bytes"))
        }
        Some(bytes) => str::from_utf8(bytes).map_err(|_| format!("`{path}` is not UTF-8")),
    }
}

/// Saves the answer for a root of an incomplete evaluation in [`super::Request::outlines`].
pub fn save_answer(directory: &Path, root: &Root, archive: &store::Archive) -> io::Result<()> {
    save_voted_answer(directory, root, archive, None)
}

/// Like [`save_answer`]. `voted` is the hash of the archive, unless local builds alone led to it.
pub fn save_voted_answer(
    directory: &Path,
    root: &Root,
    archive: &store::Archive,
    voted: Option<NarHash>,
) -> io::Result<()> {
    let (Some(question), Some(output)) = (&root.question, &root.output) else { return Ok(()) };
    fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    voted.map_or(Ok(()), |nar| write!(file, "{nar}"))?;
    file.write_all(&question.answer(archive.index(), archive.bytes()))?;
    file.persist(question.path(directory, &root.derivation, output))?;
    Ok(())
}

fn failed(session: &Session, function: &str, why: impl std::fmt::Display) -> Error {
    session.fail(Fault::Runtime { message: format!("{function}: {why}"), hint: None })
}

/// Answers a question about a handle. Returns `None` if the handle must be built first.
pub(super) fn ask<T: DeserializeOwned>(
    session: &Session,
    function: &str,
    handle: &Val,
    question: Question,
) -> Result<Option<T>> {
    let fail = |why: &dyn std::fmt::Display| failed(session, function, why);
    let Some(token) = handle::token(handle)? else {
        let found = describe(handle);
        return Err(fail(&format!("`src` must be a source or a derivation, not {found}")));
    };
    let parse =
        |json: Vec<u8>| serde_json::from_slice::<std::result::Result<T, String>>(&json).ok();
    let answer = if let Token::Source(source) = &token {
        // This makes the evaluation depend on the files.
        handle::pack(session, source)?;
        let mut archive = Vec::new();
        let path = session.request.host_path(&source.path);
        store::pack(&path, &source.exclude, &mut archive).map_err(|e| fail(&e))?;
        parse(question.answer(&Index::read(&archive).map_err(|e| fail(&e))?, &archive))
    } else {
        let (node, output) = token.output().map_err(|e| fail(&e))?.expect("it is not a source");
        let derivation = handle::resolve(session, node)?;
        let Some(directory) = &session.request.outlines else { return Ok(None) };
        let mut saved =
            fs::read(question.path(directory, &derivation, &output)).unwrap_or_default();
        let voted = voted_archive(&saved);
        let answer = parse(saved.split_off(voted.map_or(0, |_| HASH_BYTES)));
        match answer {
            None => session.unbuilt.borrow_mut().insert((derivation, output, question)),
            Some(_) => {
                session.reads.borrow_mut().insert(OutputUse { derivation, output, question, voted })
            }
        };
        answer
    };
    answer.transpose().map_err(|why| fail(&format!("{why} in {}", token.described())))
}

fn require<T: DeserializeOwned>(
    session: &Session,
    function: &str,
    call: &Call<'_>,
    question: Question,
) -> Result<T> {
    let answer = ask(session, function, &call.value(0)?, question)?;
    answer.ok_or_else(|| failed(session, function, "outputs of derivations cannot be read here"))
}

/// Returns the arguments from `first` on, as fields with the given names.
fn arguments<'s>(
    session: &'s Session,
    function: &'s str,
    call: &Call<'_>,
    first: usize,
    names: &[&str],
) -> Result<Fields<'s>> {
    let mut args = ObjValueBuilder::new();
    for (number, name) in (first..).zip(names) {
        args.field(*name).value(call.value(number)?);
    }
    Fields::new(session, function, args.build(), names)
}

/// Implements `glob(src, patterns, exclude=[])`.
pub(super) fn glob(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let args = arguments(session, "glob", call, 1, &["patterns", "exclude"])?;
    let (patterns, exclude) = (args.globs("patterns")?, args.globs("exclude")?);
    let mut files: Vec<String> = require(session, "glob", call, Question::Files)?;
    files.retain(|path| {
        let matches = |glob: &protocol::glob::Glob| glob.matches(path.as_bytes());
        patterns.iter().any(matches) && !exclude.iter().any(matches)
    });
    Ok(Val::Arr(ArrValue::eager(files.into_iter().map(Val::from).collect())))
}

/// Implements `read(src, path)`.
pub(super) fn read(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let path = arguments(session, "read", call, 1, &["path"])?.text("path")?;
    require::<String>(session, "read", call, Question::Text(path)).map(Val::from)
}

/// Implements `parseToml(text)`.
pub(super) fn parse_toml(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let text = arguments(session, "parseToml", call, 0, &["text"])?.text("text")?;
    let fail = |why: String| failed(session, "parseToml", why);
    let json = cargo_plan::parse_toml(&text).map_err(fail)?.to_string();
    serde_json::from_slice(json.as_bytes()).map_err(|e| fail(e.to_string()))
}
