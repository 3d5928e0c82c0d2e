//! One round of requests. It begins again whenever an answer changes its sources or its requests.

use std::sync::Arc;

use store::Store;

use super::{Contact, Timeouts, lock, mirrors::MirrorNews};
use crate::machine::{
    Call, LocalNode, Reach, Result,
    group::{membership::link_address, rival_versions},
    results::briefings::Coverage,
};

pub(super) struct Round<'r> {
    pub(super) call: Call,
    pub(super) store: &'r Arc<Store>,
    pub(super) timeouts: Timeouts,
    /// The node that an attempt has started. It keeps running, so the next attempt need not connect
    /// again.
    pub(super) temporary_node: Option<LocalNode>,
}

pub(super) enum Attempt {
    Done(Contact),
    Again,
    /// The store has no group, and the call names no author.
    NoSource,
}

impl Round<'_> {
    pub(super) fn attempt(&mut self) -> Result<Attempt> {
        let Self { call, store, timeouts, temporary_node } = self;
        let group = call.machine.group_file().read()?;
        let typed = match (&call.request.author, &group) {
            (Some(author), _) => Some(author.address.clone()),
            (None, Some(group)) => link_address(group),
            (None, None) => return Ok(Attempt::NoSource),
        };

        let chain = group.as_ref().map(|group| &group.chain);
        let mut contact = call.new_contact(typed, chain, *timeouts)?;
        let Some(mirrors) = contact.mirrors.clone() else { return Ok(Attempt::Done(contact)) };

        // During a split, a machine takes only the version that ends it.
        let is_split = rival_versions::find(&call.machine)?.is_some();
        let chain_to_extend = if is_split { None } else { chain.cloned() };

        // The node connects while the mirrors answer.
        let reach = if chain.is_some() { Reach::Peers } else { Reach::Offline };
        let (node, local) = call.connect(store, reach)?;
        *temporary_node = temporary_node.take().or(local);

        let MirrorNews { longer, mut tails } =
            call.read_mirrors(store, mirrors, chain_to_extend)?;
        let Some(group) = group else { return Ok(Attempt::Done(contact)) };
        call.machine.mark_privacy(&group, Some(&lock(&contact.faults)))?;

        let mut chain = longer.unwrap_or_else(|| group.chain.clone());
        if let Some(node) = &node {
            contact.nodes = call.ask_nodes(node, contact.has_working_mirror())?;
            if !is_split {
                call.advance_by_nodes(&mut chain, group.chain.current().terms().number, None)?;
            }
        }

        // A new version may have other members, mirrors and nodes.
        if chain != group.chain {
            call.machine.adopt(&chain)?;
            return Ok(Attempt::Again);
        }

        if contact.is_brief {
            tails.extend(call.block_on(call.machine.handle().tails())?);
            match call.with_contact(&contact).keep_briefings(store, &tails)? {
                Coverage::WholeFeeds => contact.is_brief = false,
                Coverage::Briefings => {}
                Coverage::NewSuccessor => return Ok(Attempt::Again),
                Coverage::Insufficient => {
                    call.request.is_for_results = false;
                    return Ok(Attempt::Again);
                }
            }
        }

        // The acknowledgements that reveal another branch may be only in the excerpts.
        contact.light = Some(call.load_light_feeds(store, contact.mirrors.clone())?);
        if call.with_contact(&contact).compare_branches(store, &chain)? {
            return Ok(Attempt::Again);
        }

        if let Err(error) = rival_versions::check(&call.machine) {
            call.forget_mirrors();
            return Err(error);
        }

        call.confirm_feed(&contact, call.running_status()?.as_ref())?;
        Ok(Attempt::Done(contact))
    }
}
