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

    /// Returns a mirror that does not turn this client away. One that cannot be reached counts too,
    /// because nothing is known about it.
    pub fn first_unguarded(&self) -> Option<Address> {
        let mirrors = lock(&self.answering).clone();
        mirrors.into_iter().find(|mirror| {
            let answer = self.open(mirror, HEADS, 0..u64::MAX, Pace::Patient);
            // A forge tells strangers that the files of a private repository do not exist.
            !matches!(answer, Err(Problem::Login | Problem::Missing(_)))
        })
    }
}
