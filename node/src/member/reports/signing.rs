//! Signs a member's report whenever its results, its disputes or its accusations change (SPEC §26.3).

mod due;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use attest::{key::KeyFile, outline::Outline};
use mirror::{Destination, diskless, pages::PagePush, push};
use protocol::{
    evidence::Evidence,
    id::{ActionId, NarHash},
    key::AttesterKey,
    output::Output,
    statement::{Body, Signed},
};
use serde_json::{Value, json};
use store::{LookupError, Store};
use sync::PageStore;
use tracing::warn;
use trust::{
    group::Document,
    key_status::KeyStatuses,
    ledger::{ActionClaim, Voters},
    results::{
        self, DISPUTED_MAX, Details, Encoded, Report, SignedResult,
        page::{self, NewPages},
        table::{self, Writer},
    },
};

use self::due::Previous;
use super::{
    Reporter, checking,
    notes::{self, Note},
};
use crate::machine::{Call, Reach, Result};

/// The usual number of entries in one page of a table.
const PAGE_ENTRIES: usize = 8;

/// The new entry for each name, or `None` to remove the name.
type Changes = BTreeMap<String, Option<Value>>;

/// A report that is ready to be signed as the next entry of its feed.
struct Draft {
    statement: Body,
    report: Output,
    pages: NewPages,
    /// `true` if the last report, or one of its tables, could not be read.
    has_lost_entries: bool,
}

/// Makes the next report of one key.
struct Drafter<'d> {
    call: &'d Call,
    page_store: PageStore,
    group: &'d Document,
    /// The member's keys, with the signing one last.
    keys: Vec<AttesterKey>,
    statuses: KeyStatuses,
    /// The entries of the signing key that the store lacks.
    unstored: &'d [Signed],
    unstored_claims: BTreeMap<ActionId, Vec<Signed>>,
    pages: NewPages,
    /// The files of the notes that need not be read again.
    used_notes: Vec<PathBuf>,
    has_lost_entries: bool,
}

/// Returns the file that tells a member's node to note all its finished packages again.
pub(crate) fn loss_mark(home: &Path) -> PathBuf {
    home.join("entries.lost")
}

impl<'d> Drafter<'d> {
    /// Returns `None` unless `key` is the current key of a member.
    fn new(
        call: &'d Call,
        store: &Arc<Store>,
        group: &'d Document,
        key: AttesterKey,
        unstored: &'d [Signed],
    ) -> Result<Option<Self>> {
        let mut statuses = attest::key_statuses(store, store.attesters()?)?;
        let mut unstored_claims = BTreeMap::<_, Vec<_>>::new();
        for signed in unstored {
            statuses.apply(&Evidence::Statement(signed.clone()));
            if let Some(claim) = ActionClaim::from_statement(signed) {
                unstored_claims.entry(claim.action).or_default().push(signed.clone());
            }
        }

        let voters = Voters::new(group.members(), None, &statuses, attest::now());
        let keys = voters.name_of(&key).map(|member| voters.keys_of(member)).unwrap_or_default();
        if keys.last() != Some(&key) {
            return Ok(None);
        }

        Ok(Some(Self {
            call,
            page_store: call.client()?.pages(store),
            group,
            keys,
            statuses,
            unstored,
            unstored_claims,
            pages: NewPages::default(),
            used_notes: Vec::new(),
            has_lost_entries: false,
        }))
    }

    fn key(&self) -> AttesterKey {
        *self.keys.last().expect("the signing key is the last")
    }

    fn outline(&self, key: &AttesterKey) -> Result<Outline> {
        let mut outline = Outline::read(&self.page_store.store, self.call.machine.cache(), key)?;
        if *key == self.key() {
            for signed in self.unstored {
                outline.add(signed.clone());
            }
        }
        Ok(outline)
    }

