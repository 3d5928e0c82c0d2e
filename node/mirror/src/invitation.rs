//! The link of a group, with all its sources (SPEC §24.2).
//!
//! ```text
//! https://a.example/club/#7-HASH
//! https://a.example/club/or=https:%2F%2Fb.example%2F,peer:…/../#7-HASH
//! assize://peer:…,peer:…#7-HASH.SECRET
//! ```
//!
//! The `..` cancels the list of further sources. Browsers and earlier releases thus read the second
//! link like the first.

use std::{fmt, str::FromStr};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use protocol::{
    id::bare,
    secret::Secret,
    ticket::{Ticket, TicketError},
};
use trust::group::{Acknowledgement, Document};

use crate::link::{Address, LINK_BYTES_MAX, LinkError, parse_version};

const NODES_START: &str = "assize://";
const LIST_START: &str = "/or=";
const LIST_END: &str = "/../";

/// The characters that are escaped in a list of sources.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b':').remove(b'.').remove(b'-').remove(b'_');

/// Maximum number of mirrors, and of nodes, that a new link names.
const SOURCES_MAX: usize = 3;

/// One version of a group, and the places that have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invitation {
    pub mirrors: Vec<Address>,
    pub nodes: Vec<Ticket>,
    pub version: Acknowledgement,
    pub secret: Option<Secret>,
}

#[derive(Debug, thiserror::Error)]
pub enum InvitationError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("a ticket in the link is damaged")]
    Ticket(#[from] TicketError),
    #[error("the secret at the end of the link must have 52 letters and digits")]
    Secret,
}

impl Invitation {
    /// Returns a link with the first mirrors and the first of `nodes`. `first` precedes the
    /// document's own mirrors.
    pub fn new(document: &Document, first: Option<Address>, nodes: Vec<Ticket>) -> Self {
        let listed = document.terms().mirrors.iter().flat_map(|mirror| mirror.parse());
        let others = listed.filter(|mirror| Some(mirror) != first.as_ref());
        let mut link = Self {
            mirrors: first.iter().cloned().chain(others).take(SOURCES_MAX).collect(),
            nodes: nodes.into_iter().take(SOURCES_MAX).collect(),
            version: document.acknowledgement(),
            secret: document.secret(),
        };
        while link.to_string().len() > LINK_BYTES_MAX && link.shorten() {}
        link
    }

    /// Removes the least useful part. Returns `false` if every part is needed.
    fn shorten(&mut self) -> bool {
        match self.nodes.iter_mut().max_by_key(|node| node.addresses.len()) {
            Some(node) if node.addresses.len() > 1 => node.addresses.pop().is_some(),
            _ if self.mirrors.len() > 1 => self.mirrors.pop().is_some(),
            _ => self.nodes.len() > 1 && self.nodes.pop().is_some(),
        }
    }

    /// Returns the link for a file that others may read.
    #[must_use]
    pub fn without_secret(self) -> Self {
        Self { secret: None, ..self }
    }

    /// Returns all addresses that opening the link may contact.
    pub fn addresses(&self) -> Vec<String> {
        let nodes = self.nodes.iter().flat_map(|node| node.addresses.clone());
        self.mirrors.iter().map(ToString::to_string).chain(nodes).collect()
    }

    fn add_sources(&mut self, list: &str) -> Result<(), InvitationError> {
        for source in list.split(',') {
            let source = percent_decode_str(source).decode_utf8_lossy();
            match Address::is_meant(&source) {
                true => self.mirrors.push(source.parse()?),
                false => self.nodes.push(source.parse()?),
            }
        }
        Ok(())
    }
}

impl FromStr for Invitation {
    type Err = InvitationError;

