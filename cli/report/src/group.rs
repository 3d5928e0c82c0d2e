//! Describes a group: its document, its changes, and the state of its members and mirrors.

#[doc(hidden)]
pub mod plain;

use std::{collections::BTreeSet, fmt};

use node::{
    attest::news::Obstacle,
    machine::Standing,
    mirror::{Fault, invitation::Invitation},
    sync::OpenChange,
};
use protocol::{key::AttesterKey, name::Name, plain::escape_line, secret::Secret};
use semver::Version;
use serde::Serialize;
use serde_json::{Value, json};
use trust::{
    coalition::{Exposure, who_can_fool},
    date::Day,
    group::{Document, PackageSet},
    policy::{Policy, words},
};

use crate::{
    agreement,
    agreement::compiled_policy,
    exit::{CliError, Code, remedy},
    output::{self, Line, Style, count, list},
    policy,
    standings::{self, BuilderStanding, Standings},
};

/// Time before its expiry from which commands warn about a document, in seconds.
const EXPIRY_WARNING: u64 = 14 * 86_400;

/// The time for which `assize group draft` makes a version valid, in seconds.
const USUAL_LIFE: u64 = 365 * 86_400;
const WEEK: u64 = 7 * 86_400;

/// The keys that decide who votes, and what each package name means.
#[derive(Clone, Serialize)]
pub struct Admins {
    threshold: usize,
    keys: Vec<AttesterKey>,
}

impl Admins {
    pub fn new(document: &Document) -> Self {
        Self { threshold: document.terms().threshold, keys: document.terms().admins.clone() }
    }
}

impl fmt::Display for Admins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let admins = count(self.keys.len(), "admin");
        write!(
            f,
            "{} of {admins}, who can publish any source once the members have seen it",
            self.threshold
        )
    }
}

/// Describes the policy of a document in words, with one line for each part.
#[doc(hidden)]
pub fn rules(document: &Document) -> Vec<String> {
    words::rules(&compiled_policy(document)).iter().map(|rule| escape_line(rule)).collect()
}

/// Returns one line for each fact in a document.
pub fn facts(document: &Document) -> Vec<String> {
    let mut lines = settings(document);
    for set in &document.terms().packages {
        lines.push(set_line(set));
        if set.catalogue().is_none() {
            lines.push(builds_line(&set.attributes));
        }
    }
    lines
}

/// Returns a line for the key of each admin and each member.
#[doc(hidden)]
pub fn keys(document: &Document) -> Vec<String> {
    let admins = document.terms().admins.iter().map(|key| format!("admin     {key}"));
    let members = document.members().iter();
    let members =
        members.map(|(name, member)| format!("member    {}", policy::attester(name, member)));
    admins.chain(members).collect()
}

fn set_line(set: &PackageSet) -> String {
    let state = if set.from > node::attest::now() { "waiting until" } else { "since" };
    let packages = count(set.count(), "package");
    format!("packages  {packages} in the set {}, {state} {}", set.nar, output::time(set.from))
}

fn builds_line(attributes: impl IntoIterator<Item = impl ToString>) -> String {
    escape_line(&format!("builds    {}", list(attributes)))
}

/// Returns the facts that do not concern packages.
fn settings(document: &Document) -> Vec<String> {
    let terms = document.terms();
    let mut lines = vec![
        format!(
            "group     {}, version {}, until {}",
            terms.name,
            terms.number,
            Day::from_time(terms.expires)
        ),
        format!("changes   need {} of {}", terms.threshold, count(terms.admins.len(), "admin")),
    ];

    lines.extend(keys(document));
    lines.extend(rules(document).iter().map(|rule| format!("policy    {rule}")));
    lines.extend(terms.mirrors.iter().map(|url| format!("mirror    {url}")));
    lines.extend(terms.peers.iter().map(|ticket| peer_line(ticket)));

    // The fingerprint shows a change of the secret, and does not reveal it.
    if let Some(secret) = document.secret() {
        let fingerprint = Secret::derive(&secret.0).to_text();
        lines.push(format!("private   for the holders of the link; fingerprint {fingerprint:.8}"));
    }
    lines.extend(document.withdrawals().iter().map(|nar| format!("withdrawn the set {nar}")));
    if document.has_results() {
        lines.push("format    3, in which the members sign their results".into());
    }
    lines.push(format!("assize    {}", terms.assize));
    lines
}

