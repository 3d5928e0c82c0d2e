//! Drafts the versions of a group. `sets.rs` chooses their package sets.

mod crates;
mod mirror_access;
mod policy;
mod sets;
mod withdrawals;

use std::time::Duration;

use attest::{key::KeyFileError, read_access::ReadAccess};
use mirror::Address;
use protocol::{id::NarHash, key::AttesterKey, name::Name, secret::Secret, ticket::Ticket};
use serde_json::{Value, json};
use store::LookupError;
use trust::{
    group::{Document, GroupError, Terms},
    roster::{Attester, Roster},
};

use self::{
    mirror_access::{MirrorFacts, Ruling},
    policy::MemberChange,
};
use super::{Admin, keys};
use crate::machine::{
    Allowed, Call, Error, Machine, MemberError, Project, Result, error::extra::ExtraError,
    notice::Notice,
};
use crate::typed;

/// Time after which a new version expires.
const LIFE: Duration = Duration::from_hours(365 * 24);

/// A new member. Without a key, it is copied from the user's roster.
#[derive(Debug, Clone)]
pub struct Member {
    pub name: Name,
    pub key: Option<AttesterKey>,
    pub node: Option<Ticket>,
}

/// The differences between a draft and the current version.
#[derive(Debug, Clone, Default)]
pub struct Changes {
    pub name: Option<Name>,
    /// The name under which this machine becomes a member.
    pub own_name: Option<Name>,
    pub members: Vec<Member>,
    /// The operator of `members`.
    pub operator: Option<Name>,
    pub admins: Vec<AttesterKey>,
    pub mirrors: Vec<Address>,
    /// The names of members, the keys of admins, the addresses of mirrors, and the hashes of the
    /// package sets to withdraw.
    pub remove: Vec<String>,
    /// The fields of the policy to replace.
    pub policy: Option<Value>,
    pub packages: Option<Project>,
    /// The packages to build. `.` stands for all, `none` for none, and an empty list keeps the
    /// selection.
    pub only: Vec<String>,
    /// The time until users take a new set.
    pub delay: Duration,
    pub allowed: Allowed,
}

/// Further changes. They are no fields of [`Changes`], because programs construct that type.
#[derive(Default)]
pub struct Additions {
    /// Each ticket replaces an earlier one of its node.
    pub nodes: Vec<Ticket>,
    /// `true` to make the group private, or to lock out the holders of its earlier links.
    pub is_secret_new: bool,
    /// `true` if the delay also applies to a set that is already waiting.
    pub is_delay_new: bool,
    /// `true` for format 3, in which the members sign their results. The default keeps the format.
    pub has_results: Option<bool>,
    /// Further mirrors that are the web servers of nodes. Those of a private group demand its
    /// secret.
    pub served: Vec<Address>,
    /// Further packages that the members build.
    pub built: Vec<String>,
    /// `true` to move the crates that are listed without a version to their newest ones.
    pub updates_crates: bool,
}

/// Lets pushes write the new set of a draft, so that further admins can review it before they
/// sign. Returns `false` if nobody needs that, or if a mirror could publish the set of a
/// private group.
pub fn offer_drafted_set(machine: &Machine, draft: &Document) -> Result<bool> {
    let Some(current) = machine.group()? else { return Ok(false) };
    let nar = draft.packages(u64::MAX).nar;
    let is_offered = [&current, draft].iter().any(|version| version.terms().admins.len() > 1)
        && current.terms().packages.iter().all(|set| set.nar != nar)
        && current.secret() == draft.secret();
    if !is_offered {
        return Ok(false);
    }

    let store = machine.store()?;
    let mut pages = Vec::new();
    if let Some(catalogue) = draft.packages(u64::MAX).catalogue() {
        pages = Call::new(machine.clone())
            .offline()
            .client()?
            .pages(&store)
            .catalogue(catalogue.page())?
            .pages;
    }
    machine.offer_archives(&store, pages.iter().map(|page| page.nar).chain([nar]))?;
    Ok(true)
}

