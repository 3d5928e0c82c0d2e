//! Changes the user's roster, without leaving an invalid policy.

use trust::{policy::Policy, roster::Roster};

use crate::machine::{Call, Error, Result};

impl Call {
    /// Changes the roster, unless the result conflicts with the group or the policy.
    pub fn change_roster<T, E>(
        &self,
        change: impl FnOnce(&mut Roster) -> Result<T, E>,
    ) -> Result<T, E>
    where
        E: From<Error> + From<attest::judgement::TrustStateError>,
    {
        let group = self.machine.group()?;
        self.machine.roster().change(|roster| {
            let was_valid = self.attesters().is_ok();
            let result = change(roster)?;
            let own = self.machine.keys().attesters().map_err(Error::from)?;
            match group.map_or_else(|| Ok(roster.clone()), |group| group.extend(roster, &own)) {
                Ok(all) => self.keep_policy_valid(self.chosen_policy().ok().flatten(), &all)?,
                Err(conflict) if was_valid => return Err(Error::from(conflict).into()),
                Err(_) => {}
            }
            Ok(result)
        })
    }

    /// Fails if `policy` would be invalid with `roster`. A policy that is invalid already may need
    /// several changes, so each of those is allowed.
    pub(crate) fn keep_policy_valid(
        &self,
        policy: Option<serde_json::Value>,
        roster: &Roster,
    ) -> Result<()> {
        match policy.map(|policy| Policy::compile(&policy, roster, attest::now())) {
            Some(Err(error)) if self.compiled_policy().is_ok() => {
                Err(Error::BreaksPolicy(error.into()))
            }
            _ => Ok(()),
        }
    }
}