fn peer_line(text: &str) -> String {
    // A ticket that cannot be parsed is still in the document, so it is shown without an address.
    let addresses =
        text.parse().map(|ticket: protocol::ticket::Ticket| ticket.addresses).unwrap_or_default();
    format!("peer      {text}  at {}", addresses.first().map_or("", String::as_str))
}

/// Returns the facts that only one version has, each with `-` or `+`.
pub fn changes(old: &Document, new: &Document) -> Vec<String> {
    let mut lines = [only_in('-', old, new), only_in('+', new, old)].concat();

    for set in &new.terms().packages {
        let before = old
            .terms()
            .packages
            .iter()
            .rfind(|earlier| earlier.nar == set.nar)
            .unwrap_or(old.packages(u64::MAX));
        if before.catalogue().is_some() || set.catalogue().is_some() {
            continue;
        }

        for (sign, this, other) in [('-', before, set), ('+', set, before)] {
            let known = BTreeSet::from_iter(&other.attributes);
            let names = Vec::from_iter(
                this.attributes.iter().filter(|attribute| !known.contains(attribute)),
            );
            if !names.is_empty() {
                lines.push(format!("{sign} {}", builds_line(names)));
            }
        }
    }
    lines
}

/// Returns the facts of `this` version that the `other` one lacks, each after `sign`.
fn only_in(sign: char, this: &Document, other: &Document) -> Vec<String> {
    let [mut lines, known] = [this, other].map(settings);
    // The order of a policy's parts decides which one applies, so they are shown together.
    let [parts, other_parts] = [this, other].map(|version| {
        Vec::from_iter(rules(version).into_iter().filter(|rule| rule.starts_with("for ")))
    });
    let is_reordered = |line: &String| parts != other_parts && line.starts_with("policy    for ");
    lines.retain(|line| !known.contains(line) || is_reordered(line));

    let sets = this.terms().packages.iter().filter(|set| !other.terms().packages.contains(set));
    lines.extend(sets.map(set_line));
    Vec::from_iter(lines.iter().map(|line| format!("{sign} {line}")))
}

/// Lists what an admin signs: each changed key and rule, but no hash or number that changes anyway.
/// The caller describes the package sets.
#[doc(hidden)]
pub fn signed_changes(old: Option<&Document>, new: &Document) -> Vec<String> {
    let mut lines = old.map_or_else(|| facts(new), |old| changes(old, new));
    let is_routine = |line: &String| {
        let fact = line.trim_start_matches(['-', '+', ' ']);
        let keeps_name = old.is_some_and(|old| old.terms().name == new.terms().name);
        // A draft that runs out early, or never, would otherwise be signed unseen.
        let has_usual_life = new.terms().expires.abs_diff(node::attest::now() + USUAL_LIFE) < WEEK;
        fact.starts_with("group ") && keeps_name && has_usual_life
    };
    lines.retain(|line| !is_routine(line));
    lines.into_iter().map(without_long_names).collect()
}

/// Shortens the line of a node to its address, and that of a set to its size and its date.
fn without_long_names(line: String) -> String {
    if let Some((start, rest)) = line.split_once("peer      peer:")
        && let Some((_, address)) = rest.split_once("  ")
    {
        return format!("{start}node      {address}");
    }
    if let Some((start, rest)) = line.split_once(" in the set nar:")
        && let Some((_, date)) = rest.split_once(',')
    {
        return format!("{start},{date}");
    }
    line
}

/// Lists the members and the parts of the policy that differ between two versions.
#[doc(hidden)]
pub fn rule_changes(OpenChange { agreed, current, .. }: &OpenChange) -> Vec<String> {
    let mut lines = changes(agreed, current);
    let deciding = ["admin", "changes", "member", "policy"];
    lines.retain(|line| deciding.iter().any(|fact| line[2..].starts_with(fact)));
    lines
}

/// Describes the rule that outputs must satisfy beside the current one.
#[doc(hidden)]
pub fn agreed_rule(agreed: &Document) -> Vec<String> {
    let number = agreed.terms().number;
    let rules = rules(agreed).into_iter();
    rules.map(|rule| format!("agreed    in version {number}: {rule}")).collect()
}

/// Lists the parties that could deceive a user of the group.
pub fn exposure(document: &Document, policy: &Policy) -> Vec<String> {
    let mut lines = vec!["These could deceive you:".into(), format!("  {}", Admins::new(document))];
    lines.push("  the makers of the prebuilt files in the set, such as compilers".into());

    let mut safe = Vec::new();
    for part in policy.package_policies() {
        let packages = policy::packages(&part);
        match who_can_fool(&part, &[].into()) {
            Exposure::Nobody => safe.push(format!(
                "For {packages}, your own build must agree, so no other member can deceive you."
            )),
            coalition => lines.push(format!("  {packages}: {}", policy::exposure(&coalition))),
        }
    }
    lines.iter().chain(&safe).map(|line| escape_line(line)).collect()
}

