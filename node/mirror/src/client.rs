//! Reads from mirrors. A mirror that fails is reported, and the next one is asked.

mod archives;
mod excerpts;
mod feeds;
mod requests;

use std::{
    collections::BTreeSet,
    error::Error,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use fetch::{FetchError, Web, logins::Logins};
use trust::{
    group::{Chain, Document, GroupError},
    limits::GROUP_BYTES_MAX,
};

use self::requests::Pace;
pub use self::{excerpts::LightFeeds, feeds::Wanted};
use crate::{Address, Link, document_path, in_parallel};

/// Maximum time that a silent mirror delays a command that may not need it.
const TIMEOUT: Duration = Duration::from_secs(5);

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
    #[error("has not sent all of `{0}`")]
    Broken(String, #[source] Box<dyn Error + Send + Sync>),
    #[error("has an older `{0}` than it announces, probably in a cache")]
    Lagging(String),
    #[error("needs a login (status 401)")]
    Login,
    #[error("lacks `{0}`, or refuses it (status 403)")]
    Forbidden(String),
}

impl Problem {
    fn invalid<E: Into<Box<dyn Error + Send + Sync>>>(path: &str) -> impl Fn(E) -> Self {
        move |error| match error.into() {
            error if requests::is_of_transfer(&*error) => Self::Broken(path.into(), error),
            error => Self::Invalid(path.into(), error),
        }
    }

    /// Returns `true` if the mirror may have what it has not sent.
    fn may_pass(&self) -> bool {
        match self {
            Self::Silent(error) => !matches!(**error, FetchError::PrivateHost { .. }),
            Self::Broken(..) | Self::Lagging(_) | Self::Login => true,
            Self::Missing(_) | Self::Invalid(..) | Self::Forbidden(_) => false,
        }
    }
}

/// A list of mirrors, with open connections.
pub struct Mirrors {
    brisk: Web,
    patient: Web,
    /// `true` if the command cannot go on without news.
    is_patient: bool,
    /// The mirrors that have answered every request, fastest first.
    answering: Mutex<Vec<Address>>,
    /// The mirrors with a fault that may pass.
    unreached: Mutex<BTreeSet<Address>>,
    /// The mirrors whose fault has outlasted all retries.
    abandoned: Mutex<BTreeSet<Address>>,
    /// The mirrors that have answered with status 403.
    forbidding: Mutex<BTreeSet<Address>>,
    split: Mutex<Option<[Document; 2]>>,
    report: Arc<dyn Fn(Fault) + Send + Sync>,
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

#[doc(hidden)]
impl Mirrors {
    /// `copy` is the absolute path of a directory that serves as a further mirror.
    #[must_use]
    pub fn with(mut self, logins: &Logins, copy: Option<&Path>, is_patient: bool) -> Self {
        self.brisk.log_in(logins);
        self.patient.log_in(logins);
        lock(&self.answering)
            .extend(copy.and_then(|it| url::Url::from_directory_path(it).ok()).map(Address));
        Self { is_patient, ..self }
    }

    /// Returns a mirror that may have votes or archives which it has not sent.
    pub fn unreached(&self) -> Option<Address> {
        lock(&self.unreached).first().cloned()
    }

    /// Returns `true` if no mirror works.
    pub fn is_cut_off(&self) -> bool {
        let unreached = lock(&self.unreached).clone();
        !unreached.is_empty() && lock(&self.answering).iter().all(|it| unreached.contains(it))
    }

    /// Returns the two versions for which [`Mirrors::advance`] has failed.
    pub fn split(&self) -> Option<[Document; 2]> {
        lock(&self.split).clone()
    }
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
        let brisk = fetch::Config {
            connect_timeout: config.connect_timeout.min(TIMEOUT),
            stall_timeout: config.stall_timeout.min(TIMEOUT),
            retries: 0,
            ..config.clone()
        };
        let [brisk, patient] =
            [&brisk, config].map(|it| Web::new(it, typed.iter().map(|it| &it.0)));
        let mut all = Vec::from_iter(listed.iter().flat_map(|it| it.parse()));
        all.extend(typed.filter(|typed| !all.contains(typed)));
        Self {
            brisk,
            patient,
            is_patient: false,
            answering: all.into(),
            unreached: Mutex::default(),
            abandoned: Mutex::default(),
            forbidding: Mutex::default(),
            split: Mutex::default(),
            report,
        }
    }

    fn document(&self, mirror: &Address, number: u64, pace: Pace) -> Result<Document, Problem> {
        let path = document_path(number);
        let document = Document::parse(&self.read(mirror, &path, GROUP_BYTES_MAX as u64, pace)?)
            .map_err(Problem::invalid(&path))?;
        // An old fork must not stop the group.
        Some(document)
            .filter(|it| it.terms().number == number)
            .ok_or_else(|| Problem::invalid(&path)("it has another number"))
    }

    /// Returns the version that a link pins.
    pub fn pinned(&self, Link { address, version }: &Link) -> Result<Document, Box<Fault>> {
        let checked = self.document(address, version.number, Pace::Patient).and_then(|document| {
            let other =
                || Problem::invalid(&document_path(version.number))("the link has another hash");
            Some(document).filter(|it| it.acknowledgement() == *version).ok_or_else(other)
        });
        let checked = checked.map_err(|problem| match problem {
            Problem::Missing(path) => self.lacking(address, path),
            problem => problem,
        });
        checked.map_err(|problem| Fault { mirror: address.clone(), problem }.into())
    }

    /// Asks every mirror for the next version. Returns `true` if the chain has grown.
    pub fn advance(&self, chain: &mut Chain) -> Result<bool, GroupError> {
        let number = chain.current().terms().number + 1;
        let mirrors = lock(&self.answering).clone();
        for (mirror, offer) in in_parallel(&mirrors, usize::MAX, |it| {
            (it.clone(), self.document(it, number, Pace::News))
        }) {
            match offer.map(|offer| (chain.adopt(offer.clone(), attest::now()), offer)) {
                Ok((Ok(()), _)) | Err(Problem::Missing(_)) => {}
                Ok((Err(fork @ GroupError::Fork(_)), offer)) => {
                    *lock(&self.split) = Some([chain.current().clone(), offer]);
                    return Err(fork);
                }
                Ok((Err(error), _)) => {
                    self.blame(&mirror, Problem::invalid(&document_path(number))(error))
                }
                Err(problem) => self.blame(&mirror, problem),
            }
        }
        Ok(chain.current().terms().number >= number)
    }
}
