//! One round of requests. It begins again whenever an answer changes its sources or its requests.

use std::sync::Arc;

use attest::feed_checkpoint::Tail;
use store::Store;

use super::{Depth, LastRefresh, Patience, lock, mirrors::MirrorNews};
use crate::{GroupClient, LocalNode, Reach, Result, checkpoints::Coverage};

pub(super) enum Task {
    /// Asks new sources for versions and statements.
    Refresh(Patience),
    /// Asks these sources for statements alone.
    Deepen(LastRefresh),
}

pub(super) struct Round<'r> {
    client: &'r GroupClient,
    store: &'r Arc<Store>,
    depth: Depth,
    task: Task,
    /// The node that an attempt has started. It keeps running, so the next attempt need not connect
    /// again.
    temporary_node: Option<LocalNode>,
}

enum Attempt {
    Done(LastRefresh),
    Again,
    /// No group has been joined, and the terms name no author.
    NoSource,
}

impl<'r> Round<'r> {
    pub(super) fn new(
        client: &'r GroupClient,
        store: &'r Arc<Store>,
        depth: Depth,
        task: Task,
    ) -> Self {
        Self { client, store, depth, task, temporary_node: None }
    }

    /// Returns `None` if there is nobody to ask.
    pub(super) fn run(mut self) -> Result<Option<LastRefresh>> {
        loop {
            match self.attempt()? {
                Attempt::Done(last) => return Ok(Some(last)),
                Attempt::Again => {}
                Attempt::NoSource => return Ok(None),
            }
        }
    }

    fn attempt(&mut self) -> Result<Attempt> {
        let Self { client, store, .. } = *self;
        let group = client.files.membership()?;
        if group.is_none() && client.terms.author.is_none() {
            return Ok(Attempt::NoSource);
        }

        let mut sources = match &self.task {
            Task::Refresh(patience) => client.prepare_refresh(group.as_ref(), *patience)?,
            Task::Deepen(last) => LastRefresh { light: None, ..last.clone() },
        };
        sources.depth = client.possible_depth(self.depth)?;
        let Some(mirrors) = sources.mirrors.clone() else { return Ok(Attempt::Done(sources)) };

        // During a split, a machine takes only the version that ends it.
        let is_refresh = matches!(self.task, Task::Refresh(_));
        let takes_versions = is_refresh && client.files.split()?.is_none();
        let chain_to_extend =
            group.as_ref().filter(|_| takes_versions).map(|own| own.chain.clone());

        // The node connects while the mirrors answer.
        let reach = if group.is_some() { Reach::Peers } else { Reach::Offline };
        let connection = client.connect(store, reach, sources.depth)?;
        self.temporary_node = self.temporary_node.take().or(connection.temporary_node);

        let MirrorNews { longer, tails } =
            client.read_mirrors(store, mirrors, sources.depth, chain_to_extend)?;
        let Some(group) = group else { return Ok(Attempt::Done(sources)) };
        client.mark_privacy(&group, Some(&lock(&sources.faults)))?;

        let mut chain = longer.unwrap_or_else(|| group.chain.clone());
        if let Some(node) = &connection.node {
            sources.nodes = client.ask_nodes(node, &sources)?;
            if takes_versions {
                client.advance_by_nodes(&mut chain, group.chain.current().terms().number, None)?;
            }
        }

        // A new version may have other members, mirrors and nodes.
        if chain != group.chain {
            client.adopt(&chain)?;
            return Ok(Attempt::Again);
        }

        if sources.depth == Depth::Reports && !self.keep_checkpoints(&mut sources, tails)? {
            return Ok(Attempt::Again);
        }

        // The acknowledgements that reveal another branch may be only in the excerpts.
        sources.light = Some(client.load_light_feeds(store, sources.mirrors.clone())?);
        if is_refresh && client.with_sources(&sources).compare_branches(store, &chain)? {
            return Ok(Attempt::Again);
        }

        if let Err(error) = client.files.check_not_split() {
            client.state.set(None);
            return Err(error);
        }

        client.confirm_feed(&sources, client.running_status()?.as_ref())?;
        Ok(Attempt::Done(sources))
    }

    /// Keeps the ends of the feeds that were skipped. Returns `false` if more must be requested.
    fn keep_checkpoints(
        &mut self,
        sources: &mut LastRefresh,
        mut tails: Vec<Tail>,
    ) -> Result<bool> {
        let client = self.client.with_sources(sources);
        tails.extend(client.block_on(client.peers.handle().tails())?);

        match client.keep_checkpoints(self.store, &tails)? {
            Coverage::WholeFeeds => sources.depth = Depth::Votes,
            Coverage::Checkpoints => {}
            Coverage::NewSuccessor => return Ok(false),
            Coverage::Insufficient => {
                self.depth = Depth::Votes;
                return Ok(false);
            }
        }
        Ok(true)
    }
}
