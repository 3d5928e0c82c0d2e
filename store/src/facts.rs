//! Records facts and looks them up, using both the journal and the index.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    action::Action,
    id::{ActionId, NarHash},
};

use crate::{
    DiskError, LookupError, PrefixMatch, Realisation, RecordError, Store,
    backend::{Backend, unexpected_fact},
    disk,
    fact::{Fact, check_pin},
    index::Index,
};

/// Maximum number of ids in a [`PrefixMatch`].
const MATCHES_MAX: usize = 8;

impl Store {
    /// Records a fact. It is durable when this function returns.
    pub fn record(&self, fact: &Fact) -> Result<(), RecordError> {
        self.record_all(std::slice::from_ref(fact))
    }

    /// Records facts in the given order. They are synced together, and are durable when this
    /// function returns.
    ///
    /// # Errors
    ///
    /// If any fact is refused, nothing is recorded. If the disk fails or the process is
    /// killed, the first few facts may have been recorded.
    pub fn record_all(&self, facts: &[Fact]) -> Result<(), RecordError> {
        match &self.backend {
            Backend::Local(local) => local.record_all(facts),
            Backend::Remote(client) => client.record_all(facts),
        }
    }

    /// Returns the action with this id, if it has been recorded.
    pub fn action(&self, id: &ActionId) -> Result<Option<Action>, LookupError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return client.action(id),
        };
        match local.read_index(|index| index.action(id))? {
            None => Ok(None),
            Some(at) => match local.journal.read(at)? {
                Fact::Action(action) if action.id() == *id => Ok(Some(action)),
                _ => Err(unexpected_fact(at).into()),
            },
        }
    }

    /// Returns the result of an action's latest execution on this machine.
    pub fn realisation(&self, id: &ActionId) -> Result<Option<Realisation>, LookupError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return client.realisation(id),
        };
        match local.read_index(|index| index.realisation(id))? {
            None => Ok(None),
            Some(at) => match local.realisation_at(at)? {
                built if built.action == *id => Ok(Some(built)),
                _ => Err(unexpected_fact(at).into()),
            },
        }
    }

    /// Returns the latest realisation of every action, most recent first.
    pub fn realisations(
        &self,
    ) -> Result<impl Iterator<Item = Result<Realisation, LookupError>> + '_, LookupError> {
        type Realisations<'s> =
            Box<dyn Iterator<Item = Result<Realisation, LookupError>> + Send + 's>;
        let found: Realisations<'_> = match &self.backend {
            Backend::Local(local) => Box::new(
                local.latest_realisations()?.into_iter().map(|at| Ok(local.realisation_at(at)?)),
            ),
            Backend::Remote(client) => Box::new(client.realisations()?),
        };
        Ok(found)
    }

    /// Returns the actions that have ever produced this archive on this machine, even if their
    /// latest execution did not.
    pub fn producers(&self, nar: &NarHash) -> Result<Vec<ActionId>, LookupError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return Ok(client.producers(nar)?),
        };
        Ok(local.read_index(|index| index.producers(nar))?)
    }

    /// Creates a pin, which protects archives from garbage collection. Replaces any existing pin
    /// with the same name.
    pub fn pin(&self, name: &str, nars: &BTreeSet<NarHash>) -> Result<(), RecordError> {
        check_pin(name, nars.len())?;
        self.record(&Fact::Pinned { name: name.to_owned(), nars: nars.clone() })
    }

    /// Removes a pin. Returns `false` if no pin has this name.
    pub fn unpin(&self, name: &str) -> Result<bool, RecordError> {
        check_pin(name, 0)?;
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return Ok(client.unpin(name)?),
        };
        if local.read_index(|index| index.pin(name))?.is_none() {
            return Ok(false);
        }
        local.record_all(&[Fact::Unpinned { name: name.to_owned() }])?;
        Ok(true)
    }

    /// Returns all pins and their archives.
    pub fn pins(&self) -> Result<BTreeMap<String, BTreeSet<NarHash>>, LookupError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return client.pins(),
        };
        let mut pins = BTreeMap::new();
        for (name, at) in local.read_index(Index::pins)? {
            match local.journal.read(at)? {
                Fact::Pinned { name: found, nars } if found == name => pins.insert(name, nars),
                _ => return Err(unexpected_fact(at).into()),
            };
        }
        Ok(pins)
    }

    /// Returns the known actions and archives whose ids begin with `text`, such as `act:abcd` or
    /// just `abcd`.
    pub fn find_prefix(&self, text: &str) -> Result<PrefixMatch, LookupError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return Ok(client.find_prefix(text)?),
        };
        let (kind, body) = match text.split_once(':') {
            Some((kind, body)) => (Some(kind), body),
            None => (None, text),
        };
        let Some((low, high)) = prefix_range(body) else { return Ok(PrefixMatch::Nothing) };
        let mut actions = Vec::new();
        let mut nars = BTreeSet::new();
        if kind.is_none_or(|kind| kind == ActionId::KIND) {
            actions = local.read_index(|index| index.actions_between(&low, &high, MATCHES_MAX))?;
        }
        if kind.is_none_or(|kind| kind == NarHash::KIND) {
            nars.extend(local.read_index(|index| index.nars_between(&low, &high, MATCHES_MAX))?);
            nars.extend(self.nars_on_disk(&low, &high)?);
        }
        let nars: Vec<_> = nars.into_iter().take(MATCHES_MAX).collect();
        Ok(match (&actions[..], &nars[..]) {
            ([], []) => PrefixMatch::Nothing,
            ([action], []) => PrefixMatch::Action(*action),
            ([], [nar]) => PrefixMatch::Nar(*nar),
            _ => {
                let texts = actions.iter().map(ActionId::to_string);
                PrefixMatch::Ambiguous(
                    texts.chain(nars.iter().map(NarHash::to_string)).take(MATCHES_MAX).collect(),
                )
            }
        })
    }

    /// Returns the stored archives whose hashes lie between `low` and `high`, inclusive.
    fn nars_on_disk(&self, low: &[u8; 32], high: &[u8; 32]) -> Result<Vec<NarHash>, DiskError> {
        let mut found = Vec::new();
        for first in low[0]..=high[0] {
            let dir = self.home.cas.join(format!("{first:02x}"));
            for entry in disk::list(&dir)? {
                let hash = nar_name(first, &entry.file_name());
                found.extend(hash.filter(|hash| (low..=high).contains(&hash.as_bytes())));
            }
        }
        Ok(found)
    }
}

