//! The results that members sign for the names of a package set (SPEC §26).
//!
//! ```text
//! statement ─▶ Report ─▶ table of a set ─▶ Entry of a name ─▶ Details: the steps and the program
//! ```
//!
//! Each arrow is a hash, and each item after the statement is a *page*: an archive with one JSON file.
//! A user who compares the members' entries for one name thus needs no set, no evaluation and no old
//! vote. `verdict.rs` decides whether the entries suffice. If not, the user resolves the whole graph.

pub mod known;
pub mod lookup;
pub mod page;
pub mod table;
pub mod verdict;

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    id::{ActionId, BASE32, DerivationId, NarHash},
    key::AttesterKey,
    name::Name,
    output::{Output, Outputs},
    release::Release,
    statement::{Body, Signed, Statement, Unverified},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    group::Document,
    key_status::KeyStatuses,
    ledger::{ActionClaim, ExclusionReason, Voters},
};

/// The name of the releases that sign a report.
const STATEMENT: &str = crate::group::statements::REPORT;

/// The format of a report, which is the version of its release.
const FORMAT: &str = "1";

/// Maximum number of actions in [`Report::disputed`].
pub const DISPUTED_MAX: usize = 1024;

/// Everything that a user needs of a member's feed, up to the statement that signs this report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The sequence number of that statement.
    pub seq: u64,
    /// The member's keys, whose votes the entries rely on.
    pub keys: Vec<AttesterKey>,
    /// The first page of the table for each set.
    pub tables: BTreeMap<NarHash, Output>,
    /// The actions for which the member knows of different results, or `None` if there are too many.
    pub disputed: Option<BTreeSet<ActionId>>,
    /// The keys whose tables have an entry that their votes do not bear out.
    pub accused: BTreeSet<AttesterKey>,
    /// The earlier statements that are no claims, as far as they still matter.
    pub statements: Vec<Encoded>,
}

/// A member's claim to have executed every step of one package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedResult {
    /// The page with the [`Details`]. Members who agree have the same one.
    pub details: Output,
    /// The member's attestation of the last step.
    pub vote: Encoded,
    /// `true` if the member's attestations of all steps have execution proofs.
    #[serde(rename = "proofs")]
    pub has_proofs: bool,
}

/// The part of an evaluation and its resolution that an installation needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// The fields of the package.
    pub package: Package,
    /// Each step comes after its inputs, and the package's own step is the last.
    pub steps: Vec<Step>,
    /// The bill of materials.
    pub bill: Value,
}

/// The fields of a package that are no part of its action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Package {
    /// The derivation of the last step.
    pub derivation: DerivationId,
    /// The output that the attribute selects, if it selects one.
    pub output: Option<Name>,
    /// The path of the main program in the output.
    pub main: Option<String>,
    /// The version.
    pub version: Option<String>,
    /// A summary for people.
    pub description: Option<String>,
    /// The permissions that the program asks for.
    pub access: Vec<Value>,
}

/// One execution on the way to a package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The name of the derivation.
    pub name: Name,
    /// The action.
    pub action: ActionId,
    /// All outputs.
    pub outputs: Outputs,
    /// `true` for a fetch.
    #[serde(default, rename = "fetch", skip_serializing_if = "std::ops::Not::not")]
    pub is_fetch: bool,
    /// `true` if the evaluation reads an output.
    #[serde(default, rename = "read", skip_serializing_if = "std::ops::Not::not")]
    pub is_read: bool,
}

/// A signed statement in base32, which may be malformed or forged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encoded(String);

impl From<&Signed> for Encoded {
    fn from(signed: &Signed) -> Self {
        Self(BASE32.encode(signed.bytes()))
    }
}

impl From<&Unverified> for Encoded {
    fn from(unverified: &Unverified) -> Self {
        Self(BASE32.encode(unverified.bytes()))
    }
}

impl Encoded {
    /// Returns the statement, if its signature is valid.
    pub fn verify(&self) -> Option<Signed> {
        self.decode()?.verify().ok()
    }