    /// Returns `None` if the last report still says everything.
    fn draft(&mut self) -> Result<Option<Draft>> {
        let mut signature = None;
        for key in &self.keys {
            signature = self.outline(key)?.last_report.or(signature);
        }
        let signature = signature.as_ref().map(Signed::statement);
        let last = signature.and_then(|signed| {
            self.page_store.read::<Report>(results::signed_report(&signed.body)?)
        });
        self.has_lost_entries = signature.is_some() && last.is_none();

        // After a retraction or a change of keys, an entry may rely on votes that no longer count.
        let stands = signature.zip(last.as_ref()).is_some_and(|(signed, last)| {
            let status = self.statuses.get(&signed.attester);
            last.seq == signed.seq
                && last.keys == self.keys
                && status.is_none_or(|key| !key.has_retracted_after(signed.seq))
        });
        let last = last.unwrap_or_default();

        let report = Report {
            seq: self.page_store.store.head(&self.key())?.len() + self.unstored.len() as u64,
            keys: self.keys.clone(),
            tables: self.tables(&last.tables, stands)?,
            disputed: self.disputed()?,
            accused: checking::known(self.call, &self.page_store.store)?
                .into_iter()
                .map(|entry| entry.key)
                .collect(),
            statements: results::lasting(self.group, &self.outline(&self.key())?.others)
                .into_iter()
                .map(Encoded::from)
                .collect(),
        };

        let previous = if signature.is_none() {
            Previous::Absent
        } else if stands {
            Previous::Valid(&last)
        } else {
            Previous::Invalid
        };
        if !due::is_due(&report, previous) {
            return Ok(None);
        }

        let page = self.pages.add(&report);
        Ok(Some(Draft {
            statement: results::statement(self.group, page),
            report: page,
            pages: std::mem::take(&mut self.pages),
            has_lost_entries: self.has_lost_entries,
        }))
    }

    /// Returns the tables with the noted packages. Unless the `old` ones still stand, checks all entries.
    fn tables(
        &mut self,
        old: &BTreeMap<NarHash, Output>,
        stand: bool,
    ) -> Result<BTreeMap<NarHash, Output>> {
        let sets = self.call.offline_client().reported_sets(self.group)?.into_iter();
        let mut changes = BTreeMap::from_iter(sets.map(|set| (set.nar, Changes::new())));

        for (set, changes) in &mut changes {
            if !stand && let Some(first) = old.get(set) {
                *changes = self.entries_that_stand(*first)?;
            }
        }

        for file in notes::note_files(self.page_store.store.home()) {
            let note = match Note::read(&file) {
                Ok(note) => note,
                // The member's next round notes the package again.
                Err(error) => {
                    warn!(%error, "cannot read the note of a finished package");
                    self.used_notes.push(file);
                    continue;
                }
            };

            if let Some(changes) = changes.get_mut(&note.set) {
                let page = self.pages.add(&note.details);
                // The votes may be signed later, for example once the key is unlocked.
                let Some(entry) = self.entry(page, &note.details)? else {
                    self.pages.0.remove(&page.nar);
                    continue;
                };
                if page.size <= page::BYTES_MAX {
                    changes.insert(note.name, Some(entry));
                }
            }
            self.used_notes.push(file);
        }

        let mut tables = BTreeMap::new();
        for (set, changes) in changes {
            let old = if stand { old.get(&set).copied() } else { None };
            let first = if changes.is_empty() { old } else { Some(self.update(old, changes)?) };
            tables.extend(first.map(|first| (set, first)));
        }
        Ok(tables)
    }

    /// Applies changes to a table, or to an empty one if that is lost.
    fn update(&mut self, first: Option<Output>, changes: Changes) -> Result<Output> {
        let mut writer = Writer {
            load: &|pages| self.page_store.load(pages),
            page_entries: PAGE_ENTRIES,
            new: &mut self.pages,
        };
        let updated = writer.update(first, changes.clone());
        self.has_lost_entries |= updated.is_err();
        Ok(updated.or_else(|_| writer.update(None, changes))?)
    }

    /// Returns the entries of a table that the votes still bear out.
    fn entries_that_stand(&mut self, first: Output) -> Result<Changes> {
        let contents = table::read(&|pages| self.page_store.load(pages), first);
        let mut changes = Changes::new();
        for (name, value) in contents.entries {
            changes.insert(name, self.renewed_entry(value)?);
        }

        self.has_lost_entries |= contents.gap.is_some();
        Ok(changes)
    }

    /// Makes an old entry again. Returns `None` if its details are lost or its votes do not count.
    fn renewed_entry(&self, old: Value) -> Result<Option<Value>> {
        let page = serde_json::from_value::<SignedResult>(old).map(|entry| entry.details);
        if let Ok(page) = page
            && let Some(archive) = self.page_store.load_details(page)
            && let Some(details) = page::parse::<Details>(&archive)
        {
            return self.entry(page, &details);
        }

        warn!("cannot read an entry of the last report");
        Ok(None)
    }

