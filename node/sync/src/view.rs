//! One verified state of a group. `reports.rs` says which reports are part of it.

pub(crate) mod reports;

use std::sync::Arc;

use attest::agreement::Agreement;
use protocol::id::NarHash;
use store::Store;
use tracing::debug;
use trust::{
    group::{Document, PackageSet},
    results::verdict::Doubt,
};

use self::reports::{Accepted, Reports};
use crate::{GroupClient, Result};

/// The state of a group at one of its versions. A later refresh changes neither these versions, nor
/// the members, nor their reports.
pub struct View {
    pub document: Document,
    /// The last version to whose members and policy the user has agreed.
    pub agreed: Document,
    /// The members and their last reports, under the client's policy and the agreed rule.
    pub reports: Reports,
    /// The sets whose signed results may replace the votes. There are none if this machine needs
    /// the full graph for every package.
    sets_with_results: Vec<NarHash>,
}

impl GroupClient {
    /// Returns the state that the last refresh has left, or `None` if no group has been joined.
    /// Asks for no news, but downloads the pages of the reports unless the client is offline.
    pub fn view(&self, store: &Arc<Store>) -> Result<Option<View>> {
        let Some(group) = self.files.membership()? else { return Ok(None) };
        let document = group.chain.current().clone();
        let agreed = Agreement::read(&self.files.directory, &group.chain)?.agreed(&group.chain);
        let reports = self.reports_in(Some(&group), store)?;

        // If the group has lapsed or a member has cheated, the full graph gives the user a better
        // explanation.
        let has_quorum = self.standing_in(&group, store)?.check_quorum().is_ok();
        let mut sets_with_results = Vec::new();
        if has_quorum && self.relies_on_results()? && reports.trust.cheats()?.is_empty() {
            sets_with_results.extend(self.reported_sets(&document)?.iter().map(|set| set.nar));
        }

        Ok(Some(View { document, agreed: agreed.clone(), reports, sets_with_results }))
    }

    /// Returns `true` if this machine may take a package from the members' signed results.
    pub fn relies_on_results(&self) -> Result<bool> {
        let Some(group) = self.files.document()?.filter(Document::has_results) else {
            return Ok(false);
        };
        if self.terms.author.is_some() || self.settings.full_graph {
            return Ok(false);
        }

        // Other builders sign no reports, and their dissent counts too. A member has all votes
        // anyway.
        let own = self.files.roster_file().read()?;
        let has_outsider = own.iter().any(|(_, builder)| group.member(&[builder.key]).is_none());
        Ok(!has_outsider && group.member(&self.files.keys().attesters()?).is_none())
    }
}

impl View {
    /// Returns a package if the members' signed results accept it. After any doubt, only the full
    /// graph can accept it. The outer error is a local failure.
    pub fn signed_result(&self, set: &PackageSet, name: &str) -> Result<Result<Accepted, Doubt>> {
        if !self.sets_with_results.contains(&set.nar) {
            return Ok(Err(Doubt::Policy));
        }

        let judged = self.reports.judge(set, name)?;
        if let Err(doubt) = &judged {
            debug!(name, ?doubt, "the members' signed results do not suffice");
        }
        Ok(judged)
    }
}
