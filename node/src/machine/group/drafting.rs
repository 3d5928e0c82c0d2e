//! Drafts and signs the versions of a group.

use std::time::Duration;

use attest::{internal::audience::Audience, key::KeyFileError};
use eval::Mode;
use local::tree::{Packed, Tree};
use mirror::Address;
use protocol::{internal::secret::Secret, key::AttesterKey, name::Name, ticket::Ticket};
use serde_json::{Value, json};
use store::{Assembly, LookupError};
use trust::{
    group::{Document, GroupError, PackageSet, Terms},
    roster::{Attester, Roster},
};

use crate::{
    machine::{
        Allowed, Call, Error, Machine, MemberError, Project, Result, error::extra::ExtraError,
        group::logins, group::rival_versions, notice::Notice, release::publishing::add_tree,
    },
    release::{self, PROJECT},
};

/// Time after which a new version expires.
const LIFE: Duration = Duration::from_hours(365 * 24);

/// The attribute in which a set lists the packages that `assize eval --list` omits.
const HIDDEN_PACKAGES: &str = "hiddenPackages";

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
}

/// Like [`Call::draft_group`].
pub fn draft(call: &Call, changes: &Changes, additions: &Additions) -> Result<Document> {
    call.draft(changes, additions)
}

impl Call {
    /// Returns the next version of the store's group, or else version 1 of a new group. Shares a
    /// new package set.
    pub fn draft_group(&self, changes: &Changes) -> Result<Document> {
        self.draft(changes, &Additions::default())
    }

    fn draft(&self, changes: &Changes, additions: &Additions) -> Result<Document> {
        let current = self.latest_group()?;
        let (mut terms, mut members) = match &current {
            Some(current) => (current.next_terms(), current.members().clone()),
            None => (self.machine.first_terms(changes)?, Roster::default()),
        };
        let names = |members: &Roster| json!(Vec::from_iter(members.iter().map(|(name, _)| name)));
        let names_everybody = terms.policy["rule"]["of"] == names(&members);
        let admins = terms.admins.len();
        changes.remove.iter().try_for_each(|it| remove(&mut terms, &mut members, it))?;
        self.machine.add_members(&mut members, changes, current.is_none())?;
        for new in changes.members.iter().flat_map(|member| &member.node).chain(&additions.nodes) {
            terms.peers.retain(|old| old.parse().is_ok_and(|old: Ticket| old.node != new.node));
            terms.peers.push(new.to_string());
        }
        if members.is_empty() {
            return Err(MemberError::NoMembers.into());
        }
        add(&mut terms.admins, changes.admins.iter().copied());
        add(&mut terms.mirrors, changes.mirrors.iter().map(ToString::to_string));
        if terms.admins.len() != admins {
            terms.threshold = terms.admins.len() / 2 + 1;
        }
        // A founder who began alone must not end up with a rule of one vote.
        if names_everybody && current.as_ref().is_none_or(|it| it.members().len() == 1) {
            terms.policy["rule"]["atLeast"] = json!(members.len() / 2 + 1);
        }
        if names_everybody {
            terms.policy["rule"]["of"] = names(&members);
        }
        match &changes.policy {
            Some(Value::Object(fields)) => {
                fields.iter().for_each(|(key, it)| terms.policy[key] = it.clone())
            }
            Some(other) => terms.policy = other.clone(),
            None => {}
        }
        terms.roster = serde_json::from_str(&members.to_json()).map_err(GroupError::Json)?;
        terms.name = changes.name.clone().unwrap_or(terms.name);
        terms.expires = attest::now() + LIFE.as_secs();
        self.change_packages(&mut terms, current.as_ref(), changes)?;
        match &mut terms.packages[..] {
            _ if !additions.is_delay_new => {}
            [_, waiting] => waiting.from = attest::now().saturating_add(changes.delay.as_secs()),
            _ if changes.delay.is_zero() => {}
            _ => self.machine.tell(Notice::UselessDelay),
        }
        let document = self.machine.seal(&terms, current.as_ref(), additions.is_secret_new)?;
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
        let own = self.machine.key()?.attester();
        let current =
            self.latest_group()?.filter(|it| it.first() == draft.first() && it.id() != draft.id());
        if let Some(current) = current.as_ref().filter(|it| !draft.follows(it)) {
            return Err(GroupError::NotNext(current.terms().number).into());
        }
        let is_admin = current.iter().chain([draft]).any(|it| it.terms().admins.contains(&own));
        match is_admin {
            true => Ok(current),
            false => Err(MemberError::NotAdmin(own).into()),
        }
    }

