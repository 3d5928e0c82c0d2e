//! The fields of a group's document, and their rules (SPEC §24.1).

use std::collections::BTreeSet;

use protocol::{
    id::{GroupId, NarHash},
    key::AttesterKey,
    limits::LATEST_TIME,
    name::Name,
    output::Output,
    ticket::Ticket,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::GroupError;
use crate::{
    limits::GROUP_LIST_MAX,
    policy::{MINE, Policy},
    roster::{Roster, SELF},
};

/// The content of one version. Times are in seconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    /// The version of the format.
    pub format: u64,
    /// A name for people. Anyone can use it for another group.
    pub name: Name,
    /// The version, from 1 on.
    pub number: u64,
    /// The version before this one.
    pub previous: Option<GroupId>,
    /// Version 1, unless this is version 1.
    pub first: Option<GroupId>,
    /// The time from which no member can vote.
    pub expires: u64,
    /// The keys that can sign the next version.
    pub admins: Vec<AttesterKey>,
    /// The number of admins that must sign.
    pub threshold: usize,
    /// The members, in the format of `trust.json`.
    pub roster: Value,
    /// The policy of users that have set none.
    pub policy: Value,
    /// The addresses of the mirrors.
    pub mirrors: Vec<String>,
    /// The tickets of nodes.
    pub peers: Vec<String>,
    /// The current package set, and optionally the next one.
    pub packages: Vec<PackageSet>,
    /// The version of Assize that the builders use.
    pub assize: Name,
}

/// A pinned package set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PackageSet {
    /// The hash of the source tree.
    pub nar: NarHash,
    /// The size of the source tree's archive.
    pub size: u64,
    /// The time from which users take this set.
    pub from: u64,
    /// The packages that the members build. In format 3, one text that stands for the set's catalogue.
    pub attributes: Vec<String>,
}

impl PackageSet {
    /// Returns the archive of the source tree.
    pub fn archive(&self) -> Output {
        Output { nar: self.nar, size: self.size }
    }
}

fn require(holds: bool, field: &'static str, rule: &'static str) -> Result<(), GroupError> {
    holds.ok_or(GroupError::Field { field, rule })
}

fn is_short_set(list: &[impl Ord]) -> bool {
    const _: () = assert!(GROUP_LIST_MAX == 16, "the messages name the limit");
    list.len() <= GROUP_LIST_MAX && BTreeSet::from_iter(list).len() == list.len()
}

/// Returns the first character that the address of a group's mirror must not have.
pub fn refused_character(url: &str) -> Option<char> {
    url.chars().find(|found| !found.is_ascii_alphanumeric() && !"-._~%+:/[]".contains(*found))
}

fn is_mirror(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://")).unwrap_or_default();
    let is_plain = refused_character(rest).is_none();
    url.len() <= 512 && rest.ends_with('/') && !rest.starts_with('/') && is_plain
}

impl Terms {
    /// Checks all rules that need no clock and no other version. Returns the members.
    pub(super) fn check(&self) -> Result<Roster, GroupError> {
        let Self { number, admins, threshold, mirrors, peers, packages, .. } = self;
        require(matches!(self.format, 1..=3), "format", "be 1, 2 or 3")?;
        require((1..1 << 32).contains(number), "number", "be from 1 to 4294967295")?;
        for (field, id) in [("previous", self.previous), ("first", self.first)] {
            require(id.is_none() == (*number == 1), field, "be null in version 1, and only there")?;
        }
        require(self.expires <= LATEST_TIME, "expires", "be before the year 10000")?;
        require(is_short_set(admins), "admins", "have at most 16 different keys")?;
        let is_majority = (admins.len() / 2 + 1..=admins.len()).contains(threshold);
        require(is_majority, "threshold", "be more than half of the admins, and at most all")?;
        require(is_short_set(mirrors), "mirrors", "have at most 16 different URLs")?;
        let has_source = !mirrors.is_empty() || self.format >= 2 && !peers.is_empty();
        require(
            has_source,
            "mirrors",
            "have a URL, unless `format` is at least 2 and `peers` has a ticket",
        )?;
        require(
            mirrors.iter().all(|url| is_mirror(url)),
            "mirrors",
            "be plain HTTP addresses that end with `/`",
        )?;
        let are_tickets = peers.iter().all(|ticket| ticket.parse::<Ticket>().is_ok());
        require(
            is_short_set(&Vec::from_iter(peers.iter().map(|ticket| ticket.to_lowercase())))
                && are_tickets,
            "peers",
            "have at most 16 different tickets",
        )?;
        let is_ordered = packages.iter().map(|set| set.from).chain([LATEST_TIME]).is_sorted();
        require(
            matches!(packages.len(), 1 | 2) && is_ordered,
            "packages",
            "have one or two sets, in the order of `from`",
        )?;

        let members = Roster::parse(&self.roster.to_string()).map_err(GroupError::Roster)?;
        let has_mine = members.groups().iter().any(|group| group.as_str() == MINE);
        require(!has_mine, "roster", "not use the group `mine`")?;
        let policy = Policy::compile(&self.policy, &members, 0)?;
        let mut voters = policy.package_policies().flat_map(|part| part.rule().leaves());
        let counts_user = voters.any(|voter| voter.name().as_str() == SELF);
        require(!counts_user, "policy", "name only members: no preset, `self` or `everyone`")?;
        require(self.policy.get("fresh").is_some(), "policy", "set `fresh`")?;
        Ok(members)
    }
}
