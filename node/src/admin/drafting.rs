//! Drafts and signs the versions of a group. `sets.rs` chooses their package sets.

mod mirror_access;
mod policy;
mod sets;

use std::time::Duration;

use attest::{audience::Audience, key::KeyFileError};
use mirror::Address;
use protocol::{key::AttesterKey, name::Name, secret::Secret, ticket::Ticket};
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
use crate::machine::{
    Allowed, Call, Error, Machine, MemberError, Project, Result, error::extra::ExtraError,
    notice::Notice,
};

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
    /// The names of members, the keys of admins and the addresses of mirrors.
    pub remove: Vec<String>,
    /// The fields of the policy to replace.
    pub policy: Option<Value>,
    pub packages: Option<Project>,
    /// The packages to build. `.` stands for all, and an empty list keeps the selection.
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
}

#[doc(hidden)]
impl Machine {
    /// Lets pushes write the new set of a draft, so that further admins can review it before they
    /// sign. Returns `false` if nobody needs that, or if a mirror could publish the set of a
    /// private group.
    pub fn offer_drafted_set(&self, draft: &Document) -> Result<bool> {
        let Some(current) = self.group()? else { return Ok(false) };
        let nar = draft.packages(u64::MAX).nar;
        let is_offered = [&current, draft].iter().any(|version| version.terms().admins.len() > 1)
            && current.terms().packages.iter().all(|set| set.nar != nar)
            && current.secret() == draft.secret();
        if !is_offered {
            return Ok(false);
        }

        let store = self.store()?;
        let mut pages = Vec::new();
        if let Some(catalogue) = draft.packages(u64::MAX).catalogue() {
            pages = Call::new(self.clone())
                .offline()
                .client()?
                .pages(&store)
                .catalogue(catalogue.page())?
                .pages;
        }
        self.offer_archives(&store, pages.iter().map(|page| page.nar).chain([nar]))?;
        Ok(true)
    }
}

impl Call {
    /// Returns the next version of the store's group, or else version 1 of a new group. Shares a
    /// new package set.
    pub fn draft_group(&self, changes: &Changes) -> Result<Document> {
        self.draft(changes, &Additions::default())
    }

    #[doc(hidden)]
    pub fn draft(&self, changes: &Changes, additions: &Additions) -> Result<Document> {
        let current = self.group_to_change()?;
        let (mut terms, mut members) = match &current {
            Some(current) => (current.next_terms(), current.members().clone()),
            None => (self.machine.first_terms(changes)?, Roster::default()),
        };

        let names_before = member_names(&members);
        let admins_before = terms.admins.len();
        for name in &changes.remove {
            remove(&mut terms, &mut members, name)?;
        }

        self.machine.add_members(&mut members, changes, current.is_none())?;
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

        terms.roster = serde_json::from_str(&members.to_json()).map_err(GroupError::Json)?;
        terms.name = changes.name.clone().unwrap_or(terms.name);
        terms.expires = attest::now() + LIFE.as_secs();

        let has_results =
            additions.has_results.unwrap_or(current.as_ref().is_some_and(Document::has_results));
        self.change_packages(&mut terms, current.as_ref(), changes, has_results)?;
        if additions.is_delay_new {
            self.machine.change_delay(&mut terms, changes.delay);
        }

        let document = self.machine.seal(&terms, current.as_ref(), additions)?;
        if changes.packages.is_some() || current.is_none() {
            let store = self.machine.store()?;
            let nar = document.packages(u64::MAX).nar;
            store.pin("group/draft", &[nar].into())?;
            store.share(None, [&nar]).map_err(LookupError::from)?;
        }
        Ok(document)
    }

    /// Refreshes the group, and returns its version. A split is no error, because an admin's next
    /// version can end it.
    fn group_to_change(&self) -> Result<Option<Document>> {
        let fork = match self.refresh_once() {
            Err(fork @ Error::Group(GroupError::Fork(_))) => fork,
            refreshed => return refreshed.and_then(|()| self.machine.group()),
        };

        let tips = self.machine.group_files().split()?;
        if let Some(own) = self.machine.group()?
            && tips.iter().flatten().any(|tip| tip.id() == own.id())
        {
            return Ok(Some(own));
        }

        // A store that has adopted neither branch would only begin a third one.
        Err(fork)
    }

