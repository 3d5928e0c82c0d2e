//! Joins and leaves a group. The client verifies and stores it.

use mirror::{Address, Link, invitation::Invitation};
use sync::{Depth, GroupClient};
use trust::group::Document;

use crate::machine::{Call, JoinPlan, Result};

impl Call {
    /// Downloads the version that a link names by its hash.
    pub fn open_link(&self, link: Link) -> Result<Document> {
        Ok(self.client()?.open_link(link)?)
    }

    /// Finds the latest version that follows from `chosen`. `address` is that of the link.
    pub fn plan_join(&self, chosen: Document, address: Option<Address>) -> Result<JoinPlan> {
        Ok(self.joining_client()?.plan_join(chosen, address)?)
    }

    /// Like [`Call::plan_join`], for the version that a link names.
    #[doc(hidden)]
    pub fn plan_invitation(&self, link: &Invitation) -> Result<JoinPlan> {
        Ok(self.joining_client()?.plan_invitation(&self.machine.store()?, link)?)
    }

    /// A plan shows the policy that will apply later, which is never that of one call.
    fn joining_client(&self) -> Result<GroupClient> {
        self.with_policy(None).client()
    }

    /// Joins the group, and downloads the votes of its members.
    pub fn join(&self, plan: JoinPlan) -> Result<()> {
        let _store = self.machine.store()?;
        self.offline_client().join(plan)?;
        self.refresh(Depth::Reports)
    }

    /// Leaves the group, even if its file is damaged. Installed programs and statements stay.
    pub fn leave(&self) -> Result<()> {
        // Settings that are already unreadable cannot be broken by leaving, and must not prevent
        // it.
        if let (Ok(config), Ok(roster)) = (self.machine.config(), self.machine.roster().read()) {
            self.keep_policy_valid(config.policy, &roster)?;
        }
        self.machine.remember_first_group()?;
        Ok(self.offline_client().leave()?)
    }
}
