//! `assize attest verify`: checks the signatures in a file.

use std::{collections::BTreeMap, path::PathBuf};

use protocol::{
    evidence::{self, Evidence, UnverifiedEvidence},
    key::AttesterKey,
    statement::Signed,
};
use report::{
    exit::CliError,
    output::{self, Style},
    statements::{describe, describe_entry, to_json},
};
use serde_json::json;

use crate::{
    context::Context,
    evidence_file::{self, evidence_error, tell_skipped},
};

/// Check the signatures in a file and show its contents, without using the store
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest verify builds.evidence", "assize attest verify builds.evidence --json"))]
pub(crate) struct Verify {
    /// File to read, or `-` for stdin
    file: PathBuf,
}

/// The items in a file that concern one key.
#[derive(Default)]
struct KeyItems {
    statements: Vec<Signed>,
    /// The descriptions of all other items.
    proofs: Vec<String>,
}

impl Verify {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let bytes = evidence_file::read(&self.file)?;
        let mut found: BTreeMap<AttesterKey, KeyItems> = BTreeMap::new();
        let mut skipped = 0;
        for item in
            evidence::read_all(&bytes).map_err(|error| evidence_error(&self.file, &error))?
        {
            let Some(item) = item.transpose() else {
                skipped += 1;
                continue;
            };
            let item = item
                .and_then(UnverifiedEvidence::verify)
                .map_err(|error| evidence_error(&self.file, &error))?;
            let KeyItems { statements, proofs } = found.entry(item.attester()).or_default();
            proofs.extend(describe_proof(&item));
            if let Evidence::Statement(signed) = item {
                statements.push(signed);
            }
        }
        tell_skipped(context, skipped);
        if context.json {
            let data: Vec<_> = found
                .iter()
                .map(|(key, KeyItems { statements, proofs })| {
                    let entries: Vec<_> = statements.iter().map(to_json).collect();
                    let count = entries.len();
                    json!({ "key": key, "statements": count, "entries": entries, "proofs": proofs })
                })
                .collect();
            return Ok(output::json("evidence", &data)?);
        }
        for (key, KeyItems { statements, proofs }) in &found {
            let count = output::count(statements.len(), "statement");
            output::say(&format!("{key}  {count}, all signatures valid"))?;
            for signed in statements {
                output::say(&format!("  {}", describe_entry(signed)))?;
            }
            for proof in proofs {
                output::say(&format!("  {} {proof}", Style::Busy.paint("!")))?;
            }
        }
        Ok(())
    }
}

/// Describes a proof against a key. Returns `None` for statements.
fn describe_proof(item: &Evidence) -> Option<String> {
    match item {
        Evidence::Statement(_) => None,
        Evidence::Head(head) => Some(format!(
            "the feed had {} on {}",
            output::count(head.entries(), "statement"),
            trust::date::Day::from_time(head.time())
        )),
        Evidence::Revocation(revocation) => {
            Some(format!("revoked from entry {} on", revocation.since()))
        }
        Evidence::Equivocation(proof) => {
            let [first, second] = proof
                .statements()
                .each_ref()
                .map(|signed| format!("entry {}: {}", signed.statement().seq, describe(signed)));
            Some(format!("equivocated: {first}; {second}"))
        }
    }
}
