//! Asks a node about its group and its downloads.

use std::{collections::BTreeSet, path::PathBuf};

use protocol::{id::NarHash, secret::Secret, ticket::Ticket};
use serde::de::DeserializeOwned;

use crate::{
    control,
    driver::execute::Requester,
    query::{GroupPeers, Query, Shortage},
};

/// A running node. If it has stopped, or is of an earlier release, all answers are empty.
#[derive(Clone)]
pub enum Handle {
    /// Contains the node's store directory.
    Socket(PathBuf),
    InProcess(Requester),
}

impl Handle {
    async fn ask<T: DeserializeOwned + Default>(&self, query: Query) -> T {
        let answer = match self {
            Self::Socket(home) => control::send_query(home, &query).await.ok(),
            Self::InProcess(requester) => requester.query(query).await,
        };
        answer.and_then(|answer| serde_json::from_value(answer).ok()).unwrap_or_default()
    }

    /// Dials nodes that the user has named.
    pub async fn introduce(&self, nodes: &[Ticket]) {
        self.ask(Query::Introduce(nodes.iter().map(ToString::to_string).collect())).await
    }

    /// Returns the unverified files that peers offer as a version of their group.
    pub async fn versions(&self, number: u64, secret: Option<Secret>) -> Vec<String> {
        self.ask(Query::Versions { number, secret: secret.map(|secret| secret.0) }).await
    }

    /// Returns the unverified ends of the feeds that the node skips.
    pub async fn tails(&self) -> Vec<attest::feed_checkpoint::Tail> {
        self.ask(Query::Tails).await
    }

    pub async fn group_peers(&self) -> GroupPeers {
        self.ask(Query::GroupPeers).await
    }

    /// Returns those of the archives that a connected node of the group has.
    pub async fn holdings(&self, nars: BTreeSet<NarHash>) -> BTreeSet<NarHash> {
        self.ask(Query::Holdings(nars)).await
    }

    /// Lets the next download of an archive ask for the patch from `base`.
    pub async fn suggest_base(&self, nar: NarHash, base: NarHash) {
        self.ask(Query::Base { nar, base }).await
    }

    /// Returns the reason why a recent download has failed, unless no node has the archive.
    pub async fn shortage(&self, nar: NarHash) -> Option<Shortage> {
        self.ask(Query::Shortage(nar)).await
    }
}
