//! Facts, which are the records in the journal (docs/contributing/internals.md).

use std::{collections::BTreeSet, time::Duration};

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};
use protocol::{
    action::Action,
    encode::refuse,
    evidence::{Evidence, UnverifiedEvidence},
    execution_proof::TranscriptHash,
    id::{ActionId, DerivationId, NarHash},
    limits,
    name::Name,
    output::{self, Outputs},
};

/// Maximum length of an encoded fact, in bytes. Large enough for the longest action and the array
/// that contains it.
pub const FACT_BYTES_MAX: usize = limits::DERIVATION_BYTES_MAX + 16;

/// Maximum length of a pin's name, in bytes. Large enough for typical file paths.
pub const PIN_NAME_BYTES_MAX: usize = 1024;

/// Maximum number of archives in a pin.
pub const PIN_NARS_MAX: usize = 1 << 16;

const _: () = assert!(
    PIN_NAME_BYTES_MAX + PIN_NARS_MAX * (2 + 32) + 16 <= FACT_BYTES_MAX,
    "the largest pin fits into a fact"
);

/// A fact that is recorded in the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// An action was executed successfully on this machine. The action itself must be recorded
    /// first.
    Built(Realisation),
    /// The definition of an action, which cannot be derived from its [`ActionId`].
    Action(Action),
    /// A pin was created or replaced. The pinned archives are protected from garbage collection.
    Pinned {
        /// A name that [`check_pin`] accepts.
        name: String,
        /// At most [`PIN_NARS_MAX`] archives.
        nars: BTreeSet<NarHash>,
    },
    /// Signed evidence: a statement, or a proof against a key. Only [`crate::Store::forget`] deletes
    /// evidence.
    Evidence(Evidence),
    /// A pin was removed.
    Unpinned {
        /// A name that [`check_pin`] accepts.
        name: String,
    },
}

/// The result of an action that was executed on this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Realisation {
    pub action: ActionId,
    /// The derivation for which the action was executed, if any.
    pub derivation: Option<DerivationId>,
    /// The name of that derivation, for display.
    pub name: Name,
    /// The outputs: at least one, and at most [`limits::OUTPUTS_MAX`].
    pub outputs: Outputs,
    /// Time at which the execution finished, in seconds since the Unix epoch, according to this
    /// machine's clock.
    pub finished: u64,
    /// Duration of the execution. It is recorded in milliseconds.
    pub duration: Duration,
    /// The hash of the transcript, from which execution proofs are computed. `None` if no
    /// transcript was recorded.
    pub transcript: Option<TranscriptHash>,
}

/// The reason why a pin is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PinError {
    #[error("the name of a GC root must not be empty")]
    Empty,
    /// The name is longer than [`PIN_NAME_BYTES_MAX`].
    #[error("the name of a GC root is {0} bytes long; at most {max} are allowed", max = PIN_NAME_BYTES_MAX)]
    NameTooLong(usize),
    /// The name contains a control character, which could garble terminal output.
    #[error("the GC root's name {0:?} contains a control character")]
    ControlCharacter(String),
    /// The pin has more than [`PIN_NARS_MAX`] archives.
    #[error("the GC root has {0} archives; at most {max} are allowed", max = PIN_NARS_MAX)]
    TooManyArchives(usize),
}

/// Checks the name and the size of a pin.
pub fn check_pin(name: &str, nars: usize) -> Result<(), PinError> {
    match name {
        "" => Err(PinError::Empty),
        long if long.len() > PIN_NAME_BYTES_MAX => Err(PinError::NameTooLong(long.len())),
        _ if name.chars().any(char::is_control) => Err(PinError::ControlCharacter(name.to_owned())),
        _ if nars > PIN_NARS_MAX => Err(PinError::TooManyArchives(nars)),
        _ => Ok(()),
    }
}

impl Fact {
    /// Returns the canonical encoding of the fact.
    pub fn to_bytes(&self) -> Vec<u8> {
        protocol::encode::to_bytes(self)
    }

    /// Decodes a fact from its canonical encoding, which must not exceed [`FACT_BYTES_MAX`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, protocol::encode::DecodeError> {
        protocol::encode::from_bytes(bytes, FACT_BYTES_MAX)
    }
}

const BUILT: u8 = 0;
const ACTION: u8 = 1;
const PINNED: u8 = 2;
const UNPINNED: u8 = 3;
// The number 4 is reserved for segment headers.
const EVIDENCE: u8 = 5;

impl Encode<()> for Fact {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        c: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        match self {
            Self::Built(built) => {
                e.array(if built.transcript.is_some() { 8 } else { 7 })?.u8(BUILT)?;
                built.encode(e, c)
            }
            Self::Action(action) => e.array(2)?.u8(ACTION)?.encode(action)?.ok(),
            Self::Pinned { name, nars } => {
                e.array(3)?.u8(PINNED)?.str(name)?.array(nars.len() as u64)?;
                nars.iter().try_for_each(|nar| e.encode(nar)?.ok())
            }
            Self::Evidence(evidence) => e.array(2)?.u8(EVIDENCE)?.encode(evidence)?.ok(),
            Self::Unpinned { name } => e.array(2)?.u8(UNPINNED)?.str(name)?.ok(),
        }
    }
}

