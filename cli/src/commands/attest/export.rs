//! `assize attest export`: writes feeds to a file.

use std::path::PathBuf;

use protocol::statement::Body;
use report::{
    Context,
    exit::{CliError, Code},
    file, output,
};
use serde_json::json;
use store::GetError;
use trust::roster::SELF;

use crate::{args::ProjectArgs, evidence_file::export_feeds};

/// Write feeds to a file, along with any revocations and proofs of equivocation
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest export -o builds.evidence", "assize attest export --in-toto lua -o lua.intoto.json"))]
pub(crate) struct Export {
    /// Builders: names from `assize trust list`, `self`, or keys [default: self]
    #[arg(value_name = "NAME|key:…")]
    attesters: Vec<String>,
    /// First entry to export
    #[arg(long, default_value_t = 0, value_name = "SEQ")]
    from: u64,
    /// Instead of feeds, write this machine's attestation of one action, as an in-toto statement
    /// with SLSA provenance in a DSSE envelope
    #[arg(long, value_name = "ATTR|act:…", conflicts_with_all = ["attesters", "from"])]
    in_toto: Option<String>,
    /// Instead of feeds, write the statements of all builders about one package, and the evidence
    /// against their keys
    #[arg(long, value_name = "ATTR|act:…", conflicts_with_all = ["attesters", "from", "in_toto"])]
    package: Option<String>,
    #[command(flatten)]
    project: ProjectArgs,
    /// File to write, or `-` for stdout
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
}

impl Export {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        match (&self.in_toto, &self.package) {
            (Some(target), _) => self.write_in_toto(context, target),
            (None, Some(target)) => self.write_package(context, target),
            (None, None) => self.write_feeds(context),
        }
    }

    fn write_feeds(&self, context: &Context) -> Result<(), CliError> {
        let own = [SELF.to_owned()];
        let attesters = if self.attesters.is_empty() { &own[..] } else { &self.attesters };
        let call = context.call();
        let keys =
            attesters.iter().map(|text| call.find_attester(text)).collect::<Result<Vec<_>, _>>()?;
        let store = context.machine.store()?;
        if !self.attesters.is_empty() {
            call.require_whole_feeds(&store)?;
        }
        let count = file::write(&self.output, |file| export_feeds(&store, &keys, self.from, file))?;
        self.report(context, count)
    }

    fn write_package(&self, context: &Context, target: &str) -> Result<(), CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let action = call.find_action(&store, &self.project.get(), target)?;
        call.require_whole_feeds(&store)?;
        let items = node::evidence::collect(&store, [action], [])?;
        if items.is_empty() {
            let what = format!("there are no statements about {action}");
            return Err(CliError::new(Code::NotFound, what)
                .hint("run `assize build --share` to share the package and sign the build"));
        }
        file::write(&self.output, |file| Ok(file.write_all(&node::evidence::encode(&items))?))?;
        context
            .tell("note: without whole feeds, the file does not prove that no vote was withdrawn");
        self.report(context, items.len() as u64)
    }

    fn report(&self, context: &Context, count: u64) -> Result<(), CliError> {
        if context.json && !file::is_standard(&self.output) {
            return Ok(output::json("export", &json!({ "items": count }))?);
        }
        context.tell(&format!("exported {}", output::count(count, "item")));
        Ok(())
    }

    fn write_in_toto(&self, context: &Context, target: &str) -> Result<(), CliError> {
        let key = context.machine.unlocked_key()?;
        let store = context.machine.store()?;
        let action = context.call().find_action(&store, &self.project.get(), target)?;
        let own = key.attester();
        let claims = store.claims(&action)?;
        let found = claims.iter().rev().find_map(|signed| match &signed.statement().body {
            Body::Built(built) if signed.statement().attester == own => Some((signed, built)),
            _ => None,
        });
        let Some((attestation, built)) = found else {
            let what = format!("this machine has not signed {action}");
            return Err(CliError::new(Code::NotFound, what)
                .hint("run `assize build --share` to share the package and sign the build"));
        };
        let files =
            node::intoto::output_files(&store, &built.outputs).map_err(|error| match error {
                GetError::Missing { .. } => {
                    CliError::from(error).hint("run `assize build` to build it again")
                }
                _ => error.into(),
            })?;
        let known = store.action(&action)?;
        let envelope = protocol::intoto::envelope(attestation, known.as_ref(), &files, &key)?;
        file::write(&self.output, |file| Ok(writeln!(file, "{envelope}")?))
    }
}
