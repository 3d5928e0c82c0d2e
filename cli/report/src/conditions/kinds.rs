//! The kinds of condition, with their names and their severity.

use std::fmt::Display;

/// The outages come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Store,
    Key,
    FullDisk,
    Expired,
    Split,
    NoQuorum,
    Archives,
    Duty,
    LowDisk,
    Expiring,
    QuorumEnding,
    Package,
    Set,
    Agreement,
    Compiler,
    Clock,
    Network,
    Executable,
    Approval,
    Dissent,
}

impl Kind {
    pub const ALL: [Self; 20] = [
        Self::Store,
        Self::Key,
        Self::FullDisk,
        Self::Expired,
        Self::Split,
        Self::NoQuorum,
        Self::Archives,
        Self::Duty,
        Self::LowDisk,
        Self::Expiring,
        Self::QuorumEnding,
        Self::Package,
        Self::Set,
        Self::Agreement,
        Self::Compiler,
        Self::Clock,
        Self::Network,
        Self::Executable,
        Self::Approval,
        Self::Dissent,
    ];

    /// Returns the name in the metrics and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Store => "store",
            Self::Key => "key",
            Self::FullDisk => "full_disk",
            Self::Expired => "expired",
            Self::Split => "split",
            Self::NoQuorum => "no_quorum",
            Self::Archives => "archives",
            Self::Duty => "duty",
            Self::LowDisk => "low_disk",
            Self::Expiring => "expiring",
            Self::QuorumEnding => "quorum_ending",
            Self::Package => "package",
            Self::Set => "set",
            Self::Agreement => "agreement",
            Self::Compiler => "compiler",
            Self::Clock => "clock",
            Self::Network => "network",
            Self::Executable => "executable",
            Self::Approval => "approval",
            Self::Dissent => "dissent",
        }
    }

    /// Returns `true` if the node or its group does not do its work, so that `/health` fails.
    pub fn is_outage(self) -> bool {
        self < Self::LowDisk
    }

    /// Returns `true` if the condition lasts until a person has judged the matter.
    pub fn needs_decision(self) -> bool {
        matches!(self, Self::Approval | Self::Dissent)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub kind: Kind,
    /// Tells the conditions of one kind apart. Unlike the text, it stays while the condition lasts.
    pub subject: String,
    /// The fact, and after a semicolon the remedy.
    pub text: String,
}

impl Condition {
    pub fn new(kind: Kind, fact: impl Display, remedy: impl Display) -> Self {
        Self { kind, subject: String::new(), text: format!("{fact}; {remedy}") }
    }

    #[must_use]
    pub fn about(self, subject: impl Display) -> Self {
        Self { subject: subject.to_string(), ..self }
    }

    /// Returns a text without paths, addresses or names, because `/health` needs no login.
    pub fn public_text(&self) -> String {
        let fact = match self.kind {
            Kind::Store => "the key or the store cannot be read",
            Kind::NoQuorum => "the group has no quorum, so it accepts nothing",
            Kind::Duty => "the node cannot do one of its duties",
            Kind::QuorumEnding => "the group's quorum is about to expire",
            Kind::Package => "a package fails, or is not accepted",
            Kind::Set => "a package set needs a review",
            Kind::Agreement => "users wait for members to approve or acknowledge a version",
            Kind::Clock => "a clock is wrong",
            Kind::Network => "the network has a fault",
            Kind::Dissent => "builders dissent, or have equivocated",
            Kind::Key
            | Kind::FullDisk
            | Kind::Expired
            | Kind::Split
            | Kind::Archives
            | Kind::LowDisk
            | Kind::Expiring
            | Kind::Compiler
            | Kind::Executable
            | Kind::Approval => return self.text.clone(),
        };
        format!("{fact}; run `assize doctor`")
    }
}
