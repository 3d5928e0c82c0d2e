//! Makes the link of a group, and gets the document of a link from any of its sources.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use mirror::{Address, Link, invitation::Invitation};
use net::{control::NodeClient, handle::Handle, tickets};
use protocol::ticket::Ticket;
use tokio::time::{sleep, timeout};
use tracing::debug;
use trust::group::Document;

use super::versions;
use crate::{
    machine::{Call, Error, Event, JoinPlan, MemberError, Result, error::extra::ExtraError},
    supplier::on_thread,
};

/// Time for which only the first mirror of a link is asked.
const HEAD_START: Duration = Duration::from_secs(1);

/// Maximum time for the nodes of a link to connect and to answer.
const NODES_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which those nodes are asked.
const NODES_INTERVAL: Duration = Duration::from_millis(100);

/// The version that a link names, and the mirror that has supplied it.
struct Opened {
    document: Document,
    mirror: Option<Address>,
}

#[doc(hidden)]
impl Call {
    /// Returns the link to a version, with the addresses of its nodes that this store knows now. A
    /// link must not carry newcomers past a change of the rule that is not agreed, so it names the
    /// agreed version until then.
    pub fn link(&self, document: &Document, first: Option<Address>) -> Result<Invitation> {
        let home = self.machine.home();
        let own = running_ticket(self)?;
        let first = if first.is_some() { first } else { serving_mirror(self, document)? };
        let mut link = Invitation::new(document, first, tickets::listed(home, document, own));

        if let Some(change) = self.machine.open_change()?
            && change.current.id() == document.id()
        {
            link.version = change.agreed.acknowledgement();
        }
        Ok(link)
    }
}

/// Returns the ticket of the store's node, if it is running and listens.
fn running_ticket(call: &Call) -> Result<Option<Ticket>> {
    let Ok(node) = NodeClient::connect(call.machine.home()) else { return Ok(None) };

    match call.block_on(node.status())? {
        Ok(status) => Ok(tickets::from_status(&status)),
        // The link still works with the addresses in the group's document.
        Err(error) => {
            debug!(%error, "cannot get the status of the node");
            Ok(None)
        }
    }
}

/// Returns the first mirror that has a version. The others get it only with their next push.
fn serving_mirror(call: &Call, document: &Document) -> Result<Option<Address>> {
    let Some(mirrors) = call.mirrors() else { return Ok(None) };
    if document.terms().mirrors.len() <= 1 {
        return Ok(None);
    }

    let document = document.clone();
    call.block_on_thread(move || mirrors.first_with(&document))
}

#[doc(hidden)]
impl Call {
    /// Returns the ticket of this store's node, which need not be running.
    pub fn own_ticket(&self) -> Result<Ticket> {
        let machine = &self.machine;
        machine.create_home()?;
        let attester = Some(machine.key()?.attester());

        let ticket = match NodeClient::connect(machine.home()) {
            Ok(node) => tickets::from_status(&self.block_on(node.status())??),
            // No node is running, so the settings tell where it would listen.
            Err(_) => {
                self.block_on(tickets::predict(machine.home(), &machine.config()?.network))??
            }
        };
        Ok(Ticket { attester, ..ticket.ok_or(ExtraError::NotListening)? })
    }

    /// Like [`Call::plan_join`], for the version that a link names.
    pub fn plan_invitation(&self, link: &Invitation) -> Result<JoinPlan> {
        let machine = &self.machine;
        if self.request.offline || machine.config()?.fetch.offline {
            return Err(MemberError::Offline.into());
        }

        let needs_node = !link.nodes.is_empty() && machine.client().is_none();
        let _temporary =
            if needs_node { Some(machine.start_node(&machine.store()?, true)?) } else { None };

        let Opened { document, mirror } = self.block_on(open(self, link))??;
        self.plan_join_by(document, mirror.or(link.mirrors.first().cloned()), Some(link))
    }
}

/// Returns the first answer. If there is none, the error is that of the first source.
async fn open(call: &Call, link: &Invitation) -> Result<Opened> {
    let handle = call.machine.handle();
    handle.introduce(&link.nodes).await;

    let mut sources = Vec::new();
    for mirror in &link.mirrors {
        sources.push(from_mirror(call, mirror, link).boxed_local());
    }
    if !link.nodes.is_empty() {
        sources.push(from_nodes(call, &handle, link).boxed_local());
    }

    let mut attempts = FuturesUnordered::from_iter(sources.into_iter().enumerate().map(
        async |(place, attempt)| {
            sleep(if place == 0 { Duration::ZERO } else { HEAD_START }).await;
            (place, attempt.await)
        },
    ));

    let mut first_error = Error::from(ExtraError::LinkUnanswered);
    while let Some((place, result)) = attempts.next().await {
        match result {
            Ok(opened) => {
                if let Error::Mirror(fault) = &first_error {
                    call.machine.notify(Event::Mirror(fault));
                }
                return Ok(opened);
            }
            Err(error) if place == 0 => first_error = error,
            // The error may contain the link's address, which must stay out of the log.
            Err(_) => debug!(place, "a further source of the link has failed"),
        }
    }
    Err(first_error)
}

async fn from_mirror(call: &Call, address: &Address, link: &Invitation) -> Result<Opened> {
    let mirrors = call.mirror_of_link(address.clone(), link.secret)?.ok_or(MemberError::Offline)?;
    let single = Link { address: address.clone(), version: link.version };
    let document = on_thread(move || mirrors.pinned(&single)).await?;
    Ok(Opened { document, mirror: Some(address.clone()) })
}

async fn from_nodes(call: &Call, handle: &Handle, link: &Invitation) -> Result<Opened> {
    let ask = async {
        loop {
            let files = handle.versions(link.version.number, link.secret).await;
            // A copy without enough signatures has the same hash, and must not hide a complete one.
            let complete = versions::parse_offers(&files).find(|offer| {
                offer.acknowledgement() == link.version
                    && offer.check_adoption(None, u64::MAX).is_ok()
            });
            match complete {
                Some(document) => return Opened { document, mirror: None },
                None => sleep(NODES_INTERVAL).await,
            }
        }
    };
    if let Ok(opened) = timeout(NODES_TIMEOUT, ask).await {
        return Ok(opened);
    }

    if let Some(node) = call.machine.client()
        && node.status().await?.peers.is_empty()
    {
        return Err(ExtraError::LinkUnreachable(link.addresses()).into());
    }
    Err(ExtraError::LinkUnanswered.into())
}