    fn from_str(text: &str) -> Result<Self, InvitationError> {
        // A mail may have added line breaks and marks of quotation.
        if text.len() > 2 * LINK_BYTES_MAX {
            return Err(LinkError::Address.into());
        }
        let text = crate::link::pasted_link(text);
        let (sources, fragment) = text.split_once('#').unwrap_or((&text, ""));
        let fragment = &fragment.to_ascii_lowercase()[..];
        let nodes = sources
            .split_at_checked(NODES_START.len())
            .and_then(|(start, list)| start.eq_ignore_ascii_case(NODES_START).then_some(list));
        let (first, list) = match nodes {
            Some(list) => (None, Some(list.trim_end_matches('/'))),
            None => {
                let parts =
                    sources.strip_suffix(LIST_END).and_then(|rest| rest.rsplit_once(LIST_START));
                (Some(sources.parse()?), parts.map(|(_, list)| list))
            }
        };
        let (version, secret) = match fragment.split_once('.') {
            Some((version, secret)) => {
                (version, Some(Secret::from_text(secret).ok_or(InvitationError::Secret)?))
            }
            None => (fragment, None),
        };
        let version = parse_version(version).ok_or(LinkError::Version)?;
        let mut link = Self { mirrors: Vec::from_iter(first), nodes: Vec::new(), version, secret };
        list.map_or(Ok(()), |list| link.add_sources(list))?;
        Ok(link)
    }
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escape = |mirror: &Address| utf8_percent_encode(mirror.0.as_str(), ESCAPED).to_string();
        let mirrors = self.mirrors.iter().skip(1).map(escape);
        let list =
            Vec::from_iter(mirrors.chain(self.nodes.iter().map(ToString::to_string))).join(",");
        match self.mirrors.first() {
            None => write!(f, "{NODES_START}{list}")?,
            Some(only) if list.is_empty() => write!(f, "{only}")?,
            Some(first) => {
                write!(f, "{}{LIST_START}{list}{LIST_END}", first.0.as_str().trim_end_matches('/'))?
            }
        }
        write!(f, "#{}-{}", self.version.number, bare(&self.version.id))?;
        self.secret.iter().try_for_each(|secret| write!(f, ".{}", secret.to_text()))
    }
}

#[cfg(test)]
mod tests {
    use protocol::id::GroupId;

    use super::*;
    use crate::Link;

    fn invitation(mirrors: &[&str], nodes: u8, secret: Option<Secret>) -> Invitation {
        let addresses = vec!["/ip4/192.0.2.1/tcp/4720".to_owned()];
        let node = |n| Ticket { node: [n; 32], attester: None, addresses: addresses.clone() };
        Invitation {
            mirrors: mirrors.iter().map(|mirror| mirror.parse().unwrap()).collect(),
            nodes: (0..nodes).map(node).collect(),
            version: Acknowledgement { number: 7, id: GroupId::from_body("{}") },
            secret,
        }
    }

    #[test]
    fn each_form_survives_a_mail() {
        for link in [
            invitation(&["https://a.example"], 0, None),
            invitation(&["https://a.example/x", "http://[::1]:80/a%20b,c"], 2, None),
            invitation(&[], 2, Some(Secret([1; 32]))),
        ] {
            let text = link.to_string();
            let wrapped = format!("<{}\r\n {}>", &text[..40], &text[40..]);
            assert_eq!(wrapped.parse::<Invitation>().unwrap(), link, "{text}");
            assert!(text[..text.len() - 1].parse::<Invitation>().is_err());
        }
    }

    #[test]
    fn link_in_capitals_is_the_same_link() {
        for link in
            [invitation(&["https://a.example"], 0, None), invitation(&[], 2, Some(Secret([1; 32])))]
        {
            assert_eq!(link.to_string().to_uppercase().parse::<Invitation>().unwrap(), link);
        }
    }

    #[test]
    fn released_parser_reads_the_first_mirror() {
        for first in ["https://a.example", "https://a.example/club"] {
            let link = invitation(&[first, "https://b.example/club"], 1, None);
            let released: Link = link.to_string().parse().unwrap();
            assert_eq!(released, Link { address: first.parse().unwrap(), version: link.version });
        }
    }
}
