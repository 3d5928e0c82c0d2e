//! Reads from mirrors. A mirror that fails is reported, and the next one is asked.

mod actions;
mod archives;
pub mod envelopes;
mod excerpts;
mod feeds;
mod requests;
mod segments;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use fetch::{
    FetchError, Web,
    logins::{Delivery, Logins, Source, VARIABLE},
};
use trust::{
    group::{Chain, Document, GroupError},
    limits::GROUP_BYTES_MAX,
};
use url::Url;

use self::requests::{Denial, Outcome, Pace};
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
    #[error("has no votes yet")]
    Empty,
    #[error("sends a web page instead of `{0}`")]
    Page(String),
    /// The mirror sends its visitors to this address, perhaps to sign in.
    #[error("redirects to the web page {0}")]
    Redirected(String),
    /// The mirror has denied a file, and the user has a login for it.
    #[doc(hidden)]
    #[error("{0}, {fate}", fate = describe(*.1))]
    DespiteLogin(Box<Problem>, Delivery),
}

fn describe(delivery: Delivery) -> String {
    match delivery {
        Delivery::Sent(Source::Store) => "although your stored login was sent".into(),
        Delivery::Sent(Source::Variable) => format!("although the login from {VARIABLE} was sent"),
        Delivery::Withheld => "and your login passes a proxy only with https".into(),
    }
}

impl Problem {
    /// Returns a function that blames an error on the file at `path`, or else on its transfer.
    fn invalid<E: Into<Box<dyn Error + Send + Sync>>>(path: &str) -> impl Fn(E) -> Self {
        move |error| match error.into() {
            error if requests::is_transfer_error(&*error) => Self::Broken(path.into(), error),
            error => Self::Invalid(path.into(), error),
        }
    }

    /// Returns `true` if the mirror may have what it has not sent.
    fn may_pass(&self) -> bool {
        match self {
            Self::Silent(error) => !matches!(**error, FetchError::PrivateHost { .. }),
            Self::Broken(..) | Self::Lagging(_) | Self::Login => true,
            Self::DespiteLogin(problem, _) => problem.may_pass(),
            Self::Missing(_)
            | Self::Invalid(..)
            | Self::Forbidden(_)
            | Self::Empty
            | Self::Page(_)
            | Self::Redirected(_) => false,
        }
    }
}

/// A list of mirrors, with open connections.
pub struct Mirrors {
    /// The client with short timeouts and without retries.
    brisk: Web,
    /// The client with the timeouts and retries of a fetch.
    patient: Web,
    /// `true` if the command cannot go on without news.
    is_patient: bool,
    /// The mirrors that have answered every request, fastest first.
    answering: Mutex<Vec<Address>>,
    /// The mirrors with a fault that may pass.
    unreached: Mutex<BTreeSet<Address>>,
    /// The mirrors whose fault has outlasted all retries.
    abandoned: Mutex<BTreeSet<Address>>,
    /// The files that count as missing, although their mirror may only have denied them.
    denials: Mutex<BTreeMap<Url, Denial>>,
    /// Two different versions of the group with the same number.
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
        let url = copy.and_then(|directory| Url::from_directory_path(directory).ok());
        lock(&self.answering).extend(url.map(Address));
        Self { is_patient, ..self }
    }

    /// Returns a mirror that may have votes or archives which it has not sent.
    pub fn unreached(&self) -> Option<Address> {
        lock(&self.unreached).first().cloned()
    }

    /// Returns `true` if no mirror works.
    pub fn is_cut_off(&self) -> bool {
        let unreached = lock(&self.unreached).clone();
        !unreached.is_empty()
            && lock(&self.answering).iter().all(|mirror| unreached.contains(mirror))
    }

    /// Returns the first of a version's mirrors that serves it. Reports no fault.
    pub fn first_with(&self, document: &Document) -> Option<Address> {
        let answering = lock(&self.answering).clone();
        let mut listed = document.terms().mirrors.iter().flat_map(|text| text.parse());
        listed.find(|mirror| {
            answering.contains(mirror)
                && self
                    .document(mirror, document.terms().number, Pace::News)
                    .is_ok_and(|served| served.id() == document.id())
        })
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
        Self::within(TIMEOUT, config, typed, listed, report)
    }

    /// Like [`Mirrors::new`], with the time after which a silent mirror is given up.
    #[doc(hidden)]
    pub fn within(
        timeout: Duration,
        config: &fetch::Config,
        typed: Option<Address>,
        listed: &[String],
        report: Arc<dyn Fn(Fault) + Send + Sync>,
    ) -> Self {
        let brisk = fetch::Config {
            connect_timeout: config.connect_timeout.min(timeout),
            stall_timeout: config.stall_timeout.min(timeout),
            retries: 0,
            ..config.clone()
        };
        let web = |config| Web::new(config, typed.iter().map(|Address(url)| url));
        let brisk = web(&brisk);
        let patient = web(config);
        let mut all = Vec::from_iter(listed.iter().flat_map(|text| text.parse()));
        all.extend(typed.filter(|typed| !all.contains(typed)));
        Self {
            brisk,
            patient,
            is_patient: false,
            answering: all.into(),
            unreached: Mutex::default(),
            abandoned: Mutex::default(),
            denials: Mutex::default(),
            split: Mutex::default(),
            report,
        }
    }

    fn document(&self, mirror: &Address, number: u64, pace: Pace) -> Result<Document, Problem> {
        let path = document_path(number);
        let document = Document::parse(&self.read(mirror, &path, GROUP_BYTES_MAX as u64, pace)?)
            .map_err(Problem::invalid(&path))?;
        // An old fork must not stop the group.
        if document.terms().number != number {
            return Err(Problem::invalid(&path)("it has another number"));
        }
        Ok(document)
    }

    /// Returns the version that a link pins.
    pub fn pinned(&self, Link { address, version }: &Link) -> Result<Document, Box<Fault>> {
        let problem = match self.document(address, version.number, Pace::Patient) {
            Ok(document) if document.acknowledgement() == *version => return Ok(document),
            Ok(_) => Problem::invalid(&document_path(version.number))("the link has another hash"),
            Err(problem) => problem,
        };
        Err(self.fault(address, problem).into())
    }

    /// Asks every mirror for the next version. Returns `true` if the chain has grown.
    pub fn advance(&self, chain: &mut Chain) -> Result<bool, GroupError> {
        let number = chain.current().terms().number + 1;
        let mirrors = lock(&self.answering).clone();
        let offers = in_parallel(&mirrors, usize::MAX, |mirror| {
            (mirror.clone(), self.document(mirror, number, Pace::News))
        });
        for (mirror, offer) in offers {
            let document = match offer {
                Ok(document) => document,
                Err(Problem::Missing(_)) => continue,
                Err(problem) => {
                    self.blame(&mirror, problem);
                    continue;
                }
            };
            match chain.adopt(document.clone(), attest::now()) {
                Ok(()) => {}
                Err(fork @ GroupError::Fork(_)) => {
                    *lock(&self.split) = Some([chain.current().clone(), document]);
                    return Err(fork);
                }
                Err(error) => self.blame(&mirror, Problem::invalid(&document_path(number))(error)),
            }
        }
        Ok(chain.current().terms().number >= number)
    }
}
