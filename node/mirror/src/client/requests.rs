//! Requests single files, and decides how long each mirror may take.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, BufRead as _, Read},
    ops::Range,
    time::Instant,
};

use fetch::FetchError;
use tracing::debug;

use super::{Fault, Mirrors, Problem, TIMEOUT, lock};
use crate::{Address, HEADS, caching, read_limited};

/// The rate below which a download moves on to the other mirrors, in bytes per second.
const BRISK_BYTES_PER_SECOND_MIN: u64 = 128 << 10;

/// The time that a mirror may take for a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// Every command waits for these files, so their length earns no time.
    News,
    /// A slow mirror is given up in favour of the others.
    Brisk,
    /// Any rate will do, but no pause.
    Slow,
    /// The timeouts and retries of a fetch apply.
    Patient,
}

/// The result of an attempt on one mirror.
pub(super) enum Outcome {
    /// No further mirror is needed.
    Done,
    /// The mirror has done nothing wrong, but the next one is asked too.
    Continue,
    Failed(Problem),
}

/// An answer with which some hosts report a missing file, and others demand a login.
#[derive(Clone)]
pub(super) enum Denial {
    /// The status 403.
    Forbidden,
    Page,
    /// A redirect to the page at this address.
    Redirected(String),
}

pub(super) struct Opened {
    pub(super) body: Box<dyn Read>,
    /// `true` if the body is a range of the file.
    pub(super) is_partial: bool,
}

impl Mirrors {
    /// Reports a problem. A mirror that has not answered at all leaves the list of answering ones.
    pub(super) fn blame(&self, mirror: &Address, problem: Problem) {
        if problem.may_pass() {
            lock(&self.unreached).insert(mirror.clone());
        }
        if matches!(&problem, Problem::Silent(error) if !matches!(**error, FetchError::Status { .. }))
        {
            lock(&self.answering).retain(|other| other != mirror);
        }
        (self.report)(self.fault(mirror, problem));
    }

    /// Adds what is known about a file that a mirror should have, and about the user's login.
    pub(super) fn fault(&self, mirror: &Address, problem: Problem) -> Fault {
        let problem = match problem {
            Problem::Missing(path) => match self.denial(mirror, &path) {
                Some(Denial::Forbidden) => Problem::Forbidden(path),
                Some(Denial::Page) => Problem::Page(path),
                Some(Denial::Redirected(page)) => Problem::Redirected(page),
                None if path == HEADS => Problem::Empty,
                None => Problem::Missing(path),
            },
            other => other,
        };
        let is_denial = matches!(
            problem,
            Problem::Login | Problem::Forbidden(_) | Problem::Page(_) | Problem::Redirected(_)
        );
        let problem = match self.brisk.login_for(&mirror.0).filter(|_| is_denial) {
            Some(delivery) => Problem::DespiteLogin(problem.into(), delivery),
            None => problem,
        };
        Fault { mirror: mirror.clone(), problem }
    }

    pub(super) fn denial(&self, mirror: &Address, path: &str) -> Option<Denial> {
        lock(&self.denials).get(&mirror.join(path)).cloned()
    }

    pub(super) fn open(
        &self,
        mirror: &Address,
        path: &str,
        part: Range<u64>,
        pace: Pace,
    ) -> Result<Opened, Problem> {
        let url = mirror.join(path);
        debug!(host = url.host_str(), path, "requesting a file");
        let missing = || Problem::Missing(path.into());
        if let Some(copy) = url.to_file_path().ok().filter(|_| url.scheme() == "file") {
            return Ok(Opened {
                body: Box::new(File::open(copy).map_err(|_| missing())?),
                is_partial: false,
            });
        }
        let pace = if self.is_patient && pace != Pace::Brisk { Pace::Patient } else { pace };
        let web = if pace == Pace::Patient { &self.patient } else { &self.brisk };
        let offset = part.start;
        let denied = |denial| {
            lock(&self.denials).insert(url.clone(), denial);
            missing()
        };
        let reply =
            if caching::is_final(path) { web.get(&url, part) } else { web.get_current(&url, part) };
        let mut reply = reply.map_err(|error| match error {
            FetchError::Status { status: 401, .. } => Problem::Login,
            // A public bucket answers 403 for a missing file.
            FetchError::Status { status: 403, .. } => denied(Denial::Forbidden),
            FetchError::Status { status: 404 | 410 | 416, .. } => missing(),
            error => Problem::Silent(error.into()),
        })?;
        match pace {
            Pace::News => reply.bytes_per_second_min = u64::MAX,
            Pace::Brisk => reply.bytes_per_second_min = BRISK_BYTES_PER_SECOND_MIN,
            Pace::Slow | Pace::Patient => {}
        }
        let is_partial = reply.is_partial();
        // The middle of a file can look like anything.
        let is_middle = is_partial && offset > 0 || is_later_part(path);
        if !is_middle && is_page(reply.fill_buf().map_err(Problem::invalid(path))?) {
            return Err(denied(reply.redirection().map_or(Denial::Page, Denial::Redirected)));
        }
        Ok(Opened { body: Box::new(reply), is_partial })
    }

