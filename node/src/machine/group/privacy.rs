//! Finds out whether the store's group is private, and which peers its node admits.

use std::sync::Arc;

use attest::{audience::AdmissionFile, group::Membership, news::Obstacle, ties::Ties};
use mirror::{Fault, Mirrors, Problem};
use trust::group::admission::Admission;

use crate::machine::{
    Call, Machine, Result, Standing, error::extra::ExtraError, group::logins, notice::Notice,
};

impl Call {
    /// Fails unless every mirror of the group demands a login. A push knows only the place of its
    /// files, and any of the mirrors may serve that place.
    pub(super) fn check_mirrors_are_guarded(&self) -> Result<()> {
        self.latest_group()?;
        let group = self.machine.group_file().read()?;
        let Some(group) = group.filter(|group| !group.chain.current().terms().mirrors.is_empty())
        else {
            return Err(ExtraError::SourcesMayLeak(None).into());
        };
        let document = group.chain.current();
        let listed = &document.terms().mirrors;

        for mirror in listed {
            if document.secret().is_none() && !logins::covers(&self.machine, mirror)? {
                return Err(ExtraError::SourcesMayLeak(Some(mirror.clone())).into());
            }
        }

        // Having a login does not show that the server asks for it.
        let typed = group.address.as_ref().and_then(|text| text.parse().ok());
        let member = self
            .mirrors_of(typed.clone(), Some(&group.chain))?
            .ok_or(ExtraError::SourcesMayLeak(None))?;
        let stranger = Mirrors::new(&self.machine.config()?.fetch, typed, listed, Arc::new(drop));
        match self.block_on_thread(move || stranger.first_unguarded(&member))? {
            Some(mirror) => Err(ExtraError::SourcesMayLeak(Some(mirror.to_string())).into()),
            None => Ok(()),
        }
    }
}

impl Machine {
    /// Records whether the group is private (SPEC §24.4). `faults` are those of its mirrors, if they
    /// were asked. Only mirrors that answer without a login show that the group is public.
    pub(super) fn mark_privacy(
        &self,
        group: &Membership,
        faults: Option<&[Arc<Fault>]>,
    ) -> Result<()> {
        let document = group.chain.current();
        let mirrors = &document.terms().mirrors;
        let refusals = faults
            .unwrap_or_default()
            .iter()
            .filter(|fault| matches!(fault.problem, Problem::Login));
        let mut is_private =
            document.secret().is_some() || refusals.count() >= mirrors.len().max(1);
        for mirror in mirrors.iter().chain(&group.address) {
            is_private |= logins::covers(self, mirror)?;
        }

        let ties = Ties::read(self.home())?;
        if is_private && faults.is_none() && ties.private.is_none() && ties.mirror.is_some() {
            Ties::change(self.home(), |ties| ties.mirror = None)?;
            self.tell(Notice::PushesStopped);
        }

        if is_private || faults.is_some_and(<[_]>::is_empty) {
            Ties::change(self.home(), |ties| ties.private = is_private.then(|| document.first()))?;
        }
        Ok(())
    }

    /// Tells the node which peers are members, and whether the group's secret may have changed.
    pub(super) fn record_admission(
        &self,
        Standing { document, trust, .. }: &Standing,
    ) -> Result<()> {
        // Only a store with a node key can serve.
        if !self.keys().has_node() {
            return Ok(());
        }

        let announced = trust.obstacles.values().filter_map(|obstacle| match obstacle {
            Obstacle::Version(number) => Some(*number),
            Obstacle::Future => None,
        });
        let member_nodes = trust.member_nodes(document, self.cache())?;
        Ok(AdmissionFile::new(self.home())
            .write(Admission { member_nodes, announced: announced.max() })?)
    }
}
