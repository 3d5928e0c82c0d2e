//! Evidence files: statements, and proofs against keys.

use std::{io::Write, path::Path, sync::Arc};

use protocol::{
    evidence::{self, Evidence, EvidenceError},
    key::AttesterKey,
    limits,
};
use report::{
    exit::{CliError, Code},
    file,
};
use store::{Kept, Store};

use crate::context::Context;

/// Maximum number of items that are verified and stored in one batch.
const BATCH_ITEMS_MAX: usize = 4096;

/// Writes an evidence file. For each key, the file contains any revocations and proofs of
/// equivocation, followed by the feed. Returns the number of items.
pub(crate) fn export_feeds(
    store: &Store,
    keys: &[AttesterKey],
    from: u64,
    to: &mut (impl Write + ?Sized),
) -> Result<u64, CliError> {
    let mut count = 0;
    to.write_all(evidence::MAGIC)?;
    for key in keys {
        // Skip the retractions and successions here, because they are part of the feed.
        let proofs = store
            .key_evidence(key)?
            .into_iter()
            .filter(|item| !matches!(item, Evidence::Statement(_)));
        let statements = store.statements(key, from).map(|signed| signed.map(Evidence::Statement));
        for item in proofs.map(Ok).chain(statements) {
            to.write_all(&item?.to_bytes())?;
            count += 1;
        }
    }
    Ok(count)
}

/// A summary of an import: the number of items for each result.
#[derive(Debug, Default, serde::Serialize)]
pub(crate) struct ImportSummary {
    new: u64,
    known: u64,
    equivocations: Vec<AttesterKey>,
    refused: u64,
    /// The number of items of unknown kinds.
    skipped: u64,
    /// The keys among `equivocations` whose earlier entries still count.
    protected: Vec<AttesterKey>,
}

impl ImportSummary {
    fn add(&mut self, context: &Context, kept: Kept) {
        match kept {
            Kept::New => self.new += 1,
            Kept::Known => self.known += 1,
            Kept::Equivocation(proof) => {
                if !self.equivocations.contains(&proof.attester()) {
                    self.equivocations.push(proof.attester());
                }
            }
            Kept::Refused(reason) => {
                if self.refused == 0 {
                    context.tell(&format!("first rejected statement: {reason}"));
                }
                self.refused += 1;
            }
        }
    }
}

impl std::fmt::Display for ImportSummary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} new, {} known", self.new, self.known)?;
        if self.refused > 0 {
            write!(f, ", {} rejected", self.refused)?;
        }
        if self.skipped > 0 {
            write!(f, ", {} skipped", self.skipped)?;
        }
        for key in &self.protected {
            write!(
                f,
                "\n{key} signed contradicting statements, but is revoked; the entries before the revocation still count"
            )?;
        }
        for key in self.equivocations.iter().filter(|key| !self.protected.contains(key)) {
            write!(
                f,
                "\n{key} equivocated: it signed two contradicting statements and has lost all its votes"
            )?;
        }
        Ok(())
    }
}

/// Returns the content of an evidence file, unless it has a later version.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    let bytes = file::read(path, limits::EVIDENCE_BYTES_MAX)?;
    evidence::FORMAT
        .check_label(&bytes)
        .map_err(|error| CliError::unreadable(path, &error.into()))?;
    Ok(bytes)
}

/// Imports an evidence file. The import stops at the first invalid item, but all items before it
/// are added to the store.
pub(crate) fn import_file(
    context: &Context,
    store: &Arc<Store>,
    path: &Path,
) -> Result<ImportSummary, CliError> {
    let bytes = read(path)?;
    let mut summary = ImportSummary::default();
    let mut skipped = 0;
    let items = evidence::read_all(&bytes).map_err(|error| evidence_error(path, &error))?;
    let mut items = items
        .inspect(|item| skipped += u64::from(matches!(item, Ok(None))))
        .filter_map(Result::transpose);
    let mut failed = None;
    let mut verify = node::attest::verifier();
    while failed.is_none() {
        let mut batch = Vec::new();
        for item in items.by_ref().take(BATCH_ITEMS_MAX) {
            match item.and_then(&mut verify) {
                Ok(item) => batch.push(item),
                Err(error) => {
                    failed = Some(error);
                    break;
                }
            }
        }
        if batch.is_empty() {
            break;
        }
        store.ingest(batch)?.into_iter().for_each(|kept| summary.add(context, kept));
    }
    drop(items);
    summary.skipped = skipped;
    tell_skipped(context, skipped);
    for key in &summary.equivocations {
        if node::attest::key_status(store, key)?.key_invalidation().is_none() {
            summary.protected.push(*key);
        }
    }
    match failed {
        None => Ok(summary),
        Some(error) => Err(evidence_error(path, &error)
            .hint(format!("get a new copy of the file; imported so far: {summary}"))),
    }
}

/// Adds the file's path to an error about an evidence file.
pub(crate) fn evidence_error(path: &Path, error: &EvidenceError) -> CliError {
    let code = match error {
        EvidenceError::Signature(_) | EvidenceError::Equivocation(_) => Code::Key,
        EvidenceError::Magic | EvidenceError::TooLong { .. } | EvidenceError::Item { .. } => {
            Code::Failed
        }
    };
    let failed = CliError::from_error(code, error).detail(format!("in `{}`", path.display()));
    match error { EvidenceError::Magic => failed.hint("evidence is binary, so a conversion to CRLF or UTF-16 destroys it; write it with `-o FILE`"), _ => failed }
}

/// Reports the items of unknown kinds in a file.
pub(crate) fn tell_skipped(context: &Context, skipped: u64) {
    if skipped > 0 {
        let items = report::output::count(skipped, "item");
        context.tell(&format!(
            "skipped {items} of an unknown kind; keep the file for a newer version of Assize"
        ));
    }
}
