//! The addresses of mirrors, and links to what they have.

use std::{fmt, str::FromStr};

use protocol::id::{GroupId, bare};
use trust::group::{Acknowledgement, Document};
use url::Url;

/// Maximum length of a link, in bytes.
pub(crate) const LINK_BYTES_MAX: usize = 2048;

/// The URL of a mirror's directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address(pub(crate) Url);

/// A mirror, and one version of a group (SPEC §24.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub address: Address,
    pub version: Acknowledgement,
}

#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    #[error("expected an http or https address without a login or a query")]
    Address,
    #[error("the link must end with `#`, a number, `-` and 52 characters")]
    Version,
    #[error("the address must end with `#`, the author's key, `/` and a name")]
    Release,
}

/// Returns the link in a text from a chat or a mail, such as `*LINK*`, `[our group](LINK)` or
/// `assize join 'LINK'`.
pub(crate) fn pasted_link(text: &str) -> String {
    // The label of a link in Markdown may be a shortened form of its address.
    let text = text.rsplit_once("](").map_or(text, |(_, address)| address);
    let lower_case = text.to_ascii_lowercase();
    let schemes = ["assize://", "http://", "https://"];
    let start = schemes.iter().filter_map(|scheme| lower_case.find(scheme)).min();

    // Markdown escapes punctuation with backslashes, of which no link has any.
    let link = text[start.unwrap_or(0)..].replace('\\', "");
    let fragment = link.find('#').unwrap_or(link.len());
    let closing = |character| "'\"`*|)]«»‹›‘’“”」".contains(character);
    let end = link[fragment..].find(closing).map_or(link.len(), |length| fragment + length);

    let link = protocol::text::pasted(&link[..end]);
    let is_emphasized = text[..start.unwrap_or(0)].ends_with(['_', '~']);
    link.trim_end_matches(|character| {
        "!?".contains(character) || is_emphasized && "_~".contains(character)
    })
    .into()
}

impl Address {
    /// Returns `true` if an argument is meant as an address, and not as a name or a file.
    pub fn is_meant(text: &str) -> bool {
        text.contains("://")
    }

    /// Parses a link as a mail may wrap it. Also returns the text after the `#`.
    pub fn with_fragment(text: &str) -> Result<(Self, String), LinkError> {
        if text.len() > LINK_BYTES_MAX {
            return Err(LinkError::Address);
        }
        let text = pasted_link(text);
        let (address, fragment) = text.split_once('#').unwrap_or((&text, ""));
        Ok((address.parse()?, protocol::capitals::lowered(fragment)))
    }

    pub(crate) fn join(&self, path: &str) -> Url {
        self.0.join(path).expect("the paths of a mirror are relative URLs")
    }
}

impl FromStr for Address {
    type Err = LinkError;

    fn from_str(text: &str) -> Result<Self, LinkError> {
        let text = text.trim_matches(|character: char| {
            character.is_whitespace() || "<>\u{feff}".contains(character)
        });
        let url = Url::parse(&format!("{}/", text.trim_end_matches('/'))).ok();
        let is_plain = |url: &Url| {
            matches!(url.scheme(), "http" | "https")
                && !url.authority().contains('@')
                && !text.contains(['?', '#'])
        };
        url.filter(is_plain).map(Self).ok_or(LinkError::Address)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Link {
    /// Returns the link to a version at `address`, or else at the group's first mirror.
    pub fn new(document: &Document, address: Option<Address>) -> Result<Self, LinkError> {
        let first = || document.terms().mirrors.first().ok_or(LinkError::Address)?.parse();
        let address = address.map_or_else(first, Ok)?;
        Ok(Self { address, version: document.acknowledgement() })
    }
}

impl FromStr for Link {
    type Err = LinkError;

    fn from_str(text: &str) -> Result<Self, LinkError> {
        let (address, fragment) = Address::with_fragment(text)?;
        Ok(Self { address, version: parse_version(&fragment).ok_or(LinkError::Version)? })
    }
}

pub(crate) fn parse_version(text: &str) -> Option<Acknowledgement> {
    let (number, hash) = text.split_once('-')?;
    let id = format!("{}:{}", GroupId::KIND, hash.to_ascii_lowercase()).parse().ok()?;
    Some(Acknowledgement { number: number.parse().ok()?, id })
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}-{}", self.address, self.version.number, bare(&self.version.id))
    }
}

#[cfg(test)]
mod pasting_tests {
    use super::*;

    #[test]
    fn marks_of_a_chat_are_no_part_of_a_link() {
        let forms = [
            "L",
            "*L*",
            "**L**",
            "_L_",
            "~~L~~",
            "«L»",
            "„L“",
            "'L'",
            "`L`",
            "<L>",
            "(L).",
            "L!",
            "[the club](L)",
            "[L](L)",
            "[https://club…](<L>)",
            "<L|the club>",
            "assize join L",
            "$ assize join 'L' --yes",
            "```sh\nassize join L\n```",
            "Try \"L\", and tell me",
        ];
        for link in ["https://[::1]/a_b/#2-abc.def", "assize://peer:abc,peer:def#1-abc"] {
            for form in forms {
                assert_eq!(pasted_link(&form.replace('L', link)), link, "{form}");
            }
            assert_eq!(pasted_link(&link.replace('#', "\n> \\#")), link);
        }
    }
}