/// Describes the fault of a mirror in one line, with its remedy.
pub fn fault(fault: &Fault) -> String {
    let mut text = match &fault.problem {
        // Without the file's name, the text is the same for each request, and is printed once.
        node::mirror::Problem::Silent(error) => format!("{fault}: {}", error.brief()),
        _ => CliError::from_error(Code::Failed, fault).summary().0,
    };
    text.extend(remedy(fault).map(|remedy| format!("; {remedy}")));
    escape_line(&text)
}

/// The standing of a member's votes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MemberState {
    /// The member is this machine.
    Own,
    Ineligible,
    Stale,
    Fresh,
}

impl MemberState {
    fn name(self) -> &'static str {
        match self {
            Self::Own => "self",
            Self::Ineligible => "ineligible",
            Self::Stale => "stale",
            Self::Fresh => "fresh",
        }
    }
}

struct Member<'s> {
    name: &'s Name,
    state: MemberState,
    /// The time of the member's last news.
    as_of: Option<u64>,
}

fn members(Standing { document, trust, .. }: &Standing) -> Vec<Member<'_>> {
    let voters = trust.voters();
    let stale = trust.policy().stale(voters);

    let mut members = Vec::new();
    for (name, _) in document.members().iter() {
        let state = if trust.roster().get(name).is_none() {
            MemberState::Own
        } else if voters.ineligible().contains_key(name) {
            MemberState::Ineligible
        } else if stale.contains(&name) {
            MemberState::Stale
        } else {
            MemberState::Fresh
        };
        members.push(Member { name, state, as_of: voters.as_of(name) });
    }
    members
}

/// Returns the reason why a member's news does not count, as the end of a sentence.
fn obstacle(standing: &Standing, member: &Name) -> Option<String> {
    Some(match standing.trust.obstacles.get(member)? {
        Obstacle::Version(number) => {
            format!("knows a version {number} of the group that no mirror or node has supplied")
        }
        Obstacle::Future => {
            "has a signature from the future, so your clock is slow, or theirs was fast".into()
        }
    })
}

/// Returns the warnings that every command shows.
pub fn warnings(standing: &Standing) -> Vec<String> {
    let terms = standing.document.terms();
    let now = node::attest::now();
    if let Err(expired) = standing.document.check_expiry(now) {
        return vec![expired.to_string()];
    }

    let mut lines = member_warnings(standing);
    lines.extend(agreement::warning(standing));
    if now + EXPIRY_WARNING > terms.expires {
        lines.push(format!("the group's document expires on {}", Day::from_time(terms.expires)));
    }
    if !is_supported(terms.assize.as_str()) {
        lines.push(format!("the group builds with another version of Assize, {}", terms.assize));
    }
    lines
}

/// Names the members whose votes do not count, with the reasons.
fn member_warnings(standing: &Standing) -> Vec<String> {
    let mut lines = Vec::new();
    let members = members(standing);
    let (unheard, stale): (Vec<_>, Vec<_>) =
        names_in(&members, MemberState::Stale).partition(|name| {
            standing.trust.voters().as_of(name).is_none() && obstacle(standing, name).is_none()
        });

    for (names, text) in [
        (list(unheard), "members whose votes have not arrived yet"),
        (list(stale), "members who have been silent for so long that their votes do not count"),
        (list(names_in(&members, MemberState::Ineligible)), "members that can no longer vote"),
    ] {
        if !names.is_empty() {
            lines.push(format!("{text}: {names}"));
        }
    }

    for name in names_in(&members, MemberState::Stale) {
        lines.extend(obstacle(standing, name).map(|obstacle| format!("{name} {obstacle}")));
    }
    lines
}

fn names_in<'s>(members: &[Member<'s>], state: MemberState) -> impl Iterator<Item = &'s Name> {
    members.iter().filter(move |member| member.state == state).map(|member| member.name)
}

/// Returns `true` for this version of Assize and for earlier ones, whose sets keep giving the same
/// bytes. A version that cannot be parsed is unknown, and so is not supported.
fn is_supported(version: &str) -> bool {
    let own = Version::parse(env!("CARGO_PKG_VERSION")).expect("Cargo has checked the version");
    Version::parse(version).is_ok_and(|version| version <= own)
}

