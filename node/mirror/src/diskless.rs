//! Builders without a disk (SPEC §25.3). One destination, the key's *home*, holds the feed.
//!
//! A key loses all its votes if it signs two entries with one number. Signatures therefore exist
//! only in memory until a conditional write has succeeded. They never enter the store, from which a
//! node could relay them.

use std::collections::BTreeSet;

use attest::AttestError;
use protocol::{
    evidence::Evidence,
    feed::SignedHead,
    key::{AttesterKey, Signer},
    release::Release,
    statement::{Body, SignError, Signed, Statement},
};
use store::Store;
use trust::{group::Document, key_status::KeyStatuses, ledger::ActionClaim};

use crate::{
    Destination, HEADS, PushError,
    feed_file::FeedFile,
    feed_path, home_path,
    push::{announced, finish, parse_copy},
};

/// Makes a destination the home of a key that has never signed.
pub fn create(to: &Destination, key: AttesterKey) -> Result<(), PushError> {
    to.check_conditional()?;
    to.create(&feed_path(&key), &FeedFile::empty(key).to_bytes())?;
    to.create(&home_path(&key), b"assize home 1\n")?;
    crate::hosting::protect_from_git(to)?;
    crate::push::heads(to, &[])
}

/// Signs the shared builds that the feed lacks, the version of the group, and a head. Returns the
/// number of new statements, and the items for [`crate::push::feeds`].
pub fn sign(
    to: &Destination,
    store: &Store,
    signer: &dyn Signer,
    group: Option<&Document>,
) -> Result<(usize, Vec<Evidence>), PushError> {
    sign_with(to, store, signer, group.map(Document::acknowledge).as_slice())
}

/// Like [`sign`], with all statements about the group. Those that the feed has are left out.
#[doc(hidden)]
pub fn sign_with(
    to: &Destination,
    store: &Store,
    signer: &dyn Signer,
    about_group: &[Body],
) -> Result<(usize, Vec<Evidence>), PushError> {
    let key = signer.attester();
    if !to.exists(&home_path(&key))? {
        return Err(PushError::NotHome(key));
    }
    to.check_conditional()?;
    let mut known = FeedFile::from_store(store, key)?;
    known.proofs.extend(
        announced(to.read(HEADS)?.as_deref())
            .filter(|item| item.attester() == key && !matches!(item, Evidence::Statement(_))),
    );
    let mut builds = store.realisations()?.collect::<Result<Vec<_>, _>>()?;
    builds.retain(|built| store.is_shared_action(&built.action));
    let (count, file) = to.change(&feed_path(&key), |old| {
        let mut file = parse_copy(&known, old.ok_or(PushError::NotHome(key))?)?;
        if !file.covers(&known) || !file.covers(&file) {
            return Err(PushError::RolledBack(key));
        }
        file.merge(&known);
        let statuses = KeyStatuses::from_iter(&file.ends());
        if let Some(why) = statuses.get(&key).and_then(|status| status.invalidation(u64::MAX)) {
            return Err(AttestError::Void { attester: key, why }.into());
        }

        let claims = file.statements.iter().filter_map(ActionClaim::from_statement);
        let mut claimed = BTreeSet::from_iter(claims.map(|claim| claim.action));
        let is_ahead =
            statuses.get(&key).is_some_and(|status| attest::news::is_ahead(status, &file.head()));
        let is_new = |body: &&Body| {
            is_ahead || file.statements.iter().all(|signed| signed.statement().body != **body)
        };
        let mut bodies = Vec::from_iter(about_group.iter().filter(is_new).cloned());
        let unsigned = builds.iter().filter(|built| claimed.insert(built.action));
        bodies.extend(unsigned.map(|built| Body::Built(attest::attestation(built, &key))));
        let count = bodies.len();
        append(&mut file, bodies, signer)?;
        Ok((file.to_bytes(), (count, file)))
    })?;
    Ok((count, finish(to, &file)?))
}

/// Signs and announces a release, unless the feed has it. Returns the number of new statements, or
/// `None` if another release has taken that version.
#[doc(hidden)]
pub fn sign_release(
    to: &Destination,
    store: &Store,
    signer: &dyn Signer,
    release: Release,
) -> Result<Option<usize>, PushError> {
    let file = read_home(to, &FeedFile::from_store(store, signer.attester())?)?;
    for signed in &file.statements {
        if let Body::Release(earlier) = &signed.statement().body
            && earlier.name == release.name
            && earlier.version == release.version
        {
            return Ok((**earlier == release).then_some(0));
        }
    }

    let (count, ends) = sign_with(to, store, signer, &[Body::Release(release.into())])?;
    crate::push::heads(to, &ends)?;
    Ok(Some(count))
}

fn read_home(to: &Destination, known: &FeedFile) -> Result<FeedFile, PushError> {
    parse_copy(known, &to.read(&feed_path(&known.key))?.ok_or(PushError::NotHome(known.key))?)
}

/// Signs the bodies, a checkpoint if one is due, and the new head.
fn append(file: &mut FeedFile, bodies: Vec<Body>, signer: &dyn Signer) -> Result<(), SignError> {
    let time = attest::now();
    let mut bodies = bodies.into_iter();
    while let Some(body) = bodies.next().or_else(|| crate::index::checkpoint(&file.statements)) {
        let head = file.head();
        let statement =
            Statement { attester: file.key, seq: head.len(), prev: head.last(), time, body };
        file.statements.push(statement.sign(signer)?);
    }
    let head = SignedHead::sign(signer, &file.head(), time)?;
    file.proofs.push(Evidence::Head(head));
    Ok(())
}

/// Returns the entries at a key's home that come after those in the store. They must stay in memory.
#[doc(hidden)]
pub fn unstored_entries(
    to: &Destination,
    store: &Store,
    key: AttesterKey,
) -> Result<Vec<Signed>, PushError> {
    let known = FeedFile::from_store(store, key)?;
    let file = read_home(to, &known)?;
    Ok(file.statements.into_iter().skip(known.statements.len()).collect())
}
