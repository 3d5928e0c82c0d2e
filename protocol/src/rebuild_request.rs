//! Rebuild requests (SPEC §20): lists of actions that an attester asks others to execute.
//!
//! A rebuild request is signed, so that a rebuilder can accept requests from known attesters
//! without being directly connected to them. The request is neither a statement nor part of a feed.
//! Only the latest request from each attester counts, and only for a limited time.

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{self, DecodeError, expect_array, list, refuse},
    id::ActionId,
    key::{
        AttesterKey, Context, Signature, SignatureError, Signer, SignerError, SigningKey, Verifier,
    },
    limits,
};

/// A rebuild request with a verified signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RebuildRequest {
    unsigned: Unsigned,
    signature: Signature,
}

/// A well-formed rebuild request whose signature has not been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnverifiedRebuildRequest(RebuildRequest);

/// The signed fields of a rebuild request.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Unsigned {
    attester: AttesterKey,
    number: u64,
    actions: Vec<ActionId>,
}

impl RebuildRequest {
    /// Signs a request for `actions`. If there are more than
    /// [`limits::REBUILD_REQUEST_ACTIONS_MAX`], only those with the lowest hashes are included. A
    /// request without actions cancels the previous one. If an attester has signed several
    /// requests, the one with the highest `number` counts.
    pub fn sign(
        key: &SigningKey,
        number: u64,
        actions: impl IntoIterator<Item = ActionId>,
    ) -> Self {
        Self::try_sign(key, number, actions).expect("a key in memory can always sign")
    }

    /// Like [`RebuildRequest::sign`], but for a key that may be unavailable.
    pub fn try_sign(
        key: &dyn Signer,
        number: u64,
        actions: impl IntoIterator<Item = ActionId>,
    ) -> Result<Self, SignerError> {
        let actions: std::collections::BTreeSet<_> = actions.into_iter().collect();
        let actions = actions.into_iter().take(limits::REBUILD_REQUEST_ACTIONS_MAX).collect();
        let unsigned = Unsigned { attester: key.attester(), number, actions };
        let signature = key.try_sign(Context::RebuildRequest, &encode::to_bytes(&unsigned))?;
        Ok(Self { unsigned, signature })
    }

    /// Returns the attester who made the request.
    pub fn attester(&self) -> AttesterKey {
        self.unsigned.attester
    }

    /// Returns the number of the request. For each attester, only the request with the highest
    /// number counts.
    pub fn number(&self) -> u64 {
        self.unsigned.number
    }

    /// Returns the requested actions, sorted by hash.
    pub fn actions(&self) -> &[ActionId] {
        &self.unsigned.actions
    }

    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode::to_bytes(self)
    }
}

/// Returns an attester's priority for executing an action. The attesters with the highest priority
/// execute the action first (rendezvous hashing). This spreads the work over rebuilders without any
/// communication. It also prevents a rebuilder from choosing the actions on which it votes.
pub fn turn(attester: &AttesterKey, action: &ActionId) -> [u8; 32] {
    let both = [*attester.as_bytes(), *action.as_bytes()].concat();
    blake3::derive_key("assize 2026-11 rebuilder", &both)
}

impl UnverifiedRebuildRequest {
    /// Decodes a request of at most [`limits::GOSSIP_BYTES_MAX`] bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        encode::from_bytes(bytes, limits::GOSSIP_BYTES_MAX)
    }

    /// Returns the canonical encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.to_bytes()
    }

    /// Returns the attester named in the request. The request's signature has not been verified.
    pub fn attester(&self) -> AttesterKey {
        self.0.attester()
    }

    /// Returns the number of the request.
    pub fn number(&self) -> u64 {
        self.0.number()
    }

    /// Returns `true` if the request lists no actions, which cancels the previous request.
    pub fn is_empty(&self) -> bool {
        self.0.actions().is_empty()
    }

    /// Verifies the signature.
    pub fn verify(self) -> Result<RebuildRequest, SignatureError> {
        let signed = encode::to_bytes(&self.0.unsigned);
        Verifier::new(self.attester())?.verify(
            Context::RebuildRequest,
            &signed,
            &self.0.signature,
        )?;
        Ok(self.0)
    }
}

