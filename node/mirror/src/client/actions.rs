//! Downloads the actions that a builder has pushed with its sources (SPEC §25.8).

use std::convert::Infallible;

use protocol::{
    id::ActionId,
    limits::RESPONSE_BYTES_MAX,
    message::{KnownAction, Response},
};

use super::{Mirrors, Outcome, Pace, Problem, lock};
use crate::{Address, HEADS, action_path};

#[doc(hidden)]
impl Mirrors {
    /// Returns `None` if no mirror has the action.
    pub fn action(&self, id: &ActionId) -> Option<KnownAction> {
        let mut found = None;
        let Ok(_) = self.try_each(Pace::Patient, |mirror, pace| {
            Ok::<_, Infallible>(match self.action_from(mirror, id, pace) {
                Ok(known) => {
                    found = Some(known);
                    Outcome::Done
                }
                Err(Problem::Missing(_)) => Outcome::Continue,
                Err(problem) => Outcome::Failed(problem),
            })
        });
        found
    }

    fn action_from(
        &self,
        mirror: &Address,
        id: &ActionId,
        pace: Pace,
    ) -> Result<KnownAction, Problem> {
        let path = action_path(id);
        let file = self.read(mirror, &path, RESPONSE_BYTES_MAX as u64, pace)?;

        match Response::from_bytes(&file).map_err(Problem::invalid(&path))? {
            Response::Action(known) if known.action.id() == *id => Ok(*known),
            _ => Err(Problem::invalid(&path)("it is not the action with this id")),
        }
    }

    /// Returns a mirror that is not known to withhold its files from this client, which has no login.
    ///
    /// A refusal alone shows nothing. GitHub answers 404 for a private file, and a public bucket may
    /// answer 403 for a missing one. So `member`, who has the login, must be able to read the file.
    pub fn first_unguarded(&self, member: &Self) -> Option<Address> {
        let mirrors = lock(&self.answering).clone();
        mirrors.into_iter().find(|mirror| {
            let [without_login, with_login] = [self, member]
                .map(|client| client.open(mirror, HEADS, 0..u64::MAX, Pace::Patient).map(drop));
            let is_refused = matches!(without_login, Err(Problem::Login | Problem::Missing(_)));
            !is_refused || with_login.is_err()
        })
    }
}
