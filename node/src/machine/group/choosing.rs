//! Decides which of the user's groups a name or a program belongs to, and derives the call for it.

use std::path::Path;

use protocol::id::GroupId;
use run::profile::Installed;
use tracing::debug;

use super::former;
use crate::{
    further_groups::{self, FurtherGroup, long_name},
    machine::{Call, Error, Machine, Result, error::extra::ExtraError, notice::Notice},
};

/// One of the user's groups. The first need not exist, and then stands for the built-in packages.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Group {
    First,
    Further(FurtherGroup),
}

/// A name such as `public:jq`.
#[non_exhaustive]
pub struct Qualified<'t> {
    pub group: Group,
    pub name: &'t str,
}

impl Group {
    pub fn label(&self) -> Option<&str> {
        if let Self::Further(group) = self { Some(&group.label) } else { None }
    }

    fn id(&self) -> Option<GroupId> {
        if let Self::Further(group) = self { Some(group.id) } else { None }
    }
}

#[doc(hidden)]
impl Machine {
    /// Returns the store with the installed programs, which is that of the first group.
    pub fn owner_home(&self) -> &Path {
        further_groups::owner(self.home())
    }

    pub fn is_further(&self) -> bool {
        self.owner_home() != self.home()
    }

    pub fn further_groups(&self) -> Result<Vec<FurtherGroup>> {
        Ok(further_groups::list(self.owner_home())?)
    }

    /// Returns `false` if every program follows the first group, which is cheap to tell.
    pub fn has_had_other_groups(&self) -> bool {
        former::exist(self.owner_home())
            || !self.further_groups().is_ok_and(|groups| groups.is_empty())
    }

    /// Returns the first group, and then the others.
    pub fn all_groups(&self) -> Result<Vec<Group>> {
        let further = self.further_groups()?.into_iter().map(Group::Further);
        Ok([Group::First].into_iter().chain(further).collect())
    }

    /// Returns the group that this machine asks.
    pub fn own_group(&self) -> Result<Group> {
        let own = self.further_groups()?.into_iter().find(|group| group.home == self.home());
        Ok(own.map_or(Group::First, Group::Further))
    }

    pub fn in_group(&self, group: &Group) -> Self {
        match group {
            Group::First => self.with_home(self.owner_home()),
            Group::Further(group) => self.with_home(&group.home),
        }
    }

    /// Returns the group with this label, name or long name.
    pub fn find_group(&self, name: &str) -> Result<Option<Group>> {
        let mut found = Vec::new();
        for group in self.all_groups()? {
            // A damaged document must not keep the user from naming the group to leave it.
            let document = self.in_group(&group).group().ok().flatten();
            let short = match &group {
                Group::First => document.as_ref().map(|own| own.terms().name.to_string()),
                Group::Further(further) => Some(further.label.clone()),
            };

            if short.as_deref() == Some(name) || document.is_some_and(|own| long_name(&own) == name)
            {
                found.push(group);
            }
        }

        if found.len() > 1 {
            return Err(ExtraError::AmbiguousGroup(name.into()).into());
        }
        Ok(found.pop())
    }

    /// Like [`Machine::find_group`], but the group must exist.
    pub fn named_group(&self, name: &str) -> Result<Group> {
        Ok(self.find_group(name)?.ok_or_else(|| ExtraError::UnknownGroup(name.into()))?)
    }