impl From<RebuildRequest> for UnverifiedRebuildRequest {
    fn from(request: RebuildRequest) -> Self {
        Self(request)
    }
}

impl Unsigned {
    fn encode_fields<W: Write>(&self, e: &mut Encoder<W>) -> Result<(), WriteFailed<W::Error>> {
        e.encode(self.attester)?.u64(self.number)?;
        list::encode(e, self.actions.iter())
    }
}

impl Encode<()> for Unsigned {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        self.encode_fields(e.array(3)?)
    }
}

impl Encode<()> for RebuildRequest {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        self.unsigned.encode_fields(e.array(4)?)?;
        e.encode(self.signature)?.ok()
    }
}

impl Encode<()> for UnverifiedRebuildRequest {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        e.encode(&self.0)?.ok()
    }
}

impl<'b> Decode<'b, ()> for UnverifiedRebuildRequest {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        let at = d.position();
        expect_array(d, 4)?;
        let (attester, number) = (d.decode()?, d.u64()?);
        let actions: Vec<ActionId> = list::decode(d, limits::REBUILD_REQUEST_ACTIONS_MAX)?;
        if !actions.is_sorted_by(|a, b| a < b) {
            return Err(refuse(at, "actions are not sorted by hash"));
        }
        Ok(Self(RebuildRequest {
            unsigned: Unsigned { attester, number, actions },
            signature: d.decode()?,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> SigningKey {
        SigningKey::from_bytes(&[n; 32])
    }

    fn action(n: u32) -> ActionId {
        let mut bytes = [0; 32];
        bytes[..4].copy_from_slice(&n.to_be_bytes());
        ActionId::from_bytes(bytes)
    }

    #[test]
    fn round_trips() {
        for actions in
            [vec![], vec![action(2), action(1), action(2)], (0..1000).map(action).collect()]
        {
            let request = RebuildRequest::sign(&key(1), 7, actions);
            let read = UnverifiedRebuildRequest::from_bytes(&request.to_bytes()).unwrap();
            assert_eq!(
                (read.attester(), read.number()),
                (AttesterKey::from_signing_key(&key(1)), 7)
            );
            assert_eq!(read.verify().unwrap(), request);
            assert!(
                request.actions().len() <= limits::REBUILD_REQUEST_ACTIONS_MAX
                    && request.actions().is_sorted()
            );
        }
    }

    #[test]
    fn invalid_requests_are_refused() {
        let request = RebuildRequest::sign(&key(1), 7, [action(1), action(2)]);
        let changed = |change: fn(&mut RebuildRequest)| {
            let mut request = request.clone();
            change(&mut request);
            request.to_bytes()
        };
        let twice = changed(|request| request.unsigned.actions = vec![action(1), action(1)]);
        let many = changed(|request| {
            request.unsigned.actions =
                (0..=limits::REBUILD_REQUEST_ACTIONS_MAX as u32).map(action).collect()
        });
        for bytes in [twice, many] {
            assert!(UnverifiedRebuildRequest::from_bytes(&bytes).is_err());
        }
        for forged in [
            changed(|request| request.unsigned.number = 8),
            changed(|request| request.unsigned.attester = AttesterKey::from_signing_key(&key(2))),
            changed(|request| request.unsigned.actions.truncate(1)),
        ] {
            assert!(UnverifiedRebuildRequest::from_bytes(&forged).unwrap().verify().is_err());
        }
    }

    #[test]
    fn longest_request_fits_into_gossip_message() {
        let longest = RebuildRequest::sign(
            &key(1),
            u64::MAX,
            (0..limits::REBUILD_REQUEST_ACTIONS_MAX as u32).map(action),
        );
        assert!(longest.to_bytes().len() <= limits::GOSSIP_BYTES_MAX);
    }
}
