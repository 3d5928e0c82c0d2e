//! Tells admins, members and users who decides in their group, and who could change that.

use node::{
    machine::{Call, Standing},
    sync::{HeldSet, MissingApprovals, Outstanding},
};
use protocol::{key::AttesterKey, plain::escape_line};
use trust::{
    group::Document,
    policy::{Policy, Rule},
};

use crate::output::{count, list};

/// The way to agree to a change.
pub const REVIEW: &str = "run `assize join` to review the change, and to agree to it";

/// The ways to end a split.
pub const END_SPLIT: &str = "an admin ends the split with `assize group change`; if it remains, choose a branch by passing its newest link to `assize join`";

/// The way to take an admin's key off a server.
pub const HAND_OVER: &str =
    "make a laptop the admin instead, with `assize group draft --admin KEY --remove OLD-KEY`";

/// The warning for a machine that serves a group, and can sign its versions without a person.
pub const EXPOSED_ADMIN: &str = "this machine serves the group and has an admin's key without a passphrase, so an attacker who breaks into it can sign a package set";

/// Asks a member to approve a change.
pub fn request(current: &Document) -> String {
    let number = current.terms().number;
    format!("version {number} of the group changes who decides, and needs your approval; {REVIEW}")
}

/// Like [`request`], for a member with these keys. The change may remove that member.
#[doc(hidden)]
pub fn request_to(own: &[AttesterKey], current: &Document) -> String {
    if current.member(own).is_some() {
        return request(current);
    }
    format!("the admins have removed you from `{}`; {REVIEW}", current.terms().name)
}

/// Returns a warning if a member must approve a change, or if a user gets nothing until they agree.
pub fn warning(Standing { document, trust, .. }: &Standing) -> Option<String> {
    let agreed = trust.agreed()?;
    let voters = trust.voters();
    if trust.policy().has_quorum(voters) && !trust.policy().has_agreed_quorum(voters) {
        return Some(format!(
            "the group's admins have changed who decides, and the rule of version {}, which you agreed to, can no longer be met; {REVIEW}",
            agreed.terms().number
        ));
    }

    let own = [*trust.own()?];
    agreed.member(&own).map(|_| request_to(&own, document))
}

/// Something that the group's users wait for.
pub struct Awaited {
    pub subject: &'static str,
    pub fact: String,
    pub remedy: &'static str,
}

/// Says whose acknowledgements of a set are missing.
pub(crate) fn unacknowledged(HeldSet { set, missing }: &HeldSet) -> String {
    let fact = format!("too few members have acknowledged the new set {}", set.nar);
    if missing.is_empty() { fact } else { format!("{fact} (missing: {})", list(missing)) }
}

/// Returns the approvals and the acknowledgements that users lack, if this machine is a member's or
/// an admin's. Other users get a warning when they refresh the group.
pub fn awaited(
    call: &Call,
    Standing { trust, .. }: &Standing,
) -> node::machine::Result<Vec<Awaited>> {
    let Some(Outstanding { approvals, set }) = call.outstanding(trust)? else {
        return Ok(Vec::new());
    };

    let approvals = approvals.map(|MissingApprovals { agreed, members }| Awaited {
        subject: "approvals",
        fact: format!(
            "earlier users keep the rule of version {agreed}, because too few of its members have approved the change (missing: {})",
            list(members)
        ),
        remedy: "each of them must run `assize join`, and then push unless their node runs",
    });
    let set = set.map(|held| Awaited {
        subject: "acknowledgements",
        fact: format!("users keep the earlier package set, because {}", unacknowledged(&held)),
        remedy: "ask them to run `assize node start`, or `assize group build` with a push",
    });
    Ok(approvals.into_iter().chain(set).collect())
}

/// Tells an admin what a change of the members or the policy needs.
pub(crate) fn notes(old: &Document, new: &Document) -> Vec<String> {
    if old.has_same_rule(new) {
        return Vec::new();
    }

    let approval = format!(
        "note: users also keep the rule of version {}, until enough of its members have run `assize join`",
        old.terms().number
    );
    let lines = [Some(approval), minority(new), remaining_secret(old, new)];
    lines.into_iter().flatten().map(|line| escape_line(&line)).collect()
}

/// Returns a warning if half of the members, or fewer, satisfy the policy's first rule.
fn minority(version: &Document) -> Option<String> {
    let policy = compiled_policy(version);
    let Rule::AtLeast(rule) = policy.package_policies().next()?.rule() else { return None };
    let (need, members) = (rule.need(), rule.elements().len());
    if 2 * need > members {
        return None;
    }

    Some(format!(
        "warning: {need} of {members} members are no majority; to keep one as the group changes, add `--policy 'majority of everyone'`"
    ))
}

/// Returns a warning if a member is removed from a private group whose secret stays the same.
fn remaining_secret(old: &Document, new: &Document) -> Option<String> {
    let is_removed = old.members().iter().any(|(_, member)| new.member(&[member.key]).is_none());
    let keeps_secret = new.secret().is_some() && new.secret() == old.secret();
    if !is_removed || !keeps_secret {
        return None;
    }

    Some("warning: a removed member still has the link, and can read everything; add `--private` to void it".into())
}

/// Says what the theft or the loss of a single key could do to a group.
pub fn single_keys(group: &Document) -> Vec<Weakness> {
    let terms = group.terms();
    let admins = count(terms.admins.len(), "admin");
    let share = "the admins should share the control among three keys, with `assize group draft --admin KEY KEY`";

    let mut found = Vec::new();
    if terms.threshold == 1 {
        let fact =
            "one stolen admin's key could capture the group, by signing a malicious package set";
        found.push(Weakness { fact: fact.into(), remedy: share });
    }
    if terms.threshold == terms.admins.len() {
        let fact = format!(
            "one lost key could end the group, because a change needs {} of {admins}",
            terms.threshold
        );
        found.push(Weakness { fact, remedy: share });
    }

    let policy = compiled_policy(group);
    let mut parts = policy.package_policies();
    if parts.any(|part| trust::coalition::who_can_fool(&part, &[].into()).size() == Some(1)) {
        found.push(Weakness {
            fact: "one stolen member's key could get any bytes accepted".into(),
            remedy: "the admins should add members, and require the votes of at least two operators",
        });
    }
    found
}

/// A way in which a single key could capture or end a group.
pub struct Weakness {
    pub fact: String,
    pub remedy: &'static str,
}

pub(crate) fn compiled_policy(document: &Document) -> Policy {
    Policy::compile(&document.terms().policy, document.members(), 0)
        .expect("parsing a document checks this")
}
