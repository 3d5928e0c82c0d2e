//! Changes the user's roster, without leaving an invalid policy.

use tracing::debug;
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
            let with_members = match group {
                Some(group) => group.extend(roster, &own),
                None => Ok(roster.clone()),
            };
            match with_members {
                Ok(all) => self.keep_policy_valid(self.readable_policy(), &all)?,
                Err(conflict) if was_valid => return Err(Error::from(conflict).into()),
                // A roster that was invalid before may need several changes to become valid.
                Err(_) => {}
            }
            Ok(result)
        })
    }

    /// Returns the chosen policy. Broken settings must not keep the user from removing a builder,
    /// so their error is only logged.
    fn readable_policy(&self) -> Option<serde_json::Value> {
        self.chosen_policy().unwrap_or_else(|error| {
            debug!(%error, "cannot check the roster against the policy");
            None
        })
    }

    /// Fails if `policy` would be invalid with `roster`. A policy that is invalid already may need
    /// several changes, so each of those is allowed.
    pub(crate) fn keep_policy_valid(
        &self,
        policy: Option<serde_json::Value>,
        roster: &Roster,
    ) -> Result<()> {
        if let Some(policy) = policy
            && let Err(error) = Policy::compile(&policy, roster, attest::now())
            && self.compiled_policy().is_ok()
        {
            return Err(Error::BreaksPolicy(error.into()));
        }
        Ok(())
    }
}
