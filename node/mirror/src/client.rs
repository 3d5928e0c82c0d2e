//! Downloads documents and archives from mirrors. A mirror that fails is reported, and the next one
//! is asked.

mod excerpts;
mod feeds;

use std::{
    collections::VecDeque,
    error::Error,
    io::{self, Read},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use fetch::{FetchError, Reply, Web};
use protocol::output::Output;
use store::{AddArchiveError, DiskError, Store};
use trust::{
    group::{Chain, Document, GroupError},
    limits::GROUP_BYTES_MAX,
};

pub use self::{excerpts::LightFeeds, feeds::Wanted};
use crate::{Address, Link, archive_path, document_path, in_parallel, read_limited};

/// Maximum time that a silent mirror delays a request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The rate below which a download moves on to the other mirrors, in bytes per second.
const BRISK_BYTES_PER_SECOND_MIN: u64 = 128 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    Brisk,
    Patient,
}

/// A failure of one mirror.
#[derive(Debug, thiserror::Error)]
#[error("the mirror {mirror} {problem}")]
pub struct Fault {
    pub mirror: Address,
    #[source]
    pub problem: Problem,
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    #[error("is silent")]
    Silent(#[source] Box<FetchError>),
    #[error("lacks `{0}`")]
    Missing(String),
    #[error("sent an invalid `{0}`")]
    Invalid(String, #[source] Box<dyn Error + Send + Sync>),
}

impl Problem {
    fn invalid<E: Into<Box<dyn Error + Send + Sync>>>(path: &str) -> impl Fn(E) -> Self {
        move |error| Self::Invalid(path.into(), error.into())
    }
}

/// A list of mirrors, with open connections.
pub struct Mirrors {
    web: Web,
    /// The mirrors that have answered every request, fastest first.
    answering: Mutex<Vec<Address>>,
    report: Arc<dyn Fn(Fault) + Send + Sync>,
}

impl Mirrors {
    /// `typed` is a mirror that the user has named. Only that one may be in a private network,
    /// unless the settings allow others.
    pub fn new(
        config: &fetch::Config,
        typed: Option<Address>,
        listed: &[String],
        report: Arc<dyn Fn(Fault) + Send + Sync>,
    ) -> Self {
        let config = fetch::Config {
            connect_timeout: config.connect_timeout.min(TIMEOUT),
            stall_timeout: config.stall_timeout.min(TIMEOUT),
            ..config.clone()
        };
        let web = Web::new(&config, typed.iter().map(|it| &it.0));
        let mut all = Vec::from_iter(listed.iter().flat_map(|it| it.parse()));
        all.extend(typed.filter(|typed| !all.contains(typed)));
        Self { web, answering: all.into(), report }
    }

    fn answering(&self) -> MutexGuard<'_, Vec<Address>> {
        self.answering.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn blame(&self, mirror: &Address, problem: Problem) {
        let is_gone = matches!(&problem, Problem::Silent(error) if !matches!(**error, FetchError::Status { .. }));
        if is_gone && self.answering().extract_if(.., |it| it == mirror).count() == 0 {
            return;
        }
        (self.report)(Fault { mirror: mirror.clone(), problem });
    }

    fn open(
        &self,
        mirror: &Address,
        path: &str,
        part: Range<u64>,
        pace: Pace,
    ) -> Result<Reply, Problem> {
        let mut reply = self.web.get(&mirror.join(path), part).map_err(|error| match error {
            // A public bucket answers 403 for a missing file.
            FetchError::Status { status: 403 | 404 | 410 | 416, .. } => {
                Problem::Missing(path.into())
            }
            error => Problem::Silent(error.into()),
        })?;
        if pace == Pace::Brisk {
            reply.bytes_per_second_min = BRISK_BYTES_PER_SECOND_MIN;
        }
        Ok(reply)
    }

    /// Tries the mirrors until an attempt returns `true`. A slow one gets a second attempt after all
    /// others, because the user's own connection may be the cause.
    fn each<E>(
        &self,
        mut attempt: impl FnMut(&Address, Pace) -> Result<Result<bool, Problem>, E>,
    ) -> Result<bool, E> {
        let mirrors = self.answering().clone();
        let pace = if mirrors.len() == 1 { Pace::Patient } else { Pace::Brisk };
        let mut queue = VecDeque::from_iter(mirrors.iter().map(|it| (it, pace)));
        while let Some((mirror, pace)) = queue.pop_front() {
            if !self.answering().contains(mirror) {
                continue;
            }
            let begun = Instant::now();
            match attempt(mirror, pace)? {
                Ok(true) => return Ok(true),
                Ok(false) => {}
                Err(problem) => {
                    self.answering().sort_by_key(|it| it == mirror);
                    match problem {
                        Problem::Invalid(..)
                            if pace == Pace::Brisk && begun.elapsed() >= TIMEOUT =>
                        {
                            queue.push_back((mirror, Pace::Patient))
                        }
                        problem => self.blame(mirror, problem),
                    }
                }
            }
        }
        Ok(false)
    }

    fn read(&self, mirror: &Address, path: &str, limit: u64) -> Result<Vec<u8>, Problem> {
        let mut reply = self.open(mirror, path, 0..u64::MAX, Pace::Brisk)?;
        // Every command waits for these files, so their length earns no time.
        reply.bytes_per_second_min = u64::MAX;
        read_limited(reply, limit).map_err(Problem::invalid(path))
    }

    fn document(&self, mirror: &Address, number: u64) -> Result<Document, Problem> {
        let path = document_path(number);
        let document = Document::parse(&self.read(mirror, &path, GROUP_BYTES_MAX as u64)?)
            .map_err(Problem::invalid(&path))?;
        // An old fork must not stop the group.
        Some(document)
            .filter(|it| it.terms().number == number)
            .ok_or_else(|| Problem::invalid(&path)("it has another number"))
    }

    /// Returns the version that a link pins.
    pub fn pinned(&self, Link { address, version }: &Link) -> Result<Document, Box<Fault>> {
        let checked = self.document(address, version.number).and_then(|document| {
            let other =
                || Problem::invalid(&document_path(version.number))("the link has another hash");
            Some(document).filter(|it| it.acknowledgement() == *version).ok_or_else(other)
        });
        checked.map_err(|problem| Fault { mirror: address.clone(), problem }.into())
    }

    /// Asks every mirror for the next version. Returns `true` if the chain has grown.
    pub fn advance(&self, chain: &mut Chain) -> Result<bool, GroupError> {
        let number = chain.current().terms().number + 1;
        let mirrors = self.answering().clone();
        for (mirror, offer) in
            in_parallel(&mirrors, usize::MAX, |it| (it.clone(), self.document(it, number)))
        {
            match offer.map(|offer| chain.adopt(offer, attest::now())) {
                Ok(Ok(())) | Err(Problem::Missing(_)) => {}
                Ok(Err(fork @ GroupError::Fork(_))) => return Err(fork),
                Ok(Err(error)) => {
                    self.blame(&mirror, Problem::invalid(&document_path(number))(error))
                }
                Err(problem) => self.blame(&mirror, problem),
            }
        }
        Ok(chain.current().terms().number >= number)
    }

    /// Adds an archive to the store. Returns `false` if no mirror has it. `progress` receives the
    /// number of uncompressed bytes.
    pub fn archive(
        &self,
        store: &Store,
        archive: Output,
        progress: &dyn Fn(u64),
    ) -> Result<bool, DiskError> {
        for suffix in [".zst", ""] {
            let path = archive_path(&archive.nar) + suffix;

            let add = |reply: Reply| {
                // A stream can have any number of frames without content.
                let reply = reply.take(archive.size.saturating_add(archive.size / 128 + 1024));
                let from: Box<dyn Read> = match suffix {
                    "" => Box::new(reply),
                    _ => Box::new(zstd::Decoder::new(reply).map_err(AddArchiveError::Source)?),
                };
                store.add_archive(
                    Counted { from, bytes: 0, progress },
                    Some(archive.nar),
                    archive.size,
                )
            };
            let attempt =
                |mirror: &_, pace| match self.open(mirror, &path, 0..u64::MAX, pace).map(add) {
                    Ok(Err(AddArchiveError::Disk(error))) => Err(error),
                    Ok(added) => Ok(added.map(|_| true).map_err(Problem::invalid(&path))),
                    Err(Problem::Missing(_)) => Ok(Ok(false)),
                    Err(problem) => Ok(Err(problem)),
                };
            if self.each(attempt)? {
                return store.share(None, [&archive.nar]).map(|()| true);
            }
        }
        Ok(false)
    }
}

struct Counted<'p> {
    from: Box<dyn Read>,
    bytes: u64,
    progress: &'p dyn Fn(u64),
}

impl Read for Counted<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let len = self.from.read(to)?;
        self.bytes += len as u64;
        (self.progress)(self.bytes);
        Ok(len)
    }
}