    pub fn sign_group(&self, draft: &mut Document) -> Result<()> {
        self.predecessor(draft)?;
        let key = self.machine.unlocked_key()?;
        rival_versions::remember_signature(&self.machine, draft)?;
        Ok(draft.add_signature(key.attester(), key.sign_message(&draft.message())?)?)
    }

    fn change_packages(
        &self,
        terms: &mut Terms,
        current: Option<&Document>,
        changes: &Changes,
    ) -> Result<()> {
        let now = attest::now();
        let used = current.map(|it| it.packages(now).clone());
        terms.packages.retain(|set| Some(set) == used.as_ref() || set.from > now);
        let tree = match (&changes.packages, terms.packages.last()) {
            (None, Some(_)) if changes.only.is_empty() => return Ok(()),
            (None, Some(newest)) => self.tree_from_peers(newest.archive())?,
            (project, _) => {
                terms.assize = own_version();
                self.pin_packages(project.as_ref().unwrap_or(&Project::builtin()), changes.allowed)?
            }
        };
        let known = terms.packages.iter().find(|set| set.archive() == tree.archive);
        let first_use =
            if used.is_some() { now.saturating_add(changes.delay.as_secs()) } else { now };
        let from = known.map_or(first_use, |set| set.from);
        let attributes = match (&changes.only[..], terms.packages.last()) {
            ([], Some(last)) => self.kept_attributes(last, &tree)?,
            ([all], _) if all == "." => self.attributes(&tree, &[])?,
            (only, _) => self.attributes(&tree, only)?,
        };
        let new = PackageSet { nar: tree.archive.nar, size: tree.archive.size, from, attributes };
        terms.packages = used.filter(|_| from > now).into_iter().chain([new]).collect();
        Ok(())
    }

    /// Returns the packages of `new` that the members have built so far, or all if they built all.
    fn kept_attributes(&self, last: &PackageSet, new: &Tree) -> Result<Vec<String>> {
        // A set that is lost or broken must still be replaceable.
        let all = self.tree_from_peers(last.archive()).and_then(|it| self.attributes(&it, &[]));
        if all.is_ok_and(|it| it == last.attributes) {
            return self.attributes(new, &[]);
        }
        let mut kept = Vec::new();
        for attribute in last.attributes.chunks(1) {
            match self.attributes(new, attribute) {
                Err(error) if error.is_missing() => {}
                found => kept.extend(found?),
            }
        }
        Ok(kept)
    }

    /// Adds a source tree to the store, with a project, its sets and this version's library.
    fn pin_packages(&self, project: &Project, allowed: Allowed) -> Result<Tree> {
        let store = self.machine.store()?;
        let cache = self.machine.cache();
        let mut parts: Vec<(String, _)> = Vec::new();
        if project.builtin {
            parts.push((PROJECT.into(), self.machine.builtin_set()?.path));
        } else {
            let request = self.request(project, None, None, Mode::List)?;
            let copy = self.machine.copy_project(&request.root, allowed)?;
            add_tree(&store, &copy)?;
            allowed.check(&store, &request.root, &copy.archive.nar)?;
            parts.extend(request.sets.into_iter().chain([(PROJECT.into(), copy.path)]));
        }
        let packed = parts.iter().map(|(_, from)| Packed::from_path(cache, from, &[]));
        let packed = packed.collect::<std::io::Result<Vec<_>>>()?;
        let mut all = Assembly::default();
        for ((name, _), part) in parts.iter().zip(&packed) {
            all.add(name, Assembly::from(&part.archive))?;
        }
        eval::pin_library(&mut all)?;
        let tree = Tree::assemble(cache, &all)?;
        add_tree(&store, &tree).map(|()| tree)
    }

