//! Client errors: the owner cannot be reached, or has not carried out a request.

use std::error::Error;

/// An error that can occur during a request to the store's owner.
#[derive(Debug, thiserror::Error)]
pub enum ServedError {
    /// The connection was repeatedly closed before a response arrived. The request may or may not
    /// have been carried out.
    #[error("the process that has the store open keeps disconnecting; run the command again")]
    Disconnected,
    /// The response is invalid, or does not match the request.
    #[error("invalid response from the running node; restart it and try again")]
    InvalidResponse,
    #[error("the latest statements of this key were lost in a repair of the journal")]
    FeedShortened,
    /// The request is too long.
    #[error("the request is too long: the running node accepts at most {limit} bytes")]
    TooLong {
        /// Maximum length of a request, in bytes.
        limit: usize,
    },
    /// The owner has reported an error.
    #[error(transparent)]
    Failed(#[from] RemoteError),
}

/// The text of an error reported by the owner, along with the error's causes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct RemoteError {
    fault: Fault,
    text: String,
    source: Option<Box<RemoteError>>,
}

/// The kind of error that the owner reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The owner refused the request because it is invalid.
    Refused,
    /// The index failed. It can be rebuilt.
    Index,
    Damage,
    Disk,
    /// The disk is full, or a quota is exhausted.
    Full,
}

/// An error that can occur while connecting to the store's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// The owner uses a different version of the protocol.
    #[error(
        "the node uses protocol version {owner}, but this command needs version {ours}; restart the node"
    )]
    Version {
        /// The owner's protocol version.
        owner: u32,
        /// The protocol version of this process.
        ours: u32,
    },
    /// The owner already has the maximum number of clients.
    #[error("the node already serves its maximum of {limit} processes")]
    Full {
        /// Maximum number of clients.
        limit: u32,
    },
    /// The owner runs as a different user.
    #[error("the node belongs to another user")]
    User,
}

/// Maximum number of messages in an error chain, including the top-level message.
pub(crate) const ERROR_TEXTS_MAX: usize = 16;

/// Maximum length of each message, in bytes. Longer messages are truncated.
pub(crate) const ERROR_TEXT_BYTES_MAX: usize = 4096;

impl RemoteError {
    pub(crate) fn new(fault: Fault, error: &dyn Error) -> Self {
        let mut texts = Vec::new();
        let mut next = Some(error);
        while let Some(error) = next.filter(|_| texts.len() < ERROR_TEXTS_MAX) {
            let mut text = error.to_string();
            text.truncate(text.floor_char_boundary(ERROR_TEXT_BYTES_MAX));
            texts.push(text);
            next = error.source();
        }
        Self::from_texts(fault, texts).unwrap_or(Self { fault, text: String::new(), source: None })
    }

    /// Creates an error from a list that holds the top-level message followed by one message per
    /// cause. Returns `None` if `texts` is empty.
    pub(crate) fn from_texts(fault: Fault, texts: Vec<String>) -> Option<Self> {
        let nest =
            |source: Option<Self>, text| Some(Self { fault, text, source: source.map(Box::new) });
        texts.into_iter().rev().fold(None, nest)
    }

    pub(crate) fn texts(&self) -> Vec<&str> {
        std::iter::successors(Some(self), |error| error.source.as_deref())
            .map(|error| &error.text[..])
            .collect()
    }

    /// Returns the error kind.
    pub fn fault(&self) -> Fault {
        self.fault
    }
}

impl Fault {
    pub(crate) fn from_byte(byte: u8) -> Option<Self> {
        let all = [Self::Refused, Self::Index, Self::Damage, Self::Disk, Self::Full];
        all.into_iter().find(|fault| *fault as u8 == byte)
    }
}

impl ServedError {
    /// Returns the kind of error that the owner reported, or `None` if the owner did not report
    /// one.
    pub fn fault(&self) -> Option<Fault> {
        match self {
            Self::Failed(remote) => Some(remote.fault),
            Self::Disconnected
            | Self::FeedShortened
            | Self::InvalidResponse
            | Self::TooLong { .. } => None,
        }
    }

    /// Returns `true` if the error affects only the requested fact, which means that other facts
    /// may still be readable.
    pub(crate) fn affects_single_fact(&self) -> bool {
        matches!(self.fault(), Some(Fault::Damage | Fault::Disk))
    }
}
