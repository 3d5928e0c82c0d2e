//! Groups (SPEC §24): members, a policy, mirrors and a package set in one signed document.
//!
//! ```text
//! link ─▶ version 7 ── admins of 7 and of 8 ──▶ version 8 ─▶ roster, policy, packages
//! ```

#[doc(hidden)]
pub mod admission;
#[doc(hidden)]
pub mod approvals;
mod branches;
#[doc(hidden)]
pub mod catalogue;
mod chain;
mod document;
mod quorum;
#[doc(hidden)]
pub mod sets;
#[doc(hidden)]
pub mod statements;
#[doc(hidden)]
pub mod terms;
#[doc(hidden)]
pub mod withdrawals;

use protocol::{format::Newer, key::AttesterKey, name::Name};

pub use self::{
    chain::{Acknowledgement, Chain},
    document::Document,
    terms::{PackageSet, Terms},
};
use crate::{
    date::Day,
    limits::GROUP_BYTES_MAX,
    policy::PolicyError,
    roster::{Attester, Roster, RosterError},
};

/// The reason why a document is invalid, or cannot be adopted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum GroupError {
    #[error("the document is longer than {GROUP_BYTES_MAX} bytes")]
    TooLong,
    #[error("the document is not UTF-8")]
    Encoding,
    #[error(transparent)]
    Newer(#[from] Newer),
    #[error("not a group's document")]
    Json(#[from] serde_json::Error),
    #[error("`{field}` must {rule}")]
    Field { field: &'static str, rule: &'static str },
    #[error("invalid `roster`")]
    Roster(#[source] RosterError),
    #[error(transparent)]
    Policy(#[from] PolicyError),
    #[error("a line of signatures is malformed, or repeats a key")]
    Line,
    #[error("the document has changed since {0} signed it")]
    Signature(AttesterKey),
    #[error("{have} of the admins of version {number} signed the document, but {need} must")]
    Threshold { number: u64, have: usize, need: usize },
    #[error("the document does not follow version {0} of this group")]
    NotNext(u64),
    #[error("the admins have signed two different documents as version {0}")]
    Fork(u64),
    #[error("the group's document expired on {}", Day::from_time(*.0))]
    Expired(u64),
    #[error("the group's member `{name}` conflicts with your roster")]
    Clash { name: Name, source: Box<RosterError> },
    #[error("`{0}` has different builders in your roster and in the group's document")]
    Pool(Name),
}

impl Document {
    /// Adds the members to a user's roster. `own` has this machine's current and earlier keys.
    pub fn extend(&self, user: &Roster, own: &[AttesterKey]) -> Result<Roster, GroupError> {
        self.extend_until(user, own, self.terms().expires)
    }

    /// Like [`Document::extend`], with another time at which the members' votes end.
    #[doc(hidden)]
    pub fn extend_until(
        &self,
        user: &Roster,
        own: &[AttesterKey],
        expires: u64,
    ) -> Result<Roster, GroupError> {
        let members = self.members();
        let is_other =
            |name: &&Name| members.get(name).is_some_and(|member| !own.contains(&member.key));
        // Otherwise, one side could add voters to the rules of the other.
        for pool in user.groups().intersection(&members.groups()) {
            if !user.group(pool).eq(members.group(pool).filter(is_other)) {
                return Err(GroupError::Pool(Name::clone(pool)));
            }
        }
        let mut roster = user.clone();
        for (name, member) in members.iter() {
            let clash =
                |error: RosterError| GroupError::Clash { name: name.clone(), source: error.into() };
            let mut member = member.clone();
            let mut ends = vec![member.until, Some(expires)];
            if user.get(name).is_some_and(|known| known.key == member.key) {
                let known = roster.remove(name).map_err(clash)?;
                member.groups.extend(known.groups);
                member.operator = member.operator.or(known.operator);
                ends.push(known.until);
            }
            let is_own = own.contains(&member.key);
            let until = ends.into_iter().flatten().min();
            roster.add(name.clone(), Attester { until, ..member }).map_err(clash)?;
            if is_own && roster.own.is_none() {
                roster.own = Some((name.clone(), roster.remove(name).map_err(clash)?));
            }
        }
        Ok(roster)
    }
}