    /// Returns the version that a draft would replace, if the store has it. Fails unless this
    /// machine is an admin of either one, or if another draft has already replaced that version.
    pub fn predecessor(&self, draft: &Document) -> Result<Option<Document>> {
        let own = self.group_to_change()?;

        // The admins of both branches sign the version that ends a split.
        let mut tips = self.machine.group_files().split()?.into_iter().flatten();
        let current = tips
            .find(|tip| draft.follows(tip))
            .or(own)
            .filter(|latest| latest.first() == draft.first() && latest.id() != draft.id());

        if let Some(current) = current.as_ref().filter(|current| !draft.follows(current)) {
            return Err(GroupError::NotNext(current.terms().number).into());
        }

        let versions = Vec::from_iter(current.iter().chain([draft]));
        if self.machine.keys_among_admins(&versions)?.is_empty() {
            return Err(MemberError::NotAdmin(self.machine.key()?.attester()).into());
        }
        Ok(current)
    }

    /// Fails if a new catalogue contradicts its set. Other errors, such as a set that cannot be
    /// downloaded, do not prevent signing, because the review has warned of them.
    fn check_new_catalogues(&self, previous: Option<&Document>, draft: &Document) -> Result<()> {
        let known = Vec::from_iter(previous.iter().flat_map(|version| &version.terms().packages));
        for set in &draft.terms().packages {
            if known.iter().all(|old| (old.nar, old.catalogue()) != (set.nar, set.catalogue()))
                && let Err(Error::Io(error)) = self.check_catalogue(set)
                && matches!(ExtraError::inside(&error), Some(ExtraError::FalseCatalogue(_)))
            {
                return Err(Error::Io(error));
            }
        }
        Ok(())
    }

    pub fn sign_group(&self, draft: &mut Document) -> Result<()> {
        draft.check_expiry(attest::now())?;
        let previous = self.predecessor(draft)?;
        if let Some(previous) = &previous {
            self.check_caught_up(previous)?;
        }
        self.check_new_catalogues(previous.as_ref(), draft)?;

        let versions = Vec::from_iter(previous.iter().chain([&*draft]));
        let keys = self.machine.keys_among_admins(&versions)?.into_iter();
        let keys = keys.map(|key| self.machine.unlock_admin(key)).collect::<Result<Vec<_>>>()?;

        self.machine.group_files().remember_signature(draft)?;
        for key in keys {
            draft.add_signature(key.attester(), key.sign_message(&draft.message())?)?;
        }
        Ok(())
    }
}

impl Machine {
    /// Makes the newest set of a draft come into use after `delay`.
    fn change_delay(&self, terms: &mut Terms, delay: Duration) {
        match &mut terms.packages[..] {
            [_, waiting] => waiting.from = attest::now().saturating_add(delay.as_secs()),
            // A new date marks the current set as urgent. Users must then consent before they get a
            // package from an earlier set.
            [due] if delay.is_zero() => due.from = attest::now(),
            _ => self.tell(Notice::UselessDelay),
        }
    }

    /// Returns the document of a draft. A private group stays private.
    fn seal(
        &self,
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
        let is_private = Audience::read(self.home()) != Audience::Everyone;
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
                    has_login: self.group_files().has_login(mirror)?,
                    is_node: additions.served.iter().any(|served| served.to_string() == *mirror),
                    was_entrusted: current.is_some_and(|current| {
                        current.secret().is_some() && current.terms().mirrors.contains(mirror)
                    }),
                };
                match mirror_access::decide(facts) {
                    Ruling::Allow => {}
                    Ruling::Warn => self.tell(Notice::OpenMirror(mirror)),
                    Ruling::Refuse => return Err(ExtraError::OpenMirror(mirror.clone()).into()),
                }
            }
        }

        Ok(Document::draft(terms, secret)?)
    }

    fn add_members(&self, members: &mut Roster, changes: &Changes, is_new: bool) -> Result<()> {
        let user = self.roster().read()?;

        // A new group begins with the builders that its founder trusts.
        for (name, attester) in user.iter() {
            if is_new && changes.members.iter().all(|member| member.name != *name) {
                add_member(members, name, attester.clone())?;
            }
        }

        if let Some(name) = &changes.own_name {
            add_member(members, name, Attester::new(self.key()?.attester()))?;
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

    fn first_terms(&self, changes: &Changes) -> Result<Terms> {
        Ok(Terms {
            format: 1,
            name: changes.name.clone().ok_or(MemberError::NoName)?,
            number: 1,
            previous: None,
            first: None,
            expires: 0,
            admins: vec![self.founder()?],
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
}

pub(super) fn own_version() -> Name {
    Name::new(env!("CARGO_PKG_VERSION")).expect("a version is a valid name")
}

fn member_names(members: &Roster) -> Vec<String> {
    members.iter().map(|(name, _)| name.to_string()).collect()
}

/// Adds a member without the user's note about them, which is private.
fn add_member(members: &mut Roster, name: &Name, attester: Attester) -> Result<()> {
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