impl<'b> Decode<'b, ()> for Fact {
    fn decode(d: &mut Decoder<'b>, c: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        let len = d.array()?;
        match (d.u8()?, len) {
            (BUILT, Some(7)) => Ok(Self::Built(Realisation::decode(d, c)?)),
            (BUILT, Some(8)) => {
                let built = Realisation::decode(d, c)?;
                Ok(Self::Built(Realisation { transcript: Some(d.decode()?), ..built }))
            }
            (EVIDENCE, Some(2)) => {
                let evidence: UnverifiedEvidence = d.decode()?;
                evidence.assume_verified().map(Self::Evidence).map_err(|e| refuse(at, e))
            }
            (ACTION, Some(2)) => Ok(Self::Action(d.decode()?)),
            (PINNED, Some(3)) => {
                let name = d.str()?.to_owned();
                let count = array_len(d, PIN_NARS_MAX)?;
                check_pin(&name, count).map_err(|e| refuse(at, e))?;
                let nars = (0..count).map(|_| d.decode()).collect::<Result<_, _>>()?;
                Ok(Self::Pinned { name, nars })
            }
            (UNPINNED, Some(2)) => {
                let name = d.str()?.to_owned();
                check_pin(&name, 0).map_err(|e| refuse(at, e))?;
                Ok(Self::Unpinned { name })
            }
            (kind, _) => {
                Err(refuse(at, format!("unknown fact kind {kind}, or wrong number of elements")))
            }
        }
    }
}

impl Realisation {
    /// Encodes all elements of the array except the first, which identifies the kind of fact.
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        e.encode(self.action)?.encode(self.derivation)?.encode(&self.name)?;
        output::encode(&self.outputs, e)?;
        let millis = u64::try_from(self.duration.as_millis()).unwrap_or(u64::MAX);
        e.u64(self.finished)?.u64(millis)?;
        self.transcript.iter().try_for_each(|transcript| e.encode(transcript)?.ok())
    }

    fn decode(d: &mut Decoder<'_>, _: &mut ()) -> Result<Self, Malformed> {
        let action = d.decode()?;
        let derivation = d.decode()?;
        let name = d.decode()?;
        let outputs = output::decode(d)?;
        Ok(Self {
            action,
            derivation,
            name,
            outputs,
            finished: d.u64()?,
            duration: Duration::from_millis(d.u64()?),
            transcript: None,
        })
    }
}

/// Reads the length of an array, which must not exceed `limit`.
fn array_len(d: &mut Decoder<'_>, limit: usize) -> Result<usize, Malformed> {
    let at = d.position();
    match d.array()?.map(usize::try_from) {
        Some(Ok(len)) if len <= limit => Ok(len),
        _ => Err(refuse(at, format!("expected an array of at most {limit} elements"))),
    }
}

/// Returns sample facts of every kind.
#[cfg(test)]
pub(crate) fn samples() -> Vec<Fact> {
    use protocol::{evidence::Revocation, key::SigningKey, output::Output};
    use std::collections::BTreeMap;

    let nar = NarHash::from_bytes([7; 32]);
    let sri = format!("sha256-{}=", "A".repeat(43)).parse().unwrap();
    let action = Action::Fetch(protocol::action::FetchAction { sri, executable: false });
    let realisation = Realisation {
        action: action.id(),
        derivation: Some(DerivationId::from_bytes([9; 32])),
        name: Name::new("hello").unwrap(),
        outputs: BTreeMap::from([(Name::out(), Output { nar, size: 112 })]),
        finished: 1_800_000_000,
        duration: Duration::from_millis(5),
        transcript: None,
    };
    let key = SigningKey::from_bytes(&[1; 32]);
    let revocation = Evidence::Revocation(Revocation::sign(&key, 7));
    vec![
        Fact::Action(action),
        Fact::Built(Realisation { derivation: None, ..realisation.clone() }),
        Fact::Built(Realisation {
            transcript: Some(TranscriptHash::from_bytes([3; 32])),
            ..realisation.clone()
        }),
        Fact::Built(realisation),
        Fact::Evidence(revocation),
        Fact::Pinned { name: "a".into(), nars: BTreeSet::from([nar]) },
        Fact::Pinned { name: "none".into(), nars: BTreeSet::new() },
        Fact::Unpinned { name: "a".into() },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_facts_round_trip() {
        for fact in samples() {
            assert_eq!(Fact::from_bytes(&fact.to_bytes()).unwrap(), fact);
        }
    }

    #[test]
    fn damaged_facts_are_refused_or_canonical() {
        for fact in samples() {
            let bytes = fact.to_bytes();
            for at in 0..bytes.len() {
                assert!(Fact::from_bytes(&bytes[..at]).is_err(), "cut at {at}");
                for bit in 0..8 {
                    let mut bytes = bytes.clone();
                    bytes[at] ^= 1 << bit;
                    if let Ok(fact) = Fact::from_bytes(&bytes) {
                        assert_eq!(fact.to_bytes(), bytes);
                    }
                }
            }
        }
    }

    #[test]
    fn invalid_pins_are_refused() {
        let is_refused = |name: &str| {
            Fact::from_bytes(&Fact::Unpinned { name: name.into() }.to_bytes()).is_err()
        };
        assert!(is_refused("") && is_refused("a\nb") && is_refused(&"x".repeat(1025)));
        assert!(!is_refused("/home/me/result ü"));
        assert_eq!(
            check_pin("x", PIN_NARS_MAX + 1),
            Err(PinError::TooManyArchives(PIN_NARS_MAX + 1))
        );
    }
}
