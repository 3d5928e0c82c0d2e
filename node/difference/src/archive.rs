//! Compares `ar` archives (static libraries) member by member.
//!
//! ```text
//! !<arch>\n [name 16, time 12, owner 6, group 6, mode 8, size 10, `\n; bytes; padding to 2] …
//! ```
//!
//! Names longer than 15 bytes are stored in a member named `//` (GNU), or in front of the content
//! (BSD, `#1/length`).

use std::{collections::BTreeMap, ops::Range};

use protocol::plain;
use serde::Serialize;

use super::{Budget, Content, Side, Sides, content, limits};

const MAGIC: &[u8] = b"!<arch>\n";
const HEADER_BYTES: usize = 60;

/// Maximum length of a name, in bytes. Without this limit, a hostile archive could have many
/// members that refer to the same very long name. Comparing those members would take too long.
const NAME_BYTES_MAX: usize = 4096;

/// The differences between two `ar` archives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Members {
    /// Members that differ, in the order of the first archive. Members that exist only in the
    /// second archive come last.
    pub members: Vec<Member>,
    /// Number of additional members that differ but are not listed.
    pub omitted: u64,
    /// `true` if the two archives list their common members in a different order.
    pub reordered: bool,
}

/// A member that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Name of the member, escaped by `protocol::plain`.
    pub name: String,
    pub change: MemberChange,
}

/// The difference between two members with the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum MemberChange {
    /// Only one of the archives contains the member.
    Only {
        side: Side,
        /// Length of the content, in bytes.
        size: u64,
    },
    /// Both archives contain the member.
    Differs {
        /// Header fields that differ.
        fields: Vec<Field>,
        /// The difference between the contents.
        #[serde(skip_serializing_if = "Option::is_none")]
        content: Option<Content>,
    },
}

/// A header field that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Field {
    /// `time`, `owner`, `group` or `mode`.
    pub name: &'static str,
    /// The values, escaped by `protocol::plain`.
    pub values: Sides<String>,
}

/// The reason why a file is not a valid `ar` archive.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Damage {
    #[error("byte {at}: the header is incomplete")]
    Header { at: usize },
    #[error("byte {at}: the header has no end marker")]
    Mark { at: usize },
    #[error("byte {at}: the size is not a number")]
    Size { at: usize },
    #[error("byte {at}: the member has {size} bytes, but only {rest} are left")]
    Member { at: usize, size: usize, rest: usize },
    #[error("byte {at}: the name is missing")]
    Name { at: usize },
    #[error("more than {max} members", max = limits::MEMBERS_MAX)]
    TooMany,
}

