//! Finds out whether the group is private, and which peers its node admits.

use std::sync::Arc;

use attest::{
    group::Membership, group_settings::LocalGroupSettings, news::Obstacle,
    read_access::AdmissionFile,
};
use mirror::{Fault, Mirrors, Problem};
use trust::group::admission::Admission;

use crate::{Error, Event, GroupClient, Result, Standing};

impl GroupClient {
    /// Fails unless every mirror of the group demands a login. A push knows only the place of its
    /// files, and any of the mirrors may serve that place.
    pub fn check_mirrors_are_guarded(&self) -> Result<()> {
        let group = self.files.membership()?;
        let Some(group) = group.filter(|group| !group.chain.current().terms().mirrors.is_empty())
        else {
            return Err(Error::Unguarded(None));
        };
        let document = group.chain.current();
        let listed = &document.terms().mirrors;

        for mirror in listed {
            if document.secret().is_none() && !self.files.has_login(mirror)? {
                return Err(Error::Unguarded(Some(mirror.clone())));
            }
        }

        // Having a login does not show that the server asks for it.
        let typed = group.address.as_ref().and_then(|text| text.parse().ok());
        let member =
            self.mirrors_of(typed.clone(), Some(&group.chain))?.ok_or(Error::Unguarded(None))?;
        let stranger = Mirrors::new(&self.settings.fetch, typed, listed, Arc::new(drop));
        match self.block_on_thread(move || stranger.first_unguarded(&member))? {
            Some(mirror) => Err(Error::Unguarded(Some(mirror.to_string()))),
            None => Ok(()),
        }
    }

    /// Records whether the group is private (SPEC §24.4). `faults` are those of its mirrors, if they
    /// were asked. Only mirrors that answer without a login show that the group is public.
    pub(crate) fn mark_privacy(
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
            is_private |= self.files.has_login(mirror)?;
        }

        let settings = LocalGroupSettings::read(&self.files.directory)?;
        if is_private && faults.is_none() && settings.private.is_none() && settings.mirror.is_some()
        {
            LocalGroupSettings::change(&self.files.directory, |settings| settings.mirror = None)?;
            self.notify(Event::PushesStopped);
        }

        if is_private || faults.is_some_and(<[_]>::is_empty) {
            LocalGroupSettings::change(&self.files.directory, |settings| {
                settings.private = is_private.then(|| document.first())
            })?;
        }
        Ok(())
    }

    /// Tells the node which peers are members, and whether the group's secret may have changed.
    pub(crate) fn record_admission(
        &self,
        Standing { document, trust, .. }: &Standing,
    ) -> Result<()> {
        // Only a store with a node key can serve.
        if !self.files.keys().has_node() {
            return Ok(());
        }

        let announced = trust.obstacles.values().filter_map(|obstacle| match obstacle {
            Obstacle::Version(number) => Some(*number),
            Obstacle::Future => None,
        });
        let member_nodes = trust.member_nodes(document, &self.cache)?;
        Ok(AdmissionFile::new(&self.files.directory)
            .write(Admission { member_nodes, announced: announced.max() })?)
    }
}
