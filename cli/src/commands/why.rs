//! `assize why`: finds the package or the action that the user means, and explains its verdict.

mod layout;
mod steps;
mod verdicts;

use std::process::ExitCode;

use node::machine::{inspect::subjects, purpose::SetChoice, votes::programs};
use report::exit::{CliError, Code};
use serde_json::Value;

use self::verdicts::Explainer;
use crate::{
    args::{CommitArgs, ProjectArgs},
    context::Context,
};

/// Explain why a program is accepted, disputed or pending
///
/// Uses the statements in the local store, and those of the group. Exits with 0 if the outputs are
/// accepted, with 10 if votes are missing, and with 11 if builders disagree. If another build of
/// that name has the missing votes, names the first input that differs.
///
/// For an action (`act:…`), also lists the sources. If a node is running, unknown actions are
/// requested from its peers. An output or a file stands for the action that has produced it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize why lua", "assize why lua --all"))]
pub(crate) struct Why {
    #[command(flatten)]
    subject: Subject,

    #[command(flatten)]
    commit: CommitArgs,

    /// Also show the status of all dependencies
    #[arg(long)]
    all: bool,

    /// Use another policy: a preset such as `one`, a rule such as `2 of alice,bob`, or a JSON file
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

/// The package or action whose verdict is explained.
#[derive(clap::Args, Debug)]
pub(crate) struct Subject {
    /// Package, command on the PATH, action (`act:…`), output (`nar:…`), or a file from an output
    #[arg(value_name = "ATTR|act:…|nar:…|FILE", default_value = "", hide_default_value = true)]
    target: String,

    #[command(flatten)]
    project: ProjectArgs,
}

impl Why {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let context = context.with_call(context.call().with_set_choice(SetChoice::Describing));
        let policy = self.policy.as_deref().map(report::policy::read_policy).transpose()?;
        self.subject.explain(&context, policy, self.all)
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
        if self.target.is_empty()
            && !self.project.get().is_named()
            && !std::path::Path::new(node::eval::BUILD_FILE).exists()
        {
            return Err(CliError::new(Code::NotFound, "this directory has no project to explain")
                .hint("name a program, as in `assize why jq`"));
        }

        let store = &context.machine.store()?;
        let call = &context.call().with_policy(policy).refresh_for_listing()?;
        let explainer = Explainer { context, call, store, all };
        if let Some(signed) =
            subjects::offline_verdict(call, store, &self.project.get(), &self.target)?
        {
            programs::warn_of_commands(call, Some(&self.target));
            return explainer.signed(&signed);
        }

        let subject = subjects::find(call, store, &self.project.get(), &self.target)?;
        programs::warn_of_commands(call, Some(&self.target));

        let (id, output, package) = match subject {
            subjects::Subject::Package(package) => return explainer.package(&package),
            subjects::Subject::Action { id, output, package } => (id, output, package),
        };

        let code = explainer.action(id, package.as_ref(), output.is_some())?;
        let Some(origin) = output else { return Ok(code) };

        // The action may be accepted with other outputs than the one that the user has named.
        context.tell(&format!("{} is an output of {id}", origin.nar));
        if origin.is_used || code != ExitCode::SUCCESS {
            return Ok(code);
        }
        Err(CliError::new(Code::Disputed, format!("{} is not the accepted output", origin.nar))
            .hint(format!("run `assize audit diff {id}` to compare the outputs")))
    }
}