    /// Returns the statement, unless it is malformed.
    pub fn decode(&self) -> Option<Unverified> {
        Unverified::from_bytes(&BASE32.decode(self.0.as_bytes()).ok()?).ok()
    }
}

/// Returns the statement that signs the report in `page`.
pub fn statement(group: &Document, page: Output) -> Body {
    Body::Release(Box::new(Release {
        name: Name::new(STATEMENT).expect("the name is valid"),
        version: Name::new(FORMAT).expect("a number is a valid name"),
        description: group.first().to_string(),
        source: page,
        package: None,
    }))
}

/// Returns the page of the report that a statement signs, if it signs one.
pub fn signed_report(body: &Body) -> Option<Output> {
    let Body::Release(release) = body else { return None };
    (release.name.as_str() == STATEMENT && release.version.as_str() == FORMAT)
        .then_some(release.source)
}

/// Returns those of a feed's statements that a report repeats. `others` has all that are neither
/// claims nor reports, in their order.
pub fn lasting<'s>(group: &Document, others: &'s [Signed]) -> Vec<&'s Signed> {
    let acknowledged = |signed: &Signed| group.acknowledged_by(&signed.statement().body);
    let last_version = others.iter().filter_map(acknowledged).max();
    let mut names = BTreeSet::new();

    let mut lasts = |signed: &'s Signed| match &signed.statement().body {
        body if group.approved_by(body).is_some() => true,
        Body::Release(_) if acknowledged(signed).is_some_and(|own| Some(own) != last_version) => {
            false
        }
        Body::Release(release) => names.insert(&release.name),
        _ => true,
    };
    let mut kept = Vec::from_iter(others.iter().rev().filter(|signed| lasts(signed)));
    kept.reverse();
    kept
}

/// Returns `true` if a report must list an action as disputed, given the known statements about it.
pub fn is_disputed<'s>(
    voters: &Voters,
    action: &ActionId,
    statements: impl IntoIterator<Item = &'s Signed>,
) -> bool {
    let all = Vec::from_iter(statements.into_iter().filter_map(ActionClaim::from_statement));
    let claims = voters.claims(action, None, &all, None);

    let sides = BTreeSet::from_iter(claims.votes().map(|(_, vote)| &vote.outputs));
    sides.len() > 1
        || (!sides.is_empty() && !claims.failed().is_empty())
        || claims.excluded.iter().any(|claim| claim.reason == ExclusionReason::Contradiction)
}

impl Report {
    /// Returns the verified statements of this report, or `None` if it is invalid as the report that
    /// `signature` signs.
    pub fn earlier_statements(&self, signature: &Statement) -> Option<Vec<Signed>> {
        if self.seq != signature.seq {
            return None;
        }
        let is_earlier = |signed: &Signed| {
            signed.statement().attester == signature.attester && signed.statement().seq < self.seq
        };
        self.statements.iter().map(|encoded| encoded.verify().filter(is_earlier)).collect()
    }
}

impl SignedResult {
    /// Returns the entry for the page `details`, if a member has one result for each of these steps, and
    /// that is the listed one. `claims` returns the statements of the member's keys about an action.
    pub fn from_votes<E>(
        details: Output,
        steps: &[Step],
        statuses: &KeyStatuses,
        mut claims: impl FnMut(&ActionId) -> Result<Vec<Signed>, E>,
    ) -> Result<Option<Self>, E> {
        let mut last = None;
        let mut has_proofs = true;

        for step in steps {
            let mut vote = None;
            for signed in claims(&step.action)? {
                let claim = signed.statement();
                let Body::Built(built) = &claim.body else { continue };
                if statuses
                    .get(&claim.attester)
                    .is_some_and(|key| key.invalidation(claim.seq).is_some())
                {
                    continue;
                }
                if built.outputs != step.outputs {
                    return Ok(None);
                }
                vote = Some((built.execution_proof.is_some(), signed));
            }

            let Some((has_proof, signed)) = vote else { return Ok(None) };
            has_proofs &= has_proof;
            last = Some(signed);
        }
        Ok(last.map(|vote| Self { details, vote: Encoded::from(&vote), has_proofs }))
    }
}