impl Admin {
    /// Returns the next version of the store's group, or else version 1 of a new group. Shares a
    /// new package set.
    pub fn draft(&self, changes: &Changes, additions: &Additions) -> Result<Document> {
        let machine = &self.call.machine;
        let current = self.current.as_ref();
        let (mut terms, mut members) = match current {
            Some(current) => (current.next_terms(), current.members().clone()),
            None => (first_terms(machine, changes)?, Roster::default()),
        };

        let names_before = member_names(&members);
        let admins_before = terms.admins.len();
        let mut withdrawn = Vec::new();
        for name in &changes.remove {
            match protocol::text::pasted(name).parse::<NarHash>() {
                Ok(set) => withdrawn.push(set),
                Err(_) => remove(&mut terms, &mut members, name)?,
            }
        }

        let known_doubts = typed::roster_doubts(&members);
        add_members(machine, &mut members, changes, current.is_none())?;
        if let Some(doubt) = typed::new_doubt(&members, &known_doubts) {
            return Err(ExtraError::Doubtful(doubt).into());
        }
        for new in changes.members.iter().flat_map(|member| &member.node).chain(&additions.nodes) {
            // A ticket that does not parse leads to no node, so it is dropped too.
            terms.peers.retain(|old| old.parse().is_ok_and(|old: Ticket| old.node != new.node));
            terms.peers.push(new.to_string());
        }
        if members.is_empty() {
            return Err(MemberError::NoMembers.into());
        }

        add_missing(&mut terms.admins, changes.admins.iter().copied());
        add_missing(
            &mut terms.mirrors,
            changes.mirrors.iter().chain(&additions.served).map(ToString::to_string),
        );
        if terms.admins.len() != admins_before {
            terms.threshold = terms.admins.len() / 2 + 1;
        }

        let change = MemberChange { before: names_before, after: member_names(&members) };
        policy::update(&mut terms.policy, &change, changes.policy.as_ref());
        machine.tell_doubts(typed::policy_doubts(&terms.policy));

        terms.name = changes.name.clone().unwrap_or(terms.name);
        terms.expires = attest::now() + LIFE.as_secs();

        let has_results =
            additions.has_results.unwrap_or(current.is_some_and(Document::has_results));
        let is_drafted =
            self.change_packages(&mut terms, changes, additions, &withdrawn, has_results)?;
        if additions.is_delay_new {
            change_delay(machine, &mut terms, changes.delay);
        }
        withdrawals::record(&mut members, current, &withdrawn, &terms.packages)?;
        terms.roster = serde_json::from_str(&members.to_json()).map_err(GroupError::Json)?;

        let document = seal(machine, &terms, current, additions)?;
        let nar = document.packages(u64::MAX).nar;
        let is_new_set =
            current.is_none_or(|current| current.terms().packages.iter().all(|set| set.nar != nar));
        if is_drafted && (changes.packages.is_some() || is_new_set) {
            let store = machine.store()?;
            store.pin("group/draft", &[nar].into())?;
            store.share(None, [&nar]).map_err(LookupError::from)?;
        }
        Ok(document)
    }
}

/// Makes the newest set of a draft come into use after `delay`.
fn change_delay(machine: &Machine, terms: &mut Terms, delay: Duration) {
    match &mut terms.packages[..] {
        [_, waiting] => waiting.from = attest::now().saturating_add(delay.as_secs()),
        // A new date marks the current set as urgent. Users must then consent before they get a
        // package from an earlier set.
        [due] if delay.is_zero() => due.from = attest::now(),
        _ => machine.tell(Notice::UselessDelay),
    }
}

/// Returns the document of a draft. A private group stays private.
fn seal(
    machine: &Machine,
    terms: &Terms,
    current: Option<&Document>,
    additions: &Additions,
) -> Result<Document> {
    if terms.mirrors.is_empty() && terms.peers.is_empty() {
        return Err(ExtraError::NoSource.into());
    }
    for mirror in &terms.mirrors {
        if let Some(character) = trust::group::terms::refused_character(mirror) {
            return Err(ExtraError::MirrorCharacter(mirror.clone(), character).into());
        }
    }

    let mut secret = current.and_then(Document::secret);
    let is_private = ReadAccess::read(machine.home()) != ReadAccess::Everyone;
    // A group that only the logins of its mirrors protect needs a secret once the last mirror
    // is removed.
    let loses_login = is_private && secret.is_none() && terms.mirrors.is_empty();
    if additions.is_secret_new || loses_login {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(KeyFileError::Random)?;
        secret = Some(Secret(bytes));
    }

    if is_private || secret.is_some() {
        for mirror in &terms.mirrors {
            let facts = MirrorFacts {
                group_has_secret: secret.is_some(),
                has_login: machine.group_files().has_login(mirror)?,
                is_node: additions.served.iter().any(|served| served.to_string() == *mirror),
                was_entrusted: current.is_some_and(|current| {
                    current.secret().is_some() && current.terms().mirrors.contains(mirror)
                }),
            };
            match mirror_access::decide(facts) {
                Ruling::Allow => {}
                Ruling::Warn => machine.tell(Notice::OpenMirror(mirror)),
                Ruling::Refuse => return Err(ExtraError::OpenMirror(mirror.clone()).into()),
            }
        }
    }

    Ok(Document::draft(terms, secret)?)
}