    /// Returns the entry for a package, or `None` unless the member has voted for every step.
    fn entry(&self, page: Output, details: &Details) -> Result<Option<Value>> {
        let entry = SignedResult::from_votes(page, &details.steps, &self.statuses, |action| {
            self.own_claims(action)
        })?;
        Ok(entry.map(|entry| json!(entry)))
    }

    /// Returns the member's claims about an action, in the order of its keys.
    fn own_claims(&self, action: &ActionId) -> Result<Vec<Signed>, LookupError> {
        let mut claims = self.page_store.store.claims(action)?;
        claims.extend(self.unstored_claims.get(action).into_iter().flatten().cloned());
        claims.retain(|signed| self.keys.contains(&signed.statement().attester));
        claims.sort_by_key(|signed| {
            self.keys.iter().position(|key| *key == signed.statement().attester)
        });
        Ok(claims)
    }

    /// Returns the actions for which the members have signed different outputs.
    fn disputed(&self) -> Result<Option<BTreeSet<ActionId>>> {
        let store = &self.page_store.store;
        let voters = Voters::new(self.group.members(), None, &self.statuses, attest::now());
        let mut disputed = BTreeSet::new();

        for action in
            store.disputed_actions()?.into_iter().chain(self.unstored_claims.keys().copied())
        {
            let stored = store.claims(&action)?;
            let all = stored.iter().chain(self.unstored_claims.get(&action).into_iter().flatten());
            if results::is_disputed(&voters, &action, all) {
                disputed.insert(action);
            }
        }
        Ok((disputed.len() <= DISPUTED_MAX).then_some(disputed))
    }

    fn remove_used_notes(&self) -> Result<()> {
        for file in &self.used_notes {
            local::cache::remove(file)?;
        }
        Ok(())
    }
}

impl Reporter {
    /// Signs a report with this machine's key, if it is a member's and one is due. `unlock` is called
    /// only then.
    pub(crate) fn sign(&self, unlock: impl FnOnce() -> Result<KeyFile>) -> Result<()> {
        let Self { call, store, group } = self;
        let Some(key) = call.machine.keys().attester()? else { return Ok(()) };
        let local = call.unattended().within_store();

        // Unlocking the key can fail, so a trial first shows whether a report is due at all.
        let Some(mut trial) = Drafter::new(&local, store, group, key, &[])? else { return Ok(()) };
        if trial.draft()?.is_none() {
            return trial.remove_used_notes();
        }
        let attester = call.attester(unlock()?, Reach::Peers);
        attester.check(store)?;

        // A report speaks for all entries before its own, so no vote may come in between.
        let _protected = store.inhibit_gc().map_err(LookupError::from)?;
        let _signing = store.lock_signing().map_err(LookupError::from)?;
        let Some(mut drafter) = Drafter::new(&local, store, group, key, &[])? else {
            return Ok(());
        };
        if let Some(draft) = drafter.draft()? {
            drafter.page_store.keep(&draft.pages)?;
            // Loading the report puts its second copy into the cache.
            drafter.page_store.load(&[draft.report]);
            attester.append(store, draft.statement)?;
            if draft.has_lost_entries {
                std::fs::write(loss_mark(store.home()), [])?;
            }
        }
        drafter.remove_used_notes()
    }

    /// Like [`Reporter::sign`], for a builder without a disk whose votes its home has just got. The
    /// pages repeat signatures that may never be published, so they must not enter the store either.
    pub(crate) fn sign_at_home(&self, home: &Arc<Destination>, key: KeyFile) -> Result<()> {
        let Self { call, store, group } = self;
        let attester = key.attester();
        let (to, known) = (home.clone(), store.clone());
        let unstored =
            call.block_on_thread(move || diskless::unstored_entries(&to, &known, attester))??;

        let Some(mut drafter) = Drafter::new(call, store, group, attester, &unstored)? else {
            return Ok(());
        };
        let Some(draft) = drafter.draft()? else { return Ok(()) };

        let (to, store) = (home.clone(), store.clone());
        Ok(call.block_on_thread(move || {
            PagePush { to: &to, store: &store, unstored: &draft.pages }.report(draft.report)?;
            let (_, ends) = diskless::sign_with(&to, &store, &key, &[draft.statement])?;
            push::feeds(&to, &store, [], ends, usize::MAX)
        })??)
    }
}
