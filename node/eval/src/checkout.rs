//! Commits of Git repositories as sources.
//!
//! A lock file has no hash for a commit that a fetch could check. The evaluation therefore fails
//! with the commit's address. The caller adds its files to [`crate::Request::sets`], and tries again.

use std::rc::Rc;

use jrsonnet_evaluator::{Result, Val};

use super::{
    EvalError, Fault,
    handle::{self, Token},
    native::Call,
    session::Session,
};

// The reasons in `Fault::Source` by which `Wanted::from_error` recognizes a missing commit.
const FOR_PROJECT: &str = "the project's Git dependency has not been fetched";
const FOR_OTHER: &str = "the Git dependency has not been fetched";

/// A commit that an evaluation needs.
pub struct Wanted {
    pub url: String,
    pub commit: String,
    /// `false` if a package set or a fetched file names the commit.
    pub is_named_by_project: bool,
}

impl Wanted {
    /// Parses `git+URL[?QUERY]#COMMIT`, the form in `Cargo.lock`.
    fn parse(origin: &str, is_named_by_project: bool) -> Option<Self> {
        let (url, commit) = origin.strip_prefix("git+")?.rsplit_once('#')?;
        let url = url.split('?').next()?.into();
        let is_commit = commit.len() == 40 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_commit.then(|| Self { url, commit: commit.into(), is_named_by_project })
    }

    pub fn from_error(error: &EvalError) -> Option<Self> {
        match &*error.fault {
            Fault::Source { path, why } if why == FOR_PROJECT || why == FOR_OTHER => {
                Self::parse(path, why == FOR_PROJECT)
            }
            _ => None,
        }
    }

    /// Returns the key of the set with the commit's files. No lock file can name it.
    pub fn key(&self) -> String {
        format!("@@git-{}", self.commit)
    }
}

/// Implements `checkout(origin, namedBy)`. `namedBy` is the source with the lock file.
pub(super) fn source(session: &Rc<Session>, call: &Call<'_>) -> Result<Val> {
    let origin = call.value(0)?.to_string()?.to_string();
    let is_named_by_project = matches!(
        handle::token(&call.value(1)?)?,
        Some(Token::Source(named_by)) if session.request.set_key(&named_by.path).is_empty()
    );
    let why = match Wanted::parse(&origin, is_named_by_project).map(|wanted| wanted.key()) {
        Some(key) if session.request.sets.contains_key(&key) => {
            return Ok(handle::source(session, call.at, key.into(), Vec::new(), false));
        }
        Some(_) if is_named_by_project => FOR_PROJECT,
        Some(_) => FOR_OTHER,
        None => "`Cargo.lock` has neither its checksum nor its commit",
    };
    Err(session.fail(Fault::Source { path: origin, why: why.into() }))
}
