//! Makes the link of a group.

use mirror::{Address, invitation::Invitation};
use net::{control::NodeClient, tickets};
use protocol::ticket::Ticket;
use tracing::debug;
use trust::group::Document;

use crate::machine::{Call, Result, error::extra::ExtraError};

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

        if let Some(change) = self.machine.group_files().open_change()?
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
}
