//! Combines the copies of feeds that several mirrors have sent (SPEC §23.2).

use std::collections::BTreeMap;

use protocol::{
    evidence::{self, Equivocation, Evidence, KeyProofs, UnverifiedEvidence},
    feed::Head,
    id::StatementId,
    key::{AttesterKey, SigningKey},
    statement::{Attestation, Body, Signed, Statement, Unverified},
};
use trust::key_status::KeyStatuses;

use crate::{Result, describe};

/// Maximum number of items whose signatures are checked in one copy. An honest copy needs a few.
const VERIFICATIONS_MAX: usize = 32;

/// All known feeds.
#[derive(Default)]
pub struct Feeds(BTreeMap<AttesterKey, Feed>);

#[derive(Default)]
struct Feed {
    entries: Vec<Signed>,
    /// Revocations, equivocations and signed heads.
    proofs: Vec<Evidence>,
    /// A contradiction in which a signature is damaged. Only later entries vouch for its
    /// statements, so it cannot be saved.
    fork: Option<Evidence>,
    /// The number of entries that the attester is known to have signed.
    signed: u64,
    copies: Vec<Copy>,
}

/// A summary of the file from one source.
struct Copy {
    source: String,
    entries: u64,
    proofs: KeyProofs,
    defect: Option<String>,
}

/// A defect in the copy of a feed.
#[derive(Debug, PartialEq, Eq)]
pub struct Problem<'f> {
    pub source: &'f str,
    pub key: AttesterKey,
    pub text: String,
}

impl Feeds {
    /// Adds the authentic items in a copy of a feed. An empty file stands for a missing feed.
    pub fn add(&mut self, source: &str, key: AttesterKey, file: &[u8]) {
        let feed = self.0.entry(key).or_default();
        let (items, defect) = authenticate(key, file);
        let mut head = Head::empty(key);
        let proofs = items.iter().collect();
        let mut forks = 0;
        for item in items {
            let Evidence::Statement(signed) = item else {
                feed.add_proof(item);
                continue;
            };
            head = head.follow(&signed).unwrap_or(head);
            if let Some(fork) = feed.add_entry(signed).filter(|_| forks < VERIFICATIONS_MAX) {
                forks += 1;
                feed.add_fork(fork);
            }
        }
        feed.copies.push(Copy { source: source.into(), entries: head.len(), proofs, defect });
    }

    /// Returns the defects of all copies, and everything that a copy lacks.
    pub fn problems(&self) -> Vec<Problem<'_>> {
        let mut problems = Vec::new();
        for (key, feed) in &self.0 {
            let known: KeyProofs = feed.proofs.iter().chain(&feed.fork).collect();
            for Copy { source, entries, proofs, defect } in &feed.copies {
                let text = if let Some(defect) = defect {
                    format!("is forged or damaged: {defect}")
                } else if known.has_equivocated && !proofs.has_equivocated {
                    "lacks the proof that its key has signed two different feeds".into()
                } else if known.revoked_since != proofs.revoked_since {
                    "lacks the revocation of its key".into()
                } else if *entries < feed.signed && !known.has_equivocated {
                    format!("has only {entries} of {} entries", feed.signed)
                } else {
                    continue;
                };
                problems.push(Problem { source, key: *key, text });
            }
        }
        problems
    }

    /// Returns an evidence file with everything that is known about a key.
    pub fn export(&self, key: &AttesterKey) -> Vec<u8> {
        let mut file = evidence::MAGIC.to_vec();
        if let Some(feed) = self.0.get(key) {
            let entries = feed.entries.iter().cloned().map(Evidence::Statement);
            for item in feed.proofs.iter().cloned().chain(entries) {
                file.extend(item.to_bytes());
            }
        }
        file
    }

    pub fn entries(&self) -> impl Iterator<Item = &Signed> {
        self.0.values().flat_map(|feed| &feed.entries)
    }

    pub fn heads(&self) -> impl Iterator<Item = Head> {
        self.0.iter().map(|(key, feed)| feed.head(*key))
    }

    pub fn statuses(&self) -> KeyStatuses {
        let mut statuses = KeyStatuses::default();
        for proof in self.0.values().flat_map(|feed| feed.proofs.iter().chain(&feed.fork)) {
            statuses.apply(proof);
        }
        for signed in self.entries() {
            if matches!(signed.statement().body, Body::Retract { .. } | Body::Succeed { .. })
                && !signed.is_unknown()
            {
                statuses.apply(&Evidence::Statement(signed.clone()));
            }
        }
        let Ok(()) = statuses.check_anchors(|key, seq| {
            let entry = self.0.get(key).and_then(|feed| feed.entry(seq));
            Ok::<_, std::convert::Infallible>(entry.map(Signed::id))
        });
        statuses
    }
}