/// Returns `true` if a file starts with the magic bytes of an `ar` archive.
pub(super) fn is_archive(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// Compares two `ar` archives. Returns `None` if their members are equal and in the same order.
pub(super) fn compare(
    left: &[RawMember<'_>],
    right: &[RawMember<'_>],
    budget: &mut Budget,
) -> Option<Members> {
    let positions: BTreeMap<_, usize> =
        right.iter().enumerate().map(|(n, member)| (member.key(), n)).collect();
    let mut found = Members { members: Vec::new(), omitted: 0, reordered: false };
    let mut common = vec![false; right.len()];
    let mut last = 0;
    for member in left {
        let Some(&n) = positions.get(&member.key()) else {
            found.report(member, budget, |_| member.only(Side::Left));
            continue;
        };
        common[n] = true;
        found.reordered |= n < last;
        last = n;
        let other = &right[n];
        if member.header != other.header || member.bytes != other.bytes {
            found.report(member, budget, |budget| member.differs(other, budget));
        }
    }
    for (member, _) in right.iter().zip(common).filter(|(_, common)| !common) {
        found.report(member, budget, |_| member.only(Side::Right));
    }
    let any = !found.members.is_empty() || found.omitted > 0 || found.reordered;
    any.then_some(found)
}

impl Members {
    fn report(
        &mut self,
        raw: &RawMember<'_>,
        budget: &mut Budget,
        change: impl FnOnce(&mut Budget) -> MemberChange,
    ) {
        if !budget.take_entry() {
            self.omitted += 1;
            return;
        }
        self.members.push(Member {
            name: plain::escape_name(raw.name, limits::NAME_BYTES_MAX),
            change: change(budget),
        });
    }
}

/// A member as it is stored in the archive.
pub(super) struct RawMember<'a> {
    name: &'a [u8],
    /// Number of earlier members with the same name. Names need not be unique.
    nth: usize,
    header: Header<'a>,
    bytes: &'a [u8],
}

/// All header fields except the name and the size.
#[derive(PartialEq, Eq)]
struct Header<'a>([(&'static str, &'a [u8]); 4]);

impl<'a> RawMember<'a> {
    fn key(&self) -> (&'a [u8], usize) {
        (self.name, self.nth)
    }

    fn only(&self, side: Side) -> MemberChange {
        MemberChange::Only { side, size: self.bytes.len() as u64 }
    }

    fn differs(&self, other: &Self, budget: &mut Budget) -> MemberChange {
        let fields = self.header.0.iter().zip(&other.header.0);
        let fields = fields.filter_map(|((name, left), (_, right))| {
            let values = Sides::differing(*left, *right)?;
            Some(Field {
                name,
                values: values.map(|value| plain::escape_name(value.trim_ascii_end(), 16)),
            })
        });
        let fields = fields.collect();
        MemberChange::Differs { fields, content: content::compare(self.bytes, other.bytes, budget) }
    }
}

/// Returns the members of an archive.
pub(super) fn read(bytes: &[u8]) -> Result<Vec<RawMember<'_>>, Damage> {
    let mut members: Vec<RawMember<'_>> = Vec::new();
    let mut seen: BTreeMap<&[u8], usize> = BTreeMap::new();
    let mut long_names: &[u8] = &[];
    let mut at = MAGIC.len();
    while at < bytes.len() {
        if members.len() >= limits::MEMBERS_MAX {
            return Err(Damage::TooMany);
        }
        let Some((header, rest)) = bytes[at..].split_first_chunk::<HEADER_BYTES>() else {
            return Err(Damage::Header { at });
        };
        // Slice `bytes` directly, so that the fields live as long as the archive.
        let field = |range: Range<usize>| &bytes[at..][range];
        if header[58..] != *b"`\n" {
            return Err(Damage::Mark { at });
        }
        let size = parse_number(field(48..58)).ok_or(Damage::Size { at })?;
        let content = rest.get(..size).ok_or(Damage::Member { at, size, rest: rest.len() })?;
        let (name, content) =
            name_and_content(field(0..16), content, long_names).ok_or(Damage::Name { at })?;
        if name == b"//" {
            long_names = content;
        }
        let nth = seen.entry(name).or_default();
        let header = Header([
            ("time", field(16..28)),
            ("owner", field(28..34)),
            ("group", field(34..40)),
            ("mode", field(40..48)),
        ]);
        members.push(RawMember { name, nth: *nth, header, bytes: content });
        *nth += 1;
        at += HEADER_BYTES + size + size % 2;
    }
    Ok(members)
}

/// Returns the name and the content of a member. Returns `None` if the header refers to a name that
/// does not exist.
fn name_and_content<'a>(
    field: &'a [u8],
    content: &'a [u8],
    names: &'a [u8],
) -> Option<(&'a [u8], &'a [u8])> {
    let field = field.trim_ascii_end();
    if let Some(length) = field.strip_prefix(b"#1/") {
        let length = parse_number(length).filter(|length| *length <= NAME_BYTES_MAX)?;
        let (name, content) = content.split_at_checked(length)?;
        let end = name.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
        return Some((&name[..end], content));
    }
    match field {
        // These are the actual names of special members: the symbol tables and the table of long
        // names. Any other name that starts with `/` refers to the table of long names.
        b"/" | b"//" | b"/SYM64/" => Some((field, content)),
        [b'/', place @ ..] => {
            let name = names.get(parse_number(place)?..)?;
            let end = name.iter().take(NAME_BYTES_MAX).position(|byte| *byte == b'\n')?;
            let name = &name[..end];
            Some((name.trim_suffix(b"/"), content))
        }
        short => Some((short.trim_suffix(b"/"), content)),
    }
}

/// Parses a decimal number that is padded with spaces.
fn parse_number(field: &[u8]) -> Option<usize> {
    str::from_utf8(field.trim_ascii_end()).ok()?.parse().ok()
}