fn add_members(
    machine: &Machine,
    members: &mut Roster,
    changes: &Changes,
    is_new: bool,
) -> Result<()> {
    let user = machine.roster().read()?;

    // A new group begins with the builders that its founder trusts.
    for (name, attester) in user.iter() {
        if is_new && changes.members.iter().all(|member| member.name != *name) {
            add_member(members, name, attester.clone())?;
        }
    }

    if let Some(name) = &changes.own_name {
        add_member(members, name, Attester::new(machine.key()?.attester()))?;
    }

    for Member { name, key, .. } in &changes.members {
        let member = key
            .map(Attester::new)
            .or(user.get(name).cloned())
            .ok_or_else(|| Error::UnknownAttester(name.to_string()))?;
        let operator = changes.operator.clone().or(member.operator);
        add_member(members, name, Attester { operator, ..member })?;
    }
    Ok(())
}

fn first_terms(machine: &Machine, changes: &Changes) -> Result<Terms> {
    Ok(Terms {
        format: 1,
        name: changes.name.clone().ok_or(MemberError::NoName)?,
        number: 1,
        previous: None,
        first: None,
        expires: 0,
        admins: vec![keys::founder(machine)?],
        threshold: 1,
        roster: Value::Null,
        policy: json!({
            "rule": { "atLeast": "majority", "of": [] },
            "dissent": "hold",
            "fresh": "3 days",
        }),
        mirrors: Vec::new(),
        peers: Vec::new(),
        packages: Vec::new(),
        assize: own_version(),
    })
}

pub(super) fn own_version() -> Name {
    Name::new(env!("CARGO_PKG_VERSION")).expect("a version is a valid name")
}

fn member_names(members: &Roster) -> Vec<String> {
    members.iter().map(|(name, _)| name.to_string()).collect()
}

/// Adds a member without the user's note about them, which is private.
fn add_member(members: &mut Roster, name: &Name, attester: Attester) -> Result<()> {
    if members.get(name).is_some_and(|member| member.key != attester.key) {
        return Err(ExtraError::MemberExists { name: name.clone(), key: attester.key }.into());
    }
    members.add(name.clone(), Attester { note: None, ..attester }).map_err(GroupError::Roster)?;
    Ok(())
}

fn add_missing<T: PartialEq>(list: &mut Vec<T>, items: impl Iterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

/// Removes the member, the admin, the mirror or the node that `name` stands for.
fn remove(terms: &mut Terms, members: &mut Roster, name: &str) -> Result<()> {
    // The name is tried as each kind in turn, so a failed parse only rules out one kind.
    let pasted = protocol::text::pasted(name);
    let mut removed = terms.admins.extract_if(.., |admin| admin.to_string() == pasted).count();
    if let Some(node) = node_in_ticket(&pasted).or(pasted.parse().ok()) {
        removed +=
            terms.peers.extract_if(.., |ticket| node_in_ticket(ticket) == Some(node)).count();
    }
    if let Ok(address) = name.parse::<Address>() {
        let address = address.to_string();
        removed += terms.mirrors.extract_if(.., |mirror| *mirror == address).count();
    }
    if let Ok(name) = name.parse()
        && let Ok(member) = members.remove(&name)
    {
        terms.peers.retain(|text| {
            text.parse().is_ok_and(|ticket: Ticket| ticket.attester != Some(member.key))
        });
        removed += 1;
    }

    if removed == 0 {
        let kind = "member, admin, mirror or node";
        return Err(MemberError::Unknown { kind, name: name.into() }.into());
    }
    Ok(())
}

/// Returns `None` if `text` is not a ticket.
fn node_in_ticket(text: &str) -> Option<net::PeerId> {
    net::peers::id_of(&text.parse::<Ticket>().ok()?.node)
}