struct MirrorState<'s> {
    url: &'s str,
    fault: Option<String>,
}

/// Returns each mirror with its fault, if the mirrors were asked.
fn mirrors(Standing { document, faults, .. }: &Standing) -> Vec<MirrorState<'_>> {
    let Some(faults) = faults else { return Vec::new() };

    let mut mirrors = Vec::new();
    for url in &document.terms().mirrors {
        // Faults are recorded by address, so a URL that cannot be parsed has none.
        let address = url.parse().ok();
        let found = faults.iter().find(|fault| address.as_ref() == Some(&fault.mirror));
        mirrors.push(MirrorState { url, fault: found.map(|found| fault(found)) });
    }
    mirrors
}

/// Describes the document, and the state of each member and mirror. `policy` is the user's.
pub fn describe(standing: &Standing, policy: &Policy) -> Vec<Line> {
    describe_with(
        standing,
        policy,
        &listed_link(&standing.document),
        &standings::all(&standing.trust, &[]),
    )
}

/// Returns the link with the sources that a document lists.
fn listed_link(document: &Document) -> Invitation {
    // A ticket that cannot be parsed cannot be dialled either, so the link omits it.
    let nodes = document.terms().peers.iter().flat_map(|ticket| ticket.parse());
    Invitation::new(document, None, nodes.collect())
}

/// Like [`describe`], with the builders' standings, and the link that the store would print.
#[doc(hidden)]
pub fn describe_with(
    standing: &Standing,
    policy: &Policy,
    link: &Invitation,
    builders: &Standings,
) -> Vec<Line> {
    let document = &standing.document;
    let mut texts = facts(document);
    texts.extend(standing.trust.agreed().into_iter().flat_map(agreed_rule));
    texts.push(format!("link      {}", link.clone().without_secret()));
    if link.secret.is_some() {
        texts.push("secret    not shown; `assize group show --link` prints the whole link".into());
    }
    texts.extend(exposure(document, policy));

    let mut lines = Vec::from_iter(texts.into_iter().map(Line::new));
    for Member { name, state, as_of } in members(standing) {
        let mut news =
            as_of.map(|time| format!(", as of {}", output::time(time))).unwrap_or_default();
        news.extend(obstacle(standing, name).map(|obstacle| format!(", and {obstacle}")));
        let counts = matches!(state, MemberState::Fresh | MemberState::Own);
        lines.push(match builders.get(name).and_then(BuilderStanding::fault) {
            Some(fault) => standings::named(name, fault).and(format!("; {}{news}", state.name())),
            None if state == MemberState::Stale && news.is_empty() => {
                mark(counts).and(format!("{name}: stale, because no vote has arrived yet"))
            }
            None => mark(counts).and(format!("{name}: {}{news}", state.name())),
        });
    }

    for MirrorState { url, fault } in mirrors(standing) {
        lines.push(
            mark(fault.is_none()).and(fault.unwrap_or_else(|| format!("the mirror {url} answers"))),
        );
    }
    lines
}

fn mark(is_good: bool) -> Line {
    if is_good { Line::styled(Style::Good, "✔ ") } else { Line::styled(Style::Error, "✘ ") }
}

pub fn to_json(standing: &Standing) -> Value {
    let members = members(standing)
        .into_iter()
        .map(|Member { name, state, as_of }| json!({ "name": name, "state": state.name(), "asOf": as_of }));
    let mirrors = mirrors(standing)
        .into_iter()
        .map(|MirrorState { url, fault }| json!({ "url": url, "fault": fault }));

    let mut terms = standing.document.terms().clone();
    // A catalogue that could not be read leaves the list empty.
    for set in &mut terms.packages {
        if set.catalogue().is_some() {
            set.attributes.clear();
        }
    }

    json!({
        "id": standing.document.id(),
        "link": listed_link(&standing.document).to_string(),
        "document": terms,
        "agreed": standing.trust.agreed().unwrap_or(&standing.document).acknowledgement(),
        "members": Value::from_iter(members),
        "mirrors": Value::from_iter(mirrors),
    })
}

/// Like [`to_json`], with the link that the store would print.
#[doc(hidden)]
pub fn to_json_with(standing: &Standing, link: &Invitation) -> Value {
    let mut json = to_json(standing);
    json["link"] = link.to_string().into();
    json
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_later_or_unknown_version_is_unsupported() {
        let versions = ["0.1.0", env!("CARGO_PKG_VERSION"), "100.0.0", "other"];
        assert_eq!(versions.map(super::is_supported), [true, true, false, false]);
    }
}
