//! `assize why`: finds the package or the action that the user means, and explains its verdict.

mod verdicts;

use std::{path::Path, process::ExitCode, sync::Arc};

use node::{
    eval::Mode,
    internal::{
        PackageName, pinning,
        producers::{self, Wanted},
    },
    machine::Call,
    profile::Installed,
};
use protocol::id::NarHash;
use report::{
    Context,
    exit::{CliError, Code},
};
use serde_json::Value;
use store::{PrefixMatch, Store};

use self::verdicts::{explain_action, explain_package};
use crate::args::ProjectArgs;

/// Explain why outputs are accepted, disputed or pending
///
/// Uses the statements in the local store and on the group's mirrors. Exits with 0 if the outputs
/// are accepted, with 10 if votes are missing, and with 11 if builders disagree.
///
/// For an action (`act:…`), also judges everything that it was built from, and lists the sources.
/// If a node is running, unknown actions are requested from its peers. An output or a file
/// stands for the action that has produced it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize why lua", "assize why lua --all"))]
pub(crate) struct Why {
    #[command(flatten)]
    subject: Subject,

    /// Also show the status of all dependencies
    #[arg(long)]
    all: bool,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

/// The package or action whose verdict is explained.
#[derive(clap::Args, Debug)]
pub(crate) struct Subject {
    /// Attribute of the project, installed command, action (`act:…`), output (`nar:…`), or a file from an output
    #[arg(value_name = "ATTR|act:…|nar:…|FILE", default_value = "", hide_default_value = true)]
    target: String,

    #[command(flatten)]
    project: ProjectArgs,
}

impl Why {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        self.subject.explain(context, None, self.all)
    }
}

impl Subject {
    /// Prints the verdict with its reasons, and returns its exit code. `policy` replaces the
    /// configured policy. With `all`, prints the status of all dependencies instead.
    pub(super) fn explain(
        &self,
        context: &Context,
        policy: Option<Value>,
        all: bool,
    ) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = &node::internal::with_policy(&context.call(), policy);
        call.ask_mirrors(&store)?;
        let judgement = call.judgement(&store, None)?;
        if self.target.starts_with("act:") {
            let action = call.find_action(&store, &self.project.get(), &self.target)?;
            return explain_action(context, call, &store, &judgement, action, all);
        }
        if self.target.starts_with("nar:") {
            return explain_output(
                context,
                call,
                &store,
                &Wanted::Output(find_nar(&store, &self.target)?),
                all,
            );
        }
        if let Some(pinned) = pinning::pinned(&context.machine, &self.project.get(), &self.target)?
        {
            return explain_installed(context, call, &store, &pinned, all);
        }
        let path = Path::new(&self.target);
        let evaluation = match call.evaluate(&self.project.get(), Some(&self.target), Mode::Build) {
            Err(error)
                if path.is_file()
                    && (error.is_missing() || self.target.contains(['/', '\\', '.'])) =>
            {
                return explain_output(
                    context,
                    call,
                    &store,
                    &Wanted::File(&crate::artefact::read(path)?),
                    all,
                );
            }
            Err(error)
                if error.is_missing()
                    && let Some(program) = pinning::started_by(&context.machine, &self.target) =>
            {
                return explain_installed(context, call, &store, &program, all);
            }
            evaluated => {
                let (_, evaluation) = evaluated?;
                evaluation
            }
        };
        explain_package(context, call, &store, &judgement, &evaluation, &self.target, all)
    }
}

/// Explains the installed bytes, which the package may no longer give.
fn explain_installed(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    program: &Installed,
    all: bool,
) -> Result<ExitCode, CliError> {
    let mut call = call.clone();
    let mut attribute = program.from.attribute.clone();
    if let Ok(PackageName::Link(author)) = PackageName::parse(&attribute, None) {
        call = call.trusting(&author)?;
        attribute = author.reference().to_string();
    }
    let trust = call.judgement(store, None)?;
    if let Ok((_, evaluation)) =
        call.evaluate(&(&program.from).into(), Some(&attribute), Mode::Build)
    {
        let resolution = call.machine.resolve(&trust, &evaluation)?;
        let mut outputs = resolution
            .nodes
            .iter()
            .filter(|node| node.root)
            .filter_map(|node| node.state.outputs());
        if outputs.any(|outputs| outputs.values().any(|output| output.nar == program.nar)) {
            return explain_package(context, &call, store, &trust, &evaluation, &attribute, all);
        }
    }
    explain_output(context, &call, store, &Wanted::Output(program.nar), all)
}

/// Parses the hash of an archive, or completes one that this machine has built.
fn find_nar(store: &Store, text: &str) -> Result<NarHash, CliError> {
    match (text.parse(), store.find_prefix(text)?) {
        (Ok(nar), _) | (_, PrefixMatch::Nar(nar)) => Ok(nar),
        (Err(error), _) => {
            Err(CliError::from_error(Code::NotFound, &error).hint("use the whole hash"))
        }
    }
}

/// Explains the action that has produced an output. Fails if another output of it is accepted.
fn explain_output(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    wanted: &Wanted<'_>,
    all: bool,
) -> Result<ExitCode, CliError> {
    let origin = producers::find(call, store, wanted)?.ok_or_else(|| {
        CliError::new(Code::NotFound, "no known build has produced these bytes")
            .hint("run `assize verify FILE SOURCE` to get the outputs of a file's source")
    })?;
    context.tell(&format!("{} is an output of {}", origin.nar, origin.action));
    let trust = call.judgement(store, None)?;
    match explain_action(context, call, store, &trust, origin.action, all)? {
        code if origin.is_used || code != ExitCode::SUCCESS => Ok(code),
        _ => {
            Err(CliError::new(Code::Disputed, format!("{} is not the accepted output", origin.nar))
                .hint(format!("run `assize audit diff {}` to compare the outputs", origin.action)))
        }
    }
}
