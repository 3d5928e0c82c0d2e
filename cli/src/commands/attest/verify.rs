//! `assize attest verify`: checks the signatures in a file.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use protocol::{
    evidence::{self, Evidence, UnverifiedEvidence},
    key::AttesterKey,
    statement::{Body, Signed},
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
    /// All other items.
    proofs: Vec<Evidence>,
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
            match item {
                Evidence::Statement(signed) => statements.push(signed),
                other => proofs.push(other),
            }
        }
        tell_skipped(context, skipped);
        if context.json {
            let data: Vec<_> = found
                .iter()
                .map(|(key, KeyItems { statements, proofs })| {
                    let entries: Vec<_> = statements.iter().map(to_json).collect();
                    let count = entries.len();
                    let proofs = Vec::from_iter(proofs.iter().filter_map(describe_proof));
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
                // Every feed has a signed head, so that is no warning.
                let mark = if matches!(proof, Evidence::Head(_)) {
                    String::new()
                } else {
                    Style::Busy.paint("! ")
                };
                output::say(&format!("  {mark}{}", describe_proof(proof).unwrap_or_default()))?;
            }
        }
        print_disagreements(found.values().flat_map(|items| &items.statements))
    }
}

fn print_disagreements<'s>(statements: impl Iterator<Item = &'s Signed>) -> Result<(), CliError> {
    let mut results = BTreeMap::<_, BTreeSet<_>>::new();
    for signed in statements {
        if let Body::Built(built) = &signed.statement().body {
            results.entry(built.action).or_default().insert(&built.outputs);
        }
    }

    for (action, outputs) in results.iter().filter(|(_, outputs)| outputs.len() > 1) {
        let count = if outputs.len() == 2 { "two".into() } else { outputs.len().to_string() };
        output::say(&format!(
            "{} {count} results for one action, {action}",
            Style::Error.paint("✘")
        ))?;
    }
    Ok(())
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
