//! Tickets (SPEC §19): strings that tell others how to reach a node.
//!
//! ```text
//! "peer:" base32(encoding, checksum of 4 bytes)
//! ```
//!
//! A ticket is not secret and grants no rights. It contains a node's addresses and the key that the
//! node's owner claims to hold. Connecting to a node does not mean trusting it.

use std::{fmt, str::FromStr};

use minicbor::{
    Decode, Decoder, Encode, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{self, DecodeError, list, refuse},
    id::BASE32,
    key::{AttesterKey, Verifier},
    limits,
};

/// The prefix of every ticket.
const KIND: &str = "peer:";

/// Length of the checksum, in bytes. The checksum detects typos and truncated tickets.
const CHECK_BYTES: usize = 4;

const CHECK_CONTEXT: &str = "assize 2026-11 ticket check";

/// A node's addresses and its owner's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ticket {
    /// The public key of the node.
    pub node: [u8; 32],
    /// The key with which the owner signs attestations, or `None` if the owner builds nothing.
    pub attester: Option<AttesterKey>,
    /// The addresses of the node, in order of preference. They are multiaddresses without the node
    /// id. There must be 1 to [`limits::TICKET_ADDRESSES_MAX`] addresses, each with at most
    /// [`limits::ADDRESS_BYTES_MAX`] visible ASCII characters. Their syntax is not checked here.
    pub addresses: Vec<String>,
}

/// An error in a ticket.
#[derive(Debug, thiserror::Error)]
pub enum TicketError {
    /// The text does not begin with `peer:`, or is too long.
    #[error("not a ticket: expected `peer:` and at most {limit} characters", limit = limits::TICKET_BYTES_MAX)]
    Shape,
    /// The text contains an invalid character, or is incomplete.
    #[error("the ticket contains an invalid character or is incomplete")]
    Alphabet,
    /// The checksum does not match.
    #[error("the checksum of the ticket does not match; check it for missing or wrong characters")]
    Check,
    /// The content of the ticket is invalid.
    #[error("the content of the ticket is invalid")]
    Content(#[from] DecodeError),
}

fn check(encoding: &[u8]) -> [u8; CHECK_BYTES] {
    let hash = blake3::derive_key(CHECK_CONTEXT, encoding);
    hash[..CHECK_BYTES].try_into().expect("a hash has 32 bytes")
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = encode::to_bytes(self);
        bytes.extend(check(&bytes));
        write!(f, "{KIND}{}", BASE32.encode(&bytes))
    }
}

impl FromStr for Ticket {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        // The text may be in upper case, because a QR code can store more characters if they are
        // all upper-case.
        let text = if text.len() > limits::TICKET_BYTES_MAX {
            return Err(TicketError::Shape);
        } else {
            text.to_ascii_lowercase()
        };
        let body = text.strip_prefix(KIND).ok_or(TicketError::Shape)?;
        let mut bytes = BASE32.decode(body.as_bytes()).map_err(|_| TicketError::Alphabet)?;
        let at = bytes.len().checked_sub(CHECK_BYTES).ok_or(TicketError::Check)?;
        let found = bytes.split_off(at);
        if check(&bytes) != *found {
            return Err(TicketError::Check);
        }
        Ok(encode::from_bytes(&bytes, limits::TICKET_BYTES_MAX)?)
    }
}

const VERSION: u8 = 1;

impl Encode<()> for Ticket {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), WriteFailed<W::Error>> {
        let Self { node, attester, addresses } = self;
        e.array(4)?.u8(VERSION)?.bytes(node)?.encode(attester)?;
        list::encode(e, addresses.iter())
    }
}

impl<'b> Decode<'b, ()> for Ticket {
    fn decode(d: &mut Decoder<'b>, _: &mut ()) -> Result<Self, Malformed> {
        encode::expect_array(d, 4)?;
        let at = d.position();
        match d.u8()? {
            VERSION => {}
            other => {
                return Err(refuse(
                    at,
                    format!("unknown ticket version {other}; expected version {VERSION}"),
                ));
            }
        }
        let at = d.position();
        let node = d.bytes()?.try_into().map_err(|_| refuse(at, "a node's key has 32 bytes"))?;
        let at = d.position();
        let attester: Option<AttesterKey> = d.decode()?;
        if let Some(Err(weak)) = attester.map(Verifier::new) {
            return Err(refuse(at, weak));
        }
        let at = d.position();
        let addresses: Vec<String> = list::decode(d, limits::TICKET_ADDRESSES_MAX)?;
        if addresses.is_empty() {
            return Err(refuse(at, "the ticket has no address"));
        }
        let good = |address: &String| {
            (1..=limits::ADDRESS_BYTES_MAX).contains(&address.len())
                && address.bytes().all(|b| b.is_ascii_graphic())
        };
        match addresses.iter().find(|address| !good(address)) {
            Some(bad) => Err(refuse(at, format!("`{}` is not an address", bad.escape_default()))),
            None => Ok(Self { node, attester, addresses }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::key::SigningKey;

    fn ticket(addresses: &[&str]) -> Ticket {
        let key = SigningKey::from_bytes(&[7; 32]);
        let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
        Ticket { node: [9; 32], attester: Some(AttesterKey::from_signing_key(&key)), addresses }
    }

    #[test]
    fn ticket_round_trips() {
        let mut ticket = ticket(&["/ip4/192.0.2.1/tcp/4720", "/dns/example.org/udp/4720/quic-v1"]);
        for attester in [ticket.attester, None] {
            ticket.attester = attester;
            let text = ticket.to_string();
            assert_eq!(text.parse::<Ticket>().unwrap(), ticket);
            assert_eq!(
                text.to_uppercase().parse::<Ticket>().unwrap(),
                ticket,
                "upper case, as in a QR code"
            );
        }
    }

    #[test]
    fn longest_ticket_round_trips() {
        let address = "a".repeat(limits::ADDRESS_BYTES_MAX);
        let ticket = ticket(&[&*address; limits::TICKET_ADDRESSES_MAX]);
        assert_eq!(ticket.to_string().parse::<Ticket>().unwrap(), ticket);
    }

    #[test]
    fn mistyped_ticket_is_refused() {
        let text = ticket(&["/ip4/192.0.2.1/tcp/4720"]).to_string();
        for at in KIND.len()..text.len() {
            let other = if &text[at..=at] == "a" { "b" } else { "a" };
            let wrong = format!("{}{other}{}", &text[..at], &text[at + 1..]);
            assert!(wrong.parse::<Ticket>().is_err(), "{wrong}");
            assert!(text[..at].parse::<Ticket>().is_err(), "cut at {at}");
        }
        for wrong in
            ["", "peer:", "key:aaaa", &text[1..], &format!("{text}aa"), &"a".repeat(10_000)]
        {
            assert!(wrong.parse::<Ticket>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn invalid_addresses_are_refused() {
        let many = vec!["/a"; limits::TICKET_ADDRESSES_MAX + 1];
        let long = "a".repeat(limits::ADDRESS_BYTES_MAX + 1);
        for bad in [&[][..], &[""], &["/ip4/1.2.3.4\n"], &["/ipé"], &[&long], &many] {
            let text = ticket(bad).to_string();
            assert_matches!(
                text.parse::<Ticket>(),
                Err(TicketError::Content(_) | TicketError::Shape),
                "{bad:?}"
            );
        }
    }
}