impl Feed {
    fn head(&self, key: AttesterKey) -> Head {
        self.entries.last().map_or(Head::empty(key), Head::after)
    }

    fn entry(&self, seq: u64) -> Option<&Signed> {
        self.entries.get(usize::try_from(seq).ok()?)
    }

    fn add_proof(&mut self, proof: Evidence) {
        if let Evidence::Head(head) = &proof {
            self.signed = self.signed.max(head.entries());
        }
        if self.proofs.iter().collect::<KeyProofs>().add(&proof) {
            if matches!(proof, Evidence::Head(_)) {
                self.proofs.retain(|known| !matches!(known, Evidence::Head(_)));
            }
            self.proofs.push(proof);
        }
    }

    fn add_fork(&mut self, fork: Equivocation) {
        let statements = fork.statements().clone().map(Unverified::from);
        match UnverifiedEvidence::Equivocation(statements.into()).verify() {
            Ok(proof) => self.add_proof(proof),
            Err(_) => self.fork = Some(Evidence::Equivocation(fork)),
        }
    }

    /// Adds an entry if it is the next one. Returns the proof if it contradicts a known entry.
    fn add_entry(&mut self, signed: Signed) -> Option<Equivocation> {
        let Statement { attester, seq, .. } = *signed.statement();
        let head = self.head(attester);
        if !head.has_ended() {
            self.signed = self.signed.max(seq.saturating_add(1));
        }
        if head.follow(&signed).is_ok() {
            self.entries.push(signed);
            return None;
        }
        let known = self.entry(seq).or_else(|| self.entry(seq.checked_sub(1)?));
        Equivocation::new(known.filter(|known| known.id() != signed.id())?.clone(), signed).ok()
    }
}

/// Returns the items that `key` has signed, and the first reason for refusing another one.
fn authenticate(key: AttesterKey, file: &[u8]) -> (Vec<Evidence>, Option<String>) {
    let mut items = Vec::new();
    let mut defect = None;
    if !file.is_empty() {
        let read = evidence::read_all(file)
            .and_then(|mut all| all.try_for_each(|item| item.map(|item| items.push(item))));
        let unknown = "it has an item of an unknown kind, which a newer page may understand";
        defect = read
            .err()
            .map(|error| describe(&error))
            .or_else(|| items.iter().any(Option::is_none).then(|| unknown.into()));
    }
    // A signature covers all earlier entries through their ids, and ids are much faster to check.
    let mut previous = None::<StatementId>;
    let mut authentic = Vec::new();
    let mut left = VERIFICATIONS_MAX;
    for item in items.into_iter().flatten().rev() {
        if left == 0 {
            defect.get_or_insert_with(|| "it has too many unconnected items".into());
            break;
        }
        left -= 1;
        let verified = match item {
            _ if item.attester() != key => Err(format!("it has an item of {}", item.attester())),
            UnverifiedEvidence::Statement(entry)
                if previous == Some(entry.id())
                    && !matches!(entry.statement().body, Body::Succeed { .. }) =>
            {
                left += 1;
                Ok(Evidence::Statement(entry.assume_verified()))
            }
            UnverifiedEvidence::Statement(entry) => {
                let seq = entry.statement().seq;
                let refused = |_| format!("entry {seq} has an invalid signature");
                entry.verify().map(Evidence::Statement).map_err(refused)
            }
            proof => proof.verify().map_err(|error| describe(&error)),
        };
        if let Ok(Evidence::Statement(entry)) = &verified {
            previous = Some(entry.statement().prev);
        }
        match verified {
            Ok(item) => authentic.push(item),
            Err(reason) => defect = Some(reason),
        }
    }
    authentic.reverse();
    (authentic, defect)
}

/// Appends attestations to the visitor's own feed, unless it has them. Returns the new file.
pub fn append(
    file: &[u8],
    key: &SigningKey,
    time: u64,
    attestations: Vec<Attestation>,
) -> Result<Vec<u8>> {
    let attester = AttesterKey::from_signing_key(key);
    let mut feeds = Feeds::default();
    feeds.add("", attester, file);
    // Continuing a shorter feed would be an equivocation.
    if let Some(problem) = feeds.problems().first() {
        return Err(format!("the feed of this browser {}", problem.text).into());
    }
    let feed = feeds.0.entry(attester).or_default();
    for attestation in attestations {
        let is_same = |known: &Signed| match &known.statement().body {
            Body::Built(built) => {
                built.action == attestation.action && built.outputs == attestation.outputs
            }
            _ => false,
        };
        if !feed.entries.iter().any(is_same) {
            let head = feed.head(attester);
            let body = Body::Built(attestation);
            let statement = Statement { attester, seq: head.len(), prev: head.last(), time, body };
            feed.entries.push(statement.sign(key)?);
        }
    }
    Ok(feeds.export(&attester))
}

