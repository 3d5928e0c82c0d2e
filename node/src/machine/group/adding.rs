//! Finds the group for which a link or a document is meant, and adds or removes a further one.

use std::collections::BTreeSet;

use mirror::invitation::Invitation;
use run::profile::{Installed, Profile};
use store::Layout;
use trust::group::Document;

use super::{choosing::Group, former};
use crate::{
    further_groups::{self, long_name},
    machine::{
        Call, Error, JoinPlan, Machine, MemberError, Result, error::extra::ExtraError,
        package_name::PackageName,
    },
};

/// A plan, and the group whose store it is for.
#[non_exhaustive]
pub struct Joining {
    pub plan: JoinPlan,
    /// `None` for a further group that has no store yet.
    pub group: Option<Group>,
    /// The mirrors whose logins a new further group takes with it.
    mirrors: Vec<String>,
}

impl Joining {
    /// See [`JoinPlan::without_agreeing`].
    #[must_use]
    pub fn without_agreeing(self) -> Self {
        Self { plan: self.plan.without_agreeing(), ..self }
    }
}

#[doc(hidden)]
impl Call {
    /// Plans to join the group of a link. No other group learns the identity of the user's node.
    pub fn plan_any_link(&self, link: &Invitation) -> Result<Joining> {
        let plan = |call: &Call| call.plan_invitation(link);
        let groups = self.machine.all_groups()?;
        if groups.len() == 1 && self.machine.group()?.is_none() {
            return self.plan_in(Group::First, plan);
        }

        for group in groups {
            if self.machine.in_group(&group).may_know(link)? {
                match self.plan_in(group, plan) {
                    Err(error) if is_other_group(&error) => {}
                    planned => return planned,
                }
            }
        }
        self.plan_unknown(link.mirrors.iter().map(ToString::to_string).collect(), plan)
    }

    /// Plans to join the group of a document from a file.
    pub fn plan_any_document(&self, document: &Document) -> Result<Joining> {
        let plan = |call: &Call| call.plan_join(document.clone(), None);
        match self.place_for(document)? {
            Some(group) => self.plan_in(group, plan),
            None => self.plan_unknown(document.terms().mirrors.clone(), plan),
        }
    }

    /// Joins the group, and returns it.
    pub fn join_any(&self, Joining { plan, group, mirrors }: Joining) -> Result<Group> {
        let group = match group {
            Some(group) => group,
            None => self.machine.add_further(plan.document(), mirrors)?,
        };
        self.in_group(&group).join(plan)?;
        Ok(group)
    }

    /// Leaves any group. Its programs stay, and follow no other group.
    pub fn leave_any(&self, group: &Group) -> Result<()> {
        let Group::Further(further) = group else { return self.in_group(group).leave() };
        let owner = self.machine.owner_home();

        // A damaged document must not keep the user in the group.
        if let Ok(Some(document)) = self.machine.in_group(group).group() {
            former::remember(owner, Some(&document), BTreeSet::new())?;
        }
        // Without its document, a directory no longer counts, even if its removal is interrupted.
        local::cache::remove(self.machine.in_group(group).group_file().path())?;
        local::cache::remove(&further.home)?;
        self.machine.admit_earlier_releases()
    }
}

#[doc(hidden)]
impl Machine {
    /// Lets earlier releases open the store again, if nothing of a further group is left.
    pub fn admit_earlier_releases(&self) -> Result<()> {
        let owner = self.owner_home();
        let mut programs = all_programs(&self.profile()?)?.into_iter();
        let has_programs = programs.any(|program| program.from.group().is_some());
        if has_programs || !self.further_groups()?.is_empty() {
            return Ok(());
        }

        if Layout::read(owner).map_err(store::LookupError::from)? == Layout::Current {
            Layout::set_further_groups(owner, false).map_err(store::LookupError::from)?;
        }
        Ok(())
    }
}

impl Call {
    fn plan_in(&self, group: Group, plan: impl Fn(&Call) -> Result<JoinPlan>) -> Result<Joining> {
        let plan = plan(&self.in_group(&group))?;
        self.machine.check_former(&plan)?;
        Ok(Joining { plan, group: Some(group), mirrors: Vec::new() })
    }

    /// Asks from an empty store, and plans again if the answer belongs into an existing one.
    fn plan_unknown(
        &self,
        mut mirrors: Vec<String>,
        plan: impl Fn(&Call) -> Result<JoinPlan>,
    ) -> Result<Joining> {
        let scratch = further_groups::scratch(self.machine.owner_home())?;
        let mut visitor = self.with(|request| request.sync_state = sync::SyncState::default());
        visitor.machine = self.machine.with_home(scratch.path());
        visitor.machine.peers = sync::Peers::new(scratch.path());

        for group in self.machine.all_groups()? {
            let logins = self.machine.in_group(&group).group_files().logins_for(&mirrors)?;
            visitor.machine.group_files().change_logins(|own| own.extend(logins))?;
        }

        let planned = plan(&visitor)?;
        if let Some(group) = self.place_for(planned.document())? {
            return self.plan_in(group, plan);
        }

        self.machine.check_former(&planned)?;
        mirrors.extend(planned.document().terms().mirrors.iter().cloned());
        Ok(Joining { plan: planned, group: None, mirrors })
    }

