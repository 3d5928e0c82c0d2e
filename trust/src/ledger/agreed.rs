//! The members of a group's agreed version, who can dissent until a change is agreed (SPEC §24.6).

use protocol::{key::AttesterKey, name::Name};

use super::Voters;

#[doc(hidden)]
impl Voters {
    /// Lets the voters of the agreed roster dissent, even if this roster has removed them.
    #[must_use]
    pub fn with_agreed(self, agreed: Self) -> Self {
        Self { agreed: Some(agreed.into()), ..self }
    }

    /// Like [`Voters::name_of`], but also knows the keys of the agreed roster.
    pub fn dissenter(&self, key: &AttesterKey) -> Option<&Name> {
        self.name_of(key).or_else(|| self.agreed.as_ref()?.name_of(key))
    }

    /// Returns the keys whose votes count under the agreed roster, but not under this one.
    pub fn removed_keys(&self) -> Vec<AttesterKey> {
        let Some(agreed) = &self.agreed else { return Vec::new() };
        let keys = agreed.keys.keys().copied();
        keys.filter(|key| agreed.admits(key) && !self.admits(key)).collect()
    }

    /// Returns `true` if the agreed roster gives a name to a voter with another current key.
    pub fn is_renamed(&self, name: &Name) -> bool {
        let Some(agreed) = &self.agreed else { return false };
        let [before, now] = [agreed, self].map(|voters| voters.last_key(name));
        before.is_some() && before != now
    }
}

impl Voters {
    fn admits(&self, key: &AttesterKey) -> bool {
        self.keys.get(key).is_some_and(|owner| self.exclusion(owner).is_none())
    }

    fn last_key(&self, name: &Name) -> Option<AttesterKey> {
        let own = self.keys.iter().filter(|(_, owner)| owner.name == *name);
        own.max_by_key(|(_, owner)| owner.predecessors).map(|(key, _)| *key)
    }
}
