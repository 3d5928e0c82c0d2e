//! Drafts and signs the versions of a group. `drafted_sets.rs` chooses their package sets.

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

use crate::machine::{
    Allowed, Call, Error, Machine, MemberError, Project, Result,
    error::extra::ExtraError,
    group::{logins, rival_versions},
    notice::Notice,
    results::shelf::Shelf,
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
    /// Further mirrors that are the web servers of nodes. Those of a private group demand its secret.
    pub served: Vec<Address>,
}

#[doc(hidden)]
impl Machine {
    /// Lets pushes write the new set of a draft, so that further admins can review it before they sign.
    /// Returns `false` if nobody needs that, or if a mirror could publish the set of a private group.
    pub fn offer_drafted_set(&self, draft: &Document) -> Result<bool> {
        let Some(current) = self.group()? else { return Ok(false) };
        let nar = draft.packages(u64::MAX).nar;
        let is_offered = [&current, draft].iter().any(|version| version.terms().admins.len() > 1)
            && current.terms().packages.iter().all(|set| set.nar != nar)
            && current.secret() == draft.secret();
        if is_offered {
            let store = self.store()?;
            let mut pages = Vec::new();
            if let Some(catalogue) = draft.packages(u64::MAX).catalogue() {
                pages = Shelf::new(&Call::new(self.clone()).offline(), &store)
                    .catalogue(catalogue.page())?
                    .pages;
            }
            self.offer_archives(&store, pages.iter().map(|page| page.nar).chain([nar]))?;
        }
        Ok(is_offered)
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
        let names = |members: &Roster| json!(Vec::from_iter(members.iter().map(|(name, _)| name)));
        let names_everybody = terms.policy["rule"]["of"] == names(&members);
        let admins = terms.admins.len();
        for name in &changes.remove {
            remove(&mut terms, &mut members, name)?;
        }
        self.machine.add_members(&mut members, changes, current.is_none())?;
        for new in changes.members.iter().flat_map(|member| &member.node).chain(&additions.nodes) {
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
        if terms.admins.len() != admins {
            terms.threshold = terms.admins.len() / 2 + 1;
        }
        // An earlier release stored a number. Its founder must not end up with a rule of one vote.
        let was_alone = current.as_ref().is_some_and(|current| current.members().len() == 1);
        if names_everybody && was_alone && terms.policy["rule"]["atLeast"].is_number() {
            terms.policy["rule"]["atLeast"] = json!(members.len() / 2 + 1);
        }
        if names_everybody {
            terms.policy["rule"]["of"] = names(&members);
        }
        match &changes.policy {
            Some(Value::Object(fields)) => {
                for (key, value) in fields {
                    terms.policy[key] = value.clone();
                }
            }
            Some(other) => terms.policy = other.clone(),
            None => {}
        }
        // In a document, `everyone` would include each user's own builders.
        if terms.policy["rule"]["of"] == trust::roster::EVERYONE {
            terms.policy["rule"]["of"] = names(&members);
        }
        terms.roster = serde_json::from_str(&members.to_json()).map_err(GroupError::Json)?;
        terms.name = changes.name.clone().unwrap_or(terms.name);
        terms.expires = attest::now() + LIFE.as_secs();
        let has_results =
            additions.has_results.unwrap_or(current.as_ref().is_some_and(Document::has_results));
        self.change_packages(&mut terms, current.as_ref(), changes, has_results)?;
        match &mut terms.packages[..] {
            _ if !additions.is_delay_new => {}
            [_, waiting] => waiting.from = attest::now().saturating_add(changes.delay.as_secs()),
            // A new date tells users that the earlier versions of its packages need their consent.
            [due] if changes.delay.is_zero() => due.from = attest::now(),
            _ => self.machine.tell(Notice::UselessDelay),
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

    /// Returns the version that a draft would replace, if the store has it. Fails unless this machine
    /// is an admin of either one, or if another draft has already replaced that version.
    pub fn predecessor(&self, draft: &Document) -> Result<Option<Document>> {
        let own = self.group_to_change()?;
        // The admins of both branches sign the version that ends a split.
        let mut tips = rival_versions::find(&self.machine)?.into_iter().flatten();
        let current = tips
            .find(|tip| draft.follows(tip))
            .or(own)
            .filter(|latest| latest.first() == draft.first() && latest.id() != draft.id());
        if let Some(current) = current.as_ref().filter(|current| !draft.follows(current)) {
            return Err(GroupError::NotNext(current.terms().number).into());
        }
        if self
            .machine
            .keys_among_admins(&Vec::from_iter(current.iter().chain([draft])))?
            .is_empty()
        {
            return Err(MemberError::NotAdmin(self.machine.key()?.attester()).into());
        }
        Ok(current)
    }

    /// A catalogue or a set that cannot be read is not checked. The review warns of that.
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
        previous.iter().try_for_each(|previous| self.check_caught_up(previous))?;
        self.check_new_catalogues(previous.as_ref(), draft)?;
        let versions = Vec::from_iter(previous.iter().chain([&*draft]));
        let keys = self.machine.keys_among_admins(&versions)?.into_iter();
        let keys = keys.map(|key| self.machine.unlock_admin(key)).collect::<Result<Vec<_>>>()?;

        rival_versions::remember_signature(&self.machine, draft)?;
        for key in keys {
            draft.add_signature(key.attester(), key.sign_message(&draft.message())?)?;
        }
        Ok(())
    }
}

impl Machine {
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
        let loses_login = is_private && secret.is_none() && terms.mirrors.is_empty();
        if additions.is_secret_new || loses_login {
            getrandom::fill(&mut secret.insert(Secret([0; 32])).0).map_err(KeyFileError::Random)?;
        }
        for mirror in terms.mirrors.iter().filter(|_| is_private || secret.is_some()) {
            match secret {
                _ if logins::covers(self, mirror)? => {}
                Some(_) if additions.served.iter().any(|served| served.to_string() == *mirror) => {}
                // An earlier version has already entrusted the secret to this mirror.
                Some(_)
                    if current.is_some_and(|current| {
                        current.secret().is_some() && current.terms().mirrors.contains(mirror)
                    }) => {}
                Some(_) => return Err(ExtraError::OpenMirror(mirror.clone()).into()),
                // This is how a group that only its logins protect becomes public.
                None => self.tell(Notice::OpenMirror(mirror)),
            }
        }
        Ok(Document::draft(terms, secret)?)
    }

    fn add_members(&self, members: &mut Roster, changes: &Changes, is_new: bool) -> Result<()> {
        let user = self.roster().read()?;
        // The user's notes are private.
        let mut add = |name: &Name, attester| {
            members
                .add(name.clone(), Attester { note: None, ..attester })
                .map_err(GroupError::Roster)
        };
        for (name, attester) in user.iter() {
            if is_new && changes.members.iter().all(|member| member.name != *name) {
                add(name, attester.clone())?;
            }
        }
        if let Some(name) = &changes.own_name {
            add(name, Attester::new(self.key()?.attester()))?;
        }
        for Member { name, key, .. } in &changes.members {
            let member = key
                .map(Attester::new)
                .or(user.get(name).cloned())
                .ok_or_else(|| Error::UnknownAttester(name.to_string()))?;
            add(
                name,
                Attester { operator: changes.operator.clone().or(member.operator), ..member },
            )?;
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
            policy: json!({ "rule": { "atLeast": "majority", "of": [] }, "dissent": "hold", "fresh": "3 days" }),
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

fn add_missing<T: PartialEq>(list: &mut Vec<T>, items: impl Iterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

/// Removes the member, the admin, the mirror or the node that `name` stands for.
fn remove(terms: &mut Terms, members: &mut Roster, name: &str) -> Result<()> {
    let pasted = protocol::text::pasted(name);
    let address = name.parse().map(|address: Address| address.to_string()).unwrap_or_default();
    let node = |ticket: &str| net::peers::id_of(&ticket.parse::<Ticket>().ok()?.node);
    let named = node(&pasted).or(pasted.parse().ok());
    let removed =
        terms.peers.extract_if(.., |ticket| named.is_some() && node(ticket) == named).count()
            + terms.admins.extract_if(.., |admin| admin.to_string() == pasted).count()
            + terms.mirrors.extract_if(.., |mirror| *mirror == address).count();
    match name.parse().ok().and_then(|name| members.remove(&name).ok()) {
        Some(member) => terms.peers.retain(|text| {
            text.parse().is_ok_and(|ticket: Ticket| ticket.attester != Some(member.key))
        }),
        None if removed > 0 => {}
        None => {
            return Err(MemberError::Unknown {
                kind: "member, admin, mirror or node",
                name: name.into(),
            }
            .into());
        }
    }
    Ok(())
}