    /// Returns `None` unless a text begins with the name of a joined group and a colon.
    pub fn qualified<'t>(&self, text: &'t str) -> Result<Option<Qualified<'t>>> {
        let parts = text.split_once(':');
        let Some((prefix, name)) = parts.filter(|(prefix, _)| !further_groups::is_reserved(prefix))
        else {
            return Ok(None);
        };
        Ok(self.find_group(prefix)?.map(|group| Qualified { group, name }))
    }

    /// Like [`Machine::qualified`], but any other name is of the first group. With the `file` of a
    /// project, every name is one of its attributes.
    pub fn in_set_or_file<'t>(&self, text: &'t str, file: Option<&Path>) -> Result<Qualified<'t>> {
        let qualified = if file.is_none() { self.qualified(text)? } else { None };
        Ok(qualified.unwrap_or(Qualified { group: Group::First, name: text }))
    }

    /// Returns the group that a program follows, or `None` if the user has left it.
    pub fn group_of(&self, program: &Installed) -> Result<Option<Group>> {
        let id = match program.from.group() {
            Some(id) => Some(id),
            None => former::group_of(self.owner_home(), program)?,
        };
        id.map_or(Ok(Some(Group::First)), |id| self.joined_group(id))
    }

    pub(crate) fn joined_group(&self, id: GroupId) -> Result<Option<Group>> {
        if let Some(group) = self.further_groups()?.into_iter().find(|group| group.id == id) {
            return Ok(Some(Group::Further(group)));
        }

        let first = self.in_group(&Group::First).group()?;
        Ok(first.filter(|first| first.first() == id).map(|_| Group::First))
    }

    /// Returns `true` if a program belongs to the group that this machine asks.
    pub fn follows(&self, program: &Installed) -> bool {
        match self.group_of(program) {
            Ok(group) => group.is_some_and(|group| self.in_group(&group).home() == self.home()),
            Err(error) => {
                debug!(%error, "cannot find the group of a program");
                false
            }
        }
    }
}

#[doc(hidden)]
impl Call {
    /// Returns a call with the same terms, for another group.
    #[must_use]
    pub fn in_group(&self, group: &Group) -> Self {
        let machine = self.machine.in_group(group);
        if machine.home() == self.machine.home() {
            return self.clone();
        }

        let mut call = self.beyond_group();
        call.machine = machine;
        call.request.sync_state = self.request.sync_state.for_group(group.id());
        call
    }

    /// Returns a call for each group that the command has asked for news.
    pub fn asked_groups(&self) -> Vec<Self> {
        // Without the list of the further groups, the command cannot have asked any.
        let groups = self.machine.all_groups().unwrap_or(vec![Group::First]);
        groups.iter().map(|group| self.in_group(group)).filter(Self::has_refreshed).collect()
    }

    /// Runs `work` for several groups at once, so that an absent one delays no other.
    pub fn for_each_group<T: Send>(
        &self,
        groups: &[Group],
        work: impl Fn(&Call) -> Result<T> + Sync,
    ) -> Vec<Result<T>> {
        if let [only] = groups {
            return vec![work(&self.in_group(only))];
        }

        std::thread::scope(|scope| {
            let threads = Vec::from_iter(
                groups.iter().map(|group| scope.spawn(|| work(&self.in_group(group)))),
            );
            let ended = threads.into_iter().map(|thread| thread.join());
            ended
                .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        })
    }

    /// Returns `None` after a warning if a further group has failed, which must not stop the others.
    pub fn tolerate<T>(&self, group: &Group, result: Result<T>) -> Result<Option<T>> {
        match (result, group.label()) {
            (Err(Error::Interrupted), _) => Err(Error::Interrupted),
            (Err(cause), Some(label)) => {
                self.machine.tell(Notice::FurtherGroupFailed { label, cause: &cause });
                Ok(None)
            }
            (result, _) => result.map(Some),
        }
    }

    /// Returns the groups that these programs follow, each once.
    pub fn groups_of<'p>(
        &self,
        programs: impl IntoIterator<Item = &'p Installed>,
    ) -> Result<Vec<Group>> {
        let mut groups = Vec::new();
        for program in programs {
            groups.extend(self.machine.group_of(program)?.filter(|group| !groups.contains(group)));
        }
        Ok(groups)
    }

    /// Returns the further groups whose catalogue has a name. No group learns that name.
    pub fn groups_with(&self, name: &str) -> Result<Vec<Group>> {
        let mut groups = self.machine.all_groups()?.split_off(1);
        let answers = self.unattended().for_each_group(&groups, |call| {
            let Some(set) = call.current_set()? else { return Ok(false) };
            let offers = call
                .within_store()
                .offers(&set)
                .or_else(|_| call.refresh_for_listing()?.offers(&set))?;
            Ok(offers.map_or(set.attributes.iter().any(|listed| listed == name), |all| {
                all.contains_key(name)
            }))
        });

        let mut answers = answers.into_iter();
        groups.retain(|_| matches!(answers.next(), Some(Ok(true))));
        Ok(groups)
    }
}