#[cfg(test)]
mod tests {
    use protocol::{
        evidence::Revocation,
        feed::SignedHead,
        id::{ActionId, NarHash},
        name::Name,
        output::Output,
        statement::Platform,
    };

    use super::*;

    fn key() -> SigningKey {
        SigningKey::from_bytes(&[1; 32])
    }

    fn attester() -> AttesterKey {
        AttesterKey::from_signing_key(&key())
    }

    fn feed(actions: &[u8]) -> Vec<u8> {
        let attestation = |n: &u8| Attestation {
            action: ActionId::from_bytes([*n; 32]),
            outputs: [(Name::out(), Output { nar: NarHash::from_archive(b""), size: 200 })].into(),
            execution_proof: None,
            platform: Platform::current(Name::out()),
        };
        append(&[], &key(), 1, actions.iter().map(attestation).collect()).unwrap()
    }

    fn combine(files: &[&[u8]]) -> (Feeds, Vec<String>) {
        let mut feeds = Feeds::default();
        for (n, file) in files.iter().enumerate() {
            feeds.add(&n.to_string(), attester(), file);
        }
        let problems = feeds
            .problems()
            .iter()
            .map(|problem| format!("{} {}", problem.source, problem.text))
            .collect();
        (feeds, problems)
    }

    #[test]
    fn no_changed_bit_changes_a_statement() {
        let file = feed(&[1, 2, 3]);
        let ids: Vec<_> = combine(&[&file]).0.entries().map(Signed::id).collect();
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            let (feeds, problems) = combine(&[&changed]);
            let found: Vec<_> = feeds.entries().map(Signed::id).collect();
            assert!(ids.starts_with(&found), "byte {at}");
            assert_eq!(found == ids, problems.is_empty(), "byte {at}");
        }
    }

    #[test]
    fn withheld_items_are_named() {
        let short = feed(&[1]);
        let long = feed(&[1, 2, 3]);
        let (feeds, problems) = combine(&[&short, &long, &[]]);
        assert_eq!(problems, ["0 has only 1 of 3 entries", "2 has only 0 of 3 entries"]);
        assert_eq!(feeds.export(&attester()), long);

        let head = SignedHead::sign(&key(), &feeds.heads().next().unwrap(), 2).unwrap();
        let with_head = [short.clone(), Evidence::Head(head).to_bytes()].concat();
        assert_eq!(combine(&[&with_head]).1, ["0 has only 1 of 3 entries"]);

        let gap = [&short, &long[feed(&[1, 2]).len()..]].concat();
        assert_eq!(combine(&[&gap]).1, ["0 has only 1 of 3 entries"]);

        let revocation = Evidence::Revocation(Revocation::sign(&key(), 0)).to_bytes();
        let revoked = [long.clone(), revocation].concat();
        assert_eq!(combine(&[&long, &revoked]).1, ["0 lacks the revocation of its key"]);
    }

    #[test]
    fn different_copies_prove_an_equivocation() {
        let (feeds, _) = combine(&[&feed(&[1, 2]), &feed(&[1, 3, 4])]);
        // The proof survives in the copy that the browser keeps.
        let statuses = combine(&[&feeds.export(&attester())]).0.statuses();
        assert!(statuses.get(&attester()).unwrap().key_invalidation().is_some());
    }

    #[test]
    fn replayed_items_are_refused() {
        let file = feed(&[1]);
        let replayed = [&file[..], &file[evidence::MAGIC.len()..].repeat(1000)].concat();
        assert_eq!(
            combine(&[&replayed]).1,
            ["0 is forged or damaged: it has too many unconnected items"]
        );
    }

    #[test]
    fn damaged_signature_does_not_hide_an_equivocation() {
        let mut damaged = feed(&[1, 2]);
        let signature = combine(&[&damaged]).0.entries().next().unwrap().bytes()[..64].to_vec();
        let at = damaged.windows(64).position(|window| window == signature).unwrap();
        damaged[at] ^= 1;
        let is_invalid = |feeds: &Feeds| {
            feeds
                .statuses()
                .get(&attester())
                .is_some_and(|status| status.key_invalidation().is_some())
        };
        assert!(is_invalid(&combine(&[&damaged, &feed(&[3])]).0));
        let (feeds, _) = combine(&[&damaged, &feed(&[3, 4])]);
        assert!(is_invalid(&combine(&[&feeds.export(&attester())]).0));
    }

    #[test]
    fn feed_of_another_key_is_refused() {
        let mut feeds = Feeds::default();
        feeds.add(
            "",
            AttesterKey::from_signing_key(&SigningKey::from_bytes(&[2; 32])),
            &feed(&[1]),
        );
        assert_eq!((feeds.entries().count(), feeds.problems().len()), (0, 1));
    }
}
