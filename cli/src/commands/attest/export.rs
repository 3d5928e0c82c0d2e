//! `assize attest export`: writes feeds, or the evidence about one output, to a file.

use std::path::PathBuf;

use node::{
    attest::envelope::Envelope,
    machine::{
        Error,
        inspect::exports::{Export as Evidence, Summary},
    },
};
use report::{
    exit::{CliError, Code},
    file, output,
};
use serde_json::{Value, json};
use store::GetError;
use trust::roster::SELF;

use crate::{args::ProjectArgs, context::Context, evidence_file::export_feeds};

/// Write feeds to a file, or the evidence about one package for other people and their tools
///
/// Feeds come with any revocations and evidence of equivocation. A TARGET is a package, a command, a
/// file from an output, or an action (`act:…`).
///
/// You sign `--provenance` and `--summary` yourself, so their reader trusts you. Both need a verdict
/// that accepts every step. Otherwise, the exit code is 10 if votes are missing, and 11 if builders
/// disagree.
#[derive(clap::Args, Debug)]
#[command(
    after_help = examples!(
        "assize attest export -o builds.evidence",
        "assize attest export --in-toto lua -o lua.intoto.json"
    ),
    group = clap::ArgGroup::new("envelope").args(["in_toto", "provenance", "summary"]).conflicts_with_all(["from", "package"]),
)]
pub(crate) struct Export {
    /// Builders: names from `assize trust list`, `self`, or keys [default: self]
    #[arg(value_name = "NAME|key:…")]
    attesters: Vec<String>,
    /// First entry to export
    #[arg(long, default_value_t = 0, value_name = "SEQ")]
    from: u64,
    /// Instead of feeds, write the statements of all builders about every step of a package, and the
    /// evidence against their keys
    #[arg(long, value_name = "TARGET", conflicts_with_all = ["attesters", "from"])]
    package: Option<String>,
    /// Instead of feeds, write each builder's own SLSA provenance, as a line with a DSSE envelope.
    /// Those of other builders come from the group's mirrors
    #[arg(long, value_name = "TARGET")]
    in_toto: Option<String>,
    /// Instead of feeds, sign SLSA provenance with the sources, compilers and builders of all steps
    #[arg(long, value_name = "TARGET", conflicts_with = "attesters")]
    provenance: Option<String>,
    /// Instead of feeds, sign the verdict as a SLSA verification summary
    #[arg(long, value_name = "TARGET", conflicts_with = "attesters")]
    summary: Option<String>,
    /// Write each envelope as a Sigstore bundle
    #[arg(long, requires = "envelope", conflicts_with_all = ["from", "package"])]
    sigstore: bool,
    #[command(flatten)]
    project: ProjectArgs,
    /// File to write, or `-` for stdout
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Export {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let targets = [&self.package, &self.in_toto, &self.provenance, &self.summary];
        let Some(target) = targets.into_iter().flatten().next() else {
            return self.write_feeds(context);
        };
        let store = context.machine.store()?;
        let call = context.call();
        let evidence = Evidence::find(&call, &store, &self.project.get(), target)?;
        if self.package.is_some() {
            self.write_package(context, &evidence, target)
        } else if self.in_toto.is_some() {
            self.write_in_toto(context, &evidence)
        } else if self.provenance.is_some() {
            self.write_envelopes(context, &[evidence.provenance()?], Envelope::with_fingerprint)
        } else {
            self.write_summary(context, evidence.summary(output::time(node::attest::now()))?)
        }
    }

    fn builders(&self) -> Vec<&str> {
        let named = Vec::from_iter(self.attesters.iter().map(String::as_str));
        if named.is_empty() { vec![SELF] } else { named }
    }

    fn write_feeds(&self, context: &Context) -> Result<(), CliError> {
        let call = context.call();
        let keys = self
            .builders()
            .iter()
            .map(|text| call.find_attester(text))
            .collect::<Result<Vec<_>, _>>()?;
        let store = context.machine.store()?;
        if !self.attesters.is_empty() {
            call.require_whole_feeds(&store)?;
        }
        let count = context
            .write_file(&self.output, |file| export_feeds(&store, &keys, self.from, file))?;
        self.report(context, count)
    }

    fn write_package(
        &self,
        context: &Context,
        evidence: &Evidence<'_>,
        target: &str,
    ) -> Result<(), CliError> {
        let items = evidence.statements()?;
        if items.is_empty() {
            let what = format!("there are no statements about `{}`", output::plain(target));
            return Err(CliError::new(Code::NotFound, what)
                .hint("run `assize build --share` to share the package and sign the build"));
        }
        context.write_file(&self.output, |file| {
            Ok(file.write_all(&node::evidence::encode(&items))?)
        })?;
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

    fn write_in_toto(&self, context: &Context, evidence: &Evidence<'_>) -> Result<(), CliError> {
        let find = |builder| {
            evidence.builder_envelope(builder).map_err(|error| match error {
                Error::Get(missing @ GetError::Missing { .. }) => {
                    CliError::from(missing).hint("run `assize build` to build it again")
                }
                other => other.into(),
            })
        };
        let envelopes = self.builders().into_iter().map(find).collect::<Result<Vec<_>, _>>()?;
        self.write_envelopes(context, &envelopes, Envelope::with_key_text)
    }

    fn write_summary(&self, context: &Context, summary: Summary) -> Result<(), CliError> {
        let Summary { envelope, package_url, builders, dissenters } = summary;
        self.write_envelopes(context, &[envelope], Envelope::with_fingerprint)?;
        let count = output::count(builders.len(), "builder");
        let names = if builders.is_empty() { "none".into() } else { output::list(&builders) };
        context.tell(&format!("{package_url} is accepted, and {count} ran all steps: {names}"));
        if !dissenters.is_empty() {
            let names = output::list(&dissenters);
            context.tell(&format!("warning: the summary also says that {names} got other outputs"));
        }
        Ok(())
    }

    /// Writes one line for each envelope. `plain` gives the form without `--sigstore`.
    fn write_envelopes(
        &self,
        context: &Context,
        envelopes: &[Envelope],
        plain: fn(&Envelope) -> Value,
    ) -> Result<(), CliError> {
        let form = if self.sigstore { Envelope::bundle } else { plain };
        context.write_file(&self.output, |file| {
            Ok(envelopes.iter().try_for_each(|envelope| writeln!(file, "{}", form(envelope)))?)
        })?;
        for key in envelopes.iter().map(Envelope::signer) {
            context.tell(&format!("a reader needs the key from `assize key show --pem {key}`"));
        }
        if context.json && !file::is_standard(&self.output) {
            let signers = Vec::from_iter(envelopes.iter().map(Envelope::signer));
            output::json("export", &json!({ "items": envelopes.len(), "signers": signers }))?;
        }
        Ok(())
    }
}
