//! `assize attest publish`: signs shared builds that have not been signed yet.

use node::machine::SignedBuilds;
use report::{
    exit::CliError,
    output,
    statements::{describe, to_json},
};

use crate::context::Context;

/// Sign shared builds that have not been signed yet
///
/// Also signs the feed's head together with the current time, so that other nodes know their copy
/// is up to date. A running node does this every hour.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest publish", "assize attest publish --retracted"))]
pub(crate) struct Publish {
    /// Declare that this store has everything that its key has signed, without asking any peer
    ///
    /// If that is not true, the key will sign contradictory statements and lose all its votes.
    #[arg(long)]
    force: bool,
    /// Also sign results that you have retracted
    #[arg(long)]
    retracted: bool,
}

impl Publish {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let SignedBuilds { statements, contradictions, private } =
            context.call().sign_builds(self.force, self.retracted)?;
        for (action, seq) in &contradictions {
            context.tell(&format!(
                "{action} is not signed: entry {seq} of this machine's feed has a different result"
            ));
        }
        if private > 0 {
            context.tell(&format!(
                "skipped {}; run `assize build --share ATTR` to share and sign a package",
                output::count(private, "private build")
            ));
        }
        if context.json {
            let statements: Vec<_> = statements.iter().map(|signed| to_json(signed)).collect();
            return Ok(output::json("published", &statements)?);
        }
        for signed in &statements {
            output::say(&format!("{:>6}  {}", signed.statement().seq, describe(signed)))?;
        }
        context.tell(&output::count(statements.len(), "new statement"));
        if !statements.is_empty() {
            context.tell_if_not_sent();
        }
        Ok(())
    }
}
