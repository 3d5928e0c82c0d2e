//! Creates the client of the store's group, and translates its events and errors.

use std::sync::Arc;

use futures::future::LocalBoxFuture;
use sync::{
    Author, Cancellation, GroupClient, GroupFiles, NodeGuard, Observer, Settings, Terms, Unreached,
};
use trust::group::Document;

use crate::further_groups;
use crate::machine::{
    Call, Error, Event, Frontend, Machine, MemberError, Result, error::extra::ExtraError,
    notice::Notice, request::Limit,
};

impl Machine {
    /// Returns the last known version of the group that the store has joined.
    pub fn group(&self) -> Result<Option<Document>> {
        Ok(self.group_files().document()?)
    }

    #[doc(hidden)]
    pub fn group_files(&self) -> GroupFiles {
        GroupFiles { directory: self.home().into(), home: self.home().into() }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn keep_node(&self) -> NodeGuard {
        self.peers.keep_node()
    }
}

impl Call {
    /// Returns the group's client, with the user's settings and the terms of this call.
    #[doc(hidden)]
    pub fn client(&self) -> Result<GroupClient> {
        let whole = self.machine.whole_config()?;
        let config = whole.config();

        let mut client = self.judging_client(self.request.policy.clone().or(config.policy))?;
        client.settings = Settings {
            offline: self.request.offline,
            fetch: config.fetch,
            network: config.network,
            mirror_copy: self.request.mirror_copy.clone(),
            full_graph: whole.full_graph,
        };
        Ok(client)
    }

    /// Like [`Call::offline_client`], for counting votes by a policy.
    pub(crate) fn judging_client(&self, policy: Option<serde_json::Value>) -> Result<GroupClient> {
        let mut client = self.offline_client().with_policy(policy);
        client.terms.own_signers = self.machine.own_signers()?;
        // A member must execute each step itself, in the store whose key signs.
        if !self.request.is_for_others {
            client.terms.other_stores =
                further_groups::other_stores_with_executions(self.machine.home())?;
        }
        Ok(client)
    }

    /// Returns a client that reads no settings, so that a user can repair broken ones.
    pub(crate) fn offline_client(&self) -> GroupClient {
        let Self { machine, request } = self;
        let author = request.author.as_ref();
        GroupClient {
            files: machine.group_files(),
            cache: machine.cache().clone(),
            settings: Settings { offline: true, ..Settings::default() },
            terms: Terms {
                is_binding: request.is_binding,
                is_for_others: request.is_for_others,
                takes_due_set: request.is_for_others || request.reading.no_substitute,
                is_installing: request.is_installing,
                author: author.map(|link| Author { key: link.key, address: link.address.clone() }),
                ..Terms::default()
            },
            peers: machine.peers.clone(),
            state: request.sync_state.clone(),
            observer: Arc::new(Relay {
                frontend: machine.frontend.clone(),
                limit: request.limit.clone(),
            }),
        }
    }
}

/// Passes a client's events to the front end.
struct Relay {
    frontend: Arc<dyn Frontend>,
    limit: Limit,
}

impl Observer for Relay {
    fn notify(&self, event: sync::Event<'_>) {
        let frontend = &self.frontend;
        match event {
            sync::Event::Interrupted => frontend.notify(Event::Interrupted),
            sync::Event::Node(event) => frontend.notify(Event::Node(event)),
            sync::Event::NotSynced => frontend.notify(Event::NotSynced),
            sync::Event::PeersDown(peers) => frontend.notify(Event::PeersDown(peers)),
            sync::Event::Mirror(fault) => frontend.notify(Event::Mirror(fault)),
            sync::Event::Standing(standing) => frontend.notify(Event::Standing(standing)),
            sync::Event::VotesUnavailable { key, name } => {
                frontend.notify(Event::VotesUnavailable { key, name })
            }
            sync::Event::GroupChanged { old, new } => {
                frontend.notify(Event::GroupChanged { old, new })
            }
            sync::Event::HeldSet(held) => frontend.notice(Notice::HeldSet(held)),
            sync::Event::NoNodeAnswers => frontend.notice(Notice::NoNodeAnswers),
            sync::Event::Offline { answered_at } => {
                frontend.notice(Notice::Offline { answered_at })
            }
            sync::Event::PushesStopped => frontend.notice(Notice::PushesStopped),
            sync::Event::WaitingForMirror(mirror) => {
                frontend.notice(Notice::WaitingForMirror(mirror))
            }
            sync::Event::FalseIndex { key, name } => {
                frontend.notice(Notice::FalseIndex { key, name })
            }
        }
    }

    fn cancellation(&self) -> LocalBoxFuture<'_, Cancellation> {
        Box::pin(async {
            tokio::select! {
                () = self.frontend.interruption() => Cancellation::Interrupted,
                () = self.limit.reached() => Cancellation::TimeUp,
            }
        })
    }
}

#[doc(hidden)]
impl From<Unreached> for Error {
    fn from(source: Unreached) -> Self {
        match source {
            Unreached::Mirror(mirror) => ExtraError::Unreached(mirror).into(),
            Unreached::Nodes => ExtraError::NodesUnreached.into(),
        }
    }
}

#[doc(hidden)]
impl From<sync::Error> for Error {
    fn from(error: sync::Error) -> Self {
        use sync::Error as Client;

        match error {
            Client::Cancelled(Cancellation::Interrupted) => Self::Interrupted,
            Client::Cancelled(Cancellation::TimeUp) => Self::TimeUp,
            Client::Offline => MemberError::Offline.into(),
            Client::NoGroup => MemberError::NoGroup.into(),
            Client::OtherGroup { name, number } => MemberError::OtherGroup { name, number }.into(),
            Client::NoQuorum(group) => MemberError::NoQuorum(group).into(),
            Client::PartialFeed(key) => MemberError::PartialFeed(key).into(),
            Client::RuleNotAgreed => ExtraError::RuleNotAgreed.into(),
            Client::LinkToOwnNode => ExtraError::LinkToOwnNode.into(),
            Client::LinkUnanswered => ExtraError::LinkUnanswered.into(),
            Client::LinkUnreachable(addresses) => ExtraError::LinkUnreachable(addresses).into(),
            Client::Unguarded(mirror) => ExtraError::SourcesMayLeak(mirror).into(),
            Client::LeavesWhileServing => ExtraError::LeavesWhileServing.into(),
            Client::BreaksPolicy(error) => Self::BreaksPolicy(error),
            Client::Group(error) => error.into(),
            Client::Mirror(error) => error.into(),
            Client::Io(error) => error.into(),
            Client::Lookup(error) => error.into(),
            Client::Ingest(error) => error.into(),
            Client::KeyFile(error) => error.into(),
            Client::Trust(error) => error.into(),
            Client::Peers(error) => error.into(),
            Client::Driver(error) => error.into(),
            Client::Control(error) => error.into(),
        }
    }
}
