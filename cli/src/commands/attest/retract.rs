//! `assize attest retract`: retracts statements that this machine has signed.

use node::{attest, machine::Reach};
use protocol::statement::Body;
use report::{
    exit::{CliError, Code},
    output,
    statements::{describe, to_json},
};

use crate::context::Context;

/// Retract one or more of this machine's statements
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest retract 0"))]
pub(crate) struct Retract {
    /// Entry to retract
    first: u64,
    /// Last entry, when retracting a range
    last: Option<u64>,
}

impl Retract {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let first = self.first;
        let last = self.last.unwrap_or(first);
        let key = context.call().attester(context.machine.unlocked_key()?, Reach::Peers);
        let store = context.machine.store()?;
        let attester = key.public();
        let len = store.head(&attester)?.len();
        if first > last || last >= len {
            let what = format!(
                "cannot retract entries {first} to {last}: the number of entries is only {len}"
            );
            return Err(CliError::new(Code::Usage, what)
                .hint("run `assize attest list self` to list the entries"));
        }
        let status = attest::key_status(&store, &attester)?;
        if (first..=last).all(|seq| status.invalidation(seq).is_some()) {
            context.tell(if first == last {
                "nothing to retract: the statement no longer counts"
            } else {
                "nothing to retract: these statements no longer count"
            });
            return Ok(());
        }
        let signed = key.append(&store, Body::Retract { first, last })?;
        if context.json {
            return Ok(output::json("statement", &to_json(&signed))?);
        }
        context.tell(&format!("entry {} {}", signed.statement().seq, describe(&signed)));
        context.tell_if_not_sent();
        Ok(())
    }
}