    /// Returns `only` if the set has these attributes, or all packages if `only` is empty.
    fn attributes(&self, tree: &Tree, only: &[String]) -> Result<Vec<String>> {
        let evaluate = |attribute: &str, mode| {
            self.evaluate_request(&release::request(tree, attribute, mode)?)
        };
        if !only.is_empty() {
            return only.iter().map(|it| evaluate(it, Mode::List).map(|_| it.clone())).collect();
        }
        let hidden: Vec<String> = match evaluate(HIDDEN_PACKAGES, Mode::Json) {
            Err(error) if error.is_missing() => Vec::new(),
            listed => serde_json::from_str(&listed?.json.unwrap_or_default()).map_err(|_| {
                GroupError::Field { field: HIDDEN_PACKAGES, rule: "be a list of attributes" }
            })?,
        };
        let mut visible = evaluate("", Mode::List)?.attributes;
        visible
            .retain(|it| matches!(it.kind.as_str(), "derivation" | "output" | "object" | "error"));
        Ok(visible.into_iter().map(|it| it.path).chain(hidden).collect())
    }
}

impl Machine {
    /// Returns the document of a draft. A private group stays private.
    fn seal(
        &self,
        terms: &Terms,
        current: Option<&Document>,
        is_secret_new: bool,
    ) -> Result<Document> {
        if terms.mirrors.is_empty() && terms.peers.is_empty() {
            return Err(ExtraError::NoSource.into());
        }
        let mut secret = current.and_then(trust::internal::secret);
        let is_private = Audience::read(self.home()) != Audience::Everyone;
        let loses_login = is_private && secret.is_none() && terms.mirrors.is_empty();
        if is_secret_new || loses_login {
            getrandom::fill(&mut secret.insert(Secret([0; 32])).0).map_err(KeyFileError::Random)?;
        }
        for mirror in terms.mirrors.iter().filter(|_| is_private || secret.is_some()) {
            match secret {
                _ if logins::covers(self, mirror)? => {}
                Some(_) => return Err(ExtraError::OpenMirror(mirror.clone()).into()),
                // This is how a group that only its logins protect becomes public.
                None => self.tell(Notice::OpenMirror(mirror)),
            }
        }
        Ok(trust::internal::draft(terms, secret)?)
    }

    fn add_members(&self, members: &mut Roster, changes: &Changes, is_new: bool) -> Result<()> {
        let user = self.roster().read()?;
        // The user's notes are private.
        let mut add = |name: &Name, it| {
            members.add(name.clone(), Attester { note: None, ..it }).map_err(GroupError::Roster)
        };
        for (name, attester) in user.iter() {
            if is_new && changes.members.iter().all(|it| it.name != *name) {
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
            admins: vec![self.key()?.attester()],
            threshold: 1,
            roster: Value::Null,
            policy: json!({ "rule": { "of": [] }, "dissent": "hold", "fresh": "3 days" }),
            mirrors: Vec::new(),
            peers: Vec::new(),
            packages: Vec::new(),
            assize: own_version(),
        })
    }
}

fn own_version() -> Name {
    Name::new(env!("CARGO_PKG_VERSION")).expect("a version is a valid name")
}

fn add<T: PartialEq>(list: &mut Vec<T>, items: impl Iterator<Item = T>) {
    items.for_each(|item| list.extend(Some(item).filter(|it| !list.contains(it))));
}

fn remove(terms: &mut Terms, members: &mut Roster, name: &str) -> Result<()> {
    let pasted = protocol::text::pasted(name);
    let address = name.parse().map(|it: Address| it.to_string()).unwrap_or_default();
    let node = |ticket: &str| net::peers::id_of(&ticket.parse::<Ticket>().ok()?.node);
    let named = node(&pasted).or(pasted.parse().ok());
    let removed =
        terms.peers.extract_if(.., |ticket| named.is_some() && node(ticket) == named).count()
            + terms.admins.extract_if(.., |it| it.to_string() == pasted).count()
            + terms.mirrors.extract_if(.., |it| *it == address).count();
    match name.parse().ok().and_then(|name| members.remove(&name).ok()) {
        Some(member) => terms
            .peers
            .retain(|it| it.parse().is_ok_and(|it: Ticket| it.attester != Some(member.key))),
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