    pub(super) fn read(
        &self,
        mirror: &Address,
        path: &str,
        limit: u64,
        pace: Pace,
    ) -> Result<Vec<u8>, Problem> {
        read_limited(self.open(mirror, path, 0..u64::MAX, pace)?.body, limit)
            .map_err(Problem::invalid(path))
    }

    /// Tries the mirrors, and returns `true` as soon as an attempt is [`Outcome::Done`]. A mirror
    /// whose fault may pass gets a second attempt after all others, at the pace `last`.
    ///
    /// An error of `attempt` is a failure of this machine, and ends the search.
    pub(super) fn try_each<E>(
        &self,
        last: Pace,
        mut attempt: impl FnMut(&Address, Pace) -> Result<Outcome, E>,
    ) -> Result<bool, E> {
        let is_patient = self.is_patient || last == Pace::Patient;
        let mirrors = lock(&self.answering).clone();
        let first = if mirrors.len() == 1 { last } else { Pace::Brisk };
        let mut queue = VecDeque::from_iter(mirrors.iter().map(|mirror| (mirror.clone(), first)));
        queue.extend(
            lock(&self.unreached)
                .iter()
                .filter(|mirror| !mirrors.contains(mirror))
                .map(|mirror| (mirror.clone(), last)),
        );
        while let Some((mirror, pace)) = queue.pop_front() {
            let is_gone = pace != Pace::Patient && !lock(&self.answering).contains(&mirror);
            if is_gone || lock(&self.abandoned).contains(&mirror) {
                continue;
            }
            let begun = Instant::now();
            let problem = match attempt(&mirror, pace)? {
                Outcome::Done => return Ok(true),
                Outcome::Continue => continue,
                Outcome::Failed(problem) => problem,
            };
            // The sort is stable, so it only moves this mirror to the end.
            lock(&self.answering).sort_by_key(|other| *other == mirror);
            // The user's own connection may be the slow one.
            let is_slow = matches!(problem, Problem::Broken(..)) && begun.elapsed() >= TIMEOUT;
            if pace != last && problem.may_pass() && (is_patient || is_slow) {
                queue.push_back((mirror, last));
                continue;
            }
            if pace == Pace::Patient && problem.may_pass() {
                lock(&self.abandoned).insert(mirror.clone());
            }
            self.blame(&mirror, problem);
        }
        Ok(false)
    }
}

/// Some hosts send their front page instead of a missing file. Others label every file as HTML, so
/// only the content tells.
fn is_page(start: &[u8]) -> bool {
    let start = start.trim_prefix(b"\xef\xbb\xbf").trim_ascii_start();
    let is_text = |bytes: &[u8; 12]| {
        bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace())
    };
    start.starts_with(b"<") && start.first_chunk().is_some_and(is_text)
}

/// Returns `true` if the connection has caused an error, and not the content.
pub(super) fn is_transfer_error(error: &(dyn std::error::Error + 'static)) -> bool {
    let inner = error.downcast_ref::<io::Error>().and_then(|error| Some(error.get_ref()? as _));
    error.is::<FetchError>()
        || error.downcast_ref().is_some_and(Problem::may_pass)
        || inner.or(error.source()).is_some_and(is_transfer_error)
}

fn is_later_part(path: &str) -> bool {
    path.contains(".zst.") && !path.ends_with(crate::FIRST_PART)
}
