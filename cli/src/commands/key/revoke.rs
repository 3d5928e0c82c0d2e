//! `assize key revoke`: signs a revocation of this machine's key.

use std::path::Path;

use node::attest;
use protocol::{
    evidence::{self, Evidence, KeyProofs, Revocation},
    id::StatementId,
    key::AttesterKey,
};
use report::{
    exit::{CliError, Code},
    file,
    output::{self, Style},
};

use super::existing_key;
use crate::{context::Context, evidence_file::export_feeds};

pub(super) fn revoke(
    context: &Context,
    since: u64,
    output: Option<&Path>,
    now: bool,
) -> Result<(), CliError> {
    if output.is_none() && !now {
        return Err(CliError::new(
            Code::Usage,
            "either `--output FILE` or `--now` is required",
        )
        .hint("use `--output FILE` to write a certificate for later, or `--now` to revoke the key, which cannot be undone"));
    }
    let key = existing_key(context)?;
    let attester = key.attester();
    let anchor =
        since.checked_sub(1).map(|seq| find_anchor(context, &attester, seq)).transpose()?.flatten();
    let certificate =
        Evidence::Revocation(Revocation::try_sign(&context.machine.unlock(key)?, since, anchor)?);
    if let Some(path) = output {
        let mut bytes = [evidence::MAGIC, &certificate.to_bytes()].concat();
        if since > 0 {
            // Recipients need the anchor and the entries that lead to it.
            let mut feed = Vec::new();
            export_feeds(&*context.machine.store()?, &[attester], 0, &mut feed)?;
            bytes.extend(&feed[evidence::MAGIC.len()..]);
        }
        file::write_private(path, &bytes)?;
        context.machine.written().note(path);
        context.tell(&format!(
            "wrote `{}`; keep it safe, because {attester} no longer counts for anyone who imports it",
            path.display()
        ));
    }
    if now {
        context.machine.store()?.ingest([certificate])?;
        context
            .tell(&format!("{} {attester}; run `assize attest export -o FILE` and share the file, or start a node to tell others", Style::Busy.paint("revoked")));
        context.tell("run `assize key rotate` to create a new key");
    }
    if context.json {
        let data =
            serde_json::json!({ "key": attester, "since": since, "file": output, "now": now });
        output::json("revocation", &data)?;
    }
    Ok(())
}

/// Returns the id of the last entry that a revocation keeps. Returns `None` if this feed already
/// contains a different anchor, because a second anchor would revoke everything.
fn find_anchor(
    context: &Context,
    own: &AttesterKey,
    seq: u64,
) -> Result<Option<StatementId>, CliError> {
    let store = context.machine.store()?;
    let Some(entry) = store.statements(own, seq).next().transpose()? else {
        return Err(CliError::new(
            Code::Usage,
            format!("cannot keep entry {seq}, because it does not exist"),
        )
        .hint("run `assize attest list self` to list the entries"));
    };
    let status = attest::key_status(&store, own)?;
    if let Some(revived) = (0..=seq).find(|entry| status.retraction(*entry) > Some(seq)) {
        context.tell(&format!("entry {revived} will count again, because its retraction is revoked; if the retraction was yours, run `assize key revoke --now --since {revived}`"));
    }
    let known = KeyProofs::from_iter(&store.key_evidence(own)?).anchor;
    let is_protected =
        known.is_some_and(|(_, id)| id != entry.id()) && status.key_invalidation().is_none();
    Ok((!is_protected).then(|| entry.id()))
}