/// Parses the name of an archive file in `cas/`. `first` is the first byte of the hash, which is
/// the name of the file's directory. Returns `None` if `name` is not a valid archive name.
pub(crate) fn nar_name(first: u8, name: &std::ffi::OsStr) -> Option<NarHash> {
    let rest = name.to_str()?.strip_suffix(".nar")?;
    NarHash::from_hex(&format!("{first:02x}{rest}"))
}

/// Returns the smallest and the largest hash whose text form begins with `body`, or `None` if there
/// is no such hash.
fn prefix_range(body: &str) -> Option<([u8; 32], [u8; 32])> {
    let mut low = [0_u8; 32];
    let mut high = [0xff_u8; 32];
    if body.is_empty() || body.len() > 52 {
        return None;
    }
    for (position, c) in body.bytes().enumerate() {
        let value = match c {
            b'a'..=b'z' => c - b'a',
            b'2'..=b'7' => c - b'2' + 26,
            _ => return None,
        };
        for bit in 0..5 {
            let at = position * 5 + bit;
            let is_set = value >> (4 - bit) & 1 == 1;
            let mask = 0x80 >> (at % 8);
            match (low.get_mut(at / 8), high.get_mut(at / 8), is_set) {
                (Some(low), _, true) => *low |= mask,
                (_, Some(high), false) => *high &= !mask,
                // The text can encode more than 256 bits. The excess bits must be zero.
                (None, _, true) => return None,
                _ => {}
            }
        }
    }
    Some((low, high))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_range_contains_matching_hashes() {
        let id = NarHash::from_bytes(std::array::from_fn(|i| (i * 37) as u8));
        let text = id.to_string();
        for len in 1..=52 {
            let (low, high) = prefix_range(&text[4..4 + len]).unwrap();
            for bound in [low, high] {
                assert_eq!(
                    NarHash::from_bytes(bound).to_string()[..4 + len],
                    text[..4 + len],
                    "{len}"
                );
            }
            assert!((low..=high).contains(id.as_bytes()));
        }
        assert_eq!(prefix_range(&text[4..]), Some((*id.as_bytes(), *id.as_bytes())));
        assert_eq!(prefix_range(""), None);
        assert_eq!(prefix_range("A"), None);
        assert_eq!(prefix_range(&"b".repeat(53)), None);
    }
}
