//! `assize attest forget`: removes an attester's statements from the store.

use node::judgement::TrustState;
use protocol::key::{AttesterKey, KeyError};
use report::{
    exit::{CliError, Code},
    output,
};
use serde_json::json;
use trust::roster::SELF;

use crate::{context::Context, terminal::Terminal};

/// Remove the statements of a builder that is no longer in your roster
///
/// This frees the disk space that the statements take up. Other nodes keep their copies.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest forget key:qe4xodvipulv6vvdkrtmgtd6ztfy3curwtxdpis56yhvxd6jwokmowzy"))]
pub(crate) struct Forget {
    /// Key of the builder (`key:…`)
    #[arg(value_parser = crate::args::pasted)]
    key: String,
}

impl Forget {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let key: AttesterKey =
            self.key.parse().map_err(|error: KeyError| CliError::from_error(Code::Key, &error))?;
        let store = context.machine.store()?;
        let own = context.machine.keys().attester()?;
        let trust = TrustState::new(store.clone(), context.call().attesters()?, None, own)?;
        if let Some(voter) = trust.voters().name_of(&key) {
            let error = CliError::new(Code::Usage, format!("{key} belongs to `{voter}`"));
            return Err(match voter.as_str() {
                SELF => error,
                name => error.hint(format!("run `assize trust remove {name}` first")),
            });
        }
        let statements = store.head(&key)?.len();
        if statements > 0 || !store.key_evidence(&key)?.is_empty() {
            let notices = store.forget(&key);
            Terminal { json: context.json, quiet: context.quiet }.tell_repairs(
                &notices.map_err(|error| CliError::from_error(Code::StoreDamaged, &error))?,
            );
        }
        if context.json {
            return Ok(output::json(
                "forgotten",
                &json!({ "key": key, "statements": statements }),
            )?);
        }
        context.tell(&format!("removed {} of {key}", output::count(statements, "statement")));
        Ok(())
    }
}