    /// Returns `None` if a document needs a new further group.
    fn place_for(&self, document: &Document) -> Result<Option<Group>> {
        let joined = self.machine.joined_group(document.first())?;
        let is_first_free = self.machine.in_group(&Group::First).group()?.is_none();
        Ok(joined.or(is_first_free.then_some(Group::First)))
    }
}

impl Machine {
    /// Returns `true` if asking the sources of a link tells them nothing new about this machine.
    fn may_know(&self, link: &Invitation) -> Result<bool> {
        let Some(membership) = self.group_files().membership()? else { return Ok(false) };
        let versions = membership.chain.versions();

        let is_listed = |mirror: String| {
            membership.address.as_ref() == Some(&mirror)
                || versions.iter().any(|version| version.terms().mirrors.contains(&mirror))
        };
        let has_known_sources = link.mirrors.iter().map(ToString::to_string).all(is_listed)
            && link
                .nodes
                .iter()
                .all(|ticket| versions.iter().any(|version| version.lists(&ticket.node)));

        // With `peersOnly`, the node dials nobody but the owner's peers.
        let has_chosen_peers = !self.is_further() && self.config()?.network.peers_only;
        Ok(has_known_sources || has_chosen_peers)
    }

    /// Fails if joining would hand an installed program to a group that only claims to be its own.
    fn check_former(&self, plan: &JoinPlan) -> Result<()> {
        let owner = self.owner_home();
        if !plan.is_new() || !former::is_impostor(owner, plan.chosen())? {
            return Ok(());
        }

        for (name, program) in self.profile()?.programs()? {
            let id = program.from.group().or(former::group_of(owner, &program)?);
            if id == Some(plan.document().first()) {
                return Err(ExtraError::Impostor(name).into());
            }
        }
        Ok(())
    }

    fn add_further(&self, document: &Document, mirrors: Vec<String>) -> Result<Group> {
        let first = self.in_group(&Group::First);
        let store = first.store()?;
        Layout::set_further_groups(first.home(), true).map_err(store::LookupError::from)?;

        let first_group = first.group()?;
        let mut taken =
            Vec::from_iter(first_group.iter().map(|group| group.terms().name.to_string()));
        for group in self.all_groups()? {
            taken.extend(group.label().map(String::from));
            // A damaged group has no long name.
            taken.extend(self.in_group(&group).group().ok().flatten().as_ref().map(long_name));
        }

        let label = further_groups::choose_label(document, &taken);
        let group = Group::Further(further_groups::create(first.home(), document.first(), label)?);
        if store.realisations()?.next().is_some() {
            further_groups::note_execution(first.home())?;
        }

        // A login has to be stored before its group is joined, so the first group has it so far.
        let logins = first.group_files().logins_for(&mirrors)?;
        if !logins.is_empty() {
            let mut own =
                first_group.map(|group| group.terms().mirrors.clone()).unwrap_or_default();
            own.extend(first.group_files().membership()?.and_then(|membership| membership.address));
            let still_needed = first.group_files().logins_for(&own)?;

            self.in_group(&group).group_files().change_logins(|new| new.extend(logins.clone()))?;
            first.group_files().change_logins(|old| {
                old.retain(|address, _| {
                    !logins.contains_key(address) || still_needed.contains_key(address)
                });
            })?;
        }
        Ok(group)
    }

    /// Records the programs of the first group, before the user leaves it.
    pub(super) fn remember_first_group(&self) -> Result<()> {
        if !self.group_file().path().exists() {
            return Ok(());
        }

        // The user can leave a group whose document is damaged.
        let group = self.group().ok().flatten();
        let is_member = |name: &str| {
            group
                .iter()
                .any(|group| group.members().iter().any(|(member, _)| member.as_str() == name))
        };

        let mut fingerprints = BTreeSet::new();
        for program in all_programs(&self.profile()?)? {
            let is_from_group = match PackageName::from_installed(&program)? {
                PackageName::Attribute(_) => program.from.file.is_none(),
                PackageName::Release(release) => is_member(&release.publisher),
                PackageName::ReleaseFile(_) | PackageName::Link(_) => false,
            };
            let has_no_record = program.from.group().is_none()
                && former::group_of(self.home(), &program)?.is_none();
            if is_from_group && has_no_record {
                fingerprints.insert(program.fingerprint());
            }
        }
        Ok(former::remember(self.home(), group.as_ref(), fingerprints)?)
    }
}

/// Returns the programs of all generations. A damaged one cannot be restored, so it is left out.
fn all_programs(profile: &Profile) -> Result<Vec<Installed>> {
    let generations =
        profile.numbers()?.into_iter().flat_map(|number| profile.read(&number.to_string()));
    let pinned = profile.pinned_programs().unwrap_or_default();
    let all = generations.map(|generation| generation.programs).chain(pinned);
    Ok(all.flat_map(|programs| programs.into_values()).collect())
}

fn is_other_group(error: &Error) -> bool {
    matches!(error, Error::Member(MemberError::OtherGroup { .. }))
}
