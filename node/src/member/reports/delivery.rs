//! Waits until a node of the group has the pages of this member's report. A report whose pages stay
//! on a machine that is then switched off would send every user to the full graph.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use net::control::NodeClient;
use protocol::id::NarHash;
use sync::Depth;
use trust::results::{SignedResult, table};

use super::Reporter;
use crate::machine::{Reach, Result, notice::Notice};

/// Maximum time for which no further page arrives. A node that rests after costly work looks for
/// new reports within this time.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(35);

/// Interval at which the nodes are asked.
const CHECK_INTERVAL: Duration = Duration::from_millis(300);

impl Reporter {
    /// Keeps a node running until another one has the pages, and warns if none fetches them. A node
    /// that the group lists serves them by itself.
    pub fn deliver(&self) -> Result<()> {
        let files = self.call.machine.group_files();
        let is_server = NodeClient::connect(self.store.home()).is_ok() && files.is_listed()?;
        if is_server || !files.has_nodes()? || self.call.is_offline() {
            return Ok(());
        }

        let mut missing = self.report_pages()?;
        if missing.is_empty() {
            return Ok(());
        }

        let client = self.call.client()?;
        let connection = client.connect(&self.store, Reach::Peers, Depth::Votes)?;
        client.wait_for_peers(&connection)?;

        let handle = client.peers.handle();
        self.call.block_on(async {
            let mut progress_at = Instant::now();
            while progress_at.elapsed() < PROGRESS_TIMEOUT
                && !handle.group_peers().await.nodes.is_empty()
            {
                for page in handle.holdings(missing.clone()).await {
                    if missing.remove(&page) {
                        progress_at = Instant::now();
                    }
                }
                if missing.is_empty() {
                    return;
                }
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        })?;

        if !missing.is_empty() {
            self.call.machine.tell(Notice::ReportUndelivered);
        }
        Ok(())
    }

    /// Returns the pages that users need of this member's last report.
    fn report_pages(&self) -> Result<BTreeSet<NarHash>> {
        let reports =
            self.call.within_store().read_only_view(&self.group).client()?.reports(&self.store)?;
        let own = self.call.machine.keys().attesters()?;
        let Some(signature) = reports.signatures.iter().find(|signed| own.contains(&signed.key))
        else {
            return Ok(BTreeSet::new());
        };

        let mut pages = Vec::from_iter(signature.page);
        for set in &self.group.terms().packages {
            let Some(first) =
                signature.report.as_ref().and_then(|report| report.tables.get(&set.nar))
            else {
                continue;
            };
            let contents = table::read(&|pages| reports.pages.load(pages), *first);
            let results =
                contents.entries.into_values().flat_map(serde_json::from_value::<SignedResult>);
            pages.extend(contents.pages.into_iter().chain(results.map(|result| result.details)));
        }
        Ok(pages.into_iter().map(|page| page.nar).filter(|nar| self.store.contains(nar)).collect())
    }
}
