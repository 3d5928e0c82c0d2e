//! The statements that members sign about their group (SPEC §24.3, §24.4, §24.6).
//!
//! Each is a release with a reserved name, so nodes of every release of Assize pass it on.

use protocol::{id::bare, name::Name, release::Release, statement::Body};

use super::{Acknowledgement, Document};

const ACKNOWLEDGEMENT: &str = "group";
const APPROVAL: &str = "agree";
const NODE: &str = "node";

/// The number of characters of a group's id in the name of a statement.
const ID_CHARS: usize = 16;

/// The name of the releases that sign an index (SPEC §25.5).
pub const CHECKPOINT: &str = "assize-feed-index";

/// The name of the releases that sign a report (SPEC §26.3).
pub(crate) const REPORT: &str = "assize-results";

/// Returns `true` if a release with this name would be another kind of statement, in any group.
pub fn is_reserved(name: &Name) -> bool {
    let is_base32 = |byte: u8| matches!(byte, b'a'..=b'z' | b'2'..=b'7');
    let is_about_group = name.as_str().split_once('-').is_some_and(|(kind, id)| {
        [ACKNOWLEDGEMENT, APPROVAL, NODE].contains(&kind)
            && id.len() == ID_CHARS
            && id.bytes().all(is_base32)
    });
    is_about_group || [CHECKPOINT, REPORT].contains(&name.as_str())
}

impl Document {
    /// Returns the number and the hash of this version.
    pub fn acknowledgement(&self) -> Acknowledgement {
        Acknowledgement { number: self.terms().number, id: self.id() }
    }

    /// Returns the name of the releases that acknowledge this group's versions.
    pub fn release_name(&self) -> Name {
        self.statement_name(ACKNOWLEDGEMENT)
    }

    /// Returns the statement that acknowledges this version.
    pub fn acknowledge(&self) -> Body {
        self.statement(ACKNOWLEDGEMENT, self.id().to_string())
    }

    /// Returns the version of this group that a statement acknowledges, if any.
    pub fn acknowledged_by(&self, body: &Body) -> Option<Acknowledgement> {
        named_version(self.release(ACKNOWLEDGEMENT, body)?)
    }

    fn statement_name(&self, kind: &str) -> Name {
        Name::new(format!("{kind}-{:.ID_CHARS$}", bare(&self.first())))
            .expect("base32 is valid in a name")
    }

    fn statement(&self, kind: &str, description: String) -> Body {
        Body::Release(Box::new(Release {
            name: self.statement_name(kind),
            version: Name::new(self.terms().number.to_string()).expect("a number is a valid name"),
            description,
            source: self.packages(u64::MAX).archive(),
            package: None,
        }))
    }

    fn release<'b>(&self, kind: &str, body: &'b Body) -> Option<&'b Release> {
        let Body::Release(release) = body else { return None };
        (release.name == self.statement_name(kind)).then_some(release)
    }
}

#[doc(hidden)]
impl Document {
    /// Returns the statement that approves the members and the policy of this version.
    pub fn approve(&self) -> Body {
        self.statement(APPROVAL, self.id().to_string())
    }

    /// Returns the version of this group that a statement approves, if any.
    pub fn approved_by(&self, body: &Body) -> Option<Acknowledgement> {
        named_version(self.release(APPROVAL, body)?)
    }

    /// Returns the text by which a member names its node. Feeds are public, so it is a hash.
    pub fn node_tag(&self, node: &[u8; 32]) -> String {
        let material = [&self.first().as_bytes()[..], node].concat();
        protocol::secret::Secret::derive(&material).to_text()
    }

    /// Returns the statement in which a member names its node.
    pub fn name_node(&self, node: &[u8; 32]) -> Body {
        self.statement(NODE, self.node_tag(node))
    }

    /// Returns the [tag](Document::node_tag) of the node that a statement names, if any.
    pub fn node_named_by<'b>(&self, body: &'b Body) -> Option<&'b str> {
        Some(&self.release(NODE, body)?.description)
    }
}

fn named_version(release: &Release) -> Option<Acknowledgement> {
    let number = release.version.as_str().parse().ok()?;
    Some(Acknowledgement { number, id: release.description.parse().ok()? })
}
